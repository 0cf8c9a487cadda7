//! Finds out before the start whether the node is a member of a Nacos 2.x or 3.x cluster ([`tandem_nacos2`]).

use std::collections::BTreeMap;
use std::sync::Arc;

use tandem_cluster::lookup;
use tandem_common::compat::{KEY, MEMBER_KEY};
use tandem_common::settings::Settings;
use tandem_common::settings::flags::Flags;
use tandem_nacos2::finish::{CarriedClients, Progress};
use tandem_nacos2::survey::Cluster;

use super::Node;

/// The variable of `tandem.cluster.nacos`.
const VARIABLE: &str = "TANDEM_CLUSTER_NACOS";

/// Asks the listed members whether theirs is such a cluster. If so, its version is added to the variables: it decides
/// defaults, also those of authentication, so the settings must be read again.
///
/// # Errors
/// If the home cannot be read.
pub async fn find(settings: &Settings, environment: &mut BTreeMap<String, String>) -> anyhow::Result<Option<Cluster>> {
    let mut settings = settings.clone();
    let stated = settings.compat.member_of();
    if Progress::former_version(&settings.home).is_some() {
        return Ok(None);
    }
    lookup::take_listed_name(&mut settings);
    // The node reports a list that it cannot read.
    let listed = lookup::listed(&settings).unwrap_or_default();
    let cluster = Cluster::find(&settings, stated, &listed).await?;
    if let Some(version) = cluster.as_ref().map(|it| it.version).filter(|it| stated.is_none() && it.is_joinable()) {
        environment.insert(VARIABLE.to_owned(), version.to_string());
    }
    Ok(cluster)
}

/// Adds the flags with which a node goes on after `tandem-server finish`, and returns what the operator should change.
pub fn after_finish(settings: &Settings, flags: &mut Flags) -> Option<String> {
    let compat = &settings.compat;
    let version = Progress::former_version(&settings.home)
        .filter(|_| compat.member_of().is_some() || compat.stated().is_none())?;
    let version = compat.stated().unwrap_or(version);
    flags.define.extend([format!("{MEMBER_KEY}="), format!("{KEY}={version}")]);
    let ignored =
        if compat.member_of().is_some() { format!("{MEMBER_KEY} is ignored, so remove it. ") } else { String::new() };
    Some(format!(
        "this cluster has finished. {ignored}Set {KEY}={version} at all members, which a node without data needs"
    ))
}

impl Node {
    /// Lists the instances that the cluster had before it finished. Call it before the ports open. Blocks.
    pub fn carry_clients(&self) {
        let carried = CarriedClients::load(&self.settings.home, &self.registry, self.distro.shared_clients());
        // Only the first member has carried any. The others may ask for them long before it has started.
        if !self.registry.is_empty() {
            self.distro.note_all_lists();
        }
        let status = Arc::clone(&self.status);
        self.tasks.spawn("clients of the former cluster", async move {
            status.wait_up().await;
            carried.expire().await;
        });
    }
}
