//! Executes the steps of a scenario, one after the other, each when it is due. Every fault is ended, even after an
//! error.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use tandem_results::history::{Event, Fault, Recorder, Us};
use tandem_targets::nemesis::{Action as Deed, Applied};
use tandem_targets::{Cluster, HangWatch};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::choose::chosen;
use super::file::{Action, READY_WITHIN, Selector, Step};
use super::inject::{self, Begun};
use super::rehearsal::Rehearsal;
use super::run::Context;
use super::sides::Sides;
use super::snapshot_watch::SnapshotWatch;
use super::witness::Witness;
use crate::workload::Observer;

/// Precision of the end of faults.
const TICK: Duration = Duration::from_millis(10);

/// How long a node may take until it answers again. The slowest observed start took 110 s
/// (`compat/spec/reference-targets.md` §6). A node that hangs during its start is restarted after 75 to 165 s.
const ANSWER_LIMIT: Duration = Duration::from_secs(300);

/// A fault in force.
#[derive(Debug)]
struct Active {
    number: usize,
    /// When the fault ends by itself; without this time, it ends with the timeline.
    until: Option<Instant>,
    state: State,
}

#[derive(Debug)]
enum State {
    /// The fault is in force: the applied deeds, and the deeds that end it.
    Holds { done: Vec<Applied>, undo: Vec<Deed> },
    /// The fault was undone. It is over when these nodes have answered a request sent since then.
    Answering { nodes: Vec<usize>, since: Us, began: Instant, hung: HangWatch, snapshots: SnapshotWatch },
}

impl State {
    fn keeps_nodes_down(&self) -> bool {
        let starts = |deed: &Deed| matches!(deed, Deed::Start { .. } | Deed::Resume { .. });
        matches!(self, Self::Holds { undo, .. } if undo.iter().any(starts))
    }

    fn answering(nodes: Vec<usize>, since: Us, snapshots: SnapshotWatch) -> Self {
        Self::Answering { nodes, since, began: Instant::now(), hung: HangWatch::default(), snapshots }
    }
}

/// The timeline of one run.
pub(super) struct Timeline<'a> {
    cluster: &'a mut Cluster,
    context: &'a Context<'a>,
    recorder: Arc<Recorder>,
    observers: Vec<Arc<Observer>>,
    services: Vec<String>,
    random: StdRng,
    active: Vec<Active>,
    faults: usize,
    /// What goes with each replacement of a node.
    pub(super) rehearsal: Option<Arc<Rehearsal>>,
    pub(super) witness: Arc<Witness>,
    /// Tells the clients of the second host that it has lost its network.
    pub(super) host_is_cut: CancellationToken,
}

impl<'a> Timeline<'a> {
    pub(super) fn new(
        cluster: &'a mut Cluster,
        context: &'a Context<'a>,
        recorder: Arc<Recorder>,
        observers: Vec<Arc<Observer>>,
        services: &[String],
        random: StdRng,
    ) -> Self {
        let services = services.to_vec();
        let witness = Arc::new(Witness::new(cluster, recorder.clone()));
        Self {
            cluster,
            context,
            recorder,
            observers,
            services,
            random,
            active: Vec::new(),
            faults: 0,
            rehearsal: None,
            witness,
            host_is_cut: CancellationToken::new(),
        }
    }

    pub(super) fn cluster(&self) -> &Cluster {
        self.cluster
    }

    pub(super) fn target(&self) -> &str {
        &self.cluster.target
    }

    /// Executes all steps, and returns when every fault is over.
    pub(super) async fn run(&mut self, steps: &[Step]) -> Result<()> {
        let began = Instant::now();
        let mut done = began;
        for step in steps {
            let due = match (step.at, step.after) {
                (Some(at), _) => began + at.get(),
                (None, Some(after)) => done + after.get(),
                (None, None) => done,
            };
            self.pass_until(due).await?;
            self.step(step).await.with_context(|| format!("the step {}", step.action))?;
            done = Instant::now();
        }
        // Faults with a duration end at their own time.
        while let Some(end) = self.active.iter().filter_map(|it| it.until).max() {
            self.pass_until(end).await?;
        }
        self.end(|_| true).await?;
        self.all_over().await
    }

