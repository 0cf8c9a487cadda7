//! Generated sequences at running servers: a planted difference is found and shrunk, and equal servers do not differ.

use tandem_conformance::case::CaseSet;
use tandem_conformance::random::session::{Options, run};
use tandem_targets::Cluster;

use crate::common::{plan, started};

async fn switch(cluster: &Cluster, entry: &str, value: &str) {
    let url = format!("{}/v1/ns/operator/switches?entry={entry}&value={value}", cluster.node(0).unwrap().base_url());
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    assert!(client.put(url).send().await.unwrap().status().is_success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_set_differently_is_found_out_in_one_call() {
    let (one, other) = (started("tandem").await, started("tandem").await);
    let same = run(&one, &other, &plan(400)).await.unwrap();
    assert_eq!((same.differing, same.errors.as_slice(), same.unrepeated.as_slice()), (0, &[][..], &[][..]));
    // On a busy machine, a sequence may be cut short.
    assert!(same.sequences == 10 && same.operations >= 100 && same.compared > same.operations, "{same:?}");

    switch(&other, "clientBeatInterval", "7000").await;
    let out = tempfile::tempdir().unwrap();
    let options = Options { out: Some(out.path().to_owned()), ..plan(400) };
    let planted = run(&one, &other, &options).await.unwrap();
    assert!(planted.differing > 0 && !planted.differences.is_empty(), "{planted:?}");
    for found in &planted.differences {
        let observed = found.observed.as_ref().unwrap();
        assert!(found.expected.body.contains("\"clientBeatInterval\":5000"), "{found:?}");
        assert!(observed.body.contains("\"clientBeatInterval\":7000"), "{found:?}");
        assert_eq!(found.steps.len(), 1, "{found:?}");
    }
    let file = planted.differences[0].case_file.as_ref().unwrap();
    let alone = tempfile::tempdir().unwrap();
    std::fs::copy(file, alone.path().join("case.toml")).unwrap();
    assert_eq!(CaseSet::load(alone.path()).unwrap().cases.len(), 1);

    one.shutdown().await.unwrap();
    other.shutdown().await.unwrap();
}
