//! Instances as targets for Prometheus' `http_sd_configs` (compat/spec/http-v2-v3.md §8). A user gets those of the services
//! that it may read.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use tandem_http_server::response::Response;
use tandem_naming::model::Instance;
use tandem_naming::model::validate::name_of;
use tandem_naming_service::permitted::may_read;

use crate::failure::Outcome;
use crate::services::NamingCall;

type Labels = BTreeMap<String, String>;

#[derive(Serialize)]
struct Group {
    targets: BTreeSet<String>,
    labels: Labels,
}

/// Nacos 2.3 has only the cluster. Later versions add the metadata, as `metadata=true` does here.
fn labels(instance: &Instance, has_metadata: bool) -> Labels {
    let label = |name: &str| name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    let metadata = instance.metadata.iter().flatten().filter(|_| has_metadata);
    // One invalid name would make Prometheus reject all targets, and names with `__` steer where it scrapes.
    let valid = metadata.map(|(name, value)| (label(name), value.clone()));
    let valid = valid.filter(|(name, _)| name.starts_with(|c: char| !c.is_ascii_digit()) && !name.starts_with("__"));
    valid.chain([("__meta_clusterName".to_owned(), instance.cluster_name.to_string())]).collect()
}

pub(crate) async fn targets(call: NamingCall<'_>) -> Outcome<Response> {
    let (reader, has_metadata) = (call.naming().read(), call.flag("metadata")? == Some(true));
    let mut services = match call.given("namespaceId") {
        Some(namespace) => reader.namespace(namespace).unwrap_or_default(),
        None => reader.services(),
    };
    services.retain(|it| {
        call.given("service").is_none_or(|name| name == name_of(&it.id().name))
            && may_read(call.request.user.as_ref(), it.id())
    });
    let mut groups = BTreeMap::<Labels, BTreeSet<String>>::new();
    for service in services {
        for instance in service.read().all_shown() {
            let Instance { ip, port, .. } = &*instance;
            let is_bare_ipv6 = ip.contains(':') && !ip.starts_with('[');
            let target = if is_bare_ipv6 { format!("[{ip}]:{port}") } else { format!("{ip}:{port}") };
            groups.entry(labels(&instance, has_metadata)).or_default().insert(target);
        }
    }
    Response::json(&Vec::from_iter(groups.into_iter().map(|(labels, targets)| Group { targets, labels })))
}
