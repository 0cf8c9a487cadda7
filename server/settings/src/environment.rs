//! The environment variables of the official image (compat/spec/reference-targets.md §8), converted to properties.

use std::collections::{BTreeSet, HashMap};

use tandem_common::SettingsError;

use super::layers::{Layers, Origin, environment_names};
use super::{files, flags, keys};

/// Property name for the value of `NACOS_SERVERS`, which is only a variable in official nodes.
pub(crate) const SERVERS: &str = "NACOS_SERVERS";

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
pub(crate) const MYSQL_HOST: &str = "MYSQL_SERVICE_HOST";
const JSON: &str = "SPRING_APPLICATION_JSON";
const OPTIONS: &str = "JVM options; only --key=value and -Dkey=value take effect";
const JVM: &str = "applies only to the Java runtime";

const VARIABLES: &[(&str, Effect, &str)] = &[
    ("JAVA_TOOL_OPTIONS", Own, OPTIONS),
    ("JDK_JAVA_OPTIONS", Own, OPTIONS),
    ("JAVA_OPT", Own, OPTIONS),
    ("_JAVA_OPTIONS", Own, OPTIONS),
    (JSON, Own, "properties as a JSON object"),
    ("MODE", Words("nacos.standalone", &[("standalone", "true"), ("cluster", "false")]), "standalone or cluster"),
    (SERVERS, Own, "member addresses, separated by spaces; written to conf/cluster.conf in cluster mode"),
    ("MEMBER_LIST", Key("nacos.member.list"), "members, comma-separated"),
    ("NACOS_SERVER_IP", Key("nacos.server.ip"), "this node's address"),
    (
        "PREFER_HOST_MODE",
        Words("nacos.preferHostnameOverIp", &[("hostname", "true"), ("ip", "false")]),
        "hostname or ip",
    ),
    ("NACOS_APPLICATION_PORT", Key("server.port"), "HTTP port"),
    ("SERVER_SERVLET_CONTEXTPATH", Key("server.servlet.context-path"), "context path"),
    ("FUNCTION_MODE", Key("nacos.functionMode"), "all, microservice or naming"),
    ("USE_ONLY_SITE_INTERFACES", Key("nacos.inetutils.use-only-site-local-interfaces"), "only private addresses"),
    (
        "PREFERRED_NETWORKS",
        Key("nacos.inetutils.preferred-networks"),
        "address prefixes from which the node chooses its own address",
    ),
    ("IGNORED_INTERFACES", Key("nacos.inetutils.ignored-interfaces"), "network interfaces to ignore"),
    ("NACOS_AUTH_ENABLE", Key("nacos.core.auth.enabled"), "enable authentication"),
    ("NACOS_AUTH_ADMIN_ENABLE", Key("nacos.core.auth.admin.enabled"), "enable authentication for the admin API"),
    ("NACOS_AUTH_CONSOLE_ENABLE", Key("nacos.core.auth.console.enabled"), "enable authentication for the console"),
    ("NACOS_AUTH_SYSTEM_TYPE", Key("nacos.core.auth.system.type"), "nacos or ldap"),
    ("NACOS_AUTH_TOKEN_EXPIRE_SECONDS", Key("nacos.core.auth.default.token.expire.seconds"), "token lifetime, s"),
    ("NACOS_AUTH_TOKEN", Key("nacos.core.auth.default.token.secret.key"), "token signing key"),
    (
        "NACOS_AUTH_CACHE_ENABLE",
        Key("nacos.core.auth.caching.enabled"),
        "cache users and permissions; false reads them for every request",
    ),
    ("NACOS_AUTH_USER_AGENT_AUTH_WHITE_ENABLE", Key("nacos.core.auth.enable.userAgentAuthWhite"), ""),
    ("NACOS_AUTH_IDENTITY_KEY", Key("nacos.core.auth.server.identity.key"), "name of the identity header"),
    ("NACOS_AUTH_IDENTITY_VALUE", Key("nacos.core.auth.server.identity.value"), "value of the identity header"),
    ("address_server_domain", Key("address.server.domain"), "host of the address server"),
    ("address_server_port", Key("address.server.port"), "port of the address server"),
    ("address_server_url", Key("address.server.url"), "path on the address server"),
    ("BASE_DIR", Key("nacos.home"), "directory with conf/ and data/"),
    ("JAVA_OPT_EXT", Own, OPTIONS),
    ("SPRING_DATASOURCE_PLATFORM", Key("spring.datasource.platform"), "mysql or postgresql"),
    (MYSQL_HOST, Own, "MySQL host; the JDBC URL is built from this and the next three variables"),
    ("MYSQL_SERVICE_PORT", Own, "MySQL port, 3306 by default"),
    ("MYSQL_SERVICE_DB_NAME", Own, "database name"),
    ("MYSQL_SERVICE_DB_PARAM", Own, "parameters of the JDBC URL"),
    ("MYSQL_SERVICE_USER", Key("db.user"), "database user"),
    ("MYSQL_SERVICE_PASSWORD", Key("db.password"), "database password"),
    ("MYSQL_DATABASE_NUM", Key("db.num"), "number of servers"),
    (
        "DB_POOL_CONNECTION_TIMEOUT",
        Key("db.pool.config.connectionTimeout"),
        "connection timeout of the database, in ms",
    ),
    ("EMBEDDED_STORAGE", Own, "embedded sets embeddedStorage=true"),
    ("NACOS_SECURITY_IGNORE_URLS", Key("nacos.security.ignore.urls"), ""),
    ("NACOS_AUTH_ALLOW_ANONYMOUS_AI_ENABLED", Key("nacos.core.auth.nacos.anonymous.ai.enabled"), ""),
    ("NACOS_CONSOLE_PORT", Key("nacos.console.port"), "port of the console"),
    ("NACOS_CONSOLE_CONTEXTPATH", Key("nacos.console.contextPath"), "its context path"),
    ("NACOS_DEPLOYMENT_TYPE", Key("nacos.deployment.type"), "the value server disables the console port"),
    ("JAVA_OPTS", Ignored("Nacos does not read this variable either; use JAVA_OPT"), ""),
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
            Key(key) => replace(layers, key, value, origin),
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
            Own if *name == MYSQL_HOST => set_mysql_url(layers, &value, &origin),
            Own if *name == "EMBEDDED_STORAGE" => {
                layers.set("embeddedStorage", value.eq_ignore_ascii_case("embedded").to_string(), origin);
            }
            Own if *name == JSON => {
                let unreadable = |error| SettingsError(format!("{origin} cannot be read: {error}"));
                for property in files::of_yaml(&value).map_err(unreadable)?.concat() {
                    layers.set(&property.key, property.value, origin.clone());
                }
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
    let known: HashMap<_, _> = keys::names().map(|key| (letters_and_digits(key), key)).collect();
    let named: Vec<_> =
        layers.environment_set().filter_map(|name| Some((key_of(name, &known)?, name.to_owned()))).collect();
    for (key, name) in named {
        // Many other programs have a variable `DB_URL`.
        let value = layers.environment(&name).filter(|value| key != "db.url" || value.starts_with("jdbc:"));
        if let Some(value) = value.map(str::to_owned) {
            layers.set(&key, value, Origin::Environment(name));
        }
    }
    Ok(())
}

/// Whether the variables are those of the image, whose clients are never on its own loopback.
pub(crate) fn is_of_image(layers: &Layers) -> bool {
    layers.environment("BASE_DIR").is_some()
}

fn letters_and_digits(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect()
}

/// The key that a variable stands for in Spring's relaxed binding. `known` has the keys by their letters and digits.
fn key_of(name: &str, known: &HashMap<String, &str>) -> Option<String> {
    /// Unknown variables with these beginnings are keys all the same, and are reported as such.
    const OWN: [&str; 7] = ["nacos.", "tandem.", "db.", "NACOS_CORE_", "NACOS_PLUGIN_", "NACOS_REMOTE_", "SERVER_SSL_"];
    let of_list = || {
        let (list, index) = name.trim_end_matches(['_', ']']).rsplit_once(['_', '.', '['])?;
        let key = format!("{}.{}", known.get(&letters_and_digits(list))?, index.parse::<u16>().ok()?);
        keys::usage(&key).map(|_| key)
    };
    let of_own = || OWN.iter().any(|it| name.starts_with(it)).then(|| name.to_ascii_lowercase().replace('_', "."));
    let is_of_image = VARIABLES.iter().any(|(variable, ..)| *variable == name);
    let single = known.get(&letters_and_digits(name)).map(|key| (*key).to_owned());
    single.or_else(of_list).or_else(of_own).filter(|_| !is_of_image)
}

/// Sets the URL that the official image makes of its variables, unless a file does that by placeholders.
fn set_mysql_url(layers: &mut Layers, host: &str, origin: &Origin) {
    let [port, database, parameters] = ["PORT", "DB_NAME", "DB_PARAM"]
        .map(|name| layers.environment(&format!("MYSQL_SERVICE_{name}")).unwrap_or_default().trim());
    // Kubernetes sets host and port in every pod beside a service with the name `mysql`.
    if database.is_empty() || layers.is_placeholder(MYSQL_HOST) {
        return;
    }
    let port = if port.is_empty() { "3306" } else { port };
    let url = format!("jdbc:mysql://{host}:{port}/{database}?{parameters}");
    if !layers.has("db.url.1") {
        layers.set("db.url.1", &url, origin.clone());
    }
    replace(layers, "db.url.0", url, origin.clone());
}

/// Sets a key for a variable of the image. Most of them reach an official node only through placeholders, so there a
/// file with a value of its own wins.
fn replace(layers: &mut Layers, key: &str, value: String, origin: Origin) {
    let of_file =
        layers.get(key).ok().flatten().filter(|it| matches!(it.origin, Origin::File(..)) && it.value != value);
    // The start script passes the switches on as flags.
    if let Some(found) = of_file.filter(|_| keys::is_critical(key) && !key.ends_with("enabled")) {
        layers.warnings.push(format!("{key} is taken from {origin}, but a Nacos node would use {}", found.origin));
    }
    layers.set(key, value, origin);
}

/// Unknown variables that look as if they were about storage or authentication. Official nodes ignore them, too.
pub(crate) fn lookalikes(layers: &Layers) -> impl Iterator<Item = &str> {
    let is_known = |name: &str| VARIABLES.iter().any(|(known, ..)| *known == name) || layers.is_placeholder(name);
    let looks_so = |name: &&str| ["NACOS_AUTH_", "SPRING_DATASOURCE_"].iter().any(|it| name.starts_with(it));
    layers.environment_set().filter(looks_so).filter(move |name| !is_known(name))
}

/// Whether a known variable is about storage, authentication or TLS.
pub(crate) fn is_critical(name: &str) -> bool {
    ["NACOS_AUTH_", "MYSQL_", "EMBEDDED_"].iter().any(|it| name.starts_with(it))
        || keys::is_critical(&name.replace('_', "."))
}

/// A word of the options for Java. The official image puts `JAVA_OPT_EXT` behind its jar, where Spring reads those with
/// two dashes.
fn extra_option(word: &str) -> Option<(&str, &str)> {
    // Compose passes the quotes of `- JAVA_OPT="…"` on.
    let word = word.strip_prefix(['"', '\'']).unwrap_or(word);
    let (key, value) = flags::definition(word.strip_prefix("-D").or_else(|| word.strip_prefix("--"))?)?;
    Some((key, value.trim_matches(['"', '\''])))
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
pub(crate) fn misspelt(layers: &Layers) -> Vec<(String, String)> {
    /// Shorter names may differ in two letters and mean something else, such as `MODE` and `NODE`.
    const LENGTH_FOR_SLIPS: usize = 8;
    const SLIPS_MAX: usize = 2;
    const OWN_PREFIX: &str = "TANDEM_";
    let of_keys = keys::honoured_names()
        .filter(|key| key.contains('.'))
        .flat_map(environment_names)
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
    let of_keys: HashMap<_, _> = keys::names().map(|key| (letters_and_digits(key), key)).collect();
    let unknown = layers.environment_set().filter(|name| !known.contains(*name) && key_of(name, &of_keys).is_none());
    unknown.filter_map(|name| Some((name.to_owned(), meant(name)?))).collect()
}

/// A row of the table in the reference.
#[cfg(test)]
pub(crate) struct Variable {
    pub(crate) name: &'static str,
    /// The key that the variable sets, if it is a single one.
    pub(crate) key: Option<&'static str>,
    pub(crate) help: &'static str,
    /// Why the variable has no effect.
    pub(crate) ignored: Option<&'static str>,
}

/// The table for `docs/configuration.md`.
#[cfg(test)]
pub(crate) fn table() -> impl Iterator<Item = Variable> {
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

/// The table for `--help-settings`.
pub(crate) fn help() -> String {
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
