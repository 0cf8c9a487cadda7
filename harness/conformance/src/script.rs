//! Writes the shell script that shows a difference at a fresh server: `curl` where it can send the same request, and
//! otherwise a `tandem` command. A script begins with the settings that the server needs.

mod curl;
mod settings;

use std::collections::HashMap;

use tandem_results::cases::{REFUSED, has_tag};
use tandem_results::harm::Effect;
use tandem_results::{CaseResult, Level, quoted};

pub(super) use self::settings::Settings;
use super::case::Case;
use super::confined::names;
use super::needs::Needs;
use super::play::described;
use super::raw::Step;

/// The most requests in a script that `tandem conform` can replace. Nobody reads more.
const REQUESTS_MAX: usize = 20;
/// The server of a script that is started without one.
const LOCAL_URL: &str = "http://127.0.0.1:8848";
/// The port of the console of Nacos 3 in a script.
const CONSOLE_PORT: u16 = 8080;
/// The statuses of a server that has no such route.
const NO_ROUTE: [u32; 3] = [404, 405, 501];

/// How the differences of one target are shown again.
#[derive(Debug)]
pub(super) struct Scripts<'a> {
    /// The cases in the order of their requests.
    pub(super) sequence: &'a [&'a Case],
    /// The target, unless it is a running server.
    pub(super) launched: Option<&'a str>,
    /// The arguments of `tandem conform` that stand between the target and `--case`.
    pub(super) arguments: String,
    /// The settings with which the harness has started the target.
    pub(super) settings: Settings,
    /// Whether the requests go to a single server, and have their credentials themselves.
    pub(super) is_for_curl: bool,
    /// Whether the harness has logged in at a running server.
    pub(super) has_user: bool,
    /// The differences that count.
    pub(super) level: Level,
}

impl Scripts<'_> {
    /// Gives a script to each result of the target that differs.
    pub(super) fn add_to(&self, results: &mut [CaseResult]) {
        let needs = Needs::among(self.sequence);
        let by_id: HashMap<&str, &CaseResult> = results.iter().map(|result| (result.case_id(), result)).collect();
        let script = |result: &CaseResult| {
            let case = self.sequence.iter().find(|case| case.id == result.case_id())?;
            let mut steps = narrowed(needs.of(&case.id), (case, result), &by_id);
            steps.push(case);
            Some(self.script(case, &steps))
        };
        let differs = |result: &&CaseResult| !result.differs.is_empty() && !result.is_alike(self.level);
        let scripts: Vec<Option<String>> =
            results.iter().map(|result| Some(result).filter(differs).and_then(script)).collect();
        for (result, script) in results.iter_mut().zip(scripts) {
            result.script = script.unwrap_or_default();
        }
    }

    /// The script of a case, which is the last of the steps.
    fn script(&self, case: &Case, steps: &[&Case]) -> String {
        let has_console = steps.iter().any(|step| step.is_of_console());
        // The harness sends these cases only to a server that it starts itself.
        let needs_own_server = has_console || case.is_authenticated() || case.raw.contains(&Step::Tls);
        let is_readable = steps.len() <= REQUESTS_MAX || needs_own_server;
        if let Some(requests) = curl::script(steps).filter(|_| self.is_for_curl && is_readable) {
            return self.settings.comment(has_console) + &requests;
        }
        let arguments = format!("{} --case {}", self.arguments, quoted(&case.id));
        if let Some(target) = self.launched.filter(|_| needs_own_server) {
            let remark =
                "# This script takes no URL: the harness starts a server with the settings that the case needs.";
            return format!("{remark}\ntandem conform {} {arguments}\n", quoted(target));
        }
        let mut script = self.settings.comment(false);
        if self.has_user {
            script.push_str("# The server needs authentication. Give its URL as http://USER:PASSWORD@HOST:PORT.\n");
        }
        let default = quoted(self.launched.unwrap_or(LOCAL_URL));
        script + &format!("TARGET={default}\ntandem conform \"${{1:-$TARGET}}\" {arguments}\n")
    }
}

/// Leaves out the needed cases that this run shows to be without effect on the difference.
fn narrowed<'a>(
    mut needed: Vec<&'a Case>,
    (subject, result): (&Case, &CaseResult),
    by_id: &HashMap<&str, &CaseResult>,
) -> Vec<&'a Case> {
    let is_refused = |case: &Case| by_id.get(case.id.as_str()).is_some_and(|result| has_tag(result, REFUSED));
    let is_alike = |case: &Case| by_id.get(case.id.as_str()).is_some_and(|result| result.is_alike(Level::Meaning));
    // The other requests of a refused conversation may have an effect.
    needed.retain(|case| !(is_refused(case) && is_alike(case) && case.raw.len() <= 2));
    if names(subject).is_empty() && lacks_route(result, by_id) {
        // It is enough that the reference has something to list. A named object needs all its writes.
        let creation = needed.iter().rposition(|case| case.method == "POST" && !is_refused(case));
        return creation.and_then(|position| needed.get(position).copied()).into_iter().collect();
    }
    if is_retired_list(subject, result) {
        needed.clear();
    }
    needed
}

/// Whether the case reads no single object, uses no earlier response, and is switched off at the target only. The
/// reference also serves such a list when it is empty.
fn is_retired_list(subject: &Case, result: &CaseResult) -> bool {
    let is_search = subject.params.contains_key("search");
    let is_list = is_search || names(subject).is_empty() && !subject.params.contains_key("serviceName");
    let is_gone = result.observed.as_ref().is_some_and(|answer| answer.status == 410);
    let stands_alone = subject.is_read() && !described(subject).contains('{');
    is_list && is_gone && stands_alone && Effect::of(result, Level::Meaning) == Some(Effect::Fails)
}

/// Whether the target has served no request of this endpoint, while the reference has served this one.
fn lacks_route(result: &CaseResult, by_id: &HashMap<&str, &CaseResult>) -> bool {
    let is_unrouted =
        |result: &&CaseResult| result.observed.as_ref().is_some_and(|answer| NO_ROUTE.contains(&answer.status));
    let mut working = by_id.values().filter(|other| other.endpoint == result.endpoint && !has_tag(other, REFUSED));
    !has_tag(result, REFUSED) && working.all(is_unrouted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn at_a_server_without_the_route_a_named_object_keeps_all_its_writes() {
        let case = |id: &str, method: &str, query: &str| Case {
            method: method.to_owned(),
            raw_query: Some(query.to_owned()),
            ..Case::bare(id)
        };
        let writes = [case("plain", "POST", "dataId=a"), case("tagged", "POST", "dataId=a&tag=t")];
        let count = |query: &str| {
            let read = case("read", "GET", query);
            narrowed(Vec::from_iter(&writes), (&read, &CaseResult::default()), &HashMap::new()).len()
        };
        assert_eq!(["dataId=a", "pageNo=1"].map(count), [2, 1]);
    }
}
