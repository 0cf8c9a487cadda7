//! The values for a copy of a node, as `tandem rehearse` starts one. The copy has secrets of its own.

use std::collections::BTreeMap;

use rand::RngExt as _;
use rand::distr::Alphanumeric;
use serde::Serialize;
use tandem_text::spelling::{canonical, is_same_key};

use super::auth::{SigningKey, is_published};
use super::keys;
use super::layers::{Layers, Origin, is_secret};

/// All that files and variables state.
#[derive(Debug, Default, Serialize)]
pub struct Duplicate {
    /// The value that counts, under the usual spelling of each name that a source has, and under the main name.
    values: BTreeMap<String, String>,
    /// The keys whose placeholders have no value, each with a sentence that says so.
    unresolved: BTreeMap<String, String>,
}

impl Duplicate {
    pub(crate) fn of(layers: &Layers) -> Self {
        let (mut copy, mut stand_ins) = (Duplicate::default(), BTreeMap::new());
        for (written, _) in layers.keys().filter(|(_, origin)| !matches!(origin, Origin::Flag(_))) {
            let name = keys::names().find(|name| is_same_key(name, written)).unwrap_or(written);
            let main = keys::main_name(name);
            match layers.text(main) {
                Ok(None) => {}
                Ok(Some(mut value)) => {
                    if needs_stand_in(main, &value) {
                        value = stand_ins.entry(value).or_insert_with_key(|secret| of_same_shape(secret)).clone();
                    }
                    copy.values.extend([name, main].map(|key| (key.to_owned(), value.clone())));
                }
                Err(error) => drop(copy.unresolved.insert(name.to_owned(), error.0)),
            }
        }
        copy
    }
}

/// What everybody knows stays, because nodes treat it differently.
fn needs_stand_in(key: &str, value: &str) -> bool {
    let is_credential = ["token", "accesskey"].iter().any(|word| canonical(key).ends_with(word));
    let is_public = is_published(value) || SigningKey::parse(value).is_some_and(|key| key.is_public());
    (is_secret(key) || is_credential) && !is_public
}

/// Random letters and digits in the places of those of a secret. A key stays as long, and valid or invalid Base64.
fn of_same_shape(secret: &str) -> String {
    let mut random = rand::rng();
    secret.chars().map(|it| if it.is_alphanumeric() { random.sample(Alphanumeric).into() } else { it }).collect()
}

#[cfg(test)]
mod tests {
    use crate::flags::Flags;
    use crate::sources::Sources;

    #[test]
    fn a_copy_has_other_secrets_of_the_same_length() {
        let home = tempfile::tempdir().unwrap();
        let (key, identity) = ("U2VjcmV0T2ZUaGVSZWFsQ2x1c3RlcjAxMjM0NTY3ODk=", "identity-of-the-real-cluster");
        let variables = [
            ("NACOS_HOME", home.path().to_str().unwrap()),
            ("NACOS_CORE_AUTH_PLUGIN_NACOS_TOKEN_SECRET_KEY", key),
            ("NACOS_CORE_AUTH_SERVER_IDENTITY_VALUE", identity),
        ];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let values = Sources::read(&Flags::default(), variables.into()).unwrap().copy().values;
        for secret in [key, identity] {
            assert!(values.values().all(|it| it != secret), "{values:?}");
            assert!(values.values().any(|it| it.len() == secret.len()), "{values:?}");
        }
    }
}
