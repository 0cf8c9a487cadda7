//! Who sends a request, and which configurations are closed to all but administrators.
//!
//! Prompts, skills and agent specifications are stored in the [`LIBRARY_GROUPS`]. They have owners and scopes, which a permission
//! for configurations knows nothing about. So other users reach them only through their registry.

use tandem_auth::User;
use tandem_auth::resource::Action;

use crate::key::ConfigKey;

/// The groups of the entries of prompts, skills and agent specifications, and of their versions.
pub const LIBRARY_GROUPS: [&str; 2] = ["ai-library", "ai-library-version"];

/// Whether a group is one of the [`LIBRARY_GROUPS`]. A database server may ignore the case of a name, and blanks at its end.
pub fn is_library_group(group: &str) -> bool {
    LIBRARY_GROUPS.iter().any(|known| known.eq_ignore_ascii_case(group.trim_end_matches(' ')))
}

/// Whether a name of the form `namespace:group:config/dataId` has one of the [`LIBRARY_GROUPS`].
fn is_library_resource(resource: &str) -> bool {
    let up_to_kind = resource.split_once(':').and_then(|(_, rest)| rest.split('/').next());
    up_to_kind.and_then(|it| it.strip_suffix(":config")).is_some_and(is_library_group)
}

/// The sender of a request.
#[derive(Debug, Clone, Copy)]
pub enum Requester<'a> {
    /// A member, or any caller where operators need no login. Everything is permitted.
    Trusted,
    /// A user whose permissions are checked.
    User(&'a User),
    /// A caller of the client API where only operators must log in. It needs no permission. It has a user if it has logged in anyway.
    OpenClient(Option<&'a User>),
}

impl<'a> From<Option<&'a User>> for Requester<'a> {
    fn from(user: Option<&'a User>) -> Self {
        user.map_or(Requester::Trusted, Requester::User)
    }
}

impl<'a> Requester<'a> {
    /// The user whose permissions are checked.
    pub fn checked_user(self) -> Option<&'a User> {
        match self {
            Requester::User(user) => Some(user),
            Requester::Trusted | Requester::OpenClient(_) => None,
        }
    }

    /// The user who has logged in, whether that was required or not.
    pub fn known_user(self) -> Option<&'a User> {
        match self {
            Requester::User(user) => Some(user),
            Requester::OpenClient(user) => user,
            Requester::Trusted => None,
        }
    }

    /// Whether the requester has the rights of an administrator.
    pub fn is_privileged(self) -> bool {
        matches!(self, Requester::Trusted) || self.known_user().is_some_and(User::is_admin)
    }

    /// Whether the requester may access a resource of any kind.
    pub fn may(self, resource: &str, action: Action) -> bool {
        if is_library_resource(resource) {
            return self.is_privileged();
        }
        self.checked_user().is_none_or(|user| user.may(resource, action))
    }

    /// Whether a configuration is closed to the requester, whatever its permissions are.
    pub(super) fn is_barred_from(self, key: &ConfigKey) -> bool {
        is_library_group(key.escaped_group()) && !self.is_privileged()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_resource_names_agree_on_the_closed_groups() {
        let stranger = Requester::OpenClient(None);
        for (group, tenant, is_closed) in [
            ("ai-library", "", true),
            ("ai-library-version", "a:b/c", true),
            ("AI-Library  ", "dev", true),
            ("ai-library-2", "", false),
            ("G", "ai-library", false),
        ] {
            let key = ConfigKey::new("skill.pdf:0.0.1", group, tenant);
            assert_eq!(stranger.is_barred_from(&key), is_closed, "{key}");
            assert_eq!(stranger.may(&key.resource(), Action::Read), !is_closed, "{key}");
            assert!(!Requester::Trusted.is_barred_from(&key));
        }
    }
}
