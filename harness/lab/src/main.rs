//! `cargo lab`: the tools of those who change Tandem.

use std::process::ExitCode;

fn main() -> ExitCode {
    tandem_lab::main()
}
