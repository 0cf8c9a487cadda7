//! The copy of an operator's settings for a rehearsal. It keeps how Nacos behaves, and nothing that names a place.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Result, bail, ensure};
use regex::{Captures, Regex};
use tandem_text::Text;
use tandem_text::spelling::is_same_key;

use crate::cluster::access::{AUTHENTICATION_PROPERTY, OPERATORS_LOG_IN};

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

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Settings {
    /// The values as a file of properties has them.
    pub(crate) properties: BTreeMap<String, String>,
    /// The keys of the other settings.
    pub(crate) left_out: Vec<String>,
    /// The lines that all members need before the first one is replaced. The copy has them already.
    pub(crate) first_changes: Vec<String>,
    /// The name of the database in its URL, and the parameters that are kept.
    pub(crate) database: String,
    pub(crate) url_parameters: String,
}

impl Settings {
    /// Reads `application.properties`. `variable` gives the values of `${NAME}`, as the official image has them.
    ///
    /// # Errors
    /// When the file cannot be read, or the cluster cannot take a Tandem node.
    pub(crate) fn read(file: &Path, version: &str, variable: impl Fn(&str) -> Option<String>) -> Result<Self> {
        Self::parse(&Text::read(file)?, version, variable)
    }

    fn parse(text: &Text, version: &str, variable: impl Fn(&str) -> Option<String>) -> Result<Self> {
        let properties = text.properties()?.into_iter();
        let mut written =
            BTreeMap::from_iter(properties.map(|property| (usual_spelling(property.key), property.value)));
        // The start script of the image passes this variable as a flag.
        written.extend(variable("NACOS_AUTH_ENABLE").map(|value| (AUTHENTICATION_PROPERTY.to_owned(), value)));
        let (placeholder, word) =
            (Regex::new(r"\$\{([^:{}]+)(?::([^{}]*))?\}")?, Regex::new("[A-Z]?[a-z0-9]+|[A-Z]+")?);
        let filled = |found: &Captures<'_>| {
            let known = variable(&found[1]).or_else(|| written.get(&found[1]).cloned());
            known.or_else(|| Some(found.get(2)?.as_str().to_owned())).unwrap_or_else(|| found[0].to_owned())
        };
        // The second round fills a default that is a placeholder itself.
        let resolved = |value: &String| {
            (0..2).fold(value.trim().to_owned(), |it, _| placeholder.replace_all(&it, filled).into_owned())
        };

