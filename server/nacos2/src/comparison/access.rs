//! Whether a member asks for a login where this node does, and accepts its tokens.

use std::time::Duration;

use serde_json::Value;
use tandem_auth::token::TokenSigner;
use tandem_common::clock::now_ms;
use tandem_common::compat::{Behaviour, Version};
use tandem_settings::Settings;
use tandem_settings::auth::{ENABLED, KEY, SigningKey};
use tandem_settings::exceptions::Topic;

use super::profile::{Logins, Profile};
use super::{Effect, Finding, Own};
use crate::questions::Asked;
use crate::survey::Seen;

/// A request of clients in every version, one of clients of 3.x, and one of its operators.
const OF_CLIENTS: &str = "/v1/ns/instance/list?serviceName=tandem-survey";
const OF_CLIENTS_3: &str = "/v3/client/ns/instance/list?serviceName=tandem-survey";
const OF_OPERATORS_3: &str = "/v3/admin/ns/service/list?pageNo=1&pageSize=1";
/// The same for configurations. A member that waits for its Raft leader refuses all requests of naming, but not these.
const CONFIG_OF_CLIENTS: &str = "/v1/cs/configs?dataId=tandem-survey&group=tandem-survey";
const CONFIG_OF_CLIENTS_3: &str = "/v3/client/cs/config?dataId=tandem-survey&groupName=tandem-survey";
const CONFIGS_OF_OPERATORS_3: &str = "/v3/admin/cs/config/list?dataId=tandem-survey&groupName=&pageNo=1&pageSize=1";
/// A user that does not exist, so that the test token grants no access.
const NOBODY: &str = "tandem-survey-no-user";
/// Lifetime of that token. It outlasts any difference between clocks.
const TOKEN_LIFE: Duration = Duration::from_secs(86_400);

fn tokens(key: &SigningKey) -> TokenSigner {
    TokenSigner::new(key.clone(), TOKEN_LIFE.as_secs().cast_signed())
}

/// A token that shows whether a member has this key, and grants no access.
pub(super) fn test_token(key: &SigningKey) -> String {
    tokens(key).sign(NOBODY, now_ms())
}

/// Whether a test token was signed with this key.
pub(super) fn accepts_test_token(key: &SigningKey, token: &str) -> bool {
    tokens(key).user(token, now_ms()).is_ok_and(|user| user == NOBODY)
}

fn is_of_nacos_3(version: Option<Version>) -> bool {
    version.is_some_and(|version| version.has(Behaviour::OperatorsLogIn))
}

/// Whether a member serves clients without a login.
pub async fn is_open(settings: &Settings, member: &Seen) -> bool {
    probe_clients(Asked { settings, address: &member.address }, is_of_nacos_3(member.version)).await == Some(false)
}

/// Whether clients need a login at a member.
async fn probe_clients(asked: Asked<'_>, is_of_3: bool) -> Option<bool> {
    let paths = if is_of_3 { [OF_CLIENTS_3, CONFIG_OF_CLIENTS_3] } else { [OF_CLIENTS, CONFIG_OF_CLIENTS] };
    needs_login(asked, paths).await
}

/// Whether a member refuses a caller without credentials, by the first of these requests that shows it.
async fn needs_login(asked: Asked<'_>, paths: [&str; 2]) -> Option<bool> {
    for path in paths {
        match asked.as_stranger(path).await? {
            // The response for a missing configuration is plain text, and that for a missing route is JSON.
            (200, _) | (404, Value::Null) => return Some(false),
            (403, _) => return Some(true),
            _ => {}
        }
    }
    None
}

pub(super) async fn compare_by_behaviour(own: Own<'_>, member: &Seen, version: Option<Version>) -> Vec<Finding> {
    let asked = own.ask(&member.address);
    let is_of_3 = is_of_nacos_3(member.responds_as);
    let mut logins = Logins { clients: probe_clients(asked, is_of_3).await, ..Logins::default() };
    if is_of_3 {
        logins.operators = needs_login(asked, [OF_OPERATORS_3, CONFIGS_OF_OPERATORS_3]).await;
    }
    let mut findings = Vec::from_iter(compare_logins(own, &member.address, logins, version));
    findings.extend(probe_signing_key(own, asked, logins, is_of_3).await);
    findings
}

