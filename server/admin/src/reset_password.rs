//! `tandem-server reset-password`.

use std::io::Write as _;
use std::os::unix::fs::{MetadataExt as _, chown};

use anyhow::{Context as _, ensure};
use clap::Args;
use tandem_auth::{DEFAULT_USER, passwords};
use tandem_common::clock::now_ms;
use tandem_node::access::PasswordReset;

use super::{Environment, Place, stored};

/// BCrypt ignores the rest of a longer password.
const PASSWORD_BYTES_MAX: usize = 72;

#[derive(Debug, Args)]
pub struct ResetPassword {
    /// The user name; the new password is read from NACOS_PASSWORD, or generated
    #[arg(long, default_value = DEFAULT_USER)]
    user: String,
    #[command(flatten)]
    place: Place,
}

impl ResetPassword {
    pub(crate) fn run(self, environment: Environment) -> anyhow::Result<()> {
        let given = environment.get("NACOS_PASSWORD").cloned();
        let password = given.clone().unwrap_or_else(passwords::generate);
        ensure!((1..=PASSWORD_BYTES_MAX).contains(&password.len()), "NACOS_PASSWORD must have 1 to 72 bytes");
        ensure!(password != DEFAULT_USER, "this password is publicly known: choose another password");
        let home = self.place.settings(environment)?.home;
        let data = stored::of_home(&home)?;
        let reset = PasswordReset { hash: passwords::hash_at(&password, now_ms() / 1000)?, user: self.user };
        let path = PasswordReset::path(&home);
        let write = || {
            let mut file = tempfile::NamedTempFile::new_in(home.join("data"))?;
            file.write_all(&serde_json::to_vec(&reset)?)?;
            file.as_file().sync_all()?;
            // Root may run this for a node of another user.
            chown(file.path(), Some(data.folder().path().metadata()?.uid()), None)?;
            anyhow::Ok(file.persist(&path)?)
        };
        write().with_context(|| format!("cannot write {}: run this as the node's user", path.display()))?;
        if given.is_none() {
            println!("New password of {}: {password}", reset.user.escape_debug());
        }
        let when = if data.is_in_use() { "within seconds" } else { "when it has started" };
        println!(
            "The node sets the password for all members {when}. Its log confirms the change, or reports an unknown \
             user."
        );
        Ok(())
    }
}
