//! Translates the steps of a scenario into deeds of the nemesis that begin and end a fault.

use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use tandem_targets::nemesis::{self, Action as Deed, Applied};
use tandem_targets::network::{Endpoint, Rule};
use tandem_targets::{Capability, Cluster, NodeKind};
use tokio::time::Instant;

use super::file::{Action, Direction, Step};
use super::leader;
use super::rehearsal::Rehearsal;
use super::run::Context;

/// How long to wait for the effect of a one-time fault.
const EFFECT_LIMIT: Duration = Duration::from_secs(12);

/// A fault that has begun.
#[derive(Debug)]
pub(super) struct Begun {
    /// Description in words.
    pub(super) what: String,
    /// When it began, if no deed tells that.
    pub(super) since: Option<Instant>,
    /// When another server took the seat, and its kind.
    pub(super) seated: Option<(Instant, NodeKind)>,
    /// The applied deeds, in order.
    pub(super) done: Vec<Applied>,
    /// The deeds that end the fault; empty for one-time faults.
    pub(super) undo: Vec<Deed>,
    /// Nodes that a one-time fault started. The fault is over when they answer.
    pub(super) restarted: Vec<usize>,
    /// Whether the fault had an effect, with the evidence, if this is known at once.
    pub(super) proof: Option<(bool, String)>,
}

impl Begun {
    fn of(cluster: &Cluster, action: Action, step: &Step, nodes: &[usize], from: &[usize]) -> Self {
        let what = words(cluster, action, step, nodes, from);
        Self { what, since: None, seated: None, done: Vec::new(), undo: Vec::new(), restarted: Vec::new(), proof: None }
    }
}

/// The reason why a step is impossible at this cluster, if any: one sentence that also tells what would make it
/// possible.
pub(super) fn impossible(cluster: &Cluster, step: &Step) -> Option<String> {
    let actions = if step.of.is_empty() { std::slice::from_ref(&step.action) } else { &step.of };
    let others: Vec<usize> = (1..cluster.nodes.len()).collect();
    // The nodes are not selected yet. Node 0 stands for them, because all nodes of a cluster are launched alike.
    actions.iter().find_map(|action| {
        let why = match action {
            Action::Become => cluster.can(0, Capability::Replace).err(),
            Action::TouchMembers => cluster.can(0, Capability::EditMembers).err(),
            _ => deeds(*action, step, &[0], &others).0.iter().find_map(|deed| nemesis::capability(deed, cluster).err()),
        };
        Some(format!("the fault {action} cannot be injected: {}", why?))
    })
}

/// Gives the seats of `nodes` to the kind of the step, as the fault of this number.
pub(super) async fn replace(
    cluster: &mut Cluster,
    context: &Context<'_>,
    (step, fault): (&Step, usize),
    nodes: &[usize],
    rehearsal: Option<&Rehearsal>,
) -> Result<Begun> {
    let mut begun = Begun::of(cluster, Action::Become, step, nodes, &[]);
    let kind = step.kind.as_deref().context("the step has no `kind` to replace the node with")?.parse()?;
    for &node in nodes {
        let successor = cluster.successor(node, &kind, context.options).await?;
        if let Some(rehearsal) = rehearsal {
            rehearsal.before(cluster, node, fault).await?;
        }
        begun.since.get_or_insert_with(Instant::now);
        let started = cluster.hand_over(node, successor, context.options).await?;
        begun.seated = Some((started.into(), cluster.node(node)?.kind));
        rehearsal.iter().for_each(|it| it.seated(cluster, node));
    }
    begun.restarted = nodes.to_vec();
    Ok(begun)
}

