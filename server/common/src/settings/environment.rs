//! The environment variables of the official image (compat/spec/reference-targets.md §8), converted to properties.

use std::collections::BTreeSet;

use super::layers::{Layers, Origin, SettingsError, environment_names};
use super::{flags, keys};

/// Property name for the value of `NACOS_SERVERS`, which is only a variable in official nodes.
pub const SERVERS: &str = "NACOS_SERVERS";

enum Effect {
    /// The value belongs to this key.
    Key(&'static str),
    /// The value is one of several words, and each stands for a value of the key.
    Words(&'static str, &'static [(&'static str, &'static str)]),
    /// The variable has code of its own.
    Own,
    /// Accepted without effect.
    Ignored(&'static str),
}

use Effect::{Ignored, Key, Own, Words};

/// Its variables have no keys of their own: the official image puts them into one URL.
const MYSQL_HOST: &str = "MYSQL_SERVICE_HOST";
const JVM: &str = "applies only to the Java runtime";

const VARIABLES: &[(&str, Effect, &str)] = &[
    ("MODE", Words("nacos.standalone", &[("standalone", "true"), ("cluster", "false")]), "standalone or cluster"),
    (SERVERS, Own, "members, space-separated: written to conf/cluster.conf in cluster mode"),
    ("MEMBER_LIST", Key("nacos.member.list"), "members, comma-separated"),
    ("NACOS_SERVER_IP", Key("nacos.server.ip"), "this node's address"),
    (
        "PREFER_HOST_MODE",
        Words("nacos.preferHostnameOverIp", &[("hostname", "true"), ("ip", "false")]),
        "hostname or ip",
    ),
    ("NACOS_APPLICATION_PORT", Key("server.port"), "HTTP port"),
    ("SERVER_SERVLET_CONTEXTPATH", Key("server.servlet.context-path"), "context path"),
    ("FUNCTION_MODE", Key("nacos.functionMode"), "all or naming"),
    ("USE_ONLY_SITE_INTERFACES", Key("nacos.inetutils.use-only-site-local-interfaces"), "only private addresses"),
    ("PREFERRED_NETWORKS", Key("nacos.inetutils.preferred-networks"), "addresses to choose from"),
    ("IGNORED_INTERFACES", Key("nacos.inetutils.ignored-interfaces"), "network interfaces to ignore"),
    ("NACOS_AUTH_ENABLE", Key("nacos.core.auth.enabled"), "enable authentication"),
    ("NACOS_AUTH_SYSTEM_TYPE", Key("nacos.core.auth.system.type"), "only nacos is supported"),
    ("NACOS_AUTH_TOKEN_EXPIRE_SECONDS", Key("nacos.core.auth.default.token.expire.seconds"), "token lifetime, s"),
    ("NACOS_AUTH_TOKEN", Key("nacos.core.auth.default.token.secret.key"), "token signing key"),
    ("NACOS_AUTH_CACHE_ENABLE", Key("nacos.core.auth.caching.enabled"), "false reads users for every request"),
    ("NACOS_AUTH_USER_AGENT_AUTH_WHITE_ENABLE", Key("nacos.core.auth.enable.userAgentAuthWhite"), ""),
    ("NACOS_AUTH_IDENTITY_KEY", Key("nacos.core.auth.server.identity.key"), "name of the identity header"),
    ("NACOS_AUTH_IDENTITY_VALUE", Key("nacos.core.auth.server.identity.value"), "value of that header"),
    ("address_server_domain", Key("address.server.domain"), "host of the address server"),
    ("address_server_port", Key("address.server.port"), "port of the address server"),
    ("address_server_url", Key("address.server.url"), "path on the address server"),
    ("BASE_DIR", Key("nacos.home"), "directory with conf/ and data/"),
    ("JAVA_OPT_EXT", Own, "only --key=value and -Dkey=value options are honoured"),
    ("SPRING_DATASOURCE_PLATFORM", Key("spring.datasource.platform"), "mysql stores configurations in MySQL"),
    (MYSQL_HOST, Own, "MySQL host; the JDBC URL is built from this and the next three variables"),
    ("MYSQL_SERVICE_PORT", Own, "MySQL port, 3306 by default"),
    ("MYSQL_SERVICE_DB_NAME", Own, "database name"),
    ("MYSQL_SERVICE_DB_PARAM", Own, "parameters of the JDBC URL"),
    ("MYSQL_SERVICE_USER", Key("db.user"), "database user"),
    ("MYSQL_SERVICE_PASSWORD", Key("db.password"), "database password"),
    ("MYSQL_DATABASE_NUM", Key("db.num"), "number of servers"),
    ("EMBEDDED_STORAGE", Ignored("the embedded database is used unless MySQL is configured"), ""),
    ("JVM_XMS", Ignored(JVM), ""),
    ("JVM_XMX", Ignored(JVM), ""),
    ("JVM_XMN", Ignored(JVM), ""),
    ("JVM_MS", Ignored(JVM), ""),
    ("JVM_MMS", Ignored(JVM), ""),
    ("NACOS_DEBUG", Ignored(JVM), ""),
    ("TOMCAT_ACCESSLOG_ENABLED", Ignored("there is no access log"), ""),
];

/// Applies the variables over the values of the files: first those of the official image, then Spring's spelling of
/// every honoured key (`server.port` as `SERVER_PORT`).
///
/// # Errors
/// If a variable contains an unknown word.
pub fn apply(layers: &mut Layers) -> Result<(), SettingsError> {
    for (name, effect, _) in VARIABLES {
        let Some(value) = layers.environment(name).map(|value| value.trim().to_owned()) else { continue };
        let origin = Origin::Environment((*name).to_owned());
        match effect {
            Key(key) => layers.set(key, value, origin),
            Words(key, words) => match words.iter().find(|(word, _)| word.eq_ignore_ascii_case(&value)) {
                Some((_, meaning)) => layers.set(key, *meaning, origin),
                None => {
                    let right: Vec<_> = words.iter().map(|(word, _)| *word).collect();
                    let right = right.join(" or ");
                    return Err(SettingsError(format!(
                        "the environment variable {name} is \"{value}\", but it must be {right}"
                    )));
                }
            },
            Own if *name == SERVERS => layers.set(SERVERS, value, origin),
            Own if *name == MYSQL_HOST => {
                let url = mysql_url(layers, &value);
                layers.set("db.url.0", url, origin);
            }
            Own if name.starts_with("MYSQL_") => {}
            Own => {
                for (key, value) in value.split_whitespace().filter_map(extra_option) {
                    layers.set(key, value, origin.clone());
                }
            }
            Ignored(_) => {}
        }
    }
    for (key, usage) in keys::KEYS {
        if !matches!(usage, keys::Use::Honoured(_)) || key.ends_with(['.', '[']) {
            continue;
        }
        // The dotted spelling is only used in placeholders. As variables, only the spellings of the shell exist.
        for name in environment_names(key).into_iter().filter(|name| name.contains('_') && !name.contains('.')) {
            if let Some(value) = layers.environment(&name).map(str::to_owned) {
                layers.set(key, value, Origin::Environment(name));
            }
        }
    }
    Ok(())
}

/// The URL that the official image makes of its variables.
fn mysql_url(layers: &Layers, host: &str) -> String {
    let [port, database, parameters] = ["PORT", "DB_NAME", "DB_PARAM"]
        .map(|name| layers.environment(&format!("MYSQL_SERVICE_{name}")).unwrap_or_default().trim());
    let port = if port.is_empty() { "3306" } else { port };
    format!("jdbc:mysql://{host}:{port}/{database}?{parameters}")
}

/// A word of `JAVA_OPT_EXT`. The official image appends them behind its jar, where Spring reads those with two dashes.
fn extra_option(word: &str) -> Option<(&str, &str)> {
    flags::definition(word.strip_prefix("-D").or_else(|| word.strip_prefix("--"))?)
}

/// Variables that are set without effect, with the reason.
pub fn ignored(layers: &Layers) -> Vec<(&'static str, &'static str)> {
    let of = |(name, effect, _): &(&'static str, Effect, &str)| match effect {
        Ignored(why) if layers.environment(name).is_some() => Some((*name, *why)),
        _ => None,
    };
    VARIABLES.iter().filter_map(of).collect()
}

/// Unknown variables that resemble a known one, with that one. An environment contains many unrelated variables, so
/// only near misses are reported: two errors, or two swapped letters in a short name.
pub fn misspelt(layers: &Layers) -> Vec<(String, String)> {
    /// Shorter names may differ in two letters and mean something else, such as `MODE` and `NODE`.
    const LENGTH_FOR_SLIPS: usize = 8;
    const SLIPS_MAX: usize = 2;
    const OWN_PREFIX: &str = "TANDEM_";
    let of_keys = keys::KEYS
        .iter()
        .filter(|(key, usage)| {
            matches!(usage, keys::Use::Honoured(_)) && !key.ends_with(['.', '[']) && key.contains('.')
        })
        .flat_map(|(key, _)| environment_names(key))
        .filter(|name| !name.contains('.'));
    let known: BTreeSet<String> = VARIABLES.iter().map(|(name, ..)| (*name).to_owned()).chain(of_keys).collect();
    let letters = |name: &str| {
        let mut letters: Vec<char> = name.chars().collect();
        letters.sort_unstable();
        letters
    };
    // For names of Tandem, a similar beginning is enough: `TANDEM_LGO` stands for `TANDEM_LOG_FORMAT`.
    let slips = |name: &str, right: &str| -> Option<usize> {
        let parts = if name.starts_with(OWN_PREFIX) { name.split('_').count() } else { usize::MAX };
        let end = right.match_indices('_').nth(parts - 1).map_or(right.len(), |(at, _)| at);
        let beginning = (end < right.len()).then(|| &right[..end]);
        beginning.into_iter().chain([right]).filter_map(|right| keys::slips(name, right, SLIPS_MAX)).min()
    };
    let meant = |name: &str| {
        let near = known.iter().filter_map(|right| Some((slips(name, right)?, right)));
        let (slips, right) = near.min_by_key(|(slips, _)| *slips)?;
        let is_near = match name.chars().count() {
            ..LENGTH_FOR_SLIPS => slips == 1 && letters(name) == letters(right),
            _ => true,
        };
        is_near.then(|| right.clone())
    };
    let unknown = layers.environment_set().filter(|name| !known.contains(*name));
    unknown.filter_map(|name| Some((name.to_owned(), meant(name)?))).collect()
}

/// A row of the table in the reference.
#[cfg(test)]
pub(super) struct Variable {
    pub(super) name: &'static str,
    /// The key that the variable sets, if it is a single one.
    pub(super) key: Option<&'static str>,
    pub(super) help: &'static str,
    /// Why the variable has no effect.
    pub(super) ignored: Option<&'static str>,
}

/// The table for `docs/configuration.md`.
#[cfg(test)]
pub(super) fn table() -> impl Iterator<Item = Variable> {
    VARIABLES.iter().map(|(name, effect, help)| {
        let (key, ignored) = match effect {
            Key(key) | Words(key, _) => (Some(*key), None),
            Own => (None, None),
            Ignored(why) => (None, Some(*why)),
        };
        // A variable has no effect either if its key has none.
        let ignored = ignored.or_else(|| match key.and_then(keys::usage) {
            Some(keys::Use::Ignored(why)) => Some(why),
            _ => None,
        });
        Variable { name, key, help, ignored }
    })
}

/// The table for `--help`.
pub fn help() -> String {
    let line = |(name, effect, help): &(&str, Effect, &str)| match effect {
        Ignored(_) => None,
        Key(key) if help.is_empty() => Some(format!("  {name}: {key}\n")),
        _ => Some(format!("  {name}: {help}\n")),
    };
    let honoured: String = VARIABLES.iter().filter_map(line).collect();
    let ignored: Vec<_> =
        VARIABLES.iter().filter(|(_, effect, _)| matches!(effect, Ignored(_))).map(|(name, ..)| *name).collect();
    format!("{honoured}Accepted without effect: {}\n", ignored.join(", "))
}
