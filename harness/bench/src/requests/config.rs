//! The requests about configurations and namespaces.

use anyhow::Result;
use tandem_client::api::GROUP;
use tandem_client::{Api, Call, Protocol};

use super::data::{Data, LARGE, SMALL, UNITS, content, large_ids, unit};
use super::entries::{Entries, PAGE, PAGES};
use super::{Request, interfaces};

/// A read by the operators' API. `names` are a data id and a group.
fn get(api: &Api, path: &str, names: [&str; 2], more: &[(&str, &str)]) -> Result<Call> {
    let [group, namespace] = match api.protocol {
        Protocol::V1 => ["group", "tenant"],
        Protocol::V2 => ["group", "namespaceId"],
        _ => ["groupName", "namespaceId"],
    };
    let query = [("dataId", names[0]), (group, names[1]), (namespace, &api.namespace)];
    Ok(Call::get(&api.context, path, &[&query, more].concat())?)
}

fn get_page(api: &Api, path: &str, names: [&str; 2], search: &str, page: usize) -> Result<Call> {
    get(api, path, names, &[("search", search), ("pageNo", &page.to_string()), ("pageSize", &PAGE.to_string())])
}

/// A read for each of these configurations.
fn each(name: &str, api: &Api, ids: &[String], read: impl Fn(&str) -> Result<(Call, Entries)>) -> Result<Request> {
    Ok(Request::read(name, api.protocol, ids.iter().map(|id| read(id)).collect::<Result<_>>()?))
}

fn reads(api: &Api, ids: &[String], (bytes, size): (usize, &str)) -> Result<Request> {
    let entries = Entries::all([content(bytes, 0)]);
    each(&format!("read {size}"), api, ids, |id| Ok((api.read(id)?, entries.clone())))
}

/// The reads about one small configuration.
pub(super) fn single(api: &Api, data: &Data) -> Result<Vec<Request>> {
    let (ids, mut requests) = (data.used_ids(), Vec::new());
    for api in &interfaces(api) {
        requests.push(reads(api, &ids, SMALL)?);
        let (details, history) = match api.protocol {
            Protocol::Grpc => (None, None),
            Protocol::V1 => (Some("/v1/cs/configs"), Some("/v1/cs/history")),
            Protocol::V2 => (None, Some("/v2/cs/history/list")),
            Protocol::V3 => (Some("/v3/admin/cs/config"), Some("/v3/admin/cs/history/list")),
        };
        if matches!(api.protocol, Protocol::Grpc | Protocol::V1) {
            // With an outdated sum, the response comes at once.
            requests.push(each("listen", api, &ids, |id| Ok((api.listen(id, "outdated")?, Entries::default())))?);
        }
        if let Some(path) = details {
            let read = |id: &str| Ok((get(api, path, [id, GROUP], &[("show", "all")])?, Entries::all([id])));
            requests.push(each("details of a configuration", api, &ids, read)?);
        }
        if let Some(path) = history {
            let read = |id: &str| Ok((get_page(api, path, [id, GROUP], "accurate", 1)?, Entries::all([id])));
            requests.push(each("history of a configuration", api, &ids, read)?);
        }
    }
    Ok(requests)
}

pub(super) fn large_reads(api: &Api) -> Result<Vec<Request>> {
    interfaces(api).iter().map(|api| reads(api, &large_ids(), LARGE)).collect()
}

/// Publishes alternate between two contents, so that each is a true change.
pub(super) fn writes(api: &Api, data: &Data) -> Result<Vec<Request>> {
    let mut requests = Vec::new();
    for (ids, (bytes, size)) in [(data.used_ids(), SMALL), (large_ids(), LARGE)] {
        let versions = [1, 2].map(|version| content(bytes, version));
        for api in &interfaces(api) {
            let calls = versions.iter().flat_map(|content| ids.iter().map(|id| api.publish(id, content)));
            requests.push(Request::write(&format!("publish {size}"), api.protocol, calls.collect::<Result<_, _>>()?));
        }
    }
    Ok(requests)
}

/// The pages of all configurations, searches among them, and the namespaces with their counts.
pub(super) fn pages(api: &Api, data: &Data, wildcard: &str) -> Result<Vec<Request>> {
    let mut requests = Vec::new();
    for api in &interfaces(api) {
        let (list, namespaces) = match api.protocol {
            Protocol::Grpc => continue,
            Protocol::V1 => (Some(("/v1/cs/configs", "configurations with contents")), "/v1/console/namespaces"),
            Protocol::V2 => (None, "/v2/console/namespace/list"),
            Protocol::V3 => (Some(("/v3/admin/cs/config/list", "configurations")), "/v3/admin/core/namespace/list"),
        };
        let calls = vec![(Call::get(&api.context, namespaces, &[])?, Entries::all(["public"]))];
        requests.push(Request::read(
            &format!("the namespaces, with {} configurations", data.data_ids.len()),
            api.protocol,
            calls,
        ));
        if let Some((path, what)) = list {
            requests.extend(searches(api, data, path, &format!("{what} {}", data.among()), wildcard)?);
        }
    }
    Ok(requests)
}

fn searches(api: &Api, data: &Data, path: &str, what: &str, wildcard: &str) -> Result<[Request; 3]> {
    let found = |text: &str, page| Entries::all(data.data_ids.iter().filter(|id| id.contains(text))).page(page);
    let search = |text: &str, page| {
        Ok((get_page(api, path, [&format!("{wildcard}{text}{wildcard}"), ""], "blur", page)?, found(text, page)))
    };
    let all = (1..=PAGES).map(|page| Ok((get_page(api, path, ["", ""], "accurate", page)?, found("", page))));
    let of_ten_units = (1..=PAGES).map(|page| search("unit00", page));
    let new = (0..UNITS).map(|number| search(&unit(number), 1));
    Ok([
        Request::read(&format!("a page of {what}"), api.protocol, all.collect::<Result<_>>()?),
        Request::read(&format!("a page of a search for {what}"), api.protocol, of_ten_units.collect::<Result<_>>()?),
        Request::read(&format!("a new search for {what}"), api.protocol, new.collect::<Result<_>>()?),
    ])
}
