//! Finds out before the start whether the node is a member of a Nacos 2.x or 3.x cluster ([`tandem_nacos2`]).

use std::collections::BTreeMap;

use tandem_cluster::lookup;
use tandem_common::settings::sources::Sources;
use tandem_nacos2::survey::Cluster;

/// The variable of `tandem.cluster.nacos`.
const VARIABLE: &str = "TANDEM_CLUSTER_NACOS";

/// Asks the listed members whether theirs is such a cluster. If so, its version is added to the variables: it decides
/// defaults, also those of authentication, so the settings must be read again.
///
/// # Errors
/// If the settings or the home cannot be read.
pub async fn find(sources: &Sources, environment: &mut BTreeMap<String, String>) -> anyhow::Result<Option<Cluster>> {
    let (mut settings, stated) = (sources.settings()?, sources.compat()?.member_of());
    lookup::take_listed_name(&mut settings);
    // The node reports a list that it cannot read.
    let listed = lookup::listed(&settings).unwrap_or_default();
    let cluster = Cluster::find(&settings, stated, &listed).await?;
    if let Some(version) = cluster.as_ref().map(|it| it.version).filter(|it| stated.is_none() && it.is_joinable()) {
        environment.insert(VARIABLE.to_owned(), version.to_string());
    }
    Ok(cluster)
}
