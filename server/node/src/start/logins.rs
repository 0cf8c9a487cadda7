//! Decides on access when no setting mentions authentication. The first row that fits counts:
//!
//! | the node | |
//! |---|---|
//! | had authentication at its last start | does not start |
//! | has or had official members that are open | is open like them |
//! | must be reachable from other hosts | does not start |
//! | any other | listens only on loopback |

use std::net::{IpAddr, Ipv4Addr};

use anyhow::bail;
use futures::future::join_all;
use tandem_common::SettingsError;
use tandem_nacos2::comparison;
use tandem_settings::auth::{ENABLED, KEY};
use tandem_settings::exceptions::Allowance;
use tandem_settings::sources::Sources;
use tandem_settings::{LookupKind, Settings};

use super::Start;

const SILENCE: &str = "the default for unconfigured authentication";

fn loopback_of(host: &str) -> Option<IpAddr> {
    let address =
        if host == "localhost" { Ipv4Addr::LOCALHOST.into() } else { host.trim_matches(['[', ']']).parse().ok()? };
    Some(address).filter(IpAddr::is_loopback)
}

fn undecided(why: &str) -> String {
    format!(
        "authentication is not configured, and {why}. To enable authentication, run `tandem-server enable-auth`, or \
         add {ENABLED}=true (NACOS_AUTH_ENABLE=true) with a key in {KEY} (NACOS_AUTH_TOKEN). To let everybody read \
         and change everything, add {ENABLED}=false (NACOS_AUTH_ENABLE=false)"
    )
}

impl Start {
    pub(super) async fn choose_logins(&mut self) -> anyhow::Result<()> {
        let sources = self.sources()?;
        if sources.decides_logins()? {
            return Ok(());
        }
        if self.memory.had_authentication {
            bail!(undecided("it was enabled at the last start in this home directory"));
        }
        let settings = sources.settings()?;
        if self.follows_open_members(&settings).await {
            self.flags.infer(ENABLED, false, "the Nacos members");
            let advice = format!(
                "authentication is disabled, as on the Nacos members: add {ENABLED}=false before you replace the \
                 last Nacos member"
            );
            self.advice.push(advice);
            return Ok(());
        }
        if settings.listen.is_some_and(|address| address.is_loopback()) {
            return Ok(());
        }
        if let Some(why) = self.why_reachable(&sources, &settings) {
            bail!(undecided(&why));
        }
        let own = loopback_of(&settings.ip).unwrap_or(Ipv4Addr::LOCALHOST.into());
        self.flags.infer("server.address", own, SILENCE);
        if sources.origin("nacos.inetutils.ip-address").is_none() {
            self.flags.infer("nacos.server.ip", own, SILENCE);
        }
        Ok(())
    }

    /// The comparison with the members refuses this node if another one is closed.
    async fn follows_open_members(&self, settings: &Settings) -> bool {
        let asked = self.members.official().map(|member| comparison::is_open(settings, member));
        self.memory.had_official_members || join_all(asked).await.contains(&true)
    }

    fn why_reachable(&self, sources: &Sources, settings: &Settings) -> Option<String> {
        let stated =
            |key| Some(format!("{key} (from {}) makes this node reachable from other hosts", sources.origin(key)?));
        let of_ip = || stated("nacos.server.ip").or_else(|| stated("nacos.inetutils.ip-address"));
        let is_local = |address: &String| address.rsplit_once(':').is_some_and(|(host, _)| loopback_of(host).is_some());
        let has_members_elsewhere = match settings.members.lookup {
            LookupKind::Standalone => false,
            LookupKind::File => !self.members.peers.iter().all(is_local),
            LookupKind::AddressServer | LookupKind::Dns => true,
        };
        stated("server.address")
            .or_else(|| of_ip().filter(|_| loopback_of(&settings.ip).is_none()))
            .or_else(|| has_members_elsewhere.then(|| "this node has members on other hosts".to_owned()))
            .or_else(|| sources.is_of_image().then(|| "a container is reachable from other hosts".to_owned()))
    }

    /// Whether official members may need the tokens of this node, whatever its key.
    pub(super) fn shares_key_with_nacos(&mut self, settings: &Settings) -> bool {
        let has_silent_member = self.members.seen.len() < self.members.peers.len();
        let is_shared =
            self.members.official().next().is_some() || self.memory.had_official_members && has_silent_member;
        if is_shared && settings.auth.has_logins() && settings.auth.key.is_public() {
            let line = Allowance::PublicKey.line(&settings.allowances);
            self.advice.push(format!(
                "{KEY} is the key from the Nacos examples, so everybody can forge tokens. It is accepted only in a \
                 mixed cluster: before you replace the last Nacos member, give all members a key from `openssl rand \
                 -base64 32`, or add {line}"
            ));
        }
        is_shared
    }

    pub(super) fn drop_public_key(&mut self, settings: &mut Settings) -> Result<(), SettingsError> {
        if settings.auth.has_logins() && settings.auth.key.is_public() {
            self.advice.push(format!(
                "{KEY} is the key from the Nacos examples and is not used, so tokens are valid only on this node and \
                 until it restarts: give all members a key from `openssl rand -base64 32`"
            ));
        }
        settings.auth.drop_public_key(&settings.allowances)
    }
}
