//! Bugs that a relay plants in a running node, and the comparison of answers that must notice them. `cargo lab
//! selftest` does this for every check. Those runs depend on timing, so `.ci/nightly` has them.

use std::path::Path;

use tandem_client::Protocol;
use tandem_targets::LaunchOptions;

use crate::selftest::{self, Trial};

#[tokio::test(flavor = "multi_thread")]
async fn wrong_answers_of_a_running_node_are_noticed() {
    let compat = Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat");
    let trials = selftest::run(&compat, &LaunchOptions::default(), "conformance").await.unwrap();
    let over = |protocol| trials.iter().filter(|it| it.protocol == protocol).count();
    assert_eq!((over(Protocol::V1), over(Protocol::Grpc)), (4, 2), "one without a bug, and one for each level");
    assert!(trials.iter().all(Trial::is_right), "{trials:#?}");
    let untried: Vec<_> = selftest::untried("conformance").iter().map(|it| it.0).collect();
    assert_eq!(untried, [Protocol::Grpc; 2], "a bug that is not tried over gRPC is reported as such");
}
