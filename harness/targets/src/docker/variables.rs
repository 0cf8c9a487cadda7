//! The settings of a container or pod, as variables of the official image (`compat/spec/reference-targets.md` §8).

use std::collections::BTreeMap;

use anyhow::ensure;

use super::Contents;
use crate::access::AUTHENTICATION_PROPERTY;
use crate::options::LaunchOptions;
use crate::ports::CONSOLE_OFFSET;
use crate::seat::Seat;
use crate::{NodeKind, nacos};

/// The members, separated by blanks; images write them to `cluster.conf` at every start.
pub(super) const MEMBERS_VARIABLE: &str = "NACOS_SERVERS";

/// The characters at which the entry script splits `JAVA_OPT_EXT`. Quotes do not prevent that.
const SEPARATORS: [char; 3] = [' ', '\t', '\n'];

/// Variables without which the entry script of 3.x exits, each with its property.
const SECRETS: [(&str, &str); 3] = [
    ("NACOS_AUTH_TOKEN", "nacos.core.auth.plugin.nacos.token.secret.key"),
    ("NACOS_AUTH_IDENTITY_KEY", "nacos.core.auth.server.identity.key"),
    ("NACOS_AUTH_IDENTITY_VALUE", "nacos.core.auth.server.identity.value"),
];

/// The variables of one node. Fails for a property that they cannot carry.
pub(crate) fn variables(
    contents: &Contents,
    seat: &Seat,
    options: &LaunchOptions,
) -> anyhow::Result<Vec<(&'static str, String)>> {
    let mut variables = vec![
        ("NACOS_SERVER_IP", seat.ip.clone()),
        ("PREFER_HOST_MODE", "ip".to_owned()),
        ("NACOS_APPLICATION_PORT", seat.port.to_string()),
    ];
    if contents.is_nacos_3() {
        // Containers share the host's network, where all consoles would want the port 8080.
        variables.push(("NACOS_CONSOLE_PORT", (seat.port + CONSOLE_OFFSET).to_string()));
    }
    if seat.standalone {
        variables.push(("MODE", "standalone".to_owned()));
    } else {
        variables.push(("MODE", "cluster".to_owned()));
        variables.push((MEMBERS_VARIABLE, seat.members.join(" ")));
        variables.push(("EMBEDDED_STORAGE", "embedded".to_owned()));
    }
    let heap = nacos::heap_mb(seat);
    variables.push(("JVM_XMS", format!("{heap}m")));
    variables.push(("JVM_XMX", format!("{heap}m")));
    variables.push(("JVM_XMN", format!("{}m", heap / 2)));

    // Each key stands once, because Spring joins the values of a repeated argument.
    let mut properties: BTreeMap<&str, &str> =
        base_properties(contents).iter().copied().chain(seat.confinement()).collect();
    if contents.kind == NodeKind::Nacos && !seat.standalone && seat.members.len() == 1 {
        // With the image's default, a node without peers waits for their data for ever.
        properties.insert("nacos.naming.data.warmup", "false");
    }
    properties.extend(options.properties_of(seat.index).map(|(key, value)| (key.as_str(), value.as_str())));
    for (key, value) in &properties {
        ensure!(
            !key.contains(SEPARATORS) && !value.contains(SEPARATORS),
            "cannot pass the property {key:?} to a container or pod, because the entry script splits properties at \
             spaces; put the property into conf/application.properties in the image"
        );
    }
    variables.extend(SECRETS.iter().filter_map(|(name, key)| Some((*name, (*properties.get(key)?).to_owned()))));
    if !properties.is_empty() {
        // Appended behind the jar, where Spring reads them as arguments.
        let arguments: Vec<String> = properties.iter().map(|(key, value)| format!("--{key}={value}")).collect();
        variables.push(("JAVA_OPT_EXT", arguments.join(" ")));
    }
    Ok(variables)
}

