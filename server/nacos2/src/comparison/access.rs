//! Whether a member asks for a login where this node does, and accepts its tokens.

use std::time::Duration;

use tandem_auth::token::Tokens;
use tandem_common::clock::now_ms;
use tandem_common::compat::Behaviour;
use tandem_common::peers::transport::PeerHttp;
use tandem_common::settings::Settings;
use tandem_common::settings::auth::SigningKey;
use tandem_common::settings::exceptions::Topic;

use super::{Effect, Finding, Own};
use crate::questions::Asked;
use crate::survey::{REACH_MAX, Seen};

/// A request of clients in every version, one of clients of 3.x, and one of its operators.
const OF_CLIENTS: &str = "/v1/ns/instance/list?serviceName=tandem-survey";
const OF_CLIENTS_3: &str = "/v3/client/ns/instance/list?serviceName=tandem-survey";
const OF_OPERATORS_3: &str = "/v3/admin/ns/service/list?pageNo=1&pageSize=1";
/// A user that does not exist, so that the test token grants no access.
const NOBODY: &str = "tandem-survey-no-user";
/// Lifetime of that token. It outlasts any difference between clocks.
const TOKEN_LIFE: Duration = Duration::from_secs(86_400);

pub(super) async fn in_any_cluster(asked: Asked<'_>) -> Option<Finding> {
    PeerHttp::new(REACH_MAX, None).reach(asked.address, REACH_MAX).await.ok()?;
    let is_here = asked.settings.auth.is_enabled;
    // A node that is closed opens nothing.
    if is_here { None } else { switch(asked, "nacos.core.auth.enabled", is_here, is_closed(asked, OF_CLIENTS).await?) }
}

/// Whether a member serves clients without a login.
pub async fn is_open(settings: &Settings, member: &Seen) -> bool {
    let is_of_3 = member.version.is_some_and(|version| version.has(Behaviour::OperatorsLogIn));
    let asked = Asked { settings, address: &member.address };
    is_closed(asked, if is_of_3 { OF_CLIENTS_3 } else { OF_CLIENTS }).await == Some(false)
}

pub(super) async fn compare(own: Own<'_>, member: &Seen) -> Vec<Finding> {
    let (asked, auth, is_of_3) = (own.ask(member), &own.settings.auth, own.version.has(Behaviour::OperatorsLogIn));
    let of_clients = if is_of_3 { OF_CLIENTS_3 } else { OF_CLIENTS };
    let mut paths = vec![(of_clients, "nacos.core.auth.enabled", auth.is_enabled)];
    if is_of_3 {
        let is_here = auth.closes_operator_api();
        paths.push((OF_OPERATORS_3, "nacos.core.auth.admin.enabled", is_here));
    }
    let (mut findings, mut closed) = (Vec::new(), None);
    for (path, key, is_here) in paths {
        let Some(is_there) = is_closed(asked, path).await else { continue };
        findings.extend(switch(asked, key, is_here, is_there));
        closed = closed.or((is_here && is_there).then_some(path));
    }
    if let Some(path) = closed {
        findings.extend(signing_key(asked, path).await);
    }
    findings
}

async fn is_closed(asked: Asked<'_>, path: &str) -> Option<bool> {
    match asked.as_stranger(path).await? {
        (200, _) => Some(false),
        (403, _) => Some(true),
        _ => None,
    }
}

fn switch(asked: Asked<'_>, key: &str, is_here: bool, is_there: bool) -> Option<Finding> {
    let address = asked.address;
    let (effect, text) = match (is_here, is_there) {
        (false, true) => (
            Effect::Refusal,
            format!(
                "the member {address} requires authentication, and this node would serve its data to anybody: set \
                 {key}=true. A flag of the JVM or a variable may set it at that member"
            ),
        ),
        (true, false) => (
            Effect::Lockout,
            format!(
                "this node requires authentication ({key}), and the member {address} does not: callers without credentials would fail here"
            ),
        ),
        _ => return None,
    };
    Some(Finding::differs(Topic::Authentication, effect, text))
}

/// A member with this node's key refuses a token for nobody with other words than a forged one.
async fn signing_key(asked: Asked<'_>, path: &str) -> Option<Finding> {
    let refusal = async |key: SigningKey| {
        let token = Tokens::new(key, TOKEN_LIFE.as_secs().cast_signed()).sign(NOBODY, now_ms());
        let (status, body) = asked.as_stranger(&format!("{path}&accessToken={token}")).await?;
        // Without `server.error.include-message`, Spring gives no words.
        body["message"].as_str().filter(|words| status == 403 && !words.is_empty()).map(str::to_owned)
    };
    let (own, forged) = (refusal(asked.settings.auth.key.clone()).await?, refusal(SigningKey::random()).await?);
    if own != forged {
        return Some(Finding::Agrees(Topic::SigningKey));
    }
    let text = format!(
        "the member {} has another signing key, so the tokens of each node would fail at the other: give this node its \
         nacos.core.auth.plugin.nacos.token.secret.key",
        asked.address
    );
    // Other words than these come before the signature is checked.
    ["signature", "token invalid"]
        .iter()
        .any(|words| forged.contains(words))
        .then(|| Finding::differs(Topic::SigningKey, Effect::Refusal, text))
}
