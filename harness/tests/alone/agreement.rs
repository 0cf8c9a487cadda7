//! `tandem bench agreement` over HTTP, which has heartbeat timeouts of one second.

use std::process::Command;

use crate::alone;
use crate::common::bench;

#[test]
fn the_command_says_that_a_sound_cluster_agrees() {
    let _alone = alone();
    let (out, said, results) = bench(&["agreement", "3xtandem", "--ops", "150", "--seed", "7", "--all"]);
    assert!(said.contains("verdict: pass"), "{said}");
    assert_eq!(results.agreements[0].planned, 150);
    let history = std::fs::read_to_string(out.path().join("agreement/3xtandem.jsonl")).unwrap();
    assert!(history.lines().count() >= 150, "{} lines", history.lines().count());
    for (target, reason) in [
        (&["tandem"][..], "one node has nobody to agree with"),
        (&["3xtandem", "--property", "tandem.compat=2.3"], "use --protocol grpc"),
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tandem"));
        let refused = command.args(["bench", "agreement"]).args(target).arg("--out").arg(out.path()).output().unwrap();
        let said = String::from_utf8_lossy(&refused.stdout);
        assert_eq!((refused.status.code(), said.contains(reason)), (Some(2), true), "{said}");
    }
}
