//! Proves that a node has the secret of its cluster, without showing the secret.
//!
//! Members that find each other by DNS call addresses that a stranger may have inherited. So a proof is valid only from
//! the addresses of the node that made it, and only for minutes. Its text is `SECONDS ADDRESS,ADDRESS SIGNATURE`.

use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hmac::{Hmac, KeyInit as _, Mac as _};
use parking_lot::RwLock;
use sha2::Sha256;
use tandem_common::clock::now_ms;

/// The header with a proof.
pub const PROOF: &str = "tandem-proof";
/// How far the time of a proof may be from the clock of its receiver, s.
pub(crate) const VALID_SECONDS: u64 = 300;

/// The secret, and the addresses of this node.
pub struct Secret {
    value: RwLock<String>,
    own: String,
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Secret").field("own", &self.own).finish_non_exhaustive()
    }
}

impl Secret {
    /// The secret of a node that calls from these addresses.
    pub fn new(value: &str, own: &[IpAddr]) -> Self {
        let own: Vec<_> = own.iter().map(IpAddr::to_string).collect();
        Secret { value: value.to_owned().into(), own: own.join(",") }
    }

    /// Replaces the secret.
    pub fn set(&self, value: &str) {
        value.clone_into(&mut self.value.write());
    }

    /// A new proof.
    pub fn proof(&self) -> String {
        self.proof_at(now_ms() / 1000)
    }

    fn proof_at(&self, seconds: i64) -> String {
        let claim = format!("{seconds} {}", self.own);
        let signature = self.mac(&claim).map(|mac| URL_SAFE_NO_PAD.encode(mac.finalize().into_bytes()));
        format!("{claim} {}", signature.unwrap_or_default())
    }

    /// Whether a member at this address has made the proof lately.
    pub fn accepts(&self, proof: &[u8], from: IpAddr) -> bool {
        let checked = || {
            let (claim, signature) = str::from_utf8(proof).ok()?.rsplit_once(' ')?;
            self.mac(claim)?.verify_slice(&URL_SAFE_NO_PAD.decode(signature).ok()?).ok()?;
            let (seconds, addresses) = claim.split_once(' ')?;
            let is_fresh = seconds.parse::<i64>().ok()?.abs_diff(now_ms() / 1000) <= VALID_SECONDS;
            Some(is_fresh && addresses.split(',').any(|address| address.parse() == Ok(from.to_canonical())))
        };
        checked().unwrap_or(false)
    }

    fn mac(&self, claim: &str) -> Option<Hmac<Sha256>> {
        Some(Hmac::new_from_slice(self.value.read().as_bytes()).ok()?.chain_update(PROOF).chain_update(claim))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proof_holds_only_for_its_secret_its_address_and_its_time() {
        let [here, there] = [[192, 0, 2, 1], [192, 0, 2, 2]].map(IpAddr::from);
        let (maker, reader) = (Secret::new("the secret", &[here]), Secret::new("the secret", &[there]));
        let proof = maker.proof();
        assert!(!proof.contains("the secret"));
        assert!(reader.accepts(proof.as_bytes(), here));
        assert!(!reader.accepts(proof.as_bytes(), there), "replayed by a caller that got it");
        assert!(!reader.accepts(proof.replace("192.0.2.1", "192.0.2.2").as_bytes(), there));
        assert!(!reader.accepts(maker.proof_at(now_ms() / 1000 - 310).as_bytes(), here));
        assert!(!Secret::new("another", &[there]).accepts(proof.as_bytes(), here));
        assert!(!reader.accepts(b"", here));
    }
}
