//! `tandem conform FILE.toml`: the cases of a user's own files, and no others.

use std::process::ExitCode;

use anyhow::{Result, bail};
use tandem_conformance::case::Case;
use tandem_conformance::needs;
use tandem_conformance::own::OwnSession;
use tandem_conformance::session::launch_options;
use tandem_text::typos;

use super::cases::CasesArgs;
use super::verdicts::{Panels, Showing, finish};
use crate::run::stop::unless_stopped;

pub(super) async fn run(mut session: OwnSession<'_>, args: &CasesArgs) -> Result<ExitCode> {
    let ids = || session.cases.iter().map(|case| case.id.as_str());
    if let Some(unknown) = args.cases.iter().find(|wanted| ids().all(|id| id != *wanted)) {
        bail!("the files have no case {unknown:?}{}", typos::hint(unknown, ids()));
    }
    if !args.cases.is_empty() {
        session.cases = needs::only(&session.cases, &args.cases);
    }
    if let Some(case) = session.cases.iter().find(|case| args.recordings_only && case.expect.is_none()) {
        bail!(
            "case {} has no `expect` and no recording, so it needs a running Nacos reference; remove --recordings-only",
            case.id
        );
    }
    let like_sequence = if session.cases.iter().any(Case::is_of_console) { "v3" } else { "" };
    session.launch = launch_options(like_sequence, session.version, session.compat, &session.launch)?;
    let run = args.output.begin(session.targets, &session.launch)?;
    let mut verdicts = unless_stopped(&run.stop, session.run()).await?;
    verdicts.conformance.retain(|case| args.cases.is_empty() || args.cases.contains(&case.id));
    let panels = if args.cases.is_empty() { Panels::Differences } else { Panels::All };
    finish(run, verdicts, &args.output, &Showing { panels, can_repeat: false })
}
