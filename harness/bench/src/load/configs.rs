//! Load on configurations. Publishes alternate between two contents, so that each is a true change.

use anyhow::Result;
use tandem_client::Api;
use tandem_results::experiments::load::DURABLE;
use tandem_targets::NodeKind;

use super::{Calls, LoadPlan};
use crate::{Observation, Session, bulk, configs};

/// Number of configurations. With more of them than connections, two publishes seldom meet at one.
const CONFIGS: usize = 200;

/// Size of a configuration in bytes.
const BYTES: usize = 2048;

/// Publishes the configurations, runs the load on them, and removes them.
pub(super) async fn run(
    session: &Session<'_>,
    name: &'static str,
    plan: LoadPlan,
    kind: Calls,
) -> Result<Vec<Observation>> {
    let ids: Vec<String> = (0..CONFIGS).map(|it| format!("{}-{name}-{it}", session.tag)).collect();
    let [first, second] = ["a", "b"].map(|it| format!("key={}", it.repeat(BYTES - "key=".len())));
    let rows = async {
        configs::place(session, &ids, &second).await?;
        let api = session.api();
        let calls: Result<Vec<_>, _> = match kind {
            Calls::Read => ids.iter().map(|id| api.read(id)).collect(),
            _ => [&first, &second].iter().flat_map(|content| ids.iter().map(|id| api.publish(id, content))).collect(),
        };
        let mut rows = super::run(session, name, plan, calls?.into()).await?;
        if let Some(rate) = rows.last_mut().filter(|_| kind == Calls::Publish) {
            let nodes = session.cluster.nodes.iter().map(|it| (it.kind, it.version.as_str()));
            rate.notes.push(format!("{DURABLE}: {}", durability(nodes)));
        }
        Ok(rows)
    };
    bulk::remove_all(session, |api: &Api, id: &String| api.remove(id), &ids, rows.await).await
}

/// Whether nodes of these kinds and versions sync a publish before they acknowledge it. Clients cannot observe that; it is
/// known from the system calls of each server.
fn durability<'a>(nodes: impl Iterator<Item = (NodeKind, &'a str)>) -> &'static str {
    let exception = |node| match node {
        (NodeKind::Tandem | NodeKind::Nacos, _) => None,
        (NodeKind::Rnacos, "0.8.8") => Some("no, it never syncs its log to disk"),
        (NodeKind::Rnacos | NodeKind::Docker | NodeKind::Url, _) => Some("not known"),
    };
    nodes.filter_map(exception).next().unwrap_or("yes, with embedded storage and default settings")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durability_is_stated_only_for_known_servers() {
        let of = |kind, version| durability([(NodeKind::Tandem, "0.1.0"), (kind, version)].into_iter());
        assert!(of(NodeKind::Nacos, "2.3.2").starts_with("yes"));
        assert!(of(NodeKind::Rnacos, "0.8.8").starts_with("no,"));
        assert_eq!([of(NodeKind::Rnacos, "0.9.0"), of(NodeKind::Url, "2.3.2")], ["not known"; 2]);
    }
}
