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
    let mut done = Vec::with_capacity(entries.len());
    let mut last = 0;
    for Entry { index, term, payload } in entries {
        last = index;
        if let Payload::Data(data) = payload {
            match machine.apply(index, &data) {
                Ok(applied) => done.push(Done { index, term, applied }),
                Err(error) => return Command::NotUnderstood(error.to_string()),
            }
        }
    }
    Command::Applied { done, last }
}
