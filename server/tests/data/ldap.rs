//! Logins against a real slapd. `compat/clients/ecosystem/check-ldap` sends the same to real Nacos.

use serde_json::Value;
use tandem_test_support::mariadb::{MariaDb, key_file};
use tandem_test_support::slapd::Slapd;

use super::clients::{Api, PASSWORD, closing, encoded};
use super::moving::on_mysql;
use super::node::{Node, standalone_with};

const LDAP: &str = "-Dnacos.core.auth.ldap.";

fn flags(slapd: &Slapd, more: &[&str]) -> Vec<String> {
    let url = format!("{LDAP}url=ldap://localhost:{}", slapd.ports[0]);
    let official = ["-Dnacos.core.auth.system.type=ldap", &url, "-Dnacos.core.auth.ldap.password=admin-secret"];
    closing(&[&[PASSWORD], &official[..], more].concat())
}

/// The name of the user, or the status.
fn login(node: &Node, name: &str, password: &str) -> String {
    let (status, body) = node.send("POST /v3/auth/user/login", &encoded(&[("username", name), ("password", password)]));
    let login: Value = serde_json::from_str(&body).unwrap_or_default();
    login["username"].as_str().map_or_else(|| status.to_string(), str::to_owned)
}

#[test]
fn only_the_right_password_of_exactly_one_entry_logs_in_and_local_users_need_no_directory() {
    let Some(mut slapd) = Slapd::start() else { return };
    let node = standalone_with(flags(&slapd, &[]));
    let admin = Api::admin(&node);
    admin.add_user("local", &[]);
    for (name, password, expected) in [
        ("ann", "ann-secret", "LDAP_ann"),
        ("a(b)*", "odd-secret", "LDAP_a(b)*"),
        ("local", "hunter2", "local"),
        ("ann", "wrong", "403"),
        ("ann", "", "403"),
        ("ann", "\0", "403"),
        ("an*", "ann-secret", "403"),
        ("ann)(uid=ann", "ann-secret", "403"),
        ("twice", "twice-secret", "403"),
        ("LDAP_ann", "nacos", "403"),
    ] {
        assert_eq!(login(&node, name, password), expected, "{name} {password:?}\n{}", node.log());
    }
    // Right passwords are not counted as guesses.
    assert!((0..20).all(|_| login(&node, "bob", "bob-secret") == "LDAP_bob"));

    let ann = Api::log_in(&node, "ann", "ann-secret");
    admin.publish("", "app", "content");
    assert_eq!(ann.read("", "app"), None);
    admin.done("POST /v1/auth/roles", &[("username", "LDAP_ann"), ("role", "reader")]);
    admin.done("POST /v1/auth/permissions", &[("role", "reader"), ("resource", ":*:*"), ("action", "r")]);
    assert_eq!(ann.read("", "app").unwrap(), "content");
    let (status, said) = ann.ask("PUT /v1/auth/users", &[("username", "LDAP_ann"), ("newPassword", "own")]);
    assert!(status == 400 && said.contains("kept in the LDAP directory"), "{said}");
    assert_eq!(ann.browse("POST /console/", "login_name=ann&login_password=ann-secret").0, 303);

    slapd.stop();
    assert_eq!([login(&node, "local", "hunter2"), login(&node, "eve", "x")], ["local", "500"]);
    assert_eq!(ann.read("", "app").unwrap(), "content");
    node.until("the log names the cause", |node| {
        login(node, "eve", "x") == "500" && node.log().contains("no connection")
    });
}

#[test]
fn roles_follow_groups_at_each_login_and_other_roles_stay() {
    let (Some(mut slapd), Some(server)) = (Slapd::start(), MariaDb::start()) else { return };
    let roles =
        "-Dtandem.auth.ldap.roles=dev:cn=developers,dc=example,dc=org; ROLE_ADMIN:cn=operators,dc=example,dc=org";
    let flags = flags(&slapd, &[roles, "-Dnacos.plugin.auth.ldap.case-sensitive=false"]);
    let node = standalone_with([flags, on_mysql(&server, "nacos")].concat());
    let admin = Api::admin(&node);
    assert_eq!([login(&node, "Ann", "ann-secret"), login(&node, "bob", "bob-secret")], ["LDAP_ann", "LDAP_bob"]);
    admin.done("POST /v3/auth/role", &[("username", "LDAP_ann"), ("role", "own")]);
    let roles = || server.sql("SELECT username, role FROM nacos.roles WHERE username <> 'nacos' ORDER BY 1, 2");
    assert_eq!(roles(), "LDAP_ann|dev\nLDAP_ann|own\nLDAP_bob|ROLE_ADMIN");
    slapd.restart_with(|users| users.replace("member: uid=ann", "member: uid=bob").replace("-secret", "-new"));
    assert_eq!([login(&node, "ann", "ann-new"), login(&node, "bob", "bob-new")], ["LDAP_ann", "LDAP_bob"]);
    assert_eq!(roles(), "LDAP_ann|own\nLDAP_bob|dev\nLDAP_bob|ROLE_ADMIN");
}

