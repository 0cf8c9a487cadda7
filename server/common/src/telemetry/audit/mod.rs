//! The audit log: who did what, from where, and with which outcome, as JSON lines (docs/audit.md).
//!
//! An adapter runs a request in the [scope](AuditLog::scope) of its caller. The services then record what they decide,
//! so an action has one name on every protocol. No content, password or token is ever passed here.
//!
//! # Layout
//! - `files`: writes and rotates the files

mod files;

use std::fmt::Display;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use futures::future::Either;
use jiff::{RoundMode, Timestamp, TimestampRound, Unit};
use parking_lot::Mutex;
use serde::Serialize;
use smol_str::SmolStr;

use self::files::{Files, Trail};
use crate::limits::truncated;
use crate::telemetry::logs::printable;

/// Maximum bytes of a text in a record. Longer ones are cut.
const TEXT_BYTES_MAX: usize = 600;

tokio::task_local! {
    static CALLER: Arc<Caller>;
}

/// The audit log of a node. The default one writes nothing.
#[derive(Debug, Clone, Default)]
pub struct AuditLog(Option<Arc<Files>>);

/// Where a request comes from.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Caller {
    #[serde(skip)]
    log: AuditLog,
    #[serde(skip)]
    user: Mutex<Option<SmolStr>>,
    via: &'static str,
    address: Option<IpAddr>,
    #[serde(skip_serializing_if = "str::is_empty")]
    forwarded_for: SmolStr,
}

#[derive(Serialize)]
struct Record<'a> {
    time: String,
    user: Option<&'a str>,
    #[serde(flatten)]
    caller: &'a Caller,
    action: &'a str,
    subject: &'a str,
    outcome: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<&'a str>,
}

impl AuditLog {
    /// A log in this folder, whose files take at most `bytes_max` together. It creates them with the first record.
    pub fn new(folder: PathBuf, bytes_max: u64) -> Self {
        AuditLog(Some(Arc::new(Files::new(folder, bytes_max))))
    }

    /// Runs the work for a caller. `via` is its protocol, and `forwarded_for` the address that a proxy claims for it.
    pub fn scope<F: Future>(
        &self,
        via: &'static str,
        address: Option<IpAddr>,
        forwarded_for: &str,
        work: F,
    ) -> impl Future<Output = F::Output> + use<F> {
        CALLER.scope(self.caller(via, address, forwarded_for), work)
    }

    /// As [`AuditLog::scope`], for work that waits for nothing.
    pub fn within(&self, via: &'static str, address: Option<IpAddr>, work: impl FnOnce()) {
        CALLER.sync_scope(self.caller(via, address, ""), work);
    }

    fn caller(&self, via: &'static str, address: Option<IpAddr>, forwarded_for: &str) -> Arc<Caller> {
        let (address, forwarded_for) = (address.map(|it| it.to_canonical()), truncated(forwarded_for, 100).into());
        Arc::new(Caller { log: self.clone(), user: Mutex::default(), via, address, forwarded_for })
    }

    /// Waits a moment until all records are written. Blocks.
    pub fn flush(&self) {
        self.0.iter().for_each(|files| files.flush());
    }
}

/// Names the user of the present request.
pub fn identified(user: &str) {
    let _ = CALLER.try_with(|caller| *caller.user.lock() = Some(truncated(user, TEXT_BYTES_MAX).into()));
}

/// Lets work that moves to a task of its own keep the present caller.
pub fn carried<F: Future>(work: F) -> impl Future<Output = F::Output> {
    match CALLER.try_with(Arc::clone) {
        Ok(caller) => Either::Left(CALLER.scope(caller, work)),
        Err(_) => Either::Right(work),
    }
}

