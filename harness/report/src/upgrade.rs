//! Says what an upgrade between two versions of real Nacos breaks, by endpoint.

use indexmap::IndexMap;
use serde::Serialize;
use tandem_results::cases::REFUSED;
use tandem_results::client_calls::ClientCall;
use tandem_results::{CaseResult, Conformance, Level, Outcome};

use super::format;
use super::table::{Row, Table};

/// The most differences that are named for one endpoint.
const DIFFERENCES_MAX: usize = 4;

/// The changes from the reference to another version.
#[derive(Debug, Serialize)]
pub(super) struct Upgrade {
    /// `What breaks from Nacos 1.4.1 to 2.3.2`.
    pub(super) title: String,
    /// Endpoints that change, of all: `75 of 102`.
    pub(super) share: String,
    /// The counts over all endpoints, and the method.
    pub(super) about: String,
    /// A row for each endpoint with a change; those of official clients come first.
    pub(super) table: Table,
}

/// The upgrade to each other version of Nacos in a run.
pub(super) fn upgrades(conformance: &Conformance) -> Vec<Upgrade> {
    conformance.informative.iter().map(|target| upgrade(conformance, target)).collect()
}

fn upgrade(conformance: &Conformance, target: &str) -> Upgrade {
    let worked = |it: &&CaseResult| it.outcome != Outcome::Skip && !it.tags.iter().any(|tag| tag == REFUSED);
    let mut endpoints: IndexMap<&str, (usize, Vec<&CaseResult>)> = IndexMap::new();
    for case in conformance.cases.iter().filter(|it| it.target == target).filter(worked) {
        let (tried, changed) = endpoints.entry(&case.endpoint).or_default();
        *tried += 1;
        changed.extend((!case.is_alike(Level::Meaning)).then_some(case));
    }
    let all = endpoints.len() as u64;
    endpoints.retain(|_, (_, changed)| !changed.is_empty());
    endpoints.sort_by_cached_key(|name, (_, changed)| (ClientCall::of(name).is_none(), usize::MAX - changed.len()));
    let version = |name: &str| format::one_line(name.rsplit(['@', '/']).next().unwrap_or(name), 40);
    let columns = &[("Endpoint", false), ("Used by", false), ("Requests that change", true)];
    Upgrade {
        title: format!("What breaks from Nacos {} to {}", version(&conformance.reference), version(target)),
        share: format!("{} of {}", format::count(endpoints.len() as u64), format::count(all)),
        about: format!(
            "{} of {} change in what a caller notices. Only requests that succeed before the upgrade count.",
            format::count(endpoints.len() as u64),
            format::plural(all, "endpoint", "endpoints")
        ),
        table: Table { columns, rows: endpoints.iter().map(|(name, (tried, it))| row(name, *tried, it)).collect() },
    }
}

fn row(endpoint: &str, tried: usize, changed: &[&CaseResult]) -> Row {
    let mut differences: IndexMap<&str, (usize, &str)> = IndexMap::new();
    for case in changed {
        for it in case.differs.iter().filter(|it| it.level == Level::Meaning) {
            differences.entry(&it.what).or_insert((0, &case.id)).0 += 1;
        }
    }
    differences.sort_by(|_, a, _, b| b.0.cmp(&a.0));
    let line =
        |(what, (count, id)): (&&str, &(usize, &str))| format::one_line(&format!("{what} ({count}, e.g. {id})"), 200);
    let lines: Vec<String> = differences.iter().map(line).collect();
    let name = format::one_line(endpoint, 100);
    let users = if ClientCall::of(endpoint).is_some() { "official clients" } else { "scripts and consoles" };
    Row {
        cells: vec![name.clone(), users.to_owned(), format!("{} of {tried}", changed.len())],
        name,
        wrong: format::first_lines(&lines, DIFFERENCES_MAX, 0),
        ..Row::default()
    }
}

/// What the upgrade to `target` breaks, for a terminal: a heading, and a line for each of the first `most` endpoints.
pub fn upgrade_text(conformance: &Conformance, target: &str, most: usize) -> Vec<String> {
    let Upgrade { title, about, table, .. } = upgrade(conformance, target);
    let line = |it: &Row| format!("{}, {}: {}", it.name, it.cells.last().map_or("", |it| it), it.wrong.join("; "));
    let lines: Vec<String> = table.rows.iter().map(line).collect();
    let lines = format::first_lines(&lines, most, 0).into_iter().map(|it| format!("  {it}"));
    std::iter::once(format!("{title}: {about}")).chain(lines).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use tandem_results::Differs;

    #[test]
    fn only_what_worked_before_can_break_and_clients_come_first() {
        let case = |id: &str, endpoint: &str, differs: &[(Level, &str)]| CaseResult {
            id: id.into(),
            target: "nacos@3.1.0".into(),
            endpoint: format!("GET /nacos/v1/{endpoint}"),
            outcome: if differs.is_empty() { Outcome::Pass } else { Outcome::Fail },
            differs: differs.iter().map(|(level, what)| Differs { level: *level, what: (*what).into() }).collect(),
            ..CaseResult::default()
        };
        let gone = [(Level::Meaning, "fails with status 410")];
        let cases = vec![
            case("S1", "ns/operator/switches", &gone),
            case("S2", "ns/operator/switches", &gone),
            case("L1", "ns/instance/list", &[(Level::Meaning, "no `hosts`"), (Level::Text, "body")]),
            case("L2", "ns/instance/list", &[(Level::Wire, "framing")]),
            CaseResult { tags: vec![REFUSED.into()], ..case("L3", "ns/instance/list", &gone) },
            case("C1", "cs/configs", &[]),
        ];
        let conformance = Conformance { reference: "recordings/2.3.2".into(), cases, ..Conformance::default() };
        let lines = upgrade_text(&conformance, "nacos@3.1.0", 10);
        assert!(lines[0].starts_with("What breaks from Nacos 2.3.2 to 3.1.0: 2 of 3 endpoints change"), "{lines:?}");
        let expected = [
            "  GET /nacos/v1/ns/instance/list, 1 of 2: no `hosts` (1, e.g. L1)",
            "  GET /nacos/v1/ns/operator/switches, 2 of 2: fails with status 410 (2, e.g. S1)",
        ];
        assert_eq!(lines[1..], expected);
    }
}
