//! The planted bugs, as data: at least one for every check.

use std::ops::Range;

use tandem_client::Protocol;
use tandem_faults::check::Check;
use tandem_results::Level;

use super::operations::{self, Operation};
use super::relay::Flaw;

/// The check that must notice a bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum By {
    /// A check of the history of a fault scenario.
    History(Check),
    /// The comparison of answers with real Nacos, at this level and at none that is more important.
    Answers(Level),
    /// The expectations of `compat/expectations.toml`.
    Expectations,
    /// The answers in `tandem report --against`.
    Baseline,
    /// The processor time in `tandem report --against`.
    ProcessorTime,
}

impl std::fmt::Display for By {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::History(check) => f.write_str(check.name()),
            Self::Answers(level) => write!(f, "conformance ({})", level.name()),
            Self::Expectations => f.write_str("expectations"),
            Self::Baseline => f.write_str("baseline (answers)"),
            Self::ProcessorTime => f.write_str("baseline (CPU time)"),
        }
    }
}

/// A bug of one or more nodes.
#[derive(Debug)]
pub(crate) struct Bug {
    /// Description for the output.
    pub what: &'static str,
    /// The check that must notice it.
    pub by: By,
    /// Positions of the nodes with the bug.
    pub(super) nodes: &'static [usize],
    /// The affected operation.
    pub(super) operation: Operation,
    /// When the bug is there, in ms since the first such operation.
    pub(super) when: Range<u64>,
    /// The wrong behaviour.
    pub(super) flaw: Flaw,
}

impl Bug {
    /// The reason why the bug cannot be planted in a protocol; `None` if it can.
    pub(crate) fn obstacle(&self, protocol: Protocol) -> Option<&'static str> {
        self.operation.texts(protocol).err()
    }
}

pub(super) const ALL: &[usize] = &[0, 1, 2];
const ALWAYS: Range<u64> = 0..u64::MAX;