    async fn step(&mut self, step: &Step) -> Result<()> {
        match step.action {
            Action::Heal => {
                self.end(|_| true).await?;
                self.all_over().await
            }
            Action::WaitReady => self.ready(step).await,
            Action::Random => self.random(step).await,
            action => {
                let mut nodes = self.chosen(&step.nodes).await?;
                if action == Action::Upgrade {
                    // Roles change, so a scenario cannot know which nodes its earlier steps have upgraded.
                    nodes.retain(|it| self.cluster.nodes.get(*it).is_some_and(|node| node.is_former));
                    if nodes.is_empty() {
                        return Ok(());
                    }
                }
                if !step.one_by_one {
                    return self.begin(step, action, nodes).await;
                }
                for node in nodes {
                    self.begin(step, action, vec![node]).await?;
                    self.pass(step.lasts.unwrap_or_default().get()).await?;
                    self.all_over().await?;
                    self.ready(step).await?;
                    if let Some(rehearsal) = self.rehearsal.as_ref().filter(|_| action == Action::Become) {
                        let checked = self.context.stop.run_until_cancelled(rehearsal.after(self.cluster, node)).await;
                        checked
                            .context("the run was interrupted")?
                            .with_context(|| format!("the check after node {node}"))?;
                    }
                    self.pass(step.after.unwrap_or_default().get()).await?;
                }
                Ok(())
            }
        }
    }

    async fn chosen(&mut self, selectors: &[Selector]) -> Result<Vec<usize>> {
        chosen(selectors, self.cluster, &self.services, &mut self.random).await
    }

    /// The nodes on the other side of a link; by default, all nodes that are not on this side.
    async fn other_side(&mut self, step: &Step, nodes: &[usize]) -> Result<Vec<usize>> {
        if step.from.is_empty() || step.from.contains(&Selector::Others) {
            return Ok((0..self.cluster.nodes.len()).filter(|it| !nodes.contains(it)).collect());
        }
        self.chosen(&step.from).await
    }

    async fn begin(&mut self, step: &Step, action: Action, nodes: Vec<usize>) -> Result<()> {
        let from = self.other_side(step, &nodes).await?;
        let begun = match action {
            Action::Become => {
                inject::replace(self.cluster, self.context, (step, self.faults), &nodes, self.rehearsal.as_deref())
                    .await?
            }
            _ => inject::begin(self.cluster, action, step, &nodes, &from).await?,
        };
        if action == Action::CutHost {
            self.host_is_cut.cancel();
        }
        let sides = match Step::is_about_links(action) {
            true => Sides::of_links(nodes, from, self.cluster.nodes.len()),
            false => Sides { harmed: nodes, majority: Vec::new() },
        };
        self.in_force(action, sides, begun, step.lasts.map(|it| it.get()));
        Ok(())
    }

    fn in_force(&mut self, action: Action, sides: Sides, begun: Begun, lasts: Option<Duration>) {
        let number = self.faults;
        let since = begun.since.or(begun.done.first().map(|it| it.at.into()));
        let at = since.map_or_else(|| self.recorder.now(), |it| self.recorder.at(it));
        self.faults += 1;
        self.context.progress.line(&format!("{}: {}", self.cluster.target, begun.what));
        let (Sides { harmed: nodes, majority }, kind) = (sides, action.to_string());
        self.recorder.add(Event::Fault(Fault { at, fault: number, kind, nodes, majority, what: begun.what }));
        if let Some((bit, what)) = begun.proof {
            self.recorder.add(Event::Proof { at: self.recorder.now(), fault: number, bit, what });
        }
        if let Some((started, kind)) = begun.seated {
            let by = kind.name().to_owned();
            self.recorder.add(Event::NodeReplaced { at: self.recorder.at(started), fault: number, by });
        }
        let state = if !begun.undo.is_empty() {
            State::Holds { done: begun.done, undo: begun.undo }
        } else if begun.restarted.is_empty() {
            self.recorder.add(Event::Healed { at: self.recorder.now(), fault: number });
            return;
        } else {
            State::answering(begun.restarted, self.recorder.now(), SnapshotWatch::default())
        };
        let until = lasts.filter(|_| matches!(state, State::Holds { .. })).map(|it| Instant::now() + it);
        self.active.push(Active { number, until, state });
    }

    /// Injects one fault after the other at random nodes until the time is over.
    async fn random(&mut self, step: &Step) -> Result<()> {
        let end = Instant::now() + step.lasts.unwrap_or_default().get();
        let every = step.every.unwrap_or_default().get();
        while Instant::now() < end {
            let began = Instant::now();
            let action = *step.of.choose(&mut self.random).context("`of` lists no action")?;
            let node = self.random.random_range(0..self.cluster.nodes.len().max(1));
            let lasts = every.mul_f64(self.random.random_range(0.3..0.7));
            let gap = every.mul_f64(self.random.random_range(0.8..1.2));
            let one = Step::at_random(action, lasts);
            // A leader transfer fails while there is no leader.
            if let Err(error) = self.begin(&one, action, vec![node]).await {
                self.context.progress.line(&format!("{}: the fault was not injected: {error:#}", self.cluster.target));
            }
            self.pass(lasts).await?;
            self.all_over().await?;
            self.pass_until(began + gap).await?;
        }
        Ok(())
    }

