//! Sets the servers of all published runs side by side, for each version of Nacos.
//!
//! Every verdict was found within one run. A server's column comes from its newest whole run, with a live reference if
//! there is one.

use std::collections::BTreeMap;

use tandem_results::{Conformance, Results};

use crate::compatibility::{self, Server};

/// All servers beside one version of Nacos.
#[derive(Debug)]
pub(crate) struct Board<'a> {
    pub(crate) version: String,
    pub(crate) conformance: Conformance,
    pub(crate) columns: Vec<Column<'a>>,
}

/// The cases of one server in one run.
#[derive(Debug)]
pub(crate) struct Column<'a> {
    pub(crate) run: &'a Results,
    pub(crate) conformance: &'a Conformance,
    pub(crate) version: &'a str,
    pub(crate) server: Server<'a>,
}

/// The columns of all runs, the best first. `runs` begin with the newest.
pub(super) fn columns(runs: &[Results]) -> Vec<Column<'_>> {
    let mut columns = Vec::new();
    for run in runs {
        let Some(conformance) = compatibility::beside_nacos(run) else { continue };
        let Some(version) = compatibility::version(conformance) else { continue };
        columns.extend(compatibility::servers(conformance).into_iter().map(|server| Column {
            run,
            conformance,
            version,
            server,
        }));
    }
    let mut most_cases: BTreeMap<&str, usize> = BTreeMap::new();
    for column in &columns {
        let most = most_cases.entry(column.version).or_default();
        *most = column.server.cases.len().max(*most);
    }
    let is_partial =
        |column: &Column<'_>| most_cases.get(column.version).is_some_and(|most| column.server.cases.len() * 2 < *most);
    columns.sort_by_key(|column| (is_partial(column), column.conformance.reference.starts_with("recordings")));
    columns
}

/// A board for each version, the newest first.
pub(crate) fn of(runs: &[Results]) -> Vec<Board<'_>> {
    let mut by_version: BTreeMap<&str, Vec<Column<'_>>> = BTreeMap::new();
    for column in columns(runs) {
        let chosen = by_version.entry(column.version).or_default();
        if chosen.iter().all(|known| known.server.target != column.server.target) {
            chosen.push(column);
        }
    }
    by_version.into_iter().rev().map(|(version, columns)| board(version, columns)).collect()
}

fn board<'a>(version: &str, mut columns: Vec<Column<'a>>) -> Board<'a> {
    columns.sort_by_key(|column| column.server.is_informative);
    let mut conformance = Conformance { reference: format!("recordings/{version}"), ..Conformance::default() };
    for Column { conformance: own, server, .. } in &columns {
        conformance.cases.extend(server.cases.iter().copied().cloned());
        conformance.listed.extend(own.listed.clone());
        conformance.informative.extend(server.is_informative.then(|| server.target.to_owned()));
    }
    Board { version: version.to_owned(), conformance, columns }
}
