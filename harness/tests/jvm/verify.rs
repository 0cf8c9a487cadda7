//! `tandem verify` at real Nacos. `.ci/nightly` runs these tests.

use tandem::cluster::launch;
use tandem_test_support::mariadb::MariaDb;

use crate::verifying::{self, urls, verify, write};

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
    let finding = format!("configuration public/G/app differs at {}\n", cluster.nodes[2].address);
    assert!(code == 1 && said.contains(&finding) && said.contains("before the node's copy"), "{said:.3000}");
}
