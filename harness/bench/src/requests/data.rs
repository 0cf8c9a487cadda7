//! The services and configurations that the requests are about. Each belongs to a unit, which searches ask for.

use anyhow::{Result, ensure};
use tandem_client::{Api, Call, Instance};

use crate::{Session, bulk, configs};

/// Number of units. Searches for one after the other are more than a server can be expected to remember.
pub(super) const UNITS: usize = 200;

/// The instances of the first services. Every other service has one.
pub(super) const LIST_SIZES: [usize; 2] = [10, 1000];

/// Sizes of contents in bytes, with their names.
pub(super) const SMALL: (usize, &str) = (2_000, "2 kB");
pub(super) const LARGE: (usize, &str) = (100_000, "100 kB");

/// Number of the configurations of each size that are read and published. With more of them than connections, two
/// publishes seldom meet at one.
pub(super) const USED_CONFIGS: usize = 100;

/// What the cluster holds.
#[derive(Default)]
pub(super) struct Data {
    /// The instances of each service.
    pub(super) services: Vec<Vec<Instance>>,
    pub(super) data_ids: Vec<String>,
}

impl Data {
    /// Adds services and configurations, until there are so many of each.
    pub(super) async fn grow(&mut self, session: &Session<'_>, entries: usize) -> Result<()> {
        session
            .progress
            .status(&format!("creating {entries} services and configurations on {}", session.cluster.target));
        let (known, mut addresses) = (self.services.len(), self.services.iter().map(Vec::len).sum::<usize>()..);
        for number in known..entries {
            let name = format!("app{number:06}-{}", unit(number % UNITS));
            let addresses = addresses.by_ref().take(LIST_SIZES.get(number).copied().unwrap_or(1));
            self.services.push(addresses.map(|address| session.instance(&name, address)).collect());
            self.data_ids.push(format!("{name}.yaml"));
        }
        bulk::place(session, &self.services[known..].concat()).await?;
        configs::place(session, &self.data_ids[known..], &content(SMALL.0, 0)).await
    }

    pub(super) fn service_names(&self) -> impl Iterator<Item = &String> + Clone {
        self.services.iter().filter_map(|instances| Some(&instances.first()?.service))
    }

    /// One instance of each of many services.
    pub(super) fn used_instances(&self) -> impl Iterator<Item = &Instance> + Clone {
        self.services.iter().skip(LIST_SIZES.len()).take(1000).flatten()
    }

    /// A further instance of each of these services, for clients over HTTP: a connection holds the other one.
    pub(super) fn beating_instances(&self) -> Vec<Instance> {
        self.used_instances().map(|instance| Instance { port: instance.port + 1000, ..instance.clone() }).collect()
    }

    pub(super) async fn place_beating(&self, session: &Session<'_>) -> Result<()> {
        let register = |api: &Api, instance: &Instance| api.scoped(Call::register(&api.context, instance, 1)?);
        let done = bulk::send_for(session, register, &self.beating_instances()).await?;
        ensure!(done.failed == 0, "{} registrations failed: {}", done.failed, done.first_error());
        Ok(())
    }

    pub(super) fn used_ids(&self) -> Vec<String> {
        self.data_ids.iter().take(USED_CONFIGS).cloned().collect()
    }

    /// The number of entries, as names of requests have it.
    pub(super) fn among(&self) -> String {
        format!("among {}", self.services.len())
    }
}

pub(super) fn unit(number: usize) -> String {
    format!("unit{number:03}")
}

pub(super) fn large_ids() -> Vec<String> {
    (0..USED_CONFIGS).map(|number| format!("large{number}.yaml")).collect()
}

pub(super) async fn place_large(session: &Session<'_>) -> Result<()> {
    configs::place(session, &large_ids(), &content(LARGE.0, 0)).await
}

/// A version of a content of about this size. It has line breaks and quotes, which every interface must escape.
pub(super) fn content(bytes: usize, version: usize) -> String {
    let line = |number: usize| format!("setting{number:05}: \"the value of version {version}\"");
    let lines = (0..bytes / (line(0).len() + 1)).map(line);
    Vec::from_iter(lines).join("\n")
}
