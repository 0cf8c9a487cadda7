//! Reports by which members know each other's state (compat/spec/members-2.md §2). While services have owners, Tandem's own
//! reports say that, and these only look for an official member that returns.

use std::time::Duration;

use futures::future::join_all;
use http::Method;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tandem_cluster::member::{Member, Outcome};
use tandem_cluster::members::Members;
use tandem_common::clock::now_ms;
use tandem_common::compat::Behaviour;
use tandem_common::peers::transport::{Call, PeerError, PeerHttp};
use tandem_common::telemetry::logs::Seldom;
use tandem_java::jackson;
use tandem_settings::Settings;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use crate::link::{CALL_MAX, CallError, Links, STARTING};
use crate::port::Rejection;
use crate::questions::member_headers;

pub(crate) const REQUEST: &str = "MemberReportRequest";
/// Time between two reports to a member. They also keep the connection alive.
const PERIOD: Duration = Duration::from_secs(2);
/// The same where all owners of addresses are Tandem nodes. A write looks for its owner for 1.5 s, so by then all members
/// must have noticed that one has stopped.
const TANDEM_PERIOD: Duration = Duration::from_millis(400);
/// Timeout of the last one.
const LAST_MAX: Duration = Duration::from_secs(1);
const WARNING_PERIOD: Duration = Duration::from_secs(60);

/// A report, and the response to one.
#[derive(Deserialize)]
struct Report {
    node: Box<RawValue>,
}

impl Report {
    fn member(&self) -> Option<Member> {
        jackson::read::<Member>(self.node.get()).ok().filter(Member::is_valid)
    }
}

fn own(members: &Members) -> Value {
    report(members, true)
}

fn report(members: &Members, takes_grpc: bool) -> Value {
    let mut node = json!(members.own());
    node["grpcReportEnabled"] = takes_grpc.into();
    node["abilities"] = json!({"remoteAbility": {"supportRemoteConnection": true, "grpcReportEnabled": takes_grpc}});
    json!({"node": node})
}

/// Asks the official members to send their next report by HTTP, after that port was closed. A refused HTTP connection takes
/// a member out of their ring at once. Over gRPC that needs four failures, and heartbeats get lost for up to 12 s.
pub(crate) async fn send_last(members: &Members, links: &Links) {
    let (last, peers) = (report(members, false), members.peers());
    let official = peers.iter().filter(|peer| !peer.is_tandem() && members.is_up(&peer.address));
    join_all(official.map(|peer| links.call::<IgnoredAny>(&peer.address, REQUEST, &last, LAST_MAX))).await;
}

pub(crate) fn receive(members: &Members, json: &[u8]) -> Result<Value, Rejection> {
    let member = serde_json::from_slice::<Report>(json)?.member();
    let member = member.ok_or_else(|| Rejection(400, "Node information is illegal".to_owned()))?;
    if counts(members, &member) {
        members.note_call(&member.address);
        members.accept_report(member, now_ms());
    }
    Ok(own(members))
}

/// Whether the report of this member says that it is up. Otherwise only its HTTP port does.
fn counts(members: &Members, member: &Member) -> bool {
    members.owns_by_address() || !member.streams()
}

/// The other members that respond, as they describe themselves.
pub(crate) async fn ask_all(members: &Members, links: &Links) -> Vec<Member> {
    let (own, peers) = (own(members), members.peers());
    let responses = join_all(peers.iter().map(|peer| links.call::<Report>(&peer.address, REQUEST, &own, LAST_MAX)));
    responses.await.into_iter().filter_map(|response| response.ok()?.member()).collect()
}

/// Sends the reports of this node.
pub(crate) struct Reporter {
    http: PeerHttp,
    context_path: String,
    /// Notified when a member is found to be starting: when it connects, and when it says so, which may be just before it serves.
    pub(crate) member_starts: Notify,
}

impl Reporter {
    pub(crate) fn new(settings: &Settings) -> Self {
        let context_path = settings.context_path.clone();
        Reporter { http: PeerHttp::new(2 * CALL_MAX, None), context_path, member_starts: Notify::new() }
    }

    /// Reports to a member until dropped.
    pub(crate) async fn send(&self, members: &Members, links: &Links, address: &str) {
        let (warning, mut is_starting) = (Seldom::every(WARNING_PERIOD), false);
        let mut changes = members.subscribe();
        loop {
            while !members.owns_by_address() && members.streams_with(address) && members.is_up(address) {
                // The sender lives as long as the members.
                let _ = changes.changed().await;
            }
            let call = async || match links.version.has(Behaviour::ReportsByGrpc) || members.is_tandem(address) {
                true => links.call::<Report>(address, REQUEST, &own(members), CALL_MAX).await.map(|it| it.member()),
                false => self.by_http(members, links, address).await,
            };
            // After the end of a process, its connection breaks first. A new one shows at once that nothing listens.
            let begun = Instant::now();
            let called = match call().await {
                Err(CallError::Failed(_)) if begun.elapsed() < CALL_MAX => call().await,
                called => called,
            };
            let was_starting =
                std::mem::replace(&mut is_starting, matches!(called, Err(CallError::Rejected(STARTING, _))));
            if is_starting && !was_starting {
                self.member_starts.notify_one();
            }
            // A Tandem node never says that it starts.
            if is_starting && !members.owns_by_address() {
                members.note_official(address);
            }
            match called.map(|member| member.filter(|member| member.address == address)) {
                Ok(Some(member)) if counts(members, &member) => {
                    members.accept_report(member, now_ms());
                    members.note_contact(address, Outcome::Accepted);
                }
                _ if !members.owns_by_address() => {}
                Ok(_) => members.judge(address, Outcome::Accepted),
                Err(CallError::Refused) => members.judge(address, Outcome::Refused),
                Err(error) => {
                    if matches!(error, CallError::Rejected(403, _)) && warning.is_due() {
                        tracing::warn!(member = address, "{}", crate::survey::OTHER_IDENTITY);
                    }
                    tracing::debug!(member = address, %error, "report failed");
                    members.judge(address, Outcome::Failed);
                }
            }
            let is_among_tandem = members.owns_by_address() && members.all_are_tandem();
            sleep_until(begun + if is_among_tandem { TANDEM_PERIOD } else { PERIOD }).await;
        }
    }

    /// The report to a member of 2.2.0. It responds with its own entry as a text.
    async fn by_http(&self, members: &Members, links: &Links, address: &str) -> Result<Option<Member>, CallError> {
        // This keeps the connection for Distro alive.
        links.call::<IgnoredAny>(address, "HealthCheckRequest", &json!({}), CALL_MAX).await?;
        let content_type = ("content-type".to_owned(), "application/json".to_owned());
        let headers = member_headers(links.identity.read().clone().into_iter().chain([content_type]));
        let url = format!("http://{address}{}/v1/core/cluster/report", self.context_path);
        let call = Call { method: Method::POST, url, headers, body: own(members)["node"].to_string().into() };
        match self.http.ask(call).await {
            Ok((200, body)) => {
                let reply: Value = serde_json::from_slice(&body).unwrap_or_default();
                Ok(reply["data"]
                    .as_str()
                    .and_then(|entry| jackson::read::<Member>(entry).ok())
                    .filter(Member::is_valid))
            }
            Ok((status, _)) => Err(CallError::Rejected(status.into(), String::new())),
            Err(PeerError::Refused) => Err(CallError::Refused),
            Err(error) => Err(CallError::Failed(error.into())),
        }
    }
}
