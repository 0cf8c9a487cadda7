//! The differences between the official schemas. A node uses each of them as it is, so that the operator can go back.
//!
//! | from Nacos | the tables have |
//! |---|---|
//! | 2.1 | the column `encrypted_data_key`, at first without a default |
//! | 2.5 | `config_info_gray` instead of, or beside, `config_info_beta` and `config_info_tag` |
//! | 3.0 | `public` as the tenant of the default namespace, and by default a twin of each such row with an empty one |

use std::fmt;

use serde::{Deserialize, Serialize};
use tandem_common::compat::{Behaviour, Version};
use tandem_settings::Settings;

use crate::Parameter;
use crate::collations::Collations;
use crate::label_rule::{self, LabelRule};

/// The column with the key of an encrypted content.
pub const DATA_KEY: &str = "encrypted_data_key";
/// The table with beta and tag releases from Nacos 2.5 on.
pub const GRAY: &str = "config_info_gray";
/// The tenant of the default namespace from Nacos 3.0 on.
pub const PUBLIC: &str = "public";
/// The `src_user` by which Nacos 3 knows a twin from its original.
pub const TWIN_USER: &str = "nacos_namespace_migrate";
/// The tables that may have the column [`DATA_KEY`].
pub(crate) const KEYED: [&str; 4] = ["config_info", "config_info_beta", "his_config_info", GRAY];

/// The tenants under which the tables keep the default namespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DefaultTenant {
    /// The empty one. Nacos 1.x and 2.x also store rows under [`PUBLIC`]; one counts if it has no twin under the empty one.
    Empty,
    /// Both. Of two rows with one name the newer counts.
    Both,
    /// [`PUBLIC`] alone.
    Public,
}

/// The shape of the tables of one database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Layout {
    /// Whether there are `config_info_beta` and `config_info_tag`.
    pub has_beta_tables: bool,
    /// Whether there is [`GRAY`].
    pub has_gray_table: bool,
    /// Whether the history has the column `publish_type`, and with it entries of gray releases.
    pub has_gray_history: bool,
    /// Whether there is `ai_resource`, which this program leaves alone.
    pub has_ai_tables: bool,
    /// The spelling of the default namespace.
    pub default_tenant: DefaultTenant,
    /// The highest character that a content may have. MySQL's `utf8` ends before the emoji.
    pub char_max: char,
    /// Whether it is PostgreSQL, which keeps rows in no order and has no NUL in texts.
    pub is_postgres: bool,
    /// Whether this program has created the tables.
    pub is_own: bool,
    /// The collations of the text columns.
    pub collations: Collations,
    /// The tables of [`KEYED`] that have the column.
    pub(crate) keyed: [bool; 4],
    /// Whether `tenant_info` has timestamps in place of milliseconds, as the official schema for PostgreSQL.
    pub(crate) has_dated_namespaces: bool,
    /// The width of the columns `src_ip`; 0 for no limit.
    pub(crate) address_chars: usize,
    pub(crate) has_database_clock: bool,
    pub(crate) has_gray_entries: bool,
}

/// The beginning of a client's address that fits a column of this width, or all of it for the width 0.
pub(crate) fn fitted(address: &str, width: usize) -> &str {
    let end = address.char_indices().nth(width).filter(|_| width > 0);
    end.and_then(|(end, _)| address.get(..end)).unwrap_or(address)
}

impl Layout {
    pub(crate) const EMBEDDED: Layout = Layout {
        has_beta_tables: true,
        has_gray_table: false,
        has_gray_history: false,
        has_ai_tables: false,
        default_tenant: DefaultTenant::Empty,
        char_max: char::MAX,
        is_postgres: false,
        is_own: true,
        collations: Collations(Vec::new()),
        keyed: [true, true, true, false],
        has_dated_namespaces: false,
        address_chars: 0,
        has_database_clock: false,
        has_gray_entries: false,
    };

