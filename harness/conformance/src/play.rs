//! Sends the cases of a sequence to one server, one by one.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use regex::RegexBuilder;
use tandem_client::Access;
use tandem_client::wire::{self, Limits, Request, WireError};
use tandem_targets::ports::console_of;
use tandem_targets::{Cluster, NodeKind};
use tokio::time::{Instant, sleep};

use super::answer::Answer;
use super::case::{Case, Topology};
use super::place::Place;
use super::raw::{self, Step};
use super::taken::Taken;

/// Characters that `application/x-www-form-urlencoded` does not encode. A space becomes `%20`, which every server
/// accepts.
const UNRESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// The type of a body with `form = true`, unless the case names another.
const FORM_TYPE: &str = "application/x-www-form-urlencoded";

/// The most independent cases that are under way at a server. They mostly wait.
const AT_ONCE: usize = 12;

/// Time limits of a sequence.
#[derive(Debug, Clone)]
pub struct Pace {
    /// Limits of one exchange.
    pub limits: Limits,
    /// Time in which a read must show the expected answer. Real Nacos acknowledges a write some milliseconds before its
    /// own reads show it.
    pub deadline: Duration,
    /// Pause between two attempts of a read.
    pub interval: Duration,
    /// Total time for unsuccessful reads in a sequence. Later reads get the deadline [`Pace::hurried`]. Without this
    /// limit, a server with many differences would take hours, and its instances would expire meanwhile.
    pub budget: Duration,
    /// Deadline of a read after the budget is used up.
    pub hurried: Duration,
    /// Number of consecutive requests without an answer after which the server counts as gone.
    pub patience: u32,
}

impl Pace {
    /// Limits for a single server, where writes become visible within milliseconds.
    pub fn standalone() -> Self {
        Self {
            limits: Limits::default(),
            deadline: Duration::from_secs(2),
            interval: Duration::from_millis(15),
            budget: Duration::from_secs(30),
            hurried: Duration::from_millis(250),
            patience: 3,
        }
    }

    /// Limits for a member of a cluster. In 1.4.1, a change of an ephemeral instance takes one to two seconds to reach
    /// the other members, and a failed transfer is retried after 6 s (`compat/spec/distro.md` §7.4).
    pub(crate) fn cluster() -> Self {
        Self {
            deadline: Duration::from_secs(10),
            interval: Duration::from_millis(50),
            budget: Duration::from_secs(60),
            ..Self::standalone()
        }
    }

    /// Limits for a single Tandem server, whose reads show every write at once (`compat/DIFFERENCES.md`, B1). Only cases
    /// with a deadline of their own may repeat a read.
    pub(crate) fn at_once(self) -> Self {
        Self { deadline: Duration::ZERO, hurried: Duration::ZERO, ..self }
    }

    /// Limits for a single real Nacos. 2.3.2 can show a write to a configuration one or two whole seconds late.
    pub(super) fn of_nacos(self) -> Self {
        Self { deadline: Duration::from_secs(5), ..self }
    }

    /// Limits for real Nacos of another version, with many permanent differences. Long waits for them would let the
    /// instances of the sequence expire and cause false differences.
    pub(crate) fn of_another_version(self) -> Self {
        Self { budget: self.budget / 6, ..self }
    }
}

/// State of a sequence at one server.
#[derive(Debug)]
pub(crate) struct Player<'a> {
    place: &'a Place,
    pace: &'a Pace,
    access: Arc<Access>,
    in_vain: Duration,
    failures: u32,
    gone: Option<String>,
    taken: Taken,
    /// The answers of the cases that were sent ahead, by id.
    ahead: HashMap<String, Result<Answer, WireError>>,
}

impl<'a> Player<'a> {
    /// Begins a sequence.
    pub(crate) fn new(place: &'a Place, pace: &'a Pace) -> Self {
        let access = Arc::default();
        Self {
            place,
            pace,
            access,
            in_vain: Duration::ZERO,
            failures: 0,
            gone: None,
            taken: Taken::default(),
            ahead: HashMap::new(),
        }
    }

    /// The same, with TLS and the user of a running cluster. Cases log in by themselves at the servers that the harness
    /// starts.
    pub(super) fn at(self, cluster: &Cluster) -> Self {
        let running = cluster.nodes.first().filter(|node| node.kind == NodeKind::Url);
        Self { access: running.map_or(self.access, |node| Arc::clone(&node.access)), ..self }
    }

