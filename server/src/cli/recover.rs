//! `tandem-server recover`.

use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use clap::Args;
use tandem_nacos2::{Stored, survey};
use tandem_persistent::disk::folder::Folder;
use tandem_persistent::disk::salvage::Salvage;

use super::{Environment, Place};

/// How a seeded node may start.
pub(super) const AS_ANY: &str = "standalone or with other members";
/// The same in a cluster of Nacos 2.x or 3.x. Two empty official nodes could found groups of their own.
pub(super) const AS_MEMBER: &str = "and then one by one the other members,";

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
        let Recover { force, place } = self;
        let home = place.settings(environment)?.home;
        if let Some(stored) = Stored::read(&survey::folder(&home))? {
            for (name, salvage, _) in stored.groups() {
                ensure!(
                    salvage.last > 0 || force,
                    "nothing of {name} can be used: use another member or a backup, or add --force"
                );
                accept(salvage, force).with_context(|| name.to_owned())?;
            }
            let version = stored.version();
            let former = stored.seed(&home, "recover", || Ok(()))?;
            println!("{} is a cluster of one, of Nacos {version}.", home.display());
            say_next(former, AS_MEMBER);
            return Ok(());
        }
        let folder = Folder::of_home(&home);
        ensure!(folder.exists(), "{} has no data of Tandem: name a node's folder with --home DIR", home.display());
        ensure!(!folder.is_in_use(), "a node runs in {}: stop it first", home.display());
        let salvage = Salvage::of(&folder)?;
        accept(&salvage, force)?;
        let last = salvage.last;
        let former = salvage.recover()?;
        println!("{} is a cluster of one with the changes up to number {last}.", home.display());
        say_next(former, AS_ANY);
        Ok(())
    }
}

/// Prints the damage, and refuses a loss of changes unless it is forced.
fn accept(salvage: &Salvage, is_forced: bool) -> anyhow::Result<()> {
    salvage.damage.iter().for_each(|what| println!("Damaged: {what}"));
    if let Some(loss) = salvage.loss() {
        ensure!(is_forced, "{loss}: use another member or a backup, or add --force to keep the rest");
        println!("Accepted: {loss}.");
    }
    Ok(())
}

/// Prints the steps after the seeding of a node.
pub(super) fn say_next(former: Option<PathBuf>, how: &str) {
    if let Some(former) = former {
        println!("Its former data is in {}.", former.display());
    }
    println!("It is a new cluster. Start it first, {how} whose data/ you have moved away.");
}
