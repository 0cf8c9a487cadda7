//! The target grammar, as written on the command line.
//!
//! ```text
//! target  = [ NAME "=" ] group { "+" group } [ "/" ( "grpc" | "v1" | "v2" | "v3" ) ] [ "/tuned" ] [ "/logins" ] [ "/database" ]
//! group   = [ N "x" ] kind
//! kind    = "tandem" [ "@" COMMIT ] | "nacos" [ "@" VERSION ] | "docker:" IMAGE | "rnacos" [ "@" VERSION ]
//!         | [ "url:" ] URL{","URL}
//! ```
//! A URL or an image takes no suffix, because a slash is part of it. A URL may name its gRPC port: `?grpc=PORT`.
//!
//! A [`TargetSpec`] says only what was written; whether this machine can start it is the launcher's business.

use std::fmt;
use std::str::FromStr;

use http::Uri;
use http::uri::Authority;
use tandem_client::Protocol;
use tandem_results::TUNED;
use tandem_text::typos;
use thiserror::Error;

use super::reference::DEFAULT_VERSION;

/// Most nodes of one group: more would not fit a machine, and a typing slip must not start a thousand servers.
pub(crate) const GROUP_NODES_MAX: usize = 64;

/// Most characters of a name.
const NAME_CHARS_MAX: usize = 40;

/// The suffixes that name a protocol.
const PROTOCOLS: [(&str, Protocol); 4] =
    [("grpc", Protocol::Grpc), ("v1", Protocol::V1), ("v2", Protocol::V2), ("v3", Protocol::V3)];

/// The suffixes for authentication, and for a database server.
const LOGINS: &str = "logins";
const DATABASE: &str = "database";

/// A cluster to measure, as written on the command line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TargetSpec {
    /// The groups in the order written; never empty.
    pub groups: Vec<Group>,
    /// The protocol of its clients; `None` for that of the run.
    pub protocol: Option<Protocol>,
    /// Whether real Nacos runs without its delays of replication and push.
    pub is_tuned: bool,
    /// Whether it has authentication, whatever the other targets of its run have.
    pub has_logins: bool,
    /// The same for a database server.
    pub has_database: bool,
    /// What reports call it. It is no part of the target as text.
    pub name: Option<String>,
}

/// Some equal nodes of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group {
    /// How many, at least one; always one for `url:`.
    pub count: usize,
    /// The kind of its nodes.
    pub kind: Kind,
}

/// The kind of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind {
    /// This project's own server.
    Tandem,
    /// This project's server as of a former commit.
    Former(Commit),
    /// Real Nacos of a version. A scenario may leave it to the cluster; a stored target without one has 1.4.1.
    Nacos(Option<String>),
    /// A container of an image, `name[:tag]`.
    Docker(String),
    /// The other Nacos server in Rust, of a version or the launcher's default.
    Rnacos(Option<String>),
    /// Servers that the harness does not start; together one cluster.
    Url(Vec<String>),
}

/// A commit id or its beginning: 7 to 40 hexadecimal digits, so git can never take it for an option or a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Commit(String);

