//! Loads the tables of Nacos from an operator's dump into the database of a rehearsal.
//!
//! A dump is untrusted. It goes through a driver, which has no commands for a shell or for local files, and as a user with rights
//! to that one database. Statements about anything but the tables of Nacos are left out.

mod statements;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use mysql_async::Conn;
use mysql_async::prelude::Queryable as _;
use regex::bytes::Regex;

pub(super) use self::statements::STATEMENT_BYTES_MAX;
use self::statements::Statements;
use super::setup::DatabaseServer;
use super::{LaunchOptions, mariadb};
use tandem_client::text::excerpt;

const TABLES: &str = "config_info config_info_aggr config_info_beta config_info_gray config_info_tag config_tags_relation \
    group_capacity his_config_info tenant_capacity tenant_info users roles permissions";
/// The beginning of a statement about a table or a database, up to its name.
const BEGINNING: &str = r"(?ix-u)^(
    USE | (?:CREATE\s+TABLE(?:\s+IF\s+NOT\s+EXISTS)?) | ALTER\s+TABLE | UPDATE |
    (?:INSERT|REPLACE)(?:\s+(?:LOW_PRIORITY|HIGH_PRIORITY|DELAYED))?(?:\s+IGNORE)?(?:\s+INTO)? |
    DELETE\s+FROM | TRUNCATE(?:\s+TABLE)? | CREATE\s+(?:UNIQUE\s+)?INDEX\s+\S+\s+ON
    )\b\s*(?:(`[^`]+`|[\w$]+)\s*\.\s*)?(`[^`]+`|[\w$-]+)";
/// Statements that name a table and give it neither rows nor a form.
const HARMLESS: &str = r"(?i-u)^(DROP|LOCK|UNLOCK|SET|GRANT|REVOKE|ANALYZE|OPTIMIZE|FLUSH|SELECT|CREATE\s+(\S+\s+){0,6}?(DATABASE|SCHEMA|VIEW|TRIGGER|PROCEDURE|FUNCTION|EVENT))\b";
const STATEMENT_LIMIT: Duration = Duration::from_secs(600);

/// A dump that was checked.
#[derive(Debug, Clone)]
pub struct Dump {
    file: PathBuf,
    /// The database of Nacos in it; empty if it names none.
    database: String,
}

/// A statement about a table of Nacos.
struct Change {
    /// Empty if the dump names none.
    database: String,
    table: String,
    creates: bool,
    /// Without the name of the database.
    text: Vec<u8>,
    line: usize,
}

/// The changes in a dump.
struct Changes<R> {
    statements: Statements<R>,
    beginning: Regex,
    harmless: Regex,
    tables: Regex,
    database: String,
}

fn changes(path: &Path) -> Result<Changes<impl std::io::BufRead + Send + use<>>> {
    Ok(Changes {
        statements: Statements::of(tandem_text::stream(tandem_text::open_unpacked(path)?)?),
        beginning: Regex::new(BEGINNING)?,
        harmless: Regex::new(HARMLESS)?,
        tables: Regex::new(&format!(r"(?i-u)\b({})\b", TABLES.replace(' ', "|")))?,
        database: String::new(),
    })
}

impl<R: std::io::BufRead> Changes<R> {
    fn next(&mut self) -> Result<Option<Change>> {
        while let Some(statement) = self.statements.next()? {
            let Some(found) = self.beginning.captures(&statement.text) else {
                let is_lost = self.tables.is_match(&statement.text) && !self.harmless.is_match(&statement.text);
                ensure!(
                    !is_lost,
                    "the statement in line {} refers to a Nacos table, but the harness does not support this kind of \
                     statement",
                    statement.line
                );
                continue;
            };
            let word =
                |at: usize| found.get(at).map(|it| String::from_utf8_lossy(it.as_bytes()).trim_matches('`').to_owned());
            let (verb, table) = (word(1).unwrap_or_default().to_uppercase(), word(3).unwrap_or_default());
            if verb == "USE" {
                self.database = table;
            } else if TABLES.split(' ').any(|it| it.eq_ignore_ascii_case(&table)) {
                let (database, table) = (word(2).unwrap_or_else(|| self.database.clone()), table.to_lowercase());
                let text = [
                    format!("{} `{table}`", verb.replace("DELAYED", "")).as_bytes(),
                    &statement.text[found.get_match().end()..],
                ]
                .concat();
                let creates = verb.split_whitespace().take(2).eq(["CREATE", "TABLE"]);
                return Ok(Some(Change { database, table, creates, text, line: statement.line }));
            }
        }
        Ok(None)
    }
}

impl LaunchOptions {
    /// Checks a dump, and has the database of a cluster begin with it. Of several databases of Nacos, the `preferred` one counts.
    ///
    /// # Errors
    /// When the dump cannot be read, or has no tables of Nacos.
    pub fn load_dump(&mut self, path: &Path, preferred: &str) -> Result<()> {
        let (mut changes, mut databases, mut not_utf_8) = (changes(path)?, BTreeSet::new(), Vec::new());
        while let Some(Change { database, table, text, line, .. }) = changes.next()? {
            if str::from_utf8(&text).is_err() && not_utf_8.iter().all(|(known, _)| *known != database) {
                not_utf_8.push((database.clone(), line));
            }
            databases.extend(Some(database).filter(|_| table == "config_info"));
        }
        let database = match (databases.get(preferred), databases.first(), databases.len()) {
            (Some(database), ..) | (_, Some(database), 1) => database,
            (.., 0) => bail!("the file has no table config_info, so it is not a dump of a Nacos MySQL database"),
            _ => bail!("the dump contains the Nacos databases {databases:?}, but db.url.0 specifies none of them"),
        };
        if let Some((_, line)) = not_utf_8.iter().find(|it| it.0 == *database) {
            bail!(
                "the statement in line {line} is not UTF-8: dump with --default-character-set=utf8mb4, and save it as UTF-8"
            );
        }
        self.dump = Some(Dump { file: path.canonicalize()?, database: database.clone() });
        Ok(())
    }
}

/// Loads the dump of the options, if any, and then adds their administrator. The official tables exist already.
pub(super) async fn load(address: SocketAddr, server: DatabaseServer, options: &LaunchOptions) -> Result<()> {
    let Some((user, hash)) = options.access.administrator else { return Ok(()) };
    let mut connection = mariadb::connect(address).await?;
    connection.query_drop("SET NAMES utf8mb4, foreign_key_checks = 0, sql_mode = 'NO_AUTO_VALUE_ON_ZERO'").await?;
    if let Some(Dump { file, database }) = &options.dump {
        options.progress.status(&format!("loading {}", file.display()));
        fill(&mut connection, file, database, server).await.with_context(|| format!("--dump {}", file.display()))?;
    }
    let added = format!(
        "REPLACE INTO users (username, password, enabled) VALUES ('{user}', '{hash}', TRUE); \
         REPLACE INTO roles (username, role) VALUES ('{user}', 'ROLE_ADMIN')"
    );
    connection.query_drop(added).await?;
    Ok(connection.disconnect().await?)
}

async fn fill(connection: &mut Conn, path: &Path, database: &str, server: DatabaseServer) -> Result<()> {
    let (mut changes, mut emptied) = (changes(path)?, BTreeSet::new());
    let of_mysql_8 = regex::Regex::new(r"utf8mb4_0900_(ai_ci|(\w+))")?;
    while let Some(Change { database: own, table, creates, text, line }) = changes.next()? {
        if own != database {
            continue;
        }
        let mut text = String::from_utf8(text)?;
        if creates && server == DatabaseServer::MariaDb {
            let collation =
                |it: &regex::Captures<'_>| if it.get(2).is_some() { "utf8mb4_bin" } else { "utf8mb4_general_ci" };
            text = of_mysql_8.replace_all(&text, collation).into_owned();
        }
        // The dump replaces the official table, or only its rows.
        match (emptied.insert(table.clone()), creates) {
            (_, true) => connection.query_drop(format!("DROP TABLE IF EXISTS {table}")).await?,
            (true, false) => connection.query_drop(format!("DELETE FROM {table}")).await?,
            (false, false) => {}
        }
        match tokio::time::timeout(STATEMENT_LIMIT, connection.query_drop(text)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => bail!("the statement in line {line} fails: {}", excerpt(&error.to_string())),
            Err(_) => bail!("the statement in line {line} takes more than {} s", STATEMENT_LIMIT.as_secs()),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
