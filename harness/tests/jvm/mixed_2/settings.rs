//! `tandem-server check` finds the settings in which a node differs from real members.

use std::process::Command;

use super::Mixed;

impl Mixed {
    /// Checks the Tandem node with its own settings, and with each of several wrong ones. It needs a configuration.
    pub(super) fn checks_settings(&self, node: usize) {
        let (version, node) = (&self.cluster.nodes[0].version, &self.cluster.nodes[node]);
        let (home, (ip, port)) = (node.logs.as_ref().unwrap().parent().unwrap(), node.address.split_once(':').unwrap());
        let check = |flag: &str| {
            let mut command = Command::new(&node.artifact);
            command.args(["check", "--ip", ip, "--port", port, "-Dtandem.auth.allow=default-password", flag]);
            let output = command.arg("--home").arg(home).output().unwrap();
            (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
        };
        assert!(matches!(check("--mode=cluster"), (0, said) if said.ends_with("this node can join\n")));

        let properties = std::fs::read_to_string(home.join("conf/application.properties")).unwrap();
        let url = properties.lines().find(|it| it.starts_with("db.url.0=")).unwrap();
        let other_key = format!("-Dnacos.core.auth.plugin.nacos.token.secret.key={}", "b3RoZXIga2V5".repeat(8));
        // From 2.4 on, the database dates the rows.
        let of_zone = if version.starts_with("2.") { 2 } else { 0 };
        for (flag, code, why) in [
            ("-Dnacos.core.auth.enabled=false", 2, "would serve its data to anybody"),
            (&other_key, 2, "has another signing key"),
            ("-Dnacos.core.auth.server.identity.value=other", 2, "rejects the identity"),
            (
                &format!("-D{url}&serverTimezone=UTC"),
                of_zone,
                "writes timestamps in the time zone +08:00, but this node uses +00:00",
            ),
        ] {
            let (exit, said) = check(flag);
            assert!(exit == code && said.contains(why), "{flag}: {exit}\n{said}");
        }
    }
}
