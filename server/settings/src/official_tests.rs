//! The settings of official nodes, in every way in which they can be written and saved.

use super::storage::Choice;
use super::tests::{ALONE, Home};
use super::*;

const PROPERTIES: &str = "conf/application.properties";
const KEY: &str = "c29tZS1sb25nLWtleS1vZi10aGlydHktdHdvLWJ5dGVzLW9yLW1vcmU=";
const URL: &str = "jdbc:mysql://${MYSQL_SERVICE_HOST}:${MYSQL_SERVICE_PORT:3306}/${MYSQL_SERVICE_DB_NAME}?useSSL=false";

/// The keys about storage and authentication in the file of an official image, with the variables behind them.
fn image(version: &str) -> String {
    let (platform, index, token, more) = match version {
        "1.4.1" => {
            ("spring.datasource.platform=${SPRING_DATASOURCE_PLATFORM:\"\"}", "", "default", format!("db.url.1={URL}"))
        }
        "2.3.2" => ("spring.sql.init.platform=${SPRING_DATASOURCE_PLATFORM:}", ".0", "plugin.nacos", String::new()),
        _ => {
            let more = "nacos.server.main.port=8848\nnacos.core.auth.enabled=false\nnacos.core.auth.admin.enabled=true";
            ("spring.sql.init.platform=${SPRING_DATASOURCE_PLATFORM:}", ".0", "plugin.nacos", more.to_owned())
        }
    };
    format!(
        "{platform}\n# Größe 配置\ndb.num=${{MYSQL_DATABASE_NUM:1}}\ndb.url.0={URL}\ndb.user{index}=${{MYSQL_SERVICE_USER}}\n\
         db.password{index}=${{MYSQL_SERVICE_PASSWORD}}\ndb.pool.config.minimumIdle=2\n\
         nacos.core.auth.{token}.token.secret.key=${{NACOS_AUTH_TOKEN:}}\n{more}\n"
    )
}

/// A text in the ways in which editors and shells save it.
fn saved(text: &str) -> Vec<(&'static str, Vec<u8>)> {
    let utf16 = |text: &str, bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
    let (marked, windows) = (format!("\u{feff}{text}"), text.replace('\n', "\r\n"));
    vec![
        ("UTF-8", text.into()),
        ("UTF-8 with a mark", marked.clone().into()),
        ("CRLF", windows.clone().into()),
        ("CR", text.replace('\n', "\r").into()),
        ("no last line end", text.trim_end().into()),
        ("blank lines and trailing blanks", format!("\n \n{}", text.replace('\n', "  \n\n")).into()),
        ("joined files", text.replace('\n', "\n\u{feff}").into()),
        ("UTF-16LE", utf16(&format!("\u{feff}{windows}"), u16::to_le_bytes)),
        ("UTF-16BE", utf16(&marked, u16::to_be_bytes)),
        ("GBK", encoding_rs::GBK.encode(text).0.into()),
        ("Latin-1", encoding_rs::WINDOWS_1252.encode(text).0.into()),
    ]
}

fn pairs(words: &str) -> Vec<(&str, &str)> {
    words.split_whitespace().filter_map(|word| word.split_once('=')).collect()
}

/// Storage and authentication in a few words.
fn summary(settings: &Settings) -> String {
    let servers = settings.storage.servers().iter().map(|it| format!(" {it:?} {}", it.password));
    let choice =
        if matches!(settings.storage_choice, Choice::Unclear(_)) { "unclear" } else { settings.storage.kind() };
    format!("{choice}{}, {}", servers.collect::<String>(), settings.auth.scope())
}

