//! Reads scenario files: those of `compat/cases/faults`, and a user's own. The format is described in
//! `docs/scenario-files.md`.
//!
//! A scenario does not depend on the target: nodes are named by their role (`leader`, `owner-of:0`), so that the same
//! file runs at every target. Invalid scenarios are refused when the file is read, with an error of one sentence.

mod hold;
mod limits;
mod load;
mod seconds;
mod select;
mod setting;
mod step;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use serde::Deserialize;
use tandem_text::Text;

pub use hold::{Hold, Shape};
pub use limits::Strict;
pub(crate) use load::LoadSpec;
pub use seconds::{Seconds, duration_of};
pub(crate) use select::Selector;
pub use setting::Setting;
pub(super) use step::READY_WITHIN;
pub use step::{Action, Direction, Step};

use crate::check::Check;
use tandem_text::typos;

/// The most steps of a scenario, repetitions included.
const STEPS_MAX: u64 = 100_000;

/// A fault scenario.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Scenario {
    /// Name on the command line and in reports: the file name without its extension.
    #[serde(skip)]
    pub name: String,
    /// Summary of the steps, in one line.
    pub title: String,
    /// Purpose of the scenario, with the issue or the section of `compat/spec`.
    pub why: String,
    /// Numbers of the Nacos issues that the scenario covers.
    #[serde(default)]
    pub issues: Vec<u32>,
    /// Sections of `compat/spec` that the scenario covers.
    #[serde(default)]
    pub spec: Vec<String>,
    /// Requirements for the target.
    #[serde(default)]
    pub needs: Needs,
    /// Targets for which the scenario is meaningless.
    #[serde(default)]
    pub not_for: Vec<NotFor>,
    /// The clients.
    #[serde(default)]
    pub load: LoadSpec,
    /// Durations of the phases without faults.
    #[serde(default)]
    pub times: Times,
    /// The steps, in order.
    #[serde(rename = "step")]
    pub steps: Vec<Step>,
    /// The requirements that are checked.
    pub hold: Hold,
    /// Further requirements that apply after [`Self::strictly`].
    #[serde(default)]
    pub strict: Strict,
    /// Whether they apply.
    #[serde(skip)]
    pub(crate) is_strict: bool,
}

/// Requirements for the target, beyond those that follow from the steps.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub struct Needs {
    /// Minimum number of nodes.
    pub nodes: usize,
    /// Whether the scenario must run alone on the machine, because it measures short times.
    pub alone: bool,
    /// Whether all clients must speak gRPC.
    pub grpc: bool,
    /// Whether nodes that the harness starts demand logins.
    pub logins: bool,
}

impl Default for Needs {
    fn default() -> Self {
        Self { nodes: 3, alone: false, grpc: false, logins: false }
    }
}

/// Targets for which a scenario is meaningless.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NotFor {
    /// Shape of the targets.
    pub shape: Shape,
    /// The reason.
    pub reason: String,
}

/// Durations of the phases without faults. They begin after the population has grown.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Times {
    /// Full load before the first step.
    pub before: Seconds,
    /// Full load after the end of the last fault.
    pub after: Seconds,
    /// Minimum duration of the final phase, in which clients only send heartbeats. The phase ends when all nodes agree,
    /// or at the limits of the requirements.
    #[serde(rename = "final")]
    pub last: Seconds,
}

impl Default for Times {
    fn default() -> Self {
        Self { before: Seconds::new(5), after: Seconds::new(10), last: Seconds::new(5) }
    }
}

impl Scenario {
    /// Reads a scenario file, and changes the keys that the settings name.
    ///
    /// # Errors
    /// When the file is invalid. The error is one sentence with the file name. For an unknown word, it suggests the
    /// most similar known word.
    pub fn read(path: &Path, settings: &[Setting]) -> Result<Self> {
        let text = Text::read(path)
            .and_then(|text| Ok(text.into_toml()?))
            .with_context(|| format!("cannot read {}", path.display()))?;
        let name = path.file_stem().map(|it| it.to_string_lossy().into_owned()).unwrap_or_default();
        let as_written =
            Self::parse(&name, &text).with_context(|| format!("{} is not a valid scenario", path.display()))?;
        if settings.is_empty() {
            return Ok(as_written);
        }
        let changed = || {
            let mut file = toml::Value::Table(text.parse()?);
            settings.iter().try_for_each(|it| it.apply(&mut file))?;
            file.try_into::<Self>()
                .map_err(|error| anyhow::Error::msg(typos::with_hint(error.message())))?
                .finished(&name)
        };
        changed().with_context(|| format!("--set cannot be applied to the scenario {name}"))
    }

    /// Parses the text of a scenario called `name`.
    ///
    /// # Errors
    /// As [`Self::read`], without the file's name.
    pub fn parse(name: &str, text: &str) -> Result<Self> {
        toml::from_str::<Self>(text).map_err(|error| sentence(&error, text))?.finished(name)
    }

