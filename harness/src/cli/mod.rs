//! Every subcommand and flag. Each subcommand has one function in a file of its own.

mod access_args;
mod bench;
mod clean;
mod compare;
pub mod conform;
mod doctor;
mod fault;
mod judge;
mod kubernetes_args;
mod launch_args;
mod live;
mod measure;
mod rehearse;
mod repeat;
mod report;
pub mod time;
mod up;
mod verify;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use tandem_bench::load::workers;
use tandem_cli::Parsed;
use tandem_results::Outcome;
use tandem_targets::kubernetes::WORKER_SUBCOMMAND;
use tandem_targets::{guard, network, secrets};
use tandem_text::visible;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

pub use self::launch_args::LaunchArgs;
use crate::run::exit_code;

/// Prints a line that may hold the text of a server or a file.
#[macro_export]
macro_rules! say {
    ($($argument:tt)*) => { println!("{}", $crate::client::text::visible(&format!($($argument)*))) };
}

const EXAMPLES: &str = "\
Examples:
  tandem compare                            Compare Tandem with Nacos 2.3.2
  tandem verify HOST:8848 --user me         Check that my nodes serve the same data
  tandem bench latency prod=URL,URL --push  Measure a running cluster, labelled prod
  tandem conform http://127.0.0.1:8848      Test the API of a running server
  tandem fault kill-and-restart 3xtandem    Kill a node under load

Exit codes: 0 pass, 1 fail, 2 no verdict or could not run.";

const TARGET_SYNTAX: &str = "\
A target is a cluster that the harness starts, or the URLs of a running cluster:
  [Nx]tandem[@COMMIT], [Nx]nacos[@VERSION], [Nx]rnacos, [Nx]docker:IMAGE
  http[s]://HOST:PORT[/CONTEXT][?grpc=PORT],...
N is the number of nodes, and + builds a mixed cluster, as in 2xnacos+tandem. The default
Nacos version is 2.3.2. Add /tuned to turn off the delays of Nacos, /logins to enable
authentication, /database to use MariaDB, or /grpc, /v1, /v2 or /v3 to choose a protocol.";

/// Run the same load, faults and API requests against Tandem and Nacos, and report how they differ.
#[derive(Debug, Parser)]
#[command(name = "tandem", after_help = EXAMPLES, after_long_help = format!("{TARGET_SYNTAX}\n\n{EXAMPLES}"))]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Compare Tandem with Nacos, or any targets with each other, and write a report
    Compare(compare::CompareArgs),
    /// Check that all nodes of a running cluster serve the same data (read-only)
    Verify(verify::VerifyArgs),
    /// Simulate a migration to Tandem on a local copy of your settings and database
    Rehearse(rehearse::RehearseArgs),
    /// Run one benchmark: latency, config, load, requests, fleet, capacity or scaling
    #[command(subcommand)]
    Bench(bench::Bench),
    /// Test API compatibility by comparing a server's responses with Nacos
    Conform(conform::ConformArgs),
    /// Inject faults into clusters under load, and check which guarantees they keep
    Fault(fault::FaultArgs),
    /// Check the recorded histories of a fault run again
    Judge(judge::JudgeArgs),
    /// Render the report of a stored run, compare it with another run, or publish it
    Report(report::Args),
    /// Start a cluster and keep it running until Ctrl-C
    Up(up::Up),
    /// Remove the data that a killed run left on a running cluster
    Clean(clean::CleanArgs),
    /// Check which tools and privileges the harness has on this machine
    Doctor(doctor::DoctorArgs),
    /// Give everything back when the harness is killed.
    #[command(name = guard::SUBCOMMAND, hide = true)]
    Guard,
    /// Send a slice of a load, as told on standard input.
    #[command(name = WORKER_SUBCOMMAND, hide = true)]
    Worker,
}

impl Command {
    fn may_need_namespaces(&self) -> bool {
        match self {
            Self::Up(up) => up.own_network,
            Self::Bench(bench) => bench.may_need_namespaces(),
            Self::Doctor(_) => true,
            _ => false,
        }
    }
}

/// Runs the command line of this process.
pub fn main() -> ExitCode {
    let cli: Cli = parse_or_exit();
    if matches!(cli.command, Command::Guard) {
        return told(guard::watch().map(|()| ExitCode::SUCCESS));
    }
    if cli.command.may_need_namespaces() {
        // Before the first thread.
        network::enter_user_namespace();
    }
    execute(run(cli.command))
}

