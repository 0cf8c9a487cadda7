//! Nodes and load workers as pods of a Kubernetes cluster, managed with `kubectl`.
//!
//! Each target gets a namespace of its own, which is removed with it. Every command names the context that the user
//! chose, so the current context is never used.
//!
//! - `kubectl`: runs the program; `namespace`: creates, probes and removes the namespace
//! - `manifest`: the objects; `status`: reads the state of a pod; `route`: whether a service leads to it
//! - `pod`: the runtime of a node; `job`: the workers of a load

mod job;
mod kubectl;
mod manifest;
mod namespace;
mod pod;
mod route;
mod status;

use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use tandem_docker::split_tag;

use super::NodeKind;
use super::docker::{Contents, official_tag};
use super::reference::FIRST_VERSION;
use super::spec::Kind;

pub use job::{Job, WORKER_SUBCOMMAND};
pub(crate) use namespace::{Namespace, remove_namespace};
pub(super) use pod::Pod;
pub(super) use route::is_routed;

/// Repository of the official image of Nacos.
pub const NACOS_IMAGE: &str = "nacos/nacos-server";

/// The usual image of the container that signals the server in each pod.
pub const BUSYBOX_IMAGE: &str = "busybox:1.37";

/// Most workers of a load. The harness keeps one `kubectl attach` running for each.
pub const WORKERS_MAX: usize = 64;

/// Pause between two looks at pods.
const POLL: Duration = Duration::from_millis(300);

/// The Kubernetes cluster of a run, and the images to use there.
#[derive(Debug, Clone)]
pub struct Kubernetes {
    /// Name of a context in the user's kubeconfig; never empty.
    pub context: String,
    /// Image of `tandem` nodes.
    pub tandem_image: Option<String>,
    /// Repository of `nacos` nodes; their version gives the tag.
    pub nacos_image: String,
    /// An image with `busybox`.
    pub busybox_image: String,
    /// The pods that send scheduled load; `None` if the harness sends it.
    pub workers: Option<Workers>,
}

/// The pods that send a load.
#[derive(Debug, Clone)]
pub struct Workers {
    /// How many, from 1 to `WORKERS_MAX`.
    pub count: usize,
    /// An image with `tandem` of this version in its `PATH`.
    pub image: String,
}

impl Kubernetes {
    /// The image for a kind of node, and the server in it.
    pub(super) fn image_of(&self, kind: &Kind) -> Result<(String, Contents)> {
        let (image, kind, version) = match kind {
            Kind::Tandem => {
                let image = self.tandem_image.clone().context("tandem on Kubernetes needs --tandem-image")?;
                let tag = split_tag(image.split('@').next().unwrap_or_default()).1.to_owned();
                (image, NodeKind::Tandem, tag)
            }
            Kind::Nacos(version) => {
                let version = version.as_deref().unwrap_or(FIRST_VERSION);
                (format!("{}:{}", self.nacos_image, official_tag(version)), NodeKind::Nacos, version.to_owned())
            }
            Kind::Docker(image) => (image.clone(), NodeKind::Docker, "unknown".to_owned()),
            Kind::Former(_) | Kind::Rnacos(_) | Kind::Url(_) => {
                bail!("there is no Kubernetes image for {kind}; use tandem, nacos[@VERSION] or docker:IMAGE")
            }
        };
        Ok((image.clone(), Contents { kind, version, launch: "pod on Kubernetes", artifact: image }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_product_has_its_image_or_a_reason() {
        let kubernetes = Kubernetes {
            context: "test".to_owned(),
            tandem_image: None,
            nacos_image: NACOS_IMAGE.to_owned(),
            busybox_image: BUSYBOX_IMAGE.to_owned(),
            workers: None,
        };
        let image =
            |kind: &str| kubernetes.image_of(&kind.parse().unwrap()).map(|it| it.0).map_err(|it| it.to_string());
        assert_eq!(image("nacos").unwrap(), "nacos/nacos-server:1.4.1");
        assert_eq!(image("nacos@2.3.2").unwrap(), "nacos/nacos-server:v2.3.2");
        assert_eq!(image("docker:a/b:1").unwrap(), "a/b:1");
        assert!(image("tandem").unwrap_err().contains("--tandem-image"));
        assert!(image("rnacos").unwrap_err().starts_with("there is no Kubernetes image for rnacos"));
    }
}
