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

/// Check that all nodes of a running cluster serve the same data, or compare two clusters. The command only reads.
///
/// It compares namespaces, configurations as clients receive them, gray releases, services, instances, users, roles,
/// permissions, members and leaders.
///
/// Exits with 0 if everything is equal, with 1 if there is a difference, and with 2 if something could not be read.
#[derive(Debug, Args)]
pub(super) struct VerifyArgs {
    /// Nodes of a cluster, as host1:8848,host2:8848 or as URLs. The other members are discovered automatically. If you
    /// specify a second cluster, it is compared with the first
    #[arg(value_name = "URL,…", required = true, num_args = 1..=2, value_parser = TargetSpec::of_user)]
    targets: Vec<TargetSpec>,
    /// Kinds of data to skip, separated by commas
    #[arg(long, value_name = "PARTS", value_delimiter = ',', value_parser = topic())]
    skip: Vec<Topic>,
    /// Compare only this namespace. May be repeated [default: all]
    #[arg(long = "namespace", value_name = "ID")]
    namespaces: Vec<String>,
    /// Rate limit for each cluster, in requests per second
    #[arg(long, value_name = "RATE", default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    max_rate: u32,
    /// Time for which a difference must persist before it is reported [default: 20s]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    lasting: Option<Duration>,
    /// Print and store contents and metadata, and not only their hashes. They may contain secrets that the harness
    /// does not recognise and mask
    #[arg(long)]
    show_contents: bool,
    /// Assume that each address leads to a single node, even if the node reports a different address, as it does
    /// behind a port mapping
    #[arg(long)]
    no_balancer: bool,
    /// Repeat the comparison until Ctrl-C, and print differences as they appear and disappear
    #[arg(long)]
    watch: bool,
    /// Also replay the read requests in this Nacos access log against each node, and compare the responses
    #[arg(long, value_name = "FILE")]
    access_log: Option<PathBuf>,
    /// Protocol for reading configuration contents: v1 or grpc [default: v1]
    #[arg(long, value_enum, hide_possible_values = true)]
    protocol: Option<ProtocolName>,
    /// Directory for the results [default: tandem-results/ID]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    login: LoginArgs,
}

fn topic() -> impl clap::builder::TypedValueParser<Value = Topic> {
    PossibleValuesParser::new(Topic::ALL.map(Topic::name))
        .try_map(|name| Topic::ALL.into_iter().find(|it| it.name() == name).ok_or("unknown kind of data"))
}

impl VerifyArgs {
    fn clusters(&self) -> Result<Vec<Vec<Node>>> {
        let mut access = self.login.options(&self.targets)?;
        ensure!(
            !matches!(self.protocol, Some(ProtocolName::V2 | ProtocolName::V3)),
            "verify supports only --protocol v1 and --protocol grpc"
        );
        (access.rate_max, access.protocol) = (Some(self.max_rate), self.protocol.map_or(access.protocol, Into::into));
        let mut clusters = Vec::new();
        for target in &self.targets {
            let urls = target
                .urls()
                .with_context(|| format!("{target} is not a running cluster; specify the URLs of its nodes"))?;
            if let Some(password) = std::env::var(SECOND_PASSWORD_VARIABLE).ok().filter(|_| !clusters.is_empty()) {
                let all = access.credentials.iter_mut().chain(access.credentials_by_host.values_mut());
                all.for_each(|it| it.password.clone_from(&password));
            }
            clusters.push(remote::nodes(urls, &access)?);
        }
        let mut seen = BTreeSet::new();
        let twice = clusters.iter().flatten().map(Node::base_url).find(|url| !seen.insert(url.clone()));
        twice.map_or(Ok(clusters), |url| Err(anyhow::anyhow!("{url} is specified twice")))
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
        (Outcome::Pass, _, 1) => "Equal: the node serves everything that it lists.".to_owned(),
        (Outcome::Pass, _, nodes) => format!("Equal: {nodes} nodes serve the same data."),
        (Outcome::Fail, 1, _) => "Different: 1 item.".to_owned(),
        (Outcome::Fail, count @ ..=SHOWN_MAX, _) => format!("Different: {count} items."),
        (Outcome::Fail, count, _) => format!("Different: {count} items. The first {SHOWN_MAX} are shown above."),
        _ => "No verdict: no difference was found, but some data could not be read. Use --skip to exclude that data."
            .to_owned(),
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
