//! `nacos.console.cors.*` and `tandem.http.hosts`: the sites and host names that the operator trusts.

use std::net::IpAddr;

use tandem_common::SettingsError;

use super::layers::Layers;
use super::{read, self_ip};

/// The key with the sites whose pages may call the APIs.
pub const ORIGINS: &str = "nacos.console.cors.allowed-origins";
/// The key with further names of the node.
pub const HOSTS: &str = "tandem.http.hosts";
/// Endings that public DNS does not have, so that no stranger can point such a name at the node.
const PRIVATE_ENDINGS: [&str; 5] = ["localhost", "local", "internal", "svc", "localdomain"];
const MAX_AGE_S: u64 = 18_000;

/// What pages in a browser may do. An empty list of origins, methods or headers is no restriction.
#[derive(Debug, Clone)]
pub struct Browsers {
    /// [`ORIGINS`].
    pub origins: Vec<String>,
    methods: Vec<String>,
    headers: Vec<String>,
    /// [`HOSTS`], and the name of this host.
    pub hosts: Vec<String>,
    /// `allow-credentials`.
    pub allows_credentials: bool,
    /// `max-age`: how long a browser may keep the response to a preflight, s.
    pub max_age_s: u64,
}

impl Default for Browsers {
    fn default() -> Self {
        let (origins, methods, headers, hosts) = Default::default();
        Browsers { origins, methods, headers, hosts, allows_credentials: true, max_age_s: MAX_AGE_S }
    }
}

fn has(list: &[String], name: &str) -> bool {
    list.iter().any(|listed| listed == "*" || listed.trim_end_matches('/').eq_ignore_ascii_case(name))
}

impl Browsers {
    pub(crate) fn read(layers: &Layers) -> Result<Self, SettingsError> {
        let mut hosts = layers.list(HOSTS)?;
        hosts.extend(self_ip::host_name());
        Ok(Browsers {
            origins: layers.list(ORIGINS)?,
            methods: layers.list("nacos.console.cors.allowed-methods")?,
            headers: layers.list("nacos.console.cors.allowed-headers")?,
            hosts,
            allows_credentials: layers.switch("nacos.console.cors.allow-credentials", true)?,
            max_age_s: read::number(layers, "nacos.console.cors.max-age", MAX_AGE_S, 0, 31_536_000)?,
        })
    }

    /// Whether the operator has named this site.
    pub fn lists_origin(&self, origin: &str) -> bool {
        has(&self.origins, origin)
    }

    /// Whether a page of this site may send a request with this method.
    pub fn allows(&self, origin: &str, method: &str) -> bool {
        (self.origins.is_empty() || self.lists_origin(origin))
            && (self.methods.is_empty() || has(&self.methods, method))
    }

    /// Whether such a page may send this header.
    pub fn allows_header(&self, name: &str) -> bool {
        self.headers.is_empty() || has(&self.headers, name)
    }

    /// Whether a host, without its port, cannot be a name that a stranger has pointed at this node.
    pub fn is_safe_host(&self, host: &str) -> bool {
        let is_address = host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
        let is_private = |(_, ending): (_, &str)| PRIVATE_ENDINGS.iter().any(|it| it.eq_ignore_ascii_case(ending));
        is_address || host.rsplit_once('.').is_none_or(is_private) || has(&self.hosts, host)
    }
}
