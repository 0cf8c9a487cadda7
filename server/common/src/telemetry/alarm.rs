//! The alarms that a node can raise (docs/monitor.md).

use Alarm::{
    Certificate, CutOff, Database, DiskLow, ForeignMember, Isolated, Locks, NoQuorum, OldRelease, OtherSettings,
    OtherVersion, StaleRights, Storage, Unreadable,
};

/// A fault of a node or its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "the manual has a row for each")]
pub enum Alarm {
    NoQuorum,
    CutOff,
    Isolated,
    Storage,
    Database,
    DiskLow,
    ForeignMember,
    OtherVersion,
    OtherSettings,
    OldRelease,
    Unreadable,
    StaleRights,
    Certificate,
    Locks,
}

impl Alarm {
    /// Every alarm.
    pub const ALL: [Alarm; 14] = [
        NoQuorum,
        CutOff,
        Isolated,
        Storage,
        Database,
        DiskLow,
        ForeignMember,
        OtherVersion,
        OtherSettings,
        OldRelease,
        Unreadable,
        StaleRights,
        Certificate,
        Locks,
    ];

    /// The name in metrics, log and reports.
    pub fn name(self) -> &'static str {
        match self {
            NoQuorum => "no_quorum",
            CutOff => "cut_off",
            Isolated => "isolated",
            Storage => "storage",
            Database => "database",
            DiskLow => "disk_low",
            ForeignMember => "foreign_member",
            OtherVersion => "other_version",
            OtherSettings => "other_settings",
            OldRelease => "old_release",
            Unreadable => "unreadable",
            StaleRights => "stale_rights",
            Certificate => "certificate",
            Locks => "locks",
        }
    }
}
