//! Pages of other sites, and DNS names that a stranger has pointed at a node.

use super::clients::{Api, PASSWORD, closed_node};
use super::node::{Node, standalone};

const READ: &str = "GET /v1/cs/configs?dataId=app&group=G";
const WRITE: &str = "POST /v1/cs/configs?dataId=app&group=G&content=replaced";
const BACKUP: &str = "GET /v1/core/ops/backup";
const BLOG: &str = "Host: 127.0.0.1\r\nOrigin: http://blog.example";

fn statuses(node: &Node, headers: &str) -> [u16; 4] {
    [READ, WRITE, BACKUP, "GET /console/services"].map(|line| node.call(line, headers, b"").0)
}

#[test]
fn they_get_nothing_at_a_node_without_logins() {
    let node = standalone();
    node.publish("app", "secret");
    for headers in [BLOG, "Origin: null", "Host: blog.example:8848", "Host: blog.example.\r\nX-Forwarded-For: 10.0.0.1"]
    {
        assert_eq!(statuses(&node, headers), [403; 4], "{headers}");
    }
    assert_eq!(node.call(READ, "Sec-Fetch-Site: cross-site\r\nSec-Fetch-Dest: script", b"").0, 403);
    assert_eq!(node.read("app").1, "secret");
    for headers in
        ["Host: localhost:8848", "Host: [::1]", "Host: nacos", "Host: a.b.svc", "Host: n:1\r\nOrigin: http://n:1"]
    {
        assert_eq!(statuses(&node, headers), [200; 4], "{headers}");
    }
    assert_eq!(
        node.call("GET /console/services", "Sec-Fetch-Site: cross-site\r\nSec-Fetch-Dest: document", b"").0,
        200
    );
}

#[test]
fn a_link_of_another_site_gives_no_command() {
    let node = standalone();
    let browser = "Host: 127.0.0.1\r\nUser-Agent: Mozilla/5.0\r\nAccept-Language: en";
    let statuses = |headers: &str| {
        let lines =
            [BACKUP, "GET /v2/core/loader/reloadCurrent?count=0", "GET /v1/ns/service/list?pageNo=1&pageSize=1"];
        lines.map(|line| node.call(line, &format!("{browser}\r\n{headers}"), b"").0 == 403)
    };
    assert_eq!(statuses("Sec-Fetch-Site: cross-site\r\nSec-Fetch-Dest: document"), [true, true, false]);
    // Over plain HTTP to another host, a browser sends no `Sec-Fetch` headers, and the page may suppress `Referer`.
    assert_eq!(statuses("Referer: http://blog.example/"), [true, true, false]);
    assert_eq!(statuses("Accept: image/png,*/*"), [true, true, false]);
    assert_eq!(statuses("Sec-Fetch-Site: none\r\nSec-Fetch-Dest: document"), [false; 3]);
    assert_eq!(statuses("Referer: http://127.0.0.1/nacos/"), [false; 3]);
}

#[test]
fn clients_know_a_node_that_is_open_to_its_network_by_any_name() {
    let mut node = Node { address: "0.0.0.0", ..Node::with(&["-Dnacos.core.auth.enabled=false"]) };
    node.start().publish("app", "x");
    assert_eq!(statuses(&node, "Host: nacos.example.com")[..3], [200, 200, 403]);
    assert_eq!(statuses(&node, "Host: nacos.example.com\r\nAccept-Language: en"), [403; 4]);
}

#[test]
fn the_operator_lists_sites_and_names() {
    let cors =
        ["allowed-origins=http://blog.example", "allowed-methods=GET"].map(|it| format!("-Dnacos.console.cors.{it}"));
    let mut node = Node::with(&[&cors[0], &cors[1], "-Dtandem.http.hosts=nacos.example.com"]);
    node.start().publish("app", "x");
    assert_eq!(statuses(&node, BLOG), [200, 403, 403, 403]);
    assert_eq!(statuses(&node, "Host: nacos.example.com\r\nAccept-Language: en"), [200; 4]);

    let closed = closed_node(&[PASSWORD, &cors[0]]);
    let write = format!("{WRITE}&accessToken={}", Api::admin(&closed).token);
    assert_eq!([BLOG, "Origin: http://other.example"].map(|headers| closed.call(&write, headers, b"").0), [200, 403]);
}
