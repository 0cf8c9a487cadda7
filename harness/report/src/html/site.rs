//! The other pages of a published site: overview, compatibility by version, method.
//!
//! All pages are functions of the published runs, newest first. Figures of different runs are in different rows or
//! sections and are never compared.

use std::collections::BTreeSet;

use indexmap::IndexSet;
use serde::Serialize;
use tandem_results::experiments::Shape;
use tandem_results::{Results, TargetNode};

use super::template::{self, Frame, Site};
use super::{Colours, boards, figure, headline, matrix, methods};
use crate::badge::Badge;
use crate::compatibility::{self, Compatibility};
use crate::figures;
use crate::format;
use crate::levels;
use crate::score::{self, Score};

pub(crate) use super::template::{METHOD, OVERVIEW, VERSIONS};

/// Maximum number of plots on the overview. The run's report has all of them.
const PLOTS_MAX: usize = 2;

/// Description of a run.
#[derive(Debug, Clone, Serialize)]
pub(super) struct RunView {
    id: String,
    /// Path of its report below the root.
    link: String,
    /// Start time as a sort key.
    started_at: String,
    when: String,
    profile: String,
    commit: String,
    host: String,
    targets: String,
    command: String,
}

/// A run in the table of all runs.
#[derive(Debug, Serialize)]
struct RunRow {
    run: RunView,
    /// Name and share of equal answers for each judged target.
    compatible: Vec<(String, String)>,
    /// Sort key of the column.
    compatible_key: f64,
    fast: Option<headline::Tile>,
    faults: String,
}

/// Another run whose results stand on the first page.
#[derive(Debug, Serialize)]
struct Other {
    /// `Answers` or `Faults`.
    what: &'static str,
    run: RunView,
    /// The section of its page.
    part: &'static str,
}

#[derive(Debug, Serialize)]
struct Overview {
    #[serde(flatten)]
    frame: Frame,
    lead: Option<RunView>,
    others: Vec<Other>,
    warnings: Vec<String>,
    /// What ran in the main run, a line for each kind of node.
    servers: Vec<String>,
    tiles: Vec<headline::Tile>,
    compatibility: Vec<Compatibility>,
    conformance: Option<matrix::View>,
    plots: Vec<figure::Plot>,
    plots_left: usize,
    rows: Vec<RunRow>,
    badges: Vec<BadgeView>,
}

#[derive(Debug, Serialize)]
struct BadgeView {
    svg: String,
    markdown: String,
}

