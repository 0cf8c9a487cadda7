//! The copy of an operator's settings for a rehearsal. It keeps how Nacos behaves, and nothing that names a place.

use std::collections::BTreeMap;

use anyhow::{Result, bail, ensure};
use regex::Regex;
use tandem_targets::access::{AUTHENTICATION_PROPERTY, OPERATORS_LOG_IN};

use super::stated::Stated;

/// The beginnings of the keys that are kept.
const BEHAVIOUR: [&str; 5] =
    ["nacos.", "tandem.", "db.pool.config.", "server.error.", "management.endpoints.web.exposure."];
/// The words of keys that name addresses, ports or files, or that turn to them.
const PLACES: &str = "url addr address host hostname domain port ip inetutils path dir home file location tls ssl ldap member \
    lookup peer dns istio k8s cmdb standalone deployment function";
/// The paths that need no login, which are no files.
const OPEN_PATHS: &str = "nacos.security.ignore.urls";
const PLATFORMS: [&str; 2] = ["spring.sql.init.platform", "spring.datasource.platform"];
const URLS: [&str; 2] = ["db.url.0", "db.url"];
const KIND_OF_LOGIN: &str = "nacos.core.auth.system.type";
/// The parameters of a JDBC URL that decide how times and texts are stored.
const OF_VALUES: [&str; 4] =
    ["serverTimezone", "connectionTimeZone", "forceConnectionTimeZoneToSession", "characterEncoding"];
const SIGNING_KEYS: [&str; 2] =
    ["nacos.core.auth.plugin.nacos.token.secret.key", "nacos.core.auth.default.token.secret.key"];
/// The signing key in the package of Nacos up to 2.2.0. Beside it, a Tandem node with authentication does not start.
const KEY_OF_THE_PACKAGE: &str = "SecretKey012345678901234567890123456789012345678901234567890123456789";

/// The settings of the copy of an operator's cluster.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// The values as a file of properties has them.
    pub properties: BTreeMap<String, String>,
    /// The keys of the other settings.
    pub left_out: Vec<String>,
    /// Those of them that decide whether a swap works: LDAP and TLS.
    pub decisive: Vec<String>,
    /// The lines that all members need before the first one is replaced. The copy has them already.
    pub first_changes: Vec<String>,
    /// The name of the database in its URL, and the parameters that are kept.
    pub database: String,
    /// The parameters of the operator's JDBC URL.
    pub url_parameters: String,
}

impl Settings {
    /// Chooses among all that a node's files and variables state.
    ///
    /// # Errors
    /// When a variable is missing, or the cluster has no MySQL.
    pub fn of(Stated { values, unresolved }: Stated, version: &str) -> Result<Self> {
        let platform = PLATFORMS.iter().filter_map(|key| values.get(*key)).find(|it| !it.is_empty());
        ensure!(
            platform.is_some_and(|it| it.eq_ignore_ascii_case("mysql")),
            "{} is not mysql. If your nodes get it from environment variables, set these variables here too. A \
             cluster without MySQL cannot be migrated node by node; use `tandem-server migrate` instead",
            PLATFORMS[0]
        );
        let url = URLS.iter().find_map(|key| values.get(*key)).cloned().unwrap_or_default();
        let (place, parameters) = url.split_once('?').unwrap_or((&url, ""));
        let parameters =
            parameters.split('&').filter(|it| it.split_once('=').is_some_and(|(name, _)| OF_VALUES.contains(&name)));
        let mut settings = Settings {
            database: place.rsplit('/').next().unwrap_or_default().to_owned(),
            url_parameters: escaped(&Vec::from_iter(parameters).join("&")),
            ..Settings::default()
        };
        let word = Regex::new("[A-Z]?[a-z0-9]+|[A-Z]+")?;
        let has_word = |key: &str, words: &str| {
            word.find_iter(key).any(|it| words.split(' ').any(|word| word.eq_ignore_ascii_case(it.as_str())))
        };
        let is_kept = |key: &str| {
            let is_plain = key.bytes().all(|it| it.is_ascii_alphanumeric() || b"._-[]".contains(&it));
            key == OPEN_PATHS || BEHAVIOUR.iter().any(|it| key.starts_with(it)) && is_plain && !has_word(key, PLACES)
        };
        if let Some((_, missing)) = unresolved.iter().find(|(key, _)| is_kept(key)) {
            bail!("{missing}");
        }
        for (key, value) in values.iter().filter(|it| !it.1.is_empty()) {
            let is_foreign_login = key == KIND_OF_LOGIN && value != "nacos";
            let is_place = key != OPEN_PATHS
                && (value.contains("://") || value.starts_with('/') && !SIGNING_KEYS.contains(&key.as_str()));
            if is_kept(key) && !is_place && !is_foreign_login {
                settings.properties.insert(key.clone(), escaped(value));
            } else if !key.starts_with("db.") && !PLATFORMS.contains(&key.as_str()) {
                settings.left_out.push(key.clone());
                let enables_tls =
                    has_word(key, "tls ssl") && has_word(key, "enable enabled") && value.eq_ignore_ascii_case("true");
                settings.decisive.extend((is_foreign_login || enables_tls).then(|| key.clone()));
            }
        }
        settings.add_defaults(version);
        if settings.needs_login() && settings.properties.get(SIGNING_KEYS[0]).is_some_and(|it| it == KEY_OF_THE_PACKAGE)
        {
            // The harness gives its own key to a cluster without one.
            settings.properties.retain(|key, _| !SIGNING_KEYS.contains(&key.as_str()));
            settings.first_changes.push(format!("{}=<the output of: openssl rand -base64 32>", SIGNING_KEYS[0]));
        }
        Ok(settings)
    }

