//! Writes the shell script that shows a difference at a fresh server: `curl` where it can send the same bytes, and
//! otherwise a `tandem` command.

use std::collections::HashMap;

use tandem_results::cases::{REFUSED, has_tag};
use tandem_results::{CaseResult, Level, quoted};

use super::case::Case;
use super::confined::names;
use super::needs::Needs;
use super::place::Place;
use super::play::{described, request};

/// The most requests in a script. Nobody reads more.
const REQUESTS_MAX: usize = 20;
/// The longest line of a script, in bytes.
const LINE_BYTES_MAX: usize = 1500;
/// The server of a script that is started without one.
const LOCAL_URL: &str = "http://127.0.0.1:8848";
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
    /// Whether a fresh server without settings takes these requests.
    pub(super) is_for_curl: bool,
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
            let curl = self.is_for_curl.then(|| curl_script(&steps)).flatten();
            Some(curl.unwrap_or_else(|| self.command(case)))
        };
        let differs = |result: &&CaseResult| !result.differs.is_empty() && !result.is_alike(self.level);
        let scripts: Vec<Option<String>> =
            results.iter().map(|result| Some(result).filter(differs).and_then(script)).collect();
        for (result, script) in results.iter_mut().zip(scripts) {
            result.script = script.unwrap_or_default();
        }
    }

    fn command(&self, case: &Case) -> String {
        let default = quoted(self.launched.unwrap_or(LOCAL_URL));
        let (arguments, id) = (&self.arguments, quoted(&case.id));
        format!("TARGET={default}\ntandem conform \"${{1:-$TARGET}}\" {arguments} --case {id}\n")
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
    needed.retain(|case| !(is_refused(case) && is_alike(case)));
    if names(subject).is_empty() && lacks_route(result, by_id) {
        // It is enough that the reference has something to list. A named object needs all its writes.
        let creation = needed.iter().rposition(|case| case.method == "POST" && !is_refused(case));
        return creation.and_then(|position| needed.get(position).copied()).into_iter().collect();
    }
    needed
}

/// Whether the target has served no request of this endpoint, while the reference has served this one.
fn lacks_route(result: &CaseResult, by_id: &HashMap<&str, &CaseResult>) -> bool {
    let is_unrouted =
        |result: &&CaseResult| result.observed.as_ref().is_some_and(|answer| NO_ROUTE.contains(&answer.status));
    let mut working = by_id.values().filter(|other| other.endpoint == result.endpoint && !has_tag(other, REFUSED));
    !has_tag(result, REFUSED) && working.all(is_unrouted)
}

fn curl_script(steps: &[&Case]) -> Option<String> {
    // A read may show the health of an instance at a port where only the harness listens.
    if steps.last()?.is_read() && steps.iter().any(|case| described(case).contains("{open_port}")) {
        return None;
    }
    let mut lines = vec![format!("NACOS=${{1:-{LOCAL_URL}}}")];
    let mut has_written = false;
    for case in steps {
        // Real Nacos shows a write after up to a second.
        let settling = if has_written && case.is_read() { 1.0 } else { 0.0 };
        let pause = case.wait.max(case.deadline.unwrap_or(settling)).ceil();
        lines.extend((pause > 0.0).then(|| format!("sleep {pause}")));
        lines.push(curl(case)?);
        has_written = !case.is_read();
    }
    (steps.len() <= REQUESTS_MAX).then(|| lines.join("\n") + "\n")
}

/// `None` where the request has parts that only the harness knows, or bytes that are no text.
fn curl(case: &Case) -> Option<String> {
    let is_of_harness = !case.raw.is_empty() || !case.take.is_empty() || described(case).contains("{self");
    if is_of_harness || case.is_of_console() {
        return None;
    }
    let request = request(case, &Place::usual());
    let target = String::from_utf8(request.target).ok()?;
    let mut words: Vec<String> = vec!["curl".to_owned(), "-sSig".to_owned()];
    match request.method.as_str() {
        "GET" if request.body.is_none() => {}
        "HEAD" => words.push("-I".to_owned()),
        method => words.extend(["-X".to_owned(), quoted(method)]),
    }
    // curl would send such a path in another form.
    if target.contains(['#', ' ']) || target.contains("/.") || !target.is_ascii() {
        words.extend(["\"$NACOS\" --request-target".to_owned(), quoted(&target)]);
    } else {
        words.push(format!("\"$NACOS\"{}", quoted(&target)));
    }
    for (name, value) in &request.headers {
        let header = if value.is_empty() { format!("{name};") } else { format!("{name}: {value}") };
        words.extend(["-H".to_owned(), quoted(&header)]);
    }
    if let Some(body) = request.body {
        let has_type = request.headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("content-type"));
        words.extend((!has_type).then(|| "-H Content-Type:".to_owned()));
        words.extend(["--data-raw".to_owned(), quoted(&String::from_utf8(body).ok()?)]);
    }
    let line = words.join(" ") + "; echo";
    let is_plain = line.len() <= LINE_BYTES_MAX && tandem_text::visible(&line) == line;
    is_plain.then_some(line)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn curl_gets_no_read_that_needs_a_listener_of_the_harness() {
        let case = |method: &str, query: &str| Case {
            method: method.to_owned(),
            raw_query: Some(query.to_owned()),
            ..Case::bare("X")
        };
        let (open, closed) = (case("POST", "port={open_port}"), case("POST", "port={closed_port}"));
        let read = case("GET", "serviceName=a");
        let is_for_curl = |steps: [&Case; 2]| curl_script(&steps).is_some();
        assert_eq!([[&open, &read], [&closed, &read], [&open, &closed]].map(is_for_curl), [false, true, true]);
    }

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

    #[test]
    fn a_text_of_a_case_is_one_argument_of_curl_and_never_a_command() {
        let text = "a'b\" $(touch x) `touch x` \\ ;";
        let mut case = Case { method: "POST".to_owned(), path: format!("/p{text}"), ..Case::bare("X") };
        case.body = Some(format!("@{text}"));
        case.headers.insert("A".to_owned(), text.to_owned());
        let folder = tempfile::tempdir().unwrap();
        let script = format!("curl() {{ printf '%s\\n' \"$@\"; }}\n{}", curl_script(&[&case]).unwrap());
        let output = Command::new("sh").args(["-c", &script]).current_dir(&folder).output().unwrap();
        let expected = format!(
            "-sSig\n-X\nPOST\n{LOCAL_URL}\n--request-target\n/p{text}\n-H\nA: {text}\n-H\nContent-Type:\n--data-raw\n@{text}\n\n"
        );
        assert_eq!(String::from_utf8(output.stdout).unwrap(), expected);
        assert_eq!(folder.path().read_dir().unwrap().count(), 0);
    }
}
