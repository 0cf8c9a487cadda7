//! A plain `cargo bench` runs this program, which hands its arguments to the criterion benches.
//!
//! `tandem-benches` cannot be a default member itself. Cargo unites the features of all selected packages, so the
//! server's dev-dependencies would put the simulator and tokio's test clock into the measured code. Every
//! `cargo build` would also compile criterion.

mod cargo;

use std::os::unix::process::CommandExt as _;

fn main() -> std::io::Result<()> {
    // `cargo test --all-targets` runs this program too, without the flag.
    if !std::env::args().any(|it| it == "--bench") {
        return Ok(());
    }
    Err(cargo::bench().exec())
}