/// Applies `action` to `nodes`; `from` is the other side of a link.
///
/// # Errors
/// When the cluster does not support the action.
pub(super) async fn begin(
    cluster: &mut Cluster,
    action: Action,
    step: &Step,
    nodes: &[usize],
    from: &[usize],
) -> Result<Begun> {
    let mut begun = Begun::of(cluster, action, step, nodes, from);
    match action {
        Action::TouchMembers => {
            for &node in nodes {
                cluster.touch_members(node).await?;
            }
            begun.proof = Some((true, format!("{} member lists written", nodes.len())));
        }
        Action::TransferLeader => {
            let old = leader::find(cluster).await.context("no node reports a Raft leader for persistent data")?;
            let mut candidates = nodes.iter().copied().chain(0..cluster.nodes.len());
            let to =
                candidates.find(|it| *it != old).context("there is no other node to transfer the leadership to")?;
            begun.what =
                format!("{} is told to transfer the leadership to {}", names(cluster, &[old]), names(cluster, &[to]));
            let applied = nemesis::apply(cluster, &Deed::TransferLeader { to }).await?;
            let proof = nemesis::proof_within(cluster, &applied, EFFECT_LIMIT).await;
            (begun.done, begun.proof) = (vec![applied], Some((proof.bit, proof.what)));
        }
        _ => {
            let (deeds, undo) = deeds(action, step, nodes, from);
            if deeds.is_empty() {
                bail!("{action} is not a fault");
            }
            if let Some((_, distance)) = step.port() {
                narrow(cluster, &deeds, distance)?;
            }
            // A restore also takes back what is written during the dump.
            begun.since = (action == Action::RestoreDatabase).then(Instant::now);
            // Undo the applied deeds if a later one fails.
            for deed in deeds {
                match nemesis::apply(cluster, &deed).await {
                    Ok(applied) => begun.done.push(applied),
                    Err(error) => {
                        for deed in &undo {
                            let _ = nemesis::apply(cluster, deed).await;
                        }
                        return Err(error);
                    }
                }
            }
            if undo.is_empty() {
                begun.proof = Some(proof(cluster, &begun.done).await);
            }
            if action == Action::Upgrade {
                begun.restarted = nodes.to_vec();
            }
            begun.undo = undo;
        }
    }
    Ok(begun)
}

/// Whether all applied deeds have had an effect by now.
pub(super) async fn proof(cluster: &Cluster, done: &[Applied]) -> (bool, String) {
    let (mut bit, mut said) = (true, Vec::new());
    for applied in done {
        let proof = nemesis::proof(cluster, applied).await;
        bit &= proof.bit;
        said.push(proof.what);
    }
    (bit, said.join("; "))
}

/// Ends a fault. Returns the nodes that must answer before the fault is over.
///
/// # Errors
/// When a deed fails; the remaining deeds are applied all the same.
pub(super) async fn undo(cluster: &mut Cluster, undo: &[Deed]) -> Result<Vec<usize>> {
    let (mut answering, mut failure) = (Vec::new(), Ok(()));
    for deed in undo {
        match nemesis::apply(cluster, deed).await {
            Ok(_) => {
                if let Deed::Start { nodes } | Deed::Resume { nodes } = deed {
                    answering.extend(nodes);
                }
            }
            Err(error) => failure = failure.and(Err(error)),
        }
    }
    failure.map(|()| answering)
}

