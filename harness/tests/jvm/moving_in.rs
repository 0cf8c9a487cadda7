//! Moves between Tandem and each real version of Nacos: through one database, through archives, and by `migrate`.
//! `.ci/nightly` runs these tests, with MySQL 8 in `TANDEM_MYSQLD`.

use std::io::Read as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use reqwest::{Client, Method};
use serde_json::Value;
use tandem_targets::{Cluster, launch, obtain};
use tandem_test_support::mariadb::MariaDb;
use tandem_test_support::process::ports;
use tandem_test_support::wait::eventually_ok;

const VERSIONS: [&str; 3] = ["1.4.1", "2.3.2", "3.1.0"];
/// 64 bytes, so that later versions sign with HS512.
const KEY: &str = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWYwMTIzNDU2Nzg5YWJjZGVmMDEyMzQ1Njc4OWFiY2RlZg==";
/// Settings that official nodes need before authentication comes on.
const AUTHENTICATION: &[(&str, &str)] = &[
    ("nacos.core.auth.caching.enabled", "false"),
    ("nacos.core.auth.server.identity.key", "k"),
    ("nacos.core.auth.server.identity.value", "v"),
    ("nacos.core.auth.enable.userAgentAuthWhite", "false"),
];
const FORM: &str = "application/x-www-form-urlencoded;charset=UTF-8";

/// A standalone server, asked through the API that it has.
struct Server {
    cluster: Cluster,
    is_v3: bool,
    client: Client,
    token: String,
}

impl Server {
    async fn start(target: &str, more: &[(&str, &str)]) -> Self {
        let mut options = crate::options();
        let keys = ["default", "plugin.nacos"]
            .map(|name| (format!("nacos.core.auth.{name}.token.secret.key"), KEY.to_owned()));
        let more = more.iter().chain(AUTHENTICATION);
        options.properties.extend(more.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).chain(keys));
        let cluster = launch(&target.parse().unwrap(), &options).await.unwrap();
        Server {
            cluster,
            is_v3: target.contains("@3."),
            client: Client::builder().no_proxy().build().unwrap(),
            token: String::new(),
        }
    }

    fn url(&self) -> String {
        self.cluster.node(0).unwrap().base_url()
    }

    fn request(&self, line: &str) -> reqwest::RequestBuilder {
        let (method, path) = line.split_once(' ').unwrap();
        let request = self.client.request(method.parse::<Method>().unwrap(), format!("{}{path}", self.url()));
        if self.token.is_empty() { request } else { request.bearer_auth(&self.token) }
    }

    async fn ask(&self, line: &str, form: &str) -> (u16, String) {
        let answer = self.request(line).header("content-type", FORM).body(form.to_owned()).send().await.unwrap();
        (answer.status().as_u16(), answer.text().await.unwrap())
    }

    async fn write(&self, line: &str, form: &str) {
        let (status, body) = self.ask(line, form).await;
        assert!(status == 200 && body != "false", "{line} {form:.100}: {status} {body}");
    }

    async fn publish(&self, form: &str) {
        self.write("POST /v1/cs/configs", &format!("group=G&{form}")).await;
    }

    async fn publish_beta(&self, form: &str) {
        let request = self.request(&format!("POST /v1/cs/configs?group=G&{form}")).header("betaIps", "127.0.0.1");
        assert_eq!(request.send().await.unwrap().text().await.unwrap(), "true");
    }

    async fn namespace(&self, id: &str) {
        let (line, name) = if self.is_v3 {
            ("POST /v3/admin/core/namespace", "namespaceId")
        } else {
            ("POST /v1/console/namespaces", "customNamespaceId")
        };
        self.write(line, &format!("{name}={id}&namespaceName={id}&namespaceDesc=of-{id}")).await;
    }

    async fn until(&self, line: &str, holds: impl Fn(u16, &str) -> bool) {
        eventually_ok(Duration::from_secs(60), async || {
            let (status, body) = self.ask(line, "").await;
            holds(status, &body).then_some(()).ok_or_else(|| format!("{line}: {status} {body}"))
        })
        .await;
    }

    /// An empty content stands for a missing configuration.
    async fn serves(&self, expected: &[(&str, &str)]) {
        for (name, content) in expected {
            let holds =
                |status, body: &str| if content.is_empty() { status == 404 } else { (status, body) == (200, content) };
            self.until(&format!("GET /v1/cs/configs?group=G&dataId={name}"), holds).await;
        }
    }

    async fn detail(&self, namespace: &str, name: &str) -> Value {
        let line = match self.is_v3 {
            true => format!("GET /v3/admin/cs/config?groupName=G&dataId={name}&namespaceId={namespace}"),
            false => format!("GET /v1/cs/configs?show=all&group=G&dataId={name}&tenant={namespace}"),
        };
        let mut answer: Value = serde_json::from_str(&self.ask(&line, "").await.1).unwrap();
        if self.is_v3 { answer["data"].take() } else { answer }
    }

    async fn log_in(&self, user: &str, password: &str) -> String {
        let line = if self.is_v3 { "POST /v3/auth/user/login" } else { "POST /v1/auth/login" };
        let (_, body) = self.ask(line, &format!("username={user}&password={password}")).await;
        let answer: Value = serde_json::from_str(&body).unwrap_or_default();
        answer["accessToken"].as_str().unwrap_or_else(|| panic!("{body}")).to_owned()
    }

    /// Gives Nacos 3 its first user, which the older versions have from the start.
    async fn ensure_administrator(&self) {
        if self.is_v3 {
            self.write("POST /v3/auth/user/admin", "password=nacos").await;
        }
    }

    /// The harness cannot tell when a node with authentication is ready, so that comes on by the file.
    async fn require_logins(&self) {
        let file =
            self.cluster.node(0).unwrap().logs.as_ref().unwrap().with_file_name("conf").join("application.properties");
        let on = "\nnacos.core.auth.enabled=true\nnacos.core.auth.admin.enabled=true\n";
        std::fs::write(&file, std::fs::read_to_string(&file).unwrap() + on).unwrap();
        self.until("GET /v1/cs/configs?dataId=a&group=G", |status, _| status == 403).await;
    }

    async fn export(&self, layout: &str) -> Vec<u8> {
        let line = match self.is_v3 {
            true => "GET /v3/admin/cs/config/export?namespaceId=out&ids=".to_owned(),
            false => format!("GET /v1/cs/configs?{layout}=true&tenant=out&ids="),
        };
        self.request(&line).send().await.unwrap().error_for_status().unwrap().bytes().await.unwrap().into()
    }

    async fn import(&self, namespace: &str, archive: &[u8]) -> String {
        self.namespace(namespace).await;
        let line = match self.is_v3 {
            true => format!("POST /v3/admin/cs/config/import?namespaceId={namespace}"),
            false => format!("POST /v1/cs/configs?import=true&namespace={namespace}"),
        };
        let head = b"--BOUND\r\nContent-Disposition: form-data; name=\"file\"; filename=\"x.zip\"\r\n\r\n";
        let request = self.request(&line).header("content-type", "multipart/form-data; boundary=BOUND");
        request.body([head, archive, b"\r\n--BOUND--\r\n"].concat()).send().await.unwrap().text().await.unwrap()
    }
}

