//! Finds out who the nodes of a comparison are.
//!
//! An address may be an alias or a load balancer, so a node counts by what it calls itself.
//!
//! | the address responds as | what is compared |
//! |---|---|
//! | different nodes | those nodes, at their own addresses. If they report none, there is no verdict |
//! | one member of a cluster | that node, and the other members that it lists |
//! | one standalone node with another address | that node, but it cannot pass: a sticky balancer would hide the others |

use std::collections::BTreeSet;

use anyhow::{Result, bail, ensure};
use futures::future::join_all;
use tandem_targets::Node;
use tokio::sync::mpsc;

use super::identity::{Identity, Name, Responder, is_same_socket, responder};
use super::item::Topic;
use super::reader::Reader;
use super::{Options, Verification};

/// Most members of a cluster.
const MEMBERS_MAX: usize = 256;

const IF_NO_BALANCER: &str = "or add --no-balancer if the address leads to a single node";

/// The search for the nodes of a comparison.
pub(super) struct Roll<'a> {
    pub(super) options: &'a Options,
    /// Takes what the user should learn at once.
    pub(super) notices: &'a mpsc::Sender<String>,
    pub(super) found: &'a mut Verification,
}

impl Roll<'_> {
    /// Connects to the named nodes of all clusters, and to the other members that these list.
    ///
    /// # Errors
    /// When two names mean one node, or when the nodes behind a load balancer cannot be addressed.
    pub(super) async fn call(&mut self, clusters: &[Vec<Node>]) -> Result<Vec<Reader>> {
        let mut all = Vec::new();
        for (cluster, nodes) in clusters.iter().enumerate() {
            all.extend(self.of_cluster(cluster, nodes).await?);
        }
        for (position, one) in all.iter().enumerate() {
            if let Some(other) = all.iter().take(position).find(|other| is_same_node(one, other)) {
                let member = one.own_address().map(|address| format!(", the member {address}")).unwrap_or_default();
                bail!("{} and {} are the same node{member}", other.node.address, one.node.address);
            }
        }
        Ok(all)
    }

    async fn of_cluster(&mut self, cluster: usize, nodes: &[Node]) -> Result<Vec<Reader>> {
        let Some(first) = nodes.first() else { return Ok(Vec::new()) };
        let mut readers = Vec::new();
        let mut balancers = Vec::new();
        let mut further = BTreeSet::new();
        for (reader, behind) in join_all(nodes.iter().map(|node| self.connect(cluster, node.clone()))).await {
            let Some(addresses) = behind else {
                readers.push(reader);
                continue;
            };
            let balancer = reader.node.address.clone();
            ensure!(addresses.len() > 1, unaddressable(&balancer));
            let list = Vec::from_iter(addresses.iter().map(String::as_str)).join(", ");
            self.found
                .remarks
                .push(format!("{balancer} is a load balancer. The nodes behind it are compared instead: {list}"));
            further.extend(addresses.iter().cloned());
            balancers.push((balancer, addresses));
        }
        self.add_nodes(&mut readers, cluster, first, further).await?;
        if self.wants_members() {
            let listed = readers.iter().flat_map(|reader| reader.listed_members.iter().cloned()).collect();
            self.add_nodes(&mut readers, cluster, first, listed).await?;
            self.check_numbered_members(&readers);
        }
        for (balancer, addresses) in balancers {
            let is_behind = |reader: &&Reader| reader.own_address().is_some_and(|own| addresses.contains(own));
            if !self.wants_members() || readers.iter().filter(is_behind).any(|reader| reader.is_standalone) {
                self.found.not_examined(
                    &balancer,
                    "no member list was read that would include all of these nodes. Specify every node".to_owned(),
                );
            }
        }
        for reader in readers.iter().filter(|reader| reader.lost().is_none() && !self.options.has_no_balancer) {
            self.check_for_sticky_balancer(reader).await;
        }
        let is_alone = readers.len() == 1;
        readers.iter_mut().for_each(|reader| reader.is_apart = reader.is_standalone && !is_alone);
        Ok(readers)
    }

    fn wants_members(&self) -> bool {
        !self.options.skipped.contains(&Topic::Members)
    }

    /// Connects to an address. If different nodes respond there, the second value has the addresses that they report.
    async fn connect(&self, cluster: usize, node: Node) -> (Reader, Option<BTreeSet<String>>) {
        let mut reader = Reader::connect(cluster, node, self.options.shows_contents, self.notices.clone()).await;
        match responder(&reader).await {
            Responder::Several(addresses) => return (reader, Some(addresses)),
            Responder::One(identity) => reader.identity = Some(identity),
            Responder::Unknown => {}
        }
        // The comparison of the members says why a list cannot be read.
        let members = reader.member_list().await.unwrap_or_default();
        reader.listed_members = members.into_iter().map(|member| member.address).collect();
        let lists_only_itself = reader.identity.as_ref().is_some_and(|identity| match &identity.name {
            Name::Address(own) => reader.listed_members == [own.as_str()],
            Name::Number(own) => identity.member_numbers == [*own],
        });
        reader.is_standalone = reader.reports_standalone_mode || lists_only_itself;
        (reader, None)
    }

    /// Adds the nodes with these addresses, unless they are there already. They are reached like the node `model`.
    async fn add_nodes(
        &self,
        readers: &mut Vec<Reader>,
        cluster: usize,
        model: &Node,
        mut addresses: BTreeSet<String>,
    ) -> Result<()> {
        ensure!(addresses.len() <= MEMBERS_MAX, "the nodes list more than {MEMBERS_MAX} members");
        addresses.retain(|address| {
            readers.iter().all(|it| it.node.address != *address && it.own_address() != Some(address))
        });
        let connect = |address: String| {
            let node = Node { address, version: "unknown".to_owned(), ..model.clone() };
            self.connect(cluster, Node { artifact: node.base_url(), ..node })
        };
        for (reader, behind) in join_all(addresses.into_iter().map(connect)).await {
            ensure!(behind.is_none(), unaddressable(&reader.node.address));
            readers.push(reader);
        }
        Ok(())
    }

    /// r-nacos lists its members without their addresses, so the user must name them all.
    fn check_numbered_members(&mut self, readers: &[Reader]) {
        let identities = || readers.iter().filter_map(|reader| reader.identity.as_ref());
        let listed: BTreeSet<u64> = identities().flat_map(|identity| identity.member_numbers.iter().copied()).collect();
        for number in listed.into_iter().filter(|number| identities().all(|it| it.name != Name::Number(*number))) {
            let reason = "r-nacos does not report the addresses of its members. Specify every node".to_owned();
            self.found.unread.insert(format!("the member with the id {number}"), (1, reason));
        }
    }

    /// A balancer that keeps a client at one node looks like that node. Only a member list would reveal the others.
    async fn check_for_sticky_balancer(&mut self, reader: &Reader) {
        let address = &reader.node.address;
        match reader.identity.as_ref().map(Identity::address) {
            None => {
                let reason = format!(
                    "the server does not report which node it is, so a load balancer would go unnoticed. Log in as an \
                     administrator, {IF_NO_BALANCER}"
                );
                self.found.not_examined(address, reason);
            }
            Some(_) if !reader.is_standalone => {}
            Some(None) => {
                let reason = "a standalone r-nacos node does not report its address, so a load balancer would go unnoticed. Specify \
                     every node and add --no-balancer";
                self.found.not_examined(address, reason.to_owned());
            }
            Some(Some(own)) if is_same_socket(address, own).await => {}
            Some(Some(own)) => {
                let reason = format!(
                    "the address leads to the standalone node {own}, and may be a load balancer. Specify every node \
                     by its own address, {IF_NO_BALANCER}"
                );
                self.found.not_examined(address, reason);
            }
        }
    }
}

