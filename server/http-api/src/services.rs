//! What the handlers of each subject may call. Each type here is a narrow view of the node, whose other parts stay out of reach.
//!
//! Only the handlers whose subject is the node itself, such as its status, get the whole [`Node`].

use std::path::PathBuf;
use std::sync::Arc;

use tandem_ai::Registries;
use tandem_auth::{Auth, Denied, User};
use tandem_cluster::callers::Callers;
use tandem_cluster::members::Members;
use tandem_common::peers::client::PeerClient;
use tandem_common::tasks::Tasks;
use tandem_config::Configs;
use tandem_config::permitted::Permitted;
use tandem_database::{Database, DatabaseError};
use tandem_distro::Distro;
use tandem_http_server::response::Response;
use tandem_naming::push::subscribers::Subscribers;
use tandem_naming::switches::SwitchDomain;
use tandem_naming_service::NamingService;
use tandem_node::connections::{Connection, Connections};
use tandem_node::logouts::SharedLogouts;
use tandem_node::{Node, Unavailable};
use tandem_settings::Settings;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::call::Call;
use crate::failure::{Outcome, SERVER_ERROR};
use crate::request::Request;
use crate::{guard, traffic};

/// Declares a view of the node, and a name for the calls of the handlers that use it.
macro_rules! view {
    ($(#[$doc:meta])* $view:ident, $call:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy)]
        pub(crate) struct $view<'a>(&'a Node);

        pub(crate) type $call<'a> = Call<'a, $view<'a>>;

        impl<'a> From<&'a Node> for $view<'a> {
            fn from(node: &'a Node) -> Self {
                $view(node)
            }
        }
    };
}

/// A call of a handler whose subject is the node itself.
pub(crate) type NodeCall<'a> = Call<'a, &'a Node>;

view! {
    /// Services, instances and subscribers.
    NamingServices, NamingCall
}

impl<'a> NamingServices<'a> {
    pub(crate) fn naming(self) -> &'a NamingService {
        &self.0.naming
    }

    pub(crate) fn switches(self) -> Arc<SwitchDomain> {
        self.0.switches.get()
    }

    /// The subscribers at this node.
    pub(crate) fn subscribers(self) -> &'a Subscribers {
        &self.0.subscribers
    }

    pub(crate) fn distro(self) -> &'a Distro {
        &self.0.distro
    }

    pub(crate) fn members(self) -> &'a Members {
        &self.0.members
    }

    /// The gRPC clients of this node.
    pub(crate) fn connections(self) -> Vec<Connection> {
        self.0.connected()
    }

    pub(crate) fn settings(self) -> &'a Settings {
        &self.0.settings
    }

    /// Whether clients or operators must log in.
    pub(crate) fn needs_any_login(self) -> bool {
        self.0.needs_login_at(None)
    }

    pub(crate) fn large_reads(self) -> &'a Semaphore {
        &self.0.reads_of_all
    }
}

view! {
    /// Configurations and their listeners.
    ConfigServices, ConfigCall
}

impl<'a> ConfigServices<'a> {
    /// The configuration service. It checks no permission.
    pub(crate) fn configs(self) -> Result<&'a Arc<Configs>, Unavailable> {
        self.0.configs()
    }

    /// The configuration service, which checks the permissions of this request's sender.
    pub(crate) fn permitted(self, request: &'a Request) -> Result<Permitted<'a>, Unavailable> {
        Ok(self.0.configs()?.for_requester(request.requester()))
    }

    pub(crate) fn database(self) -> Result<&'a Arc<Database>, DatabaseError> {
        self.0.database()
    }

    pub(crate) fn members(self) -> &'a Members {
        &self.0.members
    }

    /// The HTTP client for the other members.
    pub(crate) fn member_client(self) -> &'a PeerClient {
        self.0.distro.client()
    }

    /// The gRPC clients of this node, if it serves that port.
    pub(crate) fn connections(self) -> Option<&'a Arc<dyn Connections>> {
        self.0.connections.get()
    }

    pub(crate) fn settings(self) -> &'a Settings {
        &self.0.settings
    }

    /// The folder for archives that do not fit into memory.
    pub(crate) fn spool_folder(self) -> PathBuf {
        self.0.settings.home.join("data")
    }

    pub(crate) fn large_transfer(self) -> Result<OwnedSemaphorePermit, Unavailable> {
        self.0.large_transfer()
    }
}

