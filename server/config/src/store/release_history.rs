//! The history of beta, tag and gray releases.
//!
//! From Nacos 2.5 on, `his_config_info` has columns for such entries, and official nodes read and write them.
//!
//! Older tables and the embedded database lack those columns, and their other readers would roll such a content back to all
//! clients. An entry is therefore hidden from them, like the rows with [attributes](super::attributes):
//!
//! | column | value in a hidden entry |
//! |---|---|
//! | `tenant_id` | [`HIDDEN_TENANT`], which no client can have |
//! | `app_name` | the namespace |
//! | `op_type` | `A`, which no other reader takes for a change |
//! | `src_user` | a [`Header`] as JSON, a line break, and the column that names the clients of the release |

use serde::{Deserialize, Serialize};
use tandem_database::layout::{DATA_KEY, GRAY, GrayRule};
use tandem_database::{DatabaseError, Row, Statement, sql};

use super::read::{BETA, TAG};
use super::special::ReleaseRow;
use super::write::{Source, Special};
use super::{KEY, Store, of_key};
use crate::key::ConfigKey;
use crate::labels::LabelRule;

/// The `tenant_id` of hidden entries.
pub(super) const HIDDEN_TENANT: &str = "(releases)";

/// What an entry of the history says about a release for some clients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase", tag = "publishType", rename = "gray")]
pub struct ReleaseEntry {
    /// The official name of the release: `beta`, `tag_TAG`, or the name of its rule.
    pub gray_name: String,
    /// The official JSON with its name and rule.
    pub ext_info: String,
    /// The clients that got it. `None` for a kind of rule that only Nacos knows.
    #[serde(skip)]
    pub clients: Option<Special>,
}

/// The column `ext_info` in the history of a gray release.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct ExtInfo {
    gray_name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    src_user: Option<String>,
    gray_rule: String,
}

impl ExtInfo {
    fn json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

impl ReleaseEntry {
    pub(super) fn of_ext_info(ext_info: &str) -> Self {
        let ExtInfo { gray_name, gray_rule, .. } = serde_json::from_str(ext_info).unwrap_or_default();
        let clients = GrayRule::of_row(&gray_name, &gray_rule).map(|rule| match LabelRule::of_tag(&rule.clients) {
            _ if rule.is_beta() => Special::Beta(rule.clients),
            Some(by_labels) => Special::Labels(by_labels),
            None => Special::Tag(rule.clients),
        });
        ReleaseEntry { gray_name, ext_info: ext_info.to_owned(), clients }
    }
}

/// The column from which a hidden entry has copied the clients of its release.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum ClientsColumn {
    BetaIps,
    TagId,
    /// With the name of the release.
    GrayRule(String),
}

/// The part of a hidden entry for which the table has no columns.
#[derive(Serialize, Deserialize)]
pub(super) struct Header {
    /// `I`, `U` or `D`.
    pub(super) operation: String,
    pub(super) user: Option<String>,
    clients: ClientsColumn,
}

/// Reads the column `src_user` of a hidden entry.
pub(super) fn parse_hidden(src_user: &str) -> Result<(Header, ReleaseEntry), DatabaseError> {
    let (header, clients) = src_user.split_once('\n').unwrap_or_default();
    let header: Header = serde_json::from_str(header)
        .map_err(|error| DatabaseError::Failed(format!("an entry of the history is damaged: {error}")))?;
    let name_and_json = |rule: GrayRule| (rule.name(), rule.json());
    let (gray_name, gray_rule) = match &header.clients {
        ClientsColumn::BetaIps => name_and_json(GrayRule::beta(clients)),
        ClientsColumn::TagId => name_and_json(GrayRule::tag(clients)),
        ClientsColumn::GrayRule(name) => (name.clone(), clients.to_owned()),
    };
    let ext_info = ExtInfo { gray_name, src_user: header.user.clone(), gray_rule };
    Ok((header, ReleaseEntry::of_ext_info(&ext_info.json())))
}

/// Makes the statements that copy the rows of one configuration's releases into the history.
pub(super) struct Recorder<'a> {
    store: &'a Store,
    /// Whether the statements copy the key of an encrypted content.
    copies_data_key: bool,
}

impl Store {
    /// The recorder for a write to the releases of a configuration. `is_encrypted` says whether the write brings a key.
    pub(super) async fn recorder(&self, key: &ConfigKey, is_encrypted: bool) -> Result<Recorder<'_>, DatabaseError> {
        if self.database.is_shared() || is_encrypted {
            return Ok(Recorder { store: self, copies_data_key: true });
        }
        // A transaction of the embedded database that names this column is refused until every member has told its format.
        let encrypted_beta = sql(format!("SELECT id FROM {BETA} WHERE {KEY} AND {DATA_KEY} <> ''"));
        let found = self.database.query(of_key(encrypted_beta, key)).await?;
        Ok(Recorder { store: self, copies_data_key: !found.is_empty() })
    }
}

