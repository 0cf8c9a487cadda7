//! The real server, started once: Tandem answers generated calls as it does, and it leaves nothing behind.

use tandem_conformance::random::session::run;
use tandem_targets::NodeKind;

use crate::common::{plan, started};
use crate::reference;

#[tokio::test(flavor = "multi_thread")]
async fn real_nacos_answers_as_tandem_does_and_leaves_nothing() {
    let Some(_processor) = reference().await else { return };
    let (mut real, tandem) = (started("nacos@1.4.1").await, started("tandem").await);
    let node = real.node(0).unwrap().clone();
    assert_eq!((node.kind, node.version.as_str()), (NodeKind::Nacos, "1.4.1"));
    assert!(real.node(1).is_err());
    assert!(real.ready.as_millis() > 0);
    assert!(real.cpu_seconds[0] > 0.0);
    assert!(real.rss_bytes()[0] > 50 << 20, "a JVM with less than 50 MiB is no Nacos");

    real.wait_consensus_switch().await.unwrap();
    let judged = run(&real, &tandem, &plan(200)).await.unwrap();
    assert_eq!((judged.differing, judged.errors.len(), judged.sequences), (0, 0, 5), "{judged:#?}");
    // A busy machine cuts sequences short, so only the reads after the writes that were sent are certain.
    assert!(judged.operations >= 50 && judged.compared > judged.operations, "{judged:?}");
    tandem.shutdown().await.unwrap();

    let home = node.logs.unwrap();
    assert!(home.exists());
    real.kill_node(0).await.unwrap();
    assert_eq!((real.nodes[0].pid, real.rss_bytes()), (None, vec![0]));
    let kept = tempfile::tempdir().unwrap();
    real.keep_logs(kept.path()).await.unwrap();
    assert!(kept.path().join("node0/logs/stdout.log").exists());
    real.shutdown().await.unwrap();
    assert!(!home.exists());
}
