//! What a node does where its settings say nothing: about logins, passwords, its version, and data that it cannot see.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::Value;
use tandem_test_support::mariadb::MariaDb;

use super::clients::{Api, PASSWORD, closed_node, closing};
use super::moving::on_mysql;
use super::node::{AS_1_4, Node, list_members, standalone, standalone_with, start_cluster, text, tool};

const PUBLIC_KEY: &str = "-Dnacos.core.auth.default.token.secret.key=VGhpc0lzTXlDdXN0b21TZWNyZXRLZXkwMTIzNDU2Nzg=";

/// Exit code and output of `check` in a new home, without other settings than these.
fn checked(flags: &[&str], variables: &[(&str, &str)]) -> (i32, String) {
    let home = tempfile::tempdir().unwrap();
    tool(&[&["check", "--home", text(home.path())], flags].concat(), variables)
}

fn logs_in(node: &Node, password: &str) -> bool {
    node.send("POST /v1/auth/login", &format!("username=nacos&password={password}")).0 == 200
}

fn generated_password(node: &Node) -> Option<String> {
    let path = node.data().join("initial-password");
    let password = fs::read_to_string(&path).ok()?;
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    Some(password.trim().to_owned())
}

fn version(node: &Node) -> String {
    serde_json::from_str::<Value>(&node.get("/v3/admin/core/state").1).unwrap()["data"]["version"]
        .as_str()
        .unwrap()
        .to_owned()
}

fn unversioned(flags: Vec<String>) -> Node {
    Node { flags, ..Node::new() }
}

#[test]
fn a_node_that_other_hosts_must_reach_asks_about_logins() {
    let (image, token) = (("BASE_DIR", "/home/nacos"), ("NACOS_AUTH_TOKEN", super::node::KEY));
    for (flags, variables, why) in [
        (&["--address=0.0.0.0"][..], &[][..], "server.address (from the flag --address)"),
        (&["--ip=192.0.2.1"], &[], "nacos.server.ip (from the flag --ip)"),
        (&["--members=127.0.0.1:1,192.0.2.2:1", "--ip=127.0.0.1", "--port=1"], &[], "members on other hosts"),
        (&[], &[image, ("MODE", "standalone")], "a container"),
        (&[], &[image, ("MODE", "standalone"), token], "a container"),
    ] {
        let (code, said) = checked(flags, variables);
        let has_both_lines = ["enabled=true", "enabled=false"].iter().all(|line| said.contains(line));
        assert!(code == 2 && said.contains(why) && has_both_lines, "{flags:?} {variables:?}: {said}");
        assert_eq!(checked(flags, &[variables, &[("NACOS_AUTH_ENABLE", "false")]].concat()).0, 0, "{flags:?}");
    }
    let (code, said) = checked(&[], &[image, ("MODE", "standalone"), token, ("TANDEM_COMPAT", "3.1")]);
    assert!(code == 0 && said.contains("on for the admin API") && !said.contains("server.address"), "{said}");
    for flags in [&[][..], &["--members=127.0.0.1:1,localhost:2", "--port=1"]] {
        let (code, said) = checked(flags, &[]);
        assert!(code == 0 && said.contains("server.address = 127.0.0.1"), "{said}");
    }
}

#[test]
fn a_home_remembers_that_it_had_authentication() {
    let mut node = closed_node(&[]);
    node.flags.clear();
    assert!(node.refusal().unwrap().contains("it was enabled at the last start"));
    node.flags.push("-Dnacos.core.auth.enabled=false".to_owned());
    assert_eq!(node.refusal(), None);
    node.flags.clear();
    assert_eq!(node.refusal(), None);
}

#[test]
fn a_database_of_this_program_has_no_known_password() {
    let server = MariaDb::start();
    let storages = server.iter().map(|server| on_mysql(server, "own")).chain([Vec::new()]);
    for storage in storages {
        let mut nodes = [(); 3].map(|()| Node { flags: [closing(&[]), storage.clone()].concat(), ..Node::new() });
        start_cluster(&mut nodes);
        let passwords: Vec<_> = nodes.iter().filter_map(generated_password).collect();
        assert_eq!(passwords.len(), 1, "{storage:?}");
        for node in &nodes {
            assert!(logs_in(node, &passwords[0]) && !logs_in(node, "nacos"), "{}", node.log());
        }
    }
}