/// The deeds that begin an action, and the deeds that end it.
fn deeds(action: Action, step: &Step, nodes: &[usize], from: &[usize]) -> (Vec<Deed>, Vec<Deed>) {
    let nodes = nodes.to_vec();
    match action {
        Action::Kill => (vec![Deed::Kill { nodes: nodes.clone() }], vec![Deed::Start { nodes }]),
        Action::Stop => (vec![Deed::Stop { nodes: nodes.clone() }], vec![Deed::Start { nodes }]),
        Action::Empty => (
            vec![Deed::Kill { nodes: nodes.clone() }, Deed::Wipe { nodes: nodes.clone() }],
            vec![Deed::Start { nodes }],
        ),
        Action::NewAddress => (
            vec![Deed::Kill { nodes: nodes.clone() }, Deed::ChangeAddress { nodes: nodes.clone() }],
            vec![Deed::Start { nodes }],
        ),
        Action::CutHost => (vec![Deed::SecondHost { is_cut: true }], vec![Deed::SecondHost { is_cut: false }]),
        Action::PauseDatabase => (vec![Deed::PauseDatabase], vec![Deed::ResumeDatabase]),
        Action::RestoreDatabase => (vec![Deed::DumpDatabase], vec![Deed::RestoreDatabase]),
        Action::Pause => (vec![Deed::Pause { nodes: nodes.clone() }], vec![Deed::Resume { nodes }]),
        Action::Partition => {
            let (ours, theirs) = (endpoints(&nodes), endpoints(from));
            let heal = clear(&ours, &theirs);
            let (groups, one_way) = match step.direction.unwrap_or_default() {
                Direction::Both => (vec![ours, theirs], false),
                Direction::Outbound => (vec![ours, theirs], true),
                Direction::Inbound => (vec![theirs, ours], true),
            };
            (vec![Deed::Partition { groups, one_way }], heal)
        }
        Action::BlackHole => {
            let ours = endpoints(&nodes);
            let mut theirs = endpoints(from);
            theirs.push(Endpoint::Clients);
            let heal = clear(&ours, &theirs);
            (vec![Deed::Partition { groups: vec![ours, theirs], one_way: false }], heal)
        }
        Action::Delay | Action::Loss | Action::Reorder | Action::SlowLink => {
            let (ours, theirs, rule) = (endpoints(&nodes), endpoints(from), rule(action, step));
            let way = |from: &[Endpoint], to: &[Endpoint]| Deed::Links {
                from: from.to_vec(),
                to: to.to_vec(),
                rule: rule.clone(),
            };
            (vec![way(&ours, &theirs), way(&theirs, &ours)], clear(&ours, &theirs))
        }
        Action::FullDisk => (vec![Deed::DiskFull { nodes: nodes.clone() }], vec![Deed::DiskHeal { nodes }]),
        Action::ReadOnly => (vec![Deed::DiskReadOnly { nodes: nodes.clone() }], vec![Deed::DiskHeal { nodes }]),
        Action::Clock => {
            let by_ms = (step.by.unwrap_or_default() * 1000.0) as i64;
            (vec![Deed::ClockJump { nodes: nodes.clone(), by_ms }], vec![Deed::ClockJump { nodes, by_ms: 0 }])
        }
        Action::RemoveMember => {
            let remove = nodes.iter().map(|&member| Deed::RemoveMember { member }).collect();
            (remove, nodes.iter().map(|&member| Deed::AddMember { member }).collect())
        }
        Action::TransferLeader => (nodes.into_iter().map(|to| Deed::TransferLeader { to }).collect(), Vec::new()),
        Action::Snapshot => (vec![Deed::Snapshot { nodes }], Vec::new()),
        Action::Upgrade => (vec![Deed::Upgrade { nodes }], Vec::new()),
        Action::Become | Action::TouchMembers | Action::Heal | Action::WaitReady | Action::Random => {
            (Vec::new(), Vec::new())
        }
    }
}

/// Limits the partitions among these deeds to the port at this distance from each node's HTTP port.
fn narrow(cluster: &Cluster, deeds: &[Deed], distance: i16) -> Result<()> {
    let fabric = cluster.fabric().context("the cluster has no isolated network")?;
    for deed in deeds {
        let Deed::Partition { groups, one_way } = deed else { continue };
        for (from, to) in nemesis::directions(groups, *one_way) {
            let node = if let Endpoint::Node(node) = to { cluster.nodes.get(node) } else { None };
            let port =
                node.and_then(|it| it.address.rsplit_once(':')?.1.parse::<u16>().ok()?.checked_add_signed(distance));
            fabric.narrow(from, to, port.context("a node has no such port")?);
        }
    }
    Ok(())
}

fn endpoints(nodes: &[usize]) -> Vec<Endpoint> {
    nodes.iter().copied().map(Endpoint::Node).collect()
}

/// Removes all rules between two sides, so that traffic passes at once again.
fn clear(ours: &[Endpoint], theirs: &[Endpoint]) -> Vec<Deed> {
    let way = |from: &[Endpoint], to: &[Endpoint]| Deed::Links {
        from: from.to_vec(),
        to: to.to_vec(),
        rule: Rule::default(),
    };
    vec![way(ours, theirs), way(theirs, ours)]
}

