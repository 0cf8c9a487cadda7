//! The case files: `compat/cases/**/*.toml`, one per API area; their format is described in `compat/cases/README.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use indexmap::IndexMap;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tandem_results::cases::{AUTHENTICATED, FIELD};
use tandem_results::client_calls;
use tandem_results::named;
use tandem_targets::spec::is_first_generation;
use tandem_text::Text;

use super::expect::Expect;
use super::hole::Hole;
use super::kept::Kept;
use super::later::Later;
use super::logins::AUTH;
use super::members::case::{Scripted, WireRule};
use super::raw::Step;

/// Folders of `compat/cases` with the sequences of every version. Every sequence starts with fresh servers.
pub const SEQUENCES: [&str; 4] = ["naming", FIELD, CONFIG, AUTH];

/// [`SEQUENCES`], and those of Nacos 2.x and 3.x.
pub const ALL_SEQUENCES: [&str; 7] = ["naming", FIELD, CONFIG, AUTH, "v2", "v3", GRPC];

/// Folder with the conversations of gRPC clients.
pub const GRPC: &str = "grpc";

/// Versions of real Nacos that gRPC clients are compared with.
pub const GRPC_REFERENCES: [&str; 2] = ["2.3.2", "3.1.0"];

/// Name of the sequence with configurations and the calls of the console, at servers without logins.
pub(crate) const CONFIG: &str = "config";

/// The sequences that may have cases for a version.
pub fn sequences_of(version: &str) -> &'static [&'static str] {
    if is_first_generation(version) { &SEQUENCES } else { &ALL_SEQUENCES }
}

/// All cases of a sequence.
#[derive(Debug, Clone, Default)]
pub struct CaseSet {
    /// The cases in the order of their requests. A case may rely on state that earlier cases left.
    pub cases: Vec<Case>,
}

named! {
    /// Size of the cluster that receives a sequence.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub enum Topology {
        /// A single server in standalone mode.
        Standalone = "standalone",
        /// A cluster of three members. The member with the lowest address (as text) receives the requests.
        Cluster3 = "cluster3",
    }
}

impl Topology {
    /// The part of a result's id after the `@`.
    pub(crate) fn suffix(self) -> &'static str {
        match self {
            Self::Standalone => "",
            Self::Cluster3 => "cluster",
        }
    }
}

/// Extent of the comparison of two answers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Compare {
    /// Everything.
    #[default]
    All,
    /// Everything but the text of the body.
    Status,
}