view! {
    /// Namespaces, and what they contain.
    NamespaceServices, NamespaceCall
}

impl<'a> NamespaceServices<'a> {
    pub(crate) fn database(self) -> Result<&'a Arc<Database>, DatabaseError> {
        self.0.current_database()
    }

    pub(crate) fn naming(self) -> &'a NamingService {
        &self.0.naming
    }

    pub(crate) fn configs(self) -> Result<&'a Arc<Configs>, Unavailable> {
        self.0.configs()
    }

    /// The configuration service once it is loaded, even if it is out of date.
    pub(crate) fn loaded_configs(self) -> Option<&'a Arc<Configs>> {
        self.0.configs.get()
    }

    /// Whether clients must log in.
    pub(crate) fn needs_login(self) -> bool {
        self.0.needs_login()
    }

    /// The user of a request at a route that everybody may call.
    pub(crate) async fn user_of(self, request: &Request) -> Option<User> {
        guard::user(self.0, request).await.ok()
    }

    /// Whether a request may see what needs a login, at a route that everybody may call.
    pub(crate) async fn passes_login(self, request: &Request) -> bool {
        guard::passes_login(self.0, request).await
    }
}

view! {
    /// Users, roles and permissions.
    AccountServices, AccountCall
}

impl<'a> AccountServices<'a> {
    pub(crate) fn auth(self) -> Result<&'a Arc<Auth>, DatabaseError> {
        self.0.auth()
    }

    /// The user of a request for a token.
    pub(crate) async fn user_of_login(self, request: &Request) -> Result<User, Denied> {
        guard::user_of_login(self.0, request).await
    }

    /// Whether a request comes from a member or an operator.
    pub(crate) fn is_of_operator(self, request: &Request) -> bool {
        guard::speaks_as_member(self.0, request)
    }
}

view! {
    /// MCP servers, agents, prompts, skills and agent specifications.
    AiServices, AiCall
}

impl<'a> AiServices<'a> {
    /// The registries of a namespace, which check the permissions of this request's sender.
    pub(crate) fn registries(self, request: &'a Request, namespace: &'a str) -> Outcome<Registries<'a>> {
        let state = self.0.ai_state().map_err(|why| SERVER_ERROR.with_status(501, why))?;
        Ok(Registries::new(self.0.configs()?, &self.0.naming, state, request.requester(), namespace)?)
    }

    pub(crate) fn naming(self) -> &'a NamingService {
        &self.0.naming
    }
}

view! {
    /// The replication, and what else members tell each other.
    PeerServices, PeerCall
}

impl<'a> PeerServices<'a> {
    pub(crate) fn distro(self) -> &'a Arc<Distro> {
        &self.0.distro
    }

    pub(crate) fn members(self) -> &'a Arc<Members> {
        &self.0.members
    }

    pub(crate) fn callers(self) -> &'a Callers {
        &self.0.callers
    }

    pub(crate) fn tasks(self) -> &'a Tasks {
        &self.0.tasks
    }

    pub(crate) fn logouts(self) -> &'a SharedLogouts {
        &self.0.logouts
    }

    pub(crate) fn configs(self) -> Result<&'a Arc<Configs>, Unavailable> {
        self.0.configs()
    }

    pub(crate) fn settings(self) -> &'a Settings {
        &self.0.settings
    }

    /// The services for the writes that members forward.
    pub(crate) fn for_naming(self) -> NamingServices<'a> {
        self.0.into()
    }

    /// See [`traffic::unless_started`].
    pub(crate) async fn unless_started(self) -> Option<Response> {
        traffic::unless_started(self.0).await
    }
}
