//! Measures the time from the acknowledgement of a change until each other node shows it.

use tandem_results::history::{Phase, Us};

use super::finding::{Figure, ms};
use super::history_index::HistoryIndex;
use super::looks::Seen;

/// A change as seen at another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Visible {
    /// Number of the instance.
    pub instance: u32,
    /// Whether the change is a registration; otherwise it is a deregistration.
    pub is_registration: bool,
    /// Node that acknowledged the change.
    pub from: usize,
    /// Node that was looked at.
    pub to: usize,
    /// Time of the acknowledgement.
    pub at: Us,
    /// Time from the acknowledgement to the first look that showed the change; absent if no look did before the next
    /// change or the end.
    pub after: Option<Us>,
}

/// Measures every registration and deregistration at every node except the acknowledging one, according to the looks.
/// The resolution is the time between two looks at a service of a node.
fn visible(history: &HistoryIndex<'_>) -> Vec<Visible> {
    let mut all = Vec::new();
    for (index, lifetime) in history.lifetimes.iter().enumerate() {
        let instance = index as u32;
        let local = instance / history.services();
        let service = (instance % history.services()) as usize;
        let came = lifetime.owed.iter().filter_map(|it| Some((true, it.by?, it.from, it.until)));
        let went = lifetime.departed.iter().filter_map(|it| Some((false, it.by?, it.at, it.until)));
        for (is_registration, from, at, until) in came.chain(went) {
            for (to, looks) in history.nodes.iter().enumerate().filter(|it| it.0 != from) {
                let Some(looks) = looks.services.get(service) else { continue };
                let begin = looks.partition_point(|it| it.sent < at);
                let shows = |it: &&Seen<'_>| it.present.binary_search(&local).is_ok() == is_registration;
                let first = looks.get(begin..).unwrap_or_default().iter().take_while(|it| it.sent < until).find(shows);
                let after = first.map(|it| it.done - at);
                all.push(Visible { instance, is_registration, from, to, at, after });
            }
        }
    }
    all
}

/// The same times as figures, by phase.
pub(super) fn figures(history: &HistoryIndex<'_>) -> Vec<Figure> {
    let all = visible(history);
    let mut figures = Vec::new();
    for phase in [Phase::Before, Phase::During, Phase::After] {
        for (is_registration, what) in [(true, "registration → another node"), (false, "deregistration → another node")]
        {
            let of_it =
                all.iter().filter(|it| it.is_registration == is_registration && history.phase_at(it.at) == phase);
            let values: Vec<f64> = of_it.filter_map(|it| it.after).map(ms).collect();
            if !values.is_empty() {
                figures.push(Figure::new(what, "ms", values).during(phase));
            }
        }
    }
    let pauses = history.nodes.iter().flat_map(|it| &it.services).flat_map(|looks| {
        let pairs = looks.iter().zip(looks.iter().skip(1));
        pairs.map(|(one, next)| ms(next.sent - one.sent))
    });
    figures.push(Figure::new("between two looks", "ms", pauses.collect()));
    figures
}
