//! Cases of a user's own files. Each is sent once, in its order, to targets of any size.
//!
//! A case with `expect` is judged by that. The others are compared with real Nacos, which is started only for them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;
use serde::de::IgnoredAny;
use tandem_results::cases::{EXPECTATIONS, REFUSED, has_tag};
use tandem_results::{CaseResult, Conformance, Differs, Level, Outcome, Skipped, quoted};
use tandem_targets::reference::FIRST_VERSION;
use tandem_targets::spec::{Kind, is_first_generation};
use tandem_targets::{Cluster, LaunchOptions, NodeKind, TargetSpec, launch, nacos2};
use tokio::time::{Instant, sleep_until};

use super::answer::Answer;
use super::case::{Case, Topology, read_file};
use super::expect::Expect;
use super::later::Later;
use super::own_secrets;
use super::place::{Fixture, Place};
use super::play::{Pace, Player, described};
use super::recording::Recordings;
use super::runner::{place, summarised};
use super::script::{Scripts, Settings};
use super::session::Outcome as Verdicts;
use super::verdict::{Expected, Given, Verdict, last_response, open_result};

/// The most cases in the files of one run.
const CASES_MAX: usize = 10_000;
/// Real Nacos shows a write after up to a second, so a read waits so long after one.
const SETTLING: Duration = Duration::from_millis(1200);

/// A file. One of this project may be copied, so its other keys are allowed.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    area: Option<String>,
    #[serde(default, rename = "case")]
    cases: Vec<Case>,
    #[serde(rename = "order")]
    _order: Option<IgnoredAny>,
    #[serde(rename = "spec")]
    _spec: Option<IgnoredAny>,
    #[serde(rename = "since")]
    _since: Option<IgnoredAny>,
    #[serde(rename = "independent")]
    _independent: Option<IgnoredAny>,
}

/// Reads the files. A case without an id gets its number.
///
/// # Errors
/// When a file is unusable, or has no case. The message names the file and the case.
pub fn load(files: &[PathBuf]) -> Result<Vec<Case>> {
    let (mut cases, mut ids) = (Vec::new(), BTreeSet::new());
    for path in files {
        let file: File = read_file(path)?;
        ensure!(!file.cases.is_empty(), "{} has no [[case]]", path.display());
        let area = file.area.unwrap_or_else(|| path.file_stem().unwrap_or_default().to_string_lossy().into_owned());
        for mut case in file.cases {
            if case.id.is_empty() {
                case.id = (cases.len() + 1).to_string();
            }
            case.inherit(&area, FIRST_VERSION);
            case.read_raw();
            case.kept.clear();
            let named = format!("{}: case {}", path.display(), case.id);
            case.check().context(named.clone())?;
            ensure!(!case.id.contains('@'), "{named} has an @ in its id");
            ensure!(ids.insert(case.id.clone()), "{named} is defined twice");
            cases.push(case);
        }
    }
    ensure!(cases.len() <= CASES_MAX, "the files have {} cases, but the limit for a run is {CASES_MAX}", cases.len());
    Ok(cases)
}

/// A run of a user's cases.
#[derive(Debug)]
pub struct OwnSession<'a> {
    /// The files, for the commands that repeat a case.
    pub files: &'a [PathBuf],
    /// Their cases.
    pub cases: Vec<Case>,
    /// The servers to judge.
    pub targets: &'a [TargetSpec],
    /// The version of the real Nacos that cases without `expect` are compared with.
    pub version: &'a str,
    /// The differences that count.
    pub level: Level,
    /// The folder with the exceptions of later versions.
    pub compat: &'a Path,
    /// Launch options of the servers.
    pub launch: LaunchOptions,
}

/// The responses of one server.
struct Played {
    answers: Vec<Given>,
    place: Place,
    /// The kind of its first node.
    kind: Option<NodeKind>,
}

