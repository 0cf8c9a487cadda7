//! The headers of each kind of call between members, as official nodes send them (compat/spec/distro.md §6,
//! compat/spec/membership.md §6, §9).
//!
//! The connection adds `Host` and `Content-Length`.

use http::header::{HeaderMap, HeaderName, HeaderValue};

macro_rules! version {
    () => {
        "1.4.1"
    };
}

/// The version of Nacos that this node reports. It has three parts, and official nodes compare it as a string. They use
/// the protocol before JRaft while any member reports no version (compat/spec/membership.md §8).
pub const VERSION: &str = version!();
/// `User-Agent` of official nodes. A node that is not UP accepts only requests with it (compat/spec/membership.md §7).
pub const USER_AGENT: &str = concat!("Nacos-Server:", version!());
/// `User-Agent` of pulls, which is that of the official library (compat/spec/distro.md §5.4).
const PULL_AGENT: &str = "Apache-HttpClient/4.5 (Java/1.8.0_282)";
const JSON: &str = "application/json;charset=UTF-8";
/// Agent of calls about configurations; the official HTTP library adds it.
const ASYNC_AGENT: &str = "Apache-HttpAsyncClient/4.1.3 (Java/1.8.0_282)";
const FORM: &str = "application/x-www-form-urlencoded;charset=UTF-8";
const SOME_ENCODINGS: &str = "gzip,deflate,sdch";

/// The headers by kind of call, created once.
#[derive(Debug)]
pub(super) struct PeerHeaders {
    /// `PUT /distro/datum`
    pub(super) push: HeaderMap,
    /// `PUT /distro/checksum`
    pub(super) verify: HeaderMap,
    /// `GET /distro/datum`
    pub(super) pull: HeaderMap,
    /// `GET /distro/datums` and other plain calls
    pub(super) get: HeaderMap,
    /// `POST /service/status`
    pub(super) status: HeaderMap,
    /// `GET /instance/statuses`
    pub(super) statuses: HeaderMap,
    /// For forwarded requests of clients. They replace headers of the client.
    pub(super) forward: HeaderMap,
    /// `GET /communication/dataChange` (compat/spec/config-auth-console.md §4.3)
    pub(super) config: HeaderMap,
    /// Calls that only Tandem nodes know.
    pub(super) tandem: HeaderMap,
}

impl PeerHeaders {
    /// For a node with this address; the identities go with every call.
    pub(super) fn new(self_address: &str, identities: &[(HeaderName, HeaderValue)]) -> Self {
        let source = HeaderValue::try_from(self_address).ok();
        let build = |named: &[(&'static str, &'static str)], from_us: bool| {
            let mut headers = of(named);
            if let Some(source) = source.clone().filter(|_| from_us) {
                headers.insert("request-source", source);
            }
            headers.extend(identities.iter().cloned());
            headers
        };
        let (json, form, charset) = (("content-type", JSON), ("content-type", FORM), ("accept-charset", "UTF-8"));
        let (gzip, some) = (("accept-encoding", "gzip"), ("accept-encoding", SOME_ENCODINGS));
        let (agent, version) = (("user-agent", USER_AGENT), ("client-version", VERSION));
        let alive = ("connection", "Keep-Alive");
        // Official nodes send this header with plain JSON, and even without a body. Receivers ignore it
        // (compat/spec/distro.md §12, trap 1).
        let lie = ("content-encoding", "gzip");
        PeerHeaders {
            push: build(&[json, charset, some, agent, lie, alive, version], false),
            verify: build(&[json, charset, gzip, agent, alive, version], false),
            pull: build(&[json, charset, gzip, alive, ("user-agent", PULL_AGENT)], false),
            get: build(&[form, charset, gzip, version, agent, alive], true),
            status: build(&[json, charset, gzip, alive, agent], false),
            statuses: build(&[form, charset, some, version, agent, alive, lie], true),
            forward: build(&[charset, agent, version], true),
            config: build(&[json, charset, gzip, alive, ("user-agent", ASYNC_AGENT)], false),
            tandem: build(&[json, agent], false),
        }
    }
}

/// The headers of official reports (compat/spec/membership.md §3). The official HTTP library adds its name, which no
/// node reads.
pub fn report() -> HeaderMap {
    of(&[
        ("nacos-server", VERSION),
        ("content-type", JSON),
        ("accept-charset", "UTF-8"),
        ("accept-encoding", "gzip"),
        ("connection", "Keep-Alive"),
        ("user-agent", ASYNC_AGENT),
    ])
}

/// The headers of calls without special ones: departures, and requests to the address server.
pub fn plain() -> HeaderMap {
    of(&[("content-type", JSON), ("user-agent", USER_AGENT)])
}

fn of(named: &[(&'static str, &'static str)]) -> HeaderMap {
    named.iter().map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value))).collect()
}
