//! Transactions of the consensus log, and the notification of their changes.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use super::layout::DATA_KEY;
use super::{DatabaseError, Statement, Value};

/// Maximum number of subjects that are kept between two calls of [`Changes::next`]. Beyond it, everything counts as
/// changed.
const SUBJECTS_MAX: usize = 10_000;

/// The number of rows that each statement matched, or why nothing was written.
pub type Outcome = Result<Vec<u64>, DatabaseError>;

/// Statements that are executed together.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Transaction {
    /// The statements.
    pub statements: Vec<Statement>,
    /// Names of the changed things, chosen by the module that wrote them.
    pub subjects: Vec<String>,
}

impl Transaction {
    /// Bytes of the texts that it writes.
    pub fn text_bytes(&self) -> usize {
        self.statements.iter().flat_map(Statement::values).map(Value::text_bytes).sum()
    }

    /// Whether it names a column that the embedded database has from format 3 on.
    pub fn names_data_key(&self) -> bool {
        self.statements.iter().any(|statement| statement.text.contains(DATA_KEY))
    }

    pub(super) fn names_rights(&self) -> bool {
        self.statements.iter().any(Statement::names_rights)
    }

    /// Whether all statements only change rows. Statements such as `ATTACH` could write files.
    pub fn is_harmless(&self) -> bool {
        self.statements.iter().all(Statement::changes_rows)
    }
}

/// What changed.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Changed {
    /// [`Transaction::subjects`]
    pub subjects: BTreeSet<String>,
    /// Whether anything else may have changed, too.
    pub everything: bool,
}

/// The changes since the last call of [`Changes::next`].
#[derive(Debug, Default)]
pub(super) struct Changes {
    changed: Mutex<Changed>,
    told: Notify,
}

impl Changes {
    pub(super) fn add(&self, subjects: &[String]) {
        if subjects.is_empty() {
            return;
        }
        let mut changed = self.changed.lock();
        changed.subjects.extend(subjects.iter().cloned());
        if changed.subjects.len() > SUBJECTS_MAX {
            *changed = Changed { everything: true, ..Changed::default() };
        }
        drop(changed);
        self.told.notify_one();
    }

    pub(super) fn add_everything(&self) {
        self.changed.lock().everything = true;
        self.told.notify_one();
    }

    pub(super) fn take(&self) -> Changed {
        std::mem::take(&mut *self.changed.lock())
    }

    pub(super) async fn next(&self) -> Changed {
        loop {
            let changed = self.take();
            if changed != Changed::default() {
                return changed;
            }
            self.told.notified().await;
        }
    }
}
