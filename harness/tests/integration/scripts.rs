//! Runs the scripts of Tandem's differences as a reader would: each at a fresh server that has only the stated settings.
//!
//! A script shows its difference if its last response differs from the recording in the same fields, and with the same
//! values, as in the run that wrote the script.

use std::path::Path;
use std::process::Stdio;

use futures::StreamExt as _;
use regex::Regex;
use tandem::results::{CaseResult, Field};
use tandem_client::wire::Framing;
use tandem_conformance::answer::{Answer, Origin};
use tandem_conformance::case::{Case, CaseSet, Topology, sequences_of};
use tandem_conformance::compare::{At, levels_and_fields};
use tandem_conformance::normal::Rules;
use tandem_conformance::place::Place;
use tandem_conformance::play::found;
use tandem_conformance::recording::Recordings;
use tandem_targets::server_program;
use tandem_test_support::process::{Process, ask, ports};
use tandem_test_support::wait::eventually;
use tokio::process::Command;

use crate::{options, results_in};

/// The scripts that run at the same time. They mostly sleep.
const AT_ONCE: usize = 6;

/// The beginning of a line of a script that states a setting.
const SETTING: &str = "#   ";

#[tokio::test(flavor = "multi_thread")]
async fn a_script_of_each_kind_shows_its_difference() {
    let (single_request, raw_request, with_login, of_grpc) = ("N37", "UN25.2", "a-user-listener-other-ns", "GL11");
    let scripts =
        run_scripts("2.3.2", &["--case", &[single_request, raw_request, with_login, of_grpc].join(",")]).await;
    let uses_curl = |id: &str| scripts.iter().find(|case| case.id == id).unwrap().script.contains("curl ");
    assert_eq!([single_request, raw_request, with_login, of_grpc].map(uses_curl), [true, true, true, false]);

    let (with_version, at_console) = ("V3O03", "V3UN07");
    assert_eq!(run_scripts("3.1.0", &["--case", &[with_version, at_console].join(",")]).await.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes long; .ci/nightly runs it"]
async fn every_script_shows_its_difference_from_1_4_1() {
    run_scripts("1.4.1", &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes long; .ci/nightly runs it"]
async fn every_script_shows_its_difference_from_2_3_2() {
    run_scripts("2.3.2", &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes long; .ci/nightly runs it"]
async fn every_script_shows_its_difference_from_3_1_0() {
    run_scripts("3.1.0", &[]).await;
}

/// Compares Tandem with the recordings of a version, and checks the script of each difference. Returns these differences.
async fn run_scripts(version: &str, flags: &[&str]) -> Vec<CaseResult> {
    let (server, out) = (server_program(&options()).unwrap(), tempfile::tempdir().unwrap());
    let mut conform = Command::new(env!("CARGO_BIN_EXE_tandem"));
    conform.args(["conform", "--recordings-only", "--as", version]).args(flags).arg("--out").arg(out.path());
    let done = conform.env("TANDEM_SERVER_BIN", &server).kill_on_drop(true).output().await.unwrap();
    assert!(
        done.status.success(),
        "{}{}",
        String::from_utf8_lossy(&done.stdout),
        String::from_utf8_lossy(&done.stderr)
    );
    let mut differences = results_in(out.path()).conformance.unwrap().cases;
    differences.retain(|case| !case.fields.is_empty());

    let compat = Path::new(env!("CARGO_MANIFEST_DIR")).join("compat");
    let load = |sequence: &&str| CaseSet::load_as(&compat, sequence, version).unwrap().cases;
    let cases: Vec<Case> = sequences_of(version).iter().flat_map(load).collect();
    let recordings = Recordings::load(&compat.join("recordings").join(version)).unwrap();
    let check = async |result: &CaseResult| {
        let case = cases.iter().find(|case| case.id == result.id).unwrap();
        let (fields, printed) = shown_by(&result.script, case, &recordings, &server).await;
        let is_shown = without_times(&fields).starts_with(&without_times(&result.fields));
        (!is_shown)
            .then(|| format!("{}: {fields:?}\nin place of {:?}\n{}{printed}", case.id, result.fields, result.script))
    };
    let checked: Vec<_> = futures::stream::iter(&differences).map(check).buffer_unordered(AT_ONCE).collect().await;
    let failures: Vec<String> = checked.into_iter().flatten().collect();
    let (all, with_curl) = (differences.len(), differences.iter().filter(|case| case.script.contains("curl ")).count());
    let summary = format!(
        "Nacos {version}: {} of {all} scripts show their difference; {with_curl} use curl",
        all - failures.len()
    );
    println!("{summary}");
    assert!(all > 0 && failures.is_empty(), "{}\n{summary}", failures.join("\n\n"));
    differences
}

/// The fields without the times that the text of an error has.
fn without_times(fields: &[Field]) -> Vec<Field> {
    let time = Regex::new(r"\d{4}-\d\d-\d\dT[\d:.]+").unwrap();
    let timeless =
        |field: &Field| Field { observed: time.replace_all(&field.observed, "").into_owned(), ..field.clone() };
    fields.iter().map(timeless).collect()
}

/// The differences that a script shows at a fresh server, and its output.
async fn shown_by(script: &str, case: &Case, recordings: &Recordings, server: &Path) -> (Vec<Field>, String) {
    let (folder, [port, console_port]) = (tempfile::tempdir().unwrap(), ports());
    let _running = start(server, script, &folder.path().join("home"), [port, console_port]).await;
    let programs = Path::new(env!("CARGO_BIN_EXE_tandem")).parent().unwrap();
    let mut shell = Command::new("sh");
    shell.args(["-c", script, "script"]).args([port, console_port].map(|port| format!("http://127.0.0.1:{port}")));
    shell.env("PATH", format!("{}:{}", programs.display(), std::env::var("PATH").unwrap())).env("no_proxy", "*");
    shell.env("TANDEM_CACHE", folder.path()).env("TANDEM_SERVER_BIN", server);
    let done = shell.current_dir(&folder).kill_on_drop(true).output().await.unwrap();
    let [output, errors] = [done.stdout, done.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());

    let fields = match folder.path().join("tandem-results").read_dir() {
        Ok(runs) => {
            let run = runs.flatten().map(|entry| entry.path()).find(|run| run.join("results.json").exists());
            let cases = run.and_then(|run| results_in(&run).conformance).unwrap_or_default().cases;
            cases.into_iter().flat_map(|result| result.fields).collect()
        }
        Err(_) => last_response(&output, case).map_or_else(Vec::new, |answer| {
            let recorded = recordings.get(&case.id, Topology::Standalone).unwrap();
            let place = Place { members: vec![format!("127.0.0.1:{port}")], ..recorded.place.clone() };
            let expected = At { answer: &recorded.answer, place: &recorded.place };
            levels_and_fields(expected, At { answer: &answer, place: &place }, &Rules::of(case, Topology::Standalone)).1
        }),
    };
    (fields, output + &errors)
}

/// Starts a server with the settings that a script states, and no others. Only its ports differ.
async fn start(server: &Path, script: &str, home: &Path, [port, console_port]: [u16; 2]) -> Process {
    let stated: Vec<&str> = script.lines().filter_map(|line| line.strip_prefix(SETTING)).collect();
    std::fs::create_dir_all(home.join("conf")).unwrap();
    std::fs::write(home.join("conf/application.properties"), stated.join("\n")).unwrap();
    let mut command = std::process::Command::new(server);
    command.arg(format!("-Dnacos.console.port={console_port}")).arg("--home").arg(home);
    command.args(["--port", &port.to_string(), "--ip", "127.0.0.1", "--address", "127.0.0.1", "--mode", "standalone"]);
    let running = Process(command.stdout(Stdio::null()).spawn().unwrap());
    let is_ready = |path: &str| ask(port, &format!("GET {path}")).is_some_and(|(status, _)| status == 200);
    let paths = ["/nacos/v1/console/health/readiness", "/nacos/v3/admin/core/state/readiness"];
    eventually(format!("a server with {stated:?}"), async || paths.into_iter().any(is_ready)).await;
    running
}

/// The last response in the output of `curl -i`, in the form in which the harness compares it.
fn last_response(output: &str, case: &Case) -> Option<Answer> {
    let start = output.rfind("\nHTTP/1.").map_or(0, |position| position + 1);
    let response = output.get(start..)?.strip_suffix('\n')?;
    let (head, body) = response.split_once("\r\n\r\n")?;
    let body = match (case.raw.is_empty(), case.finds.is_empty()) {
        (true, true) => body.to_owned(),
        (true, false) => found(&case.finds, body),
        (false, _) => response.replace("\r\n", "\n"),
    };
    Some(Answer {
        status: head.split(' ').nth(1)?.parse().ok()?,
        reason_phrase: false,
        content_type: None,
        connection: None,
        framing: Framing::Length,
        headers: [].into(),
        body,
        origin: Origin::Live,
    })
}
