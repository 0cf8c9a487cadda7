//! Database servers that stall, restart, fail over, demand TLS, or are edited by hand.

use std::net::TcpListener;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;
use tandem_test_support::mariadb::{MariaDb, key_file};
use tandem_test_support::postgres::Postgres;
use tandem_test_support::process::ports;

use super::clients::{Api, PASSWORD, Sdk, closing};
use super::moving::on_mysql;
use super::node::{Node, standalone_with};
use super::relay::Relay;

/// The promised time after which a node writes again.
const RECOVERY_MAX: Duration = Duration::from_secs(15);

fn url(index: usize, port: u16, parameters: &str) -> String {
    format!("-Ddb.url.{index}=jdbc:mysql://127.0.0.1:{port}/nacos?{parameters}")
}

fn health(node: &Node) -> (bool, bool) {
    (node.get("/v1/cs/health").1 == "UP", node.is_ready())
}

fn assert_writes_again(node: &Node, content: &str) {
    let begun = Instant::now();
    node.publish("app", content);
    println!("{content}: writes after {:?}", begun.elapsed());
    assert!(begun.elapsed() < RECOVERY_MAX, "{content}");
    node.until("health is back", |node| health(node) == (true, true));
}

#[test]
fn writes_work_again_after_a_stall_and_after_a_restart() {
    let Some(mut server) = MariaDb::start() else { return };
    let ([port], flags) = (ports(), on_mysql(&server, "nacos"));
    let relay = Relay::open(port, server.port);
    let node = standalone_with([flags, vec![url(0, port, "connectTimeout=1000&socketTimeout=3000")]].concat());
    let burst = || {
        thread::scope(|scope| {
            let node = &node;
            let writers: Vec<_> =
                (0..30).map(|n| scope.spawn(move || node.try_publish(&format!("n{n}"), "x").0)).collect();
            writers.into_iter().map(|it| it.join().unwrap()).collect::<Vec<_>>()
        })
    };
    node.publish("app", "first");
    assert_eq!(burst(), [200; 30]);
    relay.switch();
    assert_eq!(burst(), [500; 30]);
    node.until("health says so", |node| health(node) == (false, false));
    assert_eq!((node.get("/actuator/health").0, node.get("/v1/console/health/liveness").0), (503, 200));
    assert_eq!(node.read("app").1, "first");
    relay.switch();
    assert_writes_again(&node, "stalled");

    assert_eq!(burst(), [200; 30]);
    server.restart();
    server.sql("SELECT 1");
    assert_writes_again(&node, "restarted");

    thread::scope(|scope| {
        let dump = scope.spawn(|| server.sql("LOCK TABLES nacos.config_info READ; DO SLEEP(15)"));
        node.until("a dump is noticed", |node| !health(node).0);
        assert!(node.is_ready() && !dump.is_finished());
    });
}

#[test]
fn without_the_cache_of_rights_discovery_goes_on_while_the_database_hangs() {
    let Some(server) = MariaDb::start() else { return };
    let patient_url = url(0, server.port, "socketTimeout=600000");
    let flags = closing(&[PASSWORD, "-Dnacos.core.auth.caching.enabled=false", &patient_url]);
    let node = standalone_with([on_mysql(&server, "nacos"), flags].concat());
    let admin = Api::admin(&node);
    server.pause(true);
    admin.register("dev", "web", "10.0.0.1", json!({}));
    assert_eq!(admin.hosts("dev", "web").len(), 1);
}

/// Otherwise its commit could pass without the notice that official members need.
#[test]
fn a_publication_whose_client_gives_up_runs_to_its_end() {
    let Some(server) = MariaDb::start() else { return };
    let node = standalone_with(on_mysql(&server, "nacos"));
    node.publish("app", "first");
    let sdk = Sdk::connect(&Api { node: &node, token: String::new() }, "shop");
    server.pause(true);
    let publish = sdk.client.ask("ConfigPublishRequest", json!({"dataId": "app", "group": "G", "content": "second"}));
    assert!(sdk.runtime.block_on(async { tokio::time::timeout(Duration::from_millis(500), publish).await }).is_err());
    // The node has the cancellation before this request.
    sdk.done("HealthCheckRequest", json!({}));
    server.pause(false);
    node.until_serves("app", "second");
}

