//! The later APIs at a node that has an official 1.4 member.

use super::headers::{beside, listener};
use super::raw::call;

#[tokio::test]
async fn what_an_official_member_cannot_hold_is_refused() {
    let (official, _heads) = listener().await;
    let (cluster, _) = beside(&official).await;
    let (at, port) = (cluster.addresses[0], official.rsplit_once(':').unwrap().1);
    let report = format!(
        r#"{{"ip":"127.0.0.1","port":{port},"state":"UP","extendInfo":{{"version":"1.4.1"}},"address":"{official}"}}"#
    );
    call(at, "POST", "/nacos/v1/core/cluster/report", &["Content-Type: application/json"], &report).await;
    let is_own = |name: &String| cluster.node(0).naming.owns(&format!("DEFAULT_GROUP@@{name}"));
    let own = (0..).map(|number| format!("s{number}")).find(is_own).unwrap();
    let instance = |name: &str| format!("/nacos/v2/ns/instance?serviceName={name}&ip=10.0.0.9&port=1&enabled=false");
    assert_eq!(call(at, "POST", &instance(&own), &[], "").await.0, 200);
    for (method, name) in [("POST", "a$b"), ("PUT", &own)] {
        let (status, _, said) = call(at, method, &instance(name), &[], "").await;
        assert!(status == 400 && said.contains(&format!("the member {official} follows the rules")), "{status} {said}");
    }
}