/// A request, and the rules for comparing its answer.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Case {
    /// Stable id, unique over all files. The recording has the same id.
    #[serde(default)]
    pub id: String,
    /// HTTP method; any token is allowed.
    #[serde(default)]
    pub method: String,
    /// Path, sent unchanged, with the context path `/nacos`.
    #[serde(default)]
    pub path: String,
    /// Parameters in order, unencoded.
    #[serde(default)]
    pub params: IndexMap<String, String>,
    /// Whether `params` are sent as a form body instead of a query.
    #[serde(default)]
    pub form: bool,
    /// Query sent byte for byte.
    pub raw_query: Option<String>,
    /// Body sent byte for byte.
    pub body: Option<String>,
    /// Header lines in order.
    #[serde(default)]
    pub headers: IndexMap<String, String>,
    /// Steps on connections that replace the single request, byte for byte. `method` and `path` then come from the
    /// first request line.
    #[serde(default)]
    pub raw: Vec<Step>,
    /// Texts of the answer for later cases, by the name of their placeholder: regular expressions with one group.
    #[serde(default)]
    pub take: IndexMap<String, String>,
    /// What the response must be, in a user's own file. Such a case needs no reference.
    pub expect: Option<Expect>,
    /// Ids of earlier cases that this one relies on, although it names nothing that they write. `*` stands for all.
    #[serde(default)]
    pub needs: Vec<String>,
    /// Pause before the request in seconds, for cases that rely on an asynchronously applied write.
    #[serde(default)]
    pub wait: f64,
    /// Time in which a read must show the expected answer, in seconds, when the default is too short.
    pub deadline: Option<f64>,
    /// Whether the request may be repeated until it shows the expected answer. By default, only reads may.
    pub poll: Option<bool>,
    /// Properties for filters in reports.
    #[serde(default)]
    pub tags: Vec<String>,
    /// JSON fields with unpredictable values. Only presence and type are compared.
    #[serde(default)]
    pub volatile: Vec<String>,
    /// Regular expressions for unpredictable text. Matches on both sides count as equal.
    #[serde(default)]
    pub patterns: Vec<String>,
    /// Regular expressions, each for a line. Only the set of matching expressions is compared, not the body.
    #[serde(default)]
    pub finds: Vec<String>,
    /// Name of a JSON array that may be in any order; needs a `reason`.
    pub unordered: Option<String>,
    /// JSON fields that may change places where they are neighbours.
    #[serde(default)]
    pub unordered_keys: Vec<String>,
    /// Whether the body contains the members' ports outside of addresses.
    #[serde(default)]
    pub own_ports: bool,
    /// Extent of the comparison.
    #[serde(default)]
    pub compare: Compare,
    /// Why parts of the answer are not compared.
    pub reason: Option<String>,
    /// Why the answer of the first recording does not fit this sequence. A newer recording replaces it.
    pub rerecorded: Option<String>,
    /// Topologies in which the request is sent; all by default.
    #[serde(default = "everywhere")]
    pub topology: BTreeSet<Topology>,
    /// Rules for judging the answer in a cluster. Without them the request is still sent there, for the state that it
    /// leaves, but not judged.
    pub cluster: Option<ClusterRule>,
    /// The known security hole that the case tries.
    pub hole: Option<Hole>,
    /// Deliberate differences of Tandem, with the required answers.
    #[serde(default)]
    pub kept: Vec<Kept>,
    /// First version to which the case applies; defaults to the version of the file.
    #[serde(default)]
    pub since: String,
    /// First version to which the case no longer applies.
    pub until: Option<String>,
    /// Description of the behaviour, when it is not in the document that the file names.
    pub spec: Option<String>,
    /// Text that a read of the reference must show before answers are compared. Only for cases between members.
    pub shows: Option<String>,
    /// Requests between members that the request must cause. Only for cases between members.
    pub wire: Option<WireRule>,
    /// Period of a request that members send on their own, in seconds. Only for cases between members.
    pub every: Option<f64>,
    /// Answers of the harness in the role of a foreign member. Only for cases between members.
    #[serde(default)]
    pub foreign: Vec<Scripted>,
    /// Area of the file.
    #[serde(skip)]
    pub area: String,
    /// Whether the case may be sent while others of its kind are, as its file says.
    #[serde(skip)]
    pub is_independent: bool,
    /// Why the response is not judged for the version at hand.
    #[serde(skip)]
    pub unjudged: Option<String>,
    /// Whether the version at hand has switched off the API of the case. Other servers are free to serve it.
    #[serde(skip)]
    pub is_retired: bool,
    /// Whether the version at hand lists the methods in `Allow` in no fixed order.
    #[serde(skip)]
    pub has_unordered_methods: bool,
}

/// Rules for judging a case in a cluster of three.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterRule {
    /// Why a member of a real cluster may still give an older answer. The recorded answer is expected then. A real
    /// member also passes with its own earlier answer to the same request.
    pub late: Option<String>,
    /// Why the recorded answer of a single server is accepted as well.
    pub or_standalone: Option<String>,
    /// Overrides [`Case::poll`].
    pub poll: Option<bool>,
    /// Further volatile fields.
    #[serde(default)]
    pub volatile: Vec<String>,
    /// Further patterns.
    #[serde(default)]
    pub patterns: Vec<String>,
    /// Extent of the comparison, when it is not the same as in standalone mode.
    pub compare: Option<Compare>,
    /// Overrides [`Case::unordered`].
    pub unordered: Option<String>,
    /// Why parts of the answer are not compared.
    pub reason: Option<String>,
    /// Like [`Case::rerecorded`], for the recording of a cluster.
    pub rerecorded: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct CaseFile {
    area: String,
    order: u32,
    #[serde(rename = "spec")]
    _spec: String,
    since: String,
    #[serde(default)]
    independent: bool,
    #[serde(default, rename = "case")]
    cases: Vec<Case>,
}

fn everywhere() -> BTreeSet<Topology> {
    BTreeSet::from([Topology::Standalone, Topology::Cluster3])
}

impl Case {
    /// A case without exceptions from the comparison.
    pub fn bare(id: &str) -> Self {
        Self { id: id.to_owned(), ..Self::default() }
    }

