//! `tandem verify` at real Nacos. `.ci/nightly` runs these tests.

use std::time::Duration;

use tandem::client::grpc::{GrpcClient, Message};
use tandem_targets::{LaunchOptions, launch};
use tandem_test_support::mariadb::MariaDb;
use tandem_test_support::wait::eventually_ok;

use crate::verifying::{self, urls, verify, write};

/// Options for nodes with authentication, and with their tables in this database.
async fn on(database: &MariaDb) -> LaunchOptions {
    database.command("CREATE DATABASE IF NOT EXISTS nacos; GRANT ALL ON nacos.* TO 'probe'@'%'").await;
    let mut options = crate::options();
    options.authenticate();
    let url = format!(
        "jdbc:mysql://127.0.0.1:{}/nacos?useSSL=false&allowPublicKeyRetrieval=true&serverTimezone=UTC",
        database.port
    );
    let storage = [
        ("spring.datasource.platform", "mysql"),
        ("db.num", "1"),
        ("db.url.0", &url),
        ("db.user", "probe"),
        ("db.password", "secret"),
    ];
    options.properties.extend(storage.map(|(key, value)| (key.to_owned(), value.to_owned())));
    // Tandem creates the tables.
    launch(&"tandem".parse().unwrap(), &options).await.unwrap().shutdown().await.unwrap();
    options
}

#[tokio::test]
#[ignore = "starts two servers of each version"]
async fn every_kind_of_difference_is_found() {
    for version in ["3.1.0", "2.3.2", "1.4.1"] {
        verifying::every_kind_of_difference_is_found(&format!("nacos@{version}")).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes"]
async fn churn_raises_no_alarm_and_a_row_whose_time_went_back_does() {
    let Some(database) = MariaDb::start() else { return };
    let options = on(&database).await;
    let mut cluster = launch(&"3xnacos@2.3.2".parse().unwrap(), &options).await.unwrap();
    verifying::churn_raises_no_alarm_and_nothing_is_written(&cluster, 20).await;

    write(&cluster.nodes[0], "POST /v1/cs/configs", "dataId=app&group=G&content=old").await;
    assert_eq!(verify(&format!("{} --user nacos", urls(&cluster.nodes))).await.0, 0);
    let change =
        "UPDATE nacos.config_info SET content = 'new', md5 = MD5('new'), gmt_modified = gmt_modified - INTERVAL 8 HOUR";
    database.command(&format!("{change} WHERE data_id = 'app'")).await;
    for node in [0, 1] {
        cluster.stop_node(node).await.unwrap();
        cluster.start_node(node).await.unwrap();
        cluster.wait_ready(options.ready_timeout, options.progress.as_ref()).await.unwrap();
    }
    let (code, said, _) = verify(&format!("{} --user nacos --skip instances,members", urls(&cluster.nodes))).await;
    let finding = format!("configuration public/G/app differs on {}\n", cluster.nodes[2].address);
    assert!(code == 1 && said.contains(&finding) && said.contains("older than the node's copy"), "{said:.3000}");
}

/// alibaba/nacos #11950: a node returns with its data and another address, and has no leader.
#[tokio::test]
#[ignore = "starts real Nacos twice"]
async fn a_node_whose_raft_group_has_a_former_address_is_named() {
    let (target, options) = ("nacos@2.3.2".parse().unwrap(), crate::options());
    let (former, moved) = tokio::join!(launch(&target, &options), launch(&target, &options));
    let mut servers = [former.unwrap(), moved.unwrap()];
    write(&servers[0].nodes[0], "POST /v1/ns/instance", "serviceName=db&ip=127.0.0.9&port=1&ephemeral=false").await;
    let (code, said, _) = verify(&urls(&servers[1].nodes)).await;
    assert_eq!(code, 0, "{said:.1500}");
    for server in &mut servers {
        server.stop_node(0).await.unwrap();
    }
    let [from, to] =
        servers.each_ref().map(|it| it.nodes[0].logs.as_ref().unwrap().with_file_name("data").join("protocol"));
    std::fs::remove_dir_all(&to).unwrap();
    std::fs::rename(from, to).unwrap();
    servers[1].start_node(0).await.unwrap();
    let node = &servers[1].nodes[0];
    let finding = format!("differs on {}\n", node.address);
    eventually_ok(Duration::from_secs(180), async || match verify(&format!("{} --lasting 4s", node.address)).await {
        (1, said, _) if said.contains(&finding) && said.contains("knows no leader") && !said.contains("Not read") => {
            Ok(())
        }
        (code, said, _) => Err(format!("{code}: {said:.1500}")),
    })
    .await;
}

/// alibaba/nacos #12132: a dump is restored under a running node, and a row is edited.
#[tokio::test]
#[ignore = "starts real Nacos and MariaDB"]
async fn all_that_a_restore_has_left_stale_is_named() {
    let Some(database) = MariaDb::start() else { return };
    let cluster = launch(&"nacos@2.3.2".parse().unwrap(), &on(&database).await).await.unwrap();
    let node = &cluster.nodes[0];
    let publish = async |name: &str, content: &str| {
        write(node, "POST /v1/cs/configs", &format!("dataId={name}&group=G&content={content}")).await;
    };
    for name in ["reverted", "returned", "edited"] {
        publish(name, "old").await;
    }
    database.command("CREATE TABLE nacos.dump AS SELECT * FROM nacos.config_info").await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    publish("reverted", "new").await;
    publish("removed", "new").await;
    write(node, "DELETE /v1/cs/configs", "dataId=returned&group=G").await;
    // The node looks for changes of the last half minute by itself.
    tokio::time::sleep(Duration::from_secs(65)).await;
    let restore = "DELETE FROM nacos.config_info; INSERT INTO nacos.config_info SELECT * FROM nacos.dump; \
        UPDATE nacos.config_info SET content = 'by hand' WHERE data_id = 'edited'";
    database.command(restore).await;
    let (application, _pushes) = GrpcClient::connect_by(&node.address, &node.access, true).await.unwrap();
    let listen = r#"{"listen":true,"configListenContexts":[{"dataId":"removed","group":"G","tenant":"","md5":""}]}"#;
    let answer = application.ask(&Message::new("ConfigBatchListenRequest", listen)).await.unwrap();
    assert!(!answer.is_refusal(), "{answer:?}");
    let (code, said, results) = verify(&format!("{} --user nacos --lasting 4s", node.address)).await;
    let found = results.unwrap().agreements.remove(0).differences;
    let right = ["edited", "removed", "returned", "reverted"].map(|it| format!("configuration public/G/{it}"));
    assert_eq!(Vec::from_iter(found.iter().map(|it| it.split_once(" differs on").unwrap().0)), right);
    assert!(code == 1 && found.iter().all(|it| it.contains("restored")), "{said:.3000}");
}
