//! What `tandem rehearse` decides from the settings alone. `jvm/rehearse.rs` starts nodes.

use std::process::Command;

#[test]
fn settings_are_read_as_a_node_reads_them_and_can_end_the_rehearsal_at_once() {
    let folder = tempfile::tempdir().unwrap();
    let rehearse = |main: &str, custom: &str, variables: &[(&str, &str)]| {
        let main = format!("# C:\\users\r\nspring.datasource.Platform=mysql\r\nnacos.core.auth.Enabled=true\r\n{main}");
        std::fs::write(folder.path().join("application.properties"), main).unwrap();
        std::fs::write(folder.path().join("custom.properties"), custom).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_tandem"));
        command
            .args(["rehearse", "--nacos", "2.3.2", "--conf", "."])
            .current_dir(&folder)
            .envs(variables.iter().copied());
        let done = command.output().unwrap();
        (done.status.code(), String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned())
    };
    let (oidc, ldap) = ("nacos.core.auth.system.type=oidc", "nacos.core.auth.system.type=ldap");
    let as_flag = format!("-D{oidc}");
    for ((code, said), (right, named)) in [
        (rehearse(oidc, "", &[]), (1, "application.properties line 4")),
        (rehearse("", oidc, &[]), (1, "custom.properties line 1")),
        (rehearse("", "", &[("JAVA_OPT", &as_flag)]), (1, "FAIL")),
        (rehearse("", "", &[("NACOS_CORE_AUTH_SYSTEM_TYPE", "oidc")]), (1, "FAIL")),
        (rehearse(ldap, "", &[]), (2, "--without-ldap-and-tls")),
        (rehearse("nacos.core.auth.server.identity.key=${UNSET}", "", &[]), (2, "${UNSET}")),
    ] {
        assert!(code == Some(right) && said.contains(named), "{named}: {said}");
    }
}
