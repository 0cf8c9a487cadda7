//! What a browser at the console does not send: requests without permission, and from other sites. Also the settings.

use std::io::{Cursor, Write as _};

use serde_json::json;
use zip::CompressionMethod;
use zip::write::{SimpleFileOptions, ZipWriter};

use crate::clients::{Api, closed_node};
use crate::node::{FORM, Node, standalone_as_1_4, standalone_with, text};

/// Parameters by which every page and action finds the data in the namespace `own`.
const OWN: &str = "ns=own&group=DEFAULT_GROUP&dataId=d&service=DEFAULT_GROUP@@s&version=1&from=1";
const INPUT: &str = "confirmed=yes&ip=10.66.66.66&port=80&cluster=DEFAULT&weight=2&content=x&to=own\
    &policy=OVERWRITE&id=own&name=reader&role=reader&resource=own:*:*&access=r&within=*&password=p";
/// Every action but a user's own password and the logout.
const ACTIONS: [(&str, &[&str]); 11] = [
    ("configs", &["delete", "export"]),
    ("config", &["delete", "stop-beta"]),
    ("edit", &["publish"]),
    ("import", &["import"]),
    ("clone", &["clone"]),
    ("service", &["online", "offline", "weight", "healthy", "unhealthy"]),
    ("namespaces", &["create", "rename", "delete"]),
    ("users", &["add-user", "set-password", "delete-user"]),
    ("roles", &["add-role", "delete-role"]),
    ("permissions", &["add-permission", "delete-permission"]),
    ("cluster", &["backup"]),
];

fn send(node: &Node, token: &str, line: &str, header: &str, form: &str) -> (u16, String) {
    let headers = format!("{FORM}\r\nHost: node\r\nCookie: a=b; tandem_session={token}{header}");
    let (status, body) = node.call(line, &headers, form.as_bytes());
    (status, String::from_utf8_lossy(&body).into_owned())
}