    /// The version of Nacos that the tables of a database server point to.
    pub fn version(&self) -> Version {
        match self.default_tenant {
            _ if self.has_ai_tables => Version::V3_2,
            DefaultTenant::Both | DefaultTenant::Public => Version::V3,
            DefaultTenant::Empty if self.has_gray_table => Version::V2_5,
            DefaultTenant::Empty if self.has_key("config_info") => Version::V2,
            DefaultTenant::Empty => Version::V1,
        }
    }

    /// The same for a node of this version. Nacos 2.5 has the tables of 3.x, and reads the default namespace under
    /// another tenant, so the rows decide only without a version.
    pub(crate) fn of_version(mut self, version: Option<Version>, settings: &Settings) -> Self {
        let version = version.filter(|it| it.has(Behaviour::LaterV1));
        self.default_tenant = match version.map(|it| it.has(Behaviour::PublicTenant)) {
            _ if !self.has_gray_table => DefaultTenant::Empty,
            Some(false) => DefaultTenant::Empty,
            _ if !settings.is_namespace_compatible => DefaultTenant::Public,
            Some(true) => DefaultTenant::Both,
            None => self.default_tenant,
        };
        self.has_database_clock = !self.is_postgres && version.is_some_and(|it| it.has(Behaviour::DatabaseClock));
        self
    }

    /// Whether the clock of the database dates configurations, in the zone of the database.
    pub fn has_database_clock(&self) -> bool {
        self.has_database_clock
    }

    /// Whether the history has all columns for the entry of a gray release.
    pub fn has_gray_entries(&self) -> bool {
        self.has_gray_entries
    }

    /// Whether a table has the column [`DATA_KEY`].
    pub fn has_key(&self, table: &str) -> bool {
        KEYED.iter().zip(self.keyed).any(|(name, has_key)| *name == table && has_key)
    }

    /// The expression that selects the key of an encrypted content from a table.
    pub fn key_of(&self, table: &str) -> &'static str {
        if self.has_key(table) { DATA_KEY } else { "''" }
    }

    /// Returns the parameter for a time in `tenant_info`. Some schemas store it as a date, and others as a number.
    pub fn namespace_time(&self, millis: i64) -> Parameter {
        if self.has_dated_namespaces { Parameter::time(millis) } else { Parameter::from(millis) }
    }

    /// As much of a client's address as the tables hold. Some official schemas are too narrow for IPv6.
    pub fn address<'a>(&self, address: &'a str) -> &'a str {
        fitted(address, self.address_chars)
    }

    /// The namespace that a tenant of the tables stands for.
    pub fn namespace<'a>(&self, tenant: &'a str) -> &'a str {
        if tenant == PUBLIC { "" } else { tenant }
    }

    /// The tenants under which a namespace is written, the main one first.
    pub fn tenants<'a>(&self, namespace: &'a str) -> Vec<&'a str> {
        match (self.namespace(namespace), self.default_tenant) {
            ("", DefaultTenant::Both) => vec![PUBLIC, ""],
            ("", DefaultTenant::Public) => vec![PUBLIC],
            (namespace, _) => vec![namespace],
        }
    }

    /// The tenants under which a namespace is read, the main one first.
    pub fn spellings<'a>(&self, namespace: &'a str) -> Vec<&'a str> {
        match (self.namespace(namespace), self.default_tenant) {
            ("", DefaultTenant::Empty) => vec!["", PUBLIC],
            _ => self.tenants(namespace),
        }
    }

    /// The condition for the rows of `config_info a` that count in a namespace, and the values of its placeholders.
    pub fn configs_in<'a>(&self, namespace: &'a str) -> (&'static str, Vec<&'a str>) {
        let tenants = self.spellings(namespace);
        match (tenants.len(), self.default_tenant) {
            (1, _) => ("a.tenant_id = ?", tenants),
            (_, DefaultTenant::Empty) => (EMPTY_FIRST, tenants),
            _ => (NEWER_TWIN, tenants),
        }
    }
}

