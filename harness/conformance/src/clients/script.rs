//! The steps of the script and the format of the programs' reports (`compat/clients/README.md`).

use serde::Deserialize;
use serde_json::Value;
use tandem_results::named;

/// A step of the script.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Step {
    /// Name of the step in the programs' reports.
    pub name: &'static str,
    /// Description for reports.
    pub what: &'static str,
}

const fn step(name: &'static str, what: &'static str) -> Step {
    Step { name, what }
}

/// The steps of a program in order.
pub(crate) const STEPS: [Step; 21] = [
    step("connect", "create a client for each of the two nodes"),
    step("subscribe", "subscribe on one node to a service that does not exist yet"),
    step("register", "register two instances on the other node, with weight, cluster, group and metadata"),
    step("appear", "receive a notification with both instances"),
    step("list", "list all instances on the node subscribed to"),
    step("list-at-writer", "list all instances on the node written to"),
    step("select-cluster", "select the healthy instances of one cluster"),
    step("select-healthy", "select the healthy instances"),
    step("select-one", "select one healthy instance by weight"),
    step("services", "list the services of the group"),
    step("beats", "keep both instances healthy for 20 s by the client's own heartbeats"),
    step("update", "change the weight and metadata of one instance"),
    step("updated", "receive a notification with the new weight and metadata"),
    step("deregister", "deregister one instance"),
    step("gone", "receive a notification that only the other instance is left"),
    step("leave", "unsubscribe, and deregister the other instance"),
    step(
        "large",
        "register an instance with 100 KB of metadata on a node that is not its owner, and list it on every node",
    ),
    step("config-publish", "publish a configuration"),
    step("config-read", "read the configuration on the other node"),
    step("config-listen", "receive a notification with its new content on the other node"),
    step("config-remove", "remove the configuration, and check that the other node no longer serves it"),
];

/// Beginning of the names of steps with configurations.
pub(crate) const CONFIG: &str = "config-";

/// Steps in which the subscriber receives a change.
pub(crate) const CHANGES: [&str; 3] = ["appear", "updated", "gone"];

/// Name of the heartbeat step. The step proves nothing when the server also keeps instances without heartbeats.
pub(crate) const BEATS: &str = "beats";

/// Additional verdict of the harness on UDP pushes.
pub(crate) const PUSH: Step = step("push", "receive at least one change by a UDP push");
/// Additional verdict of the harness on acknowledgements.
pub(crate) const ACKS: Step = step("acks", "acknowledge every push, so that the server counts no unacknowledged push");
/// Additional verdict of the harness on leftover instances.
pub(crate) const NOTHING_LEFT: Step = step("nothing-left", "leave no instance behind on any node");

named! {
    /// How a subscriber received a change.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub(crate) enum Way {
        /// By a UDP push, which arrived first and contained the change.
        Push = "push",
        /// By polling.
        Poll = "poll",
    }
}

/// A program's report of one step.
#[derive(Debug, Clone, PartialEq, Deserialize)]
pub(crate) struct Line {
    /// Name of the step.
    pub step: String,
    /// Whether the step succeeded.
    #[serde(default)]
    pub ok: bool,
    /// Time since the start of the program, in ms.
    #[serde(default)]
    pub at_ms: Option<f64>,
    /// The data that the client returned.
    #[serde(default)]
    pub saw: Value,
    /// Description of a failure.
    #[serde(default)]
    pub detail: String,
    /// How the subscriber received the change, in steps that wait for a change.
    #[serde(default)]
    pub way: Option<Way>,
    /// Time from the call that made the change until the subscriber received it, in ms.
    #[serde(default)]
    pub after_ms: Option<f64>,
    /// Why the client does not support this step.
    #[serde(default)]
    pub skip: Option<String>,
}

/// Parses the reports in the output of a program. Other output is ignored.
pub(crate) fn lines(printed: &str) -> Vec<Line> {
    printed.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}