#[test]
fn the_official_images_get_their_storage_and_authentication() {
    let mysql = "MYSQL_SERVICE_HOST=db MYSQL_SERVICE_DB_NAME=n MYSQL_SERVICE_USER=u MYSQL_SERVICE_PASSWORD=p";
    let (one, cluster) = ("MySQL u@db:3306/n p", "MODE=cluster NACOS_SERVERS=a:1");
    let table = [
        ("MODE=standalone".to_owned(), "embedded", false),
        (format!("MODE=standalone NACOS_AUTH_ENABLE=true NACOS_AUTH_TOKEN={KEY}"), "embedded", true),
        (format!("MODE=standalone SPRING_DATASOURCE_PLATFORM=mysql {mysql}"), one, false),
        (format!("MODE=standalone {mysql}"), "embedded", false),
        (format!("{cluster} {mysql} NACOS_AUTH_ENABLE=true NACOS_AUTH_TOKEN={KEY}"), one, true),
        (format!("{cluster} {mysql} EMBEDDED_STORAGE=embedded"), "embedded", false),
        (format!("{cluster} EMBEDDED_STORAGE=embedded MYSQL_SERVICE_USER=u"), "embedded", false),
        // Kubernetes sets these variables for a service with the name `mysql`.
        (format!("{cluster} MYSQL_SERVICE_HOST=10.0.0.9 MYSQL_SERVICE_PORT=3306"), "embedded", false),
    ];
    for version in ["1.4.1", "2.3.2", "3.1.0", "no file"] {
        let files = if version == "no file" { vec![(version, Vec::new())] } else { saved(&image(version)) };
        for ((way, bytes), (variables, storage, is_on)) in
            files.iter().flat_map(|it| table.iter().map(move |row| (it, row)))
        {
            let loaded = Home::with_bytes(&[(PROPERTIES, bytes)]).load(&pairs(variables), &["--ip", "127.0.0.1"]);
            let off = if version == "3.1.0" { "on for the admin API, off for the client API" } else { "off" };
            let expected = format!("{storage}, {}", if *is_on { "on" } else { off });
            assert_eq!(loaded.map(|it| summary(&it)), Ok(expected), "{version}, {way}, {variables}");
        }
    }
}

#[test]
fn yaml_gives_the_same_however_it_is_saved() {
    let yaml = format!(
        "# Größe 配置\nspring.sql.init:\n  platform: mysql\ndb:\n  num: 2\n  url:\n    - jdbc:mysql://a/n\n    - jdbc:mysql://b/n\n  \
         user: [u]\n  password:\n    '0': 007\nnacos:\n  core.auth:\n    enabled: yes\n    plugin.nacos.token.secret.key: {KEY}\n"
    );
    for (way, bytes) in saved(&yaml) {
        let loaded = Home::with_bytes(&[("conf/application.yml", bytes)]).load(&[], ALONE);
        assert_eq!(loaded.map(|it| summary(&it)).as_deref(), Ok("MySQL u@a:3306/n 007 u@b:3306/n 007, on"), "{way}");
    }
}