    /// Whether the request goes to the port of the console of Nacos 3, which has no context path.
    pub fn is_of_console(&self) -> bool {
        self.path.starts_with("/v3/console/")
    }

    /// Whether the case needs a server with authentication enabled.
    pub(super) fn is_authenticated(&self) -> bool {
        self.tags.iter().any(|tag| tag == AUTHENTICATED)
    }

    /// Whether the request changes nothing.
    pub(super) fn is_read(&self) -> bool {
        matches!(self.method.as_str(), "GET" | "HEAD" | "OPTIONS" | "TRACE")
    }

    /// Whether repeating the request is harmless.
    pub fn may_repeat(&self, topology: Topology) -> bool {
        let poll = self.rule(topology).and_then(|rule| rule.poll).or(self.poll);
        poll.unwrap_or(self.is_read())
    }

    /// The additional rules for a cluster; none in standalone mode.
    fn rule(&self, topology: Topology) -> Option<&ClusterRule> {
        self.cluster.as_ref().filter(|_| topology == Topology::Cluster3)
    }

    /// Whether the answer is judged in this topology. Otherwise the request is only sent for the state that it leaves.
    pub fn judged(&self, topology: Topology) -> bool {
        topology == Topology::Standalone || self.cluster.is_some()
    }

    /// Id in results: `A001`, in a cluster `A001@cluster`.
    pub(crate) fn result_id(&self, topology: Topology) -> String {
        match topology.suffix() {
            "" => self.id.clone(),
            suffix => format!("{}@{suffix}", self.id),
        }
    }

    /// The deliberate difference of Tandem at `at`, the part of a result's id after the `@`.
    pub fn kept_at(&self, at: &str) -> Option<&Kept> {
        self.kept.iter().find(|kept| kept.at == at)
    }

    /// Ids of the results with a deliberate difference, each with its row in `compat/DIFFERENCES.md`.
    #[cfg(test)]
    pub(crate) fn kept_results(&self) -> impl Iterator<Item = (String, &str)> {
        self.kept.iter().map(|kept| {
            let id = if kept.at.is_empty() { self.id.clone() } else { format!("{}@{}", self.id, kept.at) };
            (id, kept.difference.as_str())
        })
    }

    /// Why a real server may still give an older answer in this topology.
    pub(crate) fn late(&self, topology: Topology) -> Option<&str> {
        self.rule(topology)?.late.as_deref()
    }

    /// Why the recorded answer of a single server is accepted as well in this topology.
    pub(crate) fn or_standalone(&self, topology: Topology) -> Option<&str> {
        self.rule(topology)?.or_standalone.as_deref()
    }

    /// Extent of the comparison in this topology.
    pub(crate) fn compare_in(&self, topology: Topology) -> Compare {
        self.rule(topology).and_then(|rule| rule.compare).unwrap_or(self.compare)
    }

    /// Why the answer was recorded again for this topology.
    #[cfg(test)]
    pub(crate) fn rerecorded_in(&self, topology: Topology) -> Option<&str> {
        match topology {
            Topology::Standalone => self.rerecorded.as_deref(),
            Topology::Cluster3 => self.cluster.as_ref()?.rerecorded.as_deref(),
        }
    }

    /// Whether the case applies to a version such as `1.4.1`.
    pub fn applies_to(&self, version: &str) -> bool {
        let number = |text: &str| -> Vec<u32> { text.split('.').map(|part| part.parse().unwrap_or(0)).collect() };
        let asked = number(version);
        number(&self.since) <= asked && self.until.as_deref().is_none_or(|until| asked < number(until))
    }

    /// Takes the area, and the first version unless the case names one, from the case's file.
    pub(super) fn inherit(&mut self, area: &str, since: &str) {
        area.clone_into(&mut self.area);
        if self.since.is_empty() {
            since.clone_into(&mut self.since);
        }
    }

    /// Takes method and path from the first request line, unless the case names them. Requests of gRPC clients have a
    /// type instead.
    pub(super) fn read_raw(&mut self) {
        let asked = self.raw.iter().find_map(|step| if let Step::Ask(text) = step { Some(text) } else { None });
        if let Some(kind) = asked.and_then(|text| text.split(' ').next()).filter(|_| self.method.is_empty()) {
            (self.method, self.path) = (client_calls::GRPC.to_owned(), kind.to_owned());
        }
        let sent = self.raw.iter().find_map(|step| if let Step::Send(text) = step { Some(text) } else { None });
        let mut words = sent.map(String::as_str).unwrap_or_default().split(' ');
        for part in [&mut self.method, &mut self.path] {
            let word = words.next().unwrap_or_default();
            if part.is_empty() {
                word.split('?').next().unwrap_or_default().clone_into(part);
            }
        }
    }

