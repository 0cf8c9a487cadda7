//! The handler for the distributed locks of Nacos 3 clients (compat/spec/grpc.md §9).
//!
//! There are two kinds of locks. The lock of Nacos 3.0 belongs to a client. From Nacos 3.3 on, a lock can have an *owner*, which is
//! one thread of the client. Only an owner can wait for a lock, renew it, or enter it again.

use std::time::Duration;

use serde::Serialize;
use tandem_auth::User;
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
/// A lock whose acquisition has taken longer than this is renewed before the client is told.
const SLOW_ACQUISITION: Duration = Duration::from_millis(250);
/// How long a failing renewal is retried. The Java client waits for 15 s.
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
    /// How long the lock is held, in milliseconds.
    expired_time: Option<i64>,
    /// How long the owner waits for the lock, in milliseconds.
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
    /// Validates the fields. Returns the owner, if the type of the lock has owners.
    fn checked_owner(&self, node: &Node) -> Result<Option<&str>, RequestError> {
        let missing = || RequestError::in_regular_response(NO_CODE, "lockType or lockKey is null.");
        let (key, lock_type) = self.key.as_deref().zip(self.lock_type.as_deref()).ok_or_else(missing)?;
        let owner = self.owner.as_deref().unwrap_or_default();
        if [key, lock_type, owner].iter().any(|text| text.len() > KEY_BYTES_MAX) {
            let why = format!("the key, the type or the owner of the lock has more than {KEY_BYTES_MAX} bytes");
            return Err(RequestError::in_regular_response(INVALID_PARAM, why));
        }
        match lock_type {
            LOCK_TYPE => Ok(None),
            REENTRANT | NON_REENTRANT if owner.is_empty() => Err(RequestError::in_regular_response(
                INVALID_PARAM,
                format!("a lock of the type {lock_type} needs an owner"),
            )),
            REENTRANT | NON_REENTRANT => match node.replication.obstacle_to_lock_owners(node) {
                Some(why) => Err(RequestError::in_regular_response(NOT_IMPLEMENTED, why)),
                None => Ok(Some(owner)),
            },
            _ => Err(RequestError::in_regular_response(NO_CODE, format!("lockType: {lock_type} is not exist."))),
        }
    }
}

/// The operations that a client can request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LockAction {
    Acquire,
    Release,
    Renew,
    CancelWait,
}

impl LockAction {
    fn parse(text: &str) -> Option<Self> {
        match text {
            "ACQUIRE" => Some(LockAction::Acquire),
            "RELEASE" => Some(LockAction::Release),
            "RENEW" => Some(LockAction::Renew),
            "CANCEL_WAIT" => Some(LockAction::CancelWait),
            _ => None,
        }
    }
}

fn unknown_action() -> RequestError {
    RequestError::in_regular_response(NO_CODE, "There is no Handler of such operations!")
}

/// Handles a `LockOperationRequest`.
pub(super) async fn operation(request: ClientRequest<'_>) -> HandlerResult {
    let client = request.client;
    let node = &client.node;
    if !node.replication.has_locks() {
        return Err(RequestError::in_regular_response(NOT_IMPLEMENTED, "A cluster of Nacos 2.x has no locks."));
    }
    let user = request.user().await?;
    let LockOperationRequest { action, lock } = request.fields()?;
    let lock =
        lock.ok_or_else(|| RequestError::in_regular_response(INVALID_PARAM, "the request has no LockInstance"))?;
    let action = LockAction::parse(&action).ok_or_else(unknown_action)?;
    let owner = lock.checked_owner(node)?;
    let key = lock.key.as_deref().unwrap_or_default();
    let lock_type = lock.lock_type.as_deref().unwrap_or_default();

    // Nacos 3.3 has introduced both the owners and the permission.
    let needs_permission = owner.is_some() || node.compat().has(Behaviour::LockPermissions);
    if needs_permission && let Some(user) = &user {
        user.check(&resource::of_lock(key), Action::Write)?;
    }

    let holder = holder_of(&request, user, key, owner);
    let lease = Lease { holder, ms: node.settings.locks.granted_ms(lock.expired_time.unwrap_or(-1)) };
    let outcome = match action {
        LockAction::Acquire if lock_type == REENTRANT => acquire(node, key, LockOperation::Enter, lease).await,
        LockAction::Acquire => acquire(node, key, LockOperation::Acquire, lease).await,
        LockAction::Release if owner.is_none() && node.settings.locks.anybody_releases => {
            node.replication.lock(node, key, &LockOperation::ReleaseAny).await
        }
        LockAction::Release => release(client, key, lease.holder).await,
        LockAction::Renew if owner.is_some() => renew(node, key, lease).await,
        LockAction::Renew => return Err(unknown_action()),
        LockAction::CancelWait => Ok(Some(0)),
    };
    let hold_count = outcome.map_err(lock_error)?;
    let Some(owner) = owner else {
        return Ok(success_with(&LockOperationResponse { result: hold_count.is_some(), lock_result: None }));
    };

    let wait_position = update_wait(WaitRequest { client, key, lock_type, owner }, action, lock.wait_time, hold_count)?;
    if wait_position.is_some() {
        // A position in this node's queue is of no use to a client that is moving to another node.
        client.wait_for_reconnect().await;
    }
    let error_message = match (hold_count, action) {
        (Some(_), _) => None,
        (None, LockAction::Acquire) => Some("the lock is held"),
        (None, _) => Some("this owner does not hold the lock"),
    };
    let success = hold_count.is_some();
    let lock_result = LockResult { success, reentrant_count: hold_count.unwrap_or(0), wait_position, error_message };
    Ok(success_with(&LockOperationResponse { result: success, lock_result: Some(lock_result) }))
}

