//! `tandem verify`: compares what the nodes of running clusters serve.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use tandem_conformance::verify::{AccessLog, Difference, LASTING, Options, Topic, Verification, verify};
use tandem_results::{Outcome, VERIFY};
use tandem_targets::{Cluster, Node, Progress, TargetSpec, remote};

use super::access_args::{LoginArgs, ProtocolName};
use super::time::duration;
use crate::run::{Beginning, Run, exit_code, progress};
use crate::say;

/// Differences that the terminal shows. The report has more.
const SHOWN_MAX: usize = 30;
/// The variable with the password at the second cluster, if that is another one. `tandem-server migrate` has the same.
const SECOND_PASSWORD_VARIABLE: &str = "NACOS_TO_PASSWORD";
/// Time between two comparisons of `--watch`.
const WATCH_PAUSE: Duration = Duration::from_secs(5);

/// Compare what every node of a running cluster serves, or what two clusters serve. It only reads.
///
/// Covers namespaces, configurations as clients get them, gray releases, services, instances, users, roles, permissions, members
/// and leaders. Exits with 0 when all is equal, with 1 at a difference, and with 2 when something could not be read.
#[derive(Debug, Args)]
pub(super) struct VerifyArgs {
    /// Nodes of a cluster: host1:8848,host2:8848, or their URLs. The other members are found. A second cluster is compared with the first
    #[arg(value_name = "URL,…", required = true, num_args = 1..=2, value_parser = TargetSpec::of_user)]
    targets: Vec<TargetSpec>,
    /// Parts to leave out, separated by commas
    #[arg(long, value_name = "PARTS", value_delimiter = ',', value_parser = topic())]
    skip: Vec<Topic>,
    /// Compare only this namespace; may be repeated [default: all]
    #[arg(long = "namespace", value_name = "ID")]
    namespaces: Vec<String>,
    /// Most requests per second to a cluster
    #[arg(long, value_name = "RATE", default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    max_rate: u32,
    /// How long a difference must last to count [default: 20s]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    lasting: Option<Duration>,
    /// Print and record contents and metadata beside their hashes. They may hold secrets that are not recognised and masked
    #[arg(long)]
    show_contents: bool,
    /// Trust that each address leads to one node only, as a port mapping does, although it is not that node's own address
    #[arg(long)]
    no_balancer: bool,
    /// Compare again and again until Ctrl-C, and print the differences that begin and end
    #[arg(long)]
    watch: bool,
    /// Also send the reading requests of this access log of Nacos to each node, and compare the responses
    #[arg(long, value_name = "FILE")]
    access_log: Option<PathBuf>,
    /// Protocol by which contents are read: v1 or grpc [default: v1]
    #[arg(long, value_enum, hide_possible_values = true)]
    protocol: Option<ProtocolName>,
    /// Folder for the results [default: tandem-results/ID]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    login: LoginArgs,
}

fn topic() -> impl clap::builder::TypedValueParser<Value = Topic> {
    PossibleValuesParser::new(Topic::ALL.map(Topic::name))
        .try_map(|name| Topic::ALL.into_iter().find(|it| it.name() == name).ok_or("no such part"))
}

impl VerifyArgs {
    fn clusters(&self) -> Result<Vec<Vec<Node>>> {
        let mut access = self.login.options(&self.targets)?;
        ensure!(!matches!(self.protocol, Some(ProtocolName::V2 | ProtocolName::V3)), "verify reads by v1 or grpc");
        (access.rate_max, access.protocol) = (Some(self.max_rate), self.protocol.map_or(access.protocol, Into::into));
        let mut clusters = Vec::new();
        for target in &self.targets {
            let urls = target.urls().with_context(|| format!("{target} is no running cluster; name its URLs"))?;
            if let Some(password) = std::env::var(SECOND_PASSWORD_VARIABLE).ok().filter(|_| !clusters.is_empty()) {
                let all = access.credentials.iter_mut().chain(access.credentials_by_host.values_mut());
                all.for_each(|it| it.password.clone_from(&password));
            }
            clusters.push(remote::nodes(urls, &access)?);
        }
        let mut seen = BTreeSet::new();
        let twice = clusters.iter().flatten().map(Node::base_url).find(|url| !seen.insert(url.clone()));
        twice.map_or(Ok(clusters), |url| Err(anyhow::anyhow!("{url} is named twice")))
    }

