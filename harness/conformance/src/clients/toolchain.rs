//! Finds the tools that each client needs.

use std::path::{Path, PathBuf};

use tandem_targets::java;

use super::sdk::Sdk;

/// A tool that a client needs.
struct Tool {
    program: PathBuf,
    /// Arguments that make the tool print its version.
    ask: &'static [&'static str],
    /// Name of the command in messages.
    shown: &'static str,
    install: &'static str,
}

impl Tool {
    fn new(
        program: impl Into<PathBuf>,
        ask: &'static [&'static str],
        shown: &'static str,
        install: &'static str,
    ) -> Self {
        Self { program: program.into(), ask, shown, install }
    }
}

fn tools(sdk: Sdk) -> Vec<Tool> {
    match sdk {
        Sdk::Java | Sdk::Java2 | Sdk::Java3 => vec![
            Tool::new(java::tool("java"), &["-version"], "java", "install a JDK, for example openjdk-17-jdk-headless"),
            Tool::new(
                java::tool("javac"),
                &["-version"],
                "javac",
                "install a JDK, for example openjdk-17-jdk-headless",
            ),
            Tool::new("mvn", &["-version"], "mvn", "install Maven 3"),
        ],
        Sdk::Go | Sdk::Go2 => vec![Tool::new("go", &["version"], "go", "install Go 1.21 or later")],
        Sdk::Python | Sdk::Python3 => vec![
            Tool::new("python3", &["--version"], "python3", "install Python 3.10 or later"),
            Tool::new("python3", &["-m", "pip", "--version"], "python3 -m pip", "install pip, for example python3-pip"),
        ],
        Sdk::Node => vec![
            Tool::new("node", &["--version"], "node", "install Node.js 12 or later"),
            Tool::new("npm", &["--version"], "npm", "install npm 7 or later"),
        ],
    }
}

/// Version of the client's runtime, e.g. `openjdk version "17.0.15"`.
///
/// # Errors
/// A sentence that names the missing tool.
pub fn find(sdk: Sdk) -> Result<String, String> {
    let mut first = None;
    for tool in tools(sdk) {
        let said = answer(&tool)
            .ok_or_else(|| format!("`{}` not found, which the {sdk} client needs; {}", tool.shown, tool.install))?;
        first.get_or_insert(said);
    }
    Ok(first.unwrap_or_default())
}

fn answer(tool: &Tool) -> Option<String> {
    let said = java::ask(&tool.program, tool.ask).ok()?;
    Some(said.lines().next().unwrap_or_default().trim().to_owned())
}

/// Resolves the path of an interpreter. Version managers install shims that depend on the environment, and the programs
/// run in a clean one.
pub(super) fn interpreter(program: &str, ask: &[&str]) -> PathBuf {
    let said = java::ask(Path::new(program), ask).unwrap_or_default();
    let path = PathBuf::from(said.lines().next().unwrap_or_default().trim());
    if path.is_absolute() && path.is_file() { path } else { PathBuf::from(program) }
}
