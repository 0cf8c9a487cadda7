//! Tables of MySQL whose collations differ, as those of Nacos 3.3 do.

use tandem_test_support::mariadb::MariaDb;

use super::clients::{Api, PASSWORD, closing};
use super::moving::on_mysql;
use super::node::standalone_with;

const TABLES: [&str; 9] = [
    "users",
    "roles",
    "permissions",
    "config_info",
    "config_info_beta",
    "config_info_tag",
    "config_tags_relation",
    "tenant_info",
    "his_config_info",
];

#[test]
fn every_table_may_have_another_collation() {
    let Some(server) = MariaDb::start() else { return };
    let mut node = standalone_with([closing(&[PASSWORD]), on_mysql(&server, "nacos")].concat());
    node.kill();
    let languages = ["unicode", "general", "swedish", "spanish", "polish", "czech", "danish", "roman", "slovak"];
    for (table, language) in TABLES.iter().zip(languages) {
        server
            .sql(&format!("ALTER TABLE nacos.{table} CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_{language}_ci"));
    }
    assert_eq!(node.refusal(), None);
    let admin = Api::admin(&node);
    admin.done("POST /v1/console/namespaces", &[("customNamespaceId", "dev"), ("namespaceName", "dev")]);
    let config = [("tenant", "dev"), ("dataId", "app"), ("group", "DEFAULT_GROUP")];
    admin.done("POST /v1/cs/configs", &[&config[..], &[("content", "1"), ("config_tags", "x")]].concat());
    admin.done("POST /v1/cs/configs", &[&config[..], &[("content", "2"), ("tag", "blue")]].concat());
    assert_eq!(admin.done("GET /v1/cs/configs", &[&config[..], &[("tag", "blue")]].concat()), "2");
    assert!(
        admin.done("GET /v1/cs/configs", &[&config[..], &[("show", "all")]].concat()).contains(r#""configTags":"x""#)
    );
    for params in [&[][..], &[("show", "all"), ("namespaceId", "dev")]] {
        assert!(admin.done("GET /v1/console/namespaces", params).contains(r#""configCount":1"#));
    }

    let reader = admin.add_user("zoe", &["dev:*:*"]);
    assert_eq!(reader.read("dev", "app").as_deref(), Some("1"));
    node.run(&["check", "--mode", "standalone", "--ip", "127.0.0.1"]);
    admin.done("DELETE /v1/auth/roles", &[("role", "zoe"), ("username", "zoe")]);
    assert_eq!(reader.read("dev", "app"), None);
    admin.done("DELETE /v1/auth/users", &[("username", "zoe")]);
    admin.done("DELETE /v1/cs/configs", &config);
    assert_eq!(server.sql("SELECT count(*) FROM nacos.permissions"), "0");
    assert!(!node.log().contains("collation"), "{}", node.log());
}
