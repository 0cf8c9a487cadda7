//! What an upgrade between two versions of real Nacos breaks, by endpoint.

use indexmap::IndexMap;
use tandem_results::cases::{REFUSED, has_tag};
use tandem_results::client_calls::ClientCall;
use tandem_results::{CaseResult, Conformance, Level, Outcome};

use super::cases;
use crate::compatibility::{self, Server};
use crate::format;
use crate::page::{Block, Cell, Table};

/// The most differences that are named for one endpoint.
const DIFFERENCES_MAX: usize = 4;

/// The requests of an endpoint that work before the upgrade.
#[derive(Default)]
struct Endpoint<'a> {
    tried: usize,
    changed: Vec<&'a CaseResult>,
}

/// A row for each endpoint that changes; those of official clients come first. `page` has the cases.
pub(crate) fn blocks(server: &Server<'_>, conformance: &Conformance, page: &str) -> Vec<Block> {
    let mut endpoints: IndexMap<&str, Endpoint<'_>> = IndexMap::new();
    for case in server.cases.iter().filter(|case| case.outcome != Outcome::Skip && !has_tag(case, REFUSED)) {
        let endpoint = endpoints.entry(&case.endpoint).or_default();
        endpoint.tried += 1;
        endpoint.changed.extend((!case.is_alike(Level::Meaning)).then_some(*case));
    }
    let all = format::plural(endpoints.len() as u64, "endpoint", "endpoints");
    endpoints.retain(|_, endpoint| !endpoint.changed.is_empty());
    endpoints.sort_by_key(|name, endpoint| (ClientCall::of(name).is_none(), usize::MAX - endpoint.changed.len()));
    let mut table = Table::new(&["Endpoint", "Used by", "What changes"], &["Requests"]);
    table.rows = endpoints.iter().map(|(name, endpoint)| row(name, endpoint, page)).collect();
    let title = format!("What breaks from {} to {}", compatibility::reference_name(conformance), server.target);
    let about = format!(
        "{} of {all} change in a way that a caller notices. Only requests that succeed before the upgrade are counted.",
        endpoints.len()
    );
    [Block::heading(&title), Block::text(&about)].into_iter().chain(table.block()).collect()
}

fn row(name: &str, endpoint: &Endpoint<'_>, page: &str) -> Vec<Cell> {
    let mut counts: IndexMap<&str, usize> = IndexMap::new();
    for differs in
        endpoint.changed.iter().flat_map(|case| &case.differs).filter(|differs| differs.level == Level::Meaning)
    {
        *counts.entry(&differs.what).or_default() += 1;
    }
    counts.sort_by_key(|_, count| usize::MAX - count);
    let changes = format::first_lines(&Vec::from_iter(counts.keys()), DIFFERENCES_MAX, 0).join("; ");
    let example = endpoint.changed.first().map(|case| cases::link(&case.id)).unwrap_or_default();
    vec![
        Cell::new(name),
        Cell::new(if ClientCall::of(name).is_some() { "official clients" } else { "scripts and consoles" }),
        Cell::new(changes).link(format!("{page}{example}")),
        Cell::new(format!("{} of {}", endpoint.changed.len(), endpoint.tried)),
    ]
}
