//! `tandem-server recover`.

use anyhow::ensure;
use clap::Args;

use super::{Environment, Place, stored};

#[derive(Debug, Args)]
pub struct Recover {
    /// Continue even if some changes are lost because files are damaged
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    place: Place,
}

impl Recover {
    pub(crate) fn run(self, environment: Environment) -> anyhow::Result<()> {
        let Recover { force, place } = self;
        let home = place.settings(environment)?.home;
        let data = stored::of_home(&home)?;
        ensure!(!data.is_in_use(), "a node is running in {}: stop it first", home.display());
        stored::say_next(&*data, data.recover(&home, force)?);
        Ok(())
    }
}