/// The official schema, from the jars of a version.
async fn schema(version: &str) -> String {
    obtain(&format!("nacos@{version}").parse().unwrap(), &crate::options()).await;
    let jars =
        std::fs::read_dir(tandem_targets::cache_dir().unwrap().join("reference").join(version).join("lib")).unwrap();
    let is_config =
        |path: &PathBuf| path.file_name().unwrap().to_str().unwrap().starts_with(&format!("nacos-config-{version}"));
    let jar = jars.map(|it| it.unwrap().path()).find(is_config).unwrap();
    let (mut jar, mut text) = (zip::ZipArchive::new(std::fs::File::open(jar).unwrap()).unwrap(), String::new());
    let name = if version == "1.4.1" { "META-INF/nacos-db.sql" } else { "META-INF/mysql-schema.sql" };
    jar.by_name(name).unwrap().read_to_string(&mut text).unwrap();
    text
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; .ci/nightly runs it"]
async fn nacos_and_tandem_take_turns_on_one_database() {
    let (_permit, database) = (crate::reference().await.unwrap(), MariaDb::start().unwrap());
    for version in VERSIONS {
        database
            .command(&format!("DROP DATABASE nacos; CREATE DATABASE nacos; USE nacos; {}", schema(version).await))
            .await;
        let columns = "SELECT table_name, column_name, column_type FROM information_schema.columns WHERE table_schema = 'nacos' ORDER BY 1, 2";
        let shape = database.rows(columns).await;
        let url = format!(
            "jdbc:mysql://127.0.0.1:{}/nacos?characterEncoding=utf8&useSSL=false&allowPublicKeyRetrieval=true&serverTimezone=UTC",
            database.port
        );
        let platform = if version == "1.4.1" { "spring.datasource.platform" } else { "spring.sql.init.platform" };
        let settings = [
            (platform, "mysql"),
            ("db.num", "1"),
            ("db.url.0", &url),
            ("db.user.0", "probe"),
            ("db.password.0", "secret"),
        ];
        let (target, keeps_keys) = (format!("nacos@{version}"), version != "1.4.1");

        let real = Server::start(&target, &settings).await;
        real.ensure_administrator().await;
        real.namespace("dev").await;
        for name in ["kept", "changed", "removed", "gray", "changed&tenant=dev", "tagged&tag=blue"] {
            real.publish(&format!("dataId={name}&content=真&type=yaml&desc=real&config_tags=real")).await;
        }
        real.publish("dataId=keyed&content=secret&encryptedDataKey=real").await;
        real.publish_beta("dataId=gray&content=beta").await;
        real.require_logins().await;
        let token = real.log_in("nacos", "nacos").await;
        real.cluster.shutdown().await.unwrap();

        let mut tandem =
            Server::start("tandem", &[&settings[..], &[("nacos.core.auth.admin.enabled", "true")]].concat()).await;
        tandem.token = token;
        tandem
            .serves(&[("kept", "真"), ("changed&tenant=dev", "真"), ("gray", "beta"), ("tagged&tag=blue", "真")])
            .await;
        assert_eq!(tandem.detail("", "kept").await["configTags"], "real", "{version}");
        assert_eq!(
            tandem.detail("", "keyed").await["encryptedDataKey"].as_str(),
            keeps_keys.then_some("real"),
            "{version}"
        );
        tandem.namespace("own").await;
        for name in ["changed", "new", "changed&tenant=dev", "new&tenant=own", "tagged&tag=blue"] {
            tandem.publish(&format!("dataId={name}&content=ours&type=json&desc=ours&config_tags=ours")).await;
        }
        tandem.publish_beta("dataId=gray&content=our-beta").await;
        tandem.write("DELETE /v1/cs/configs?dataId=removed&group=G", "").await;
        tandem.write("POST /v1/auth/users", "username=zoe&password=hers").await;
        let keyed = tandem.ask("POST /v1/cs/configs", "dataId=keyed&group=G&content=other&encryptedDataKey=ours").await;
        assert_eq!(keyed.0 == 200, keeps_keys, "{version}: {keyed:?}");
        tandem.cluster.shutdown().await.unwrap();

        let real = Server::start(&target, &settings).await;
        let ours =
            ["changed", "new", "changed&tenant=dev", "new&tenant=own", "tagged&tag=blue"].map(|name| (name, "ours"));
        real.serves(&[&ours[..], &[("kept", "真"), ("removed", ""), ("gray", "our-beta")]].concat()).await;
        let detail = real.detail("", "changed").await;
        assert_eq!([&detail["type"], &detail["desc"], &detail["configTags"]], ["json", "ours", "ours"], "{version}");
        assert_eq!(
            real.detail("", "keyed").await["encryptedDataKey"].as_str(),
            keeps_keys.then_some("ours"),
            "{version}"
        );
        real.log_in("zoe", "hers").await;
        real.publish("dataId=new&content=again").await;
        real.serves(&[("new", "again")]).await;
        real.cluster.shutdown().await.unwrap();
        assert_eq!(database.rows(columns).await, shape);
        println!("{version}: each read what the other wrote, on {}", database.rows("SELECT version()").await);
    }
}

async fn archives_travel(real: &Server, tandem: &Server, version: &str) {
    const CONTENT: &str = "a: 订单\r\n\tb ";
    const DESC: &str = "null: \"描述\" #1";
    let layouts: &[&str] = match version {
        "1.4.1" => &["export"],
        "2.3.2" => &["export", "exportV2"],
        _ => &["exportV2"],
    };
    // Later versions reject Chinese names.
    let name = if version == "1.4.1" { "订单.cfg" } else { "orders.cfg" };
    for (from, to) in [(real, tandem), (tandem, real)] {
        from.namespace("out").await;
        let fields = [("dataId", name), ("content", CONTENT), ("desc", DESC), ("type", "yaml"), ("appName", "shop")];
        from.publish(&url::form_urlencoded::Serializer::new("tenant=out".to_owned()).extend_pairs(fields).finish())
            .await;
        from.publish("tenant=out&dataId=123&content=1&encryptedDataKey=k").await;
        for layout in layouts {
            let said = to.import(layout, &from.export(layout).await).await;
            assert!(said.contains(r#""succCount":2"#) && !said.contains("unrecognized"), "{version} {layout}: {said}");
            let detail = to.detail(layout, name).await;
            assert_eq!([&detail["content"], &detail["appName"]], [CONTENT, "shop"], "{version} {layout}");
            if *layout == "exportV2" {
                assert_eq!([&detail["type"], &detail["desc"]], ["yaml", DESC], "{version}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; .ci/nightly runs it"]
async fn archives_travel_both_ways() {
    let _permit = crate::reference().await.unwrap();
    for version in VERSIONS {
        let (real, tandem) =
            (Server::start(&format!("nacos@{version}"), &[]).await, Server::start("tandem", &[]).await);
        archives_travel(&real, &tandem, version).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; .ci/nightly runs it"]
async fn migrate_copies_from_derby_with_authentication() {
    let _permit = crate::reference().await.unwrap();
    for version in VERSIONS {
        let (real, tandem) =
            (Server::start(&format!("nacos@{version}"), &[]).await, Server::start("tandem", &[]).await);
        real.ensure_administrator().await;
        real.namespace("dev").await;
        real.namespace("prod").await;
        let form = |n: usize| {
            format!(
                "dataId=c{n}&tenant={}&content=值{n}%0A&type=yaml&desc=d{n}&appName=a&config_tags=x,y",
                ["", "dev", "prod"][n % 3]
            )
        };
        // One at a time, because Derby deadlocks on concurrent tags.
        for n in 0..2000 {
            real.publish(&form(n)).await;
        }
        real.publish_beta("dataId=c0&content=beta").await;
        for port in [1, 2] {
            real.write("POST /v1/ns/instance", &format!("namespaceId=dev&groupName=G&serviceName=db&ip=127.0.0.9&port={port}&ephemeral=false&weight=2&metadata=a%3Db&enabled={}", port == 1)).await;
        }
        real.require_logins().await;

        let mut migrate = Command::new(format!("/proc/{}/exe", tandem.cluster.node(0).unwrap().pid.unwrap()));
        migrate.args(["migrate", "--from", &real.url(), "--to", &tandem.url()]).env("NACOS_PASSWORD", "nacos");
        assert_eq!(migrate.output().unwrap().status.code(), Some(2), "{version} needs credentials");
        let mut interrupted = migrate.args(["--user", "nacos"]).stdout(Stdio::null()).spawn().unwrap();
        tandem.serves(&[("c12", "值12\n")]).await;
        interrupted.kill().unwrap();
        interrupted.wait().unwrap();
        assert_eq!(tandem.ask("GET /v1/cs/configs?dataId=c998&group=G&tenant=prod", "").await.0, 404);
        let output = migrate.stdout(Stdio::piped()).output().unwrap();
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        println!("{version}: {said}");
        assert!(output.status.success() && said.contains("2007 equal, 0 different"), "{version}");
        let detail = tandem.detail("prod", "c1997").await;
        assert_eq!(
            [&detail["content"], &detail["type"], &detail["desc"], &detail["configTags"]],
            ["值1997\n", "yaml", "d1997", "x,y"]
        );
        tandem.serves(&[("c0", "beta")]).await;
    }
}

#[tokio::test]
#[ignore = "takes minutes; .ci/nightly runs it"]
async fn migrate_copies_back_to_derby() {
    let _permit = crate::reference().await.unwrap();
    let tandem = Server::start("tandem", &[]).await;
    for n in 0..40 {
        tandem.namespace(&format!("n{n}")).await;
    }
    for n in 0..200 {
        tandem.publish(&format!("dataId=c{n}&tenant=n{}&content=值{n}&type=yaml&config_tags=x,y", n % 40)).await;
    }
    tandem.write("POST /v1/ns/instance", "serviceName=db&ip=127.0.0.9&port=1&ephemeral=false&weight=2").await;
    for version in ["1.4.1", "2.3.2"] {
        let real = Server::start(&format!("nacos@{version}"), &[]).await;
        let mut migrate = Command::new(format!("/proc/{}/exe", tandem.cluster.node(0).unwrap().pid.unwrap()));
        let output = migrate.args(["migrate", "--from", &tandem.url(), "--to", &real.url()]).output().unwrap();
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && said.contains("243 equal, 0 different"), "{version}: {said}");
        assert_eq!(real.detail("n39", "c199").await["content"], "值199");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; .ci/nightly runs it"]
async fn a_node_without_a_database_server_does_not_start_beside_a_later_nacos() {
    let _permit = crate::reference().await.unwrap();
    let tandem = Server::start("tandem", &[]).await;
    for version in ["2.3.2", "3.1.0"] {
        let real = Server::start(&format!("nacos@{version}"), &[]).await;
        let is_refused = async || {
            let (home, [port]) = (tempfile::tempdir().unwrap(), ports());
            let members = format!("127.0.0.1:{port},{}", real.url().split('/').nth(2).unwrap());
            let mut node =
                tokio::process::Command::new(format!("/proc/{}/exe", tandem.cluster.node(0).unwrap().pid.unwrap()));
            node.args(["--ip", "127.0.0.1", "--port", &port.to_string(), "--home"]).arg(home.path());
            let ended = node.env("NACOS_SERVERS", members).kill_on_drop(true).output();
            let output = tokio::time::timeout(Duration::from_secs(30), ended).await.expect(version).unwrap();
            let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            assert!(
                output.status.code() == Some(2) && said.contains("needs the database server of that cluster"),
                "{version}: {said}"
            );
        };
        is_refused().await;
        real.ensure_administrator().await;
        real.require_logins().await;
        is_refused().await;
    }
}
