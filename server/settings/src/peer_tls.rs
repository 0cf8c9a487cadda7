//! `tandem.peer.tls.*`: TLS between members.

use tandem_common::SettingsError;
use tandem_common::key_files::{Identity, KeyFile};
use tandem_common::peers::tls::PeerTls;

use super::layers::Layers;

const TLS: &str = "tandem.peer.tls.";

/// Reads the settings and their files. A named file switches TLS on, so that a forgotten mode cannot leave it off.
pub(crate) fn read(layers: &Layers) -> Result<Option<PeerTls>, SettingsError> {
    let names = ["certificate", "private-key", "ca"].map(|name| format!("{TLS}{name}"));
    let default = names.iter().any(|key| layers.text(key) != Ok(None)).then_some(true);
    let is_required = layers.parsed(&format!("{TLS}mode"), default, "off, optional or required", |text| {
        let modes = [("off", None), ("optional", Some(false)), ("required", Some(true))];
        modes.into_iter().find_map(|(word, mode)| text.eq_ignore_ascii_case(word).then_some(mode))
    })?;
    let Some(is_required) = is_required else { return Ok(None) };
    let [certificates, key, authorities] = names.map(|key| {
        let missing = || SettingsError(format!("the keys {TLS}* enable TLS, but {key} is not set"));
        KeyFile::at(&key, &layers.text(&key)?.ok_or_else(missing)?, String::new())
    });
    let identity = Identity { certificates: certificates?, key: Some(key?), alias: None };
    PeerTls::load(identity, authorities?, is_required).map(Some)
}
