//! The checks of answers: plays conformance cases at one node, once for every bug.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};
use tandem::compare::expect::Expectations;
use tandem_client::Protocol;
use tandem_conformance::case::{CaseSet, GRPC, GRPC_REFERENCES};
use tandem_conformance::difference::Differences;
use tandem_conformance::play::Pace;
use tandem_conformance::recording::Recordings;
use tandem_conformance::runner;
use tandem_report as report;
use tandem_results::cases::Likeness;
use tandem_results::{CaseResult, Conformance, Level, Results};
use tandem_targets::Cluster;
use tandem_targets::reference::FIRST_VERSION;

use super::bugs::{Bug, By};
use super::relay::{Relays, behind_relays};
use super::{Complaint, record};

/// The played cases depend on no others: an area that reads one instance, and one conversation of gRPC clients.
const PLAYED: [&str; 2] = ["instance-detail", "GN07"];

/// The target's name in `compat/expectations.toml`.
const TARGET: &str = "tandem";

/// Time in which a read must show the expected answer. Wrong answers of a bug stay wrong, so a long wait is no use.
const DEADLINE: Duration = Duration::from_millis(200);

/// Plays the cases without a bug and with each of `bugs`. Returns the complaints in this order.
pub(super) async fn complaints(
    node: &Cluster,
    protocol: Protocol,
    bugs: &[&'static Bug],
    compat: &Path,
) -> Result<Vec<Vec<Complaint>>> {
    if bugs.is_empty() {
        return Ok(Vec::new());
    }
    let (sequence, version) =
        if protocol == Protocol::Grpc { (GRPC, GRPC_REFERENCES[0]) } else { ("naming", FIRST_VERSION) };
    let mut cases = CaseSet::load_as(compat, sequence, version)?;
    cases.cases.retain(|it| PLAYED.contains(&it.area.as_str()) || PLAYED.contains(&it.id.as_str()));
    let recordings = Recordings::load(&compat.join("recordings").join(version))?;
    let options = runner::Options {
        version: version.to_owned(),
        differences: Differences::load(compat)?,
        pace: Some(Pace { deadline: DEADLINE, ..Pace::standalone() }),
        ..runner::Options::default()
    };
    let (mut subjects, mut relays): (Vec<Cluster>, Vec<Relays>) = (Vec::new(), Vec::new());
    for (number, bug) in std::iter::once(None).chain(bugs.iter().copied().map(Some)).enumerate() {
        let (subject, its_relays) = behind_relays(node, &number.to_string(), protocol, bug, Duration::ZERO).await?;
        subjects.push(subject);
        relays.push(its_relays);
    }
    // An instance of a gRPC client ends with its connection, so such runs must not share the node at the same time.
    let at_once = if protocol == Protocol::Grpc { 1 } else { subjects.len() };
    let mut played = Vec::new();
    for subjects in subjects.chunks(at_once) {
        played.extend(runner::run(&cases, &Vec::from_iter(subjects), None, &recordings, &options).await);
    }
    let runs: Vec<Results> = subjects.iter().map(|it| results(it, &played, &recordings)).collect();
    let baseline = runs.first().context("no cases were run")?;
    let expectations = Expectations::load(&compat.join("expectations.toml"))?;
    runs.iter().map(|run| judged(run, baseline, &expectations)).collect()
}

/// The results of one subject, as `tandem conform --level wire` would write them.
fn results(subject: &Cluster, played: &[CaseResult], recordings: &Recordings) -> Results {
    let of_subject = played.iter().filter(|it| it.target == subject.target);
    let cases = of_subject.map(|it| CaseResult { target: TARGET.to_owned(), ..it.clone() }).collect();
    let mut record = record();
    let conformance = Conformance { level: Level::Wire, ..runner::conformance(None, recordings, cases) };
    record.conformance(conformance, Vec::new());
    record.results()
}

fn judged(run: &Results, baseline: &Results, expectations: &Expectations) -> Result<Vec<Complaint>> {
    let mut complaints = Vec::new();
    let cases = run.conformance.iter().flat_map(|it| &it.cases);
    let wrong: Vec<_> = cases.filter(|it| Likeness::of(it, Level::Wire) < Likeness::OnPurpose).collect();
    let level = Level::ALL.into_iter().find(|level| wrong.iter().any(|it| !it.is_alike(*level)));
    if let (Some(level), Some(case)) = (level, wrong.first()) {
        let says = format!("{}: {}", case.id, case.reason);
        complaints.push(Complaint { by: Some(By::Answers(level)), says });
    }
    for it in expectations.judge(run).into_iter().filter(|it| it.held == Some(false)) {
        complaints.push(Complaint { by: Some(By::Expectations), says: format!("not held: {}", it.what) });
    }
    let comparison = report::against(run, baseline, 0.0)?;
    if comparison.regressed() {
        complaints.push(Complaint { by: Some(By::Baseline), says: comparison.verdict() });
    }
    Ok(complaints)
}