/// Makes a change and records it. A change that is dropped halfway may still be stored, so it gets the outcome `unknown`.
///
/// # Errors
/// The error of the change, as it is.
pub async fn change<T, E: Display>(
    action: &'static str,
    subject: String,
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    let mut pending = Pending { caller: CALLER.try_with(Arc::clone).ok(), action, subject };
    let result = work.await;
    pending.caller = None;
    changed(action, &pending.subject, result)
}

/// A change whose outcome is not known yet.
struct Pending {
    caller: Option<Arc<Caller>>,
    action: &'static str,
    subject: String,
}

impl Drop for Pending {
    fn drop(&mut self) {
        let Some(caller) = self.caller.take() else { return };
        let reason = "the request ended before the change was confirmed";
        CALLER.sync_scope(caller, || record(Trail::Changes, self.action, &self.subject, "unknown", Some(&reason)));
    }
}

/// Records an attempted change, and returns its result.
///
/// # Errors
/// The error of the change, as it is.
pub fn changed<T, E: Display>(action: &str, subject: impl Display, result: Result<T, E>) -> Result<T, E> {
    match &result {
        Ok(_) => done(action, subject),
        Err(error) => record(Trail::Changes, action, &subject, "failed", Some(error)),
    }
    result
}

/// Records a change that was made.
pub fn done(action: &str, subject: impl Display) {
    record(Trail::Changes, action, &subject, "ok", None);
}

/// Records a login or a logout.
pub fn admitted(action: &str, subject: impl Display) {
    record(Trail::Access, action, &subject, "ok", None);
}

/// Records a request that was refused for its credentials or permissions.
pub fn denied(action: &str, subject: impl Display, reason: impl Display) {
    record(Trail::Access, action, &subject, "denied", Some(&reason));
}

fn record(trail: Trail, action: &str, subject: &dyn Display, outcome: &str, reason: Option<&dyn Display>) {
    let _ = CALLER.try_with(|caller| {
        let Some(files) = &caller.log.0 else { return };
        let (user, subject, reason) = (caller.user.lock(), subject.to_string(), reason.map(ToString::to_string));
        let to_milliseconds = TimestampRound::new().smallest(Unit::Millisecond).mode(RoundMode::Trunc);
        let record = Record {
            time: Timestamp::now().round(to_milliseconds).unwrap_or_default().to_string(),
            user: user.as_deref(),
            caller,
            action,
            subject: truncated(&subject, TEXT_BYTES_MAX),
            outcome,
            reason: reason.as_deref().map(|reason| truncated(reason, TEXT_BYTES_MAX)),
        };
        files.append(trail, format!("{}\n", printable(&serde_json::to_string(&record).unwrap_or_default())));
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_flood_of_denials_stays_bounded_and_displaces_no_change() {
        let folder = tempfile::tempdir().unwrap();
        let log = AuditLog::new(folder.path().to_owned(), 100_000);
        let work = async {
            identified("eve\n{\"user\":\"admin\"}");
            done("user.create", "zoe");
            (0..2_000).for_each(|number| denied("login", number, "x".repeat(5_000)));
        };
        log.scope("http", Some([127, 0, 0, 9].into()), "10.0.0.1", work).await;
        log.flush();
        let files: Vec<_> = std::fs::read_dir(folder.path()).unwrap().map(|it| it.unwrap().path()).collect();
        let bytes: u64 = files.iter().map(|it| it.metadata().unwrap().len()).sum();
        assert!((30_000..=100_000).contains(&bytes), "{bytes}");
        let changes = std::fs::read_to_string(folder.path().join("audit-changes.jsonl")).unwrap();
        let mut record: serde_json::Value = serde_json::from_str(&changes).unwrap();
        assert!(record["time"].take().as_str().unwrap().ends_with('Z'));
        let right = serde_json::json!({
            "time": null, "user": "eve\n{\"user\":\"admin\"}", "via": "http", "address": "127.0.0.9",
            "forwardedFor": "10.0.0.1", "action": "user.create", "subject": "zoe", "outcome": "ok",
        });
        assert_eq!(record, right);
    }
}
