//! Reads the histories that `tandem recover` of the first release wrote. They count in milliseconds, keep only the last
//! attempt of an operation, and have a phase for each restart.

use serde::Deserialize;

use super::{Ended, Event, Fault, Header, Look, Op, OpKind, Phase, Try, Us, spans};

/// The limits of `compat/cases/faults/restart-under-load.toml`, the scenario that took the command's place.
const CHECKS: [&str; 4] = ["agreement", "no-lost-instance", "no-resurrection", "no-emptied-service"];
const WITHIN_US: Us = 45_000_000;

/// The most services that `recover` took.
const SERVICES_MAX: u32 = 1000;

/// A line of such a history.
#[derive(Debug, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub(super) enum Line {
    Run {
        target: String,
        nodes: Vec<String>,
        services: u32,
        seed: u64,
    },
    Phase {
        at: Millis,
        phase: Part,
    },
    Fault {
        at: Millis,
        node: usize,
        what: Deed,
    },
    Op {
        kind: OpKind,
        instance: u32,
        due: Millis,
        sent: Millis,
        done: Millis,
        /// The node that answered.
        node: Option<usize>,
        ended: Ended,
        #[serde(default)]
        indefinite: bool,
    },
    Read {
        node: usize,
        service: u32,
        sent: Millis,
        done: Millis,
        shown: Option<Shown>,
    },
    Unsent {
        due: Millis,
    },
    GaveUp {
        at: Millis,
        reason: String,
    },
}

/// A time in milliseconds.
#[derive(Debug, Clone, Copy, Deserialize)]
pub(super) struct Millis(u64);

impl Millis {
    fn us(self) -> Us {
        self.0.saturating_mul(1000)
    }
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Part {
    Fill,
    Steady,
    Restart(serde::de::IgnoredAny),
    Final,
    End,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Deed {
    Killed,
    Started,
}

#[derive(Debug, Deserialize)]
pub(super) struct Shown {
    #[serde(with = "spans")]
    present: Vec<u32>,
    #[serde(with = "spans", default)]
    unhealthy: Vec<u32>,
}

/// The same run in today's events. Each line becomes one event, so that evidence names the lines of the file; the
/// proofs of the kills follow at the end.
pub(super) fn events(lines: Vec<Line>) -> Vec<Event> {
    let (mut events, mut proofs) = (Vec::with_capacity(lines.len()), Vec::new());
    for line in lines {
        events.push(match line {
            Line::Run { target, nodes, services, seed } => Event::Run(Header {
                scenario: "restart-under-load".to_owned(),
                target,
                nodes,
                seed,
                services: (0..services.min(SERVICES_MAX)).map(|it| format!("service {it}")).collect(),
                checks: CHECKS.map(str::to_owned).into(),
                agree_within_us: WITHIN_US,
                gone_within_us: WITHIN_US,
                ..Header::default()
            }),
            Line::Phase { at, phase } => Event::Phase { at: at.us(), phase: phase.today() },
            Line::Fault { at, node, what: Deed::Killed } => {
                let (at, fault) = (at.us(), proofs.len());
                // `recover` wrote the line after the process had ended.
                proofs.push(Event::Proof { at, fault, bit: true, what: "the process ended".to_owned() });
                let what = format!("kill -9 of node {node}");
                Event::Fault(Fault {
                    at,
                    fault,
                    kind: "kill".to_owned(),
                    nodes: vec![node],
                    majority: Vec::new(),
                    what,
                })
            }
            Line::Fault { at, what: Deed::Started, .. } => {
                Event::Healed { at: at.us(), fault: proofs.len().saturating_sub(1) }
            }
            Line::Op { kind, instance, due, sent, done, node, ended, indefinite } => {
                let (due, sent, done) = (due.us(), sent.us(), done.us());
                let answered =
                    |node| Try { node, took: done.saturating_sub(sent), status: Some(200), unreached: false };
                let tries = node.map(answered).into_iter().collect();
                Event::Op(Op { kind, instance, due, sent, done, tries, ended, indefinite, last: false })
            }
            Line::Read { node, service, sent, done, shown } => {
                let (present, unhealthy) = shown.map_or((None, Vec::new()), |it| (Some(it.present), it.unhealthy));
                Event::Look(Look { node, service, sent: sent.us(), done: done.us(), present, unhealthy })
            }
            Line::Unsent { due } => Event::Unsent { due: due.us() },
            Line::GaveUp { at, reason } => Event::GaveUp { at: at.us(), reason },
        });
    }
    events.extend(proofs);
    events
}

impl Part {
    fn today(self) -> Phase {
        match self {
            Self::Fill => Phase::Fill,
            Self::Steady => Phase::Before,
            Self::Restart(_) => Phase::During,
            Self::Final => Phase::Final,
            Self::End => Phase::End,
        }
    }
}
