//! The instances that the load experiments use. They are registered once per target and kept to the end, so that
//! queries and heartbeats meet a registry that is not empty, and no round has to set them up again.

use anyhow::Result;
use tandem_client::Instance;

use super::{Session, bulk};

/// Number of services in the fixture.
pub(crate) const SERVICES: usize = 100;

/// Instances per service.
pub(crate) const INSTANCES_PER_SERVICE: usize = 5;

/// The instances, in an order in which neighbours belong to different services.
#[derive(Debug, Clone)]
pub struct Fixture {
    /// All instances.
    pub instances: Vec<Instance>,
}

impl Fixture {
    /// Registers the fixture and waits until every node shows all of it.
    ///
    /// # Errors
    /// When a registration fails or a node does not show all instances in time.
    pub async fn place(session: &Session<'_>) -> Result<Self> {
        let instances: Vec<_> = (0..SERVICES * INSTANCES_PER_SERVICE)
            .map(|it| session.instance(&format!("{}-fixture-{}", session.tag, it % SERVICES), it))
            .collect();
        bulk::place(session, &instances).await?;
        Ok(Self { instances })
    }

    /// Names of the services.
    pub fn services(&self) -> impl Iterator<Item = &str> {
        self.instances.iter().take(SERVICES).map(|it| it.service.as_str())
    }
}
