//! `tandem-server restore`.

use std::path::PathBuf;

use anyhow::Context as _;
use clap::Args;
use tandem_persistent::backup::{self, restore::restore};
use tandem_persistent::disk::folder::Folder;

use super::progress::reading;
use super::{Environment, Place, inspect, recover};

#[derive(Debug, Args)]
pub struct Restore {
    /// The backup
    file: PathBuf,
    /// Set the node's data aside, and delete that in its database server
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    place: Place,
}

impl Restore {
    pub(super) fn run(self, environment: Environment) -> anyhow::Result<()> {
        let settings = self.place.with_storage(environment)?;
        super::ensure_own_data(&settings.home)?;
        let unchanged = || format!("{} is not restored", self.file.display());
        let (header, contents) = backup::verify(&mut reading(&self.file, "verifying")?).with_context(unchanged)?;
        let folder = Folder::of_home(&settings.home);
        let former = restore(&mut reading(&self.file, "restoring")?, &folder, &settings.storage, self.force);
        let former = former.with_context(unchanged)?;
        print!("{}{contents}", inspect::of_header(&self.file, &header));
        println!("Restored to {} and its {} database.", settings.home.display(), settings.storage.kind());
        recover::say_next(former);
        Ok(())
    }
}
