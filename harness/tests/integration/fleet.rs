//! `tandem bench fleet`, with a small fleet.

use std::time::Duration;

use tandem::client::Protocol;
use tandem::client::applications::plan::{FleetPlan, Phase};
use tandem::results::Measurement;
use tandem_bench::load::workers::FleetWorkers;
use tandem_targets::{Cluster, launch};

const SMALL: &str =
    "fleet 3xtandem --auth --applications 24 --per-service 4 --subscriptions 3 --instances 5 --duration 1s --rounds 1";

async fn cluster(target: &str) -> Cluster {
    let mut options = crate::options();
    options.access.protocol = Protocol::Grpc;
    launch(&target.parse().unwrap(), &options).await.unwrap()
}

#[test]
fn every_change_reaches_every_subscriber_once_in_each_phase() {
    let (out, _, results) = crate::bench(&Vec::from_iter(SMALL.split(' ')));
    let row = |name: &str, phase: &str| -> &Measurement {
        let is_it = |it: &&Measurement| it.experiment == name && it.variant["phase"] == phase;
        results.measurements.iter().find(is_it).unwrap()
    };
    let arrivals = ["deployment", "shared configuration", "loss of a node"].map(|phase| row("fleet", phase).samples);
    assert_eq!(arrivals, [24 * 5 * 2, 24, 24]);
    assert_eq!(row("fleet-quiet", "deployment").samples, 10);
    assert_eq!([row("fleet-pushes", "rest").max, row("fleet-pushes", "shared configuration").max], [0.0, 24.0]);
    assert!(["fleet-cpu", "fleet-memory", "fleet-bytes"].iter().all(|name| row(name, "start").max > 0.0));
    let page = std::fs::read_to_string(out.path().join("report.html")).unwrap();
    assert!(page.contains("deployment: staleness") && page.contains("loss of a node: pushes"));
}

#[tokio::test]
async fn workers_share_a_fleet_and_find_nodes_that_do_not_replicate() {
    let (one, other) = tokio::join!(cluster("tandem"), cluster("tandem"));
    let mut plan = FleetPlan::default();
    (plan.applications, plan.service_size, plan.instances, plan.patience) = (10, 5, 4, Duration::from_secs(20));
    for client in [&one, &other].map(|it| it.nodes[0].client()) {
        let publish = client.api().publish(&plan.data_id(), &FleetPlan::content(Phase::Start)).unwrap();
        client.send_within(&publish, Duration::from_secs(10)).await.unwrap();
    }
    let mut workers = FleetWorkers::start(crate::workers::processes(3), &one.nodes, &plan).await.unwrap();
    assert_eq!(workers.run(Phase::Start).await.unwrap().behind.first, None);
    let deployment = workers.run(Phase::Deployment).await.unwrap();
    let arrivals: u64 = deployment.steps.values().flat_map(|it| it.staleness.values()).sum();
    assert_eq!((deployment.behind.count, arrivals), (0, 10 * 4 * 2));
    drop(workers);

    plan.patience = Duration::from_secs(2);
    let apart = [one.nodes[0].clone(), other.nodes[0].clone()];
    let mut workers = FleetWorkers::start(crate::workers::processes(2), &apart, &plan).await.unwrap();
    let behind = workers.run(Phase::Start).await.unwrap().behind;
    assert_eq!(behind.count, 10, "{behind:?}");
}
