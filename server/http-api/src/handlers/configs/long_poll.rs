//! The long poll, by which HTTP clients wait for changes of configurations (compat/spec/config-auth-console.md §3.1).

use std::collections::HashMap;
use std::sync::Arc;

use tandem_auth::resource::Action;
use tandem_common::budget::Asker;
use tandem_config::Configs;
use tandem_config::key::ConfigKey;
use tandem_config::labels::Labels;
use tandem_config::poll_time::{self, Hold};
use tandem_config::polls::Protocol;
use tandem_config::probe::{self, Probe};
use tandem_http_server::response::{JSON, Response};
use tandem_java as java;

use super::content::not_cached;
use crate::api_error::ApiError;
use crate::failure::Outcome;
use crate::services::ConfigCall;

pub(crate) async fn listen(call: ConfigCall<'_>) -> Outcome<Response> {
    let request = call.request;
    let configs = call.services.configs()?;
    let sent = probe::read(request.params.get("Listening-Configs").unwrap_or_default())?;
    let (probe, spellings) = Spellings::take(configs, sent);
    let permitted = call.permitted()?;
    for key in probe.keys() {
        permitted.check(key, Action::Read)?;
    }
    let address = request.client_address();
    let labels = Labels::default().with_tag(request.header("vipserver-tag"));
    if request.headers.get("long-pulling-timeout").is_none() {
        return Ok(at_once(
            spellings.of(configs.outdated(&probe, &address, &labels)),
            request.header("client-version"),
        ));
    }
    let client_ms = java::parse_long(request.header("long-pulling-timeout")).map_err(ApiError::illegal)?;
    let asker = Asker { address: request.peer.ip(), is_member: false };
    let wait = |probe: &Probe| {
        let full = || ApiError { status: 503, causes: vec!["too many listeners are waiting".to_owned()] };
        configs.polls.wait(Protocol::Http, probe, &address, &labels, asker).ok_or_else(full)
    };
    match poll_time::hold(&configs.cache, client_ms) {
        Hold::Fixed(time) => {
            let waiting = wait(&probe)?;
            let configs = Arc::clone(configs);
            Ok(Response::later(async move {
                tokio::time::sleep(time).await;
                drop(waiting);
                changed(spellings.of(configs.outdated(&probe, &address, &labels)))
            }))
        }
        Hold::UntilChange(time) => {
            let mut waiting = wait(&probe)?;
            let outdated = configs.outdated(&probe, &address, &labels);
            let is_urgent = request.header("long-pulling-timeout-no-hangup").eq_ignore_ascii_case("true");
            if !outdated.is_empty() || is_urgent {
                return Ok(changed(spellings.of(outdated)));
            }
            Ok(Response::later(async move {
                let key = tokio::time::timeout(time, waiting.changed()).await;
                changed(spellings.of(key.into_iter().collect()))
            }))
        }
    }
}

/// The names of a poll that call the default namespace `public`. The client must be told the same names.
struct Spellings(HashMap<ConfigKey, Vec<ConfigKey>>);

impl Spellings {
    fn take(configs: &Configs, sent: Probe) -> (Probe, Self) {
        let mut probe = Probe::new();
        let mut spellings = HashMap::<_, Vec<_>>::new();
        if !sent.keys().any(|key| key.as_str().ends_with("+public")) {
            return (sent, Spellings(spellings));
        }
        for (key, md5) in sent {
            let normal = configs.store.normal(&key);
            spellings.entry(normal.clone()).or_default().push(key);
            probe.insert(normal, md5);
        }
        (probe, Spellings(spellings))
    }

    fn of(&self, keys: Vec<ConfigKey>) -> Vec<ConfigKey> {
        keys.into_iter().flat_map(|key| self.0.get(&key).cloned().unwrap_or_else(|| vec![key])).collect()
    }
}

fn nothing() -> Response {
    Response { status: 200, content_type: Some(JSON.into()), ..Response::default() }
}

/// The answer to a poll that waits. Nothing at all says that nothing changed.
fn changed(keys: Vec<ConfigKey>) -> Response {
    if keys.is_empty() {
        return nothing();
    }
    let headers = not_cached().to_vec();
    Response { headers, body: (probe::answer(keys) + "\n").into(), ..nothing() }
}

/// The answer to clients that do not wait: in headers, and for later versions nowhere.
fn at_once(keys: Vec<ConfigKey>, version: &str) -> Response {
    /// Clients from 2.0.4 on wait.
    const WAITING: i64 = 204;
    let version = if version.is_empty() { "2.0.0" } else { version };
    let parts = version.split('.').filter_map(|part| java::parse_int(part).ok());
    let number = parts.fold(0i64, |sum, part| sum.wrapping_mul(10).wrapping_add(part.into()));
    let mut headers = Vec::new();
    if number < WAITING {
        headers.push(("Probe-Modify-Response", probe::old_answer(&keys)));
        headers.push(("Probe-Modify-Response-New", probe::answer(keys)));
    }
    headers.extend(not_cached());
    Response { headers, ..nothing() }
}
