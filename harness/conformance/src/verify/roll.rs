//! Finds out who the nodes of a comparison are. Names can be aliases, so a node counts by the address that it has as a member.

use anyhow::{Result, bail};
use futures::future::join_all;
use serde_json::Value;
use tandem_targets::Node;
use tandem_targets::inventory::text;

use super::Options;
use super::item::Topic;
use super::reader::Reader;

/// Most members of a cluster.
const MEMBERS_MAX: usize = 256;

/// Connects to the named nodes of all clusters, and to the other members that these list.
///
/// # Errors
/// When two names mean one node.
pub(super) async fn call(clusters: &[Vec<Node>], options: &Options) -> Result<Vec<Reader>> {
    let (mut all, mut reports) = (Vec::new(), Vec::new());
    for (cluster, nodes) in clusters.iter().enumerate() {
        let connect = |node: Node| Reader::connect(cluster, node, options.shows_contents);
        let mut readers = join_all(nodes.iter().cloned().map(connect)).await;
        let mut own = own_reports(&readers).await;
        if !options.skipped.contains(&Topic::Members) {
            let others = join_all(unnamed(&readers, &own).await?.into_iter().map(connect)).await;
            own.extend(own_reports(&others).await);
            readers.extend(others);
        }
        all.extend(readers);
        reports.extend(own);
    }
    let told = Vec::from_iter(all.iter().zip(&reports).filter(|(_, report)| !report.is_null()));
    for (position, (one, report)) in told.iter().enumerate() {
        // Clusters in networks of their own may use the same addresses.
        let is_same = |(other, other_report): &&(&Reader, &Value)| {
            report["address"] == other_report["address"] && (one.cluster == other.cluster || report == other_report)
        };
        if let Some((other, _)) = told.iter().take(position).find(is_same) {
            bail!(
                "{} and {} are one node, the member {}",
                other.node.address,
                one.node.address,
                text(report, &["address"])
            );
        }
    }
    Ok(all)
}

/// `null` for a node that does not tell. The comparison of its leaders says why.
async fn own_reports(readers: &[Reader]) -> Vec<Value> {
    join_all(readers.iter().map(async |it| it.own_report().await.unwrap_or_default())).await
}

/// The members that a node lists and that are none of the nodes. They are reached like the first node.
async fn unnamed(readers: &[Reader], own: &[Value]) -> Result<Vec<Node>> {
    let lists = join_all(readers.iter().map(Reader::members)).await;
    let mut listed = Vec::from_iter(lists.into_iter().flatten().flat_map(|it| it.values.into_keys()).map(|it| it.name));
    listed.sort_unstable();
    listed.dedup();
    if listed.len() > MEMBERS_MAX {
        bail!("the nodes list more than {MEMBERS_MAX} members");
    }
    let is_named = |member: &String| {
        readers.iter().any(|it| it.node.address == *member) || own.iter().any(|it| it["address"] == member.as_str())
    };
    let like_first = |address: String| {
        let node = Node { address, version: "unknown".to_owned(), ..readers.first()?.node.clone() };
        Some(Node { artifact: node.base_url(), ..node })
    };
    Ok(listed.into_iter().filter(|it| !is_named(it)).filter_map(like_first).collect())
}