#[test]
fn tokens_end_when_the_directory_loses_their_user_and_stay_void() {
    let Some(mut slapd) = Slapd::start() else { return };
    let roles = "-Dtandem.auth.ldap.roles=ROLE_ADMIN:cn=operators,dc=example,dc=org";
    let mut node = standalone_with(flags(&slapd, &["-Dtandem.auth.ldap.recheck-secs=1", roles]));
    let [admin, ann, bob] =
        [Api::admin(&node), Api::log_in(&node, "ann", "ann-secret"), Api::log_in(&node, "bob", "bob-secret")];
    admin.publish("", "app", "content");
    admin.done("POST /v1/auth/roles", &[("username", "LDAP_ann"), ("role", "reader")]);
    admin.done("POST /v1/auth/permissions", &[("role", "reader"), ("resource", ":*:*"), ("action", "r")]);
    let [ann, bob] = [ann.token, bob.token];
    let reads = |node: &Node, token: &str| Api { node, token: token.to_owned() }.read("", "app").is_some();

    slapd.stop();
    node.until("a search has failed", |node| node.log().contains("cannot be checked against the LDAP directory"));
    assert!(reads(&node, &ann) && reads(&node, &bob));

    slapd.restart_with(|users| users.replace("uid=ann,", "uid=amy,").replace("uid: ann", "uid: amy"));
    node.until("her token ends", |node| !reads(node, &ann));
    assert_eq!(login(&node, "ann", "ann-secret"), "403");
    assert!(reads(&node, &bob));

    slapd.restart_with(|users| users.replace("memberUid: bob", "memberUid: eve"));
    node.until("he loses the role of his group", |node| !reads(node, &bob));
    node.start().until_ready();
    let renewed = Api::log_in(&node, "ann", "ann-secret").token;
    assert!(reads(&node, &renewed) && !reads(&node, &ann));
}

#[test]
fn check_tries_the_directory_and_names_the_cause() {
    let Some(slapd) = Slapd::start() else { return };
    let tls = &*format!("{LDAP}url=ldaps://localhost:{}", slapd.ports[1]);
    let ca = &*format!("-Dtandem.auth.ldap.ca={}", key_file("certificate.pem"));
    let second = &*format!("{LDAP}url=ldap://127.0.0.1:9 ldap://127.0.0.1:{}", slapd.ports[0]);
    let starttls = "-Dtandem.auth.ldap.starttls=true";
    for (more, code, part) in [
        (&[][..], 0, "receives passwords without TLS"),
        (&[tls, ca], 0, "can be used\n"),
        (&[starttls, ca], 0, "can be used\n"),
        (&[tls, "-Dtandem.auth.ldap.verify=false"], 0, "is not verified"),
        (&[second], 0, "no connection"),
        (&[tls], 2, "set tandem.auth.ldap.ca to the certificate's issuer"),
        (&[starttls], 2, "set tandem.auth.ldap.ca to the certificate's issuer"),
        (&[ca], 2, "has no TLS"),
        (&["-Dnacos.core.auth.ldap.password=wrong"], 2, "rejected the account"),
        (&["-Dnacos.core.auth.ldap.basedc=ou=nobody,dc=example,dc=org"], 2, "check nacos.core.auth.ldap.basedc"),
        (&["-Dnacos.core.auth.ldap.basedc=ou=elsewhere,dc=example,dc=org"], 2, "is stored on another server"),
        (&["-Dnacos.core.auth.ldap.filter.prefix=sAMAccountName"], 2, "check nacos.core.auth.ldap.filter.prefix"),
        (&["-Dtandem.auth.ldap.roles=dev:cn=none,dc=example,dc=org"], 2, "cannot find the group"),
    ] {
        let mut node = Node { flags: flags(&slapd, more), ..Node::new() };
        let (found, said) = node.tool(&["check", "--mode", "standalone", "--ip", "127.0.0.1"]);
        assert!(found == code && said.contains(part) && !said.contains("admin-secret"), "{more:?}: {said}");
        if code == 0 && !more.is_empty() {
            node.start().until_ready();
            Api::admin(&node);
            assert_eq!(login(&node, "ann", "ann-secret"), "LDAP_ann", "{more:?}: {}", node.log());
        }
    }
}

#[test]
fn all_spellings_of_a_name_are_one_user_with_one_count_of_guesses() {
    let (Some(slapd), Some(server)) = (Slapd::start(), MariaDb::start()) else { return };
    let node = standalone_with([flags(&slapd, &[]), on_mysql(&server, "nacos")].concat());
    let admin = Api::admin(&node);
    let spellings = ["ann", "ANN", "ann ", " ann", "\u{ff41}nn"];
    assert_eq!(spellings.map(|name| login(&node, name, "ann-secret")), ["LDAP_ann"; 5]);
    let tokens = spellings.map(|name| Api::log_in(&node, name, "ann-secret"));
    let is_known = |api: &Api<'_>| api.browse("GET /console/password", "").1.contains("LDAP_ann");
    assert!(tokens.iter().all(is_known));
    admin.done("DELETE /v1/auth/users", &[("username", "LDAP_ann")]);
    assert!(!tokens.iter().any(is_known));

    // Official nodes name the user as it was typed.
    server.sql(
        "INSERT INTO nacos.users VALUES ('LDAP_ Bob', 'x', 1); INSERT INTO nacos.roles VALUES ('LDAP_ Bob', 'own')",
    );
    node.until("it has the user", |_| admin.done("GET /v1/auth/users/search", &[("username", "Bob")]).contains("Bob"));
    let guesses = std::thread::scope(|scope| {
        let guess = |blanks: usize| login(&node, &format!("bob{}", " ".repeat(blanks)), "wrong");
        let guessers = Vec::from_iter((0..14).map(|blanks| scope.spawn(move || guess(blanks))));
        Vec::from_iter(guessers.into_iter().map(|it| it.join().unwrap()))
    });
    assert!(guesses.contains(&"429".to_owned()), "{guesses:?}");
    node.until("the right password passes", |node| login(node, "bob", "bob-secret") == "LDAP_ Bob");
}
