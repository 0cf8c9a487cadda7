//! `tandem-server restore`.

use std::path::PathBuf;

use anyhow::Context as _;
use clap::Args;
use tandem_node::home::memory::Memory;
use tandem_persistent::backup;

use super::progress::reading;
use super::{Environment, Place, inspect, stored};

#[derive(Debug, Args)]
pub struct Restore {
    /// The backup file
    file: PathBuf,
    /// Move the node's existing data aside, and delete the existing data in its database server
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    place: Place,
}

impl Restore {
    pub(crate) fn run(self, environment: Environment) -> anyhow::Result<()> {
        let Restore { file, force, place } = self;
        let settings = place.with_storage(environment)?;
        let unchanged = || format!("{} is not restored", file.display());
        let (header, contents) = backup::verify(&mut reading(&file, "verifying")?).with_context(unchanged)?;
        let former = Memory::of(&settings.home).unwrap_or_default();
        let memory = Memory { responds_as: header.responds_as.clone().or(former.responds_as), ..former };
        let data = stored::to_restore(&settings.home, settings.compat.member_of())?;
        let former = data.restore(&settings.home, &file, &settings.storage, force).with_context(unchanged)?;
        memory.store(&settings.home)?;
        print!("{}{contents}", inspect::of_header(&file, &header));
        println!("Restored to {} and its {} database.", settings.home.display(), settings.storage.kind());
        stored::say_next(&*data, former);
        Ok(())
    }
}
