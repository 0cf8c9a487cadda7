//! Turns a response of 1.4 into that of 2.x, where only some fields differ. They are all rare.

use serde_json::{Value, json};
use tandem_common::compat::Behaviour;
use tandem_http_server::response::Response;
use tandem_node::Node;

use crate::api::config;
use crate::api::config_transfer::Rejection;
use crate::later::state::later_switch_name;
use crate::request::Request;
use crate::routes::Route;

/// Changes the fields of a successful response.
pub(crate) fn amend(node: &Node, route: &Route, request: &Request, response: &mut Response) {
    let is_on = |name| request.params.get(name) == Some("true");
    let has = |name| request.params.get(name).is_some();
    let has_new_names = node.compat().has(Behaviour::RenamedFields);
    let change: &dyn Fn(&mut Value) -> Option<()> = match (route.method, route.path) {
        _ if response.status != 200 => return,
        ("GET", "/v1/ns/service") => &context_type,
        ("GET", "/v1/ns/catalog/service") => &|body| catalog_service(body, has_new_names),
        ("GET", "/v1/ns/operator/switches" | "/v1/ns/ops/switches") if has_new_names => &switches,
        ("GET", "/v2/ns/operator/switches" | "/v2/ns/ops/switches") if has_new_names => {
            &|body| switches(body.get_mut("data")?)
        }
        ("GET", "/v1/ns/operator/metrics" | "/v1/ns/ops/metrics")
            if request.params.get("onlyStatus") != Some("false") =>
        {
            &only_status
        }
        ("GET", "/v1/ns/operator/push/state" | "/v1/ns/ops/push/state") => &push_detail,
        ("GET", "/v1/cs/configs") if is_on("beta") && !has("search") && !has("show") => {
            &|body| beta(node, request, body)
        }
        ("GET", "/v1/cs/configs") if has("show") && request.params.get("tenant") == Some("public") => {
            &|body| body.get_mut("tenant").map(|tenant| *tenant = "public".into())
        }
        ("POST", "/v1/cs/configs") if is_on("import") || is_on("clone") => &transfer,
        ("POST" | "PUT" | "DELETE", path) if path.starts_with("/v1/auth") => &message_as_data,
        _ => return,
    };
    let Ok(mut body @ Value::Object(_)) = serde_json::from_slice(&response.body) else { return };
    if change(&mut body).is_some() {
        response.body = body.to_string().into();
    }
}

fn context_type(service: &mut Value) -> Option<()> {
    let selector = service.get_mut("selector")?.as_object_mut()?;
    let context = if selector.get("type")? == "label" { "CMDB" } else { "NONE" };
    selector.insert("contextType".to_owned(), context.into());
    Some(())
}

fn catalog_service(body: &mut Value, has_new_names: bool) -> Option<()> {
    for cluster in body.get_mut("clusters")?.as_array_mut()? {
        *cluster.get_mut("defaultCheckPort")? = cluster.get("defCkport")?.clone();
        if has_new_names {
            cluster["useIpPort4Check"] = cluster.get("useIPPort4Check")?.clone();
        }
    }
    context_type(body.get_mut("service")?)
}

fn switches(switches: &mut Value) -> Option<()> {
    let switches = switches.as_object_mut()?;
    switches.extend(switches.clone().into_iter().filter_map(|(name, value)| Some((later_switch_name(&name)?, value))));
    Some(())
}

/// Official nodes say -1 while they have no times of pushes. Those of this node are in its metrics.
fn push_detail(body: &mut Value) -> Option<()> {
    body.as_object_mut()?.remove("data")?;
    body["detail"] = json!({"avgPushCost": -1, "maxPushCost": -1});
    Some(())
}

fn only_status(body: &mut Value) -> Option<()> {
    *body = json!({"status": body.get("status")?});
    Some(())
}

fn beta(node: &Node, request: &Request, body: &mut Value) -> Option<()> {
    body["message"] = "query beta ok".into();
    let item = config::key(&request.params).ok().and_then(|key| node.configs.get()?.cache.get(&key));
    if let (Some(data), Some((release, _))) =
        (body["data"].as_object_mut(), item.as_ref().and_then(|it| it.beta.as_ref()))
    {
        data.insert("lastModified".to_owned(), release.modified_ms.into());
    }
    Some(())
}

/// What an aborted import has not reached counts as skipped, an archive without a usable name as empty, and a message has
/// lost its misspelling.
fn transfer(body: &mut Value) -> Option<()> {
    if body["message"] == Rejection::BadName.in_v1().1 {
        let (code, message) = Rejection::NoData.in_v1();
        (body["code"], body["message"]) = (code.into(), message.into());
        return Some(());
    }
    if body["code"] == Rejection::NothingChosen.in_v1().0 {
        body["message"] = "没有选择任何配置".into();
        return Some(());
    }
    let data = body.get_mut("data")?;
    *data.get_mut("skipCount")? = data.get("skipData")?.as_array()?.len().into();
    Some(())
}

fn message_as_data(body: &mut Value) -> Option<()> {
    (body.get("code")? == 200 && body.get("data")?.is_null()).then(|| body["data"] = body["message"].take())
}
