//! The settings that a server needs for a script, as a comment at its beginning.

use std::collections::BTreeMap;

use tandem_results::secrets::is_secret_property;
use tandem_targets::NodeKind;

use super::CONSOLE_PORT;
use crate::logins;

/// The beginning of the properties with the user of a database. A script leaves that name out, like a secret.
const DATABASE_USER: &str = "db.user";

/// Stands for a value that the reader chooses.
const OWN_VALUE: &str = "YOUR-OWN-VALUE";

/// The beginning of the properties for TLS. They name files of the harness, and no script with a URL needs them.
const TLS: &str = "nacos.remote.server.rpc.tls.";

/// The properties of a server, as `name=value`.
#[derive(Debug, Default)]
pub(crate) struct Settings(Vec<String>);

impl Settings {
    /// Those of the harness' properties that a server of this kind has read.
    pub(crate) fn of(kind: Option<NodeKind>, properties: &BTreeMap<String, String>) -> Self {
        let is_read = |name: &str| match kind {
            Some(NodeKind::Tandem | NodeKind::Docker) => true,
            Some(NodeKind::Nacos) => !name.starts_with("tandem."),
            Some(NodeKind::Rnacos | NodeKind::Url) | None => false,
        };
        let stated = properties.iter().filter(|(name, _)| is_read(name) && !name.starts_with(TLS));
        Self(stated.map(|(name, value)| format!("{name}={}", shown(name, value))).collect())
    }

    /// The comment with all settings; empty if there are none.
    pub(super) fn comment(&self, has_console: bool) -> String {
        let console = has_console.then(|| format!("nacos.console.port={CONSOLE_PORT}"));
        let line = |setting: &String| format!("#   {}\n", setting.replace(['\n', '\r'], " "));
        let lines: String = self.0.iter().chain(&console).map(line).collect();
        if lines.is_empty() {
            return lines;
        }
        format!("# Start a fresh server with these lines in conf/application.properties:\n{lines}")
    }
}

fn shown<'a>(name: &str, value: &'a str) -> &'a str {
    // The cases have tokens that are signed with the key of their sequence, which is public.
    let is_public = logins::PROPERTIES.iter().any(|(_, public)| *public == value);
    let is_secret = !is_public && (is_secret_property(name) || name.starts_with(DATABASE_USER));
    if is_secret { OWN_VALUE } else { value }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_states_what_its_server_has_read_and_no_secret() {
        let properties = [("db.password.0", "s3cret"), ("nacos.core.auth.enabled", "true"), ("tandem.compat", "3.1.0")];
        let properties = properties.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let comment = |kind| Settings::of(Some(kind), &properties).comment(false);
        let of_nacos = "#   db.password.0=YOUR-OWN-VALUE\n#   nacos.core.auth.enabled=true\n";
        assert!(comment(NodeKind::Nacos).ends_with(of_nacos));
        assert!(comment(NodeKind::Tandem).ends_with(&format!("{of_nacos}#   tandem.compat=3.1.0\n")));
        assert_eq!(comment(NodeKind::Url), "");
    }
}
