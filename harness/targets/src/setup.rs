//! The set-up of a cluster with a database: time zones, the database server, and the version of its tables. The default is
//! that of the official image of Nacos beside the image of a database.

use std::fmt;
use std::str::FromStr;

use anyhow::{Context as _, Error, Result, bail, ensure};
use tandem_results::named;
use tandem_text::typos;

use super::LaunchOptions;
use super::mariadb::PLATFORM;
use super::reference::Artifact;
use super::spec::is_first_generation;

/// The time zone of the official image.
const IMAGE_ZONE: &str = "Asia/Shanghai";

const CHOICES: [&str; 5] = ["jvm-zone", "database-zone", "server-timezone", "database", "schema"];

/// Longest name of a time zone. The longest known one has 32 characters.
const ZONE_LENGTH_MAX: usize = 64;

named! {
    /// Servers that speak the protocol of MySQL.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub(crate) enum DatabaseServer {
        /// MariaDB, which cuts off fractions of seconds.
        MariaDb = "mariadb",
        /// MySQL 8, which rounds them.
        MySql = "mysql",
    }
}

/// A set-up, as `--setup` writes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setup {
    /// Time zone of official nodes. Tandem nodes have UTC, like their image.
    pub(super) jvm_zone: String,
    /// Offset of the database server from UTC, such as `+08:00`.
    pub(super) database_zone: String,
    /// `serverTimezone` in the JDBC URL.
    pub(super) server_timezone: Option<String>,
    pub(super) database: DatabaseServer,
    /// The version of Nacos that has created the tables, if it is not that of the cluster.
    pub(super) schema: Option<String>,
}

impl Default for Setup {
    fn default() -> Self {
        Self {
            jvm_zone: IMAGE_ZONE.to_owned(),
            database_zone: "+00:00".to_owned(),
            server_timezone: None,
            database: DatabaseServer::MariaDb,
            schema: None,
        }
    }
}

impl FromStr for Setup {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let mut setup = Self::default();
        for choice in text.split(',') {
            let (key, value) =
                choice.split_once('=').with_context(|| format!("{choice:?} is not of the form OPTION=VALUE"))?;
            match key.trim() {
                "jvm-zone" => setup.jvm_zone = zone(value)?,
                "database-zone" => setup.database_zone = offset(value)?,
                "server-timezone" => setup.server_timezone = (value != "none").then(|| zone(value)).transpose()?,
                "database" => {
                    let server = DatabaseServer::ALL.into_iter().find(|it| it.name() == value);
                    setup.database =
                        server.with_context(|| format!("the database must be mariadb or mysql, not {value:?}"))?;
                }
                "schema" => {
                    let is_known = Artifact::of(value).is_some() && !is_first_generation(value);
                    ensure!(
                        is_known,
                        "the schema must be a supported Nacos version from 2.0 on, such as 2.3.2, not {value:?}"
                    );
                    setup.schema = Some(value.to_owned());
                }
                _ => bail!("there is no option {key:?}{}", typos::hint(key, CHOICES.into_iter())),
            }
        }
        Ok(setup)
    }
}

/// Java takes every name that it does not know for UTC, without a word.
fn zone(name: &str) -> Result<String> {
    ensure!(
        name.len() <= ZONE_LENGTH_MAX && jiff::tz::TimeZone::get(name).is_ok_and(|it| it.iana_name() == Some(name)),
        "{name:?} is not the name of a time zone, such as {IMAGE_ZONE} or UTC"
    );
    Ok(name.to_owned())
}

/// A new database server knows no names of zones.
fn offset(text: &str) -> Result<String> {
    let is_offset = |(hours, minutes): (&str, &str)| {
        let is_below = |digits: &str, limit: u8| {
            digits.len() == 2 && !digits.starts_with('+') && digits.parse().is_ok_and(|it: u8| it < limit)
        };
        is_below(hours, 13) && is_below(minutes, 60)
    };
    let digits = text.strip_prefix(['+', '-']).and_then(|it| it.split_once(':'));
    ensure!(digits.is_some_and(is_offset), "the database zone must be an offset such as +08:00, not {text:?}");
    Ok(text.to_owned())
}

impl fmt::Display for Setup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { jvm_zone, database_zone, .. } = self;
        let (in_url, database) = (self.server_timezone.as_deref().unwrap_or("none"), self.database.name());
        write!(f, "jvm-zone={jvm_zone},database-zone={database_zone},server-timezone={in_url},database={database}")?;
        self.schema.iter().try_for_each(|version| write!(f, ",schema={version}"))
    }
}

impl LaunchOptions {
    /// Gives each cluster a database of its own, with this set-up.
    pub fn set_up(&mut self, setup: &Setup) -> Result<()> {
        ensure!(
            !self.properties.contains_key(PLATFORM),
            "--setup starts its own database, so remove the property {PLATFORM}"
        );
        self.setup = Some(setup.clone());
        Ok(())
    }
}

/// The statements that create the tables of `other`, and add what a cluster with the tables `own` needs besides. That is
/// the database of a cluster that was upgraded, or has gone back to an older version.
pub(super) fn migrated(other: &str, own: &str) -> String {
    let added =
        statements(own).replace("CREATE TABLE", "CREATE TABLE IF NOT EXISTS").replace("INSERT", "INSERT IGNORE");
    let columns = "ALTER TABLE his_config_info ADD publish_type varchar(50) DEFAULT 'formal', \
                   ADD gray_name varchar(128), ADD ext_info longtext;\n";
    let lacks_columns = own.contains("publish_type") && !other.contains("publish_type");
    format!("{}\n{added}\n{}", statements(other), if lacks_columns { columns } else { "" })
}

/// An official schema without its licence. The server ends a statement at a semicolon in a comment too.
pub(super) fn statements(schema: &str) -> &str {
    &schema[schema.find("CREATE TABLE").unwrap_or(0)..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_chosen_is_as_in_the_official_image() {
        let text = |choices: &str| choices.parse::<Setup>().unwrap().to_string();
        let image = "jvm-zone=Asia/Shanghai,database-zone=+00:00,server-timezone=none,database=mariadb";
        assert_eq!(text("database=mariadb"), image);
        let all = "jvm-zone=UTC,database-zone=+08:00,server-timezone=Asia/Shanghai,database=mysql,schema=3.1.0";
        assert_eq!(text(all), all);
    }

    #[test]
    fn a_wrong_choice_is_named() {
        for (choices, says) in [
            ("", "is not of the form OPTION=VALUE"),
            ("jvm-zon=UTC", "did you mean \"jvm-zone\""),
            ("jvm-zone=Asia/Beijing", "not the name of a time zone"),
            ("jvm-zone=asia/shanghai", "not the name of a time zone"),
            ("server-timezone=UTC&useSSL=true", "not the name of a time zone"),
            ("database-zone=Asia/Shanghai", "an offset such as"),
            ("database-zone=+8:00", "an offset such as"),
            ("database-zone=++8:00", "an offset such as"),
            ("database=oracle", "mariadb or mysql"),
            ("schema=1.4.1", "from 2.0 on"),
            ("schema=2.9.9", "from 2.0 on"),
        ] {
            let error = choices.parse::<Setup>().unwrap_err().to_string();
            assert!(error.contains(says), "{choices}: {error}");
        }
    }
}
