//! The JDBC URLs of MySQL's Connector/J, of MariaDB's driver and of PostgreSQL's.

use std::collections::HashMap;
use std::fmt;
use std::time::Duration;

use tandem_common::SettingsError;
use tandem_common::key_files::{Identity, KeyFile};

/// Parameters that tune the Java drivers, in lower case. This node needs none of them, and always writes UTF-8.
const OF_JAVA: &str = "characterencoding useunicode autoreconnect autoreconnectforpools maxreconnects failoverreadonly \
    allowpublickeyretrieval allowmultiqueries zerodatetimebehavior rewritebatchedstatements rewritebatchedinserts \
    cacheprepstmts useserverprepstmts prepstmtcachesize prepstmtcachesqllimit uselegacydatetimecode tinyint1isbit \
    usejdbccomplianttimezoneshift nullcatalogmeanscurrent charactersetresults tcpkeepalive stringtype applicationname \
    trustcertificatekeystoretype clientcertificatekeystoretype preparethreshold preparedstatementcachequeries";
/// Parts of the names of parameters about TLS and authentication.
const CRITICAL: [&str; 7] = ["ssl", "tls", "cert", "store", "auth", "password", "socketfactory"];
/// The parameters of MySQL that name no file. PostgreSQL's driver ignores them, so people keep them when they change only
/// the scheme of the official template's URL.
const TLS_OF_MYSQL: [&str; 5] =
    ["useSSL", "requireSSL", "verifyServerCertificate", "tlsVersions", "enabledTLSProtocols"];

/// The value of `serverTimezone` that asks for the zone of the database.
pub const ZONE_OF_SERVER: &str = "SERVER";

/// A database on one server, and the way to connect to it.
#[derive(Clone, PartialEq, Eq)]
pub struct SqlServer {
    /// Its host.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// The database.
    pub database: String,
    /// The user there.
    pub user: String,
    /// The user's password.
    pub password: String,
    /// The time zone in which official nodes write times (`serverTimezone`), as MySQL names it, or [`ZONE_OF_SERVER`].
    /// `None` for the default of the Java driver.
    pub time_zone: Option<String>,
    /// `currentSchema` of PostgreSQL.
    pub schema: Option<String>,
    /// The encryption of connections.
    pub tls: DatabaseTls,
    /// The number of connections, and their timeouts.
    pub pool: PoolSettings,
}

impl fmt::Debug for SqlServer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}@{}:{}/{}", self.user, self.host, self.port, self.database)
    }
}

/// How much a connection demands of TLS, in rising order.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum TlsMode {
    /// No TLS.
    Disabled,
    /// TLS with any certificate if the server offers it.
    #[default]
    Preferred,
    /// TLS with any certificate.
    Required,
    /// TLS with a certificate of a trusted issuer.
    VerifyIssuer,
    /// The same, for the host name of the URL.
    VerifyHost,
}

/// TLS to a database server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DatabaseTls {
    /// The demands.
    pub mode: TlsMode,
    /// The trusted issuers. `None` for the public certificate authorities.
    pub issuers: Option<KeyFile>,
    /// The client certificate of this node.
    pub identity: Option<Identity>,
}

/// The connections to one server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PoolSettings {
    /// `db.pool.config.maximumPoolSize`.
    pub size: usize,
    /// `db.pool.config.connectionTimeout`: the longest wait for a free connection, and for the server at the start.
    pub wait: Duration,
    /// `connectTimeout`: the longest time to open a connection, besides `silence` for the login.
    pub connect: Duration,
    /// `socketTimeout`: the longest wait for an answer.
    pub silence: Duration,
}

impl Default for PoolSettings {
    fn default() -> Self {
        let [wait, connect, silence] = [10, 3, 10].map(Duration::from_secs);
        PoolSettings { size: 20, wait, connect, silence }
    }
}

/// The contents of a JDBC URL.
#[derive(Debug)]
pub(crate) struct Url {
    pub(crate) is_postgres: bool,
    /// One for each host. User and password are empty unless the URL has them.
    pub(crate) servers: Vec<SqlServer>,
    /// The names of parameters that this node does not know.
    pub(crate) unknown: Vec<String>,
}