    pub(super) fn check(&self) -> Result<()> {
        ensure!(!self.id.is_empty(), "has no id");
        let between_members =
            self.shows.is_some() || self.every.is_some() || self.wire.is_some() || !self.foreign.is_empty();
        ensure!(!between_members, "uses keys that are valid only in cases between members (`cases/cluster`)");
        for kept in &self.kept {
            let known = [Topology::Standalone, Topology::Cluster3].into_iter().find(|it| it.suffix() == kept.at);
            let judged = known.is_some_and(|it| self.topology.contains(&it) && self.judged(it));
            let is_version = !is_first_generation(&self.since) && GRPC_REFERENCES.contains(&kept.at.as_str());
            ensure!(
                judged || is_version,
                "declares an intentional difference for `{}`, where the case is not compared",
                kept.at
            );
            ensure!(
                kept.between.is_empty(),
                "declares an intentional difference `between` members, which is valid only in `cases/cluster`"
            );
        }
        self.check_alone()
    }

    /// Checks the rules for cases of every kind.
    pub(super) fn check_alone(&self) -> Result<()> {
        if self.raw.is_empty() {
            ensure!(!self.method.is_empty(), "has no `method`");
            ensure!(self.path.starts_with('/'), "path `{}` does not begin with `/`", self.path);
        } else {
            let is_described = !self.params.is_empty() || self.raw_query.is_some() || self.body.is_some();
            ensure!(!is_described && self.headers.is_empty(), "has both `raw` and parts of a request");
            let pauses = self.raw.iter().filter_map(|step| if let Step::Pause(it) = step { Some(*it) } else { None });
            for pause in pauses {
                ensure!(
                    pause.is_finite() && (0.0..=60.0).contains(&pause),
                    "pauses for {pause} s, but a pause must be 0 to 60 s"
                );
            }
        }
        ensure!(self.raw_query.is_none() || self.params.is_empty(), "has both `params` and `raw_query`");
        ensure!(self.body.is_none() || !self.form, "has both `form` and `body`");
        ensure!(
            self.wait.is_finite() && (0.0..=60.0).contains(&self.wait),
            "waits for {} s, but `wait` must be 0 to 60 s",
            self.wait
        );
        let deadline = self.deadline.unwrap_or(0.0);
        ensure!(
            deadline.is_finite() && (0.0..=60.0).contains(&deadline),
            "has a deadline of {deadline} s, but `deadline` must be 0 to 60 s"
        );
        ensure!(self.unordered.is_none() || self.reason.is_some(), "is `unordered` without a `reason`");
        ensure!(
            self.compare == Compare::All || self.reason.is_some() || self.tags.iter().any(|t| t == "jvm-text"),
            "compares only the status without a `reason` or the tag `jvm-text`"
        );
        for (index, kept) in self.kept.iter().enumerate() {
            ensure!(
                kept.says_something(),
                "does not specify the response that is expected instead ({})",
                kept.difference
            );
            let twice = self.kept.iter().skip(index + 1).any(|it| it.at == kept.at);
            ensure!(!twice, "declares two intentional differences for `{}`", kept.at);
        }
        let rule = self.cluster.clone().unwrap_or_default();
        ensure!(rule.unordered.is_none() || rule.reason.is_some(), "is `unordered` in a cluster without a `reason`");
        let shows = self.hole.iter().map(|hole| &hole.shows);
        for pattern in
            self.patterns.iter().chain(shows).chain(&self.finds).chain(self.take.values()).chain(&rule.patterns)
        {
            regex::Regex::new(pattern).with_context(|| format!("has the invalid pattern `{pattern}`"))?;
        }
        Ok(())
    }
}

