//! `tandem-server copy-settings`, by which `tandem rehearse` reads the files and variables of a node. It contacts nothing.

use std::process::ExitCode;

use clap::Args;
use tandem_settings::sources::Sources;

use super::{Environment, Place};

#[derive(Debug, Args)]
pub struct CopySettings {
    #[command(flatten)]
    place: Place,
}

impl CopySettings {
    /// Prints the values as JSON. Exits with 1, and says why, if no node would start with them.
    pub(crate) fn run(self, environment: Environment) -> anyhow::Result<ExitCode> {
        let sources = Sources::read(&self.place.flags(), environment)?;
        println!("{}", serde_json::to_string(&sources.copy())?);
        let Err(refusal) = sources.settings() else { return Ok(ExitCode::SUCCESS) };
        eprintln!("{refusal}");
        Ok(ExitCode::FAILURE)
    }
}
