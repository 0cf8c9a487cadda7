//! Skips that stay visible, although cargo hides the output of tests that pass.

use std::fmt::Display;
use std::io::Write as _;

/// Something that a test needs and a machine may lack.
#[derive(Debug, Clone, Copy)]
pub enum Need {
    /// Real Nacos.
    Reference,
    /// Chromium.
    Browser,
    /// Network namespaces.
    Namespaces,
    /// MariaDB, PostgreSQL or slapd.
    Database,
    /// A Docker engine with the server's image.
    Docker,
    /// libfaketime.
    Faketime,
}

impl Need {
    fn variable(self) -> &'static str {
        match self {
            Need::Reference => "TANDEM_REQUIRE_REFERENCE",
            Need::Browser => "TANDEM_REQUIRE_BROWSER",
            Need::Namespaces => "TANDEM_REQUIRE_NAMESPACES",
            Need::Database => "TANDEM_REQUIRE_DATABASE",
            Need::Docker => "TANDEM_REQUIRE_DOCKER",
            Need::Faketime => "TANDEM_REQUIRE_FAKETIME",
        }
    }
}

/// Prints the line `SKIPPED: test: why`, which the CI scripts count.
///
/// # Panics
/// If the `TANDEM_REQUIRE_*` variable of the need is `1`.
#[track_caller]
pub fn skip(need: Need, why: impl Display) {
    let (variable, why) = (need.variable(), why.to_string().replace('\n', " "));
    assert!(std::env::var_os(variable).is_none_or(|it| it != "1"), "{variable}=1 forbids this skip: {why}");
    // The test runner may be in the middle of a line. It captures `eprintln!`, but no direct write.
    let line = format!("\nSKIPPED: {}: {why}\n", std::thread::current().name().unwrap_or("a test"));
    std::io::stderr().write_all(line.as_bytes()).unwrap();
}
