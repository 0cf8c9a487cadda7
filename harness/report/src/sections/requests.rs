//! The CPU time of every kind of request, beginning with the request at which the first product is furthest behind.

use std::collections::BTreeSet;

use tandem_results::experiments::load::WARMED_UP;
use tandem_results::experiments::requests::{ABOUT, INTERFACE, REQUEST};
use tandem_results::{Results, Target};

use super::measurements::INCONCLUSIVE;
use super::target_cell;
use crate::figures::{self, Group, Standing};
use crate::format;
use crate::page::{Block, Cell, Section, Table, Tone};

const EXPLANATION: &str = "The figures are medians of the rounds. The worst ratio compares the first product on the \
    command line, not counting Nacos, with the server against which it does worst. A ratio above 1 means that this \
    product takes more CPU time. A dash means that a server does not support the request.";

/// Whether a group belongs into this section, and into no other.
pub(crate) fn has(group: &Group) -> bool {
    group.name == ABOUT.name
}

pub(crate) fn section(results: &Results, groups: &[Group]) -> Section {
    let mut rows: Vec<_> = groups.iter().filter(|group| has(group)).map(|it| (it, worst(results, it))).collect();
    let ratio = |worst: &Option<Worst<'_>>| worst.as_ref().map_or(0.0, |it| it.standing.value);
    rows.sort_by(|(_, one), (_, other)| ratio(other).total_cmp(&ratio(one)));
    let targets = figures::target_names(results);
    let mut table = Table::new(&["Request", "Interface"], &[]);
    table.head.extend(targets.iter().map(|target| target_cell(results, target)).chain([Cell::new("Worst ratio")]));
    let mut notes = Vec::new();
    for (group, worst) in &rows {
        let [request, interface] = [REQUEST, INTERFACE].map(|key| group.variant.get(key).map_or("", String::as_str));
        let figures = targets.iter().map(|target| Cell::new(group.cell(target, "p50")));
        let worst = worst.as_ref().map_or_else(|| Cell::new(format::NONE), Worst::cell);
        table.rows.push([request, interface].map(Cell::new).into_iter().chain(figures).chain([worst]).collect());
        for series in &group.series {
            let first = series.notes.iter().find(|note| *note != WARMED_UP).filter(|_| series.errors > 0);
            notes.extend(
                first.map(|note| Block::note(&format!("{request} by {interface} on {}: {note}", series.target))),
            );
        }
    }
    if rows.iter().flat_map(|(group, _)| &group.series).any(|series| series.is_inconclusive("p50")) {
        notes.insert(0, Block::note(INCONCLUSIVE));
    }
    let blocks = table.block().map(|table| [Block::note(EXPLANATION), table].into_iter().chain(notes).collect());
    Section::new("requests", ABOUT.title, blocks.unwrap_or_default())
}

/// The ratio of one cluster of the first product over another server.
struct Worst<'a> {
    standing: Standing,
    target: &'a str,
    reference: &'a str,
}

fn worst<'a>(results: &'a Results, group: &Group) -> Option<Worst<'a>> {
    let first = results.targets.iter().find(|target| target.nacos_release().is_none())?;
    let kinds = |target: &'a Target| BTreeSet::from_iter(target.nodes.iter().map(|node| node.kind.as_str()));
    let of_product = results.targets.iter().filter(|target| kinds(target) == kinds(first));
    let pairs = of_product
        .flat_map(|it| figures::references(results, &it.target).into_iter().map(|other| (&*it.target, other)));
    let standing = |(target, reference)| {
        Some(Worst { standing: group.standing(results, "p50", target, reference)?, target, reference })
    };
    pairs.filter_map(standing).max_by(|one, other| one.standing.value.total_cmp(&other.standing.value))
}

impl Worst<'_> {
    fn cell(&self) -> Cell {
        let Standing { value, low, high, .. } = self.standing;
        let tone = match (self.standing.clear(), value < 1.0) {
            (false, _) => Tone::Plain,
            (true, true) => Tone::Good,
            (true, false) => Tone::Bad,
        };
        let note = format!("{low:.2}–{high:.2}, {} relative to {}", self.target, self.reference);
        Cell::new(format!("{value:.2}")).note(note).tone(tone)
    }
}