#[test]
fn no_action_passes_without_its_permission_or_from_another_site() {
    let node = closed_node(&["-Dtandem.auth.password=secret"]);
    let admin = Api::log_in(&node, "nacos", "secret");
    admin.done("POST /v1/console/namespaces", &[("customNamespaceId", "own"), ("namespaceName", "Hidden")]);
    admin.publish("own", "d", "former hunter2");
    admin.publish("own", "d", "hunter2");
    admin.publish("own", "visible", "x");
    admin.register("own", "s", "10.66.66.66", json!({"key": "hunter2"}));
    let users = [("reader", "own:*:*", "r"), ("neighbour", "other:*:*", "rw"), ("narrow", "own:*:config/vis*", "rw")];
    let [reader, neighbour, narrow] = users.map(|(name, resource, action)| {
        admin.done("POST /v1/auth/users", &[("username", name), ("password", "p")]);
        admin.done("POST /v1/auth/roles", &[("username", name), ("role", name)]);
        admin.done("POST /v1/auth/permissions", &[("role", name), ("resource", resource), ("action", action)]);
        Api::log_in(&node, name, "p").token
    });

    let passed = |token: &str, header: &str| {
        let actions = ACTIONS.iter().flat_map(|(page, actions)| actions.iter().map(move |action| (*page, *action)));
        let passes = |(page, action): &(&str, &str)| {
            let form = format!("do={action}&{INPUT}&{}=on", super::pick("own", "DEFAULT_GROUP", "d"));
            let (status, page) = send(&node, token, &format!("POST /console/{page}?{OWN}"), header, &form);
            // A selection does not tell whether a configuration that the user may not read exists.
            status != 403 && !(status == 404 && page.contains("or you may not read it"))
        };
        actions.filter(passes).map(|(_, action)| action).collect::<Vec<_>>()
    };
    assert_eq!(passed(&reader, ""), ["export"]);
    let other_sites = ["\r\nOrigin: http://elsewhere.example", "\r\nSec-Fetch-Site: same-site"];
    for (token, header) in
        [("", ""), (&neighbour, ""), (&narrow, ""), (&admin.token, other_sites[0]), (&admin.token, other_sites[1])]
    {
        assert_eq!(passed(token, header), [""; 0], "{header}");
    }
    assert_eq!(admin.read("own", "d").unwrap(), "hunter2");

    let leaks = |token: &str, header: &str| {
        let leaks = |(method, path): &(&str, &str)| {
            send(&node, token, &format!("{method} {path}?{OWN}"), header, "do=review&content=x").1.contains("hunter2")
        };
        tandem_console::routes().filter(leaks).collect::<Vec<_>>()
    };
    assert!(leaks(&reader, "").len() >= 6, "the parameters find the data: {:?}", leaks(&reader, ""));
    assert_eq!(
        [leaks("", ""), leaks(&neighbour, ""), leaks(&narrow, ""), leaks(&admin.token, other_sites[0])].concat(),
        []
    );
    let get = |token: &str, url: &str| send(&node, token, &format!("GET {url}"), "", "");
    assert!(!get(&neighbour, "/console/namespaces").1.contains("Hidden"));
    assert!(get(&narrow, "/console/configs?ns=own").1.contains(r#"id="total">1<"#));
    assert_eq!(get(&narrow, "/console/history?ns=own&group=DEFAULT_GROUP&dataId=visible&version=1").0, 404);
    // The API ignores the cookie, and a link plants no action in the login form.
    assert_eq!(get(&admin.token, "/v1/cs/configs?tenant=own&group=DEFAULT_GROUP&dataId=d").0, 403);
    assert!(!get("", "/console/config?do=delete&confirmed=yes").1.contains("confirmed"));
}

#[test]
fn lists_are_paged_and_large_contents_pass_the_editor() {
    let node = standalone_with(Vec::new());
    (0..51).for_each(|number| node.publish(&format!("c{number:02}"), "x"));
    let rows = |query: &str| node.get(&format!("/console/configs?{query}")).1.matches(r#"name="pick"#).count();
    assert_eq!(["", "page=2", "page=99999999999", "page=-1", "q=c*5"].map(rows), [50, 1, 0, 50, 6]);
    assert_eq!(node.get(&format!("/console/configs?q={}", "x".repeat(257))).0, 400);

    let form = format!("dataId=large&group=G&content={}", "0123456789abcde%0D%0A".repeat(200_000));
    let review = node.send("POST /console/edit", &format!("do=review&{form}")).1;
    let seen = &review.split_once(r#"name="seen" value=""#).unwrap().1[..32];
    assert_eq!(node.send("POST /console/edit", &format!("do=publish&seen={seen}&{form}")).0, 303);
    assert!(node.read("large").1 == "0123456789abcde\n".repeat(200_000));
}

#[test]
fn a_large_archive_is_imported_and_a_persistent_instance_goes_offline() {
    let node = standalone_with(Vec::new());
    let (mut archive, content) = (ZipWriter::new(Cursor::new(Vec::new())), "x".repeat(5 << 20));
    archive.start_file("G/large", SimpleFileOptions::default().compression_method(CompressionMethod::Stored)).unwrap();
    archive.write_all(content.as_bytes()).unwrap();
    let head = b"--B\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a.zip\"\r\n\r\n";
    let form = [head, archive.finish().unwrap().get_ref().as_slice(), b"\r\n--B--\r\n"].concat();
    let line = "POST /console/import?ns=&import=true&do=import";
    assert_eq!(node.call(line, "Content-Type: multipart/form-data; boundary=B", &form).0, 200);
    assert!(node.read("large").1 == content);

    let instance = "ip=127.0.0.1&port=9&cluster=DEFAULT";
    node.write("POST /v1/ns/instance", &format!("serviceName=db&{instance}&ephemeral=false&weight=3"));
    let offline = format!("do=offline&confirmed=yes&{instance}");
    assert_eq!(node.send("POST /console/service?service=DEFAULT_GROUP@@db", &offline).0, 303);
    let page = node.get("/console/service?service=DEFAULT_GROUP@@db").1;
    assert!(["persistent", "Take online", r#"name="weight" value="3""#].iter().all(|it| page.contains(it)), "{page}");
}

#[test]
fn a_console_that_cannot_work_is_replaced_and_one_property_switches_it_off() {
    let later = tempfile::tempdir().unwrap();
    std::fs::create_dir(later.path().join("js")).unwrap();
    std::fs::write(later.path().join("index.html"), "loading").unwrap();
    std::fs::write(later.path().join("js/main.js"), "get('v1/console/server/guide')").unwrap();
    for (path, warning) in
        [(later.path().to_owned(), "needs tandem.compat=2.3"), (later.path().join("absent.jar"), "cannot read")]
    {
        let node = standalone_as_1_4(&[format!("-Dtandem.console={}", text(&path))]);
        assert!(node.log().lines().any(|line| line.contains("WARN") && line.contains(warning)), "{}", node.log());
        assert!(node.get("/").1.contains("console.css"));
    }
    let node = standalone_with(vec!["-Dtandem.console.enabled=false".to_owned()]);
    assert_eq!(node.get("/").0, 404);
    assert!(tandem_console::routes().all(|(method, path)| node.send(&format!("{method} {path}"), "").0 == 404));
}

#[test]
fn links_follow_the_prefix_of_a_proxy() {
    let node = crate::node::standalone();
    for (prefix, path) in [("/ops/", "/ops/nacos"), ("/nacos", "/nacos"), ("//elsewhere", "/nacos"), ("/a;b", "/nacos")]
    {
        let page = node.call("GET /console/services", &format!("X-Forwarded-Prefix: {prefix}"), b"").1;
        let page = String::from_utf8(page).unwrap().replace("&#x2f;", "/");
        assert!(page.contains(&format!(r#"<base href="{path}/console/">"#)), "{prefix}: {page:.600}");
    }
}

#[test]
fn the_list_on_the_first_page_exports_and_deletes() {
    let node = crate::node::standalone();
    assert_eq!(node.send("POST /v1/cs/configs", "dataId=d&group=G&content=x").0, 200);
    let page = node.get("/console/").1;
    let pick = page.split('"').find(|word| word.starts_with("pick.")).unwrap();

    let (status, archive) = node.call("POST /console/", FORM, b"do=export");
    assert_eq!(status, 200, "{}", String::from_utf8_lossy(&archive));
    assert_eq!(tandem_config::archive::read(&archive).unwrap()[0].data_id, "d");

    let pick: String = url::form_urlencoded::byte_serialize(pick.as_bytes()).collect();
    node.send("POST /console/", &format!("do=delete&confirmed=yes&{pick}=on"));
    assert_eq!(node.get("/v1/cs/configs?dataId=d&group=G").0, 404);
}
