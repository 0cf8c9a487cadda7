//! The distributed locks of Nacos 3 clients (compat/spec/grpc.md §9).

use std::time::Duration;

use serde::Serialize;
use tandem_auth::resource::{self, Action};
use tandem_common::compat::Behaviour;
use tandem_java::jackson::bean;
use tandem_naming::error::NamingError;
use tandem_node::Node;
use tandem_persistent::locks::{Holder, KEY_BYTES_MAX, LOCK_TYPE, Lease, LockOperation};
use tokio::time::{Instant, sleep, timeout_at};

use super::{
    ClientRequest, HandlerResult, INVALID_PARAM, NO_CODE, NOT_IMPLEMENTED, RequestError, SERVER_ERROR, success_with,
};
use crate::client::Client;
use crate::lock_waiters::WaitRequest;

pub(super) const OPERATION: &str = "LockOperationRequest";

/// The types of clients from 3.3 on, whose locks have owners.
const REENTRANT: &str = "REENTRANT";
const NON_REENTRANT: &str = "NON_REENTRANT";
/// A grant that has taken longer is renewed before the client hears of it.
const PROMPT: Duration = Duration::from_millis(250);
/// How long a renewal is repeated, and the pause between two attempts. The Java client waits for 15 s.
const RENEWAL_MAX: Duration = Duration::from_secs(14);
const RENEWAL_PAUSE: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(super) struct LockOperationRequest {
    action: String,
    lock: Option<LockInstance>,
}

bean!(LockOperationRequest = LockOperationRequest::default(); "lockOperationEnum" => action, "lockInstance" => lock);

#[derive(Default)]
struct LockInstance {
    key: Option<String>,
    lock_type: Option<String>,
    owner: Option<String>,
    /// Durations, ms: of the lock, and of the wait for it.
    expired_time: Option<i64>,
    wait_time: Option<i64>,
}

