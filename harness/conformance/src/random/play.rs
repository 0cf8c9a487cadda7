//! Runs a sequence at both servers. Compares every answer, and the state of the service after each write.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tandem_client::wire::{self, Limits};
use tokio::time::{Instant, sleep};

use super::operation::{Operation, Service, TAG};
use super::pair::{Difference, Pair, Patience, Shown};
use crate::play::request;

/// Time limit of a sequence. Subscriptions end 10 s after the last query (`compat/spec/health-and-push.md`), so answers
/// after that time are not comparable.
const TIME_MAX: Duration = Duration::from_secs(8);

/// The result of a sequence.
#[derive(Debug, Default)]
pub struct Played {
    /// Number of calls of the sequence that were sent.
    pub operations: u64,
    /// Number of compared answers, including the reads of the state.
    pub compared: u64,
    /// Number of accepted differences, by row of `compat/DIFFERENCES.md`.
    pub kept: BTreeMap<&'static str, u64>,
    /// The end of the sequence.
    pub end: End,
}

/// The end of a sequence.
#[derive(Debug, Default)]
pub enum End {
    /// All calls were sent, and all answers are equal.
    #[default]
    Whole,
    /// The time limit was reached before the last call.
    CutShort,
    /// An answer differed, which ended the sequence.
    Differs(Box<Difference>),
    /// The sequence could not be judged.
    Unknown(String),
}

/// Runs a sequence with its own service names, and removes the services afterwards.
pub async fn play(pair: &Pair, operations: &[Operation], tag: &str, patience: &Patience) -> Played {
    let mut played = Played::default();
    let mut services = BTreeSet::new();
    played.end = through(pair, operations, tag, patience, &mut played, &mut services).await.unwrap_or_else(|end| end);
    clear(pair, &services, tag).await;
    played
}

async fn through(
    pair: &Pair,
    operations: &[Operation],
    tag: &str,
    patience: &Patience,
    played: &mut Played,
    services: &mut BTreeSet<Service>,
) -> Result<End, End> {
    // The pauses of a repeated sequence come on top of the limit. Its first run was within the limit.
    let time = TIME_MAX + patience.settle * u32::try_from(operations.len()).unwrap_or(u32::MAX);
    let started = Instant::now();
    for (index, operation) in operations.iter().enumerate() {
        if started.elapsed() > time {
            return Err(End::CutShort);
        }
        let made = index + 1;
        played.operations += 1;
        count(pair.ask(operation, tag, made, false, patience).await, played)?;
        if operation.only_reads() {
            continue;
        }
        sleep(patience.settle).await;
        let service = operation.service();
        for look in looks(operation, service.as_ref()) {
            count(pair.ask(&look, tag, made, true, patience).await, played)?;
        }
        services.extend(service);
    }
    for look in listings() {
        count(pair.ask(&look, tag, operations.len(), true, patience).await, played)?;
    }
    Ok(End::Whole)
}

fn count(shown: Shown, played: &mut Played) -> Result<(), End> {
    played.compared += 1;
    match shown {
        Shown::Same => {}
        Shown::Kept(id) => *played.kept.entry(id).or_default() += 1,
        Shown::Differs(difference) => return Err(End::Differs(difference)),
        Shown::Unknown(why) => return Err(End::Unknown(why)),
    }
    Ok(())
}

/// The reads that show whether a write had the same effect on both servers.
fn looks(operation: &Operation, service: Option<&Service>) -> Vec<Operation> {
    if operation.is_global() {
        return vec![Operation::read("/nacos/v1/ns/operator/switches", &[])];
    }
    service.map(Service::looks).unwrap_or_default()
}

/// The reads of the sequence's own namespaces at its end.
fn listings() -> Vec<Operation> {
    ["a", "b"]
        .into_iter()
        .map(|it| {
            let namespace = format!("{TAG}{it}");
            let params = [("pageNo", "1"), ("pageSize", "100"), ("namespaceId", namespace.as_str())];
            Operation::read("/nacos/v1/ns/catalog/services", &params)
        })
        .collect()
}

/// Removes the services of a run from both servers, so that they do not accumulate over thousands of sequences. The
/// answers are not compared.
async fn clear(pair: &Pair, services: &BTreeSet<Service>, tag: &str) {
    let names: BTreeSet<_> = services.iter().map(|it| (&it.namespace, &it.grouped)).collect();
    for (namespace, grouped) in names {
        let params = [("serviceName", grouped.as_str()), ("namespaceId", namespace.as_str())];
        let mut operation = Operation::read("/nacos/v1/ns/service", &params);
        operation.method = "DELETE".to_owned();
        let case = operation.case("clear", tag);
        for place in [&pair.reference, &pair.subject] {
            // A service that remains only takes memory.
            let _ = wire::exchange(place.asked(), &request(&case, place), &Limits::default()).await;
        }
    }
}
