//! Connects users and their logins with the other members, and with the operator on the node's host.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tandem_auth::manage::UserChangeError;
use tandem_common::clock;
use tandem_common::telemetry::audit;
use tracing::{debug, error, warn};

use super::Node;

const PERIOD: Duration = Duration::from_secs(1);

/// What `tandem-server reset-password` leaves in the data folder. The node writes it like any other change, so it
/// reaches every member and every kind of storage.
#[derive(Serialize, Deserialize)]
pub struct PasswordReset {
    /// The name of the user.
    pub user: String,
    /// The hash of the new password.
    pub hash: String,
}

impl PasswordReset {
    /// The file below a home directory.
    pub fn path(home: &Path) -> PathBuf {
        home.join("data/reset-password.json")
    }
}

impl Node {
    pub(crate) fn start_access(&self) {
        if self.settings.ldap.is_some() {
            self.start_rechecks();
        }
        let (this, mut listed) = (self.this.clone(), self.listed());
        self.tasks.keep("access", async move {
            loop {
                clock::next_tick(PERIOD).await;
                let Some(node) = this.upgrade() else { continue };
                let former = std::mem::replace(&mut listed, node.listed());
                node.audit().within("member list", None, || {
                    listed.difference(&former).for_each(|address| audit::done("member.add", address));
                    former.difference(&listed).for_each(|address| audit::done("member.remove", address));
                });
                node.note_unsealed_members();
                node.audit().scope("reset-password", None, "", node.apply_password_reset()).await;
            }
        });
    }

    /// Compares the users with the directory, once they are read.
    fn start_rechecks(&self) {
        let place = Arc::clone(&self.auth);
        let rechecks = async move {
            loop {
                match place.get() {
                    Some(auth) => return auth.keep_rechecking().await,
                    None => clock::next_tick(PERIOD).await,
                }
            }
        };
        self.tasks.keep("users of the directory", self.audit().scope("ldap", None, "", rechecks));
    }

    /// The tokens of official members have no seal.
    fn note_unsealed_members(&self) {
        if self.members.peers().iter().any(|peer| !peer.may_be_tandem()) {
            self.auth().into_iter().for_each(|auth| auth.note_unsealed_member());
        }
    }

    fn listed(&self) -> BTreeSet<String> {
        self.members.all().into_iter().map(|member| member.address).collect()
    }

    async fn apply_password_reset(&self) {
        let path = PasswordReset::path(&self.settings.home);
        let (Ok(auth), Ok(json)) = (self.auth(), std::fs::read(&path)) else { return };
        match serde_json::from_slice(&json) {
            Ok(PasswordReset { user, hash }) => match auth.reset_password(&user, &hash).await {
                Ok(()) => warn!(user, "the password was reset by `tandem-server reset-password`"),
                Err(UserChangeError::Illegal(why)) => error!("the password could not be reset: {why}"),
                Err(error) => return debug!(%error, "the password has not been reset yet"),
            },
            Err(error) => error!(%error, "{} is damaged: repeat `tandem-server reset-password`", path.display()),
        }
        if let Err(error) = std::fs::remove_file(&path) {
            error!(%error, "{} cannot be removed", path.display());
        }
    }
}