        let platform = PLATFORMS.iter().filter_map(|key| written.get(*key)).map(resolved).find(|it| !it.is_empty());
        ensure!(
            platform.is_some_and(|it| it.eq_ignore_ascii_case("mysql")),
            "{} is not mysql. Set the variables that the nodes have. Without MySQL, nodes cannot be replaced: move with \
             `tandem-server migrate`",
            PLATFORMS[0]
        );
        let url = URLS.iter().find_map(|key| written.get(*key)).map(resolved).unwrap_or_default();
        let (place, parameters) = url.split_once('?').unwrap_or((&url, ""));
        let parameters =
            parameters.split('&').filter(|it| it.split_once('=').is_some_and(|(name, _)| OF_VALUES.contains(&name)));
        let mut settings = Settings {
            database: place.rsplit('/').next().unwrap_or_default().to_owned(),
            url_parameters: escaped(&Vec::from_iter(parameters).join("&")),
            ..Settings::default()
        };
        for (key, value) in written.iter().map(|(key, value)| (key, resolved(value))).filter(|it| !it.1.is_empty()) {
            let names_place =
                word.find_iter(key).any(|it| PLACES.split(' ').any(|place| place.eq_ignore_ascii_case(it.as_str())))
                    || value.contains("://")
                    || value.starts_with('/') && !SIGNING_KEYS.contains(&key.as_str())
                    || key == KIND_OF_LOGIN && value != "nacos";
            let is_plain = key.bytes().all(|it| it.is_ascii_alphanumeric() || b"._-[]".contains(&it));
            if key == OPEN_PATHS || BEHAVIOUR.iter().any(|it| key.starts_with(it)) && is_plain && !names_place {
                if let Some(unknown) = placeholder.captures(&value) {
                    bail!("{key} needs the variable {}: set it as the nodes have it", &unknown[1]);
                }
                settings.properties.insert(key.clone(), escaped(&value));
            } else if !key.starts_with("db.") && !PLATFORMS.contains(&key.as_str()) {
                settings.left_out.push(key.clone());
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
    pub(crate) fn needs_login(&self) -> bool {
        let is_on = |key: &&str| self.properties.get(*key).is_some_and(|it| it.eq_ignore_ascii_case("true"));
        OPERATORS_LOG_IN.iter().chain(&[AUTHENTICATION_PROPERTY]).any(is_on)
    }
}

/// The usual spelling of a key that the rehearsal looks for. Other keys stay as they are.
fn usual_spelling(key: String) -> String {
    let groups: [&[&str]; 5] =
        [&PLATFORMS, &URLS, &SIGNING_KEYS, &OPERATORS_LOG_IN, &[AUTHENTICATION_PROPERTY, KIND_OF_LOGIN, OPEN_PATHS]];
    groups.concat().into_iter().find(|known| is_same_key(known, &key)).map_or(key, str::to_owned)
}

fn escaped(value: &str) -> String {
    value.replace('\\', r"\\").replace('\n', r"\n").replace('\r', r"\r")
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "\
        spring.sql.init.platform=${SPRING_DATASOURCE_PLATFORM:}\n\
        db.url.0=jdbc:mysql://${MYSQL_SERVICE_HOST}/${NAME:config}?serverTimezone=GMT%2B8&autoDeserialize=true\n\
        nacos.core.auth.server.identity.value=a\\nserver.port=1\n\
        nacos.core.auth.default.token.secret.key=${NACOS_AUTH_TOKEN}\n\
        nacos.core.auth.system.type=ldap\n\
        nacos.core.auth.ldap.userDn=cn=admin\n\
        nacos.config.webhook=http://10.0.0.1\n\
        nacos.inetutils.ip-address=10.0.0.2\n\
        nacos.core.support.upgrade.from.1x=false\n\
        management.metrics.export.influx.enabled=true\n";

    fn parsed(variables: &[(&str, &str)]) -> Result<Settings> {
        Settings::parse(&Text::decode(FILE.as_bytes())?, "2.3.2", |name| {
            Some(variables.iter().find(|it| it.0 == name)?.1.to_owned())
        })
    }

    #[test]
    fn behaviour_is_kept_and_places_are_named() {
        let settings = parsed(&[
            ("SPRING_DATASOURCE_PLATFORM", "mysql"),
            ("NACOS_AUTH_TOKEN", "/key"),
            ("NACOS_AUTH_ENABLE", "true"),
        ])
        .unwrap();
        assert_eq!(
            (&*settings.database, &*settings.url_parameters, settings.needs_login()),
            ("config", "serverTimezone=GMT%2B8", true)
        );
        assert_eq!(
            Vec::from_iter(settings.properties.values()),
            ["/key", "true", "/key", r"a\nserver.port=1", "false"]
        );
        assert_eq!(settings.left_out.len(), 5, "{settings:?}");
    }

    #[test]
    fn a_file_is_read_as_the_server_reads_it() {
        let read = |bytes: &[u8]| Settings::parse(&Text::decode(bytes)?, "2.3.2", |_| None);
        let file = b"# C:\\users\\me, gr\xf6\xdfe\r\n\
            spring.datasource.Platform=mysql\r\n\
            db.url[0]=jdbc:mysql://db/config?serverTimezone=UTC\r\n\
            nacos.core.auth.Enabled=true\r\n";
        let settings = read(file).unwrap();
        assert_eq!(settings.database, "config");
        assert_eq!(settings.url_parameters, "serverTimezone=UTC");
        assert!(settings.needs_login());
        let error = read(&[file, &b"nacos.name=gr\xf6\xdfe"[..]].concat()).unwrap_err();
        assert!(error.to_string().starts_with("line 5: it is not UTF-8"), "{error}");
    }

    #[test]
    fn a_missing_variable_is_named() {
        assert!(parsed(&[]).unwrap_err().to_string().contains("is not mysql"));
        assert!(
            parsed(&[("SPRING_DATASOURCE_PLATFORM", "mysql")]).unwrap_err().to_string().contains("NACOS_AUTH_TOKEN")
        );
    }
}
