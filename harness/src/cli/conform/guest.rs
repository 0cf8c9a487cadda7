//! Guards the running servers among the targets of `conform` and `record`.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Result, ensure};

use crate::cli::clean::sentence;
use crate::client::text::visible;
use crate::cluster::users::sign_of_use;
use crate::cluster::{LaunchOptions, TargetSpec, launch};
use crate::conformance::case::{ALL_SEQUENCES, CaseSet};
use crate::conformance::runner::Withheld;
use crate::conformance::visit::Visit;

/// What a command may do at a server that holds data or has clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::cli) enum AtUsed {
    /// Everything.
    All,
    /// Send the cases that concern only their own data.
    Confined,
    /// Nothing: the command cannot leave cases out.
    Nothing,
}

/// Whether all running servers among the targets have plain HTTP, and no user for the harness.
pub(in crate::cli) fn is_plain(targets: &[TargetSpec], options: &LaunchOptions) -> bool {
    let has_user = options.access.credentials.is_some() || !options.access.credentials_by_host.is_empty();
    !has_user && targets.iter().filter_map(TargetSpec::urls).flatten().all(|url| url.starts_with("http:"))
}

/// Runs `work` with the cases that it must withhold. Afterwards, also after an error or a signal that ended the work,
/// every running server gets its switches back and loses the data of the cases.
pub(in crate::cli) async fn guarded<T>(
    (targets, compat, options): (&[TargetSpec], &Path, &LaunchOptions),
    at_used: AtUsed,
    work: impl AsyncFnOnce(Withheld) -> Result<T>,
) -> Result<T> {
    let mut visits = Vec::new();
    let done = match begin((targets, compat, options), at_used, &mut visits).await {
        Ok(withheld) => work(withheld).await,
        Err(error) => Err(error),
    };
    for (target, visit) in visits {
        match visit.end().await {
            Ok(swept) if swept.removed == 0 && swept.left.is_empty() => {}
            Ok(swept) => eprintln!("{target}: {}", sentence(&swept)),
            Err(error) => eprintln!("tandem: warning: {}; try `tandem clean {target}`", visible(&format!("{error:#}"))),
        }
    }
    done
}

async fn begin(
    (targets, compat, options): (&[TargetSpec], &Path, &LaunchOptions),
    at_used: AtUsed,
    visits: &mut Vec<(String, Visit)>,
) -> Result<Withheld> {
    let mut withheld = BTreeMap::new();
    for target in targets.iter().filter(|it| it.urls().is_some()) {
        let mut cases = Vec::new();
        for folder in ALL_SEQUENCES.map(|it| compat.join("cases").join(it)).iter().filter(|it| it.is_dir()) {
            cases.extend(CaseSet::load(folder)?.cases);
        }
        let sign = sign_of_use(target, &options.access).await?;
        let visit = Visit::begin(&launch(target, options).await?.nodes, &cases).await?;
        let (found, left_out) = (visit.found(), visit.withheld(&cases));
        visits.push((target.to_string(), visit));
        let counted = (found > 0).then(|| format!("{target} holds {found} services, configurations and namespaces"));
        let Some(holds) = counted.or(sign).filter(|_| at_used != AtUsed::All) else { continue };
        ensure!(at_used == AtUsed::Confined, "{holds}, and this run would disturb its users; --all-cases allows it");
        options.progress.line(&format!("{holds}, so it gets only the cases that concern their own data"));
        withheld.insert(target.to_string(), left_out);
    }
    Ok(withheld)
}
