//! The configurations that this node has in memory (compat/spec/config-auth-console.md §2.11).

use serde_json::{Value, json};
use tandem_config::key::ConfigKey;
use tandem_http_server::response::Response;

use crate::failure::{Failure, Outcome};
use crate::render::{Data, Dialect, Done, Render, Wrapped};
use crate::services::ConfigCall;

/// The node has read every configuration again.
pub(crate) struct Reloaded;

impl Render for Reloaded {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        if dialect.api.is_v1() {
            return Ok(Response::text("200"));
        }
        Data("Local cache updated from store successfully!").render(dialect)
    }
}

pub(crate) async fn reload(call: ConfigCall<'_>) -> Outcome<Reloaded> {
    call.services.configs()?.reload().await?;
    Ok(Reloaded)
}

/// No endpoint of this node runs SQL. It responds as an official node with MySQL does.
pub(crate) async fn query_derby(call: ConfigCall<'_>) -> Outcome<Done> {
    call.params().spring_required("sql")?;
    Err(Failure::Command("The current storage mode is not Derby".to_owned()))
}

/// The configurations of one namespace that this node serves and that the user may read, each with its tags. The lists of Nacos
/// show the database instead, and no tag releases.
pub(crate) async fn served(call: ConfigCall<'_>) -> Outcome<Wrapped<Vec<Value>>> {
    let permitted = call.permitted()?;
    let cache = &call.services.configs()?.cache;
    let entry = |key: ConfigKey| {
        let item = cache.get(&key)?;
        let [data_id, group, _] = key.parts();
        Some(json!({"dataId": data_id, "group": group, "tags": Vec::from_iter(item.tags.keys())}))
    };
    let tenant = call.tenant();
    let keys = cache.keys().into_iter().filter(|key| key.parts()[2] == tenant && permitted.may_read(key));
    Ok(Wrapped(keys.filter_map(entry).collect()))
}