#[test]
fn the_tables_of_an_official_nacos_keep_their_password_from_this_host() {
    let Some(server) = MariaDb::start() else { return };
    let mut node = standalone_with(on_mysql(&server, "official"));
    server.sql("DROP TABLE official.tandem_schema");
    node.flags.extend(closing(&[AS_1_4]));
    node.start().until_ready();
    // A proxy on this host would pass the rights of an operator on.
    assert!(generated_password(&node).is_none() && !logs_in(&node, "nacos"));
    assert_eq!(node.send("POST /v3/auth/user/admin", "password=of-a-stranger").0, 400);
    assert_eq!(node.get("/v1/ns/distro/datums").0, 403);
    node.flags.push("-Dtandem.peer.trust-loopback=true".to_owned());
    node.start().until_ready();
    assert!(logs_in(&node, "nacos"));
}

#[test]
fn the_stated_password_works_as_soon_as_the_node_is_ready_and_the_known_one_cannot_be_set() {
    let node = closed_node(&[PASSWORD]);
    assert!(logs_in(&node, PASSWORD.split_once('=').unwrap().1));
    let (status, said) =
        Api::admin(&node).ask("PUT /v1/auth/users", &[("username", "nacos"), ("newPassword", "nacos")]);
    assert!(status == 400 && said.contains("tandem.auth.allow=default-password"), "{said}");
    let said = Node { flags: closing(&["-Dtandem.auth.password=nacos"]), ..Node::new() }.refusal().unwrap();
    assert!(said.contains("tandem.auth.allow=default-password"), "{said}");
}

#[test]
fn a_publicly_known_key_needs_its_allowance() {
    let mut node = Node::with(&["-Dnacos.core.auth.enabled=true", PUBLIC_KEY]);
    assert!(node.refusal().unwrap().contains("add tandem.auth.allow=public-key"));
    assert_eq!(node.tool(&["check"]).0, 2);
    node.flags.push("-Dtandem.auth.allow=public-key".to_owned());
    assert_eq!(node.refusal(), None);
}

