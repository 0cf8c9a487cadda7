//! The program's output about itself: version, help, completions, and colours.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use rustix::fs::{Mode, OFlags};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use tandem_test_support::process::{Process, ports};

fn program() -> Command {
    Command::new(env!("CARGO_BIN_EXE_tandem-server"))
}

fn output(arguments: &[&str]) -> String {
    let done = program().args(arguments).output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    String::from_utf8(done.stdout).unwrap()
}

#[test]
fn the_version_names_the_commit() {
    let commit = tandem_cli::COMMIT;
    assert_eq!(output(&["--version"]), format!("tandem-server {} ({commit:.7})\n", env!("CARGO_PKG_VERSION")));
}

#[test]
fn the_help_fits_two_screens_and_points_to_the_settings() {
    let help = program().arg("--help").env("COLUMNS", "80").output().unwrap().stdout;
    let help = String::from_utf8(help).unwrap();
    assert!(help.lines().count() <= 2 * 24 && help.lines().all(|line| line.len() <= 80), "{help}");
    for word in ["2.x", "3.x", "LDAP", "--help-settings", "--context-path", "reset-password"] {
        assert!(help.contains(word), "{word} in {help}");
    }
    let settings = output(&["--help-settings"]);
    for line in ["NACOS_AUTH_SYSTEM_TYPE: nacos or ldap", "nacos.core.auth.ldap.url: ", "tandem.cluster.nacos: "] {
        assert!(settings.contains(line), "{line} in {settings}");
    }
}

#[test]
fn completions_know_the_flags() {
    for shell in ["bash", "zsh", "fish"] {
        assert!(output(&["completions", shell]).contains("context-path"), "{shell}");
    }
}

/// The first line that a node logs on a terminal.
fn first_line_on_a_terminal(no_color: &str) -> String {
    let terminal = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC).unwrap();
    grantpt(&terminal).and_then(|()| unlockpt(&terminal)).unwrap();
    let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
    let screen = rustix::fs::open(ptsname(&terminal, Vec::new()).unwrap(), flags, Mode::empty()).unwrap();
    let (home, [port]) = (tempfile::tempdir().unwrap(), ports());
    let child = program()
        .args(["--mode", "standalone", "--ip", "127.0.0.1", "--address", "127.0.0.1", "--port", &port.to_string()])
        .arg("--home")
        .arg(home.path())
        .env("NO_COLOR", no_color)
        .stdin(Stdio::null())
        .stdout(screen)
        .spawn();
    let _node = Process(child.unwrap());
    BufReader::new(std::fs::File::from(terminal)).lines().next().unwrap().unwrap()
}

#[test]
fn the_log_has_colours_on_a_terminal_unless_no_color_is_set() {
    assert!(first_line_on_a_terminal("").contains('\u{1b}'));
    assert!(!first_line_on_a_terminal("1").contains('\u{1b}'));
}
