//! A standalone node with its gRPC port and a home in the temporary folder.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use serde_json::json;
use tandem_client::grpc::{GrpcClient, Message, PORT_OFFSET, Stream};
use tandem_grpc as grpc;
use tandem_node::Node;
use tandem_settings::Settings;
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};

const START_MAX: Duration = Duration::from_secs(30);

/// A node whose tasks run only during `block_on` of its runtime.
#[derive(Debug)]
pub struct Standalone {
    /// The node.
    pub node: Arc<Node>,
    /// The single-threaded runtime of the node and its clients.
    pub runtime: Runtime,
    _home: TempDir,
}

impl Standalone {
    /// Starts a node, and waits until it serves configurations.
    ///
    /// # Errors
    /// If it does not start.
    pub fn start() -> Result<Self> {
        let (runtime, home) = (Builder::new_current_thread().enable_all().build()?, tempfile::tempdir()?);
        let start = async {
            let listener = TcpListener::bind("127.0.0.1:0").await?;
            let node = Node::new(Settings::loopback(home.path(), listener.local_addr()?.port() - PORT_OFFSET));
            tokio::spawn(grpc::server::serve(listener, None, Arc::clone(&node), std::future::pending()));
            node.start().await?;
            while !node.is_ready() || node.configs.get().is_none() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            anyhow::Ok(node)
        };
        let node = runtime.block_on(async { tokio::time::timeout(START_MAX, start).await });
        Ok(Standalone { node: node.context("the node does not become ready")??, runtime, _home: home })
    }

    /// Connects a client that acknowledges its pushes.
    ///
    /// # Errors
    /// If the node refuses it.
    pub fn connect(&self) -> Result<(GrpcClient, Stream)> {
        Ok(self.runtime.block_on(GrpcClient::connect(&self.node.settings.address(), true))?)
    }
}

impl Drop for Standalone {
    fn drop(&mut self) {
        self.runtime.block_on(self.node.stop());
    }
}

/// 2 KB of properties.
pub fn content(version: u64) -> String {
    format!("{}version={version}\n", "spring.datasource.hikari.pool-size=20\n".repeat(54))
}

/// Publishes a version of the configuration with this number.
pub fn publication(number: u64, version: u64) -> Message {
    let request = json!({"dataId": number.to_string(), "group": "G", "content": content(version)});
    Message::new("ConfigPublishRequest", request.to_string())
}
