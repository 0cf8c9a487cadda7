//! The commands identify the node that they reach, and check their effect.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};

use super::foreign::serve;
use super::node::{KEY, Node, cluster, copy, standalone, standalone_with, text, tool};

/// Runs a command on the home of a node, without the flags of that node.
fn from_another_shell(node: &Node, words: &[&str]) -> (i32, String) {
    tool(&[words, &["--home", text(node.home.path())]].concat(), &[])
}

#[test]
fn commands_reach_the_node_of_their_home_and_no_other() {
    let (mut first, folder) = (standalone(), tempfile::tempdir().unwrap());
    let mut second = Node { port: first.port, address: "127.0.0.2", ..Node::new() };
    second.start().until_ready();
    first.publish("app", "of-the-first");
    second.publish("app", "of-the-second");
    let file = folder.path().join("backup");
    second.run(&["backup", text(&file)]);
    assert!(fs::read_to_string(&file).unwrap().contains("of-the-second"));
    second.run(&["enable-auth"]);
    assert_eq!([first.read("app").0, second.read("app").0], [200, 403]);
    assert!(second.run(&["status"]).contains("Authentication:  on"));

    first.kill();
    assert_eq!(second.tool(&["--health"]).0, 0);
    let mut successor = Node { port: first.port, ..Node::new() };
    successor.start().until_ready();
    for words in [&["status"][..], &["migrate", "--from", &format!("http://127.0.0.2:{}", second.port)]] {
        let (code, said) = first.tool(words);
        assert!(code == 2 && said.contains("is not the node of"), "{words:?}: {said}");
    }
    let duplicate = Node::new();
    copy(&successor.data(), &duplicate.data());
    let (code, said) = duplicate.tool(&["status", &format!("-Dserver.port={}", first.port)]);
    assert!(code == 2 && said.contains("no node is running in"), "{said}");
}

#[test]
fn neither_a_second_start_nor_a_damaged_note_hides_the_node_of_a_home() {
    let node = standalone();
    let (code, said) =
        node.tool(&["--mode", "standalone", "--port", &Node::new().port.to_string(), "-Dtandem.grpc=false"]);
    assert_eq!(code, 2, "{said}");
    node.run(&["status"]);
    node.save("data/last-start.json", "{");
    node.run(&["status"]);
}

#[test]
fn status_blames_the_password_only_if_that_is_refused() {
    let home = tempfile::tempdir().unwrap();
    for (status, is_blamed) in [(403, true), (500, false), (503, false), (429, false)] {
        let url = serve(move |_| (status, String::new()));
        let words = ["status", "--at", &url, "--user", "nacos", "--home", text(home.path())];
        let (code, said) = tool(&words, &[("NACOS_PASSWORD", "right")]);
        assert_eq!((code, said.contains("NACOS_PASSWORD")), (2, is_blamed), "{said}");
    }
}

#[test]
fn enable_auth_refuses_a_node_whose_flags_win_over_the_file() {
    let key = format!("-Dnacos.core.auth.default.token.secret.key={KEY}");
    for flag in ["-Dnacos.core.auth.enabled=false", &key] {
        let node = standalone_with(vec![flag.to_owned()]);
        let (code, said) = from_another_shell(&node, &["enable-auth"]);
        assert!(code == 2 && said.contains("comes from the flag -Dnacos.core.auth."), "{said}");
        assert!(!node.home.path().join("conf/custom.properties").exists());

        node.save("conf/custom.properties", format!("nacos.core.auth.enabled=true\n{}", &key[2..]));
        let (code, said) = from_another_shell(&node, &["enable-auth"]);
        assert_eq!(code == 0, node.read("app").0 == 403, "{said}");
    }
}

#[test]
#[ignore = "waits for the command to give up"]
fn enable_auth_fails_if_the_node_stays_open() {
    let other = tempfile::Builder::new().suffix(".properties").tempfile().unwrap();
    fs::write(other.path(), "nacos.core.auth.enabled=false").unwrap();
    let node = standalone_with(vec![format!("-Dspring.config.additional-location={}", text(other.path()))]);
    let (code, said) = from_another_shell(&node, &["enable-auth"]);
    assert!(code == 2 && said.contains("still serves callers without a login"), "{said}");
}

#[test]
fn enable_auth_keeps_the_link_and_the_encoding_of_the_file() {
    for bytes_of in [u16::to_le_bytes, u16::to_be_bytes] {
        let mut node = Node::new();
        node.save("shared.properties", Vec::from_iter("\u{feff}# 配置".encode_utf16().flat_map(bytes_of)));
        let link = node.home.path().join("conf/custom.properties");
        fs::create_dir(link.parent().unwrap()).unwrap();
        symlink("../shared.properties", &link).unwrap();
        node.start().until_ready();
        node.run(&["enable-auth"]);
        assert_eq!(node.read("app").0, 403);
        assert!(link.is_symlink() && link.metadata().unwrap().permissions().mode() & 0o777 == 0o600);
    }
}

#[test]
fn enable_auth_closes_one_member_and_names_the_others() {
    let nodes = cluster();
    let said = nodes[0].run(&["enable-auth"]);
    assert_ne!(nodes[0].read("app").0, 404);
    let advice = said.lines().find(|line| line.contains("need authentication too")).unwrap();
    assert_eq!(nodes.each_ref().map(|node| advice.contains(&format!(":{}", node.port))), [false, true, true]);
}