#[test]
fn a_database_that_comes_late_gets_no_user() {
    let Some(server) = MariaDb::start() else { return };
    let ([port], flags) = (ports(), on_mysql(&server, "nacos"));
    let mut node = standalone_with(flags);
    node.kill();
    server.sql("UPDATE nacos.users SET username = 'boss'; UPDATE nacos.roles SET username = 'boss'");
    node.flags.push(url(0, port, ""));
    node.start();
    thread::sleep(Duration::from_secs(4));
    let _relay = Relay::open(port, server.port);
    node.until_ready();
    let users = "SELECT username FROM nacos.users UNION ALL SELECT username FROM nacos.roles";
    assert_eq!(server.sql(users), "boss\nboss");
    // MySQL takes this name for `boss`.
    assert!(node.send("DELETE /v1/auth/users?username=BOSS", "").1.contains("cannot delete admin"));

    server.sql("DROP TABLE nacos.config_info");
    assert!(node.refusal().unwrap().contains("it lacks config_info"));
    assert_eq!(server.sql(users), "boss\nboss");
}

/// As after a pause of the node's machine in the middle of its login.
#[test]
fn a_first_attempt_that_outlasts_the_wait_for_the_database_is_not_the_last() {
    let Some(server) = MariaDb::start() else { return };
    let ([port], mut flags) = (ports(), on_mysql(&server, "nacos"));
    flags.extend([url(0, port, ""), "-Ddb.pool.config.connectionTimeout=250".to_owned()]);
    let listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
    let mut node = Node { flags, ..Node::new() };
    node.start();
    let first_attempt = listener.accept().unwrap();
    let _relay = Relay::at(listener, ("127.0.0.1", server.port));
    thread::sleep(Duration::from_millis(500));
    drop(first_attempt);
    node.until_ready();
}

/// A missing column stands for a pause of the database or of the node, because it lasts until the test ends it.
#[test]
fn a_start_repeats_the_reads_that_fail_and_names_the_cause_when_it_gives_up() {
    let Some(server) = MariaDb::start() else { return };
    let mut node = standalone_with(on_mysql(&server, "nacos"));
    node.publish("app", "kept");
    let flags = node.flags.clone();
    let waiting = |ms: u32| [flags.clone(), vec![format!("-Ddb.pool.config.connectionTimeout={ms}")]].concat();
    for (table, column) in [("users", "password"), ("his_config_info", "nid")] {
        node.kill();
        server.sql(&format!("ALTER TABLE nacos.{table} RENAME COLUMN {column} TO away"));
        node.flags = waiting(250);
        assert!(node.refusal().unwrap().contains(&format!("Unknown column '{column}'")), "{}", node.log());
        node.flags = waiting(600_000);
        node.start().until("a read has failed", |node| node.log().contains("retries reading the database"));
        server.sql(&format!("ALTER TABLE nacos.{table} RENAME COLUMN away TO {column}"));
        node.until_serves("app", "kept");
    }
}

#[test]
fn the_second_server_takes_over_with_the_first_user_and_a_named_zone() {
    let Some(first) = MariaDb::start() else { return };
    let second = MariaDb::start().unwrap();
    drop(standalone_with(on_mysql(&second, "nacos")));
    first.sql("SELECT 1");
    let [one, two] = [(0, &first), (1, &second)].map(|(at, it)| url(at, it.port, "serverTimezone=Asia/Tokyo"));
    let flags =
        ["-Dspring.sql.init.platform=mysql", "-Ddb.num=2", &one, &two, "-Ddb.user.0=probe", "-Ddb.password.0=secret"];
    let node = standalone_with(flags.map(str::to_owned).into());
    node.publish("app", "first");
    second.sql("SET GLOBAL read_only = 1");
    first.sql("SET GLOBAL read_only = 1");
    node.until("the log names both", |node| node.log().contains(&format!("; 127.0.0.1:{}: ", second.port)));
    assert_eq!(health(&node), (false, true), "a server that can be read keeps the node ready");
    second.sql("SET GLOBAL read_only = 0");
    assert_writes_again(&node, "second");
    assert_eq!([&first, &second].map(|it| it.sql("SELECT content FROM nacos.config_info")), ["first", "second"]);
}

#[test]
fn changes_by_others_are_found() {
    let Some(server) = MariaDb::start() else { return };
    let flags = [on_mysql(&server, "nacos"), vec!["--log-level=info,tandem_config=debug".to_owned()]].concat();
    let [node, other] = [(); 2].map(|()| standalone_with(flags.clone()));
    node.publish("app", "old");
    server.sql("UPDATE nacos.config_info SET content = 'edited'");
    assert_eq!(node.send("POST /v1/cs/ops/localCache", "").0, 200);
    assert_eq!(node.read("app").1, "edited");

    // The other node sees the entry of the history, and cannot read the configuration yet.
    server.sql("RENAME TABLE nacos.config_info_tag TO nacos.away");
    node.publish("app", "unread");
    other.until("its read has failed", |other| other.log().contains("a changed configuration cannot be read yet"));
    server.sql("RENAME TABLE nacos.away TO nacos.config_info_tag");
    other.until_serves("app", "unread");

    // A restored database gives the numbers of its history again.
    server.sql("TRUNCATE nacos.his_config_info");
    node.publish("app", "restored");
    other.until_serves("app", "restored");
}

