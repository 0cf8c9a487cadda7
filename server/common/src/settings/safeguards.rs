//! Settings that protect a cluster and its data: TLS between members, the trust in loopback, the directory of users, the
//! audit log, and the bound on history.

use std::num::NonZeroU32;
use std::path::Path;
use std::sync::Arc;

use super::auth::{self, OperatorSide};
use super::exceptions::{self, Allowance, Topic};
use super::layers::{Layers, SettingsError};
use super::ldap::{self, LdapSettings};
use super::locks::LockExpiry;
use super::push::LongestPause;
use crate::key_files::{Identity, KeyFile};
use crate::peers::tls::PeerTls;
use crate::telemetry::audit::AuditLog;

const TLS: &str = "tandem.peer.tls.";

/// The settings, with the files that they name already read. The default ones have no audit log.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Safeguards {
    /// `tandem.peer.tls.*`. `None` if it is off.
    pub peer_tls: Option<Arc<PeerTls>>,
    /// `tandem.peer.trust-loopback=false`: a caller on this host is no operator.
    pub distrusts_loopback: bool,
    /// The directory in which users are looked up. `None` for local users alone.
    pub ldap: Option<LdapSettings>,
    /// `tandem.audit.*`.
    pub audit: AuditLog,
    /// `tandem.history.max-versions`: how many former versions of a configuration are kept. `None` for all.
    pub history_versions: Option<NonZeroU32>,
    /// `tandem.auth.allow`.
    pub allowed: Vec<Allowance>,
    /// `tandem.cluster.tolerate`.
    pub tolerated: Vec<Topic>,
    /// The side that needs no login, although the other one does.
    pub open_side: Option<OperatorSide>,
    /// The bound of the pauses that keep pushes from flooding subscribers.
    pub longest_pause: LongestPause,
    /// `nacos.extension.ai.enabled=false`: there are no registries of MCP servers and agents.
    pub lacks_ai_registries: bool,
    /// The times after which the locks of clients expire.
    pub lock_expiry: LockExpiry,
}

pub(super) fn read(home: &Path, layers: &Layers) -> Result<Safeguards, SettingsError> {
    let number = |key, default| {
        let right = "a whole number from 0 to 1000000";
        layers.parsed(key, default, right, |text| text.parse::<u32>().ok().filter(|number| *number <= 1_000_000))
    };
    let folder = home.join(layers.text("tandem.audit.dir")?.as_deref().unwrap_or("logs"));
    Ok(Safeguards {
        peer_tls: peer_tls(layers)?.map(Arc::new),
        distrusts_loopback: !layers.switch("tandem.peer.trust-loopback", true)?,
        ldap: ldap::read(layers)?,
        audit: match number("tandem.audit.max-size-mb", 100)? {
            0 => AuditLog::default(),
            mebibytes => AuditLog::new(folder, u64::from(mebibytes) << 20),
        },
        history_versions: NonZeroU32::new(number("tandem.history.max-versions", 0)?),
        allowed: exceptions::allowed(layers)?,
        tolerated: exceptions::tolerated(layers)?,
        open_side: auth::open_side(layers)?,
        longest_pause: LongestPause::read(layers)?,
        lacks_ai_registries: !layers.switch("nacos.extension.ai.enabled", true)?,
        lock_expiry: LockExpiry::read(layers)?,
    })
}

/// A named file switches TLS on, so that a forgotten mode cannot leave it off.
fn peer_tls(layers: &Layers) -> Result<Option<PeerTls>, SettingsError> {
    let names = ["certificate", "private-key", "ca"].map(|name| format!("{TLS}{name}"));
    let default = names.iter().any(|key| layers.text(key) != Ok(None)).then_some(true);
    let is_required = layers.parsed(&format!("{TLS}mode"), default, "off, optional or required", |text| {
        let modes = [("off", None), ("optional", Some(false)), ("required", Some(true))];
        modes.into_iter().find_map(|(word, mode)| text.eq_ignore_ascii_case(word).then_some(mode))
    })?;
    let Some(is_required) = is_required else { return Ok(None) };
    let [certificates, key, authorities] = names.map(|key| {
        let missing = || SettingsError(format!("the keys {TLS}* ask for TLS, but {key} is not set"));
        KeyFile::at(&key, &layers.text(&key)?.ok_or_else(missing)?, String::new())
    });
    let identity = Identity { certificates: certificates?, key: Some(key?), alias: None };
    PeerTls::load(identity, authorities?, is_required).map(Some)
}
