//! What a measuring command says, and its exit code.

use std::process::Output;

use tandem::results::experiments::load::WARMED_UP;
use tandem::results::{FaultFigure, Lane, Results};
use tandem_bench::profile::Profile;
use tandem_targets::launch;
use tokio::process::Command;

use crate::{options, results_in};

async fn run(line: &str, variables: &[(&str, &str)]) -> (Output, Results) {
    let out = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_tandem"));
    command.args(line.split(' ')).arg("--out").arg(out.path()).envs(variables.iter().copied());
    (command.kill_on_drop(true).output().await.unwrap(), results_in(out.path()))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_split_cluster_fails_the_run() {
    let single = async || launch(&"tandem".parse().unwrap(), &options()).await.unwrap();
    let (a, b) = (single().await, single().await);
    let urls = [&a, &b].map(|it| it.nodes[0].base_url()).join(",");
    let (output, results) =
        run(&format!("bench latency --push {urls} --samples 1 --rounds 1 --protocol grpc"), &[]).await;
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(results.measurements.iter().any(|it| it.experiment == "push-latency"), "the written node pushes: {said}");
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert!(said.contains("FAIL: push-latency on "), "{said}");
    assert!(said.lines().any(|it| it.starts_with("To reproduce: ") && it.contains("--protocol grpc")), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn without_java_the_first_line_says_what_to_install() {
    let server = launch(&"tandem".parse().unwrap(), &options()).await.unwrap();
    let line = format!("bench latency --push {} nacos@2.3.2 --samples 3 --reference maven", server.nodes[0].base_url());
    let (output, results) =
        run(&line, &[("PATH", "/none"), ("JAVA_HOME", "/none"), ("TANDEM_REQUIRE_REFERENCE", "0")]).await;
    let said = String::from_utf8(output.stderr).unwrap();
    assert!(said.starts_with("Nacos cannot be started on this machine: install a JDK"), "{said}");
    assert!(results.skipped.iter().any(|it| it.what == "nacos@2.3.2"), "{said}");

    let mut pushes = results.measurements.iter().filter(|it| it.experiment == "push-latency");
    let (released, headline) = (pushes.next().unwrap(), pushes.next_back().unwrap());
    assert!(released.variant.is_empty() && headline.variant["from"] == "request");
    assert!(headline.samples == 3 && headline.mean > released.mean, "{headline:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_counts_its_steps_and_the_report_has_the_name_of_a_target() {
    let server = launch(&"tandem".parse().unwrap(), &options()).await.unwrap();
    let url = server.nodes[0].base_url();
    let (output, results) = run(&format!("bench latency --push --samples 3 prod={url} tandem"), &[]).await;
    let said = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(0), "{said}");
    let steps: Vec<_> = said.lines().filter(|it| it.starts_with("step ")).collect();
    assert!(steps[0].starts_with("step 1 of 2, about ") && steps[0].ends_with(": measure prod"), "{said}");
    assert!(steps[1].starts_with("step 2 of 2") && steps.len() == 2, "{said}");
    assert_eq!(results.targets[0].target, "prod");
    assert!(results.measurements.iter().all(|it| ["prod", "tandem"].contains(&it.target.as_str())));
    assert!(!String::from_utf8(output.stdout).unwrap().contains(&url));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_scenario_without_faults_leaves_nothing_at_a_running_node() {
    let server = launch(&"tandem".parse().unwrap(), &options()).await.unwrap();
    let short = "--set load.lifetime=1s --set times.before=2s";
    let (output, results) =
        run(&format!("fault --strict closed-connections {} {short}", server.nodes[0].base_url()), &[]).await;
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stdout));
    assert!(results.faults[0].checks.iter().any(|it| it.check == "no-zombie" && it.examined > Some(0)));
    assert_eq!(server.nodes[0].client().metrics().await.unwrap().service_count, Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_fault_of_the_default_comparison_hits_the_leader_and_its_clients() {
    let [scenario] = Profile::overview().scenarios else { panic!("the comparison has one scenario") };
    let short = "--set step.1.for=2s --set times.before=2s --set times.after=1s --set times.final=1s";
    let (output, results) = run(&format!("fault {scenario} 3xtandem --loopback --auth {short}"), &[]).await;
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stdout));
    let fault = &results.faults[0];
    assert!(fault.figure(FaultFigure::CLIENTS_HIT).unwrap().max >= 5.0);
    let killed = fault.lanes.iter().find(|lane| !lane.faults.is_empty()).unwrap();
    let last_view = killed.leaders.iter().rfind(|view| view.at_ms < killed.faults[0].at_ms);
    assert_eq!(last_view.unwrap().event, Lane::LEADS);

    let node = &results.targets[0].nodes[0];
    let settings = node.settings.as_ref().unwrap();
    assert_eq!(node.storage, "embedded SQLite");
    for setting in ["nacos.core.auth.enabled=true", "nacos.core.auth.server.identity.value=***"] {
        assert!(settings.iter().any(|listed| listed == setting), "{settings:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_target_that_does_not_start_fails_the_run_with_its_cause() {
    let server = launch(&"tandem".parse().unwrap(), &options()).await.unwrap();
    let url = server.nodes[0].base_url();
    let scenario = "fault closed-connections --set load.lifetime=1s --set times.before=2s";
    let without_java = [("PATH", "/none"), ("JAVA_HOME", "/none"), ("TANDEM_REQUIRE_REFERENCE", "0")];
    let benchmark = "bench latency --push --samples 1";
    for (line, variables, cause) in [
        (format!("{scenario} {url} nacos@2.3.2 --reference maven"), &without_java[..], "did not run on nacos@2.3.2"),
        (
            format!("{benchmark} {url} tandem --property tandem.compat=7"),
            &[("TANDEM_REQUIRE_REFERENCE", "0")],
            "tandem.compat",
        ),
    ] {
        let (output, results) = run(&line, variables).await;
        let said = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(1), "{said}");
        assert!(said.lines().any(|line| line.starts_with("FAIL: ") && line.contains(cause)), "{said}");
        assert_eq!(results.skipped.iter().filter(|skipped| skipped.is_failure()).count(), 1, "{said}");
    }
}

#[test]
fn the_wide_benchmark_finds_the_entries_of_every_page_in_every_interface() {
    let command = "requests tandem/logins --kind names,search --services 1000 --duration 250ms --connections 2 --rounds 1 \
         --warm-up 250ms --strict";
    let (out, _, results) = crate::bench(&Vec::from_iter(command.split(' ')));
    let rows = Vec::from_iter(results.measurements.iter().filter(|row| row.experiment == "requests"));
    assert_eq!(rows.len(), 2 * 12);
    assert!(rows.iter().all(|row| row.errors == 0 && row.samples == 1 && row.unit == "µs"));
    assert!(rows.iter().all(|row| row.notes.iter().any(|note| note == WARMED_UP)));
    assert!(results.targets[0].authenticated);
    let page = std::fs::read_to_string(out.path().join("report.html")).unwrap();
    assert!(page.contains("a new search for services among 1000"));
}