#[test]
fn a_table_that_ignores_case_keeps_configurations_apart() {
    let Some(server) = MariaDb::start() else { return };
    let node = standalone_with(on_mysql(&server, "nacos"));
    server.sql("ALTER TABLE nacos.config_info CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci");
    node.publish("app", "1");
    assert!(node.try_publish("App", "2").1.contains("collation"));
    node.write("DELETE /v1/cs/configs?dataId=App&group=G", "");
    assert_eq!((node.read("app").1.as_str(), node.read("App").0), ("1", 404));
    let keyless = "SELECT count(*) FROM information_schema.tables t WHERE table_schema = 'nacos' AND NOT EXISTS (SELECT 1 \
        FROM information_schema.table_constraints c WHERE (c.table_schema, c.table_name, constraint_type) = ('nacos', t.table_name, 'PRIMARY KEY'))";
    assert_eq!(server.sql(keyless), "0", "sql_require_primary_key would refuse such a table");
}

/// The output of `check` for a URL, and whether it exits with 0.
fn check(url: &str) -> (bool, String) {
    let url = format!("-Ddb.url.0=jdbc:{url}");
    let (code, said) = Node::new().tool(&[
        "check",
        "--members",
        "127.0.0.1",
        "--ip",
        "127.0.0.1",
        &url,
        "-Ddb.user=probe",
        "-Ddb.password=secret",
    ]);
    assert!(!said.contains("secret") && !said.contains("changeit"), "{said}");
    (code == 0, said)
}

#[test]
fn tls_to_mysql_follows_the_url() {
    let Some(secure) = MariaDb::start_with_tls() else { return };
    let plain = MariaDb::start().unwrap();
    let store =
        |name| format!("trustCertificateKeyStoreUrl=file:{}&trustCertificateKeyStorePassword=changeit", key_file(name));
    let (trusted, stranger) = (store("trusted.p12"), store("client-certificate.pem"));
    secure.sql("SELECT 1");
    for (host, parameters, is_used, said) in [
        ("127.0.0.1", String::new(), true, "with TLS"),
        ("127.0.0.1", "useSSL=true&requireSSL=true".to_owned(), true, "with TLS"),
        ("127.0.0.1", "useSSL=false".to_owned(), false, "Access denied"),
        ("127.0.0.1", format!("sslMode=VERIFY_CA&{trusted}"), true, "with TLS"),
        ("127.0.0.1", format!("sslMode=VERIFY_CA&{stranger}"), false, "requires TLS"),
        ("127.0.0.1", trusted.clone(), true, "with TLS"),
        ("127.0.0.1", stranger.clone(), false, "requires TLS"),
        ("127.0.0.1", "verifyServerCertificate=true".to_owned(), false, "requires TLS"),
        ("localhost", format!("sslMode=VERIFY_IDENTITY&{trusted}"), true, "with TLS"),
        ("127.1", format!("sslMode=VERIFY_IDENTITY&{trusted}"), false, "requires TLS"),
    ] {
        let found = check(&format!("mysql://{host}:{}/nacos?{parameters}", secure.port));
        assert!(found.0 == is_used && found.1.contains(said), "{parameters}: {}", found.1);
    }
    assert_eq!(secure.sql("SHOW TABLES IN nacos"), "", "a check changes nothing");
    if plain.sql("SELECT @@ssl_cert") == "NULL" {
        let at = |parameters| check(&format!("mysql://127.0.0.1:{}/nacos?{parameters}", plain.port));
        assert!(at("useSSL=true").1.contains("without TLS") && !at("sslMode=REQUIRED").0);
    }
}

#[test]
fn tls_to_postgresql_follows_the_url() {
    let Some(server) = Postgres::start() else { return };
    let root = |name| format!("sslmode=verify-full&sslrootcert={}", key_file(name));
    for (parameters, is_used) in [
        ("sslmode=require".to_owned(), true),
        ("sslmode=disable".to_owned(), false),
        (root("certificate.pem"), true),
        (root("client-certificate.pem"), false),
        (format!("sslrootcert={}", key_file("certificate.pem")), true),
        (format!("sslrootcert={}", key_file("client-certificate.pem")), false),
    ] {
        let found = check(&format!("postgresql://localhost:{}/postgres?{parameters}", server.port));
        assert_eq!(found.0, is_used, "{parameters}: {}", found.1);
    }
}
