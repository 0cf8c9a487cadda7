//! What a node refuses for safety, unless the operator names it: `tandem.auth.allow` and `tandem.cluster.tolerate`.

use tandem_common::SettingsError;

use super::Note;
use super::layers::Layers;

const ALLOW: &str = "tandem.auth.allow";
const TOLERATE: &str = "tandem.cluster.tolerate";

/// A behaviour of official nodes that is unsafe (compat/DIFFERENCES.md A6, L11, A10).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Allowance {
    /// The password `nacos` counts from every host.
    DefaultPassword,
    /// Anybody may set the first password.
    FirstPassword,
    /// Tokens are signed with a key of the official examples.
    PublicKey,
    /// The resource of a permission is a regular expression.
    RegexPermissions,
}

impl Allowance {
    const ALL: [Allowance; 4] = [Self::DefaultPassword, Self::FirstPassword, Self::PublicKey, Self::RegexPermissions];

    /// Its name in the setting.
    pub fn name(self) -> &'static str {
        match self {
            Self::DefaultPassword => "default-password",
            Self::FirstPassword => "first-password",
            Self::PublicKey => "public-key",
            Self::RegexPermissions => "regex-permissions",
        }
    }

    /// The line for settings that allow these already.
    pub fn line(self, allowed: &[Allowance]) -> String {
        let names: Vec<_> = allowed.iter().filter(|it| **it != self).chain([&self]).map(|it| it.name()).collect();
        format!("{ALLOW}={}", names.join(","))
    }

    fn risk(self) -> &'static str {
        match self {
            Self::DefaultPassword => "anybody can log in as the administrator until its password is changed",
            Self::FirstPassword => "anybody can set the administrator's password while it is the default one",
            Self::PublicKey => "anybody can forge a token for any user with the key from the Nacos examples",
            Self::RegexPermissions => {
                "a permission for a.b also grants access to axb, and a permission for one group may grant access to \
                 others"
            }
        }
    }
}

/// Something that all members of a cluster must have in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names explain them")]
pub enum Topic {
    Authentication,
    SigningKey,
    Version,
    Database,
    Clock,
    MemberList,
}

impl Topic {
    const ALL: [Topic; 6] =
        [Self::Authentication, Self::SigningKey, Self::Version, Self::Database, Self::Clock, Self::MemberList];

    fn name(self) -> &'static str {
        match self {
            Self::Authentication => "authentication",
            Self::SigningKey => "signing-key",
            Self::Version => "version",
            Self::Database => "database",
            Self::Clock => "clock",
            Self::MemberList => "member-list",
        }
    }

    /// The line that lets a node start although it differs in this.
    pub fn line(self) -> String {
        format!("{TOLERATE}={}", self.name())
    }
}

pub(crate) fn allowed(layers: &Layers) -> Result<Vec<Allowance>, SettingsError> {
    named(layers, ALLOW, &Allowance::ALL, Allowance::name)
}

pub(crate) fn tolerated(layers: &Layers) -> Result<Vec<Topic>, SettingsError> {
    named(layers, TOLERATE, &Topic::ALL, Topic::name)
}

pub(crate) fn warnings(layers: &Layers) -> Result<Vec<Note>, SettingsError> {
    let warning = |it: Allowance| Note::Warning(format!("{ALLOW} has {}: {}", it.name(), it.risk()));
    Ok(allowed(layers)?.into_iter().map(warning).collect())
}

fn named<T: Copy>(layers: &Layers, key: &str, all: &[T], name: fn(T) -> &'static str) -> Result<Vec<T>, SettingsError> {
    let find = |word: &String| {
        all.iter().copied().find(|it| name(*it).eq_ignore_ascii_case(word)).ok_or_else(|| {
            let names: Vec<_> = all.iter().copied().map(name).collect();
            SettingsError(format!(
                "{key} contains {word:?}, but it accepts only {}, separated by commas",
                names.join(", ")
            ))
        })
    };
    layers.list(key)?.iter().map(find).collect()
}