impl CaseSet {
    /// Reads every `.toml` file below a directory and sorts the files by their `order`.
    ///
    /// # Errors
    /// When a file cannot be read or parsed, or when two files share an `order` or two cases an id. The message names
    /// the file and, if possible, the case.
    pub fn load(dir: &Path) -> Result<Self> {
        let mut files = BTreeMap::new();
        for path in tandem_text::toml_files(dir)? {
            let file: CaseFile = read_file(&path)?;
            if let Some((_, other)) = files.insert(file.order, (file, path.clone())) {
                bail!("{} has the same order as {}", path.display(), other.display());
            }
        }
        let mut seen = BTreeSet::new();
        let mut cases = Vec::new();
        for (file, path) in files.into_values() {
            for mut case in file.cases {
                case.inherit(&file.area, &file.since);
                case.is_independent = file.independent;
                case.read_raw();
                case.check().with_context(|| format!("{}: case {}", path.display(), case.id))?;
                ensure!(
                    case.expect.is_none(),
                    "{}: case {} has `expect`, but this sequence uses recordings",
                    path.display(),
                    case.id
                );
                ensure!(seen.insert(case.id.clone()), "{}: case {} is defined twice", path.display(), case.id);
                cases.push(case);
            }
        }
        Ok(Self { cases })
    }

    /// Reads a sequence of the folder `compat`, with the exceptions of a version.
    ///
    /// # Errors
    /// As for [`Self::load`].
    pub fn load_as(compat: &Path, sequence: &str, version: &str) -> Result<Self> {
        let folder = compat.join("cases");
        let mut all = Self::load(&folder.join(sequence))?;
        if sequence == AUTH {
            all.cases.iter_mut().for_each(|case| case.tags.push(AUTHENTICATED.to_owned()));
        }
        if !is_first_generation(version) {
            let later = Later::load(&folder)?;
            all.cases.iter_mut().for_each(|case| later.adapt(case, version));
        }
        Ok(all)
    }

    /// The cases for a version and a topology, up to the last one that is judged.
    pub fn select(&self, version: &str, topology: Topology) -> Vec<&Case> {
        let applies = |case: &&Case| case.applies_to(version) && case.topology.contains(&topology);
        let mut asked: Vec<&Case> = self.cases.iter().filter(applies).collect();
        asked.truncate(asked.iter().rposition(|case| case.judged(topology)).map_or(0, |last| last + 1));
        asked
    }
}

/// Reads a file of cases.
pub(super) fn read_file<T: DeserializeOwned>(path: &Path) -> Result<T> {
    let read = || anyhow::Ok(Text::read(path)?.into_toml()?);
    let text = read().with_context(|| format!("cannot read {}", path.display()))?;
    let file = toml::from_str(&text).map_err(|error| anyhow::Error::msg(tandem_text::typos::with_hint(error)));
    file.with_context(|| format!("{} is not a valid case file", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(text: &str) -> Result<CaseSet> {
        let dir = tempfile::tempdir().expect("directory");
        std::fs::write(dir.path().join("some-area.toml"), text).expect("write");
        CaseSet::load(dir.path())
    }

    const HEAD: &str = "area = \"x\"\norder = 1\nspec = \"s\"\nsince = \"1.4.1\"\n";
    const CASE: &str = "[[case]]\nid = \"X1\"\nmethod = \"GET\"\npath = \"/p\"\n";

    #[test]
    fn keeps_order_and_takes_defaults_from_the_file() {
        let set = load(&format!("{HEAD}{CASE}params = {{ z = \"1\", a = \"2\" }}\n")).expect("cases");
        let case = &set.cases[0];
        assert_eq!(case.params.keys().collect::<Vec<_>>(), ["z", "a"]);
        assert_eq!((case.area.as_str(), case.since.as_str()), ("x", "1.4.1"));
        assert!(
            case.may_repeat(Topology::Standalone)
                && case.judged(Topology::Standalone)
                && !case.judged(Topology::Cluster3)
        );
        assert!(case.applies_to("1.4.1") && case.applies_to("1.10.0") && !case.applies_to("1.3.0"));
    }

    #[test]
    fn errors_name_file_and_case() {
        let text = |tail: &str| format!("{:#}", load(&format!("{HEAD}{CASE}{tail}")).expect_err("must fail"));
        assert!(text("nonsense = 1\n").contains("some-area.toml"));
        for tail in ["wait = -1.0\n", "unordered = \"hosts\"\n", "patterns = [\"(\"]\n", "compare = \"status\"\n"] {
            let text = text(tail);
            assert!(text.contains("some-area.toml") && text.contains("case X1"), "{text}");
        }
        let twice = text(CASE);
        assert!(twice.contains("some-area.toml: case X1 is defined twice"), "{twice}");
    }
}
