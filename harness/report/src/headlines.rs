//! The headline figures, and the names that people have for the targets.

use indexmap::IndexSet;
use tandem_results::experiments::latency::FROM_REQUEST;
use tandem_results::{Results, Target, TargetNode};

use super::figures::{self, Group};
use super::format;

/// A headline figure: its label, the experiment, and the variant without the number of connections.
pub(super) type Headline = (&'static str, &'static str, Option<(&'static str, &'static str)>);

const SATURATION: Option<(&str, &str)> = Some(("mode", "saturation"));

/// The headline figures; each is a median.
pub(super) const HEADLINES: [Headline; 12] = [
    ("Sync latency", "sync-latency", Some(FROM_REQUEST)),
    ("Push latency", "push-latency", Some(FROM_REQUEST)),
    ("Configuration notification latency", "config-notify", None),
    ("Burst convergence", "burst-convergence", Some(("from", "first request"))),
    ("Registration throughput", "load-register", SATURATION),
    ("Heartbeat throughput", "load-beat", SATURATION),
    ("Query throughput", "load-query", SATURATION),
    ("Persistent write throughput", "load-persistent", SATURATION),
    ("Configuration publish throughput", "load-publish", SATURATION),
    ("Configuration read throughput", "load-read", SATURATION),
    ("Memory per node, idle", "memory", Some(("state", "idle and empty"))),
    ("Start-up time", "startup", Some(("clock", "wall"))),
];

/// The group of a headline figure, if the run measured it.
pub(super) fn group_of<'a>(groups: &'a [Group], (_, experiment, variant): &Headline) -> Option<&'a Group> {
    groups.iter().find(|group| {
        let labels = group.variant.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        group.name == *experiment && labels.filter(|it| it.0 != "connections").eq(*variant)
    })
}

/// The headline figures of a run with their labels. Results of earlier releases have latencies only from the
/// acknowledgement, and the label then says so.
pub(super) fn measured(groups: &[Group]) -> Vec<(String, &Group)> {
    let found = |headline @ (label, experiment, variant): &Headline| {
        let earlier = || group_of(groups, &(label, experiment, None)).filter(|_| *variant == Some(FROM_REQUEST));
        group_of(groups, headline).map(|it| ((*label).to_owned(), it)).or_else(|| earlier().map(|it| (it.title(), it)))
    };
    HEADLINES.iter().filter_map(found).collect()
}

/// `Tandem`, `Nacos 2.3.2`; `None` for an image or a URL.
fn product(node: &TargetNode) -> Option<String> {
    match node.kind.as_str() {
        "tandem" => Some("Tandem".to_owned()),
        "nacos" => Some(format!("Nacos {}", node.version.trim_start_matches('v'))),
        "rnacos" => Some("r-nacos".to_owned()),
        _ => None,
    }
}

fn products(target: &Target) -> IndexSet<String> {
    target.nodes.iter().map(|it| product(it).unwrap_or_else(|| target.target.clone())).collect()
}

/// What people call a target: `Tandem`, or `Nacos 2.3.2 + Tandem`.
pub(super) fn product_name(results: &Results, target: &str) -> String {
    let declared = results.targets.iter().find(|declared| declared.target == target);
    declared.map_or_else(|| target.to_owned(), |declared| Vec::from_iter(products(declared)).join(" + "))
}

/// The title of a run: `Tandem and Nacos 2.3.2`.
pub(super) fn title(results: &Results) -> String {
    let mut names: IndexSet<String> = results.targets.iter().flat_map(products).collect();
    if names.is_empty() {
        names.extend(figures::target_names(results));
    }
    let names: Vec<String> = names.iter().map(|it| format::one_line(it, 80)).collect();
    match names.split_last() {
        Some((last, others)) if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => names.concat(),
    }
}

/// A heading for each target: its products if these tell all targets apart, and otherwise its name on the command line.
#[cfg(test)]
pub(super) fn headings(results: &Results) -> Vec<String> {
    let heading = |it: &Target| {
        let tuned = if it.target.ends_with(tandem_results::TUNED) { ", tuned" } else { "" };
        Vec::from_iter(products(it)).join(" + ") + tuned
    };
    let is_distinct = results.targets.iter().map(heading).collect::<IndexSet<_>>().len() == results.targets.len();
    let chosen = |it: &Target| if is_distinct { heading(it) } else { it.target.clone() };
    results.targets.iter().map(|it| format::one_line(&chosen(it), 80)).collect()
}