/// Why a target could not be read; every variant prints as one sentence.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum SpecError {
    /// Nothing between two `+`, or nothing at all.
    #[error("target {0:?} has an empty group; write for example `3xtandem` or `2xnacos+tandem`")]
    EmptyGroup(String),
    /// Not one of the kinds of the grammar.
    #[error(
        "{0:?} is not a kind of target; the kinds are tandem[@COMMIT], nacos[@VERSION], docker:IMAGE, \
         rnacos[@VERSION], http://HOST:PORT{hint}",
        hint = nearest_kind(.0)
    )]
    UnknownKind(String),
    /// A count of nought, or too large.
    #[error("{0:?} specifies {1} nodes, but a group must have 1 to {GROUP_NODES_MAX}")]
    Count(String, String),
    /// A count before `url:`.
    #[error("{0:?} puts a count before a URL; list the URLs instead: http://a:8848,http://b:8848")]
    CountedUrl(String),
    /// `@` without a version, or one with characters that no version has.
    #[error("{0:?} has no valid version after the @; write for example nacos@1.4.1")]
    Version(String),
    /// Something else than a commit id after `tandem@`.
    #[error("{0:?} is not a commit ID of 7 to 40 hexadecimal digits; write for example tandem@fcccfc17")]
    Commit(String),
    /// `docker:` without an image, or one with characters that no image reference has.
    #[error("{0:?} has no valid image name; write for example docker:nacos/nacos-server:1.4.1")]
    Image(String),
    /// Not an `http[s]://host[:port][/path]`.
    #[error("{0:?} is not a URL of the form http://host:port or https://host:port, which may end with ?grpc=PORT")]
    Url(String),
    /// Something after a `/` that is no suffix, or that does not fit the nodes.
    #[error(
        "{0:?} has an invalid suffix; every target accepts /grpc, /v1, /v2, /v3 and /logins, every target except \
         r-nacos accepts /database, and Nacos accepts /tuned"
    )]
    Suffix(String),
    /// Something before a `=` that is no name.
    #[error(
        "{0:?} is not a valid name; use 1 to {NAME_CHARS_MAX} letters, digits, spaces, dots, hyphens or underscores"
    )]
    Name(String),
    /// A name for what may be a reference, or the name of a kind for something else.
    #[error(
        "{0:?} would hide a server in the report; a single Nacos node cannot be given a name, and a name cannot be a \
         kind of target"
    )]
    Misleading(String),
    /// A protocol that the nodes do not serve.
    #[error("{0:?} contains Nacos 1.x, which supports only HTTP v1")]
    Protocol(String),
}

/// The kind that was most likely meant, with whatever stood behind the wrong one.
fn nearest_kind(text: &str) -> String {
    let at = text.find(['@', ':']).unwrap_or(text.len());
    let (word, rest) = text.split_at(at);
    let kind = word.trim_start_matches(|it: char| it.is_ascii_digit());
    let count = word.strip_suffix(kind).filter(|it| !it.is_empty());
    if let (Some(count), true) = (count, ["tandem", "nacos", "rnacos"].contains(&kind)) {
        return format!("; did you mean \"{count}x{kind}{rest}\"?");
    }
    match typos::nearest(word, ["tandem", "nacos", "docker", "rnacos", "url"]) {
        Some(kind) => format!("; did you mean \"{kind}{rest}\"?"),
        None => String::new(),
    }
}

impl TargetSpec {
    /// A cluster of nodes of one kind.
    pub fn of(count: usize, kind: Kind) -> Self {
        Self::of_groups(vec![Group { count, kind }])
    }

    /// Reads a target of a command line, where `nacos` is of [`DEFAULT_VERSION`]. The result names every version.
    pub fn of_user(text: &str) -> Result<Self, SpecError> {
        // The query of a URL has an equals sign too.
        let named = text.split_once('=').filter(|(name, _)| !name.contains(['?', '/']));
        let mut spec: Self = named.map_or(text, |(_, target)| target).parse()?;
        if let Some((name, _)) = named {
            spec.name = Some(parse_name(name.trim())?);
            if spec.is_all_nacos() && spec.node_count() == 1 || name.parse::<Self>().is_ok() {
                return Err(SpecError::Misleading(text.to_owned()));
            }
        }
        for group in &mut spec.groups {
            if let Kind::Nacos(version) = &mut group.kind {
                version.get_or_insert_with(|| DEFAULT_VERSION.to_owned());
            }
        }
        if spec.protocol.is_some_and(|it| it != Protocol::V1) && spec.node_kinds().any(Kind::is_nacos_1) {
            return Err(SpecError::Protocol(text.to_owned()));
        }
        Ok(spec)
    }

    /// What reports call it.
    pub fn shown(&self) -> String {
        self.name.clone().unwrap_or_else(|| self.to_string())
    }

    /// A cluster of these groups.
    pub fn of_groups(groups: Vec<Group>) -> Self {
        Self { groups, protocol: None, is_tuned: false, has_logins: false, has_database: false, name: None }
    }

    /// Number of nodes of the whole cluster.
    pub fn node_count(&self) -> usize {
        self.groups.iter().map(|group| group.nodes()).sum()
    }

    /// The kind of each node, in node order; the kind of every node of a `url:` group is that group's.
    pub fn node_kinds(&self) -> impl Iterator<Item = &Kind> {
        self.groups.iter().flat_map(|group| std::iter::repeat_n(&group.kind, group.nodes()))
    }

    /// The URLs of a cluster that runs already.
    pub fn urls(&self) -> Option<&[String]> {
        match self.groups.as_slice() {
            [Group { kind: Kind::Url(urls), .. }] => Some(urls),
            _ => None,
        }
    }