/// Moves the instances of a gRPC list to a field that no client reads.
const HIDE_HOSTS: Flaw = Flaw::Misreport(r#""hosts":["#, r#""hosts":[],"hidden":["#);

/// All bugs. Times and names refer to the load in `scenario.toml`, and to the conformance cases of one instance.
pub(super) static BUGS: [Bug; 23] = [
    Bug {
        what: "one node shows living instances as unhealthy",
        by: By::History(Check::Agreement),
        nodes: &[2],
        operation: operations::LOOKS,
        when: ALWAYS,
        flaw: Flaw::Either {
            v1: &Flaw::Misreport("_true", "_false"),
            grpc: &Flaw::Misreport(r#""healthy":true"#, r#""healthy":false"#),
        },
    },
    Bug {
        what: "an instance is registered under another address",
        by: By::History(Check::NoLostInstance),
        nodes: ALL,
        operation: operations::OF_ONE_CLIENT,
        when: ALWAYS,
        flaw: Flaw::Misread("127.16.0.9", "127.16.9.9"),
    },
    Bug {
        what: "registrations are executed again after 10 s",
        by: By::History(Check::NoResurrection),
        nodes: ALL,
        operation: operations::REGISTRATIONS,
        when: ALWAYS,
        flaw: Flaw::Repeat(10_000),
    },
    Bug {
        what: "dead clients are noticed after a minute",
        by: By::History(Check::NoZombie),
        nodes: ALL,
        operation: operations::DEATHS,
        when: ALWAYS,
        flaw: Flaw::Either { v1: &Flaw::Misread("%226000%22", "%2260000%22"), grpc: &Flaw::Linger(60_000) },
    },
    Bug {
        what: "one node shows empty services for two seconds",
        by: By::History(Check::NoEmptiedService),
        nodes: &[1],
        operation: operations::LOOKS,
        when: 9_000..11_000,
        flaw: Flaw::Either { v1: &Flaw::Pretend(200, r#"{"ips":[]}"#), grpc: &HIDE_HOSTS },
    },
    Bug {
        what: "one node pushes empty services for two seconds",
        by: By::History(Check::NoEmptiedService),
        nodes: &[1],
        operation: operations::PUSHES,
        when: 9_000..11_000,
        flaw: HIDE_HOSTS,
    },
    Bug {
        what: "all nodes answer 500 to clients for three seconds",
        by: By::History(Check::Availability),
        nodes: ALL,
        operation: operations::OF_CLIENTS,
        when: 9_000..12_000,
        flaw: Flaw::Pretend(500, ""),
    },
    Bug {
        what: "changes of other nodes appear up to two seconds later than before",
        by: By::History(Check::SyncLatency),
        nodes: &[1, 2],
        operation: operations::PROBE_LISTS,
        when: 7_500..u64::MAX,
        flaw: Flaw::Cache(2_000),
    },
    Bug {
        what: "persistent writes are acknowledged and forgotten",
        by: By::History(Check::NoLostWrite),
        nodes: ALL,
        operation: operations::PERSISTENT_WRITES,
        when: 8_000..u64::MAX,
        flaw: Flaw::Pretend(200, "ok"),
    },
    Bug {
        what: "one node executes persistent writes after later ones",
        by: By::History(Check::LinearizableWrites),
        nodes: &[0],
        operation: operations::PERSISTENT_WRITES,
        when: ALWAYS,
        flaw: Flaw::Postpone(1_500),
    },
    Bug {
        what: "one node grants locks that are held",
        by: By::History(Check::LinearizableWrites),
        nodes: &[1],
        operation: operations::ACQUISITIONS,
        when: 8_000..u64::MAX,
        flaw: Flaw::Misreport(r#""result":false"#, r#""result":true"#),
    },
    Bug {
        what: "one node grants locks that another owner holds",
        by: By::History(Check::LinearizableWrites),
        nodes: &[1],
        operation: operations::OWNED_ACQUISITIONS,
        when: 8_000..u64::MAX,
        flaw: Flaw::Misreport(r#""result":false"#, r#""result":true"#),
    },
    Bug {
        what: "persistent data are read from a cache",
        by: By::History(Check::LinearizableReads),
        nodes: ALL,
        operation: operations::PERSISTENT_READS,
        when: ALWAYS,
        flaw: Flaw::Cache(3_000),
    },
    Bug {
        what: "one node refuses every call for persistent data for six seconds",
        by: By::History(Check::WritePause),
        nodes: &[1],
        operation: operations::PERSISTENT,
        when: 7_500..13_500,
        flaw: Flaw::Pretend(500, ""),
    },
    Bug {
        what: "publishes are acknowledged and forgotten",
        by: By::History(Check::NoLostConfig),
        nodes: ALL,
        operation: operations::PUBLISHES,
        when: 8_000..u64::MAX,
        flaw: Flaw::Pretend(200, "true"),
    },
    Bug {
        what: "one node refuses publishes and executes them",
        by: By::History(Check::NoRefusedConfig),
        nodes: &[0],
        operation: operations::PUBLISHES,
        when: ALWAYS,
        flaw: Flaw::Either {
            v1: &Flaw::Misreport("true", "false"),
            grpc: &Flaw::Misreport(r#""resultCode":200"#, r#""resultCode":500"#),
        },
    },
    Bug {
        what: "one node serves configurations with another content",
        by: By::History(Check::EqualReplicas),
        nodes: &[2],
        operation: operations::CONFIG_READS,
        when: ALWAYS,
        flaw: Flaw::Misreport("value=", "other="),
    },
    Bug {
        what: "an instance has another weight",
        by: By::Answers(Level::Meaning),
        nodes: ALL,
        operation: operations::CASE_READS,
        when: ALWAYS,
        flaw: Flaw::Misreport(r#""weight":1."#, r#""weight":2."#),
    },
    Bug {
        what: "a line end follows every ok",
        by: By::Answers(Level::Text),
        nodes: ALL,
        operation: operations::http_cases(&["POST "]),
        when: ALWAYS,
        flaw: Flaw::Misreport("ok", "ok\n"),
    },
    Bug {
        what: "the charset of answers is written in small letters",
        by: By::Answers(Level::Wire),
        nodes: ALL,
        operation: operations::http_cases(&[]),
        when: ALWAYS,
        flaw: Flaw::Misreport("charset=UTF-8", "charset=utf-8"),
    },
    Bug {
        what: "a field of instances has another name",
        by: By::Expectations,
        nodes: ALL,
        operation: operations::CASE_READS,
        when: ALWAYS,
        flaw: Flaw::Misreport(r#""weight""#, r#""wait""#),
    },
    Bug {
        what: "every call is answered with 500",
        by: By::Baseline,
        nodes: ALL,
        operation: operations::CASES,
        when: ALWAYS,
        flaw: Flaw::Pretend(500, ""),
    },
    Bug {
        what: "a query takes the CPU time of three",
        by: By::ProcessorTime,
        nodes: ALL,
        operation: operations::LISTS,
        when: ALWAYS,
        flaw: Flaw::Toil(3),
    },
];

#[cfg(test)]
mod tests {
    use super::*;

    fn has_bug(by: By, protocol: Protocol) -> bool {
        BUGS.iter().any(|it| it.by == by && it.obstacle(protocol).is_none())
    }

    #[test]
    fn every_check_has_a_bug() {
        for by in Check::ALL.map(By::History).into_iter().chain([
            By::ProcessorTime,
            By::Answers(Level::Meaning),
            By::Expectations,
            By::Baseline,
        ]) {
            assert!(has_bug(by, Protocol::V1) && has_bug(by, Protocol::Grpc), "{by}");
        }
        for by in Level::ALL.map(By::Answers) {
            assert!(has_bug(by, Protocol::V1), "{by}");
        }
    }
}
