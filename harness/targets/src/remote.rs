//! Clusters that run already and are named by their URLs.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use futures::future::join_all;
use http::Uri;
use serde_json::Value;
use tandem_client::text::excerpt;
use tandem_client::{Access, Call, ClientError, Connection, NacosClient};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::access::AccessOptions;
use super::inventory::CALL_LIMIT;
use super::launch::CONTEXT_PATH;
use super::options::LaunchOptions;
use super::spec::{Kind, TargetSpec, grpc_port};
use super::{Cluster, Node, NodeKind};

/// How long a running server may take to accept a connection.
const CONNECT_LIMIT: Duration = Duration::from_secs(5);

/// The paths at which Nacos states its version: up to 2.x, and from 3.0 on.
const STATES: [&str; 2] = ["/v1/console/server/state", "/v3/admin/core/state"];

const CONSOLE_STATE: &str = "/v3/console/server/state";

/// What an HTTP/2 client sends first: the connection preface and an empty SETTINGS frame (RFC 9113, section 3.4).
const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

/// The type of the frame with which an HTTP/2 server begins.
const HTTP2_SETTINGS: u8 = 4;

/// Connects to a running cluster, logs in, and waits until it is usable.
pub(super) async fn join(spec: &TargetSpec, urls: &[String], options: &LaunchOptions) -> Result<Cluster> {
    let mut cluster = Cluster::of_running(&spec.to_string(), reach(urls, &options.access).await?)?;
    cluster.wait_ready(options.ready_timeout, options.progress.as_ref()).await?;
    Ok(cluster)
}

/// Connects to the nodes and logs in. The nodes need not be usable.
///
/// # Errors
/// When a node cannot be reached, has a certificate that is not trusted, or refuses the credentials.
pub async fn reach(urls: &[String], options: &AccessOptions) -> Result<Vec<Node>> {
    let mut nodes = nodes(urls, options)?;
    for node in &mut nodes {
        greet(node).await?;
    }
    Ok(nodes)
}

/// As [`reach`], for one node. Returns the state that it tells, and notes its version.
pub(crate) async fn greet(node: &mut Node) -> Result<Value> {
    // gRPC is tried by the requests that need it.
    let mut connection = Connection::to(&node.address, &node.access, 0)?;
    match timeout(CONNECT_LIMIT, connection.open_http()).await {
        Ok(Ok(())) => {}
        Ok(Err(error @ ClientError::Untrusted { .. })) => return Err(error.into()),
        Ok(Err(ClientError::Connect { reason, .. })) => bail!("cannot connect to {}: {reason}", node.address),
        _ => bail!("cannot connect to {} within {} s", node.address, CONNECT_LIMIT.as_secs()),
    }
    // A server that handles one connection at a time would wait for a request on this one.
    drop(connection);
    let state = state(node).await;
    let has_timed_out =
        state.as_ref().is_err_and(|error| matches!(error.downcast_ref(), Some(ClientError::Timeout { .. })));
    if !has_timed_out && !state.as_ref().is_ok_and(Value::is_object) && is_console(node).await {
        bail!("{} is the console port of Nacos 3; specify the main port, usually 8848", node.address);
    }
    if let Some((parent, page)) = node.context_path.rsplit_once('/')
        && page.ends_with(".html")
    {
        bail!(
            "the context path {} is wrong, because {page} is a page of the console; use {}{parent}",
            node.context_path,
            node.base_url().trim_end_matches(&node.context_path)
        );
    }
    let state = state?;
    state["version"].as_str().into_iter().for_each(|version| node.version = excerpt(version));
    Ok(state)
}

/// The state of a node, or `null` if it tells none with a version.
async fn state(node: &Node) -> Result<Value> {
    let client = node.client();
    for path in STATES {
        let state = match client
            .send_within(&Call::get(&node.context_path, path, &[])?.with_any_status(), CALL_LIMIT)
            .await
        {
            Ok(reply) => reply.json().unwrap_or_default(),
            Err(error @ (ClientError::Denied { .. } | ClientError::Timeout { .. })) => return Err(error.into()),
            Err(ClientError::Broken { .. }) if speaks_http2(&node.address).await => bail!(
                "{} accepts only HTTP/2, so this may be the gRPC port; specify the HTTP port, which is usually 1000 \
                     lower (8848 instead of 9848)",
                node.address
            ),
            Err(_) => break,
        };
        if let Some(state) = [&state, &state["data"]].into_iter().find(|it| it["version"].is_string()) {
            return Ok(state.clone());
        }
    }
    Ok(Value::Null)
}

