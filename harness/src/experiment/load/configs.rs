//! Load on configurations. Publishes alternate between two contents, so that each is a true change.

use anyhow::Result;

use super::{Calls, LoadPlan};
use crate::client::Api;
use crate::experiment::{Observation, Session, bulk, configs};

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
        super::run(session, name, plan, calls?.into()).await
    };
    bulk::remove_all(session, |api: &Api, id: &String| api.remove(id), &ids, rows.await).await
}