#[derive(Debug, Serialize)]
struct Method {
    #[serde(flatten)]
    frame: Frame,
    methods: Vec<(String, &'static str)>,
    runs: Vec<RunView>,
}

/// The report of one run as part of a site.
///
/// # Errors
/// When a template or a drawing does not render.
pub(crate) fn run_page(results: &Results) -> anyhow::Result<String> {
    template::render("report.html", super::page(results, None, Some(Site::run()))?)
}

/// The main run of a site: the newest with both API cases and ratios, or else with ratios. What it did not try comes from
/// the newest runs that did, which are returned as well.
fn lead(runs: &[Results]) -> Option<(Results, Vec<Other>)> {
    let whole = runs.iter().find(|it| it.conformance.is_some() && !it.ratios.is_empty());
    let main = whole.or_else(|| runs.iter().find(|it| !it.ratios.is_empty())).or(runs.first())?;
    let (mut results, mut others) = (main.clone(), Vec::new());
    if results.conformance.is_none()
        && let Some(judged) = newest_judged(runs).first()
    {
        (results.conformance, results.coverage) = (judged.conformance.clone(), judged.coverage.clone());
        others.push(Other { what: "Responses", run: run_view(judged), part: "#compatibility" });
    }
    if results.faults.is_empty()
        && let Some(broken) = runs.iter().find(|it| !it.faults.is_empty())
    {
        results.faults = broken.faults.clone();
        others.push(Other { what: "Faults", run: run_view(broken), part: "#faults" });
    }
    Some((results, others))
}

/// The first page: the main results, and a table of all runs.
///
/// # Errors
/// Like [`run_page`].
pub(crate) fn overview(runs: &[Results], badges: &[Badge]) -> anyhow::Result<String> {
    let (lead, others) = lead(runs).unzip();
    let mut page = Overview {
        frame: Frame::new(
            "How closely servers that claim to be Nacos answer as real Nacos does, and how fast: measured side by \
             side, with every difference to look at."
                .to_owned(),
            Some(Site::page(OVERVIEW)),
        ),
        lead: lead.as_ref().map(run_view),
        others: others.unwrap_or_default(),
        warnings: Vec::new(),
        servers: lead.as_ref().map(servers).unwrap_or_default(),
        tiles: Vec::new(),
        compatibility: by_version(runs),
        conformance: None,
        plots: Vec::new(),
        plots_left: 0,
        rows: runs.iter().map(row).collect(),
        badges: badges
            .iter()
            .map(|it| BadgeView {
                svg: it.svg(),
                markdown: format!("![{}: {}](badges/{}.svg)", it.label, it.value, it.name),
            })
            .collect(),
    };
    if let Some(results) = &lead {
        let groups = figures::groups(results);
        let score = Score::of(results);
        let names = figures::target_names(results);
        let colours = Colours(&names);
        page.warnings = crate::verdict::warnings(results, score.as_ref());
        page.tiles = headline::tiles(results, &groups, score.as_ref());
        let levels: Vec<_> = results.conformance.iter().flat_map(levels::levels).collect();
        page.conformance = score.as_ref().map(|it| matrix::view(&levels, super::reference_of(results), it, &colours));
        let mut curves: Vec<_> = groups.iter().filter(|it| it.shape() == Shape::Curve).collect();
        page.plots_left = curves.len().saturating_sub(PLOTS_MAX);
        curves.dedup_by(|a, b| a.name == b.name);
        for group in curves.into_iter().take(PLOTS_MAX) {
            page.plots.push(figure::plot(results, group, &colours)?);
        }
    }
    template::render("overview.html", page)
}

/// The newest result of each server, for each version of Nacos.
pub(crate) fn by_version(runs: &[Results]) -> Vec<Compatibility> {
    // Runs of official clients have a script as their reference.
    let has_version = |it: &&Results| version(it).is_some_and(|it| it.starts_with(|it: char| it.is_ascii_digit()));
    let mut tables: Vec<_> = live_first(runs).filter(has_version).flat_map(compatibility::tables).collect();
    tables.sort_by(|a, b| b.title.cmp(&a.title));
    tables.dedup_by(|a, b| a.title == b.title);
    tables
}

/// Each kind of node with its version, its launch (heap, build profile) and its origin.
fn servers(results: &Results) -> Vec<String> {
    let line = |it: &TargetNode| {
        let origin = it.artifact.split(" sha256:").next().unwrap_or_default();
        format::one_line(&format!("{} {}: {}; {origin}", it.kind, it.version, it.launch), 300)
    };
    let lines: IndexSet<String> = results.targets.iter().flat_map(|it| &it.nodes).map(line).collect();
    lines.into_iter().chain(crate::verdict::protocol(results)).collect()
}

/// The page about methods, machines and commands.
///
/// # Errors
/// Like [`run_page`].
pub(crate) fn method(runs: &[Results]) -> anyhow::Result<String> {
    let mut all = Vec::new();
    for results in runs {
        for entry in methods(&figures::groups(results)) {
            if !all.iter().any(|(_, known): &(String, &str)| *known == entry.1) {
                all.push(entry);
            }
        }
    }
    let page = Method {
        frame: Frame::new(
            "How the figures were measured, on what, and the commands that repeat them.".to_owned(),
            Some(Site::page(METHOD)),
        ),
        methods: all,
        runs: runs.iter().map(run_view).collect(),
    };
    template::render("method.html", page)
}

/// The page with the matrices by version of Nacos.
///
/// # Errors
/// Like [`run_page`].
pub(crate) fn versions(runs: &[Results]) -> anyhow::Result<String> {
    template::render("versions.html", boards::page(runs))
}

/// The newest run for each version and set of judged targets. Runs with a live reference take precedence over runs with
/// recordings.
pub(crate) fn newest_judged(runs: &[Results]) -> Vec<&Results> {
    let mut seen = BTreeSet::new();
    let first = |results: &&Results| {
        let Some(score) = Score::of(results).filter(|it| !it.targets.is_empty()) else { return false };
        let subjects: Vec<String> = headline::subjects(results, &score).into_iter().map(|it| it.1).collect();
        seen.insert((version(results), subjects))
    };
    live_first(runs).filter(first).collect()
}

/// Sorts runs with a live reference before runs with recordings. Both parts keep their order, newest first.
pub(super) fn live_first(runs: &[Results]) -> impl Iterator<Item = &Results> {
    let is_recorded = |it: &&Results| super::reference_of(it).starts_with("recordings");
    let (recorded, live): (Vec<&Results>, Vec<&Results>) = runs.iter().partition(is_recorded);
    live.into_iter().chain(recorded)
}

/// The version of the reference, as text for a page.
pub(crate) fn version(results: &Results) -> Option<String> {
    Some(format::one_line(compatibility::version(results.conformance.as_ref()?), 40))
}

/// Each judged target with its score: the requests of official clients that mean the same as at the reference. Old results
/// have only the recorded requests that are the same to the byte.
pub(crate) fn shares(results: &Results) -> Vec<Share> {
    let Some((score, conformance)) = Score::of(results).zip(results.conformance.as_ref()) else { return Vec::new() };
    let share = |(column, target): (usize, String)| {
        let levels = levels::levels_of(&target, conformance);
        let counts = score.total(column);
        match levels.as_ref().map(|it| &it.clients[0]).filter(|it| it.judged > 0) {
            Some(it) => Share { target, alike: it.alike, judged: it.judged, of: "client requests" },
            None => Share { target, alike: counts.pass.into(), judged: score::tried(&counts), of: "recorded requests" },
        }
    };
    headline::subjects(results, &score).into_iter().map(share).collect()
}

/// The score of a target.
pub(crate) struct Share {
    pub(crate) target: String,
    pub(crate) alike: u64,
    pub(crate) judged: u64,
    /// The requests that are counted.
    of: &'static str,
}

impl Share {
    /// `690 of 857 client requests`.
    pub(crate) fn words(&self) -> String {
        format!("{} of {} {}", format::count(self.alike), format::count(self.judged), self.of)
    }
}

/// The main ratio, e.g. `4,760× sooner`, with the name of its figure; `None` without a clear ratio.
pub(crate) fn leading_ratio(results: &Results) -> Option<(String, String)> {
    let reference = figures::reference(results)?;
    let subject = headline::measured(results, Some(&reference))?;
    figures::groups(results)
        .iter()
        .find_map(|group| {
            let standing = group.standing(results, group.stat(), subject, &reference)?;
            let view = figure::view(&standing, group);
            Some((format!("{} {}", group.name().to_lowercase(), group.stat()), view))
        })
        .filter(|(_, view)| view.kind != "even")
        .map(|(name, view)| (name, view.words))
}

fn row(results: &Results) -> RunRow {
    let groups = figures::groups(results);
    let shares = shares(results);
    let (held, tried) = headline::faults(results);
    RunRow {
        run: run_view(results),
        compatible_key: shares.first().map_or(-1.0, |it| it.alike as f64 / it.judged.max(1) as f64),
        compatible: shares.iter().map(|it| (format::one_line(&it.target, 80), it.words())).collect(),
        fast: headline::fast(results, &groups),
        faults: if tried == 0 { format::NONE.to_owned() } else { format!("{held} of {tried}") },
    }
}

pub(super) fn run_view(results: &Results) -> RunView {
    let run = &results.run;
    let names = figures::target_names(results);
    let short = |commit: &str| {
        let (id, rest) = commit.split_at_checked(40).unwrap_or((commit, ""));
        let is_id = id.len() == 40 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        format::one_line(&format!("{}{rest}", if is_id { id.get(..10).unwrap_or(id) } else { id }), 40)
    };
    RunView {
        id: format::one_line(&run.id, 100),
        link: format!("runs/{}/index.html", format::one_line(&run.id, 100)),
        started_at: format::one_line(&run.started_at, 60),
        when: format::moment(&run.started_at),
        profile: format::one_line(&run.profile, 60),
        commit: short(&run.git_commit),
        host: format::one_line(&format::host(&run.host), 200),
        targets: super::title(results, &names),
        command: format::visible(&format::cut(&run.command, 4000)),
    }
}
