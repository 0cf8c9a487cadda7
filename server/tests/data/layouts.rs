//! The schemas of later versions of Nacos, keys of encrypted contents, and backups between all layouts.

use tandem_test_support::mariadb::MariaDb;
use tandem_test_support::postgres::Postgres;

use super::moving::on_mysql;
use super::node::{AS_1_4, FORM, KEY, Node, standalone, standalone_as_1_4, standalone_with, text};

/// Changes the tables that a node creates into those of a version.
pub(super) fn database_of(version: &str, server: &MariaDb) -> Vec<String> {
    let name = format!("v{}", version.replace('.', ""));
    let flags = on_mysql(server, &name);
    drop(standalone_with(flags.clone()));
    let each = |change| {
        ["config_info", "config_info_beta", "his_config_info"].map(|it| format!("ALTER TABLE {it} {change}")).join(";")
    };
    let changes = match version {
        "1.4" => each("DROP encrypted_data_key"),
        "2.3" => each("MODIFY encrypted_data_key text NOT NULL"),
        _ => "RENAME TABLE config_info_tag TO config_info_gray; DROP TABLE config_info_beta, config_info_aggr; \
              ALTER TABLE config_info_gray CHANGE tag_id gray_name varchar(128) NOT NULL, ADD gray_rule text NOT NULL, \
              ADD encrypted_data_key varchar(256) NOT NULL DEFAULT ''; ALTER TABLE his_config_info \
              ADD publish_type varchar(50) DEFAULT 'formal', ADD gray_name varchar(50), ADD ext_info longtext"
            .to_owned(),
    };
    server.sql(&format!("USE {name}; {changes}"));
    if version == "3.1" {
        server.sql(
            "INSERT INTO v31.config_info (data_id, group_id, tenant_id, content) VALUES ('seed', 'S', 'public', 'x')",
        );
    }
    flags
}