    /// If the first of these cases is independent, sends it beside those that follow it and are independent too.
    /// [`Self::ask`] then has their answers.
    pub(super) async fn send_ahead<'c>(&mut self, coming: impl Iterator<Item = &'c Case>) {
        if !self.ahead.is_empty() || self.gone.is_some() {
            return;
        }
        let independent = coming.take_while(|case| case.is_independent);
        let filled: Vec<Case> =
            independent.map(|case| self.taken.filled(case).unwrap_or_else(|| case.clone())).collect();
        let send = async |case: Case| {
            let answer = exchange(&case, self.place, &self.access, &self.pace.limits).await;
            (case.id, answer)
        };
        let answers = futures::stream::iter(filled).map(send).buffer_unordered(AT_ONCE).collect().await;
        self.ahead = answers;
    }

    /// Sends the request of a case. A read is repeated until `expected` returns true or its deadline has passed; the
    /// last answer counts. `hopeless` marks cases with a known difference, which get the hurried deadline.
    ///
    /// # Errors
    /// A sentence that explains the missing answer.
    pub(crate) async fn ask(
        &mut self,
        case: &Case,
        topology: Topology,
        hopeless: bool,
        expected: impl Fn(&Answer) -> bool,
    ) -> Result<Answer, String> {
        if let Some(answer) = self.ahead.remove(&case.id) {
            return answer.map_err(|error| error.to_string());
        }
        if let Some(gone) = &self.gone {
            return Err(gone.clone());
        }
        if case.wait > 0.0 {
            sleep(Duration::from_secs_f64(case.wait)).await;
        }
        let filled = self.taken.filled(case);
        let case = filled.as_ref().unwrap_or(case);
        let started = Instant::now();
        let usual = if self.in_vain < self.pace.budget && !hopeless { self.pace.deadline } else { self.pace.hurried };
        let deadline = case.deadline.map_or(usual, Duration::from_secs_f64);
        loop {
            let answer = match exchange(case, self.place, &self.access, &self.pace.limits).await {
                Ok(answer) => answer,
                Err(error) => return Err(self.failed(case, &error.to_string())),
            };
            self.failures = 0;
            let is_settled = !case.may_repeat(topology) || expected(&answer);
            if is_settled || started.elapsed() + self.pace.interval >= deadline {
                if !is_settled {
                    self.in_vain += started.elapsed();
                }
                self.taken.take(case, &answer);
                return Ok(answer);
            }
            sleep(self.pace.interval).await;
        }
    }

    fn failed(&mut self, case: &Case, error: &str) -> String {
        self.failures += 1;
        if self.failures >= self.pace.patience {
            self.gone = Some(format!("not sent, because the server stopped responding at case {}: {error}", case.id));
        }
        error.to_owned()
    }
}

/// Sends the request of a case once.
///
/// # Errors
/// When there is no answer.
pub(crate) async fn exchange(
    case: &Case,
    place: &Place,
    access: &Access,
    limits: &Limits,
) -> Result<Answer, WireError> {
    let mut answer = if case.raw.is_empty() {
        let address = if case.is_of_console() { &console_of(place.asked()) } else { place.asked() };
        wire::exchange_by(address, access, request(case, place), limits).await.map(Answer::from)?
    } else {
        raw::converse(place, access, &case.raw).await?
    };
    if !case.finds.is_empty() {
        answer.body = found(&case.finds, &answer.body);
    }
    Ok(answer)
}

/// Lists for every expression whether it matches the body.
pub fn found(expressions: &[String], body: &str) -> String {
    let line = |expression: &String| {
        // Expressions are validated when the case is read.
        let holds = RegexBuilder::new(expression).multi_line(true).build().is_ok_and(|it| it.is_match(body));
        format!("{} {expression}\n", if holds { "there:" } else { "not there:" })
    };
    expressions.iter().map(line).collect()
}

