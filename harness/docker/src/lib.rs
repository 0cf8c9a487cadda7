//! Containers of a Docker engine, as the harness needs them: images, one container, and a search by label.
//!
//! This is a separate crate to save compile time. The code of an `async fn` is generated in the crate that awaits it,
//! and the engine's client has thousands of generated types. Every function here returns a boxed future and exposes no
//! type of the client, so the harness does not compile them.

mod container;
mod image;

use std::collections::HashMap;
use std::time::Duration;

use anyhow::{Context, bail};
use futures::FutureExt;
use futures::future::BoxFuture;
use testcontainers::bollard::Docker;
use testcontainers::bollard::query_parameters::{ListContainersOptionsBuilder, RemoveContainerOptionsBuilder};
use testcontainers::core::client::docker_client_instance;

pub use container::{Container, Request};
pub use image::{Image, split_tag};

/// The result of the calls of this crate.
pub type Answer<'a, T> = BoxFuture<'a, anyhow::Result<T>>;

/// An engine that does not answer a ping within this time is not there.
const PING_TIMEOUT: Duration = Duration::from_secs(3);

/// A Docker engine that answered.
#[derive(Debug, Clone)]
pub struct Engine(Docker);

impl Engine {
    /// The engine of this machine.
    ///
    /// # Errors
    /// When none answers, with what to do about it.
    #[must_use]
    pub fn connect() -> Answer<'static, Self> {
        async {
            let sentence =
                "no Docker engine responds on this machine; start an engine, or use nacos@1.4.1 with a JDK and Maven";
            let engine = docker_client_instance().await.context(sentence)?;
            match tokio::time::timeout(PING_TIMEOUT, engine.ping()).await {
                Ok(Ok(_)) => Ok(Self(engine)),
                Ok(Err(error)) => Err(error).context(sentence),
                Err(_) => bail!(sentence),
            }
        }
        .boxed()
    }

    /// Version of the engine.
    ///
    /// # Errors
    /// When it does not answer in time.
    #[must_use]
    pub fn version(&self) -> Answer<'_, String> {
        async {
            let version = tokio::time::timeout(PING_TIMEOUT, self.0.version()).await??;
            Ok(version.version.unwrap_or_else(|| "of unknown version".to_owned()))
        }
        .boxed()
    }

    /// Ids of the containers, running or not, that carry every one of these labels (`name` or `name=value`), each with
    /// the value of the first label.
    ///
    /// # Errors
    /// When the engine does not say.
    #[must_use]
    pub fn labelled<'a>(&'a self, labels: &'a [&'a str]) -> Answer<'a, Vec<(String, String)>> {
        async move {
            let filters = HashMap::from([("label", labels.to_vec())]);
            let listing = ListContainersOptionsBuilder::default().all(true).filters(&filters).build();
            let containers = self.0.list_containers(Some(listing)).await.context("cannot list the containers")?;
            let name = labels.first().map_or("", |label| label.split('=').next().unwrap_or_default());
            let found = containers.into_iter().filter_map(|it| Some((it.id?, it.labels?.remove(name)?)));
            Ok(found.collect())
        }
        .boxed()
    }

    /// Removes a container and its volumes, running or not.
    ///
    /// # Errors
    /// When the engine refuses.
    #[must_use]
    pub fn remove<'a>(&'a self, id: &'a str) -> Answer<'a, ()> {
        async move {
            let force = RemoveContainerOptionsBuilder::default().force(true).v(true).build();
            self.0.remove_container(id, Some(force)).await.context("cannot remove a container")
        }
        .boxed()
    }
}