/// Checks after the comparison that each address still leads to the same node. A sticky balancer may have moved on meanwhile.
pub(super) async fn confirm(readers: &[Reader], found: &mut Verification) {
    let indirect = Vec::from_iter(readers.iter().filter(|it| it.own_address() != Some(&it.node.address)));
    let responders = join_all(indirect.iter().map(|reader| responder(reader))).await;
    for (reader, responder) in indirect.into_iter().zip(responders) {
        let has_changed = match (&reader.identity, responder) {
            (_, Responder::Several(_)) => true,
            (Some(before), Responder::One(now)) => before.name != now.name,
            _ => false,
        };
        if has_changed {
            let reason = "it is a load balancer, and switched to another node during the comparison. Specify every node by its own address";
            found.not_examined(&reader.node.address, reason.to_owned());
        }
    }
}

fn unaddressable(balancer: &str) -> String {
    format!(
        "there is no verdict: different servers respond at {balancer}, so it seems to be a load balancer, and their \
         own addresses are not known. Specify every node by its own address"
    )
}

fn is_same_node(one: &Reader, other: &Reader) -> bool {
    let Some((its, others)) = one.identity.as_ref().zip(other.identity.as_ref()) else { return false };
    if one.cluster == other.cluster && !one.is_standalone && !other.is_standalone {
        return its.name == others.name;
    }
    // Servers in networks of their own may use the same address. Two r-nacos servers may even report all the same.
    its.address().is_some() && its.report == others.report
}