impl OwnSession<'_> {
    /// Sends the cases to the reference if one needs it, and then to each target.
    ///
    /// # Errors
    /// When a server cannot be started.
    pub async fn run(mut self) -> Result<Verdicts> {
        self.adapt()?;
        let fixture = Fixture::open().await.context("cannot open a port for health checks")?;
        let mut verdicts = Verdicts::default();
        let mut reference = None;
        let mut name = EXPECTATIONS.to_owned();
        if self.cases.iter().any(|case| case.expect.is_none()) {
            let nacos = TargetSpec::of(1, Kind::Nacos(Some(self.version.to_owned())));
            let played = self.play(&nacos, &fixture, &mut verdicts).await;
            reference = Some(played.context("cases without `expect` need a running Nacos reference")?);
            name = nacos.to_string();
        }
        let mut results = Vec::new();
        for target in self.targets {
            let played = self.play(target, &fixture, &mut verdicts).await?;
            results.extend(self.judge(target, &played, reference.as_ref()));
        }
        let is_expected = |result: &CaseResult| result.expected.is_none();
        if results.iter().all(|result| has_tag(result, REFUSED) && !is_expected(result)) {
            let reason = "Nacos refuses every request in the files, so the comparison proves nothing".to_owned();
            verdicts.skipped.push(Skipped { what: "a request that works".to_owned(), reason });
        }
        verdicts.conformance = Conformance { level: self.level, ..summarised(name, results) };
        Ok(verdicts)
    }

    /// Leaves out of the comparison what differs between any two servers of the version. The requests stay as they are.
    fn adapt(&mut self) -> Result<()> {
        if !is_first_generation(self.version) {
            let later = Later::load(&self.compat.join("cases"))?;
            self.cases.iter_mut().for_each(|case| later.add_volatile(case));
        }
        Ok(())
    }

    async fn play(&self, target: &TargetSpec, fixture: &Fixture, verdicts: &mut Verdicts) -> Result<Played> {
        let with_mariadb = nacos2::is_cluster(target) && !target.is_all_nacos();
        let cluster = launch(target, &LaunchOptions { with_mariadb, ..self.launch.clone() }).await?;
        let place = place(&cluster, fixture);
        let answers = self.answers(&cluster, &place).await;
        verdicts.targets.push(cluster.described());
        let kind = cluster.nodes.first().map(|node| node.kind);
        cluster.shutdown().await?;
        Ok(Played { answers, place, kind })
    }

    async fn answers(&self, cluster: &Cluster, place: &Place) -> Vec<Given> {
        let shows_at_once = matches!(cluster.nodes.as_slice(), [node] if node.kind == NodeKind::Tandem);
        let pace = Pace::standalone().at_once();
        let mut player = Player::new(place, &pace).at(cluster);
        let (mut answers, mut settled) = (Vec::new(), Instant::now());
        for case in &self.cases {
            if case.is_read() && !shows_at_once {
                sleep_until(settled).await;
            }
            // A case without `expect` can only wait out its deadline.
            let holds = |answer: &Answer| {
                case.expect.as_ref().is_some_and(|expect| expect.unmet(&last_response(case, answer)).is_empty())
            };
            answers.push(player.ask(case, Topology::Standalone, false, holds).await);
            if !case.is_read() {
                settled = Instant::now() + SETTLING;
            }
            self.launch.progress.status(&format!(
                "{}: {} of {} cases",
                cluster.target,
                answers.len(),
                self.cases.len()
            ));
        }
        answers
    }

    fn judge(&self, target: &TargetSpec, played: &Played, reference: Option<&Played>) -> Vec<CaseResult> {
        let name = target.to_string();
        let mut results = Vec::new();
        for (position, (case, answer)) in self.cases.iter().zip(&played.answers).enumerate() {
            if let Some(expect) = &case.expect {
                results.push(by_expectation(case, expect, answer, &name));
                continue;
            }
            let live = reference.and_then(|it| Some((it.answers.get(position)?.clone(), it.place.clone())));
            let expected = Expected::of(case, Topology::Standalone, &Recordings::default(), Some(live));
            let verdict = Verdict { case, topology: Topology::Standalone, target: &name, known: None };
            let mut result = verdict.judge(&expected, answer, &[], &played.place);
            result.iter_mut().for_each(|result| expected.show(result, answer));
            results.extend(result);
        }
        let files = self.files.iter().map(|file| quoted(&file.file_name().unwrap_or_default().to_string_lossy()));
        let mut masker = own_secrets::of_requests(&self.cases);
        // `curl` would send the mask in place of a secret. The command of the harness reads the secret from the user's file.
        let has_secrets = self.cases.iter().any(|case| masker.finds_secret(&described(case)));
        let scripts = Scripts {
            sequence: &Vec::from_iter(&self.cases),
            launched: target.urls().is_none().then_some(&name),
            arguments: format!("{} --as {}", Vec::from_iter(files).join(" "), self.version),
            is_for_curl: !has_secrets,
            settings: Settings::of(played.kind, &self.launch.properties),
            has_user: false,
            level: self.level,
        };
        scripts.add_to(&mut results);
        for server in reference.into_iter().chain([played]) {
            own_secrets::add_taken(&mut masker, &self.cases, &server.answers);
        }
        results.iter_mut().for_each(|result| masker.mask_case(result));
        results
    }
}

fn by_expectation(case: &Case, expect: &Expect, answer: &Given, target: &str) -> CaseResult {
    let mut result = open_result(case, case.id.clone(), target);
    result.tags.extend(expect.is_refusal().then(|| REFUSED.to_owned()));
    let answer = match answer {
        Ok(answer) => answer,
        Err(error) => return CaseResult { outcome: Outcome::Error, reason: error.clone(), ..result },
    };
    result.observed = Some(answer.to_result());
    result.fields = expect.unmet(&last_response(case, answer));
    let descriptions: Vec<String> =
        result.fields.iter().map(|field| format!("`{}` is not as expected", field.name)).collect();
    result.outcome = if descriptions.is_empty() { Outcome::Pass } else { Outcome::Fail };
    result.reason = descriptions.join("; ");
    result.differs = descriptions.into_iter().map(|what| Differs { level: Level::Meaning, what }).collect();
    result
}
