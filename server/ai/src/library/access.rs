//! Who may read and change an entry (compat/spec/ai-registries.md §5). A user always needs the permission for its name too.
//!
//! | requester | reads | changes |
//! |---|---|---|
//! | its owner, an administrator, and everybody where operators need no login | yes | yes |
//! | a user with a grant for the entry | yes | if the grant has `w` |
//! | any other user, and a client without a login | if it is public | no |

use tandem_auth::resource::{self, Action};

use super::{Entry, Kind};
use crate::Registries;
use crate::error::{ACCESS_DENIED, INVALID, MISSING, Result};

/// Maximum characters of a name.
const NAME_CHARS_MAX: usize = 128;

impl Registries<'_> {
    /// Validates the name of an entry, and checks the permission for it. Clients make a folder of the name.
    pub(super) fn permit_entry(self, kind: Kind, name: &str, action: Action) -> Result<()> {
        if name.is_empty() {
            return Err(MISSING.because(format!("the {} has no name", kind.word())));
        }
        let has_sign = name.contains(|it: char| it.is_control() || matches!(it, '/' | '\\' | '*' | ':'));
        if has_sign || name.starts_with('.') || name.trim() != name || name.chars().count() > NAME_CHARS_MAX {
            return Err(INVALID.because(format!(
                "a name has at most {NAME_CHARS_MAX} characters, contains no / \\ * or colon, does not start with a \
                 dot, and does not start or end with a space"
            )));
        }
        self.permit(name, action)
    }

    /// The resource of the permission that is a grant for an entry.
    fn grant_resource(self, entry: &Entry) -> String {
        // With a colon, a permission for data such as `*:*:*` would match it.
        let namespace = self.namespace().replace(':', "%3A");
        format!("@@visibility/{namespace}/{}/{}", entry.kind.word(), entry.name)
    }

    fn is_entitled(self, entry: &Entry, action: Action) -> bool {
        if self.requester.is_privileged() {
            return true;
        }
        let Some(user) = self.requester.known_user() else { return false };
        user.name == entry.owner || user.may(&self.grant_resource(entry), action)
    }

    /// Whether the scope of an entry admits the requester.
    pub(super) fn sees(self, entry: &Entry) -> bool {
        !entry.is_private || self.is_entitled(entry, Action::Read)
    }

    /// Whether the requester may change an entry.
    pub fn may_change(self, entry: &Entry) -> bool {
        self.requester.may(&resource::of_ai(self.tenant, &entry.name), Action::Write)
            && self.is_entitled(entry, Action::Write)
    }

    /// Checks that the requester may change an entry that exists. The audit log gets a denial.
    pub(super) fn check_ownership(self, entry: &Entry) -> Result<()> {
        if self.is_entitled(entry, Action::Write) {
            return Ok(());
        }
        let grant = self.grant_resource(entry);
        tandem_auth::not_allowed(&grant, Action::Write);
        Err(ACCESS_DENIED.because(format!(
            "only its owner, an administrator or a user with the permission {grant} may change the {} {}",
            entry.kind.word(),
            entry.name
        )))
    }
}
