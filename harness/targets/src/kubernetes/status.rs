//! Reads from the status of a pod whether it runs.

use serde_json::Value;

/// Reasons for a waiting container that more waiting does not cure.
const HOPELESS: [&str; 4] = ["ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull", "CreateContainerConfigError"];

/// The state of a pod whose containers are all meant to keep running.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum State {
    Running,
    /// The pod may still start. The text says what it waits for.
    Pending(String),
    /// A container has ended or cannot start. The text says why.
    Failed(String),
}

impl State {
    pub(super) fn of(pod: &Value) -> Self {
        let status = &pod["status"];
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let why = |it: &Value| format!("{} {}", text(&it["reason"]), text(&it["message"])).trim().to_owned();
        for container in status["containerStatuses"].as_array().into_iter().flatten() {
            let (ended, waiting) = (&container["state"]["terminated"], &container["state"]["waiting"]);
            if ended.is_object() {
                return Self::Failed(format!("exit code {}, {}", ended["exitCode"], why(ended)));
            }
            if HOPELESS.iter().any(|it| waiting["reason"] == *it) {
                return Self::Failed(why(waiting));
            }
        }
        match status["phase"].as_str() {
            Some("Running") => Self::Running,
            Some("Failed" | "Succeeded") => Self::Failed(why(status)),
            _ => {
                let unmet = status["conditions"].as_array().into_iter().flatten().rfind(|it| it["status"] == "False");
                Self::Pending(unmet.map_or_else(|| "pending".to_owned(), why))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pod_that_does_not_run_says_why() {
        let of = |status| State::of(&json!({ "status": status }));
        let with = |phase, state| of(json!({ "phase": phase, "containerStatuses": [{ "state": state }] }));
        assert_eq!(with("Running", json!({ "running": {} })), State::Running);
        let killed = json!({ "terminated": { "exitCode": 137, "reason": "OOMKilled" } });
        assert_eq!(with("Running", killed), State::Failed("exit code 137, OOMKilled".into()));
        let no_image = json!({ "waiting": { "reason": "ImagePullBackOff", "message": "of a:1" } });
        assert_eq!(with("Pending", no_image), State::Failed("ImagePullBackOff of a:1".into()));
        let unbound = json!([{ "status": "False", "reason": "Unschedulable", "message": "unbound claim" }]);
        let pending = of(json!({ "phase": "Pending", "conditions": unbound }));
        assert_eq!(pending, State::Pending("Unschedulable unbound claim".into()));
    }
}