    /// Names and checks a parsed scenario, and writes out its repeated steps.
    fn finished(mut self, name: &str) -> Result<Self> {
        name.clone_into(&mut self.name);
        self.check()?;
        self.clone().strictly().check().context("[strict]")?;
        let written_out = |mut step: Step| {
            let times = step.times.take().unwrap_or(1);
            std::iter::repeat_n(step, times as usize)
        };
        self.steps = self.steps.into_iter().flat_map(written_out).collect();
        Ok(self)
    }

    /// Reads all scenario files of a folder, sorted by name.
    ///
    /// # Errors
    /// When the folder cannot be read, or a file is invalid.
    pub fn all(dir: &Path) -> Result<Vec<Self>> {
        tandem_text::toml_files(dir)?.iter().map(|it| Self::read(it, &[])).collect()
    }

    /// Selects scenarios by name, in the order of `names`.
    ///
    /// # Errors
    /// When a name is unknown.
    pub fn named(all: &[Self], names: &[&str]) -> Result<Vec<Self>> {
        let mut chosen = Vec::with_capacity(names.len());
        for &name in names {
            let Some(scenario) = all.iter().find(|it| it.name == name) else {
                let hint = typos::hint(name, all.iter().map(|it| it.name.as_str()));
                bail!("there is no scenario {name:?}{hint}");
            };
            chosen.push(scenario.clone());
        }
        Ok(chosen)
    }

    fn check(&self) -> Result<()> {
        ensure!(!self.title.trim().is_empty(), "`title` is empty");
        ensure!(!self.why.trim().is_empty(), "`why` is empty; describe what the scenario tests");
        ensure!(!self.steps.is_empty(), "there is no [[step]], so nothing would happen");
        let steps: u64 = self.steps.iter().map(|it| u64::from(it.times.unwrap_or(1))).sum();
        ensure!(steps <= STEPS_MAX, "there are {steps} steps with their repetitions; the limit is {STEPS_MAX}");
        self.load.check().context("[load]")?;
        for (number, step) in self.steps.iter().enumerate() {
            step.check(self.load.services).with_context(|| format!("step {} ({})", number + 1, step.action))?;
        }
        self.check_waits()?;
        self.hold.check().context("[hold]")?;
        let persistent: Vec<_> = self.hold.checks.iter().filter(|it| hold::is_about_registers(it)).collect();
        if let Some(check) = persistent.first() {
            ensure!(self.load.registers > 0, "the check {check:?} needs persistent data: [load] registers = …");
        }
        // Refuse checks for events that the load never causes: their verdict would always be unknown.
        let load = &self.load;
        let has_deaths = load.rate > 0 && load.dies > 0 || self.does(Action::CutHost);
        for (check, is_there, what) in [
            (Check::NoZombie, has_deaths, "clients that die: [load] dies = …"),
            (Check::NoResurrection, load.rate > 0 && load.dies != 1, "clients that leave: [load] rate = …"),
            (Check::SyncLatency, !load.probe.is_empty(), "a probe: [load] probe = [0, 1]"),
            (Check::NoLostConfig, load.publishes > 0, "configurations: [load] publishes = …"),
            (Check::NoRefusedConfig, load.publishes > 0, "configurations: [load] publishes = …"),
            (Check::EqualReplicas, load.registers + load.publishes > 0, "[load] registers = … or publishes = …"),
        ] {
            let is_named = self.hold.checks.iter().any(|it| it == check.name());
            ensure!(is_there || !is_named, "the check {:?} needs {what}", check.name());
        }
        ensure!(
            !self.hold.has_settings() || load.instances >= load.services,
            "the check \"no-lost-setting\" needs an instance in every service: [load] instances = …"
        );
        ensure!(
            !load.official_subscribers || self.hold.has_lists(),
            "`official-subscribers` needs the check \"no-stale-list\""
        );
        let cuts = self.steps.iter().filter(|step| step.action == Action::CutHost);
        ensure!(
            cuts.map(|step| step.times.unwrap_or(1)).sum::<u32>() <= 1,
            "the clients' host can be cut off only once"
        );
        ensure!(
            load.publishes > 0 || !self.does(Action::RestoreDatabase),
            "restoring the database needs configuration changes to undo: [load] publishes = …"
        );
        let mut shapes = BTreeSet::new();
        for it in &self.not_for {
            ensure!(shapes.insert(it.shape), "[[not-for]] specifies {} twice", it.shape);
        }
        Ok(())
    }