#[test]
fn a_reader_of_a_service_gets_no_secret_of_its_health_check() {
    for (checker, version) in
        [(r#""type":"MYSQL","user":"u","pwd":"#, "1.4"), (r#""type":"HTTP","path":"/","headers":"#, "2.3")]
    {
        let node = closed_node(&[PASSWORD, &format!("-Dtandem.compat={version}")]);
        let (admin, db) = (Api::admin(&node), ("serviceName", "db"));
        admin.done("POST /v1/ns/instance", &[db, ("ip", "127.0.0.9"), ("port", "9"), ("ephemeral", "false")]);
        let set = |secret: &str| {
            let (checker, cluster) = (format!(r#"{{{checker}"{secret}"}}"#), ("clusterName", "DEFAULT"));
            let ports = [("checkPort", "9"), ("useInstancePort4Check", "true")];
            admin.done("PUT /v1/ns/cluster", &[db, cluster, ports[0], ports[1], ("healthChecker", &checker)]);
        };
        set("s3cr3t");
        set("******");
        let reader = admin.add_user("reader", &[]);
        admin.done("POST /v1/auth/permissions", &[("role", "reader"), ("resource", ":*:naming/*"), ("action", "r")]);
        for path in ["/v1/ns/service", "/v1/ns/catalog/service", "/v2/ns/service", "/v3/admin/ns/service"] {
            let [masked, shown] = [&reader, &admin].map(|user| user.done(&format!("GET {path}"), &[db]));
            assert!(
                masked.contains("******") && !masked.contains("s3cr3t") && shown.contains("s3cr3t"),
                "{path}: {masked} {shown}"
            );
        }
    }
}

#[test]
fn a_home_keeps_the_version_that_it_has_found() {
    let mut node = unversioned(Vec::new());
    node.start().until_ready();
    assert_eq!(version(&node), "2.3.2");
    node.flags.push("-Dnacos.deployment.type=server".to_owned());
    node.start().until_ready();
    assert_eq!(version(&node), "2.3.2");

    let mut by_keys = unversioned(node.flags.clone());
    by_keys.start().until_ready();
    assert_eq!(version(&by_keys), "3.1.0");

    // As a release before 0.3.0 has left it.
    fs::remove_file(node.data().join("node.json")).unwrap();
    node.start().until_ready();
    assert_eq!(version(&node), "1.4.1");
}

#[test]
fn a_new_home_takes_the_version_of_its_members_or_its_backup() {
    let mut nodes = [(); 3].map(|()| Node::with(&["-Dtandem.compat=2.2"]));
    start_cluster(&mut nodes);
    let [first, _, last] = &mut nodes;
    last.kill();
    fs::remove_dir_all(last.data()).unwrap();
    last.flags = Vec::new();
    last.start().until_ready();
    assert_eq!(version(last), "2.2.0");

    let (file, mut restored) = (first.home.path().join("backup"), unversioned(Vec::new()));
    first.run(&["backup", text(&file)]);
    restored.run(&["restore", text(&file)]);
    restored.start().until_ready();
    assert_eq!(version(&restored), "2.2.0");
}

#[test]
fn a_new_home_takes_the_version_of_official_tables() {
    let Some(server) = MariaDb::start() else { return };
    drop(standalone_with(on_mysql(&server, "old")));
    server.sql("DROP TABLE old.tandem_schema; ALTER TABLE old.config_info DROP COLUMN encrypted_data_key");
    let mut node = unversioned(on_mysql(&server, "old"));
    node.start().until_ready();
    assert_eq!(version(&node), "1.4.1");
}

#[test]
fn a_node_does_not_hide_the_data_of_derby() {
    let mut node = Node::new();
    node.save("data/derby-data/service.properties", "");
    let (refusal, (code, checked)) = (node.refusal().unwrap(), node.tool(&["check"]));
    assert!(code == 2 && [refusal, checked].iter().all(|said| said.contains("tandem-server migrate")));

    let mut moved = standalone();
    moved.publish("app", "migrated");
    moved.save("data/derby-data/service.properties", "");
    moved.start().until_serves("app", "migrated");
}

#[test]
fn new_members_wait_for_the_one_that_may_have_data() {
    let mut nodes = [standalone(), Node::new(), Node::new()];
    nodes[0].publish("app", "kept");
    nodes[0].kill();
    list_members(&nodes);
    let late = format!("127.0.0.1:{} must be running", nodes[0].port);
    nodes[1..].iter_mut().for_each(|node| _ = node.start());
    for node in &nodes[1..] {
        node.until("it names the member", |node| node.log().contains(&late));
        assert!(!node.is_ready() && node.read("app").0 != 404);
    }
    nodes[0].start();
    nodes.iter().for_each(|node| node.until_serves("app", "kept"));
}

#[test]
fn a_home_that_cannot_tell_whether_it_had_authentication_does_not_start() {
    let mut node = standalone();
    node.kill();
    fs::write(node.data().join("node.json"), "{").unwrap();
    let said = node.refusal().unwrap();
    assert!(said.contains("node.json cannot be read") && said.contains("nacos.core.auth.enabled"), "{said}");
}

#[test]
fn backups_of_a_cluster_without_data_never_displace_the_last_good_one() {
    let (mut node, folder) = (standalone(), tempfile::tempdir().unwrap());
    let latest = folder.path().join("latest.backup");
    let back_up = |node: &Node| {
        (0..3).for_each(|_| drop(node.run(&["backup", text(folder.path()), "--keep", "2"])));
        node.run(&["backup", text(&latest), "--force"]);
        let files = super::node::files(folder.path());
        (files.len(), files.values().filter(|bytes| String::from_utf8_lossy(bytes).contains("precious")).count())
    };
    node.publish("app", "precious");
    assert_eq!(back_up(&node), (3, 3));
    node.kill();
    fs::remove_dir_all(node.data()).unwrap();
    node.start().until_ready();
    assert_eq!(back_up(&node), (5, 2));
}

#[test]
fn check_names_a_folder_that_the_node_cannot_write() {
    use std::os::unix::process::CommandExt as _;
    // Another user may reach neither `TMPDIR` nor the folder of the build.
    let home = tempfile::tempdir_in("/tmp").unwrap();
    let (program, groups) = (home.path().join("tandem-server"), home.path().join("data/protocol/raft"));
    fs::create_dir_all(&groups).unwrap();
    fs::hard_link(super::node::PROGRAM, &program)
        .or_else(|_| fs::copy(super::node::PROGRAM, &program).map(drop))
        .unwrap();
    for (folder, mode) in [(home.path(), 0o777), (&home.path().join("data"), 0o777), (&groups, 0o555)] {
        fs::set_permissions(folder, fs::Permissions::from_mode(mode)).unwrap();
    }
    let mut check = std::process::Command::new(program);
    if rustix::process::getuid().is_root() {
        check.uid(65_532);
    }
    let output = check.args(["check", "--home", text(home.path())]).output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.code() == Some(2) && said.contains(&format!("cannot write into {}", text(&groups))),
        "{said}"
    );
}

#[test]
fn a_slip_about_access_prevents_the_start_and_a_stray_secret_is_not_shown() {
    for slip in ["-Dserver.adress=127.0.0.1", "-Dtandem.peer.trust-loopbak=false"] {
        assert_eq!(checked(&[slip], &[]).0, 2, "{slip}");
    }
    let node = Node::new();
    node.save("conf/application.properties", "db.password=\nhunter2-of-the-database\n");
    let said = node.run(&["check"]);
    assert!(said.contains("application.properties line 2") && !said.contains("hunter2"), "{said}");
}