    /// Adds the defaults of Nacos that differ from those of the harness' own clusters.
    fn add_defaults(&mut self, version: &str) {
        let key = SIGNING_KEYS.iter().find_map(|it| self.properties.get(*it)).cloned();
        let keys = key.iter().flat_map(|key| SIGNING_KEYS.map(|name| (name, key.as_str())));
        let of_3 = OPERATORS_LOG_IN.map(|name| (name, "true")).into_iter().filter(|_| version.starts_with("3."));
        for (name, value) in keys.chain(of_3).chain([(AUTHENTICATION_PROPERTY, "false")]) {
            self.properties.entry(name.to_owned()).or_insert_with(|| value.to_owned());
        }
    }

    /// Whether any API needs a login.
    pub fn needs_login(&self) -> bool {
        let is_on = |key: &&str| self.properties.get(*key).is_some_and(|it| it.eq_ignore_ascii_case("true"));
        OPERATORS_LOG_IN.iter().chain(&[AUTHENTICATION_PROPERTY]).any(is_on)
    }
}

fn escaped(value: &str) -> String {
    value.replace('\\', r"\\").replace('\n', r"\n").replace('\r', r"\r")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stated(lines: &str) -> Stated {
        let pair = |line: &str| line.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned()));
        Stated { values: lines.split(' ').filter_map(pair).collect(), unresolved: BTreeMap::new() }
    }

    #[test]
    fn behaviour_is_kept_and_places_are_named() {
        let lines = "spring.sql.init.platform=mysql db.url.0=jdbc:mysql://db/config?serverTimezone=GMT%2B8&autoDeserialize=true \
            nacos.core.auth.enabled=true nacos.core.auth.server.identity.value=a\nserver.port=1 \
            nacos.core.auth.default.token.secret.key=/key nacos.core.auth.system.type=ldap nacos.core.auth.ldap.userDn=cn=admin \
            nacos.config.webhook=http://10.0.0.1 nacos.remote.server.rpc.tls.enableTls=true server.ssl.enabled=false";
        let settings = Settings::of(stated(lines), "2.3.2").unwrap();
        assert_eq!((&*settings.database, &*settings.url_parameters), ("config", "serverTimezone=GMT%2B8"));
        assert_eq!(Vec::from_iter(settings.properties.values()), ["/key", "true", "/key", r"a\nserver.port=1"]);
        assert_eq!(settings.left_out.len(), 5, "{settings:?}");
        assert_eq!(settings.decisive, [KIND_OF_LOGIN, "nacos.remote.server.rpc.tls.enableTls"]);
    }

    #[test]
    fn only_a_variable_that_the_copy_needs_is_missed() {
        let without = |key: &str| {
            let unresolved = BTreeMap::from([(key.to_owned(), "set the variable".to_owned())]);
            Settings::of(Stated { unresolved, ..stated("spring.sql.init.platform=mysql") }, "2.3.2")
        };
        assert!(without("db.password.0").is_ok());
        assert_eq!(without(SIGNING_KEYS[0]).unwrap_err().to_string(), "set the variable");
        assert!(Settings::of(stated(""), "2.3.2").unwrap_err().to_string().contains("is not mysql"));
    }
}
