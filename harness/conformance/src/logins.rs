//! Servers at which callers must log in: those of the sequence `auth`, and running ones with a user for the harness.

use tandem_targets::LaunchOptions;
use tandem_targets::spec::Kind;

use super::case::Case;
use super::play::described;

/// Name of the sequence.
pub(crate) const AUTH: &str = "auth";

/// Properties of the servers. The common key makes tokens of one server valid at the other. Without the cache, a real
/// server knows a new user at once and not after 15 s.
pub(crate) const PROPERTIES: [(&str, &str); 3] = [
    ("nacos.core.auth.enabled", "true"),
    ("nacos.core.auth.default.token.secret.key", "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="),
    ("nacos.core.auth.caching.enabled", "false"),
];

/// The user of every new server, with its password.
pub const DEFAULT: (&str, &str) = ("nacos", "nacos");

/// `PROPERTIES` for launch options.
pub fn properties() -> impl Iterator<Item = (String, String)> {
    PROPERTIES.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned()))
}

/// The key of [`PROPERTIES`] under the name that it has from 2.1 on.
fn later_properties() -> impl Iterator<Item = (String, String)> {
    let key = properties().filter(|it| it.0.ends_with("secret.key"));
    key.map(|(_, value)| ("nacos.core.auth.plugin.nacos.token.secret.key".to_owned(), value))
}

/// Makes the servers demand logins, with the properties of Nacos 1.x and of later versions.
pub(crate) fn require_at_all_versions(options: &mut LaunchOptions) {
    options.properties.extend(properties().chain(later_properties()));
    options.authenticate();
}

/// Whether the harness can start such a server with [`PROPERTIES`].
pub(crate) fn can_be_required(kind: &Kind) -> bool {
    matches!(kind, Kind::Tandem | Kind::Nacos(_) | Kind::Docker(_))
}

/// A case as it is judged for a user. The references had nobody to name as the author of a configuration.
pub(super) fn of_user(case: &Case) -> Case {
    let mut case = case.clone();
    case.patterns.push(r#""(?:create|src|modify)User":(?:null|"[^"]*")"#.to_owned());
    case
}

/// Why a running server with users does not get a case.
pub(super) fn withheld_from_user(case: &Case) -> Option<&'static str> {
    described(case).contains("/auth").then_some("affects users, which the harness does not change on a running server")
}
