//! A node beside a member that runs a release before 0.2.0. `distro::stream` and the tests of data formats check
//! the messages to such a member.

use serde_json::json;
use tandem_test_support::process::{ask, async_listener};
use tandem_test_support::wait::eventually;

use crate::node::Node;

#[tokio::test]
async fn a_node_names_the_member_and_the_remedy_once() {
    let mut node = Node::new();
    let port = node.port;
    // The port stays open, so the member is not down while it reports.
    let listener = async_listener();
    let member = listener.local_addr().unwrap();
    node.save("conf/cluster.conf", format!("127.0.0.1:{port}\n{member}\n"));
    node.start();
    let client = reqwest::Client::new();
    let report_until_alarm_is = async |version: &str, stream: &str, value: u8| {
        let info = json!({"tandem": version, "tandemStream": stream, "version": "1.4.1"});
        let report = json!({"ip": "127.0.0.1", "port": member.port(), "address": member, "extendInfo": info});
        let series = format!("tandem_alarm{{name=\"old_release\"}} {value}");
        eventually(&series, async || {
            let request = client.post(format!("http://127.0.0.1:{port}/nacos/v1/core/cluster/report"));
            let sent = request.header("Content-Type", "application/json").body(report.to_string()).send().await;
            let (_, metrics) = ask(port, "GET /nacos/actuator/prometheus").unwrap_or_default();
            sent.is_ok() && metrics.contains(&series)
        })
        .await;
    };
    // The streams of 0.0.1, 0.0.2, 0.0.3 and 0.1.0.
    for stream in ["1", "4", "5", "6"] {
        report_until_alarm_is("0.1.0", stream, 1).await;
    }
    report_until_alarm_is("0.2.0", "6", 0).await;

    let log = node.log();
    let errors: Vec<_> = log.lines().filter(|line| line.contains("ERROR") && line.contains("before 0.2.0")).collect();
    assert_eq!(errors.len(), 1, "{log}");
    for part in [&member.to_string(), "to 0.2.0 first", "stop all nodes", "docs/upgrade.md"] {
        assert!(errors[0].contains(part), "{log}");
    }
}