/// Builds the request of a case for a server.
pub fn request(case: &Case, place: &Place) -> Request {
    let path = match case.path.strip_prefix("/nacos") {
        Some(rest) if place.context_path != "/nacos" => format!("{}{rest}", place.context_path),
        _ => case.path.clone(),
    };
    let encode = |text: &str| utf8_percent_encode(&place.fill(text), UNRESERVED).to_string();
    let pairs: Vec<_> = case.params.iter().map(|(name, value)| format!("{}={}", encode(name), encode(value))).collect();
    let pairs = pairs.join("&");
    let query = match &case.raw_query {
        Some(raw) => Some(place.fill(raw)),
        None if case.form || pairs.is_empty() => None,
        None => Some(pairs.clone()),
    };
    let target = match query {
        Some(query) => format!("{path}?{query}"),
        None => path,
    };
    let mut headers: Vec<_> = case.headers.iter().map(|(name, value)| (name.clone(), place.fill(value))).collect();
    if case.form && !headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("content-type")) {
        headers.push(("Content-Type".to_owned(), FORM_TYPE.to_owned()));
    }
    Request {
        method: case.method.clone(),
        target: target.into_bytes(),
        headers,
        body: if case.form {
            Some(pairs.into_bytes())
        } else {
            case.body.as_ref().map(|b| raw::expand(&place.fill(b)))
        },
    }
}

/// Describes the request for reports, with its placeholders.
pub(crate) fn described(case: &Case) -> String {
    if !case.raw.is_empty() {
        return case.raw.iter().map(shown).collect::<Vec<_>>().join(" ");
    }
    let pairs: Vec<_> = case.params.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let query = case.raw_query.clone().unwrap_or_else(|| pairs.join("&"));
    let mut text = format!("{} {}", case.method, case.path);
    if case.form {
        text = format!("{text} form {query}");
    } else if !query.is_empty() {
        text = format!("{text}?{query}");
    }
    for (name, value) in &case.headers {
        text = format!("{text} [{name}: {value}]");
    }
    match &case.body {
        Some(body) => format!("{text} body {body}"),
        None => text,
    }
}

/// Describes a step of raw bytes for reports.
fn shown(step: &Step) -> String {
    match step {
        Step::Send(text) => format!("{text:?}"),
        Step::Chunks(texts) => format!("[chunks] {texts:?}"),
        Step::Listen(ip) => format!("[listen on {ip}]"),
        Step::Pause(seconds) => format!("[{seconds} s]"),
        Step::Again(times) => format!("[all again {times} times]"),
        Step::Ask(text) => text.clone(),
        Step::SetUp(json) => format!("ConnectionSetupRequest {json}"),
        Step::Client(name) | Step::Silent(name) | Step::Stranger(name) => format!("{name}:"),
        Step::Token(token) => format!("[token {token}]"),
        Step::Told(kind) => format!("[wait for {kind}]"),
        other => format!("[{other:?}]").to_lowercase(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn case(toml: &str) -> Case {
        toml::from_str(&format!("id = \"X\"\n{toml}")).expect("case")
    }

    fn place() -> Place {
        let members = vec!["127.0.0.1:16000".to_owned()];
        Place { context_path: "/n".to_owned(), ..Place::of(members, [9499, 9498, 9497]) }
    }

    #[test]
    fn parameters_are_encoded_and_raw_parts_are_not() {
        let made = request(
            &case("method = \"GET\"\npath = \"/nacos/v1\"\nparams = { a = \"x y{open_port}\", b = \"服\" }"),
            &place(),
        );
        assert_eq!(String::from_utf8_lossy(&made.target), "/n/v1?a=x%20y9499&b=%E6%9C%8D");
        let made = request(&case("method = \"GET\"\npath = \"/nacos/v1\"\nraw_query = \"x=[1]#%2\""), &place());
        assert_eq!(String::from_utf8_lossy(&made.target), "/n/v1?x=[1]#%2");
        let made = request(&case("method = \"PUT\"\npath = \"/p\"\nparams = { a = \"1\" }\nform = true"), &place());
        assert_eq!((made.target.as_slice(), made.body.as_deref()), (b"/p".as_slice(), Some(b"a=1".as_slice())));
        assert_eq!(made.headers, [("Content-Type".to_owned(), FORM_TYPE.to_owned())]);
    }

    #[tokio::test]
    async fn a_server_that_is_gone_is_not_asked_for_ever() {
        let place = Place { members: vec!["127.0.0.1:1".to_owned()], ..place() };
        let pace = Pace::standalone();
        let mut player = Player::new(&place, &pace);
        let case = case("method = \"GET\"\npath = \"/\"\nwait = 0.01");
        for _ in 0..3 {
            assert!(
                player
                    .ask(&case, Topology::Standalone, false, |_| true)
                    .await
                    .expect_err("no server")
                    .starts_with("cannot connect")
            );
        }
        assert!(
            player
                .ask(&case, Topology::Standalone, false, |_| true)
                .await
                .expect_err("gone")
                .starts_with("not sent, because the server stopped")
        );
    }
}
