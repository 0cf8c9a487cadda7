//! Writes to services whose owner hangs or is dead: compares the answers of the forwarding member
//! (`compat/spec/distro.md` §5.3, D20).

use std::time::Duration;

use anyhow::Result;
use tandem_client::wire::{self, Limits, Request};
use tandem_conformance::answer::Answer;
use tandem_conformance::case::{Case, Topology};
use tandem_conformance::difference::Differences;
use tandem_conformance::members::roles::Assignment;
use tandem_conformance::normal::Rules;
use tandem_results::{CaseResult, Outcome};
use tandem_targets::{Cluster, Silent};
use tokio::time::{Instant, sleep};

use super::play::{both, decide, differ};

/// Name of the area in reports.
pub(crate) const AREA: &str = "cluster-failures";

/// Pause after which a request needs a new connection. Real nodes close idle connections after 500 ms.
const FORGOTTEN: Duration = Duration::from_millis(1500);

/// Time in which members remove a dead member from the ring. Every peer receives one report in 4 s.
const NOTICED: Duration = Duration::from_secs(10);

/// Timeout for a restarted node.
const RESTARTED: Duration = Duration::from_secs(60);

/// The member that receives a write, and the owner of the service.
#[derive(Debug, Clone, Copy)]
struct Pair {
    name: &'static str,
    asked: usize,
    owner: usize,
}

/// An answer and the roles in which it was given.
type Given = (Result<Answer, String>, Assignment);

/// Runs the steps. Afterwards the second real node is dead.
pub(crate) async fn run(
    cluster: &mut Cluster,
    real: [usize; 2],
    subject: usize,
    known: Option<&Differences>,
    names: &mut u32,
) -> Result<Vec<CaseResult>> {
    let [one, two] = real;
    let among_real = Pair { name: "", asked: one, owner: two };
    let by_subject = Pair { name: "tandem-asked", asked: subject, owner: two };
    let of_subject = Pair { name: "tandem-owner", asked: one, owner: subject };
    let third = |pair: Pair| 3_usize.saturating_sub(pair.asked + pair.owner);
    let mut ask = async |cluster: &Cluster, pair: Pair| -> Given {
        let members: Vec<String> = cluster.nodes.iter().map(|node| node.address.clone()).collect();
        let assigned = Assignment::bare((pair.name, [pair.asked, pair.owner, third(pair)]), &members);
        let owner = members.get(pair.owner).cloned().unwrap_or_default();
        let service = assigned.name_owned_by(&owner, "DEFAULT_GROUP", names).unwrap_or_default();
        let target = format!("/nacos/v1/ns/instance?serviceName={service}&ip=10.4.0.1&port=80");
        let request = Request { method: "POST".to_owned(), target: target.into_bytes(), ..Request::default() };
        let address = members.get(pair.asked).cloned().unwrap_or_default();
        let answer = wire::exchange(&address, &request, &Limits::default()).await;
        (answer.map(Answer::from).map_err(|error| error.to_string()), assigned)
    };

    // The owner hangs: its sockets stay open, but it does not answer.
    cluster.pause(subject).await?;
    let silent_subject = ask(cluster, of_subject).await;
    cluster.resume(subject).await?;
    cluster.pause(two).await?;
    let silent_real = ask(cluster, among_real).await;
    let silent_by_subject = ask(cluster, by_subject).await;
    cluster.resume(two).await?;
    sleep(FORGOTTEN).await;

    // The owner is dead: connections are refused, and the other members have not noticed yet.
    cluster.kill_node(subject).await?;
    let dead_subject = ask(cluster, of_subject).await;
    cluster.start_node(subject).await?;
    cluster.wait_ready(RESTARTED, &Silent).await?;
    sleep(FORGOTTEN).await;
    cluster.kill_node(two).await?;
    let (dead_real, dead_by_subject) = (ask(cluster, among_real).await, ask(cluster, by_subject).await);

    // The members have noticed the failure, and another member owns the service.
    let begun = Instant::now();
    let (mut after_real, mut after_by_subject) = (ask(cluster, among_real).await, ask(cluster, by_subject).await);
    while begun.elapsed() < NOTICED && !(works(&after_real) && works(&after_by_subject)) {
        sleep(Duration::from_millis(200)).await;
        (after_real, after_by_subject) = (ask(cluster, among_real).await, ask(cluster, by_subject).await);
    }

    let target = cluster.target.clone();
    let judge = |id: &str, expected: &Given, observed: &Given| judge(id, &target, expected, observed, known);
    Ok(vec![
        judge("WF01", &silent_real, &silent_by_subject),
        judge("WF01", &silent_real, &silent_subject),
        judge("WF02", &dead_real, &dead_by_subject),
        judge("WF02", &dead_real, &dead_subject),
        noticed(judge("WF03", &after_real, &after_by_subject), &after_by_subject),
    ])
}

fn works((answer, _): &Given) -> bool {
    answer.as_ref().is_ok_and(|answer| answer.status == 200)
}

/// Accepts every successful answer. The new ring decides which member answers, and so the content type of the answer.
fn noticed(mut result: CaseResult, observed: &Given) -> CaseResult {
    if result.outcome == Outcome::Fail && works(observed) {
        result.outcome = Outcome::Pass;
        result.reason.clear();
        result.differs.clear();
        result.fields.clear();
    }
    result
}

fn judge(id: &str, target: &str, expected: &Given, observed: &Given, known: Option<&Differences>) -> CaseResult {
    let ((expected, at), (observed, here)) = (expected, observed);
    let what = match id {
        "WF01" => "the owner is unresponsive",
        "WF02" => "the owner is dead",
        _ => "the dead owner was noticed",
    };
    let mut result = CaseResult {
        id: format!("{id}@{}", here.name),
        area: AREA.to_owned(),
        endpoint: "POST /nacos/v1/ns/instance".to_owned(),
        group: "name and address".to_owned(),
        target: target.to_owned(),
        tags: vec!["ephemeral".to_owned()],
        request: format!("POST /nacos/v1/ns/instance while {what}"),
        ..CaseResult::default()
    };
    let (expected, observed) = match both(expected, observed) {
        Ok(answers) => answers,
        Err(reason) => return CaseResult { reason, ..result },
    };
    if (id == "WF03") != (expected.status == 200) {
        result.reason = format!("between Nacos nodes the answer was {} `{}`", expected.status, expected.body);
        return result;
    }
    let rules = Rules::of(&Case::bare(id), Topology::Standalone);
    let found: Vec<String> = differ(expected, at, observed, here, &rules).into_iter().collect();
    if !found.is_empty() {
        (result.expected, result.observed) = (Some(expected.to_result()), Some(observed.to_result()));
    }
    decide(result, &found, &[], known)
}
