//! The connections of the applications, as the official API for operators shows and moves them.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use http::Method;
use serde::Deserialize;
use tandem_client::Call;
use tandem_client::call::Expect;
use tandem_targets::Node;

use super::applications::APPLICATION;
use super::within;

/// A client that is told to move connects at once.
const MOVE_LIMIT: Duration = Duration::from_secs(30);

#[derive(Deserialize)]
#[serde(untagged)]
enum Listed {
    V3 { data: BTreeMap<String, Connection> },
    V2(BTreeMap<String, Connection>),
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Connection {
    meta_info: About,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct About {
    app_name: Option<String>,
}

/// Calls the loader of a node. Every version has the first path, unless it has retired the second version of the API.
async fn loader(node: &Node, name: &str, write: Method, query: &[(&str, &str)]) -> Result<Vec<u8>> {
    let (client, context) = (node.client(), &node.context_path);
    let call =
        |method, base: &str| Call::new(method, context, &format!("{base}/core/loader/{name}"), query, Expect::Any);
    let reply = match client.send(&call(Method::GET, "/v2")?).await {
        Ok(reply) => reply,
        Err(_) => client.send(&call(write, "/v3/admin")?).await?,
    };
    Ok(reply.body.into())
}

/// The ids of the applications' connections at a node.
pub(super) async fn at(node: &Node) -> Result<Vec<String>> {
    let body = loader(node, "current", Method::GET, &[]).await?;
    let (Listed::V3 { data: all } | Listed::V2(all)) =
        serde_json::from_slice(&body).with_context(|| format!("{} does not list its connections", node.address))?;
    Ok(all.into_iter().filter(|(_, it)| it.meta_info.app_name.as_deref() == Some(APPLICATION)).map(|it| it.0).collect())
}

/// Tells the clients of these connections to go to another node, and waits until they are there.
pub(super) async fn send(ids: &[String], from: &Node, to: &Node) -> Result<()> {
    let expected = at(to).await?.len() + ids.len();
    for id in ids {
        loader(from, "reloadClient", Method::POST, &[("connectionId", id), ("redirectAddress", &to.address)]).await?;
    }
    within(MOVE_LIMIT, || async {
        let (left, arrived) = (at(from).await?.iter().filter(|it| ids.contains(it)).count(), at(to).await?.len());
        let (from, to) = (&from.address, &to.address);
        ensure!(
            left == 0 && arrived >= expected,
            "after reloadClient on {from}, {left} connections remain there, and {to} has {arrived} instead of \
             {expected}"
        );
        Ok(())
    })
    .await
}
