//! Images: name, labels and download.

use std::collections::HashMap;
use std::time::Duration;

use anyhow::{Context, bail};
use futures::FutureExt;
use futures::future::BoxFuture;
use testcontainers::GenericImage;
use testcontainers::runners::AsyncRunner;

use crate::{Answer, Engine};

/// Pulling an image.
const PULL_TIMEOUT: Duration = Duration::from_secs(900);

/// Asking a registry whether it has an image.
const ASK_TIMEOUT: Duration = Duration::from_secs(5);

/// An image that is on this machine.
#[derive(Debug, Clone, Default)]
pub struct Image {
    /// `sha256:…`, when the engine says.
    pub id: Option<String>,
    /// Its labels.
    pub labels: HashMap<String, String>,
}

impl Engine {
    /// An image, pulled unless it is here.
    ///
    /// # Errors
    /// When it is not here and cannot be pulled.
    #[must_use]
    pub fn image<'a>(&'a self, image: &'a str) -> Answer<'a, Image> {
        async move {
            if self.0.inspect_image(image).await.is_err() {
                pull(image).await?;
            }
            let seen = self.0.inspect_image(image).await;
            let seen = seen.with_context(|| format!("cannot inspect the image {image}"))?;
            Ok(Image { id: seen.id, labels: seen.config.and_then(|config| config.labels).unwrap_or_default() })
        }
        .boxed()
    }

    /// Whether an image is here or its registry has it. Pulls nothing.
    #[must_use]
    pub fn can_have<'a>(&'a self, image: &'a str) -> BoxFuture<'a, bool> {
        async move {
            if self.0.inspect_image(image).await.is_ok() {
                return true;
            }
            let asked = tokio::time::timeout(ASK_TIMEOUT, self.0.inspect_registry_image(image, None)).await;
            matches!(asked, Ok(Ok(_)))
        }
        .boxed()
    }
}

async fn pull(image: &str) -> anyhow::Result<()> {
    let (name, tag) = split_tag(image);
    match tokio::time::timeout(PULL_TIMEOUT, GenericImage::new(name, tag).pull_image()).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(error)) => Err(error).with_context(|| format!("the image {image} cannot be pulled")),
        Err(_) => bail!("the image {image} was not pulled within {} s", PULL_TIMEOUT.as_secs()),
    }
}

/// `registry:5000/a/b:tag` → name and tag; the part after the last colon is a tag only when it holds no slash.
#[must_use]
pub fn split_tag(image: &str) -> (&str, &str) {
    match image.rsplit_once(':') {
        Some((name, tag)) if !tag.contains('/') => (name, tag),
        _ => (image, "latest"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tag_is_what_follows_the_last_colon_unless_that_is_a_port() {
        assert_eq!(split_tag("nacos/nacos-server:v1.4.3"), ("nacos/nacos-server", "v1.4.3"));
        assert_eq!(split_tag("localhost:5000/nacos"), ("localhost:5000/nacos", "latest"));
        assert_eq!(split_tag("nacos"), ("nacos", "latest"));
    }
}
