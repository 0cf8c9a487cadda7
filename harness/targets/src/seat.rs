//! Address, directory and configuration files of a node before its start.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use tandem_client::Access;

use super::options::LaunchOptions;

/// The data of a node that every launcher needs.
#[derive(Debug, Clone, Default)]
pub(crate) struct Seat {
    /// Position in the cluster.
    pub(crate) index: usize,
    /// Address by which other members know the node, without the port.
    pub(crate) ip: String,
    pub(crate) port: u16,
    /// Address on which the node listens, if it is a different one.
    pub(crate) listen_ip: Option<&'static str>,
    /// Directory of the node (`nacos.home`).
    pub(crate) home: PathBuf,
    pub(crate) standalone: bool,
    /// `ip:port` of all members, including this node, in node order.
    pub(crate) members: Vec<String>,
    pub(crate) heap_mb: Option<u32>,
    /// The access that the nodes of the cluster share.
    pub(crate) access: Arc<Access>,
}

/// The properties in `conf/application.properties` of the official 1.4.1 distribution, without the port and the default
/// token key, which have the same values in the jars. Some properties change behaviour or timing, so every node gets
/// them, including Tandem nodes (`compat/spec/reference-targets.md` §4.1).
pub(crate) const DISTRIBUTION_PROPERTIES: [(&str, &str); 22] = [
    ("server.servlet.contextPath", "/nacos"),
    ("db.pool.config.connectionTimeout", "30000"),
    ("db.pool.config.validationTimeout", "10000"),
    ("db.pool.config.maximumPoolSize", "20"),
    ("db.pool.config.minimumIdle", "2"),
    ("nacos.naming.empty-service.auto-clean", "true"),
    ("nacos.naming.empty-service.clean.initial-delay-ms", "50000"),
    ("nacos.naming.empty-service.clean.period-time-ms", "30000"),
    ("management.metrics.export.elastic.enabled", "false"),
    ("management.metrics.export.influx.enabled", "false"),
    ("server.tomcat.accesslog.enabled", "true"),
    ("server.tomcat.accesslog.pattern", r#"%h %l %u %t "%r" %s %b %D %{User-Agent}i %{Request-Source}i"#),
    ("server.tomcat.basedir", ""),
    (
        "nacos.security.ignore.urls",
        "/,/error,/**/*.css,/**/*.js,/**/*.html,/**/*.map,/**/*.svg,/**/*.png,/**/*.ico,/console-ui/public/**,\
         /v1/auth/**,/v1/console/health/**,/actuator/**,/v1/console/server/**",
    ),
    ("nacos.core.auth.system.type", "nacos"),
    ("nacos.core.auth.enabled", "false"),
    ("nacos.core.auth.default.token.expire.seconds", "18000"),
    ("nacos.core.auth.caching.enabled", "true"),
    ("nacos.core.auth.enable.userAgentAuthWhite", "true"),
    ("nacos.core.auth.server.identity.key", ""),
    ("nacos.core.auth.server.identity.value", ""),
    ("nacos.istio.mcp.server.enabled", "false"),
];

impl Seat {
    pub(crate) fn address(&self) -> String {
        format!("{}:{}", self.ip, self.port)
    }

    /// The property that keeps other hosts away from a node on loopback.
    pub(crate) fn confinement(&self) -> Option<(&'static str, &str)> {
        self.ip.starts_with("127.").then_some(("server.address", &self.ip))
    }

    pub(crate) fn logs(&self) -> PathBuf {
        self.home.join("logs")
    }

    /// File for the standard output of the process.
    pub(crate) fn output(&self) -> PathBuf {
        self.logs().join("stdout.log")
    }

    /// Creates the directory with `conf/application.properties` and, in a cluster, `conf/cluster.conf` with one
    /// `ip:port` per line (`compat/spec/reference-targets.md` §3).
    pub(crate) fn write(&self, base: &[(&str, &str)], options: &LaunchOptions) -> anyhow::Result<()> {
        let conf = self.home.join("conf");
        for dir in [&conf, &self.logs(), &self.home.join("tmp")] {
            std::fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
        }
        let mut properties = String::new();
        let asked = options.properties_of(self.index).map(|(key, value)| (key.as_str(), value.as_str()));
        for (key, value) in base.iter().copied().chain(self.confinement()).chain(asked) {
            // Later lines take precedence, so the user's properties override the template.
            let _ = writeln!(properties, "{key}={value}");
        }
        write_file(&conf.join("application.properties"), &properties)?;
        if !self.standalone {
            self.write_members(&self.members.iter().cloned().collect())?;
        }
        Ok(())
    }

    /// Replaces the member list atomically, because a running node reads the file as soon as it changes
    /// (`compat/spec/membership.md` §2.1).
    pub(crate) fn write_members(&self, members: &BTreeSet<String>) -> anyhow::Result<()> {
        write_lines(&self.home, &lines(members))
    }
}

/// The content of a member list: one `ip:port` per line (`compat/spec/reference-targets.md` §3).
pub(crate) fn lines(members: &BTreeSet<String>) -> String {
    members.iter().map(|member| format!("{member}\n")).collect()
}

/// Replaces the member list of the node with the directory `home`.
pub(crate) fn write_lines(home: &Path, lines: &str) -> anyhow::Result<()> {
    let (new, path) = (home.join("conf/members.new"), home.join("conf/cluster.conf"));
    write_file(&new, lines)?;
    std::fs::rename(&new, &path).with_context(|| format!("cannot write {}", path.display()))
}

fn write_file(path: &Path, text: &str) -> anyhow::Result<()> {
    std::fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn seat(home: PathBuf, standalone: bool) -> Seat {
        let members = vec!["127.0.0.1:14001".to_owned(), "127.0.0.1:14002".to_owned()];
        Seat { index: 1, ip: "127.0.0.1".to_owned(), port: 14_002, home, standalone, members, ..Seat::default() }
    }

    #[test]
    fn what_was_asked_for_comes_after_the_template() {
        let dir = tempfile::tempdir().unwrap();
        let of = |key: &str, value: &str| BTreeMap::from([(key.to_owned(), value.to_owned())]);
        let options = LaunchOptions {
            properties: of("a", "all"),
            node_properties: BTreeMap::from([(0, of("b", "other node")), (1, of("a", "this node"))]),
            ..LaunchOptions::default()
        };
        seat(dir.path().to_owned(), false).write(&[("a", "template")], &options).unwrap();
        let read = |name: &str| std::fs::read_to_string(dir.path().join("conf").join(name)).unwrap();
        assert_eq!(read("application.properties"), "a=template\nserver.address=127.0.0.1\na=all\na=this node\n");
        assert_eq!(read("cluster.conf"), "127.0.0.1:14001\n127.0.0.1:14002\n");
    }

    #[test]
    fn a_standalone_node_has_no_member_list() {
        let dir = tempfile::tempdir().unwrap();
        seat(dir.path().to_owned(), true).write(&[], &LaunchOptions::default()).unwrap();
        assert!(!dir.path().join("conf/cluster.conf").exists());
    }
}
