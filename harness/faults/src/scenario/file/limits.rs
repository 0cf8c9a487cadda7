//! The time limits of a run: by default the same for every product, and shorter ones in a strict run.

use std::time::Duration;

use serde::Deserialize;
use tandem_results::products::RECOVERY_DEADLINE;

use super::hold::{Bound, Shape};
use super::{Scenario, Seconds};

/// After the heal, a member of Nacos 1.4 may bring back an instance or restart its timeout. The instance then expires
/// after the usual time: 30 s without a heartbeat, 5 s until the next check and 5 until the next verify, and 2 s to the
/// other nodes (`compat/spec/distro.md` §11, P5–P7).
const STRICT_AGREE_WITHIN: Bound =
    Bound::Each { tandem: Seconds::new(3), nacos: Seconds::new(45), mixed: Seconds::new(45) };

/// 30 s without a heartbeat, up to 5 s until the next check, 2 s to the other nodes, and the time that a new owner may
/// need to learn of the instance.
const STRICT_GONE_WITHIN: Bound = Bound::All(Seconds::new(45));

/// In a strict run, Tandem nodes must show each other's changes within this time.
const STRICT_VISIBLE_WITHIN: Duration = Duration::from_secs(1);

/// The further requirements of `--strict`. They find regressions of Tandem, and are no basis for comparing products.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub struct Strict {
    /// Names of further checks.
    pub checks: Vec<String>,
    /// As in `[hold]`.
    pub agree_within: Option<Bound>,
    /// As in `[hold]`.
    pub gone_within: Option<Bound>,
    /// As in `[hold]`.
    pub writes_within: Option<Bound>,
}

/// The time limits of a scenario on one cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Limits {
    pub(crate) agree_within: Duration,
    pub(crate) gone_within: Duration,
    pub(crate) writes_within: Option<Duration>,
    /// `None` for the usual time in which a change must reach every node.
    pub(crate) visible_within: Option<Duration>,
}

impl Scenario {
    /// Adds the requirements of `[strict]`.
    #[must_use]
    pub fn strictly(mut self) -> Self {
        self.is_strict = true;
        self.hold.checks.append(&mut self.strict.checks);
        self
    }

    /// The time limits on a cluster of this shape. Where `[hold]` and `[strict]` both apply, the shorter limit counts.
    pub(crate) fn limits(&self, shape: Shape) -> Limits {
        let time = |bound: Bound| bound.of(shape).get();
        let stated = |held: Option<Bound>, strict: Option<Bound>| {
            let strict = if self.is_strict { strict } else { None };
            held.into_iter().chain(strict).map(time).min()
        };
        let default = |strict: Bound| if self.is_strict { time(strict) } else { RECOVERY_DEADLINE };
        let agree_within = stated(self.hold.agree_within, self.strict.agree_within);
        let gone_within = stated(self.hold.gone_within, self.strict.gone_within);
        let is_fast = self.is_strict && shape == Shape::Tandem && !self.replaces();
        Limits {
            agree_within: agree_within.unwrap_or_else(|| default(STRICT_AGREE_WITHIN)),
            gone_within: gone_within.unwrap_or_else(|| default(STRICT_GONE_WITHIN)),
            writes_within: stated(self.hold.writes_within, self.strict.writes_within),
            visible_within: is_fast.then_some(STRICT_VISIBLE_WITHIN),
        }
    }
}