/// The parameters that were not read yet, by their names in lower case.
struct Parameters(HashMap<String, (String, String)>);

/// Parses a URL. An error completes the sentence "db.url is …, but".
pub(crate) fn parse(url: &str, pool: PoolSettings) -> Result<Url, String> {
    let malformed = || "it must be a URL such as jdbc:mysql://HOST:3306/DATABASE or jdbc:postgresql://HOST/DATABASE";
    let (scheme, rest) = url.split_once("://").ok_or_else(malformed)?;
    let is_postgres = match scheme {
        "jdbc:mysql" | "jdbc:mariadb" => false,
        "jdbc:postgresql" => true,
        _ => return Err(malformed().to_owned()),
    };
    let (address, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (hosts, database) = address.split_once('/').filter(|(_, name)| !name.is_empty()).ok_or_else(malformed)?;
    // Guides copy `&amp;` from XML files.
    let query = query.replace("&amp;", "&").replace('+', "%2B");
    let pairs = url::form_urlencoded::parse(query.as_bytes());
    let mut parameters =
        Parameters(pairs.map(|(name, value)| (name.trim().to_lowercase(), (name.into(), value.into()))).collect());
    let unit = if is_postgres { Duration::from_secs } else { Duration::from_millis };
    let server = SqlServer {
        host: String::new(),
        port: if is_postgres { 5432 } else { 3306 },
        database: database.to_owned(),
        user: parameters.text("user").unwrap_or_default(),
        password: parameters.text("password").unwrap_or_default(),
        time_zone: match parameters.text("connectionTimeZone").or(parameters.text("serverTimezone")) {
            Some(zone) => time_zone(&zone)
                .ok_or_else(|| format!("its time zone {zone:?} is neither a known zone name nor an offset"))?,
            None => None,
        },
        schema: parameters.text("currentSchema"),
        tls: if is_postgres { parameters.tls_of_postgres() } else { parameters.tls_of_mysql() }?,
        pool: PoolSettings {
            connect: parameters.time("connectTimeout", unit)?.unwrap_or(pool.connect),
            silence: parameters.time("socketTimeout", unit)?.unwrap_or(pool.silence),
            ..pool
        },
    };
    let servers = hosts.split(',').map(|host| at_host(host, &server)).collect::<Option<_>>().ok_or_else(malformed)?;
    Ok(Url { is_postgres, servers, unknown: parameters.unknown(is_postgres)? })
}

fn at_host(host: &str, server: &SqlServer) -> Option<SqlServer> {
    let (host, port) = match host.rsplit_once(':') {
        Some((name, port)) if !port.ends_with(']') => (name, port.parse().ok().filter(|port| *port != 0)?),
        _ => (host, server.port),
    };
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let is_name = !host.is_empty() && !host.contains(['@', '(', ' ']);
    is_name.then(|| SqlServer { host: host.to_owned(), port, ..server.clone() })
}

impl Parameters {
    fn text(&mut self, name: &str) -> Option<String> {
        self.0.remove(&name.to_lowercase()).map(|(_, value)| value).filter(|value| !value.is_empty())
    }

    /// The meaning of one of several words.
    fn word<T: Copy>(&mut self, name: &str, words: &[(&str, T)]) -> Result<Option<T>, String> {
        let Some(text) = self.text(name) else { return Ok(None) };
        let found = words.iter().find(|(word, _)| word.eq_ignore_ascii_case(&text.trim().replace('-', "_")));
        let all = || words.iter().map(|(word, _)| *word).collect::<Vec<_>>().join(", ");
        found.map(|(_, meaning)| Some(*meaning)).ok_or_else(|| format!("its {name} must be one of {}", all()))
    }

    fn switch(&mut self, name: &str) -> Result<Option<bool>, String> {
        self.word(name, &[("true", true), ("yes", true), ("false", false), ("no", false)])
    }

    /// A timeout. Zero means none to the drivers, and the default here.
    fn time(&mut self, name: &str, unit: fn(u64) -> Duration) -> Result<Option<Duration>, String> {
        let Some(text) = self.text(name) else { return Ok(None) };
        let number = text.trim().parse::<u32>().map_err(|_| format!("its {name} must be a whole number"))?;
        Ok((number > 0).then(|| unit(number.into())))
    }

    fn file(&mut self, name: &str, password: &str) -> Result<Option<KeyFile>, String> {
        let password = self.text(password).unwrap_or_default();
        let file = self.text(name).map(|location| KeyFile::at(&format!("{name} of db.url"), &location, password));
        file.transpose().map_err(|SettingsError(why)| why)
    }

    fn tls_of_mysql(&mut self) -> Result<DatabaseTls, String> {
        use TlsMode::{Disabled, Preferred, Required, VerifyHost, VerifyIssuer};
        let modes = [
            ("DISABLED", Disabled),
            ("PREFERRED", Preferred),
            ("REQUIRED", Required),
            ("VERIFY_CA", VerifyIssuer),
            ("VERIFY_IDENTITY", VerifyHost),
            ("disable", Disabled),
            ("trust", Required),
            ("verify_full", VerifyHost),
        ];
        let store = self.file("trustCertificateKeyStoreUrl", "trustCertificateKeyStorePassword")?;
        let issuers = store.or(self.file("serverSslCert", "")?);
        // As in Connector/J, the older switches count only without `sslMode`.
        let older = match (self.switch("useSSL")?, self.switch("verifyServerCertificate")?, self.switch("requireSSL")?)
        {
            (Some(false), ..) => Disabled,
            (_, Some(true), _) => VerifyIssuer,
            // Connector/J would ignore the CA here, although its only use is to verify the server.
            (_, None, _) if issuers.is_some() => VerifyIssuer,
            (_, _, Some(true)) => Required,
            _ => Preferred,
        };
        let mode = self.word("sslMode", &modes)?.unwrap_or(older);
        let versions = self.text("tlsVersions").or(self.text("enabledTLSProtocols"));
        if mode != Disabled && versions.is_some_and(|versions| !versions.contains("TLSv1.2")) {
            return Err(
                "its TLS versions must include TLSv1.2, because this node offers TLSv1.2 and TLSv1.3".to_owned()
            );
        }
        let identity = self.file("clientCertificateKeyStoreUrl", "clientCertificateKeyStorePassword")?;
        Ok(DatabaseTls {
            mode,
            issuers,
            identity: identity.map(|certificates| Identity { certificates, key: None, alias: None }),
        })
    }

    fn tls_of_postgres(&mut self) -> Result<DatabaseTls, String> {
        use TlsMode::{Disabled, Preferred, Required, VerifyHost, VerifyIssuer};
        let modes = [
            ("disable", Disabled),
            ("allow", Preferred),
            ("prefer", Preferred),
            ("require", Required),
            ("verify_ca", VerifyIssuer),
            ("verify_full", VerifyHost),
            ("DISABLED", Disabled),
            ("PREFERRED", Preferred),
            ("REQUIRED", Required),
            ("VERIFY_IDENTITY", VerifyHost),
        ];
        let is_bare = self.0.get("ssl").is_some_and(|(_, value)| value.is_empty());
        let older = if self.switch("ssl")?.unwrap_or(is_bare) { VerifyHost } else { Preferred };
        let (key, certificates) = (self.file("sslkey", "sslpassword")?, self.file("sslcert", "")?);
        let stated = self.word("sslmode", &modes)?;
        if stated.is_none() && older == Preferred {
            self.refuse_demands_of_mysql()?;
        }
        let issuers = self.file("sslrootcert", "")?;
        // The Java driver would ignore the CA without a mode, although its only use is to verify the server.
        let implied = if issuers.is_some() { VerifyHost } else { older };
        Ok(DatabaseTls {
            mode: stated.unwrap_or(implied),
            issuers,
            identity: certificates.or(key.clone()).map(|certificates| Identity { certificates, key, alias: None }),
        })
    }

    /// Refuses a switch of MySQL that demands TLS. To ignore it would leave the connection weaker than the URL suggests.
    fn refuse_demands_of_mysql(&self) -> Result<(), String> {
        let value = |name: &str| self.0.get(&name.to_lowercase()).map(|(_, value)| value.trim().to_lowercase());
        if matches!(value("useSSL").as_deref(), Some("false" | "no")) {
            return Ok(());
        }
        for (name, mode) in [("verifyServerCertificate", "verify-full"), ("requireSSL", "require")] {
            if matches!(value(name).as_deref(), Some("true" | "yes")) {
                return Err(format!("{name} is a MySQL parameter: for PostgreSQL, write sslmode={mode}"));
            }
        }
        Ok(())
    }

    /// The names of the parameters that have no effect.
    fn unknown(mut self, is_postgres: bool) -> Result<Vec<String>, String> {
        self.0.retain(|name, _| !OF_JAVA.split_whitespace().any(|known| known == name));
        let mut names: Vec<_> = self.0.into_values().map(|(name, _)| name).collect();
        names.sort();
        let is_critical = |name: &&String| {
            let is_harmless = is_postgres && TLS_OF_MYSQL.iter().any(|known| known.eq_ignore_ascii_case(name.trim()));
            !is_harmless && CRITICAL.iter().any(|part| name.to_lowercase().contains(part))
        };
        let Some(name) = names.iter().find(is_critical) else { return Ok(names) };
        let known = if is_postgres {
            "sslmode, sslrootcert, sslcert and sslkey"
        } else {
            "sslMode, trustCertificateKeyStoreUrl and clientCertificateKeyStoreUrl"
        };
        Err(format!("its security parameter {name:?} is not supported: configure TLS with {known}"))
    }
}

/// A time zone as MySQL takes it; `Some(None)` for the driver's default. Servers know names only after their tables were
/// loaded, but always know offsets, so the two zones without summer time that official guides use become offsets.
fn time_zone(java: &str) -> Option<Option<String>> {
    let offset = java.strip_prefix("GMT").or_else(|| java.strip_prefix("UTC")).unwrap_or(java);
    Some(Some(match (java, offset.split_at_checked(1)) {
        ("UTC" | "GMT" | "Z" | "Etc/UTC", _) => "+00:00".to_owned(),
        ("Asia/Shanghai" | "Asia/Chongqing" | "PRC" | "CTT", _) => "+08:00".to_owned(),
        ("LOCAL", _) => return Some(None),
        (_, Some((sign @ ("+" | "-"), digits))) => {
            let compact = digits.len().checked_sub(2).filter(|at| *at > 0).and_then(|at| digits.split_at_checked(at));
            let (hours, minutes) = digits.split_once(':').or(compact).unwrap_or((digits, "0"));
            format!("{sign}{:02}:{:02}", hours.parse::<u8>().ok()?, minutes.parse::<u8>().ok()?)
        }
        _ if java.chars().all(|c| c.is_ascii_alphanumeric() || "/_+-".contains(c)) => java.to_owned(),
        _ => return None,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(url: &str) -> Result<SqlServer, String> {
        parse(url, PoolSettings::default()).map(|mut url| url.servers.remove(0))
    }

    #[test]
    fn tls_follows_the_rules_of_the_java_drivers() {
        use TlsMode::*;
        for (url, mode) in [
            ("mysql://h/d", Preferred),
            ("mysql://h/d?useSSL=yes", Preferred),
            ("mysql://h/d?useSSL=false&verifyServerCertificate=true", Disabled),
            ("mysql://h/d?sslMode=DISABLED&useSSL=true", Disabled),
            ("mysql://h/d?useSSL=true&amp;requireSSL=true", Required),
            ("mysql://h/d?useSSL=true&verifyServerCertificate=true", VerifyIssuer),
            ("mariadb://h/d?sslMode=verify-full&serverSslCert=/ca.pem", VerifyHost),
            ("postgresql://h/d", Preferred),
            ("postgresql://h/d?ssl", VerifyHost),
            ("postgresql://h/d?ssl=true&sslmode=require", Required),
            ("postgresql://h/d?useSSL=false&verifyServerCertificate=true", Preferred),
            ("postgresql://h/d?useSSL=true&verifyServerCertificate=false", Preferred),
            ("postgresql://h/d?requireSSL=true&sslmode=require", Required),
            ("postgresql://h/d?sslMode=DISABLED", Disabled),
        ] {
            assert_eq!(server(&format!("jdbc:{url}")).unwrap().tls.mode, mode, "{url}");
        }
    }

    #[test]
    fn a_ca_turns_verification_on_unless_the_url_chooses_a_mode() {
        use TlsMode::*;
        for (url, mode) in [
            ("mysql://h/d?trustCertificateKeyStoreUrl=file:/ca.pem", VerifyIssuer),
            ("mysql://h/d?requireSSL=true&serverSslCert=/ca.pem", VerifyIssuer),
            ("mysql://h/d?verifyServerCertificate=false&serverSslCert=/ca.pem", Preferred),
            ("mysql://h/d?useSSL=false&serverSslCert=/ca.pem", Disabled),
            ("mysql://h/d?sslMode=REQUIRED&serverSslCert=/ca.pem", Required),
            ("postgresql://h/d?sslrootcert=/ca.pem", VerifyHost),
            ("postgresql://h/d?sslmode=require&sslrootcert=/ca.pem", Required),
        ] {
            assert_eq!(server(&format!("jdbc:{url}")).unwrap().tls.mode, mode, "{url}");
        }
    }

    #[test]
    fn time_zones_and_timeouts_are_read() {
        for (zone, expected) in [
            ("GMT%2B8", "+08:00"),
            ("GMT+8", "+08:00"),
            ("GMT%2B0800", "+08:00"),
            ("UTC-330", "-03:30"),
            ("%2B05:30", "+05:30"),
            ("Asia/Tokyo", "Asia/Tokyo"),
        ] {
            let found = server(&format!("jdbc:mysql://h/d?serverTimezone={zone}")).unwrap().time_zone;
            assert_eq!(found.as_deref(), Some(expected));
        }
        for url in ["jdbc:mysql://h/d?socketTimeout=3000", "jdbc:postgresql://h/d?socketTimeout=3"] {
            assert_eq!(server(url).unwrap().pool.silence, Duration::from_secs(3));
        }
    }

    #[test]
    fn a_parameter_is_honoured_or_named() {
        let url =
            parse("jdbc:mysql://a:1,[::1]/d?useUnicode=true&useCompression=true", PoolSettings::default()).unwrap();
        assert_eq!(format!("{:?} {:?}", url.servers, url.unknown), r#"[@a:1/d, @::1:3306/d] ["useCompression"]"#);
        for (url, said) in [
            ("mysql://h:x/d", "must be a URL"),
            ("mysql://h/", "must be a URL"),
            ("oracle://h/d", "must be a URL"),
            ("mysql://h/d?sslMode=REQUIERD", "sslMode must be"),
            ("mysql://h/d?tlsCiphersuites=x", "tlsCiphersuites"),
            ("postgresql://h/d?useSSL=true&requireSSL=true", "write sslmode=require"),
            ("postgresql://h/d?verifyServerCertificate=true", "write sslmode=verify-full"),
            ("postgresql://h/d?trustCertificateKeyStoreUrl=file:/ca.p12", "sslrootcert"),
            ("mysql://h/d?tlsVersions=TLSv1.3", "must include TLSv1.2"),
            ("mysql://h/d?serverTimezone=GMT%2Bx", "time zone"),
            ("mysql://h/d?socketTimeout=3s", "whole number"),
        ] {
            let error = server(&format!("jdbc:{url}")).unwrap_err();
            assert!(error.contains(said), "{url}: {error}");
        }
    }
}
