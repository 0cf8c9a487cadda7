//! `PUT` and `DELETE instance/metadata/batch` (compat/spec/naming-api.md §8.3).

use std::sync::Arc;

use serde::{Deserializer, Serialize};
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_java::jackson::{self, Jackson};
use tandem_naming::model::{DEFAULT_CLUSTER, Instance, InstanceKey, ServiceId, metadata, validate};
use tandem_naming::write::metadata_batch::{Action, Targets};
use tandem_node::Node;

use super::instance::namespace;
use crate::request::Request;
use crate::response::ApiError;
use crate::routes::Answer;

/// `PUT`: adds or replaces keys.
pub(super) fn update<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async { apply(node, request, Action::Update).await })
}

/// `DELETE`: removes keys.
pub(super) fn remove<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async { apply(node, request, Action::Remove).await })
}

async fn apply(node: &Node, request: &Request, action: Action) -> Result<Response, ApiError> {
    let params = &request.params;
    let name = params.required("serviceName")?;
    let kind = params.optional("consistencyType", "");
    let named = params.optional("instances", "");
    let given = metadata::parse(&params.required("metadata")?)?;
    // From here on every error gives an empty answer, also the metadata `null`.
    let id = ServiceId::new(namespace(params), name.as_ref());
    let targets = if kind.is_empty() && named.is_empty() { Some(None) } else { targets(&kind, &named).map(Some) };
    let updated = match targets.zip(given) {
        Some((targets, given)) if validate::service_name_format(&name).is_ok() => {
            let named = addresses(&named).unwrap_or_default();
            node.naming.edit_all_here(&id, targets, &named, &given, action).await?
        }
        _ => Vec::new(),
    };
    Ok(Response::jackson(&UpdatedInstances { updated }))
}

#[derive(Serialize)]
struct UpdatedInstances {
    updated: Vec<String>,
}

/// The addresses in the parameter `instances`. `None` if it cannot be parsed.
pub(crate) fn addresses(named: &str) -> Option<Vec<InstanceKey>> {
    Some(jackson::read::<Vec<Named>>(named).ok()?.into_iter().map(|Named(key, _)| key).collect())
}

fn targets(kind: &str, named: &str) -> Option<Targets> {
    match kind {
        "ephemeral" => return Some(Targets::Kind { ephemeral: true }),
        "persist" => return Some(Targets::Kind { ephemeral: false }),
        "" => {}
        _ => return None,
    }
    let named: Vec<Named> = jackson::read(named).ok()?;
    Some(Targets::Instances(named.into_iter().map(|Named(key, ephemeral)| (key, ephemeral)).collect()))
}

/// An instance that a request names, and whether it is ephemeral. It is parsed like a whole instance, which would take
/// five times as much memory to keep.
struct Named(InstanceKey, bool);

impl<'de> Jackson<'de> for Named {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        let Instance { ip, port, cluster_name, ephemeral, .. } = Instance::read(json)?;
        let cluster = if java::is_blank(&cluster_name) { DEFAULT_CLUSTER.into() } else { cluster_name };
        Ok(Named(InstanceKey { ip, port, cluster }, ephemeral))
    }
}
