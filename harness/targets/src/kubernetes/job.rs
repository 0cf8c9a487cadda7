//! The workers of a load as an Indexed Job. The harness talks to each over its standard input and output, so a worker
//! opens no port, and it ends when the harness does.

use anyhow::{Context as _, Result};
use tokio::process::Command;

use super::kubectl::Kubectl;
use super::manifest::{self, NAME_LABEL};
use crate::Cluster;

/// Name of the hidden subcommand that a worker runs.
pub const WORKER_SUBCOMMAND: &str = "__worker";

/// A job whose pods run and wait for their input. It ends with the namespace at the latest.
#[derive(Debug)]
pub struct Job {
    kubectl: Kubectl,
    name: String,
    /// In the order of their indexes.
    pods: Vec<String>,
}

impl Cluster {
    /// Number of workers that send the scheduled load to this cluster; `None` if the harness sends it.
    pub fn workers(&self) -> Option<usize> {
        Some(self.namespace.as_ref()?.kubernetes.workers.as_ref()?.count)
    }

    /// Starts the workers for one load, and waits until they run.
    ///
    /// # Errors
    /// When the cluster was launched without workers, or one of them does not start.
    pub async fn start_workers(&self) -> Result<Job> {
        let namespace = self.namespace.as_ref().context("workers need a Kubernetes context")?;
        let workers = namespace.kubernetes.workers.as_ref().context("the run has no workers")?;
        let (kubectl, name) = (namespace.kubectl.clone(), format!("load-{:08x}", rand::random::<u32>()));
        kubectl.create(&[manifest::job(&name, workers)]).await?;
        let mut job = Job { kubectl, name, pods: Vec::new() };
        match namespace.await_running(&format!("{NAME_LABEL}={}", job.name), workers.count).await {
            Ok(pods) => job.pods = pods,
            Err(error) => {
                job.remove().await;
                return Err(error.context("the workers did not start"));
            }
        }
        // The name of a pod is JOB-INDEX-SUFFIX.
        job.pods.sort_by_key(|it| it.rsplit('-').nth(1).and_then(|index| index.parse::<usize>().ok()));
        Ok(job)
    }
}

impl Job {
    /// For each worker, a command whose input and output are those of the worker. Each works once.
    ///
    /// # Errors
    /// When the context has no name.
    pub fn commands(&self) -> Result<Vec<Command>> {
        self.pods.iter().map(|pod| self.kubectl.command(&["attach", pod, "--stdin", "--quiet"])).collect()
    }

    /// Removes the job and its pods.
    pub async fn remove(self) {
        if let Err(error) = self.kubectl.run(&["delete", "job", &self.name, "--wait=false"]).await {
            tracing::warn!("{error:#}; the job will be removed with its namespace");
        }
    }
}