impl Recorder<'_> {
    /// Copies one row of a release into the history: before it changes, or after its creation. `present` is what the row held
    /// before the transaction, and `md5` is the condition of its change.
    pub(super) fn record(
        &self,
        operation: &str,
        row: &ReleaseRow,
        special: &Special,
        present: Option<&Row>,
        md5: Option<&str>,
    ) -> Result<Option<Statement>, DatabaseError> {
        let layout = self.store.layout();
        let statement = match layout.has_gray_table && layout.has_gray_entries() {
            true if row.table == GRAY => self.official_entry(operation, row, special, present)?,
            false if row.is_main => {
                let clients = match row.table {
                    BETA => ClientsColumn::BetaIps,
                    TAG => ClientsColumn::TagId,
                    _ => ClientsColumn::GrayRule(special.rule().name()),
                };
                self.hidden_entries(operation, clients, &row.key, &row.condition, &row.source)
            }
            _ => return Ok(None),
        };
        Ok(Some(row.at(statement, md5)))
    }

    /// Copies all releases of a configuration in the embedded database into the history, before they are removed.
    pub(super) fn record_removal_of_all(&self, key: &ConfigKey, source: &Source) -> [Statement; 2] {
        [ClientsColumn::BetaIps, ClientsColumn::TagId]
            .map(|clients| of_key(self.hidden_entries("D", clients, key, KEY, source), key))
    }

    /// The placeholders of the row's condition are left.
    fn official_entry(
        &self,
        operation: &str,
        row: &ReleaseRow,
        special: &Special,
        present: Option<&Row>,
    ) -> Result<Statement, DatabaseError> {
        let Source { address, user, .. } = &row.source;
        let mut ext_info =
            ExtInfo { gray_name: special.rule().name(), src_user: user.clone(), gray_rule: special.rule().json() };
        if let Some(present) = present {
            ext_info.gray_rule = present.text("gray_rule")?.to_string();
            ext_info.src_user = present.optional("src_user")?.map(|user| user.to_string());
        }
        let id = if present.is_some() { "id" } else { "0" };
        let (key_column, ..) = self.store.key_column("his_config_info");
        // The column `gray_name` of the history has 50 characters in Nacos 2.5.
        let text = format!(
            "INSERT INTO his_config_info (id, data_id, group_id, tenant_id, app_name, content, md5, src_ip, src_user, gmt_create, \
             gmt_modified, op_type, publish_type, gray_name, ext_info{key_column}) SELECT {id}, data_id, group_id, tenant_id, \
             COALESCE(app_name, ''), content, md5, ?, ?, ?, ?, ?, 'gray', SUBSTR(gray_name, 1, 50), \
             ?{key_column} FROM {GRAY} WHERE {}",
            row.condition
        );
        let statement = sql(text).bind(self.store.layout().address(address)).bind(user.clone());
        Ok(statement.bind_all([row.source.time(), row.source.time()]).bind(operation).bind(ext_info.json()))
    }

    /// The transaction itself reads the clients, because a replica of the embedded database may lag. The placeholders of the
    /// condition are left.
    fn hidden_entries(
        &self,
        operation: &str,
        clients: ClientsColumn,
        key: &ConfigKey,
        condition: &str,
        source: &Source,
    ) -> Statement {
        let layout = self.store.layout();
        let (table, column) = match clients {
            ClientsColumn::BetaIps => (BETA, "beta_ips"),
            ClientsColumn::TagId => (TAG, "tag_id"),
            ClientsColumn::GrayRule(_) => (GRAY, "gray_rule"),
        };
        let (key_column, key_value) = match self.copies_data_key && layout.has_key("his_config_info") {
            true => (format!(", {DATA_KEY}"), format!(", {}", layout.key_of(table))),
            false => Default::default(),
        };
        let text = format!(
            "INSERT INTO his_config_info (id, data_id, group_id, tenant_id, app_name, content, md5, src_ip, src_user, gmt_create, \
             gmt_modified, op_type{key_column}) SELECT 0, data_id, group_id, '{HIDDEN_TENANT}', ?, content, md5, ?, \
             CONCAT(?, COALESCE({column}, '')), ?, ?, 'A'{key_value} FROM {table} WHERE {condition}"
        );
        let header = Header { operation: operation.to_owned(), user: source.user.clone(), clients };
        let header_line = serde_json::to_string(&header).unwrap_or_default() + "\n";
        let [.., namespace] = self.store.normal(key).parts();
        sql(text)
            .bind(namespace)
            .bind(layout.address(&source.address))
            .bind(header_line)
            .bind_all([source.time(), source.time()])
    }
}
