//! What a Tandem member tells about its settings, also while it waits to be admitted and serves nothing else.
//!
//! The profile contains no secret. To compare a signing key or a database, the asking node sends a test token or the name
//! of a [mark](super::mark), and the member says only whether it recognises them.

use serde::{Deserialize, Serialize};
use tandem_common::compat::Version;
use tandem_database::Database;
use tandem_settings::Settings;
use tandem_settings::auth::{AuthSettings, OperatorSide};
use tandem_settings::storage::StorageSettings;

use super::{access, mark};

/// The route of the profile.
pub const PATH: &str = "/v1/core/cluster/tandem/profile";
/// Its parameter with a test token.
pub const TOKEN: &str = "token";
/// Its parameter with the name of a mark.
pub const MARK: &str = "mark";

/// How much the settings of a node count when members differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Standing {
    /// The node has no data and has never been a member.
    New,
    /// The node has data or was a member before, and has not been admitted since its start.
    Returning,
    /// The node is known to match its cluster. Official nodes, and Tandem nodes without a profile, always count as admitted.
    Admitted,
}

/// Where a node stands among the members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Position {
    /// How much its settings count.
    pub standing: Standing,
    /// Whether nothing but a guess gave it its API version. It adopts the version of the cluster then.
    pub is_version_guessed: bool,
}

impl Position {
    /// The position of a member that serves the cluster.
    pub const ADMITTED: Position = Position { standing: Standing::Admitted, is_version_guessed: false };
}

/// Who must log in. `None` stands for unknown.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Logins {
    pub(super) clients: Option<bool>,
    pub(super) operators: Option<bool>,
    pub(super) console: Option<bool>,
}

impl Logins {
    pub(super) fn of(auth: &AuthSettings) -> Self {
        let is_console_closed = auth.is_admin_enabled && auth.open_side != Some(OperatorSide::Console);
        Logins {
            clients: Some(auth.is_enabled),
            operators: Some(auth.closes_operator_api()),
            console: Some(auth.is_enabled || is_console_closed),
        }
    }
}

/// Where a node keeps configurations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Storage {
    /// The node serves only naming.
    Nowhere,
    Embedded,
    Server,
}

impl Storage {
    pub(super) fn of(settings: &Settings) -> Self {
        match settings.storage {
            _ if settings.function_mode.is_some() => Storage::Nowhere,
            StorageSettings::Embedded => Storage::Embedded,
            _ => Storage::Server,
        }
    }
}

/// The response of [`PATH`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Profile {
    pub(super) position: Position,
    version: String,
    pub(super) logins: Logins,
    pub(super) storage: Storage,
    /// Whether the test token has the signature of the member's key.
    pub(super) accepts_token: Option<bool>,
    /// Whether the member's database has the mark. `None` if the member cannot read its database.
    pub(super) has_mark: Option<bool>,
}

impl Profile {
    /// The profile of this node, with its responses to the parameters [`TOKEN`] and [`MARK`].
    pub async fn of_this_node(
        settings: &Settings,
        position: Position,
        database: Option<&Database>,
        token: Option<&str>,
        mark: Option<&str>,
    ) -> Self {
        let has_mark = match (database, mark) {
            (Some(database), Some(mark)) => mark::exists(database, mark).await,
            _ => None,
        };
        Profile {
            position,
            version: settings.compat.version().to_string(),
            logins: Logins::of(&settings.auth),
            storage: Storage::of(settings),
            accepts_token: token.map(|token| access::accepts_test_token(&settings.auth.key, token)),
            has_mark,
        }
    }

    pub(super) fn version(&self) -> Option<Version> {
        Version::parse(&self.version)
    }
}
