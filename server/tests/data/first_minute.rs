//! A node without any setting, `status`, and `enable-auth`.

use std::fs::File;
use std::process::Command;

use tandem_test_support::process::Process;

use super::clients::{Api, Sdk};
use super::node::{KEY, Node, PROGRAM, cluster, standalone, standalone_with};

#[test]
fn a_node_without_settings_serves_this_machine_and_gets_logins_by_one_command() {
    let mut node = Node::new();
    let (user, log) = (node.home.path().to_owned(), File::create(node.home.path().join("log")).unwrap());
    let command = |words: &[&str]| {
        let mut command = Command::new(PROGRAM);
        command.env_clear().env("HOME", &user).args(words);
        command
    };
    let run = |words: &[&str]| {
        let output = command(words).output().unwrap();
        (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    };
    node.process = Some(Process(command(&["--port", &node.port.to_string()]).stdout(log).spawn().unwrap()));
    let url = format!("the console is at http://127.0.0.1:{}/nacos/ (reachable only from this machine)", node.port);
    node.until("it prints its URL", |node| node.is_ready() && node.log().contains(&url));
    assert!(std::net::TcpStream::connect(("127.0.0.2", node.port)).is_err());
    assert_eq!(run(&["--health"]).0, 0);
    let (code, said) = run(&["status"]);
    assert!(
        code == 0 && said.contains("emulates the API of Nacos 2.3.2") && said.contains("Authentication:  off"),
        "{said}"
    );
    assert!(said.contains(&format!("127.0.0.1:{}: up, Tandem, emulating Nacos 2.3.2", node.port)), "{said}");

    let _client = Sdk::connect(&Api { node: &node, token: String::new() }, "shop");
    node.write("POST /v1/ns/instance", "serviceName=web&ip=10.0.0.9&port=80");
    let (code, said) = run(&["enable-auth"]);
    assert!(code == 1 && said.contains("127.0.0.1: shop") && said.contains("10.0.0.9: sends heartbeats"), "{said}");
    assert!(!user.join("nacos/conf").exists());

    let (code, said) = run(&["enable-auth", "--force"]);
    let password = said.split_once("with the password ").unwrap().1.lines().next().unwrap();
    node.until("it needs a login", |node| node.read("app").0 == 403);
    let login = |password: &str| node.send("POST /v1/auth/login", &format!("username=nacos&password={password}")).0;
    assert_eq!((code, login(password), login("nacos")), (0, 200, 403));
    assert!(run(&["status"]).1.contains("Authentication:  on"));
    assert_eq!(run(&["enable-auth"]), (0, "Authentication is already enabled.\n".to_owned()));
}

#[test]
fn clients_that_log_in_already_are_not_locked_out() {
    let node = standalone();
    node.save(
        "conf/application.properties",
        format!("nacos.core.auth.plugin.nacos.token.secret.key={KEY}\nnacos.core.auth.enabled=false"),
    );
    node.until("it has the key", |node| node.log().contains("the settings were reloaded"));
    let user = Api { node: &node, token: String::new() }.add_user("shop", &[":*:*"]);
    let client = Sdk::connect(&user, "shop");
    client.subscribe("public", "web");
    node.run(&["enable-auth"]);
    node.until("it needs a login", |node| node.read("app").0 == 403);
    client.subscribe("public", "cart");
    let (code, said) = standalone_with(vec!["-Dnacos.core.auth.enabled=false".to_owned()]).tool(&["enable-auth"]);
    assert!(code == 2 && said.contains("overrides every file"), "{said}");
}

#[test]
fn status_shows_members_leader_and_alarms() {
    let mut nodes = cluster();
    let said = nodes[0].run(&["status"]);
    assert!(said.contains("Members:         3") && said.contains("Raft leader:     127.0.0.1:"), "{said}");
    nodes[1..].iter_mut().for_each(Node::kill);
    nodes[0]
        .until("it has an alarm", |node| matches!(node.tool(&["status"]), (1, said) if said.contains("no_quorum: ")));
    assert_eq!(nodes[1].tool(&["status"]).0, 2);
}
