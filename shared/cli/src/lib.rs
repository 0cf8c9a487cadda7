//! What the command lines of `tandem` and `tandem-server` share: the version, shell completions, and errors of one
//! sentence.

use std::ffi::OsString;
use std::io::Write as _;

use clap::error::ErrorKind;
use clap::{Arg, Command, Parser, value_parser};
use clap_complete::Shell;

/// The commit that the program was built from, or `unknown`. `TANDEM_COMMIT` sets it for a build without `.git`.
/// It is `dev` in cargo's profile of that name, unless that variable has a commit or `HEAD`.
pub const COMMIT: &str = env!("COMMIT");

/// What `--version` prints after the name of the program.
pub const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("SHORT_COMMIT"), ")");

/// Exit code for an invalid command line.
const EXIT_USAGE: i32 = 2;

const COMPLETIONS: &str = "completions";

/// The grammar of a program, with what both programs have in addition.
fn command<P: Parser>() -> Command {
    let shell = Arg::new("shell").value_name("SHELL").required(true).value_parser(value_parser!(Shell));
    P::command()
        .version(VERSION)
        .subcommand(Command::new(COMPLETIONS).about("Print the completion script for a shell").arg(shell))
}

/// What a valid command line asks for.
#[derive(Debug)]
pub enum Parsed<P> {
    /// The program's own work.
    Run(P),
    /// The completion script for a shell.
    Completions(Shell),
}

/// Parses a command line, which begins with the name of the program.
///
/// # Errors
/// When it is invalid, or asks for help or the version.
pub fn parse<P: Parser>(words: impl IntoIterator<Item = OsString>) -> Result<Parsed<P>, clap::Error> {
    let matches = command::<P>().try_get_matches_from(words)?;
    match matches.subcommand_matches(COMPLETIONS).and_then(|it| it.get_one("shell")) {
        Some(shell) => Ok(Parsed::Completions(*shell)),
        None => P::from_arg_matches(&matches).map(Parsed::Run),
    }
}

/// Like [`parse`], but prints help, the version, completions or the error, and then ends the process.
pub fn parse_or_exit<P: Parser>(words: impl IntoIterator<Item = OsString>) -> P {
    match parse(words) {
        Ok(Parsed::Run(parsed)) => parsed,
        Ok(Parsed::Completions(shell)) => {
            // A reader that has gone, as in `| head`, is no error.
            let _ = std::io::stdout().write_all(&completions(shell, command::<P>()));
            std::process::exit(0)
        }
        Err(help) if !help.use_stderr() || help.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            help.exit()
        }
        Err(wrong) => {
            eprintln!("{}: {}", P::command().get_name(), sentence(&wrong));
            std::process::exit(EXIT_USAGE)
        }
    }
}

/// Ends the process quietly when nobody reads its output any more, as in `tandem fault --list | head`. The standard
/// library panics then. The exit code is that of a process which `SIGPIPE` has ended, because its verdict is not known.
pub fn end_with_the_reader() {
    let usual = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let message = panic.payload_as_str().unwrap_or_default();
        if message.starts_with("failed printing to std") && message.contains("Broken pipe") {
            std::process::exit(141);
        }
        usual(panic);
    }));
}

fn completions(shell: Shell, mut command: Command) -> Vec<u8> {
    let (name, mut script) = (command.get_name().to_owned(), Vec::new());
    clap_complete::generate(shell, &mut command, name, &mut script);
    script
}

/// Describes an invalid command line in one sentence, with the likely intention.
pub fn sentence(error: &clap::Error) -> String {
    let text = error.to_string();
    let told = text.lines().map(str::trim).filter(|it| !it.is_empty());
    let mut sentence = String::new();
    for line in told.take_while(|it| !it.starts_with("Usage:") && !it.starts_with("For more information")) {
        match line.strip_prefix("tip: ").map(|tip| tip.rsplit_once(" exists: ").map_or(tip, |(_, right)| right)) {
            Some(right) if right.starts_with('\'') => sentence.push_str(&format!("; did you mean {right}?")),
            Some(tip) => sentence.push_str(&format!("; {tip}")),
            None => sentence.push_str(&format!(" {line}")),
        }
    }
    sentence.trim_start_matches(" error: ").to_owned()
}
