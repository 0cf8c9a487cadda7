//! What members ask about this node.

use tandem_nacos2::comparison::profile::{MARK, Profile, TOKEN};

use crate::api_error::ApiError;
use crate::failure::Outcome;
use crate::render::{Data, Done};
use crate::services::NodeCall;

/// The settings that members compare before they share data ([`tandem_nacos2::comparison::profile`]).
pub(crate) async fn profile(call: NodeCall<'_>) -> Outcome<Data<Profile>> {
    let node = call.services;
    let settings = node.present_settings();
    let database = node.database().ok().map(|database| &**database);
    let [token, mark] = [TOKEN, MARK].map(|name| call.params().get(name));
    Ok(Data(Profile::of_this_node(&settings, node.position(), database, token, mark).await))
}

/// Whether a gRPC client is connected to this node. A member asks before it lets a new connection release the lock of a former one.
pub(crate) async fn is_connected(call: NodeCall<'_>) -> Outcome<Data<bool>> {
    Ok(Data(call.services.has_connection(call.params().spring_required("id")?)))
}

/// Every node of 1.4 has stopped the consensus protocol of earlier versions (compat/spec/naming-api.md §15).
pub(crate) async fn refuse_old_raft(_: NodeCall<'_>) -> Outcome<Done> {
    Err(ApiError::internal("old raft protocol already stop").into())
}