    /// Whether every node is this project's own.
    pub fn is_all_tandem(&self) -> bool {
        self.groups.iter().all(|group| matches!(group.kind, Kind::Tandem | Kind::Former(_)))
    }

    /// Whether every node can be started as a process of this machine.
    pub fn is_of_processes(&self) -> bool {
        self.node_kinds().all(|kind| matches!(kind, Kind::Tandem | Kind::Former(_) | Kind::Nacos(_) | Kind::Rnacos(_)))
    }

    /// Checks that the servers can be members of one cluster.
    ///
    /// # Errors
    /// When they cannot; the message is the reason.
    pub fn check_members(&self) -> Result<(), String> {
        let (apart, official): (Vec<_>, Vec<_>) = self.node_kinds().partition(|kind| matches!(kind, Kind::Rnacos(_)));
        match (apart.first(), official.first()) {
            (Some(apart), Some(official)) => Err(format!(
                "{apart} cannot form a cluster with {official}, because its members use a different protocol"
            )),
            _ => Ok(()),
        }
    }

    /// Whether every node is real Nacos started by us as a process.
    pub fn is_all_nacos(&self) -> bool {
        self.groups.iter().all(|group| matches!(group.kind, Kind::Nacos(_)))
    }

    /// Whether any node is real Nacos that the harness starts.
    pub fn has_nacos(&self) -> bool {
        self.node_kinds().any(|kind| matches!(kind, Kind::Nacos(_)))
    }

    /// Whether its nodes are r-nacos.
    pub fn has_rnacos(&self) -> bool {
        self.node_kinds().any(|kind| matches!(kind, Kind::Rnacos(_)))
    }

    /// The first nodes that are real Nacos 2.x or 3.x, if any.
    pub fn later_nacos(&self) -> Option<&Kind> {
        self.node_kinds().find(|kind| matches!(kind, Kind::Nacos(_)) && !kind.is_nacos_1())
    }
}

/// Whether a version of Nacos is before 2.0.
pub fn is_first_generation(version: &str) -> bool {
    version.starts_with("1.")
}

impl Kind {
    /// Whether this is real Nacos before 2.0.
    pub fn is_nacos_1(&self) -> bool {
        matches!(self, Self::Nacos(version) if version.as_deref().is_none_or(is_first_generation))
    }
}

impl Group {
    fn nodes(&self) -> usize {
        match &self.kind {
            Kind::Url(urls) => urls.len(),
            _ => self.count,
        }
    }
}

// === impl FromStr ===

impl FromStr for TargetSpec {
    type Err = SpecError;

    fn from_str(text: &str) -> Result<Self, SpecError> {
        let text = text.trim();
        let (nodes, suffixes) = text.split_at(text.find('/').filter(|_| !text.contains(':')).unwrap_or(text.len()));
        let groups = nodes
            .split('+')
            .map(|group| match group.trim() {
                "" => Err(SpecError::EmptyGroup(text.to_owned())),
                group => group.parse(),
            })
            .collect::<Result<Vec<Group>, _>>()?;
        let mut spec = Self::of_groups(groups);
        for suffix in suffixes.split('/').skip(1) {
            match PROTOCOLS.iter().find(|it| it.0 == suffix) {
                Some((_, protocol)) if spec.protocol.is_none() => spec.protocol = Some(*protocol),
                None if suffix == TUNED && spec.is_all_nacos() => spec.is_tuned = true,
                None if suffix == LOGINS => spec.has_logins = true,
                None if suffix == DATABASE && !spec.has_rnacos() => spec.has_database = true,
                _ => return Err(SpecError::Suffix(text.to_owned())),
            }
        }
        Ok(spec)
    }
}

impl FromStr for Group {
    type Err = SpecError;

    fn from_str(text: &str) -> Result<Self, SpecError> {
        let (count, kind) = match split_count(text) {
            Some((digits, kind)) => (Some(parse_count(text, digits)?), kind),
            None => (None, text),
        };
        let kind: Kind = kind.parse()?;
        if count.is_some() && matches!(kind, Kind::Url(_)) {
            return Err(SpecError::CountedUrl(text.to_owned()));
        }
        Ok(Self { count: count.unwrap_or(1), kind })
    }
}

