//! The CPU time of every kind of request, with Tandem's worst ratio first.

use tandem_results::Results;
use tandem_results::experiments::requests::{ABOUT, INTERFACE, REQUEST};

use super::target_cell;
use crate::figures::{self, Group, Standing};
use crate::format;
use crate::page::{Block, Cell, Section, Table, Tone};

const EXPLANATION: &str = "Medians of the rounds. The worst ratio is the highest one of a Tandem cluster over another \
    server; above 1, Tandem takes more. A dash means that a server lacks the request.";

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
            let first = series.notes.first().filter(|_| series.errors > 0);
            notes.extend(
                first.map(|note| Block::note(&format!("{request} by {interface} at {}: {note}", series.target))),
            );
        }
    }
    let blocks = table.block().map(|table| [Block::note(EXPLANATION), table].into_iter().chain(notes).collect());
    Section::new("requests", ABOUT.title, blocks.unwrap_or_default())
}

/// The ratio of one cluster of Tandem over another server.
struct Worst<'a> {
    standing: Standing,
    target: &'a str,
    reference: &'a str,
}

fn worst<'a>(results: &'a Results, group: &Group) -> Option<Worst<'a>> {
    let own = results.targets.iter().filter(|target| target.nodes.iter().any(|node| node.kind == "tandem"));
    let pairs =
        own.flat_map(|it| figures::references(results, &it.target).into_iter().map(|other| (&*it.target, other)));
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
        let note = format!("{low:.2}–{high:.2}, {} over {}", self.target, self.reference);
        Cell::new(format!("{value:.2}")).note(note).tone(tone)
    }
}
