//! Tools for those who change Tandem. They run from a checkout as `cargo lab`, and are not shipped.
//!
//! - `selftest`: plants a bug for every check; `attack`: hostile clients
//! - `record`, `keep`: new recordings; `members`: what the members of a mixed cluster send each other

mod attack;
mod keep;
mod members;
mod record;
mod selftest;

use std::process::ExitCode;

use clap::Parser;
use tandem::cli::{execute, parse_or_exit};
use tandem_targets::network;

/// Tools for developers of Tandem.
#[derive(Debug, Parser)]
#[command(name = "cargo lab", bin_name = "cargo lab")]
enum Command {
    Selftest(selftest::command::SelftestArgs),
    Attack(attack::command::AttackArgs),
    Members(members::command::MembersArgs),
    Record(record::RecordArgs),
    Keep(keep::KeepArgs),
}

/// Runs the command line of this process.
pub fn main() -> ExitCode {
    match parse_or_exit() {
        Command::Selftest(args) => {
            network::enter_user_namespace();
            execute(selftest::command::run(args))
        }
        Command::Attack(args) => execute(attack::command::run(args)),
        Command::Members(args) => execute(members::command::run(args)),
        Command::Record(args) => execute(record::run(args)),
        Command::Keep(args) => execute(keep::run(args)),
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    #[test]
    fn every_command_can_be_parsed() {
        super::Command::command().debug_assert();
    }
}
