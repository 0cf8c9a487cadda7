//! The hash of a state, as members report it to each other.

use std::fmt;

use tandem_cluster::member::{DIGEST, Member};
use tandem_raft::Index;
use twox_hash::XxHash3_64;

use super::{DatabaseView, View};

/// The hash of the state after an entry. Only members of one data format compare it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Digest {
    /// The entry.
    pub index: Index,
    naming: u64,
    /// `None` where a MySQL server has the data.
    database: Option<u64>,
}

impl Digest {
    pub(super) fn of(view: View) -> anyhow::Result<Self> {
        let parts = view.naming.iter().flat_map(|(key, value)| [key, value]);
        let naming = parts.fold(0, |seed, part| XxHash3_64::oneshot_with_seed(seed, part));
        let database = match view.database {
            DatabaseView::Shared => None,
            DatabaseView::Untouched => Some(0),
            DatabaseView::Tables(mut tables) => Some(tables.digest()?),
        };
        Ok(Digest { index: view.index, naming, database })
    }

    /// The hash of a state without a database.
    pub fn new(index: Index, naming: u64) -> Self {
        Digest { index, naming, database: None }
    }

    /// The text in a report: one place for each group.
    pub(crate) fn join(of_groups: impl Iterator<Item = Option<Digest>>) -> String {
        of_groups.map(|it| it.map(|digest| digest.to_string()).unwrap_or_default()).collect::<Vec<_>>().join(",")
    }

    /// The hashes that a member has reported for its groups.
    pub fn reported_by(member: &Member) -> Vec<Option<Digest>> {
        member.extend_text(DIGEST).unwrap_or_default().split(',').map(Digest::parse).collect()
    }

    /// Reads what [`Digest`] displays.
    pub fn parse(text: &str) -> Option<Self> {
        let mut numbers = text.split(':').map(|number| number.parse().ok());
        Some(Digest { index: numbers.next()??, naming: numbers.next()??, database: numbers.next()? })
    }

    /// Whether both states are the same, as far as both nodes have them.
    pub fn agrees(&self, other: &Digest) -> bool {
        self.naming == other.naming && self.database.zip(other.database).is_none_or(|(own, other)| own == other)
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{}:", self.index, self.naming)?;
        self.database.map_or(Ok(()), |database| write!(formatter, "{database}"))
    }
}
