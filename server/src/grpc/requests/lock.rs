//! The distributed locks of Nacos 3 clients (compat/spec/grpc.md §9).

use std::time::Duration;

use serde::Serialize;
use tandem_common::java::jackson::bean;
use tandem_naming::error::NamingError;
use tandem_persistent::locks::{Holder, KEY_BYTES_MAX, LOCK_TYPE, Lease, LockOperation};
use tokio::time::Instant;

use super::{Answer, INVALID_PARAM, NOT_IMPLEMENTED, Refusal, Request, SERVER_ERROR, success_with};
use crate::node::Node;

pub(super) const OPERATION: &str = "LockOperationRequest";

/// Official nodes give no code when they refuse an operation.
const NO_CODE: u16 = 0;
/// A grant that has taken longer is renewed before the client hears of it.
const PROMPT: Duration = Duration::from_millis(250);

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
    /// A duration, ms.
    expired_time: Option<i64>,
}

bean!(LockInstance = LockInstance::default(); "key" => key, "lockType" => lock_type, "expiredTime" => expired_time);

#[derive(Serialize)]
struct LockOperationResponse {
    result: bool,
}

pub(super) async fn operation(request: Request<'_>) -> Answer {
    let node = &request.client.node;
    if !node.replication.has_locks() {
        return Err(Refusal::answer(NOT_IMPLEMENTED, "A cluster of Nacos 2.x has no locks."));
    }
    // Nacos has no permission for locks, so a login is enough.
    let user = request.user().await?.map(|user| user.name.clone()).unwrap_or_default();
    let holder = Holder { user, address: request.about.address.clone(), connection: request.client.id.to_string() };
    let LockOperationRequest { action, lock } = request.fields()?;
    let LockInstance { key, lock_type, expired_time } =
        lock.ok_or_else(|| Refusal::answer(INVALID_PARAM, "the request has no LockInstance"))?;
    let operation = match action.as_str() {
        "ACQUIRE" => {
            LockOperation::Acquire(Lease { holder, ms: node.settings.locks.granted_ms(expired_time.unwrap_or(-1)) })
        }
        "RELEASE" if node.settings.locks.anybody_releases => LockOperation::ReleaseAny,
        "RELEASE" => LockOperation::Release(holder, request.client.connected.elapsed()),
        _ => return Err(Refusal::answer(NO_CODE, "There is no Handler of such operations!")),
    };
    let (key, lock_type) =
        key.zip(lock_type).ok_or_else(|| Refusal::answer(NO_CODE, "lockType or lockKey is null."))?;
    if key.len().max(lock_type.len()) > KEY_BYTES_MAX {
        let why = format!("the key or the type of the lock has more than {KEY_BYTES_MAX} bytes");
        return Err(Refusal::answer(INVALID_PARAM, why));
    }
    if lock_type != LOCK_TYPE {
        return Err(Refusal::answer(NO_CODE, format!("lockType: {lock_type} is not exist.")));
    }
    match carry_out(node, &key, operation).await {
        Ok(result) => Ok(success_with(&LockOperationResponse { result })),
        // After an `ErrorResponse` the Java client would repeat the operation, whose outcome may be unknown.
        Err(NamingError::Nacos(_, why)) => Err(Refusal::answer(SERVER_ERROR, why)),
        Err(error) => Err(error.into()),
    }
}

/// Other nodes count the time of a lock from their entry. If this one was slow, that time may be over.
async fn carry_out(node: &Node, key: &str, operation: LockOperation) -> Result<bool, NamingError> {
    let began = Instant::now();
    let is_done = node.replication.lock(node, key, &operation).await?;
    match operation {
        LockOperation::Acquire(lease) if is_done && began.elapsed() > PROMPT => {
            node.replication.lock(node, key, &LockOperation::Renew(lease)).await
        }
        _ => Ok(is_done),
    }
}
