//! A container: start, stop, files and output.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail};
use futures::future::BoxFuture;
use futures::{FutureExt, TryStreamExt};
use testcontainers::bollard::Docker;
use testcontainers::bollard::body_full;
use testcontainers::bollard::query_parameters::{
    DownloadFromContainerOptionsBuilder, KillContainerOptions, UploadToContainerOptionsBuilder,
};
use testcontainers::runners::AsyncRunner;
use testcontainers::{ContainerAsync, ContainerRequest, GenericImage, ImageExt};

use crate::{Answer, Engine, split_tag};

/// Creating and starting a container of an image that is here.
const START_TIMEOUT: Duration = Duration::from_secs(120);

/// A container that has logged more than this is not kept whole in memory to be copied.
const MOST_BYTES: usize = 256 << 20;

/// Settings of a container. It shares the network of the engine's machine.
#[derive(Debug, Clone)]
pub struct Request {
    /// Name of an image that is here.
    pub image: String,
    /// Labels to find it by.
    pub labels: Vec<(&'static str, String)>,
    /// Environment variables.
    pub variables: Vec<(&'static str, String)>,
    /// Files by absolute path, there before the container starts.
    pub files: Vec<(String, Vec<u8>)>,
    /// The soft and the hard limit of open files.
    pub open_files: u32,
}

impl Request {
    fn build(self) -> ContainerRequest<GenericImage> {
        let (name, tag) = split_tag(&self.image);
        let request = GenericImage::new(name, tag).with_network("host");
        let open_files = i64::from(self.open_files);
        let request = request.with_ulimit("nofile", open_files, Some(open_files));
        let request = self.labels.into_iter().fold(request, |request, (name, value)| request.with_label(name, value));
        let request = self.files.into_iter().fold(request, |request, (path, text)| request.with_copy_to(path, text));
        self.variables.into_iter().fold(request, |request, (name, value)| request.with_env_var(name, value))
    }
}

/// A container that was started here; it is removed when this is dropped.
#[derive(Debug)]
pub struct Container {
    /// Without its type, so that the code that drops it is generated here as well.
    handle: Box<dyn Handle>,
    engine: Docker,
}

impl Engine {
    /// Creates and starts a container.
    ///
    /// # Errors
    /// When it does not start in time.
    #[must_use]
    pub fn start(&self, request: Request) -> Answer<'_, Container> {
        async move {
            let image = request.image.clone();
            let handle = tokio::time::timeout(START_TIMEOUT, request.build().start())
                .await
                .with_context(|| format!("no container of {image} started within {} s", START_TIMEOUT.as_secs()))?
                .with_context(|| format!("cannot start a container of {image}"))?;
            Ok(Container { handle: Box::new(handle), engine: self.0.clone() })
        }
        .boxed()
    }
}

impl Container {
    /// The main process on the engine's machine, while it runs.
    #[must_use]
    pub fn pid(&self) -> BoxFuture<'_, Option<u32>> {
        async {
            let seen = self.engine.inspect_container(self.handle.id(), None).await.ok()?;
            u32::try_from(seen.state?.pid?).ok().filter(|pid| *pid > 0)
        }
        .boxed()
    }