/// Reads the command line of this process. The users in its URLs are kept apart, so that no message repeats a password.
pub fn parse_or_exit<P: Parser>() -> P {
    tandem_cli::end_with_the_reader();
    let (words, users) = secrets::take_out(std::env::args_os());
    access_args::URL_USERS.get_or_init(|| users);
    tandem_cli::parse_or_exit(words)
}

/// Whether a URL on the command line of this process has named a user.
pub fn has_user_in_url() -> bool {
    access_args::URL_USERS.get().is_some_and(|users| !users.is_empty())
}

/// Runs a command to its end, and prints its error.
pub fn execute(command: impl Future<Output = anyhow::Result<ExitCode>>) -> ExitCode {
    log_to_terminal();
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return told(Err(error.into())),
    };
    let result = runtime.block_on(command);
    // A fetch or build that was interrupted must not hold up the end; the guard gives back what it leaves.
    runtime.shutdown_background();
    told(result)
}

/// Checks a command line with its targets and scenarios, and runs nothing. It begins with the name of the program.
///
/// # Errors
/// When the program would reject the command line.
pub fn validate(line: impl IntoIterator<Item = OsString>) -> anyhow::Result<()> {
    match tandem_cli::parse::<Cli>(secrets::take_out(line).0) {
        Ok(Parsed::Run(Cli { command: Command::Fault(args) })) => args.chosen().map(drop),
        Err(error) if error.use_stderr() => Err(anyhow::Error::msg(tandem_cli::sentence(&error))),
        _ => Ok(()),
    }
}

/// Shows what goes wrong in the harness itself, on standard error; `RUST_LOG` shows more.
fn log_to_terminal() {
    let filter = EnvFilter::builder().with_default_directive(LevelFilter::WARN.into()).from_env_lossy();
    tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).without_time().init();
}

async fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Verify(args) => verify::run(args).await,
        Command::Rehearse(args) => rehearse::run(args).await,
        Command::Up(args) => up::run(args).await,
        Command::Compare(args) => compare::run(args).await,
        Command::Bench(bench) => bench::run(bench).await,
        Command::Conform(args) => conform::run(args).await,
        Command::Fault(args) => fault::run(args).await,
        Command::Clean(args) => clean::run(args).await,
        Command::Judge(args) => judge::run(&args),
        Command::Report(args) => report::run(&args),
        Command::Doctor(args) => doctor::run(args).await,
        Command::Guard => Ok(ExitCode::SUCCESS),
        Command::Worker => workers::serve().await.map(|()| ExitCode::SUCCESS),
    }
}

fn told(result: anyhow::Result<ExitCode>) -> ExitCode {
    result.unwrap_or_else(|error| {
        eprintln!("tandem: {}", visible(&format!("{error:#}")));
        exit_code(Outcome::Error)
    })
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::Cli;

    #[test]
    fn every_command_can_be_parsed() {
        Cli::command().debug_assert();
    }

    #[test]
    fn a_wrong_command_line_is_told_in_one_sentence() {
        let command = || {
            clap::Command::new("x")
                .subcommand(clap::Command::new("compare"))
                .arg(clap::Arg::new("profile").long("profile").value_parser(["quick", "full"]))
                .arg(clap::Arg::new("dir").required(true))
        };
        let told = |words: &[&str]| tandem_cli::sentence(&command().try_get_matches_from(words).unwrap_err());
        assert_eq!(
            told(&["x", "--profil", "quick"]),
            "unexpected argument '--profil' found; did you mean '--profile'?"
        );
        assert_eq!(
            told(&["x", "--profile", "qiuck", "d"]),
            "invalid value 'qiuck' for '--profile <profile>' [possible values: quick, full]; did you mean 'quick'?"
        );
        assert_eq!(told(&["x"]), "the following required arguments were not provided: <dir>");
    }

    #[test]
    fn the_short_help_of_every_command_fits_one_screen() {
        let mut commands = vec![Cli::command().term_width(120)];
        commands[0].build();
        while let Some(mut command) = commands.pop() {
            let help = command.render_help().to_string();
            assert!(help.lines().count() <= 32, "{help}");
            commands.extend(command.get_subcommands().map(|it| it.clone().term_width(120)));
        }
    }

    #[test]
    fn the_help_names_every_measurement() {
        let program = Cli::command();
        let bench = program.find_subcommand("bench").unwrap();
        let about = bench.get_about().unwrap().to_string();
        for measurement in bench.get_subcommands() {
            assert!(about.contains(measurement.get_name()), "{}", measurement.get_name());
        }
    }
}