    fn options(&self) -> Result<Options> {
        let read = |path: &PathBuf| AccessLog::read(path).with_context(|| format!("--access-log {}", path.display()));
        let access_log = self.access_log.as_ref().map(read).transpose()?;
        let is_asked = |topic: &Topic| {
            !self.skip.contains(topic)
                && *topic != Topic::Listeners
                && (*topic != Topic::Requests || access_log.is_some())
        };
        ensure!(Topic::ALL.iter().any(is_asked), "--skip leaves nothing to compare");
        Ok(Options {
            skipped: self.skip.clone(),
            namespaces: self.namespaces.clone(),
            ignored_prefix: None,
            lasting: self.lasting.unwrap_or(LASTING),
            shows_contents: self.show_contents,
            has_no_balancer: self.no_balancer,
            access_log,
        })
    }
}

pub(super) async fn run(args: VerifyArgs) -> Result<ExitCode> {
    let clusters = args.clusters()?;
    let options = args.options()?;
    let progress = progress::on_stderr();
    let mut run = Run::begin(&Beginning { name: VERIFY, out: args.out.as_deref(), ..Beginning::default() }, &progress)?;
    let mut last = None;
    let compare = async {
        loop {
            match verify(&clusters, &options, progress.as_ref()).await {
                Ok(found) if args.watch => {
                    tell_changes(last.as_ref(), &found, progress.as_ref());
                    last = Some(found);
                }
                Err(error) if last.is_some() => progress.line(&format!("{error:#}")),
                found => return found.map(|found| last = Some(found)),
            }
            tokio::time::sleep(WATCH_PAUSE).await;
        }
    };
    let ended = run.stop.run_until_cancelled(compare).await;
    progress.clear();
    ended.transpose()?;
    let found = last.context("the comparison was interrupted")?;

    let name = Vec::from_iter(args.targets.iter().map(TargetSpec::shown)).join(" ");
    run.record.target(&Cluster::of_running(&name, found.clusters.concat())?);
    let agreement = found.agreement(name, &options);
    found.differences.iter().take(SHOWN_MAX).for_each(|it| say!("{it}\n"));
    agreement.notes.iter().for_each(|it| say!("{it}"));
    found.unread().iter().for_each(|it| say!("Not read: {}: {}", it.what, it.reason));
    say!("{}", verdict(&found));
    run.record.found.agreements = vec![agreement];
    run.record.found.skipped = found.unread();
    run.report()?;
    say!("{}", run.place());
    Ok(exit_code(found.outcome()))
}

fn verdict(found: &Verification) -> String {
    match (found.outcome(), found.differences.len(), found.clusters.concat().len()) {
        (Outcome::Pass, _, 1) => "Equal: the node serves what it lists.".to_owned(),
        (Outcome::Pass, _, nodes) => format!("Equal: {nodes} nodes serve the same."),
        (Outcome::Fail, 1, _) => "Different: 1 item.".to_owned(),
        (Outcome::Fail, count @ ..=SHOWN_MAX, _) => format!("Different: {count} items."),
        (Outcome::Fail, count, _) => format!("Different: {count} items, of which the first {SHOWN_MAX} stand above."),
        _ => "No verdict: no difference was found, but not all was read. --skip leaves parts out.".to_owned(),
    }
}

/// Prints the differences that have begun or ended since the comparison before.
fn tell_changes(before: Option<&Verification>, found: &Verification, progress: &dyn Progress) {
    let subjects = |it: &Verification| BTreeSet::from_iter(it.differences.iter().map(Difference::subject));
    let (known, present) = (before.map(subjects).unwrap_or_default(), subjects(found));
    let tell = |text: String| progress.line(&format!("{} {text}", jiff::Timestamp::now().strftime("%H:%M:%SZ")));
    found
        .differences
        .iter()
        .filter(|it| !known.contains(&it.subject()))
        .take(SHOWN_MAX)
        .for_each(|it| tell(it.to_string()));
    known.difference(&present).take(SHOWN_MAX).for_each(|it| tell(format!("no longer seen: {it}")));
    found.unread().first().into_iter().for_each(|it| tell(format!("not read: {}: {}", it.what, it.reason)));
    tell(verdict(found));
}