bean!(LockInstance = LockInstance::default();
    "key" => key, "lockType" => lock_type, "owner" => owner, "expiredTime" => expired_time, "waitTime" => wait_time);

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct LockOperationResponse {
    result: bool,
    /// Only for locks with owners.
    #[serde(skip_serializing_if = "Option::is_none")]
    lock_result: Option<LockResult>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct LockResult {
    success: bool,
    reentrant_count: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    wait_position: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error_message: Option<&'static str>,
}

impl LockInstance {
    /// The owner, if the type has one.
    fn checked_owner(&self, node: &Node) -> Result<Option<&str>, RequestError> {
        let missing = || RequestError::regular(NO_CODE, "lockType or lockKey is null.");
        let (key, lock_type) = self.key.as_deref().zip(self.lock_type.as_deref()).ok_or_else(missing)?;
        let owner = self.owner.as_deref().unwrap_or_default();
        if [key, lock_type, owner].iter().any(|text| text.len() > KEY_BYTES_MAX) {
            let why = format!("the key, the type or the owner of the lock has more than {KEY_BYTES_MAX} bytes");
            return Err(RequestError::regular(INVALID_PARAM, why));
        }
        match lock_type {
            LOCK_TYPE => Ok(None),
            REENTRANT | NON_REENTRANT if owner.is_empty() => {
                Err(RequestError::regular(INVALID_PARAM, format!("a lock of the type {lock_type} needs an owner")))
            }
            REENTRANT | NON_REENTRANT => match node.replication.obstacle_to_lock_owners(node) {
                Some(why) => Err(RequestError::regular(NOT_IMPLEMENTED, why)),
                None => Ok(Some(owner)),
            },
            _ => Err(RequestError::regular(NO_CODE, format!("lockType: {lock_type} is not exist."))),
        }
    }
}

pub(super) async fn operation(request: ClientRequest<'_>) -> HandlerResult {
    let (client, node) = (request.client, &request.client.node);
    if !node.replication.has_locks() {
        return Err(RequestError::regular(NOT_IMPLEMENTED, "A cluster of Nacos 2.x has no locks."));
    }
    let user = request.user().await?;
    let LockOperationRequest { action, lock } = request.fields()?;
    let lock = lock.ok_or_else(|| RequestError::regular(INVALID_PARAM, "the request has no LockInstance"))?;
    let unknown = || RequestError::regular(NO_CODE, "There is no Handler of such operations!");
    if !["ACQUIRE", "RELEASE", "RENEW", "CANCEL_WAIT"].contains(&action.as_str()) {
        return Err(unknown());
    }
    let owner = lock.checked_owner(node)?;
    let (key, lock_type) = (lock.key.as_deref().unwrap_or_default(), lock.lock_type.as_deref().unwrap_or_default());
    // Nacos 3.3 has introduced both the owners and the permission.
    if let Some(user) = &user
        && (owner.is_some() || node.compat().has(Behaviour::LockPermissions))
    {
        user.check(&resource::of_lock(key), Action::Write)?;
    }
    let mut holder = Holder {
        user: user.map(|user| user.name.clone()).unwrap_or_default(),
        address: request.info.address.clone(),
        connection: client.id.to_string(),
        owner: owner.map(str::to_owned),
        ..Holder::default()
    };
    if owner.is_none() {
        node.members.self_address().clone_into(&mut holder.member);
        holder.has_lookalike = node.read_locks(|table| table.has_lookalike(key, &holder));
    }
    let lease = Lease { holder, ms: node.settings.locks.granted_ms(lock.expired_time.unwrap_or(-1)) };
    let depth = match action.as_str() {
        "ACQUIRE" if lock_type == REENTRANT => acquire(node, key, LockOperation::Enter, lease).await,
        "ACQUIRE" => acquire(node, key, LockOperation::Acquire, lease).await,
        "RELEASE" if owner.is_none() && node.settings.locks.anybody_releases => {
            node.replication.lock(node, key, &LockOperation::ReleaseAny).await
        }
        "RELEASE" => release(client, key, lease.holder).await,
        "RENEW" if owner.is_some() => renew(node, key, lease).await,
        "CANCEL_WAIT" => Ok(Some(0)),
        _ => return Err(unknown()),
    };
    let depth = depth.map_err(refusal)?;
    let of_owner =
        |owner| outcome_for_owner(WaitRequest { client, key, lock_type, owner }, &action, lock.wait_time, depth);
    let lock_result = owner.map(of_owner).transpose()?;
    if lock_result.as_ref().is_some_and(|result| result.wait_position.is_some()) {
        // A place at this node is of no use to a client that leaves it.
        client.wait_for_reconnect().await;
    }
    Ok(success_with(&LockOperationResponse { result: depth.is_some(), lock_result }))
}

/// Begins or ends the wait of an owner. `depth` is the result of its operation.
fn outcome_for_owner(
    wish: WaitRequest<'_>,
    action: &str,
    wait_ms: Option<i64>,
    depth: Option<u32>,
) -> Result<LockResult, RequestError> {
    let (waiters, mut wait_position) = (&wish.client.waiters, None);
    match (action, depth, wait_ms) {
        ("ACQUIRE", None, Some(wait_ms @ 1..)) => {
            let place = waiters.join(wish, Duration::from_millis(wait_ms.unsigned_abs()));
            wait_position = Some(place.map_err(|why| RequestError::regular(INVALID_PARAM, why))?);
        }
        ("ACQUIRE" | "CANCEL_WAIT", ..) => waiters.leave(wish),
        _ => {}
    }
    let cause = if action == "ACQUIRE" { "the lock is held" } else { "this owner does not hold the lock" };
    let error_message = depth.is_none().then_some(cause);
    Ok(LockResult { success: depth.is_some(), reentrant_count: depth.unwrap_or(0), wait_position, error_message })
}

fn refusal(error: NamingError) -> RequestError {
    match error {
        // After an `ErrorResponse` the Java client would repeat the operation, whose outcome may be unknown.
        NamingError::Nacos(_, why) => RequestError::regular(SERVER_ERROR, why),
        error => error.into(),
    }
}

/// How often the lock is held after an operation. `None` if its state does not admit the operation.
type HoldCount = Result<Option<u32>, NamingError>;

/// Takes a lock. Other nodes count its time from their entry. If this node was slow, that time may be over, so it renews the lock.
async fn acquire(node: &Node, key: &str, operation: fn(Lease) -> LockOperation, lease: Lease) -> HoldCount {
    let began = Instant::now();
    let depth = node.replication.lock(node, key, &operation(lease.clone())).await?;
    if depth.is_some() && began.elapsed() > PROMPT {
        return node.replication.lock(node, key, &LockOperation::Renew(lease)).await;
    }
    Ok(depth)
}

/// Renews the lock of an owner. After one failure the Java client never renews it again, so this outlasts a change of the leader.
async fn renew(node: &Node, key: &str, lease: Lease) -> HoldCount {
    let operation = LockOperation::Renew(lease);
    let deadline = Instant::now() + RENEWAL_MAX;
    let mut cause = "the cluster has not confirmed the renewal in time".to_owned();
    while Instant::now() < deadline {
        match timeout_at(deadline, node.replication.lock(node, key, &operation)).await {
            Ok(Err(NamingError::Nacos(_, why))) => cause = why,
            Ok(outcome) => return outcome,
            Err(_) => break,
        }
        sleep(RENEWAL_PAUSE).await;
    }
    Err(NamingError::Nacos(SERVER_ERROR, cause))
}

/// Releases a lock that a client holds, or that it has held over a connection that has ended.
async fn release(client: &Client, key: &str, holder: Holder) -> HoldCount {
    let node = &client.node;
    let depth = node.replication.lock(node, key, &LockOperation::release(holder.clone())).await?;
    if depth.is_some() {
        return Ok(depth);
    }
    match node.read_locks(|table| table.former_self(key, &holder, client.connected.elapsed())) {
        Some(former) if node.has_connection_ended(&former.member, &former.connection).await => {
            node.replication.lock(node, key, &LockOperation::release(former)).await
        }
        _ => Ok(None),
    }
}
