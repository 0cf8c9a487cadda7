//! Counts the operations of random scripts, and derives from their answers which final states are correct.

use crate::history::updates::UpdateHistory;
use crate::history::{Outcome, Us};
use crate::results::Agreement;
use crate::workload::replicas::differ::Expected;
use crate::workload::scripts::random::is_timed;
use crate::workload::scripts::{Action, Script};

/// The results of all operations.
#[derive(Debug, Default)]
pub(super) struct Tally {
    /// The accepted final states.
    pub(super) expected: Expected,
    /// A record with only the counts.
    pub(super) counts: Agreement,
    /// Time of the last acknowledgement.
    pub(super) last_ack: Option<Us>,
    /// Time of the last acknowledged change whose effect follows some seconds later.
    pub(super) last_timed: Option<Us>,
}

pub(super) fn tally(scripts: &[Script], history: &UpdateHistory) -> Tally {
    let mut tally = Tally::default();
    let mut accepted = vec![vec![None]; scripts.len()];
    let counts = &mut tally.counts;
    for update in &history.updates {
        let Some((script, accepted)) = scripts.get(update.script).zip(accepted.get_mut(update.script)) else {
            continue;
        };
        let Some([operation, later @ ..]) = script.operations.get(update.operation..) else { continue };
        counts.retried += update.retries;
        // A server may refuse this, and no instance is left either way.
        let deletes_service = operation.actions == [Action::DeleteService];
        match update.outcome {
            Outcome::Ok if deletes_service => counts.acknowledged += 1,
            _ if deletes_service => counts.deletions_refused += 1,
            Outcome::Ok => {
                counts.acknowledged += 1;
                *accepted = vec![operation.after.clone()];
                tally.last_ack = Some(update.done);
                tally.last_timed = tally.last_ack.filter(|_| is_timed(operation)).or(tally.last_timed);
            }
            Outcome::Indefinite => {
                counts.indefinite += 1;
                counts.left_out += later.len() as u64;
                // The operation may have been applied in part: deregistered, but not registered again.
                accepted.extend([operation.after.clone(), None]);
            }
            Outcome::Failed | Outcome::Value(_) => {
                counts.refused += 1;
                counts.left_out += later.len() as u64;
            }
        }
    }
    counts.instances = accepted.iter().filter(|states| states.iter().any(Option::is_some)).count() as u64;
    for (Script { subject, .. }, states) in scripts.iter().zip(accepted) {
        tally.expected.entry(subject.service.clone()).or_default().insert(subject.instance.clone(), states);
    }
    counts.services = tally.expected.len() as u64;
    tally
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::updates::Update;
    use crate::workload::scripts::random::kept;
    use crate::workload::scripts::{Operation, Subject};

    #[test]
    fn only_an_operation_without_a_clear_answer_allows_several_states() {
        let record = |weight| Some(kept(weight, true, Default::default()));
        let operations = [1.0, 2.0, 3.0].map(|weight| Operation { after: record(weight), ..Operation::default() });
        let subject = Subject::new("public", "G", "s", "127.0.0.1".into(), 80, "DEFAULT");
        let scripts = [Script { subject: subject.clone(), operations: operations.into() }];
        let after = |second| {
            let update = |operation, outcome| Update { script: 0, operation, sent: 0, done: 0, retries: 0, outcome };
            let history =
                UpdateHistory { updates: vec![update(0, Outcome::Ok), update(1, second)], ..Default::default() };
            let tally = tally(&scripts, &history);
            (tally.expected[&subject.service][&subject.instance].clone(), tally.counts.left_out)
        };
        assert_eq!(after(Outcome::Ok), (vec![record(2.0)], 0));
        assert_eq!(after(Outcome::Failed), (vec![record(1.0)], 1));
        assert_eq!(after(Outcome::Indefinite), (vec![record(1.0), record(2.0), None], 1));
    }
}
