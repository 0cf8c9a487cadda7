//! The planted bugs, as data: one for every check.

use std::ops::Range;

use super::relay::Flaw;
use crate::check::Check;
use crate::results::Level;

/// The check that must notice a bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum By {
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
pub struct Bug {
    /// Description for the output.
    pub what: &'static str,
    /// The check that must notice it.
    pub by: By,
    /// Positions of the nodes with the bug.
    pub(super) nodes: &'static [usize],
    /// Texts that the start line of every affected request contains.
    pub(super) requests: &'static [&'static str],
    /// When the bug is there, in ms since the first such request.
    pub(super) when: Range<u64>,
    /// The wrong behaviour.
    pub(super) flaw: Flaw,
}

const ALL: &[usize] = &[0, 1, 2];
const ALWAYS: Range<u64> = 0..u64::MAX;

/// Writes of persistent values.
const PERSISTENT_WRITES: &[&str] = &["-kept-", "metadata=%7B%22value"];

/// All bugs. Times and names refer to the load in `scenario.toml`, and to the conformance cases of one instance.
pub(super) static BUGS: [Bug; 20] = [
    Bug {
        what: "one node shows living instances as unhealthy",
        by: By::History(Check::Agreement),
        nodes: &[2],
        requests: &["/instance/statuses?"],
        when: ALWAYS,
        flaw: Flaw::Misreport("_true", "_false"),
    },
    Bug {
        what: "an instance is registered under another address",
        by: By::History(Check::NoLostInstance),
        nodes: ALL,
        requests: &["-fault-", "127.16.0.9"],
        when: ALWAYS,
        flaw: Flaw::Misread("127.16.0.9", "127.16.9.9"),
    },
    Bug {
        what: "registrations are executed again after 10 s",
        by: By::History(Check::NoResurrection),
        nodes: ALL,
        requests: &["POST ", "-fault-"],
        when: ALWAYS,
        flaw: Flaw::Repeat(10_000),
    },
    Bug {
        what: "dead clients are noticed ten times later",
        by: By::History(Check::NoZombie),
        nodes: ALL,
        requests: &["-fault-", "%226000%22"],
        when: ALWAYS,
        flaw: Flaw::Misread("%226000%22", "%2260000%22"),
    },
    Bug {
        what: "one node shows empty services for a second",
        by: By::History(Check::NoEmptiedService),
        nodes: &[1],
        requests: &["/instance/statuses?"],
        when: 9_000..10_000,
        flaw: Flaw::Pretend(200, r#"{"ips":[]}"#),
    },
    Bug {
        what: "all nodes answer 500 to clients for two seconds",
        by: By::History(Check::Availability),
        nodes: ALL,
        requests: &["-fault-", "127.16."],
        when: 9_000..11_000,
        flaw: Flaw::Pretend(500, ""),
    },
    Bug {
        what: "changes of other nodes appear up to two seconds later than before",
        by: By::History(Check::SyncLatency),
        nodes: &[1, 2],
        requests: &["/instance/list?", "-probe-"],
        when: 7_500..u64::MAX,
        flaw: Flaw::Cache(2_000),
    },
    Bug {
        what: "persistent writes are acknowledged and forgotten",
        by: By::History(Check::NoLostWrite),
        nodes: ALL,
        requests: PERSISTENT_WRITES,
        when: 8_000..u64::MAX,
        flaw: Flaw::Pretend(200, "ok"),
    },
    Bug {
        what: "one node executes persistent writes after later ones",
        by: By::History(Check::LinearizableWrites),
        nodes: &[0],
        requests: PERSISTENT_WRITES,
        when: ALWAYS,
        flaw: Flaw::Postpone(1_500),
    },
    Bug {
        what: "persistent data are read from a cache",
        by: By::History(Check::LinearizableReads),
        nodes: ALL,
        requests: &["GET ", "/ns/instance?", "-kept-"],
        when: ALWAYS,
        flaw: Flaw::Cache(3_000),
    },
    Bug {
        what: "one node refuses every call for persistent data for six seconds",
        by: By::History(Check::WritePause),
        nodes: &[1],
        requests: &["-kept-"],
        when: 7_500..13_500,
        flaw: Flaw::Pretend(500, ""),
    },
    Bug {
        what: "publishes are acknowledged and forgotten",
        by: By::History(Check::NoLostConfig),
        nodes: ALL,
        requests: &["POST ", "/cs/configs?"],
        when: 8_000..u64::MAX,
        flaw: Flaw::Pretend(200, "true"),
    },
    Bug {
        what: "one node refuses publishes and executes them",
        by: By::History(Check::NoRefusedConfig),
        nodes: &[0],
        requests: &["POST ", "/cs/configs?"],
        when: ALWAYS,
        flaw: Flaw::Misreport("true", "false"),
    },
    Bug {
        what: "one node serves configurations with another content",
        by: By::History(Check::EqualReplicas),
        nodes: &[2],
        requests: &["GET ", "/cs/configs?"],
        when: ALWAYS,
        flaw: Flaw::Misreport("value=", "other="),
    },
    Bug {
        what: "an instance has another weight",
        by: By::Answers(Level::Meaning),
        nodes: ALL,
        requests: &["GET "],
        when: ALWAYS,
        flaw: Flaw::Misreport(r#""weight":1.5"#, r#""weight":2.5"#),
    },
    Bug {
        what: "a line end follows every ok",
        by: By::Answers(Level::Text),
        nodes: ALL,
        requests: &["POST "],
        when: ALWAYS,
        flaw: Flaw::Misreport("ok", "ok\n"),
    },
    Bug {
        what: "the charset of answers is written in small letters",
        by: By::Answers(Level::Wire),
        nodes: ALL,
        requests: &[],
        when: ALWAYS,
        flaw: Flaw::Misreport("charset=UTF-8", "charset=utf-8"),
    },
    Bug {
        what: "a field of instances has another name",
        by: By::Expectations,
        nodes: ALL,
        requests: &["GET "],
        when: ALWAYS,
        flaw: Flaw::Misreport(r#""weight""#, r#""wait""#),
    },
    Bug {
        what: "every call is answered with 500",
        by: By::Baseline,
        nodes: ALL,
        requests: &[],
        when: ALWAYS,
        flaw: Flaw::Pretend(500, ""),
    },
    Bug {
        what: "a query takes the CPU time of three",
        by: By::ProcessorTime,
        nodes: ALL,
        requests: &["GET "],
        when: ALWAYS,
        flaw: Flaw::Toil(3),
    },
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_check_has_a_bug() {
        let histories = Check::ALL.map(By::History);
        let answers = Level::ALL.map(By::Answers);
        let others = [By::Expectations, By::Baseline, By::ProcessorTime];
        for by in histories.iter().chain(&answers).chain(&others) {
            assert_eq!(BUGS.iter().filter(|it| it.by == *by).count(), 1, "{by}");
        }
    }
}