    /// Waits until every node is usable. Faults that keep a node down for some time end first.
    async fn ready(&mut self, step: &Step) -> Result<()> {
        let starts = self.active.iter().filter(|fault| fault.state.keeps_nodes_down()).filter_map(|fault| fault.until);
        if let Some(last_start) = starts.max() {
            self.pass_until(last_start).await?;
        }
        let limit = step.within.unwrap_or(READY_WITHIN).get();
        tokio::select! {
            ready = self.cluster.wait_ready(limit, self.context.progress) => ready.map(drop),
            () = self.context.stop.cancelled() => bail!("the run was interrupted"),
        }
    }

    // === passing time, and the end of faults ===

    pub(super) async fn pass(&mut self, time: Duration) -> Result<()> {
        self.pass_until(Instant::now() + time).await
    }

    /// Lets time pass, and ends faults that are due.
    async fn pass_until(&mut self, end: Instant) -> Result<()> {
        self.witness.follow(self.cluster);
        loop {
            let now = Instant::now();
            self.end(|it| it.until.is_some_and(|until| until <= now)).await?;
            self.look_for_answers()?;
            self.watch_starts().await?;
            if now >= end {
                return Ok(());
            }
            tokio::select! {
                () = sleep(TICK.min(end - now)) => {}
                () = self.context.stop.cancelled() => bail!("the run was interrupted"),
            }
        }
    }

    /// Waits until no temporary fault is left.
    async fn all_over(&mut self) -> Result<()> {
        while self.active.iter().any(|it| matches!(it.state, State::Answering { .. }) || it.until.is_some()) {
            self.pass(TICK).await?;
        }
        Ok(())
    }

    /// Ends the selected faults in force. Before that, it records whether each of them had an effect.
    async fn end(&mut self, meant: impl Fn(&Active) -> bool) -> Result<()> {
        let (ending, others) = std::mem::take(&mut self.active)
            .into_iter()
            .partition(|it| matches!(it.state, State::Holds { .. }) && meant(it));
        self.active = others;
        let mut failure = Ok(());
        for Active { number, state, .. } in ending {
            let State::Holds { done, undo } = state else { continue };
            let (bit, what) = inject::proof(self.cluster, &done).await;
            self.recorder.add(Event::Proof { at: self.recorder.now(), fault: number, bit, what });
            let since = self.recorder.now();
            let snapshots = SnapshotWatch::before(&undo, &self.cluster.nodes);
            match inject::undo(self.cluster, &undo).await {
                Ok(nodes) if nodes.is_empty() => {
                    self.recorder.add(Event::Healed { at: self.recorder.now(), fault: number });
                }
                Ok(nodes) => {
                    let state = State::answering(nodes, since, snapshots);
                    self.active.push(Active { number, until: None, state });
                }
                Err(error) => failure = failure.and(Err(error)),
            }
        }
        failure
    }

    /// Records when official nodes load their clients, restarts those that lose a race in their start, and fails for any
    /// other node that has ended.
    async fn watch_starts(&mut self) -> Result<()> {
        for it in &mut self.active {
            let State::Answering { nodes, began, hung, snapshots, .. } = &mut it.state else { continue };
            for node in snapshots.loaded() {
                self.recorder.add(Event::SnapshotLoaded { at: self.recorder.now(), fault: it.number, node });
            }
            self.cluster.keep_running(nodes, self.context.progress).await?;
            if hung.is_due(began.elapsed()) {
                self.cluster.start_hung_again(nodes, hung, self.context.progress).await?;
            }
        }
        Ok(())
    }

    fn look_for_answers(&mut self) -> Result<()> {
        let observers = &self.observers;
        let answer = |node: &usize, since| observers.get(*node).is_some_and(|it| it.has_answered_since(since));
        let recorder = &self.recorder;
        let mut late = None;
        self.active.retain(|it| {
            let State::Answering { nodes, since, began, .. } = &it.state else { return true };
            if nodes.iter().all(|node| answer(node, *since)) {
                recorder.add(Event::Healed { at: recorder.now(), fault: it.number });
                return false;
            }
            if began.elapsed() > ANSWER_LIMIT {
                late = Some(nodes.clone());
            }
            true
        });
        match late {
            Some(nodes) => bail!("node {nodes:?} did not respond within {} s of its start", ANSWER_LIMIT.as_secs()),
            None => Ok(()),
        }
    }

    /// Ends all faults in force, even after an error.
    pub(super) async fn heal_all(&mut self) {
        if let Err(error) = self.end(|_| true).await {
            self.context.progress.line(&format!("{}: a fault could not be ended: {error:#}", self.cluster.target));
        }
    }
}
