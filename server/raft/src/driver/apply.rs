//! The applying thread: passes entries to the state machine, in the order of the log.

use std::sync::mpsc;

use super::run::Command;
use crate::core::message::RaftError;
use crate::core::store::{Applied, StateMachine, StoreError};
use crate::core::{Entry, Index, Payload, SnapshotMeta, Term};

/// A task for the state machine.
pub(super) enum Job {
    Apply(Vec<Entry>),
    Save(SnapshotMeta),
    /// Loads a snapshot of the leader.
    Load,
}

/// The result of an applied command.
pub(super) struct Done {
    pub(super) index: Index,
    pub(super) term: Term,
    pub(super) applied: Applied,
}

/// Starts the thread, which ends with its channel.
pub(super) fn start(
    group: &str,
    mut machine: Box<dyn StateMachine>,
    commands: mpsc::Sender<Command>,
) -> mpsc::Sender<Job> {
    let (jobs, inbox) = mpsc::channel();
    let saver = format!("raft-save-{group}");
    super::spawn(format!("raft-apply-{group}"), move || {
        let _watched = super::StopOnPanic(commands.clone());
        while let Ok(job) = inbox.recv() {
            let command = match job {
                Job::Apply(entries) => apply(&mut *machine, entries),
                Job::Save(meta) => {
                    let (saving, commands) = (machine.begin_save(&meta), commands.clone());
                    super::spawn(saver.clone(), move || {
                        let _watched = super::StopOnPanic(commands.clone());
                        let _ = commands.send(Command::Saved(saving().map(|()| meta).map_err(|it| it.to_string())));
                    });
                    continue;
                }
                Job::Load => match machine.load() {
                    Ok(Some(meta)) => Command::Installed(Ok(meta)),
                    Ok(None) => Command::Installed(Err(RaftError::new(RaftError::EIO, "the snapshot is gone"))),
                    Err(error @ StoreError::Newer(_)) => Command::NotUnderstood(error.to_string()),
                    // The previous state is lost as well, so the member must stop.
                    Err(error) => Command::Failed(error.to_string()),
                },
            };
            let failed = matches!(command, Command::Failed(_) | Command::NotUnderstood(_));
            if commands.send(command).is_err() || failed {
                return;
            }
        }
    });
    jobs
}

fn apply(machine: &mut dyn StateMachine, entries: Vec<Entry>) -> Command {
    let last = entries.last().map_or(0, |entry| entry.index);
    let command = |Entry { index, term, payload }| match payload {
        Payload::Data(data) => Some(((index, data), term)),
        Payload::Configuration(_) | Payload::NoOp => None,
    };
    let (commands, terms): (Vec<_>, Vec<_>) = entries.into_iter().filter_map(command).unzip();
    match machine.apply_all(&commands) {
        Ok(results) => {
            let done = commands.iter().zip(terms).zip(results);
            let done = done.map(|(((index, _), term), applied)| Done { index: *index, term, applied }).collect();
            Command::Applied { done, last }
        }
        Err(error) => Command::NotUnderstood(error.to_string()),
    }
}