#[test]
fn the_tables_of_3_2_tell_that_version() {
    let Some(server) = MariaDb::start() else { return };
    let mut flags = database_of("3.1", &server);
    server.sql("USE v31; DROP TABLE tandem_schema; CREATE TABLE ai_resource (id bigint PRIMARY KEY)");
    flags.push("-Dtandem.auth.password=Correct-horse-1".to_owned());
    flags.push("-Dnacos.deployment.type=server".to_owned());
    let mut node = Node { flags, ..Node::new() };
    node.start().until_ready();
    assert!(node.get("/v1/console/server/state").1.contains(r#""version":"3.2.0""#), "{}", node.log());
}

/// The keys that a reader and the history get.
fn keys(node: &Node) -> [String; 2] {
    let field = |path: &str, pointer: &str| {
        let answer: serde_json::Value = serde_json::from_str(&node.get(path).1).unwrap();
        answer.pointer(pointer).and_then(|it| it.as_str()).unwrap_or_default().to_owned()
    };
    let entry = field("/v1/cs/history?search=accurate&dataId=cipher&group=E", "/pageItems/0/id");
    ["/v1/cs/configs?dataId=cipher&group=E&show=all".to_owned(), format!("/v1/cs/history?nid={entry}")]
        .map(|path| field(&path, "/encryptedDataKey"))
}

fn keeps_keys(node: &Node) {
    let publish = |form: &str| node.write("POST /v1/cs/configs", &format!("dataId=cipher&group=E&{form}"));
    publish("content=1&encryptedDataKey=one");
    assert_eq!(keys(node), ["one", "one"]);
    publish("content=2");
    assert_eq!(keys(node), ["", "one"]);
    publish("content=3&encryptedDataKey=three");
    assert_eq!(keys(node), ["three", ""]);
    for key in ["beta", "", "again"] {
        let form = format!("dataId=cipher&group=E&content=b&encryptedDataKey={key}");
        assert_eq!(node.call("POST /v1/cs/configs", &format!("{FORM}\r\nbetaIps: 127.0.0.7"), form.as_bytes()).0, 200);
        let beta = node.get("/v1/cs/configs?dataId=cipher&group=E&beta=true").1;
        assert_eq!(beta.split_once(r#""encryptedDataKey":""#).map_or("", |it| it.1.trim_end_matches(['"', '}'])), key);
    }
}

/// The answers of a node about its data, without the ids of rows.
fn answers(node: &Node) -> Vec<String> {
    let ids = regex::Regex::new(r#""(id|configCount)":[^,]+"#).unwrap();
    node.answers(0..1).into_iter().map(|(status, body)| format!("{status} {}", ids.replace_all(&body, ""))).collect()
}

#[test]
fn every_layout_serves_the_same_and_takes_the_backups_of_the_others() {
    let Some(server) = MariaDb::start() else { return };
    let Some(postgres) = Postgres::start() else { return };
    let shape = || {
        server.sql("SELECT table_schema, table_name, column_name, column_type FROM information_schema.columns WHERE table_schema LIKE 'v%' ORDER BY 1, 2, 3")
    };
    let storages = ["2.3", "2.5", "3.1"].map(|version| database_of(version, &server));
    let (before, embedded) = (shape(), standalone_as_1_4(&[]));
    embedded.fill(0);
    let right = answers(&embedded);
    keeps_keys(&embedded);
    let folder = tempfile::tempdir().unwrap();
    let (there, back) = (folder.path().join("there"), folder.path().join("back"));
    embedded.run(&["backup", text(&there)]);
    for flags in storages.into_iter().chain([postgres.flags()]) {
        let mut node = standalone_as_1_4(&flags);
        node.fill(0);
        assert_eq!(answers(&node), right, "{flags:?}");
        keeps_keys(&node);
        node.run(&["backup", text(&back), "--force"]);
        node.kill();
        node.run(&["restore", text(&there), "--force"]);
        let other = Node::with(&[AS_1_4]);
        other.run(&["restore", text(&back)]);
        for mut node in [node, other] {
            node.start().until_ready();
            assert_eq!(
                (answers(&node), keys(&node)),
                (right.clone(), ["three".to_owned(), String::new()]),
                "{flags:?}"
            );
            node.publish("later", "with a new id");
        }
    }
    assert_eq!(shape(), before);
}

#[test]
fn a_key_without_a_column_is_refused() {
    let Some(server) = MariaDb::start() else { return };
    let older = standalone_with(database_of("1.4", &server));
    for (node, more) in [(&older, ""), (&standalone(), "&tag=blue")] {
        let (status, said) = node.try_publish("cipher", &format!("x&encryptedDataKey=k{more}"));
        assert!(status == 500 && said.contains("no column encrypted_data_key"), "{said}");
        assert_eq!(node.read(&format!("cipher{more}")).0, 404);
    }
}

#[test]
fn the_default_namespace_of_3_x_has_twins() {
    let Some(server) = MariaDb::start() else { return };
    let mut flags = database_of("3.1", &server);
    // As Nacos 1.4, a node learns from the rows how the default namespace is stored.
    flags.push(AS_1_4.to_owned());
    server.sql(
        "USE v31; DELETE FROM users; DELETE FROM roles; INSERT INTO config_info (data_id, group_id, tenant_id, content, gmt_modified) \
         VALUES ('a', 'G', '', 'old', '2020-01-01'), ('a', 'G', 'public', 'a', '2021-01-01'), ('b', 'G', '', 'b', '2021-01-01'); \
         UPDATE config_info SET src_user = 'nacos_namespace_migrate' WHERE content = 'old'",
    );
    let mut node = standalone_with(flags.clone());
    assert_eq!([node.read("a").1, node.read("b").1], ["a", "b"]);
    assert!(
        node.get("/v1/cs/configs?search=accurate&dataId=&group=G&pageNo=1&pageSize=9").1.contains(r#""totalCount":2,"#)
    );
    let rows = |name| {
        server.sql(&format!(
            "SELECT tenant_id, content, src_user FROM v31.config_info WHERE data_id = '{name}' ORDER BY 1"
        ))
    };
    node.publish("a", "new");
    assert_eq!(rows("a"), "|new|nacos_namespace_migrate\npublic|new|NULL");
    node.write("DELETE /v1/cs/configs?dataId=a&group=G", "");
    assert_eq!((rows("a").as_str(), node.read("a").0), ("", 404));

    assert_eq!(server.sql("SELECT count(*) FROM v31.users"), "0");
    let more = [
        "-Dnacos.config.namespace.compatible.mode=false",
        "-Dnacos.core.auth.admin.enabled=true",
        "-Dtandem.auth.password=first",
    ];
    flags.extend(
        more.map(str::to_owned).into_iter().chain([format!("-Dnacos.core.auth.plugin.nacos.token.secret.key={KEY}")]),
    );
    node.flags = flags;
    node.start().until("the first user exists", |node| {
        node.send("POST /v1/auth/login", "username=nacos&password=first").0 == 200
    });
    node.until_ready();
    assert_eq!(node.read("b").0, 404);
}