/// `3xnacos` → `("3", "nacos")`; nothing when the text does not begin with digits and an `x`.
fn split_count(text: &str) -> Option<(&str, &str)> {
    let (digits, kind) = text.split_once('x')?;
    (!digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit())).then_some((digits, kind))
}

fn parse_count(text: &str, digits: &str) -> Result<usize, SpecError> {
    match digits.parse::<usize>() {
        Ok(count) if (1..=GROUP_NODES_MAX).contains(&count) => Ok(count),
        _ => Err(SpecError::Count(text.to_owned(), digits.to_owned())),
    }
}

impl FromStr for Kind {
    type Err = SpecError;

    fn from_str(text: &str) -> Result<Self, SpecError> {
        if let Some(image) = text.strip_prefix("docker:") {
            return parse_image(text, image).map(Self::Docker);
        }
        if let Some(urls) = text.strip_prefix("url:").or(text.contains("://").then_some(text)) {
            return urls.split(',').map(parse_url).collect::<Result<_, _>>().map(Self::Url);
        }
        if text.split(',').all(is_host_and_port) {
            return text
                .split(',')
                .map(|it| parse_url(&format!("http://{it}")))
                .collect::<Result<_, _>>()
                .map(Self::Url);
        }
        let (name, version) = match text.split_once('@') {
            Some((name, version)) => (name, Some(version)),
            None => (text, None),
        };
        match (name, version) {
            ("tandem", None) => Ok(Self::Tandem),
            ("tandem", Some(commit)) => commit.parse().map(Self::Former),
            ("nacos", version) => parse_version(text, version).map(Self::Nacos),
            ("rnacos", version) => parse_version(text, version).map(Self::Rnacos),
            _ => Err(SpecError::UnknownKind(text.to_owned())),
        }
    }
}

impl FromStr for Commit {
    type Err = SpecError;

    fn from_str(text: &str) -> Result<Self, SpecError> {
        let is_id = (7..=40).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        if is_id { Ok(Self(text.to_ascii_lowercase())) } else { Err(SpecError::Commit(text.to_owned())) }
    }
}

fn parse_name(text: &str) -> Result<String, SpecError> {
    let is_name = (1..=NAME_CHARS_MAX).contains(&text.chars().count())
        && text.chars().all(|letter| letter.is_alphanumeric() || " .-_".contains(letter));
    if is_name { Ok(text.to_owned()) } else { Err(SpecError::Name(text.to_owned())) }
}

/// The form in which clients of Nacos name a server.
fn is_host_and_port(text: &str) -> bool {
    !text.contains('@') && text.parse::<Authority>().is_ok_and(|it| it.port().is_some())
}

fn parse_version(text: &str, version: Option<&str>) -> Result<Option<String>, SpecError> {
    match version {
        None => Ok(None),
        Some(version) if is_word(version, b".-_") => Ok(Some(version.to_owned())),
        Some(_) => Err(SpecError::Version(text.to_owned())),
    }
}

fn parse_image(text: &str, image: &str) -> Result<String, SpecError> {
    if is_word(image, b".-_/:@") { Ok(image.to_owned()) } else { Err(SpecError::Image(text.to_owned())) }
}

/// Letters, digits and the marks named, not beginning with a mark.
fn is_word(text: &str, marks: &[u8]) -> bool {
    text.bytes().next().is_some_and(|byte| byte.is_ascii_alphanumeric())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || marks.contains(&byte))
}

/// The port in the query `grpc=PORT` of a node's URL.
pub(super) fn grpc_port(uri: &Uri) -> Option<u16> {
    uri.query()?.strip_prefix("grpc=")?.parse().ok().filter(|port| *port != 0)
}

fn parse_url(text: &str) -> Result<String, SpecError> {
    let wrong = || SpecError::Url(text.to_owned());
    let uri: Uri = text.parse().map_err(|_| wrong())?;
    let host = uri.host().unwrap_or_default();
    if !matches!(uri.scheme_str(), Some("http" | "https"))
        || host.is_empty()
        || uri.query().is_some() && grpc_port(&uri).is_none()
    {
        return Err(wrong());
    }
    // `http::Uri` takes any digits for a port and remembers none when they do not fit.
    let named_port = uri.authority().is_some_and(|authority| authority.as_str().len() > host.len());
    if named_port && uri.port_u16().is_none_or(|port| port == 0) {
        return Err(wrong());
    }
    Ok(text.to_owned())
}

