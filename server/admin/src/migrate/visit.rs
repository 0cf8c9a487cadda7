//! Decides on each item of a unit, and writes it. A later write at the target is never undone without `--overwrite`.
//!
//! | the target | the [record](super::record) | the item is |
//! |---|---|---|
//! | lacks the item | lacks it too, and the target's history has no deletion | copied |
//! | lacks the item | has it | named: it was deleted at the target |
//! | has other fields | has those fields | replaced: only the source has changed |
//! | has other fields | has other fields, or lacks the item | named: the target may be newer |

use anyhow::Context as _;

use super::item::{ByName, Item, Kind};
use super::read::{Unit, lasting, named};
use super::record::Recorded;
use super::server::Refused;
use super::{Finding, Migration, Pass, State};

const DELETED: &str = "it was deleted on the target; --overwrite copies it again";
const NEWER: &str = "the version on the target may be newer; --overwrite replaces it";

/// What is the same for all items of a unit.
struct Circumstances {
    pass: Pass,
    /// Whether the history of the target shows the deletion of the unit's configuration.
    was_deleted: bool,
    /// Whether the source has persistent instances in the unit's service.
    has_instances: bool,
}

/// The finding for a whole unit.
fn failure(unit: &Unit, why: &str) -> Vec<Finding> {
    let joined = |[namespace, group, name]: &[String; 3]| format!("{}/{group}/{name}", named(namespace));
    let (kind, names) = match unit {
        Unit::Namespace(id) => (Kind::Namespace, id.clone()),
        Unit::Config(names) => (Kind::Config, joined(names)),
        Unit::Service(names) => (Kind::Service, joined(names)),
    };
    vec![(kind, State::Failed, format!("{} {names:?}: {why}", kind.name()))]
}

impl Migration {
    /// Compares the items of a unit. While copying, it also writes those that differ.
    pub(super) async fn visit(&self, unit: &Unit, pass: Pass) -> anyhow::Result<Vec<Finding>> {
        match self.try_visit(unit, pass).await {
            Ok(findings) => Ok(findings),
            Err(error) => Ok(failure(unit, &error.downcast::<Refused>()?.0)),
        }
    }

    async fn try_visit(&self, unit: &Unit, pass: Pass) -> anyhow::Result<Vec<Finding>> {
        let (wanted, at_target) = futures::join!(self.source.items(unit), self.target.items(unit));
        let (mut wanted, at_target) = (wanted?, at_target?);
        let is_config = matches!(unit, Unit::Config(_));
        if pass == Pass::Comparing && is_config && wanted.is_empty() && at_target.is_empty() {
            return Ok(failure(unit, "a server lists it, but neither server returns it"));
        }
        let present = ByName::of(&at_target);
        // The target shows an offline instance only after its client has arrived.
        wanted.retain(|item| pass != Pass::Comparing || item.kind != Kind::Offline || present.get(item).is_some());
        let of_source = ByName::of(&wanted);
        let further = at_target.iter().filter(|item| item.kind.is_served() && of_source.get(item).is_none());
        let mut findings: Vec<_> = further.map(|item| (item.kind, State::Further, item.to_string())).collect();

        let was_deleted = match unit {
            Unit::Config(names) if at_target.is_empty() && self.protects_target(pass) => {
                self.target.has_deleted(names).await?
            }
            _ => false,
        };
        let has_instances = wanted.iter().any(|item| item.kind == Kind::Instance);
        let circumstances = Circumstances { pass, was_deleted, has_instances };
        for item in &lasting(wanted) {
            let (state, what) = self.judge(item, present.get(item), &circumstances);
            if pass == Pass::Copying
                && matches!(state, State::New | State::Changed)
                && let Err(error) = self.write(item, state == State::Changed).await
            {
                findings.push((item.kind, State::Failed, format!("{item}: {}", error.downcast::<Refused>()?)));
                continue;
            }
            if state == State::Equal || pass == Pass::Copying && state != State::Failed {
                self.record.note(item).context("the record of this migration cannot be written")?;
            }
            findings.push((item.kind, state, what));
        }
        Ok(findings)
    }

    /// Whether a pass keeps the changes of the target.
    fn protects_target(&self, pass: Pass) -> bool {
        !self.overwrites && pass != Pass::Comparing
    }

    /// Follows the table of this module. Returns the state of an item, and the text for the report.
    fn judge(&self, item: &Item, present: Option<&Item>, circumstances: &Circumstances) -> (State, String) {
        if let Some(why) = item.obstacle {
            return (State::Failed, format!("{item}: {why}"));
        }
        let protects_target = self.protects_target(circumstances.pass);
        let Some(present) = present else {
            return if protects_target {
                self.judge_missing(item, circumstances)
            } else {
                (State::New, item.to_string())
            };
        };
        let fields = item.differences(present).join(", ");
        if fields.is_empty() {
            return (State::Equal, String::new());
        }
        let is_older = match self.record.compare(present) {
            Recorded::Unchanged => true,
            Recorded::Changed => false,
            Recorded::Never => present.is_pristine(),
        };
        if protects_target && !is_older {
            return (State::Failed, format!("{item}: {fields}: {NEWER}"));
        }
        (State::Changed, format!("{item}: {fields}"))
    }

    fn judge_missing(&self, item: &Item, circumstances: &Circumstances) -> (State, String) {
        let recorded = self.record.compare(item);
        // The target removes by itself an empty service without settings.
        let may_expire = !item.has_settings() && !circumstances.has_instances;
        match recorded {
            // Its client has not arrived yet, or an operator has enabled it at the target.
            Recorded::Unchanged if item.kind == Kind::Offline => (State::Equal, String::new()),
            _ if item.kind == Kind::Offline || may_expire => (State::New, item.to_string()),
            Recorded::Never if !circumstances.was_deleted => (State::New, item.to_string()),
            _ => (State::Failed, format!("{item}: {DELETED}")),
        }
    }

    /// Nacos on Derby fails some of the inserts that meet, so a refused write is tried once more, alone.
    async fn write(&self, item: &Item, is_change: bool) -> anyhow::Result<()> {
        let shared = self.turn.read().await;
        let first = self.target.write(item, is_change).await;
        drop(shared);
        if !first.as_ref().is_err_and(anyhow::Error::is::<Refused>) {
            return first;
        }
        let _alone = self.turn.write().await;
        self.target.write(item, is_change).await
    }
}