    /// Refuses a wait for all nodes while one is down until a heal.
    fn check_waits(&self) -> Result<()> {
        let mut down = None;
        for (number, step) in (1..).zip(&self.steps) {
            if let Some(cause) = down.filter(|_| step.action == Action::WaitReady || step.one_by_one) {
                bail!(
                    "step {number} waits for a node that nothing starts; give step {cause} a `for`, or add a step \"heal\""
                );
            }
            match step.action {
                Action::Heal => down = None,
                action if action.keeps_nodes_down() && step.lasts.is_none() => down = Some(number),
                _ => {}
            }
        }
        Ok(())
    }

    /// Checks that a target with `node_count` nodes has every node that the scenario selects by its number. A target that is
    /// smaller than `[needs]` requires passes this check, because the scenario is skipped for it.
    ///
    /// # Errors
    /// When a step or the load selects a node that does not exist.
    pub fn check_node_numbers(&self, node_count: usize) -> Result<()> {
        if node_count < self.needs.nodes {
            return Ok(());
        }
        let check = |selector: &Selector| match selector {
            Selector::Number(number) if *number >= node_count => bail!(
                "there is no node {number}, because nodes are numbered from 0; use a number up to {}, or a larger target",
                node_count.saturating_sub(1)
            ),
            _ => Ok(()),
        };
        self.load.selectors().try_for_each(check).context("[load]")?;
        for step in &self.steps {
            let mut selectors = step.nodes.iter().chain(&step.from);
            selectors.try_for_each(check).with_context(|| format!("the step {}", step.action))?;
        }
        Ok(())
    }

    /// The reason why the scenario is meaningless for a target of this shape and size, if any. `has_former` says
    /// whether a node of the target runs a former commit.
    pub(crate) fn unsuitable(&self, shape: Shape, nodes: usize, has_former: bool) -> Option<String> {
        if self.upgrades() && !has_former {
            return Some("there is nothing to upgrade; specify a previous commit, as in 3xtandem@7834b002".to_owned());
        }
        if let Some(it) = self.not_for.iter().find(|it| it.shape == shape) {
            return Some(it.reason.clone());
        }
        let least = self.needs.nodes;
        (nodes < least).then(|| format!("it needs {least} nodes, and the target has {nodes}"))
    }

    /// Whether all clients must speak gRPC.
    pub(crate) fn needs_grpc(&self) -> bool {
        self.needs.grpc || self.hold.has_lists() || self.does(Action::CutHost)
    }

    /// Whether a step is a fault of the database.
    pub fn needs_database(&self) -> bool {
        self.steps.iter().any(|step| step.action.is_about_database())
    }

    /// Whether a step has this action.
    pub fn does(&self, action: Action) -> bool {
        self.steps.iter().any(|step| step.action == action)
    }

    /// Whether a step upgrades nodes.
    pub(crate) fn upgrades(&self) -> bool {
        self.does(Action::Upgrade)
    }

    /// Whether a step replaces nodes by other servers.
    pub fn replaces(&self) -> bool {
        self.does(Action::Become)
    }

    /// Whether a step replaces nodes by Tandem nodes.
    pub fn seats_tandem(&self) -> bool {
        let mut kinds = self.steps.iter().filter(|it| it.action == Action::Become).filter_map(|it| it.kind.as_deref());
        kinds.any(|kind| kind.starts_with("tandem"))
    }

    /// Whether a step needs to know the leader of the persistent group.
    pub(crate) fn needs_leader(&self) -> bool {
        self.steps.iter().any(Step::needs_leader)
    }

    /// Estimated length of a run at a target that answers at once.
    pub fn length(&self) -> Duration {
        let nodes = self.needs.nodes as u32;
        let of_step = |step: &Step| {
            let each = step.lasts.unwrap_or_default().get() + step.after.unwrap_or_default().get();
            step.at.map_or(each, |it| it.get().max(each)) * if step.one_by_one { nodes } else { 1 }
        };
        let fill = Duration::from_secs(u64::from(self.load.instances / self.load.fill_rate.max(1)) + 1);
        let Times { before, after, last } = self.times;
        fill + before.get() + self.steps.iter().map(of_step).sum::<Duration>() + after.get() + last.get()
    }

    /// Whether the duration of the scenario is adjustable.
    pub fn is_elastic(&self) -> bool {
        self.does(Action::Random)
    }

    /// Sets the duration of the random phase.
    #[must_use]
    pub fn lasting(mut self, duration: Duration) -> Self {
        for step in self.steps.iter_mut().filter(|it| it.action == Action::Random) {
            step.lasts = Some(Seconds(duration));
        }
        self
    }
}

/// Converts a parse error to one sentence; the library's own message has several lines.
fn sentence(error: &toml::de::Error, text: &str) -> anyhow::Error {
    let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
    let told = format!("line {}\n{}", before.matches('\n').count() + 1, error.message());
    anyhow::anyhow!("{}", typos::with_hint(told).replace('\n', ": "))
}

#[cfg(test)]
mod tests;
