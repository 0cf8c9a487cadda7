//! Data gets out of a cluster that has moved, lost its majority, or changed its kind of storage.

use tandem_test_support::mariadb::MariaDb;
use tandem_test_support::process::ports;

use super::node::{Node, cluster, files, list_members, standalone, standalone_as_1_4, start_cluster};

/// The flags for a MySQL database of its own on this server.
pub(super) fn on_mysql(server: &MariaDb, database: &str) -> Vec<String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let made = format!("CREATE DATABASE IF NOT EXISTS {database}; GRANT ALL ON {database}.* TO 'probe'@'%'");
    runtime.block_on(server.command(&made));
    let url = format!("-Ddb.url.0=jdbc:mysql://127.0.0.1:{}/{database}", server.port);
    ["-Dspring.datasource.platform=mysql", "-Ddb.num=1", &url, "-Ddb.user=probe", "-Ddb.password=secret"]
        .map(str::to_owned)
        .into()
}

#[test]
fn a_cluster_moves_to_other_addresses() {
    let mut nodes = cluster();
    nodes[0].fill(0);
    let (right, former) = (nodes[0].answers(0..1), nodes[1].port - 1000);
    for node in &mut nodes {
        node.kill();
        [node.port] = ports();
    }
    list_members(&nodes);
    nodes[0].start().until("it says why it is not ready", |node| node.log().contains("tandem-server recover"));
    assert!(nodes[0].log().contains(&format!(":{former}")));
    assert!(nodes[0].tool(&["recover"]).1.contains("stop it first"));
    nodes[0].kill();
    nodes[0].run(&["recover"]);
    nodes[0].start().until_it_leads();
    for node in &mut nodes[1..] {
        let before = files(&node.folder());
        let said = node.refusal().unwrap();
        assert!(said.contains("data of another cluster") && files(&node.folder()) == before, "{said}");
        let way_out = said.split('`').find(|part| part.starts_with("mv ")).unwrap();
        assert!(std::process::Command::new("sh").args(["-c", way_out]).status().unwrap().success());
    }
    start_cluster(&mut nodes);
    nodes.iter().for_each(|node| node.until("it has everything", |node| node.answers(0..1) == right));
    nodes[0].kill();
    nodes[1].publish("later", "without the first");
}

#[test]
fn a_node_with_outdated_voters_advises_no_recovery_while_a_member_leads() {
    let [first, second, mut waiting] = cluster();
    waiting.fill(0);
    waiting.kill();
    // The only voter stays the leader, also on a busy machine.
    first.raft_command("changePeers");
    first.until_it_leads();
    // The leader cannot reach this address, so the node keeps its voters, of which it lists only one.
    ([waiting.port], waiting.address) = (ports(), "127.0.0.2");
    let list = format!("127.0.0.1:{}\n127.0.0.1:{}\n", first.port, waiting.port);
    std::fs::write(waiting.home.path().join("conf/cluster.conf"), list).unwrap();
    waiting.start().until("it has asked often", |node| {
        node.log().matches("a member could not be added to the Raft group yet").count() > 4
    });
    assert!(!waiting.log().contains("tandem-server recover"), "{}", waiting.log());
    drop((first, second));
    waiting.until("it says why it is not ready", |node| node.log().contains("tandem-server recover"));
}

#[test]
fn the_survivor_of_three_gives_its_data_back() {
    let [mut survivor, lost, also_lost] = cluster();
    survivor.fill(0);
    let right = survivor.answers(0..1);
    drop((lost, also_lost));
    let file = survivor.home.path().join("backup");
    assert!(survivor.run(&["backup", file.to_str().unwrap()]).contains("may lack the latest changes"));
    std::fs::remove_file(survivor.home.path().join("conf/cluster.conf")).unwrap();
    let said = survivor.refusal().unwrap();
    assert!(said.contains("tandem-server recover") && !said.contains("remove"), "{said}");
    survivor.run(&["recover"]);
    survivor.start().until_ready();
    assert_eq!(survivor.answers(0..1), right);
    survivor.publish("later", "alone");

    survivor.kill();
    let mut nodes = [survivor, Node::new(), Node::new()];
    start_cluster(&mut nodes);
    nodes[2].until_serves("later", "alone");
}

#[test]
fn a_time_on_mysql_leaves_the_embedded_database_alone() {
    let Some(server) = MariaDb::start() else { return };
    let mut node = standalone();
    node.publish("before", "a snapshot");
    node.snapshot();
    node.publish("after", "a snapshot");
    node.flags = on_mysql(&server, "nacos");
    node.start().until("it warns", |node| node.is_ready() && node.log().contains("kept but not served"));
    node.publish("mysql", "there");
    for number in 0..3 {
        node.write("POST /v1/ns/service", &format!("serviceName=s{number}"));
        node.snapshot();
    }
    let mysql = std::mem::take(&mut node.flags);
    node.start().until_serves("before", "a snapshot");
    assert_eq!((node.read("after").0, node.read("mysql").0), (200, 404));
    node.flags = mysql;
    node.start().until_serves("mysql", "there");
}

#[test]
fn a_snapshot_keeps_services_whose_names_are_no_file_names() {
    let mut node = standalone_as_1_4(&[]);
    let services = ["namespaceId=a/b&serviceName=s".to_owned(), format!("serviceName={}", "s".repeat(300))];
    services.iter().for_each(|service| node.write("POST /v1/ns/service", service));
    node.snapshot();
    node.start().until_ready();
    assert_eq!(services.map(|service| node.get(&format!("/v1/ns/service?{service}")).0), [200, 200]);
}
