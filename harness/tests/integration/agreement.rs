//! The agreement check against real nodes of this project: it passes on a sound cluster, and it finds what is planted.

use std::time::Duration;

use tandem::client::call::Instance;
use tandem::cluster::{Cluster, LaunchOptions, TargetSpec, launch};
use tandem::workload::replicas::content::NodeContent;
use tandem::workload::replicas::differ::{Place, between};
use tandem::workload::replicas::members;
use tandem::workload::replicas::read::{Scope, Source};

use crate::{bench, options};

async fn cluster() -> Cluster {
    let spec: TargetSpec = "3xtandem".parse().unwrap();
    let options = LaunchOptions { ready_timeout: Duration::from_secs(60), ..options() };
    launch(&spec, &options).await.unwrap()
}

fn sources(cluster: &Cluster) -> Vec<Source> {
    let source = |it: &tandem::cluster::Node| Source { address: it.address.clone(), context: it.context_path.clone() };
    cluster.nodes.iter().map(source).collect()
}

/// Sends a list to one node alone, as a peer would that nobody else can reach: it is taken from anyone.
async fn plant(node: &str, service: &str, weight: f64) {
    let key = format!("com.alibaba.nacos.naming.iplist.ephemeral.public##DEFAULT_GROUP@@{service}");
    let list = serde_json::json!({ &key: { "key": key, "timestamp": 1, "value": { "instanceList": [{
        "ip": "127.0.0.9", "port": 80, "weight": weight, "healthy": true, "enabled": true, "ephemeral": true,
        "clusterName": "DEFAULT", "serviceName": format!("DEFAULT_GROUP@@{service}"),
        "metadata": { "preserved.heart.beat.timeout": "600000", "preserved.ip.delete.timeout": "600000" },
        "lastBeat": jiff::Timestamp::now().as_millisecond(),
    }]}}});
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let url = format!("http://{node}/nacos/v1/ns/distro/datum");
    let answer = client.put(url).json(&list).send().await.unwrap();
    assert_eq!(answer.text().await.unwrap(), "ok");
}

fn member_problems(nodes: &[NodeContent]) -> Vec<String> {
    let lists: Vec<_> = nodes.iter().map(|it| (it.address.as_str(), it.members.as_slice())).collect();
    members::problems(&lists)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_planted_disagreement_is_found_at_the_node_that_has_it() {
    let cluster = cluster().await;
    let sources = sources(&cluster);
    let scope = Scope::Named { namespaces: vec!["public".into()], part: "planted".into() };
    let client = cluster.node(0).unwrap().client();
    let kept = Instance::kept("sound", "127.0.0.8".into(), 80, Duration::from_secs(600));
    client.register(&kept).await.unwrap();
    // Members tell each other who they are some seconds after the start.
    let mut nodes = Source::read_all(&sources, &Scope::All).await.unwrap();
    for _ in 0..300 {
        // A reading is not one moment: what was on its way during it may look like a difference.
        let there = nodes.iter().all(|it| it.registry.len() == 1 && it.store.len() == 1);
        if there && between(&nodes, true).is_empty() && member_problems(&nodes).is_empty() {
            break;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
        nodes = Source::read_all(&sources, &Scope::All).await.unwrap();
    }
    assert_eq!(between(&nodes, true), [], "a sound cluster agrees");
    assert!(nodes.iter().all(|it| it.store.len() == 1 && it.registry.len() == 1));
    assert_eq!(member_problems(&nodes), Vec::<String>::new());

    // Verify repairs what a peer planted, within five seconds or so: it must be seen before.
    plant(&sources[1].address, "planted", 1.0).await;
    let nodes = Source::read_all(&sources, &scope).await.unwrap();
    let found = between(&nodes, true);
    assert!(found.iter().any(|it| it.place == Place::Store && it.property == "presence"), "{found:?}");
    assert!(found.iter().any(|it| it.place == Place::Registry && it.property == "presence"), "{found:?}");
    let there: Vec<_> = found[0].shown.iter().filter(|(_, value)| value == "there").map(|(node, _)| node).collect();
    assert_eq!(there, [&sources[1].address]);

    // The same instance everywhere, with another weight at one node.
    for source in &sources {
        plant(&source.address, "planted-weight", if source.address == sources[2].address { 7.0 } else { 1.0 }).await;
    }
    let scope = Scope::Named { namespaces: vec!["public".into()], part: "planted-weight".into() };
    let found = between(&Source::read_all(&sources, &scope).await.unwrap(), true);
    assert!(!found.is_empty() && found.iter().all(|it| it.property == "weight"), "{found:?}");
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn over_grpc_it_leaves_a_history_that_can_be_judged_again() {
    let arguments = ["agreement", "3xtandem", "--protocol", "grpc", "--ops", "60", "--rate", "8", "--watch", "1s"];
    let (out, said, results) = tokio::task::block_in_place(|| bench(&arguments));
    assert!(results.agreements[0].acknowledged >= 40 && said.contains("verdict: pass"), "{said}");
    let events = tandem::history::load(&out.path().join("agreement/3xtandem.jsonl")).unwrap();
    assert_eq!(tandem::check::judge(&events).unwrap().verdict, tandem::check::Verdict::Pass);
}