// === impl Display ===

impl fmt::Display for TargetSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, group) in self.groups.iter().enumerate() {
            if i > 0 {
                f.write_str("+")?;
            }
            group.fmt(f)?;
        }
        let protocol = PROTOCOLS.iter().find(|it| Some(it.1) == self.protocol).map(|it| it.0);
        let choices = [(self.is_tuned, TUNED), (self.has_logins, LOGINS), (self.has_database, DATABASE)];
        let chosen = choices.into_iter().filter_map(|(is_chosen, suffix)| is_chosen.then_some(suffix));
        protocol.into_iter().chain(chosen).try_for_each(|it| write!(f, "/{it}"))
    }
}

impl fmt::Display for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.count > 1 {
            write!(f, "{}x", self.count)?;
        }
        self.kind.fmt(f)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tandem => f.write_str("tandem"),
            Self::Former(commit) => write!(f, "tandem@{commit}"),
            Self::Nacos(None) => f.write_str("nacos"),
            Self::Nacos(Some(version)) => write!(f, "nacos@{version}"),
            Self::Docker(image) => write!(f, "docker:{image}"),
            Self::Rnacos(None) => f.write_str("rnacos"),
            Self::Rnacos(Some(version)) => write!(f, "rnacos@{version}"),
            Self::Url(urls) => f.write_str(&urls.join(",")),
        }
    }
}

