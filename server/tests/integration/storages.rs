//! The recorded requests about configurations and authentication, at nodes with a database server that demands TLS.

use clap::Parser as _;
use tandem_database::tables::NAMES;
use tandem_database::{Database, sql};
use tandem_settings::Settings;
use tandem_settings::flags::Flags;
use tandem_settings::storage::StorageSettings;
use tandem_test_support::mariadb::MariaDb;
use tandem_test_support::postgres::Postgres;

use crate::auth;
use crate::config::{self, mysql_flags};
use crate::node::cluster_with;

fn storage(flags: &[String]) -> StorageSettings {
    let words = ["tandem-server", "--home", "/nowhere", "--mode", "standalone", "--ip", "127.0.0.1"].map(str::to_owned);
    Settings::load(&Flags::parse_from(words.iter().chain(flags)), Default::default()).unwrap().storage
}

/// Drops the tables, so that the next node finds an empty database.
pub(crate) async fn empty(database: &Database) {
    if database.is_shared() {
        database.write(NAMES.map(|table| sql(format!("DROP TABLE IF EXISTS {table}"))).into()).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes long; .ci/nightly runs it"]
async fn the_recordings_hold_on_postgresql() {
    let Some(server) = Postgres::start() else { return };
    config::replay(storage(&server.flags())).await;
    auth::replay(storage(&server.flags())).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a database; .ci/acceptance runs it"]
async fn with_database_the_recordings_hold_on_mysql_with_tls() {
    let Some(server) = MariaDb::start_with_tls() else { return };
    server.command("select 1").await;
    config::replay(storage(&mysql_flags(server.port))).await;
    auth::replay(storage(&mysql_flags(server.port))).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes long; .ci/nightly runs it"]
async fn nodes_on_one_postgresql_serve_the_same() {
    let Some(server) = Postgres::start() else { return };
    let nodes = cluster_with(&server.flags());
    config::changes_reach_every_node(&config::configs_of(&nodes)).await;
}
