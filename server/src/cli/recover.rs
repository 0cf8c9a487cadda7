//! `tandem-server recover`.

use std::path::PathBuf;

use anyhow::{bail, ensure};
use clap::Args;
use tandem_persistent::disk::folder::Folder;
use tandem_persistent::disk::salvage::Salvage;

use super::{Environment, Place};

#[derive(Debug, Args)]
pub struct Recover {
    /// Go on although damage has cost some changes
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    place: Place,
}

impl Recover {
    pub(super) fn run(self, environment: Environment) -> anyhow::Result<()> {
        let home = self.place.settings(environment)?.home;
        super::ensure_own_data(&home)?;
        let folder = Folder::of_home(&home);
        ensure!(folder.exists(), "{} has no data of Tandem: name a node's folder with --home DIR", home.display());
        ensure!(!folder.is_in_use(), "a node runs in {}: stop it first", home.display());
        let salvage = Salvage::of(&folder)?;
        salvage.damage.iter().for_each(|what| println!("Damaged: {what}"));
        match salvage.loss() {
            Some(loss) if !self.force => {
                bail!("{loss}: use another member or a backup, or add --force to keep the rest")
            }
            Some(loss) => println!("Accepted: {loss}."),
            None => {}
        }
        let last = salvage.last;
        let former = salvage.recover()?;
        println!("{} is a cluster of one with the changes up to number {last}.", home.display());
        say_next(former);
        Ok(())
    }
}

/// What follows the seeding of a node.
pub(super) fn say_next(former: Option<PathBuf>) {
    if let Some(former) = former {
        println!("Its former data is in {}.", former.display());
    }
    println!("It is a new cluster. Start it first, standalone or with other members whose data/ you have moved away.");
}
