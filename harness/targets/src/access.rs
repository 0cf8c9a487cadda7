//! How the harness reaches a target: protocol, namespace, credentials and TLS.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use tandem_client::tls::Tls;
use tandem_client::{Access, Api, Credentials, Protocol};

use super::options::LaunchOptions;

/// The namespace in which the harness works at a running cluster, unless the user names one.
pub const OWN_NAMESPACE: &str = "tandem-harness";

/// Name and password of the administrator of a new server.
pub(super) const FIRST_USER: &str = "nacos";

const OWN_ADMINISTRATOR: (&str, &str) = ("rehearsal", "$2a$10$Qm9vdHN0cmFwUmVoZWFycuBg.Zvp74CsV.izwUFWCJRlrNuLfy7Mm");

/// The switch for authentication in every version.
pub const AUTHENTICATION_PROPERTY: &str = "nacos.core.auth.enabled";

/// The switches for logins that are on by default from Nacos 3.0 on.
pub const OPERATORS_LOG_IN: [&str; 2] = ["nacos.core.auth.admin.enabled", "nacos.core.auth.console.enabled"];

/// The properties that turn authentication on, under the names of all versions.
const AUTHENTICATION: [(&str, &str); 4] = [
    (AUTHENTICATION_PROPERTY, "true"),
    (OPERATORS_LOG_IN[0], "true"),
    (OPERATORS_LOG_IN[1], "true"),
    ("nacos.core.auth.enable.userAgentAuthWhite", "false"),
];

/// What lets the harness log in as [`FIRST_USER`] at Tandem nodes, as at real Nacos.
const AS_AT_NACOS: [(&str, &str); 2] =
    [("tandem.auth.allow", "default-password"), ("tandem.peer.trust-loopback", "true")];

/// The identity and the signing key of all nodes of this run. Every version accepts 64 hexadecimal digits as 48 bytes in Base64.
static SECRETS: LazyLock<[String; 2]> =
    LazyLock::new(|| [(); 2].map(|()| format!("{:032x}{:032x}", rand::random::<u128>(), rand::random::<u128>())));

/// The user's choices for the access to all targets of a run.
#[derive(Debug, Clone, Default)]
pub struct AccessOptions {
    /// Protocol of the clients.
    pub protocol: Protocol,
    /// Namespace at every target; `None` for the default one.
    pub namespace: Option<String>,
    /// Whether [`OWN_NAMESPACE`] is the default at running clusters.
    pub is_guest: bool,
    /// Most requests per second to a cluster.
    pub rate_max: Option<u32>,
    /// The issuers that `https://` URLs must have; `None` for the public ones.
    pub issuers: Option<Tls>,
    /// The user at running clusters.
    pub credentials: Option<Credentials>,
    /// Users of single running nodes by their `HOST[:PORT]`, as their URLs name them. They take precedence.
    pub credentials_by_host: BTreeMap<String, Credentials>,
    /// Whether the clusters that the harness starts have authentication.
    pub(super) authenticates: bool,
    /// Whether every second client of a scenario over gRPC speaks HTTP v1 instead.
    pub has_http_clients: bool,
    /// Name and password hash of an administrator that is added to the database of a started cluster. Its name is its password.
    pub(super) administrator: Option<(&'static str, &'static str)>,
}

impl AccessOptions {
    /// Has every second client of a scenario over gRPC speak HTTP v1.
    pub fn add_http_clients(&mut self) {
        self.has_http_clients = true;
    }

    /// The access to a cluster that the harness starts.
    pub(super) fn of_started(&self, context: &str) -> Arc<Access> {
        let user = self.administrator.map_or(FIRST_USER, |it| it.0);
        let credentials = || Credentials { user: user.to_owned(), password: user.to_owned() };
        Arc::new(self.access(context, "").with_credentials(self.authenticates.then(credentials)))
    }

    /// The access to a running cluster whose nodes have these `HOST[:PORT]`.
    pub(super) fn of_running(&self, context: &str, hosts: &[&str], is_encrypted: bool) -> Access {
        let credentials = hosts.iter().find_map(|it| self.credentials_by_host.get(*it)).or(self.credentials.as_ref());
        let tls = is_encrypted.then(|| self.issuers.clone().unwrap_or_else(Tls::public));
        let access = self.access(context, if self.is_guest { OWN_NAMESPACE } else { "" });
        access.with_credentials(credentials.cloned()).with_tls(tls)
    }

    fn access(&self, context: &str, usual_namespace: &str) -> Access {
        let namespace = self.namespace.as_deref().unwrap_or(usual_namespace);
        // Nacos 1.x and 2.x keep configurations of the tenant `public` apart from those of the default namespace.
        let namespace = if namespace == "public" { "" } else { namespace };
        let api = Api { protocol: self.protocol, context: context.to_owned(), namespace: namespace.to_owned() };
        Access::new(api).with_rate_limit(self.rate_max)
    }
}

impl LaunchOptions {
    /// Starts servers with authentication, and has clients log in as their administrator. Properties that are set stay.
    pub fn authenticate(&mut self) {
        self.access.authenticates = true;
        self.add_defaults(&AUTHENTICATION);
        self.share_identity();
        self.add_defaults(&AS_AT_NACOS);
    }

    /// Has Tandem nodes keep the password of a new Nacos, as in the tables of one. It counts only for this host.
    pub fn keep_first_user(&mut self) {
        self.add_defaults(&[("tandem.auth.allow", "first-password"), ("tandem.peer.trust-loopback", "true")]);
    }

    /// Prepares for an operator's users, whose passwords are unknown, and for the parameters of the operator's JDBC URL.
    pub fn copy_cluster(&mut self, url_parameters: &str, needs_login: bool) {
        (self.access.administrator, self.access.authenticates) = (Some(OWN_ADMINISTRATOR), needs_login);
        self.url_parameters = url_parameters.to_owned();
        // The checks of a scenario read by `/v1`.
        self.properties.retain(|key, _| !key.starts_with("nacos.core.api.compatibility."));
    }

    /// Gives all nodes one identity and one signing key.
    pub(super) fn share_identity(&mut self) {
        let [identity, key] = &*SECRETS;
        self.add_defaults(&[
            ("nacos.core.auth.server.identity.key", "test-identity"),
            ("nacos.core.auth.server.identity.value", identity),
            ("nacos.core.auth.default.token.secret.key", key),
            ("nacos.core.auth.plugin.nacos.token.secret.key", key),
        ]);
    }

    fn add_defaults(&mut self, properties: &[(&str, &str)]) {
        for &(key, value) in properties {
            self.properties.entry(key.to_owned()).or_insert_with(|| value.to_owned());
        }
    }
}
