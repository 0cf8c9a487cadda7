//! Configurations of a cluster.
//!
//! - [`notify`]: how soon a change reaches listeners at every node
//! - [`converge`]: whether all nodes serve the same after writes from everywhere at once
//! - [`held`]: the cost of waiting listeners

pub mod converge;
pub mod held;
pub mod notify;

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use tandem_client::{Api, NacosClient};
use tokio::time::{Instant, sleep};

use super::{Session, bulk};

/// Time in which a change must reach every node.
const LIMIT: Duration = Duration::from_secs(20);

/// Publishes configurations with one content, and waits until every node serves them.
pub(super) async fn place(session: &Session<'_>, ids: &[String], content: &str) -> Result<()> {
    let done = bulk::send_for(session, |api: &Api, id: &String| api.publish(id, content), ids).await?;
    ensure!(done.failed == 0, "{} of {} publishes failed: {}", done.failed, ids.len(), done.first_error());
    for client in session.clients {
        for id in ids.iter().take_while(|_| !session.stop.is_cancelled()) {
            until_served(client, id, content).await?;
        }
    }
    Ok(())
}

async fn publish(client: &NacosClient, data_id: &str, content: &str) -> Result<()> {
    client.send_within(&client.api().publish(data_id, content)?, LIMIT).await?;
    Ok(())
}

/// Waits until a node serves a content.
async fn until_served(client: &NacosClient, data_id: &str, content: &str) -> Result<()> {
    until(data_id, async || Ok(client.config(data_id).await?.as_deref() == Some(content))).await
}

/// Repeats a check until it holds. Failed reads are repeated too, unless they are forbidden: a new configuration is
/// missing for a moment.
async fn until(what: &str, mut holds: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
    use tandem_client::ClientError::Refused;
    let begun = Instant::now();
    loop {
        match holds().await {
            Ok(true) => return Ok(()),
            Err(error)
                if begun.elapsed() > LIMIT || matches!(error.downcast_ref(), Some(Refused { status: 403, .. })) =>
            {
                return Err(error);
            }
            _ if begun.elapsed() > LIMIT => bail!("the nodes still disagree about {what} after {} s", LIMIT.as_secs()),
            _ => sleep(Duration::from_millis(20)).await,
        }
    }
}