fn rule(action: Action, step: &Step) -> Rule {
    let share = step.percent.unwrap_or_default() / 100.0;
    match action {
        Action::Loss => Rule { loss: share, ..Rule::default() },
        Action::Reorder => Rule { reorder: share, ..Rule::default() },
        Action::SlowLink => Rule { bytes_per_second: step.rate.map(|it| u64::from(it) * 1000), ..Rule::default() },
        _ => Rule {
            delay: step.delay.unwrap_or_default().get(),
            jitter: step.jitter.unwrap_or_default().get(),
            ..Rule::default()
        },
    }
}

/// Description of a fault for the picture and the report.
fn words(cluster: &Cluster, action: Action, step: &Step, nodes: &[usize], from: &[usize]) -> String {
    let (one, other) = (names(cluster, nodes), names(cluster, from));
    let are = if nodes.len() == 1 { "is" } else { "are" };
    let percent = step.percent.unwrap_or_default();
    match action {
        Action::Kill => format!("{one} {are} killed (SIGKILL)"),
        Action::Stop => format!("{one} {are} stopped (SIGTERM)"),
        Action::Empty => format!("{one} {are} killed, to restart without data"),
        Action::NewAddress => format!("{one} {are} killed, to restart at another address"),
        Action::CutHost => "the host of a quarter of the clients loses its network".to_owned(),
        Action::PauseDatabase => "the database server is paused (SIGSTOP)".to_owned(),
        Action::RestoreDatabase => {
            "the database is dumped, and will be restored while the nodes are running".to_owned()
        }
        Action::Pause => format!("{one} {are} paused (SIGSTOP)"),
        Action::Partition if let Some((port, _)) = step.port() => match step.direction.unwrap_or_default() {
            Direction::Both => format!("{one} and {other} cannot reach each other's {port} port"),
            Direction::Outbound => format!("traffic from {one} to the {port} port of {other} is dropped"),
            Direction::Inbound => format!("traffic from {other} to the {port} port of {one} is dropped"),
        },
        Action::Partition => match step.direction.unwrap_or_default() {
            Direction::Both => format!("{one} and {other} cannot reach each other"),
            Direction::Outbound => format!("traffic from {one} to {other} is dropped"),
            Direction::Inbound => format!("traffic from {other} to {one} is dropped"),
        },
        Action::BlackHole => format!("{one} {are} black-holed"),
        Action::Delay => format!(
            "traffic between {one} and {other} is delayed by {}, with a jitter of {}",
            step.delay.unwrap_or_default(),
            step.jitter.unwrap_or_default()
        ),
        Action::Loss => format!("{percent} % of the packets between {one} and {other} are dropped"),
        Action::Reorder => format!("{percent} % of the packets between {one} and {other} are reordered"),
        Action::SlowLink => {
            format!("the link between {one} and {other} is limited to {} kB/s", step.rate.unwrap_or_default())
        }
        Action::FullDisk => format!("the disk of {one} is full"),
        Action::ReadOnly => format!("the data directory of {one} is read-only"),
        Action::Clock => format!("the clock of {one} jumps by {} s", step.by.unwrap_or_default()),
        Action::RemoveMember => format!("{one} {are} removed from the member lists"),
        Action::TouchMembers => format!("the member lists of {one} are rewritten"),
        Action::Become => format!("{} replaces {one}", step.kind.as_deref().unwrap_or_default()),
        Action::Upgrade => format!("{one} {are} upgraded"),
        Action::TransferLeader => format!("the leadership is transferred to {one}"),
        Action::Snapshot => format!("a snapshot of the persistent data is taken on {one}"),
        Action::Heal | Action::WaitReady | Action::Random => action.to_string(),
    }
}

/// `node 0 (tandem)`, `nodes 0 (nacos) and 2 (tandem)`.
fn names(cluster: &Cluster, nodes: &[usize]) -> String {
    let name = |node: &usize| format!("{node} ({})", cluster.nodes.get(*node).map_or("", |it| it.kind.name()));
    let all: Vec<_> = nodes.iter().map(name).collect();
    match all.as_slice() {
        [] => "no node".to_owned(),
        [one] => format!("node {one}"),
        [rest @ .., last] => format!("nodes {} and {last}", rest.join(", ")),
    }
}