/// From 2.0 on, real Nacos has the same settings in a container as in a process.
fn base_properties(contents: &Contents) -> Vec<(&'static str, &'static str)> {
    // The images differ from the distributions in these, which would make them slower.
    let as_a_process = [("nacos.core.auth.caching.enabled", "true"), ("server.tomcat.accesslog.enabled", "false")];
    match contents.kind {
        NodeKind::Nacos if contents.version.starts_with("2.") => [&nacos::PROPERTIES_2[..], &as_a_process].concat(),
        _ if contents.is_nacos_3() => [&nacos::PROPERTIES_3[..], &as_a_process].concat(),
        NodeKind::Tandem => vec![(AUTHENTICATION_PROPERTY, "false")],
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn official(version: &str) -> Contents {
        Contents { kind: NodeKind::Nacos, version: version.into(), launch: "", artifact: String::new() }
    }

    fn given(version: &str, seat: &Seat, options: &LaunchOptions) -> BTreeMap<&'static str, String> {
        variables(&official(version), seat, options).unwrap().into_iter().collect()
    }

    #[test]
    fn a_cluster_node_gets_the_official_variables() {
        let members = vec!["127.0.0.1:14001".to_owned(), "127.0.0.1:14002".to_owned()];
        let mut seat = Seat { port: 14_001, members, heap_mb: Some(384), ..Seat::default() };
        let member = given("1.4.1", &seat, &LaunchOptions::default());
        assert_eq!(member["NACOS_SERVERS"], "127.0.0.1:14001 127.0.0.1:14002");
        assert_eq!((member["EMBEDDED_STORAGE"].as_str(), member["MODE"].as_str()), ("embedded", "cluster"));
        assert_eq!((member["JVM_XMX"].as_str(), member["NACOS_APPLICATION_PORT"].as_str()), ("384m", "14001"));
        assert!(!member.contains_key("JAVA_OPT_EXT"));
        seat.members.pop();
        assert_eq!(
            given("1.4.1", &seat, &LaunchOptions::default())["JAVA_OPT_EXT"],
            "--nacos.naming.data.warmup=false"
        );
        seat.standalone = true;
        let alone = given("1.4.1", &seat, &LaunchOptions::default());
        assert!(alone["MODE"] == "standalone" && !alone.contains_key("NACOS_SERVERS"));
    }

    #[test]
    fn nacos_3_gets_its_secrets_and_a_port_for_its_console() {
        for version in ["3.1.0", "3.0.3-slim", "latest"] {
            let node = given(version, &Seat { port: 14_001, ..Seat::default() }, &LaunchOptions::default());
            assert!(SECRETS.iter().all(|(name, _)| !node[name].is_empty()), "{node:?}");
            assert_eq!(node["NACOS_CONSOLE_PORT"], "15003");
            assert!(node["JAVA_OPT_EXT"].contains("--nacos.core.auth.admin.enabled=false"), "{node:?}");
        }
    }

    #[test]
    fn authentication_covers_every_api_of_nacos_3() {
        let mut options = LaunchOptions::default();
        options.authenticate();
        let node = given("3.1.0", &Seat::default(), &options);
        for switch in ["enabled", "admin.enabled", "console.enabled"] {
            assert!(node["JAVA_OPT_EXT"].contains(&format!("--nacos.core.auth.{switch}=true")), "{node:?}");
        }
    }

    #[test]
    fn a_property_that_would_be_split_is_refused_by_its_key() {
        for password in ["open sesame", "open\tsesame", "open\nsesame"] {
            let mut options = LaunchOptions::default();
            options.properties.insert("db.password.0".into(), password.into());
            let error = variables(&official("2.3.2"), &Seat::default(), &options).unwrap_err().to_string();
            assert!(error.contains("db.password.0") && !error.contains("sesame"), "{error}");
        }
    }

    #[test]
    fn a_property_replaces_the_default() {
        let mut options = LaunchOptions::default();
        options.properties.insert("nacos.core.auth.server.identity.key".into(), "mine".into());
        let node = given("3.1.0", &Seat::default(), &options);
        let arguments: Vec<_> = node["JAVA_OPT_EXT"].split(' ').filter(|it| it.contains("identity.key")).collect();
        assert_eq!(arguments, ["--nacos.core.auth.server.identity.key=mine"]);
        assert_eq!(node["NACOS_AUTH_IDENTITY_KEY"], "mine");
    }
}
