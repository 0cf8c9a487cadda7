//! Assigns each case to the feature that a user knows it by.

use tandem_results::cases::{AUTHENTICATED, has_tag};
use tandem_results::{CaseResult, named};

named! {
    /// A feature of Nacos.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
    pub(crate) enum Feature {
        Discovery = "discovery",
        Configurations = "configurations",
        GrayReleases = "gray releases",
        Authentication = "authentication",
        Console = "console",
        Ai = "AI",
        Locks = "locks",
        Operations = "operations",
    }
}

impl Feature {
    /// The most special feature that a case uses. Only a server with authentication enabled shows that feature. The requests
    /// for users and roles at other servers belong to the console.
    pub(crate) fn of(case: &CaseResult) -> Self {
        let has = |text: &str, parts: &[&str]| parts.iter().any(|part| text.contains(part));
        let (endpoint, area) = (case.endpoint.as_str(), case.area.as_str());
        let is_configuration = has(endpoint, &["/cs/", "gRPC Config"]) || area.contains("config");
        let is_gray = has(&case.request, &["betaIps", "beta=", "/beta", "gray", "Vipserver-Tag", "&tag=", "\"tag\":"]);
        if has_tag(case, AUTHENTICATED) {
            Self::Authentication
        } else if endpoint.contains("LockOperation") {
            Self::Locks
        } else if has(endpoint, &["/ai/", "Mcp", "Agent"]) {
            Self::Ai
        } else if is_configuration && is_gray {
            Self::GrayReleases
        } else if area.contains("console") || has(endpoint, &["/console/", "/catalog", "/auth"]) {
            Self::Console
        } else if has(endpoint, &["/operator", "/ops", "/core/", "/raft", "/distro"]) {
            Self::Operations
        } else if is_configuration {
            Self::Configurations
        } else if has(endpoint, &["/ns/", "Instance", "Service", "Naming"]) {
            Self::Discovery
        } else {
            Self::Operations
        }
    }
}
