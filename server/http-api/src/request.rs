//! A request as controllers see it: decoded path, parameters, body.

use std::borrow::Cow;
use std::net::SocketAddr;

use bytes::Bytes;
use http::Method;
use smol_str::SmolStr;
use tandem_auth::User;
use tandem_common::client_address::client_address;
use tandem_http_server::headers::Headers;
use tandem_http_server::streams::Upload;
use tandem_java::{self as java, charset::Charset};

/// `User-Agent` of official nodes. A request with it is never forwarded again.
pub(crate) const PEER_AGENT: &str = "Nacos-Server";

/// A complete request.
#[derive(Debug, Clone)]
pub(crate) struct Request {
    /// Method. The parameter `_method` of a POST can replace it.
    pub(crate) method: Method,
    /// Path as sent, undecoded, without the query. Error bodies contain it.
    pub(crate) raw_path: String,
    /// Decoded path without the context path. Routes are compared with it.
    pub(crate) path: String,
    /// Query as sent, if any.
    pub(crate) raw_query: Option<String>,
    /// Headers.
    pub(crate) headers: Headers,
    /// Query and form parameters, merged by Nacos' rules: one value per name, in order of first appearance.
    pub(crate) params: Params,
    /// Body as sent. The parameters of a form are in `params` as well.
    pub(crate) body: Bytes,
    /// A body that still arrives, instead of `body`.
    pub(crate) upload: Option<Upload>,
    /// Address of the client's connection.
    pub(crate) peer: SocketAddr,
    /// Whether the port has TLS.
    pub(crate) is_https: bool,
    /// Whether the caller may speak as a member or an operator. Only set on routes for them.
    pub(crate) is_member: bool,
    /// The user who is logged in; only known on guarded routes, and when callers must log in.
    pub(crate) user: Option<User>,
    /// Set for a request to the client API of a node at which only operators must log in.
    pub(crate) open_client: Option<OpenClient>,
}

/// A client that needs no login.
#[derive(Debug, Clone)]
pub(crate) struct OpenClient {
    /// The user who has logged in anyway. It is only looked up for prompts, skills and agent specifications.
    pub(crate) user: Option<User>,
}

impl Request {
    /// A header as text. Empty if it is missing or not text.
    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.text(name).unwrap_or_default()
    }

    /// The client's address, which configurations go by: what a proxy in a private network says, else where the
    /// connection came from. Official nodes believe such headers whoever sends them (compat/spec/config-auth-console.md
    /// §1, S-11).
    pub(crate) fn client_address(&self) -> String {
        let forwarded = self.header("x-forwarded-for").split(',').next().unwrap_or_default().trim();
        client_address(self.peer.ip(), if forwarded.is_empty() { self.header("x-real-ip").trim() } else { forwarded })
    }

    /// The MD5 that the present content of a configuration must have. Nacos 2.x has added it as a header.
    pub(crate) fn present_md5(&self) -> Option<String> {
        let given = [self.header("casmd5"), self.params.get("casMd5").unwrap_or_default()];
        given.into_iter().map(java::trim).find(|md5| !md5.is_empty()).map(str::to_owned)
    }

    /// Who asks: `User-Agent`, and `Client-Version` when that is empty (compat/spec/naming-api.md §7).
    pub(crate) fn agent(&self) -> Cow<'_, str> {
        let text = |name: &str| Some(Charset::Latin1.decode(self.headers.get(name)?));
        text("user-agent").filter(|agent| !agent.is_empty()).or_else(|| text("client-version")).unwrap_or_default()
    }
}

/// Parameters of one request, one value per name, in order of first appearance. A request has a handful of them, and is
/// asked for most of them several times: comparing all names takes less time than hashing one.
#[derive(Debug, Clone, Default)]
pub struct Params(pub(crate) Vec<Param>);

/// One parameter.
#[derive(Debug, Clone)]
pub(crate) struct Param {
    pub(crate) name: SmolStr,
    pub(crate) value: SmolStr,
    /// All values, if there are several.
    pub(crate) several: Option<Box<Several>>,
}

/// The values of a name that was sent with several.
#[derive(Debug, Clone)]
pub(crate) struct Several {
    pub(crate) values: Vec<SmolStr>,
    /// The values joined by commas.
    pub(crate) joined: String,
}

impl Param {
    pub(crate) fn new(name: impl Into<SmolStr>, value: impl Into<SmolStr>) -> Self {
        Param { name: name.into(), value: value.into(), several: None }
    }

    /// The value, or several joined by commas.
    fn joined(&self) -> &str {
        self.several.as_ref().map_or(&self.value, |several| &several.joined)
    }
}

/// Collects parameters of which each name comes once.
impl FromIterator<(SmolStr, SmolStr)> for Params {
    fn from_iter<T: IntoIterator<Item = (SmolStr, SmolStr)>>(params: T) -> Self {
        Params(params.into_iter().map(|(name, value)| Param::new(name, value)).collect())
    }
}

impl Params {
    pub(crate) fn find(&self, name: &str) -> Option<&Param> {
        self.0.iter().find(|param| param.name == name)
    }

    /// The raw, untrimmed value. An empty value counts as present.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.find(name).map(|param| param.value.as_str())
    }

    /// As [`Params::get`], but with several values joined by commas, as Spring binds them to a text.
    pub(crate) fn get_joined(&self, name: &str) -> Option<&str> {
        self.find(name).map(Param::joined)
    }

    /// Sets a value. The pipeline rewrites the service name with it.
    pub(crate) fn set(&mut self, name: impl Into<SmolStr>, value: impl Into<SmolStr>) {
        let param = Param::new(name, value);
        match self.0.iter_mut().find(|known| known.name == param.name) {
            Some(known) => *known = param,
            None => self.0.push(param),
        }
    }

    /// All parameters, in order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|param| (param.name.as_str(), param.value.as_str()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proxies_speak_for_clients_only_from_private_networks() {
        let address = |peer: &str, headers: &[(&'static str, &str)]| {
            let headers = headers.iter().map(|(name, value)| {
                (http::HeaderName::from_static(name), http::HeaderValue::from_str(value).unwrap())
            });
            let request = Request {
                upload: None,
                method: Method::GET,
                raw_path: String::new(),
                path: String::new(),
                raw_query: None,
                headers: headers.collect(),
                params: Params::default(),
                body: Bytes::new(),
                peer: SocketAddr::new(peer.parse().unwrap(), 1),
                is_https: false,
                is_member: false,
                user: None,
                open_client: None,
            };
            request.client_address()
        };
        let (forwarded, real) = (("x-forwarded-for", " 8.8.8.8 , 10.0.0.1"), ("x-real-ip", "9.9.9.9"));
        assert_eq!(address("10.0.0.1", &[forwarded, real]), "8.8.8.8");
        assert_eq!(address("::ffff:127.0.0.1", &[real]), "9.9.9.9");
        assert_eq!(address("1.1.1.1", &[forwarded, real]), "1.1.1.1");
        assert_eq!(address("127.0.0.1", &[]), "127.0.0.1");
    }
}