/// Returns the identity under which the sender of a request holds a lock.
fn holder_of(request: &ClientRequest<'_>, user: Option<User>, key: &str, owner: Option<&str>) -> Holder {
    let node = &request.client.node;
    let mut holder = Holder {
        user: user.map(|user| user.name).unwrap_or_default(),
        address: request.info.address.clone(),
        connection: request.client.id.to_string(),
        owner: owner.map(str::to_owned),
        ..Holder::default()
    };
    // Without an owner, only these details let the client release the lock after it has reconnected.
    if owner.is_none() {
        node.members.self_address().clone_into(&mut holder.member);
        holder.has_lookalike = node.read_locks(|table| table.has_lookalike(key, &holder));
    }
    holder
}

/// Begins or ends the wait of an owner, after its operation. Returns the owner's position in the queue if it waits.
fn update_wait(
    request: WaitRequest<'_>,
    action: LockAction,
    wait_ms: Option<i64>,
    hold_count: Option<u32>,
) -> Result<Option<usize>, RequestError> {
    let waiters = &request.client.waiters;
    if action == LockAction::Acquire
        && hold_count.is_none()
        && let Some(wait_ms @ 1..) = wait_ms
    {
        let position = waiters.join(request, Duration::from_millis(wait_ms.unsigned_abs()));
        return position.map(Some).map_err(|why| RequestError::in_regular_response(INVALID_PARAM, why));
    }
    if matches!(action, LockAction::Acquire | LockAction::CancelWait) {
        waiters.leave(request);
    }
    Ok(None)
}

fn lock_error(error: NamingError) -> RequestError {
    match error {
        // After an `ErrorResponse` the Java client would repeat the operation, whose outcome may be unknown.
        NamingError::Nacos(_, why) => RequestError::in_regular_response(SERVER_ERROR, why),
        error => error.into(),
    }
}

/// How many times the caller holds the lock after an operation. `None` if the state of the lock does not allow the operation.
type HoldCount = Result<Option<u32>, NamingError>;

/// Acquires a lock. The other nodes count its lifetime from the moment at which they applied the log entry. If this node was slow,
/// that lifetime may be over already, so it renews the lock.
async fn acquire(node: &Node, key: &str, operation: fn(Lease) -> LockOperation, lease: Lease) -> HoldCount {
    let began = Instant::now();
    let hold_count = node.replication.lock(node, key, &operation(lease.clone())).await?;
    if hold_count.is_some() && began.elapsed() > SLOW_ACQUISITION {
        return node.replication.lock(node, key, &LockOperation::Renew(lease)).await;
    }
    Ok(hold_count)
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

/// Releases a lock that the client holds, also if it acquired the lock over an earlier connection that has ended.
async fn release(client: &Client, key: &str, holder: Holder) -> HoldCount {
    let node = &client.node;
    let hold_count = node.replication.lock(node, key, &LockOperation::release(holder.clone())).await?;
    if hold_count.is_some() {
        return Ok(hold_count);
    }
    match node.read_locks(|table| table.former_self(key, &holder, client.connected.elapsed())) {
        Some(former) if node.has_connection_ended(&former.member, &former.connection).await => {
            node.replication.lock(node, key, &LockOperation::release(former)).await
        }
        _ => Ok(None),
    }
}
