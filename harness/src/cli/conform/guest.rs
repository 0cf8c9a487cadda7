//! Guards the running servers among the targets that get API cases.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Result, ensure};
use tandem_conformance::case::{ALL_SEQUENCES, CaseSet};
use tandem_conformance::needs;
use tandem_conformance::runner::Withheld;
use tandem_conformance::visit::Visit;
use tandem_targets::users::sign_of_use;
use tandem_targets::{LaunchOptions, TargetSpec, launch};

use crate::cli::clean::sentence;
use crate::cli::has_user_in_url;

/// What a command may do at a server that holds data or has clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AtUsed {
    /// Everything.
    All,
    /// Send the cases that concern only their own data.
    Confined,
    /// Nothing: the command cannot leave cases out.
    Nothing,
}

/// Refuses running servers with TLS, or with a user in their URL.
///
/// # Errors
/// For such a server.
pub fn require_plain(targets: &[TargetSpec]) -> Result<()> {
    let is_http = targets.iter().filter_map(TargetSpec::urls).flatten().all(|url| url.starts_with("http:"));
    ensure!(
        is_http && !has_user_in_url(),
        "this command supports only servers with plain HTTP and without authentication"
    );
    Ok(())
}

/// The targets of a command, of which some may be running servers.
#[derive(Debug, Clone, Copy)]
pub struct Hosts<'a> {
    /// All targets.
    pub targets: &'a [TargetSpec],
    /// The folder with the cases.
    pub compat: &'a Path,
    /// How running servers are reached.
    pub options: &'a LaunchOptions,
    /// The ids of the only cases that are sent, with those that they need; empty for all cases.
    pub only: &'a [String],
}

impl Hosts<'_> {
    /// Runs `work` with the cases that it must withhold. Afterwards, also after an error or a signal that ended the work,
    /// every running server gets its switches back and loses the data of the cases.
    ///
    /// # Errors
    /// When the work fails, or would disturb the users of a server.
    pub async fn guard<T>(self, at_used: AtUsed, work: impl AsyncFnOnce(Withheld) -> Result<T>) -> Result<T> {
        let mut visits = Vec::new();
        let done = match begin(self, at_used, &mut visits).await {
            Ok(withheld) => work(withheld).await,
            Err(error) => Err(error),
        };
        let progress = &self.options.progress;
        for (target, visit) in visits {
            match visit.end().await {
                Ok(swept) if swept.removed == 0 && swept.left.is_empty() => {}
                Ok(swept) => progress.line(&format!("{target}: {}", sentence(&swept))),
                Err(error) => progress.line(&format!("tandem: warning: {error:#}; try `tandem clean {target}`")),
            }
        }
        done
    }
}

async fn begin(hosts: Hosts<'_>, at_used: AtUsed, visits: &mut Vec<(String, Visit)>) -> Result<Withheld> {
    let Hosts { targets, compat, options, only } = hosts;
    let mut withheld = BTreeMap::new();
    for target in targets.iter().filter(|it| it.urls().is_some()) {
        let (mut cases, mut chosen) = (Vec::new(), Vec::new());
        for folder in ALL_SEQUENCES.map(|it| compat.join("cases").join(it)).iter().filter(|it| it.is_dir()) {
            let sequence = CaseSet::load(folder)?.cases;
            chosen.extend(needs::only(&sequence, only));
            cases.extend(sequence);
        }
        let sign = sign_of_use(target, &options.access).await?;
        let visit = Visit::begin(&launch(target, options).await?.nodes, &cases).await?;
        let (found, left_out) = (visit.found(), visit.withheld(if only.is_empty() { &cases } else { &chosen }));
        visits.push((target.to_string(), visit));
        let counted = (found > 0).then(|| format!("{target} has {found} services, configurations and namespaces"));
        let Some(holds) = counted.or(sign).filter(|_| at_used != AtUsed::All) else { continue };
        ensure!(
            at_used == AtUsed::Confined,
            "{holds}, and this run would disturb its users; add --all-cases to run it anyway"
        );
        options
            .progress
            .line(&format!("{holds}, so the harness sends only cases that touch nothing but their own data"));
        withheld.insert(target.to_string(), left_out);
    }
    Ok(withheld)
}