    /// Starts the same container again, with its files.
    ///
    /// # Errors
    /// When the engine refuses.
    #[must_use]
    pub fn restart(&self) -> Answer<'_, ()> {
        self.handle.start()
    }

    /// SIGTERM, and SIGKILL after `grace`.
    ///
    /// # Errors
    /// When the engine refuses.
    #[must_use]
    pub fn stop(&self, grace: Duration) -> Answer<'_, ()> {
        self.handle.stop(i32::try_from(grace.as_secs()).ok())
    }

    /// SIGKILL.
    ///
    /// # Errors
    /// When the engine refuses.
    #[must_use]
    pub fn kill(&self) -> Answer<'_, ()> {
        async {
            let none: Option<KillContainerOptions> = None;
            self.engine.kill_container(self.handle.id(), none).await.context("cannot kill the container")
        }
        .boxed()
    }

    /// Freezes its processes.
    ///
    /// # Errors
    /// When the engine refuses.
    #[must_use]
    pub fn pause(&self) -> Answer<'_, ()> {
        self.handle.pause()
    }

    /// Resumes frozen processes.
    ///
    /// # Errors
    /// When the engine refuses.
    #[must_use]
    pub fn resume(&self) -> Answer<'_, ()> {
        self.handle.resume()
    }

    /// Whether its main process runs.
    #[must_use]
    pub fn is_running(&self) -> BoxFuture<'_, bool> {
        self.handle.is_running()
    }

    /// The whole output so far: standard output, then standard error.
    #[must_use]
    pub fn output(&self) -> BoxFuture<'_, Vec<u8>> {
        self.handle.output()
    }

    /// Removes it.
    ///
    /// # Errors
    /// When the engine refuses.
    #[must_use]
    pub fn remove(self) -> Answer<'static, ()> {
        self.handle.remove()
    }

    /// Copies a directory of the container into `dest`; does nothing when there is no such directory.
    ///
    /// # Errors
    /// When it cannot be read or written.
    #[must_use]
    pub fn copy_out<'a>(&'a self, path: &'a str, dest: &'a Path) -> Answer<'a, ()> {
        async move {
            let Some(archive) = self.download(path).await? else { return Ok(()) };
            let mut archive = tokio_tar::Archive::new(archive.as_slice());
            archive.unpack(dest).await.with_context(|| format!("cannot unpack {path} to {}", dest.display()))
        }
        .boxed()
    }

    /// Writes a file at `path` below the directory `base`, which must be there.
    ///
    /// # Errors
    /// When the engine refuses.
    #[must_use]
    pub fn write<'a>(&'a self, base: &'a str, path: &'a str, text: &'a [u8]) -> Answer<'a, ()> {
        async move {
            let archive = archive(path, text).await.with_context(|| format!("cannot pack {path}"))?;
            let options = UploadToContainerOptionsBuilder::default().path(base).build();
            let sent = self.engine.upload_to_container(self.handle.id(), Some(options), body_full(archive.into()));
            sent.await.with_context(|| format!("cannot write {base}/{path} in a container"))
        }
        .boxed()
    }

    /// A directory as a tar archive; `None` when there is no such directory.
    async fn download(&self, path: &str) -> anyhow::Result<Option<Vec<u8>>> {
        let options = DownloadFromContainerOptionsBuilder::default().path(path).build();
        let mut stream = std::pin::pin!(self.engine.download_from_container(self.handle.id(), Some(options)));
        let mut archive = Vec::new();
        loop {
            match stream.try_next().await {
                Ok(Some(part)) => archive.extend_from_slice(&part),
                Ok(None) => return Ok(Some(archive)),
                Err(_) if archive.is_empty() => return Ok(None),
                Err(error) => return Err(error).with_context(|| format!("cannot read {path} of a container")),
            }
            if archive.len() > MOST_BYTES {
                bail!("{path} in a container is larger than {} MiB", MOST_BYTES >> 20);
            }
        }
    }
}

async fn archive(path: &str, text: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut header = tokio_tar::Header::new_gnu();
    header.set_size(text.len() as u64);
    header.set_mode(0o644);
    let mut builder = tokio_tar::Builder::new(Vec::new());
    builder.append_data(&mut header, path, text).await?;
    builder.into_inner().await
}

/// A started container without the type of its image.
trait Handle: fmt::Debug + Send + Sync {
    fn id(&self) -> &str;
    fn start(&self) -> Answer<'_, ()>;
    fn stop(&self, grace_s: Option<i32>) -> Answer<'_, ()>;
    fn pause(&self) -> Answer<'_, ()>;
    fn resume(&self) -> Answer<'_, ()>;
    fn is_running(&self) -> BoxFuture<'_, bool>;
    fn output(&self) -> BoxFuture<'_, Vec<u8>>;
    fn remove(self: Box<Self>) -> Answer<'static, ()>;
}

impl Handle for ContainerAsync<GenericImage> {
    fn id(&self) -> &str {
        (**self).id()
    }

    fn start(&self) -> Answer<'_, ()> {
        async { self.start().await.context("cannot start the container again") }.boxed()
    }

    fn stop(&self, grace_s: Option<i32>) -> Answer<'_, ()> {
        async move { self.stop_with_timeout(grace_s).await.context("cannot stop the container") }.boxed()
    }

    fn pause(&self) -> Answer<'_, ()> {
        async { self.pause().await.context("cannot pause the container") }.boxed()
    }

    fn resume(&self) -> Answer<'_, ()> {
        async { self.unpause().await.context("cannot resume the container") }.boxed()
    }

    fn is_running(&self) -> BoxFuture<'_, bool> {
        async { self.is_running().await.unwrap_or(false) }.boxed()
    }

    fn output(&self) -> BoxFuture<'_, Vec<u8>> {
        async {
            let mut all = self.stdout_to_vec().await.unwrap_or_default();
            all.extend(self.stderr_to_vec().await.unwrap_or_default());
            all
        }
        .boxed()
    }

    fn remove(self: Box<Self>) -> Answer<'static, ()> {
        async { self.rm().await.context("cannot remove the container") }.boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_file_is_packed_whole() {
        let packed = archive("conf/cluster.conf", b"127.0.0.1:1\n").await.unwrap();
        let dir = tempfile::tempdir().unwrap();
        tokio_tar::Archive::new(packed.as_slice()).unpack(dir.path()).await.unwrap();
        assert_eq!(std::fs::read(dir.path().join("conf/cluster.conf")).unwrap(), b"127.0.0.1:1\n");
    }
}
