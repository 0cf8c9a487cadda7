//! Flags that run the targets on Kubernetes.

use anyhow::ensure;
use clap::Args;
use tandem_targets::TargetSpec;
use tandem_targets::kubernetes::{BUSYBOX_IMAGE, Kubernetes, NACOS_IMAGE};
use tandem_targets::spec::Kind;

/// Longest name of a context or an image, in bytes.
const NAME_BYTES_MAX: usize = 512;

/// Flags that run the targets on Kubernetes.
#[derive(Debug, Args)]
#[command(next_help_heading = "Kubernetes")]
pub(super) struct KubernetesArgs {
    /// Start the targets as pods in this kubectl context, each in a new Kubernetes namespace
    #[arg(long, hide_short_help = true, value_name = "NAME", value_parser = context, conflicts_with_all = ["nacos_home", "reference"])]
    kube_context: Option<String>,
    /// Image for Tandem nodes
    #[arg(long, hide_short_help = true, value_name = "IMAGE", value_parser = image, requires = "kube_context")]
    tandem_image: Option<String>,
    /// Image for Nacos nodes, without a tag. The tag is derived from the target's version
    #[arg(long, hide_short_help = true, value_name = "REPOSITORY", value_parser = repository, requires = "kube_context", default_value = NACOS_IMAGE)]
    nacos_image: String,
    /// Image with busybox, which the harness uses to send signals to the server in each pod
    #[arg(long, hide_short_help = true, value_name = "IMAGE", value_parser = image, requires = "kube_context", default_value = BUSYBOX_IMAGE)]
    busybox_image: String,
}

impl KubernetesArgs {
    /// The options these flags stand for; `None` unless a context is named.
    pub(super) fn options(&self) -> Option<Kubernetes> {
        Some(Kubernetes {
            context: self.kube_context.clone()?,
            tandem_image: self.tandem_image.clone(),
            nacos_image: self.nacos_image.clone(),
            busybox_image: self.busybox_image.clone(),
            workers: None,
        })
    }
}

/// Checks that something runs in the context that was named.
///
/// # Errors
/// When all targets run already, and no workers send the load.
pub(super) fn check_context(kubernetes: Option<&Kubernetes>, targets: &[TargetSpec]) -> anyhow::Result<()> {
    let Some(kubernetes) = kubernetes else { return Ok(()) };
    let starts_pods = kubernetes.workers.is_some() || targets.iter().any(|target| target.urls().is_none());
    ensure!(starts_pods, "--kube-context starts targets or --workers as pods, and this run starts neither");
    Ok(())
}

fn context(text: &str) -> Result<String, String> {
    if text.trim().is_empty() || text.len() > NAME_BYTES_MAX || text.contains(char::is_control) {
        return Err(format!(
            "expected a context name of 1 to {NAME_BYTES_MAX} bytes; `kubectl config get-contexts` lists the contexts"
        ));
    }
    Ok(text.to_owned())
}

pub(super) fn image(text: &str) -> Result<String, String> {
    match format!("docker:{text}").parse() {
        Ok(Kind::Docker(image)) if image.len() <= NAME_BYTES_MAX => Ok(image),
        _ => Err(format!(
            "expected an image name such as registry.example.com/name:tag, of at most {NAME_BYTES_MAX} bytes"
        )),
    }
}

fn repository(text: &str) -> Result<String, String> {
    if text.rsplit('/').next().is_some_and(|name| name.contains([':', '@'])) {
        return Err("leave out the tag, and specify the version in the target instead, as in nacos@1.4.1".to_owned());
    }
    image(text)
}

#[cfg(test)]
mod tests {
    use crate::cli::validate;

    #[test]
    fn nothing_runs_on_kubernetes_without_a_named_context() {
        let error = |line: &str| validate(line.split(' ').map(Into::into)).err().map(|it| it.to_string());
        assert_eq!(error("tandem compare --kube-context a --nacos-image host:5000/nacos"), None);
        assert_eq!(error("tandem bench load --kube-context a --workers 4 --worker-image a:1"), None);
        for (line, expected) in [
            ("tandem compare --kube-context=", "get-contexts"),
            ("tandem compare --tandem-image a:1", "--kube-context"),
            ("tandem compare --kube-context a --nacos-image nacos:1.4.1", "leave out the tag"),
            ("tandem bench load --workers 4 --worker-image a:1", "--kube-context"),
            ("tandem bench load --kube-context a --workers 4", "--worker-image"),
            ("tandem bench load --kube-context a --workers 65 --worker-image a:1", "64"),
        ] {
            assert!(error(line).is_some_and(|it| it.contains(expected)), "{line}: {:?}", error(line));
        }
    }
}
