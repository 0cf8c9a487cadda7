//! Flags for the access to targets: credentials, TLS, namespace and protocol.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use anyhow::{Context as _, Result, bail, ensure};
use clap::{Args, ValueEnum};
use tandem_client::tls::Tls;
use tandem_client::{Credentials, Protocol};
use tandem_targets::TargetSpec;
use tandem_targets::access::AccessOptions;
use tandem_targets::secrets::UserInfo;
use tandem_targets::users::{GENTLE_RATE, sign_of_use};
use tandem_text::Text;

/// The variable with the password. Other users of a host can see a command line.
const PASSWORD_VARIABLE: &str = "NACOS_PASSWORD";

/// The users that were taken out of the URLs on this process' command line.
pub(super) static URL_USERS: OnceLock<BTreeMap<String, UserInfo>> = OnceLock::new();

/// Flags of every command that reaches running clusters.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Running clusters")]
pub(super) struct LoginArgs {
    /// User to log in as. The password is read from NACOS_PASSWORD or --password-file
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// File that has the password on its first line
    #[arg(long, hide_short_help = true, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// PEM file with the CA certificates to trust for https:// URLs [default: the public CAs]
    #[arg(long, hide_short_help = true, value_name = "FILE")]
    cacert: Option<PathBuf>,
}

/// The same, for commands that choose their own names and pace.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Running clusters")]
pub(super) struct AccessArgs {
    #[command(flatten)]
    login: LoginArgs,
    /// ID of the namespace to use [default: tandem-harness on a running cluster, otherwise public]
    #[arg(long, hide_short_help = true, value_name = "ID", value_parser = namespace)]
    namespace: Option<String>,
    /// Rate limit for each cluster in requests per second, including set-up and polling. With a limit, load runs only
    /// at its fixed rate [default: 200 if a target has data or clients]
    #[arg(long, value_name = "RATE", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    max_rate: Option<u32>,
    /// Turn off the default rate limit for a cluster that has data or clients
    #[arg(long, hide_short_help = true, conflicts_with = "max_rate")]
    full_speed: bool,
}

/// The protocols on the command line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum ProtocolName {
    /// gRPC, which the official clients use from 2.0 on
    Grpc,
    /// The HTTP API under /v1, which the official 1.x clients use
    V1,
    /// The HTTP API under /v2
    V2,
    /// The HTTP API under /v3
    V3,
}

impl From<ProtocolName> for Protocol {
    fn from(name: ProtocolName) -> Self {
        match name {
            ProtocolName::Grpc => Self::Grpc,
            ProtocolName::V1 => Self::V1,
            ProtocolName::V2 => Self::V2,
            ProtocolName::V3 => Self::V3,
        }
    }
}

impl AccessArgs {
    /// As [`LoginArgs::options`].
    pub(super) fn options(&self, targets: &[TargetSpec]) -> Result<AccessOptions> {
        let mut options = self.login.options(targets)?;
        (options.namespace, options.rate_max) = (self.namespace.clone(), self.max_rate);
        Ok(options)
    }

    /// Limits the rate if somebody uses one of the targets, unless the user has chosen a rate.
    ///
    /// # Errors
    /// When a running target does not answer.
    pub(super) async fn spare_users(&mut self, targets: &[TargetSpec]) -> Result<()> {
        if self.full_speed || self.max_rate.is_some() {
            return Ok(());
        }
        let options = self.options(targets)?;
        for target in targets {
            if let Some(sign) = sign_of_use(target, &options).await? {
                eprintln!(
                    "{sign}, so --max-rate is {GENTLE_RATE} requests per second. Add --full-speed to remove this \
                     limit."
                );
                self.max_rate = Some(GENTLE_RATE);
                break;
            }
        }
        Ok(())
    }
}

impl LoginArgs {
    /// Reads the files that the flags name.
    ///
    /// # Errors
    /// When a file is unusable, a user has no password, or a flag applies to none of the targets.
    pub(super) fn options(&self, targets: &[TargetSpec]) -> Result<AccessOptions> {
        let mut urls = targets.iter().filter_map(TargetSpec::urls).flatten().peekable();
        let has_url = urls.peek().is_some();
        ensure!(self.user.is_none() || has_url, "--user applies only to a running cluster, and no target is a URL");
        ensure!(self.cacert.is_none() || urls.any(|it| it.starts_with("https:")), "--cacert needs an https:// URL");
        let in_urls = URL_USERS.get().cloned().unwrap_or_default();
        let has_user = self.user.is_some() || !in_urls.is_empty();
        ensure!(self.password_file.is_none() || has_user, "--password-file needs --user");
        let mut options = AccessOptions::default();
        options.credentials = self.user.clone().map(|user| self.credentials((user, None))).transpose()?;
        for (host, user) in in_urls {
            options.credentials_by_host.insert(host, self.credentials(user)?);
        }
        if let Some(file) = &self.cacert {
            let issuers = read(file).and_then(|pem| Tls::trusting(&pem));
            options.issuers = Some(issuers.with_context(|| format!("--cacert {}", file.display()))?);
        }
        Ok(options)
    }

    fn credentials(&self, (user, password): UserInfo) -> Result<Credentials> {
        let password = match (password, &self.password_file) {
            (Some(password), _) => password,
            (None, Some(file)) => {
                let password = read(file).and_then(|text| first_line(&text));
                password.with_context(|| format!("--password-file {}", file.display()))?
            }
            (None, None) => match std::env::var(PASSWORD_VARIABLE) {
                Ok(password) if !password.is_empty() => password,
                _ => bail!(
                    "the user {user:?} needs a password; set the variable {PASSWORD_VARIABLE} or use --password-file"
                ),
            },
        };
        tandem_results::secrets::remember(&password);
        Ok(Credentials { user, password })
    }
}

fn read(file: &Path) -> Result<String> {
    Ok(Text::read(file)?.into_string()?)
}

fn first_line(text: &str) -> Result<String> {
    Ok(text.split(['\r', '\n']).find(|it| !it.trim().is_empty()).context("the file is empty")?.to_owned())
}

/// Official servers allow these characters in the id of a namespace.
fn namespace(text: &str) -> Result<String, String> {
    let is_id =
        (1..=128).contains(&text.len()) && text.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_".contains(&it));
    if is_id { Ok(text.to_owned()) } else { Err("expected 1 to 128 letters, digits, - or _".to_owned()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_the_same_however_an_editor_saved_it() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let password = |bytes: &[u8]| {
            std::fs::write(&file, bytes).unwrap();
            read(file.path()).and_then(|it| first_line(&it)).map_err(|it| it.to_string())
        };
        let wide: Vec<u8> = "\u{feff}pä ß\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in ["pä ß".as_bytes(), "\u{feff}pä ß\r\n".as_bytes(), "\npä ß\n\n".as_bytes(), &wide] {
            assert_eq!(password(bytes).as_deref(), Ok("pä ß"));
        }
        assert_eq!(password(b" \n"), Err("the file is empty".to_owned()));
        assert!(password(b"p\xe4").unwrap_err().contains("line 1: it is not UTF-8"));
    }
}