/// The rows of `config_info a` under two tenants, without those that have a twin under the empty one.
const EMPTY_FIRST: &str = "a.tenant_id IN (?, ?) AND (a.tenant_id = '' OR NOT EXISTS (SELECT 1 FROM config_info twin \
    WHERE twin.data_id = a.data_id AND twin.group_id = a.group_id AND twin.tenant_id = ''))";

/// The rows of `config_info a` under two tenants that have no newer twin.
pub(crate) const NEWER_TWIN: &str = "a.tenant_id IN (?, ?) AND NOT EXISTS (SELECT 1 FROM config_info twin \
    WHERE twin.data_id = a.data_id AND twin.group_id = a.group_id AND twin.tenant_id IN ('', 'public') \
    AND (twin.gmt_modified, twin.tenant_id) > (a.gmt_modified, a.tenant_id))";

impl fmt::Display for Layout {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match (self.has_gray_table, self.default_tenant) {
            (true, DefaultTenant::Empty) => "Nacos 2.5 or 3.x",
            (true, _) => "Nacos 3.x",
            _ if self.has_key("config_info") => "Nacos 2.1 to 2.4",
            _ => "Nacos 1.4 or 2.0",
        })
    }
}

/// The clients of a row in [`GRAY`]: its column `gray_rule`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrayRule {
    /// `beta`, `tag`, or a kind that only Nacos knows.
    #[serde(rename = "type")]
    pub kind: String,
    #[serde(default)]
    version: String,
    /// The comma-separated addresses, or the tag.
    #[serde(rename = "expr")]
    pub clients: String,
    #[serde(default)]
    priority: i32,
}

impl GrayRule {
    /// The rule of a beta release.
    pub fn beta(addresses: &str) -> Self {
        GrayRule {
            kind: "beta".to_owned(),
            version: "1.0.0".to_owned(),
            clients: addresses.to_owned(),
            priority: i32::MAX,
        }
    }

    /// The rule of a release for a tag.
    pub fn tag(tag: &str) -> Self {
        GrayRule { kind: "tag".to_owned(), priority: i32::MAX - 1, ..GrayRule::beta(tag) }
    }

    /// Parses the column. `None` unless it is the rule of a beta or tag release.
    pub fn parse(json: &str) -> Option<Self> {
        serde_json::from_str(json).ok().filter(|rule: &Self| matches!(&*rule.kind, "beta" | "tag"))
    }

    /// Parses the columns `gray_name` and `gray_rule`. A rule on labels becomes the tag that stands for it. `None` for
    /// other kinds.
    pub fn of_row(name: &str, json: &str) -> Option<Self> {
        Self::parse(json).or_else(|| {
            let rule: Self = serde_json::from_str(json).ok()?;
            let is_known = rule.kind == label_rule::TYPE && label_rule::VERSIONS.contains(&&*rule.version);
            let tag = LabelRule::new(name, rule.priority, &rule.clients).tag();
            (is_known && !name.contains(' ')).then(|| Self::tag(&tag))
        })
    }

    fn on_labels(&self) -> Option<LabelRule> {
        LabelRule::of_tag(&self.clients).filter(|_| !self.is_beta())
    }

    /// Whether it is the rule of a beta release.
    pub fn is_beta(&self) -> bool {
        self.kind == "beta"
    }

    /// The column `gray_name`.
    pub fn name(&self) -> String {
        match self.on_labels() {
            Some(rule) => rule.name,
            None if self.is_beta() => self.kind.clone(),
            None => format!("tag_{}", self.clients),
        }
    }

    /// The column `gray_rule`.
    pub fn json(&self) -> String {
        let on_labels = self.on_labels().map(|rule| GrayRule {
            kind: label_rule::TYPE.to_owned(),
            version: rule.version().to_owned(),
            clients: rule.expression,
            priority: rule.priority,
        });
        serde_json::to_string(on_labels.as_ref().unwrap_or(self)).unwrap_or_default()
    }
}
