//! Runs `kubectl` for one namespace of one context.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;
use tokio::time::timeout;

use crate::procfs::RUN_VARIABLE;

/// Time limit of a command. The removal of a namespace takes longest.
const COMMAND_LIMIT: Duration = Duration::from_secs(120);

/// The place at which commands act.
#[derive(Debug, Clone)]
pub(super) struct Kubectl {
    pub(super) context: String,
    pub(super) namespace: String,
    /// Id of the run, by which the guard finds commands that outlive the harness.
    pub(super) run: String,
}

impl Kubectl {
    /// A command that ends when it is dropped. Its own process group keeps Ctrl-C from ending it halfway.
    pub(super) fn command(&self, args: &[&str]) -> Result<Command> {
        // kubectl takes an empty name for the current context.
        ensure!(!self.context.is_empty(), "the name of the Kubernetes context is empty");
        let mut command = Command::new("kubectl");
        command.arg(format!("--context={}", self.context)).arg(format!("--namespace={}", self.namespace)).args(args);
        command.env(RUN_VARIABLE, &self.run).process_group(0).kill_on_drop(true);
        Ok(command)
    }

    /// Runs a command and returns its output.
    pub(super) async fn run(&self, args: &[&str]) -> Result<String> {
        self.run_with(args, "").await
    }

    /// Runs a command that prints JSON.
    pub(super) async fn json(&self, args: &[&str]) -> Result<Value> {
        let text = self.run(&[args, &["--output=json"]].concat()).await?;
        serde_json::from_str(&text).context("kubectl printed no JSON")
    }

    /// Creates objects, and returns their list as the API server completed them.
    pub(super) async fn create(&self, objects: &[Value]) -> Result<Vec<Value>> {
        let list = json!({ "apiVersion": "v1", "kind": "List", "items": objects });
        let text = self.run_with(&["create", "--filename=-", "--output=json"], &list.to_string()).await?;
        let created = serde_json::Deserializer::from_str(&text).into_iter().collect::<Result<_, _>>();
        created.context("kubectl printed no JSON")
    }

    async fn run_with(&self, args: &[&str], input: &str) -> Result<String> {
        let verb = args.first().copied().unwrap_or_default();
        let mut command = self.command(args)?;
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut child = child.context("cannot start kubectl, which the Kubernetes runtime needs in PATH")?;
        let stdin = child.stdin.take();
        let write = async move {
            if let Some(mut stdin) = stdin {
                // A command that does not read its input says why in its output.
                let _ = stdin.write_all(input.as_bytes()).await;
            }
        };
        let done = timeout(COMMAND_LIMIT, async { tokio::join!(write, child.wait_with_output()).1 }).await;
        let done =
            done.ok().with_context(|| format!("kubectl {verb} took more than {} s", COMMAND_LIMIT.as_secs()))??;
        let said = String::from_utf8_lossy(&done.stderr);
        let why = said.trim().lines().last().map_or_else(|| done.status.to_string(), str::to_owned);
        ensure!(done.status.success(), "kubectl {verb} failed in the context {:?}: {why}", self.context);
        Ok(String::from_utf8_lossy(&done.stdout).into_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_command_uses_the_current_context() {
        let at = |context: &str| Kubectl { context: context.to_owned(), namespace: "n".to_owned(), run: String::new() };
        let command = at("test").command(&["get", "pods"]).unwrap();
        assert!(command.as_std().get_args().eq(["--context=test", "--namespace=n", "get", "pods"]));
        assert!(at("").command(&["get", "pods"]).is_err());
    }
}
