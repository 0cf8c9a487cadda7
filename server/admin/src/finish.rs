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
    pub(crate) fn run(self, environment: Environment) -> anyhow::Result<()> {
        let home = self.place.settings(environment)?.home;
        let progress = Progress::ask(&home)?;
        if progress.has_finished() {
            println!("The migration of {} is complete. The node uses Tandem's own replication.", home.display());
        } else {
            println!(
                "The migration of {} is at the stage \"{}\". When all members are running and have received this \
                 command, they restart with Tandem's own replication. Nacos nodes cannot rejoin afterwards. The \
                 node's log reports which members it is waiting for.",
                home.display(),
                progress.stage()
            );
        }
        Ok(())
    }
}