impl fmt::Display for Commit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn parse(text: &str) -> Result<TargetSpec, SpecError> {
        text.parse()
    }

    #[test]
    fn a_target_takes_a_name() {
        let named = TargetSpec::of_user("生产 1=http://a:8848?grpc=9").unwrap();
        assert_eq!((named.shown(), named.to_string()), ("生产 1".to_owned(), "http://a:8848?grpc=9".to_owned()));
        assert_eq!(TargetSpec::of_user("http://a:8848?grpc=9").unwrap().name, None);
        for text in ["=tandem", "<b>=tandem", "old=nacos@2.3.2", "3xnacos=3xtandem"] {
            assert!(TargetSpec::of_user(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_slip_in_the_kind_names_the_nearest() {
        for (wrong, right) in [
            ("tandm", "tandem"),
            ("3xnacoss@1.4.1", "nacos@1.4.1"),
            ("dokcer:a/b:1", "docker:a/b:1"),
            ("3tandem", "3xtandem"),
        ] {
            let error = wrong.parse::<TargetSpec>().unwrap_err().to_string();
            assert!(error.ends_with(&format!("; did you mean \"{right}\"?")), "{error}");
        }
        assert!(!"eureka".parse::<TargetSpec>().unwrap_err().to_string().contains("did you mean"));
    }

    #[test]
    fn reads_the_examples_of_the_design() {
        for (text, nodes) in [
            ("tandem", 1),
            ("3xtandem", 3),
            ("2xtandem@1f58d26+tandem", 3),
            ("3xnacos@1.4.1", 3),
            ("2xnacos+tandem", 3),
            ("docker:nacos/nacos-server:1.4.1", 1),
            ("3xdocker:localhost:5000/nacos/nacos-server:v1.4.3", 3),
            ("rnacos@0.6.1", 1),
            ("http://10.0.0.1:8848", 1),
            ("http://10.0.0.1:8848/nacos,http://10.0.0.2:8848/nacos", 2),
        ] {
            let spec = parse(text).unwrap_or_else(|error| panic!("{text}: {error}"));
            assert_eq!(spec.node_count(), nodes, "{text}");
            assert_eq!(spec.to_string(), text);
        }
        assert_eq!(parse("url:http://10.0.0.1:8848"), parse("http://10.0.0.1:8848"));
        let mixed = parse("2xnacos@1.4.1+tandem").unwrap();
        let kinds: Vec<_> = mixed.node_kinds().cloned().collect();
        let nacos = Kind::Nacos(Some("1.4.1".into()));
        assert_eq!(kinds, [nacos.clone(), nacos, Kind::Tandem]);
        assert!(!mixed.is_all_tandem() && !mixed.is_all_nacos());
    }

    #[test]
    fn an_error_names_what_was_wrong() {
        for (text, expected) in [
            ("", SpecError::EmptyGroup(String::new())),
            ("tandem+", SpecError::EmptyGroup("tandem+".into())),
            ("eureka", SpecError::UnknownKind("eureka".into())),
            ("tandem@1", SpecError::Commit("1".into())),
            ("tandem@--output=x", SpecError::Commit("--output=x".into())),
            ("tandem@../1f58d26", SpecError::Commit("..".into())),
            ("0xtandem", SpecError::Count("0xtandem".into(), "0".into())),
            ("65xtandem", SpecError::Count("65xtandem".into(), "65".into())),
            ("99999999999999999999xnacos", {
                SpecError::Count("99999999999999999999xnacos".into(), "99999999999999999999".into())
            }),
            ("nacos@", SpecError::Version("nacos@".into())),
            ("nacos@../x", SpecError::Version("nacos@..".into())),
            ("docker:", SpecError::Image("docker:".into())),
            ("docker:a b", SpecError::Image("docker:a b".into())),
            ("url:", SpecError::Url(String::new())),
            ("url:ftp://a:1", SpecError::Url("ftp://a:1".into())),
            ("url:http://a:99999", SpecError::Url("http://a:99999".into())),
            ("2xurl:http://a:1", SpecError::CountedUrl("2xurl:http://a:1".into())),
        ] {
            assert_eq!(parse(text), Err(expected.clone()), "{text}");
            assert!(!expected.to_string().contains('\n'));
        }
    }

    fn any_kind() -> impl Strategy<Value = Kind> {
        let version = || proptest::option::of("[0-9]{1,2}(\\.[0-9]{1,2}){0,3}(-[a-z]{1,5})?");
        prop_oneof![
            Just(Kind::Tandem),
            "[0-9a-f]{7,40}".prop_map(|id| Kind::Former(Commit(id))),
            version().prop_map(Kind::Nacos),
            version().prop_map(Kind::Rnacos),
            "[a-z][a-z0-9]{0,8}(/[a-z][a-z0-9-]{0,8}){0,2}(:v?[0-9.]{1,6})?".prop_map(Kind::Docker),
            proptest::collection::vec("http://[a-z][a-z0-9.]{0,8}(:[1-9][0-9]{0,3})?(/[a-z]{1,6})?", 1..4)
                .prop_map(Kind::Url),
        ]
    }

    #[test]
    fn suffixes_name_a_protocol_and_tuned_timers() {
        let spec = parse("3xnacos@2.3.2/tuned/grpc").unwrap();
        assert_eq!((spec.protocol, spec.is_tuned, spec.node_count()), (Some(Protocol::Grpc), true, 3));
        assert_eq!(spec.to_string(), "3xnacos@2.3.2/grpc/tuned");
        assert_eq!(parse("tandem/database/logins").unwrap().to_string(), "tandem/logins/database");
        for text in
            ["rnacos/database", "tandem/", "tandem/grcp", "tandem/tuned", "2xnacos+tandem/tuned", "tandem/v1/grpc"]
        {
            assert_eq!(parse(text), Err(SpecError::Suffix(text.to_owned())));
        }
        assert!(matches!(TargetSpec::of_user("3xnacos@1.4.1/grpc"), Err(SpecError::Protocol(_))));
        assert_eq!(TargetSpec::of_user("2xnacos+tandem/grpc").unwrap().to_string(), "2xnacos@2.3.2+tandem/grpc");
        for text in ["http://host:8848/grpc", "docker:team/tuned"] {
            assert_eq!(
                parse(text).map(|it| (it.protocol, it.is_tuned, it.to_string())),
                Ok((None, false, text.into()))
            );
        }
    }

    proptest! {
        #[test]
        fn what_is_printed_reads_back(groups in proptest::collection::vec((1..=GROUP_NODES_MAX, any_kind()), 1..5)) {
            let groups = groups
                .into_iter()
                .map(|(count, kind)| Group { count: if matches!(kind, Kind::Url(_)) { 1 } else { count }, kind })
                .collect();
            let spec = TargetSpec::of_groups(groups);
            prop_assert_eq!(parse(&spec.to_string()), Ok(spec));
        }

        #[test]
        fn no_text_panics_and_what_reads_prints_back(text in "([0-9]{0,3}x?)?(tandem|nacos|docker:|url:|http://)?\\PC{0,20}") {
            if let Ok(spec) = parse(&text) {
                prop_assert_eq!(parse(&spec.to_string()), Ok(spec));
            }
        }
    }
}