pub(super) fn compare_by_profile(own: Own<'_>, address: &str, profile: &Profile) -> Vec<Finding> {
    let mut findings = Vec::from_iter(compare_logins(own, address, profile.logins, profile.version()));
    // A node whose clients need no login may have a random key, except in a cluster of Nacos 3.
    let clients_log_in = own.settings.auth.is_enabled && profile.logins.clients == Some(true);
    if clients_log_in || operators_share_tokens(own, profile.logins, is_of_nacos_3(profile.version())) {
        findings.extend(profile.accepts_token.map(|is_same_key| key_finding(own, address, is_same_key)));
    }
    findings
}

/// Whether operators must log in on both nodes of a Nacos 3 cluster, whose members must accept each other's tokens.
fn operators_share_tokens(own: Own<'_>, there: Logins, is_of_3: bool) -> bool {
    let is_member = own.settings.compat.member_of().is_some();
    is_of_3 && is_member && own.settings.auth.closes_operator_api() && there.operators == Some(true)
}

/// The worst difference in who must log in. `None` if the member has shown nothing.
fn compare_logins(own: Own<'_>, address: &str, there: Logins, version: Option<Version>) -> Option<Finding> {
    let here = Logins::of(&own.settings.auth);
    // Whether operators must log in by default depends on the version, which may be changed node by node and back.
    let follows_version = version.is_some_and(|version| !version.is_like(own.settings.compat.version()));
    let of_operators = if follows_version { Effect::Rollout } else { Effect::Refusal };
    let switches = [
        (ENABLED, here.clients, there.clients, Effect::Refusal),
        ("nacos.core.auth.admin.enabled", here.operators, there.operators, of_operators),
        ("nacos.core.auth.console.enabled", here.console, there.console, of_operators),
    ];
    let differing = |is_closed_here: bool| {
        let mut switches = switches.into_iter();
        switches.find(|(_, here, there, _)| *here == Some(is_closed_here) && *there == Some(!is_closed_here))
    };
    if let Some((key, _, _, effect)) = differing(false) {
        let text = format!(
            "the member {address} requires authentication, but this node would serve its data to anybody: set \
             {key}=true. On that member, a JVM flag or an environment variable may set this key"
        );
        return Some(Finding::differs(Topic::Authentication, effect, text));
    }
    if let Some((key, ..)) = differing(true) {
        let text = format!(
            "this node requires authentication ({key}), but the member {address} does not. Anybody can read the data \
             on that member, and callers without credentials would fail on this node: give all members the same \
             setting"
        );
        return Some(Finding::differs(Topic::Authentication, Effect::Lockout, text));
    }
    there.clients.map(|_| Finding::Agrees(Topic::Authentication))
}

fn key_finding(own: Own<'_>, address: &str, is_same_key: bool) -> Finding {
    if is_same_key {
        return Finding::Agrees(Topic::SigningKey);
    }
    let (key, effect) = match own.settings.compat.member_of() {
        Some(_) => ("nacos.core.auth.plugin.nacos.token.secret.key", Effect::Refusal),
        None => (KEY, Effect::Rollout),
    };
    let text = format!(
        "the member {address} has another signing key, so each node would reject the tokens of the other: copy that \
         member's {key} to this node"
    );
    Finding::differs(Topic::SigningKey, effect, text)
}

/// A member with this node's key refuses a token for nobody with other words than a forged one.
async fn probe_signing_key(own: Own<'_>, asked: Asked<'_>, there: Logins, is_of_3: bool) -> Option<Finding> {
    let auth = &own.settings.auth;
    let path = if auth.is_enabled && there.clients == Some(true) {
        if is_of_3 { OF_CLIENTS_3 } else { OF_CLIENTS }
    } else if operators_share_tokens(own, there, is_of_3) {
        OF_OPERATORS_3
    } else {
        return None;
    };
    let refusal = async |key: &SigningKey| {
        let (status, body) = asked.as_stranger(&format!("{path}&accessToken={}", test_token(key))).await?;
        // Without `server.error.include-message`, Spring gives no words.
        body["message"].as_str().filter(|words| status == 403 && !words.is_empty()).map(str::to_owned)
    };
    let of_own_key = refusal(&auth.key).await?;
    let of_forged_key = refusal(&SigningKey::random()).await?;
    let is_same_key = of_own_key != of_forged_key;
    // Other words than these come before the signature is checked.
    let was_checked = ["signature", "token invalid"].iter().any(|words| of_forged_key.contains(words));
    (is_same_key || was_checked).then(|| key_finding(own, asked.address, is_same_key))
}