#[test]
fn every_official_way_switches_authentication_on() {
    let other = tempfile::tempdir().unwrap();
    std::fs::write(other.path().join("application.properties"), "nacos.core.auth.enabled=true").unwrap();
    let located = format!("--spring.config.additional-location=file:{}/", other.path().display());
    let by_variable = [
        ("nacos.core.auth.enabled", "true"),
        ("NACOS_CORE_AUTH_ENABLED", "true"),
        ("nacos_core_auth_enabled", "on"),
        ("JAVA_OPT", "-Xmx1g -Dnacos.core.auth.enabled=true"),
        ("JAVA_OPT", "\"-Dnacos.core.auth.enabled=true\""),
        ("JAVA_TOOL_OPTIONS", "-Dnacos.core.auth.enabled=true"),
        ("SPRING_APPLICATION_JSON", r#"{"nacos":{"core.auth.enabled":true}}"#),
        ("JAVA_OPT_EXT", &located),
        ("SPRING_PROFILES_ACTIVE", "prod"),
    ];
    let profile = ("conf/application-prod.properties", "nacos.core.auth.enabled=true");
    let key = ("NACOS_CORE_AUTH_PLUGIN_NACOS_TOKEN_SECRET_KEY", KEY);
    let is_on = |file, variables: &[_]| Home::with(&[file]).load(variables, ALONE).unwrap().auth.is_enabled;
    for variable in by_variable {
        assert!(is_on(profile, &[key, variable]), "{variable:?}");
    }
    let documents =
        |name| format!("nacos.core.auth.enabled: false\n---\nspring.profiles: {name}\nnacos.core.auth.enabled: true");
    let (active, inactive) = (documents("standalone"), documents("prod"));
    for file in [
        (PROPERTIES, "\u{200b}nacos.core.auth.enabled\u{a0}=true"),
        (PROPERTIES, "Nacos.Core.Auth.Enabled : TRUE"),
        ("conf/application-standalone.properties", "nacos.core.auth.enabled=true"),
        ("conf/application.yaml", &active),
    ] {
        assert!(is_on(file, &[key]), "{file:?}");
    }
    assert!(!is_on(profile, &[key]) && !is_on(("conf/application.yml", &inactive), &[key]));
}

#[test]
fn a_file_that_cannot_be_read_is_named_with_line_and_cause() {
    let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    let on = "nacos.core.auth.enabled=true\n";
    for (name, bytes, said) in [
        (PROPERTIES, [b"a=1\n".to_vec(), utf16(on)].concat(), "line 2: it contains NUL bytes"),
        (PROPERTIES, [utf16("\u{feff}a=1\n"), on.into()].concat(), "line 2: it is not UTF-8"),
        (PROPERTIES, b"\xff\xfe\0\0a\0\0\0".to_vec(), "line 1: it contains NUL bytes"),
        (PROPERTIES, b"\ndb.password=\xc3\xdc\xc2\xeb".to_vec(), "line 2: it is not UTF-8"),
        (PROPERTIES, b"\ndb.password=p\xe4ss".to_vec(), "line 2: it is not UTF-8: save the file as UTF-8"),
        (PROPERTIES, utf16(on), "line 1: it contains NUL bytes, so it may be UTF-16 without a byte order mark"),
        ("conf/application.yml", b"a: 1 # \xe4\ndb.password: 'p #\xe4'".to_vec(), "line 2: it is not UTF-8"),
        (PROPERTIES, "db.password＝hidden".into(), "line 1 has a character that is not ASCII"),
        ("conf/application.yml", on.into(), "line 1: the line must have the form `key: value`"),
        ("conf/application.yml", "nacos:\n  core.auth.enabled:\u{a0}true".into(), "line 2: a colon is followed by"),
        ("conf/application.yml", "nacos:\n\tcore: 1".into(), "line 2"),
        (
            "conf/application.yml",
            "nacos:\n\u{a0}\u{a0}core.auth.enabled: true".into(),
            "line 2: a key contains a space",
        ),
    ] {
        let error = Home::with_bytes(&[(name, bytes)]).load(&[], ALONE).unwrap_err().0;
        assert!(error.contains(name) && error.contains(said) && !error.contains("hidden"), "{said}: {error}");
    }
}

#[test]
fn ascii_that_is_appended_to_utf_16_is_named_by_its_line() {
    let bytes = b"\xff\xfe#\0\n\0server.port=8849".to_vec();
    let notes = Home::with_bytes(&[(PROPERTIES, bytes)]).load(&[], ALONE).unwrap().notes;
    assert!(matches!(&notes[..], [Note::Warning(said)] if said.contains("line 2 contains no key")), "{notes:?}");
}

#[test]
fn a_critical_setting_that_is_not_honoured_prevents_the_start() {
    for (line, variable, said) in [
        ("nacos.core.auth.enable=true", "", "write nacos.core.auth.enabled"),
        ("nacos.cor.auth.enabled=true", "", "write nacos.core.auth.enabled"),
        ("db.pasword=hidden", "", "write db.password"),
        ("spring.datasource.url=jdbc:mysql://h/d", "", "remove it"),
        ("spring.sql.init.platform=oracle", "", "mysql, postgresql, or derby"),
        ("nacos.core.auth.system.type=oidc", "", "neither OIDC"),
        ("nacos.core.auth.system.type=nacos\nnacos.plugin.auth.type=oidc", "", "neither OIDC nor plugins"),
        ("nacos.plugin.auth.own.rule=x", "", "remove it"),
        ("nacos.plugin.datasource.db.urls=x", "", "remove it"),
        ("nacos.remote.peer.rpc.tls.enableTls=true", "", "tandem.peer.tls"),
        ("server.ssl.enabled=true", "", "key-store or certificate is not set"),
        ("server.ssl.key-store=classpath:a.p12", "", "classpath: locations are not supported"),
        ("server.ssl.bundle=web", "", "remove it"),
        ("server.ssl.key-store=a\nserver.ssl.client-auth=need", "", "trust-store"),
        ("spring.config.import=/no/such.properties", "", "no such file"),
        ("spring.datasource.platform=mysql", "", "db.url.0 is not set"),
        ("spring.datasource.platform=mysql\ndb.url=jdbc:postgresql://h/d?password=hidden", "", "another kind"),
        ("", "NACOS_AUTH_ENABLED=true", "write NACOS_AUTH_ENABLE"),
        ("", "NACOS_CORE_AUTH_ENABLE=true", "write nacos.core.auth.enabled"),
    ] {
        let error = Home::with(&[(PROPERTIES, line)]).load(&pairs(variable), ALONE).expect_err(said).0;
        assert!(error.contains(said) && !error.contains("hidden"), "{said}: {error}");
    }
    let foreign =
        pairs("PG_PASSWORD=x DB_HOST=h DB_URL=postgres://h TANDEM_PATH=/x DB_PORT=tcp://h:1 NACOS_AUTH_USERNAME=u");
    assert!(
        Home::with(&[(PROPERTIES, "nacos.core.auth.ldap.url=x\nserver.ssl.bundle=")]).load(&foreign, ALONE).is_ok()
    );
}

#[test]
fn a_url_is_never_dropped() {
    let cluster: &[&str] = &["--ip", "127.0.0.1", "--members", "127.0.0.1"];
    let url = "db.url.0=jdbc:mysql://a/n\ndb.user.0=u\n";
    let two = "MYSQL_SERVICE_HOST=a MYSQL_SERVICE_DB_NAME=n MYSQL_DATABASE_NUM=2 DB_USER_0=u DB_PASSWORD_0=p";
    for (file, variables, flags, expected, is_implied) in [
        (format!("{url}spring.datasource.platform=mysql").into_bytes(), "", ALONE, "MySQL u@a:3306/n ", false),
        (format!("{url}spring.sql.init.platform=mysql").into(), "", ALONE, "MySQL u@a:3306/n ", true),
        (format!("{url}db.password=päss").into(), "", cluster, "MySQL u@a:3306/n päss", true),
        (url.into(), "", ALONE, "unclear", false),
        (url.replace("mysql", "postgresql").into(), "", cluster, "PostgreSQL u@a:5432/n ", true),
        (Vec::new(), two, cluster, "MySQL u@a:3306/n p u@a:3306/n p", true),
    ] {
        let settings = Home::with_bytes(&[(PROPERTIES, file)]).load(&pairs(variables), flags).unwrap();
        assert_eq!(
            (summary(&settings), settings.storage_choice == Choice::Implied),
            (format!("{expected}, off"), is_implied)
        );
    }
    let settings = Home::with(&[(PROPERTIES, &format!("{url}embeddedStorage=true"))]).load(&[], cluster).unwrap();
    assert!(
        settings.storage == StorageSettings::Embedded && settings.notes[0].to_string().contains("db.url has no effect")
    );
}

#[test]
fn variables_that_an_official_node_takes_otherwise_are_named() {
    let file = [(PROPERTIES, "spring.datasource.platform=mysql\ndb.url.0=jdbc:mysql://file/n")];
    for (variables, said) in [
        ("MYSQL_SERVICE_HOST=h MYSQL_SERVICE_DB_NAME=n", "a Nacos node would use"),
        ("SPRING_DATASOURCE_USERNAME=u", "SPRING_DATASOURCE_USERNAME has no effect"),
    ] {
        let notes = Home::with(&file).load(&pairs(variables), ALONE).unwrap().notes;
        assert!(notes.iter().any(|note| note.to_string().contains(said)), "{notes:?}");
    }
}

#[test]
fn the_keys_of_3_2_and_3_3_are_no_more_open_than_at_official_nodes() {
    let key = format!("nacos.plugin.auth.nacos.token.secret.key={KEY}\n");
    let database = "nacos.plugin.datasource-dialect.type=postgresql\nnacos.plugin.datasource.db.url.0=jdbc:postgresql://h/n\n\
        nacos.plugin.datasource.db.user=u\nnacos.plugin.datasource.db.password.0=p\ndb.password.0=older\n\
        nacos.plugin.datasource.db.query-timeout=3\nnacos.plugin.datasource.db.pool.config.maximum-pool-size=7\n";
    let of_3_2 = "nacos.server.main.port=8848\nnacos.core.auth.nacos.anonymous.ai.enabled=false\n\
        nacos.plugin.ai-pipeline.enabled=true\nnacos.functionMode=microservice";
    let by_variables = "NACOS_PLUGIN_DATASOURCE_DIALECT_TYPE=mysql NACOS_PLUGIN_DATASOURCE_DB_URL_0=jdbc:mysql://h/n \
        NACOS_PLUGIN_DATASOURCE_DB_USER=u NACOS_PLUGIN_DATASOURCE_DB_PASSWORD=p";
    let operators = "embedded, on for the admin API, off for the client API";
    for (file, variables, expected) in [
        (of_3_2.to_owned(), "NACOS_AUTH_ALLOW_ANONYMOUS_AI_ENABLED=true", operators),
        (format!("{key}nacos.plugin.auth.type=nacos\nnacos.plugin.auth.oidc.client-id=x"), "", "embedded, on"),
        (format!("{key}nacos.core.auth.enabled=true"), "", "embedded, on"),
        (format!("{key}nacos.core.auth.enabled=false"), "", operators),
        (format!("{key}{database}"), "", "PostgreSQL u@h:5432/n p, on"),
        (key.clone(), by_variables, "MySQL u@h:3306/n p, on"),
    ] {
        let settings = Home::with(&[(PROPERTIES, &file)]).load(&pairs(variables), ALONE).unwrap();
        assert_eq!(summary(&settings), expected, "{file}");
        assert!(!settings.notes.iter().any(|note| matches!(note, Note::Unknown(..))), "{:?}", settings.notes);
        assert_eq!(settings.storage.servers().iter().any(|it| it.pool.size == 7), file.contains("pool"));
    }
}

#[test]
fn an_identity_key_in_base64_becomes_the_name_of_a_header() {
    let identity = |key: &str| {
        let variables = [("NACOS_AUTH_IDENTITY_KEY", key), ("NACOS_AUTH_IDENTITY_VALUE", "v")];
        Home::with(&[]).load(&variables, ALONE).unwrap().identity.unwrap().0
    };
    assert_eq!([identity("a/b c="), identity("a+b")], ["a%2Fb+c%3D", "a+b"]);
}

/// One key of each family in the files of the distributions and images 3.2 and 3.3, also of those that they only have as comments.
#[test]
fn the_keys_of_3_2_and_3_3_are_known() {
    let all = "management.elastic.metrics.export.enabled management.influx.metrics.export.uri spring.servlet.multipart.max-file-size \
        server.servlet.encoding.charset nacos.console.ui.default nacos.console.ai.mcp.import.enabled nacos.ai.registry.port \
        nacos.ai.skill.zip.max-entries nacos.ai.resource.search.enabled nacos.core.api.compatibility.enabled \
        nacos.core.auth.controller-method-cache.legacy-enabled nacos.core.config.plugin.webhook.enabled nacos.plugin.control.type \
        nacos.plugin.config-change.webhook.url nacos.plugin.visibility.enabled nacos.plugin.ai-pipeline.skill-scanner.enabled \
        nacos.plugin.ai-resource-import.skills-sh.enabled nacos.plugin.auth.oidc.client-id nacos.plugin.auth.nacos.anonymous.ai.enabled \
        nacos.plugin.datasource.db.pool.config.driver-class-name nacos.plugin.datasource.db.query-timeout nacos.k8s.sync.kubeConfig \
        nacos.remote.server.grpc.sdk.max-inbound-message-size nacos.remote.server.grpc.sdk.keep-alive-time \
        nacos.remote.server.grpc.sdk.keep-alive-timeout nacos.remote.server.grpc.sdk.permit-keep-alive-time \
        nacos.remote.server.grpc.cluster.keep-alive-time nacos.core.protocol.distro.data.sync.delayMs nacos.core.address-server.retry \
        address.server.domain address.server.port address.server.url nacos.core.member.lookup.type nacos.naming.data.warmup \
        nacos.naming.expireInstance nacos.prometheus.metrics.enabled nacos.inetutils.prefer-hostname-over-ip";
    let unknown: Vec<_> = all.split_whitespace().filter(|key| keys::usage(key).is_none()).collect();
    assert_eq!(unknown, [""; 0]);
}
