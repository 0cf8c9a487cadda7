//! A listener of a configuration, like that of an official client: it reads only when the node tells of a change.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::{HEALTH_PERIOD, RESET};
use crate::grpc::{Message, Stream};
use crate::{Call, ClientError, Connection, Exchange, NacosClient, Protocol, Reply, text};

/// Time limit of a request: longer than a server holds a long poll.
const CALL_LIMIT: Duration = Duration::from_secs(40);

/// Pause before a request is repeated.
const PAUSE: Duration = Duration::from_millis(50);

/// A listener at one node.
pub struct Listener {
    node: Arc<NacosClient>,
    /// Its own connection, if it speaks gRPC.
    grpc: Option<(Connection, Stream)>,
    /// The data ids of configurations that do not exist, to which it listens too.
    pub absent_configs: Vec<String>,
}

/// How a node has told of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Notice {
    /// In the response to the request that listens.
    Answered,
    /// In a message of so many bytes. A node may repeat one.
    Pushed(usize),
}

impl Listener {
    /// Connects, if the node's clients speak gRPC.
    pub fn open(node: Arc<NacosClient>) -> Exchange<'static, Self> {
        Box::pin(async move {
            let grpc = if node.api().protocol == Protocol::Grpc { Some(node.connect().await?) } else { None };
            Ok(Self { node, grpc, absent_configs: Vec::new() })
        })
    }

    /// The content of a configuration; `None` if the node has no such configuration.
    pub fn read<'a>(&'a mut self, data_id: &'a str) -> Exchange<'a, Option<String>> {
        Box::pin(async move {
            let call = self.node.api().read(data_id)?;
            loop {
                match self.send(&call).await {
                    Ok(reply) => return Ok(Some(self.node.api().content(&reply.body).unwrap_or_default())),
                    Err(ClientError::Refused { status: 404, .. }) => return Ok(None),
                    // Official nodes refuse a read while they write their copy. Clients repeat it.
                    Err(ClientError::Refused { status, .. }) if status != 403 => sleep(PAUSE).await,
                    Err(error) => return Err(error),
                }
            }
        })
    }

    /// Waits until the node tells that a configuration no longer has this content.
    pub fn changed<'a>(&'a mut self, data_id: &'a str, known: Option<&'a str>) -> Exchange<'a, Notice> {
        Box::pin(async move {
            let md5 = known.map(|content| text::md5(content.as_bytes())).unwrap_or_default();
            let mut configs = vec![(data_id, md5.as_str())];
            configs.extend(self.absent_configs.iter().map(|absent| (absent.as_str(), "")));
            let call = self.node.api().listen_to_all(&configs)?;
            while !names(&self.send(&call).await?.body, data_id) {
                if let Some((connection, stream)) = &mut self.grpc {
                    return pushed(connection, stream, data_id).await?.ok_or_else(|| ClientError::Broken {
                        address: self.node.address().to_owned(),
                        target: "a listener".to_owned(),
                        reason: "the node ended the listener's connection".to_owned(),
                    });
                }
                sleep(PAUSE).await;
            }
            Ok(Notice::Answered)
        })
    }

    async fn send(&mut self, call: &Call) -> Result<Reply, ClientError> {
        match &mut self.grpc {
            Some((connection, _)) => connection.send(call, CALL_LIMIT).await,
            None => self.node.send_within(call, CALL_LIMIT).await,
        }
    }
}

/// Waits for a message about a configuration, and checks the idle connection. `None` when the node ends it.
async fn pushed(
    connection: &mut Connection,
    stream: &mut Stream,
    data_id: &str,
) -> Result<Option<Notice>, ClientError> {
    loop {
        match timeout(HEALTH_PERIOD, stream.next()).await {
            Ok(Some(message)) if names(&message.json, data_id) => return Ok(Some(Notice::Pushed(message.json.len()))),
            Ok(Some(message)) if message.kind != RESET => {}
            Ok(_) => return Ok(None),
            Err(_) => drop(connection.send(&Call::grpc(Message::new("HealthCheckRequest", "{}")), CALL_LIMIT).await?),
        }
    }
}

fn names(body: &[u8], data_id: &str) -> bool {
    memchr::memmem::find(body, data_id.as_bytes()).is_some()
}