/// Whether the server at `address` responds to the preface of HTTP/2 without TLS, as a gRPC server does.
async fn speaks_http2(address: &str) -> bool {
    let first_frame_type = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(HTTP2_PREFACE).await?;
        // A frame begins with three bytes of length and one byte of type.
        let mut frame_start = [0; 4];
        stream.read_exact(&mut frame_start).await?;
        let [.., frame_type] = frame_start;
        std::io::Result::Ok(frame_type)
    };
    matches!(timeout(CONNECT_LIMIT, first_frame_type).await, Ok(Ok(HTTP2_SETTINGS)))
}

/// Whether the address is that of the console of Nacos 3, which has no API for clients.
async fn is_console(node: &Node) -> bool {
    let client = NacosClient::with(&node.address, Arc::new(node.access.anonymous()));
    for context in ["", &node.context_path] {
        let Ok(call) = Call::get(context, CONSOLE_STATE, &[]) else { continue };
        if client.send(&call).await.is_ok_and(|reply| reply.json().is_some_and(|it| it["version"].is_string())) {
            return true;
        }
    }
    false
}

/// Whether today's official client would speak gRPC to every node of a target. Running nodes are asked. Containers and
/// former commits count as nodes without gRPC, because only their start would tell. So does r-nacos, whose gRPC port the
/// harness puts where members have theirs.
pub async fn serves_grpc(spec: &TargetSpec, options: &LaunchOptions) -> bool {
    if let Some(urls) = spec.urls() {
        let Ok(nodes) = nodes(urls, &options.access) else { return false };
        let connected = join_all(nodes.iter().map(|it| Connection::with_stream(&it.address, &it.access, None))).await;
        return connected.iter().all(Result::is_ok);
    }
    spec.node_kinds().all(|kind| match kind {
        Kind::Tandem | Kind::Rnacos(_) => true,
        Kind::Nacos(_) => !kind.is_nacos_1(),
        Kind::Former(_) | Kind::Docker(_) | Kind::Url(_) => false,
    })
}

/// The nodes at these URLs, which share one access.
pub fn nodes(urls: &[String], options: &AccessOptions) -> Result<Vec<Node>> {
    let uris = urls.iter().map(|url| url.parse().with_context(|| format!("{url:?} is not a valid URL")));
    let uris: Vec<Uri> = uris.collect::<Result<_>>()?;
    let first = uris.first().context("a running cluster needs a URL")?;
    let is_alike = |it: &Uri| it.scheme() == first.scheme() && context_path(it) == context_path(first);
    ensure!(uris.iter().all(is_alike), "the URLs of one cluster must have the same scheme and context path");
    let hosts: Vec<&str> = uris.iter().filter_map(Uri::authority).map(|it| it.as_str()).collect();
    let access = options.of_running(context_path(first), &hosts, first.scheme_str() == Some("https"));
    let grpc_ports = uris.iter().filter_map(|uri| Some((address(uri)?, grpc_port(uri)?))).collect();
    let access = Arc::new(access.with_grpc_ports(grpc_ports));
    urls.iter().zip(&uris).map(|(url, uri)| node(url, uri, &access)).collect()
}

fn address(uri: &Uri) -> Option<String> {
    let usual_port = if uri.scheme_str() == Some("https") { 443 } else { 80 };
    Some(format!("{}:{}", uri.host()?, uri.port_u16().unwrap_or(usual_port)))
}

fn node(url: &str, uri: &Uri, access: &Arc<Access>) -> Result<Node> {
    Ok(Node {
        kind: NodeKind::Url,
        version: "unknown".to_owned(),
        launch: "already running".to_owned(),
        artifact: url.to_owned(),
        storage: String::new(),
        settings: None,
        is_former: false,
        address: address(uri).with_context(|| format!("{url:?} has no host"))?,
        context_path: access.api().context.clone(),
        access: access.clone(),
        pid: None,
        logs: None,
    })
}

fn context_path(uri: &Uri) -> &str {
    Some(uri.path().trim_end_matches('/')).filter(|it| !it.is_empty()).unwrap_or(CONTEXT_PATH)
}

/// A node at a plain URL, without credentials.
///
/// # Errors
/// When it is no URL.
pub fn remote_node(url: &str) -> Result<Node> {
    nodes(&[url.to_owned()], &AccessOptions::default())?.pop().context("no node")
}
