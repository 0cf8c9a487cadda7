//! `tandem-server finish`. The node does the work ([`tandem_nacos2::finish`]).

use clap::Args;
use tandem_nacos2::finish::Progress;

use super::{Environment, Place};

#[derive(Debug, Args)]
pub struct Finish {
    #[command(flatten)]
    place: Place,
}

impl Finish {
    pub(super) fn run(self, environment: Environment) -> anyhow::Result<()> {
        let home = self.place.settings(environment)?.home;
        let progress = Progress::ask(&home)?;
        if progress.has_finished() {
            println!("{} has finished: it is a member of an ordinary cluster.", home.display());
        } else {
            println!(
                "{} is {}. Once all members run and have got this command, they start again as an ordinary cluster, \
                 to which no official node can return. The node's log says whom it waits for.",
                home.display(),
                progress.stage()
            );
        }
        Ok(())
    }
}
