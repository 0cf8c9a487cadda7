//! Names every setting that has no effect. One about storage, authentication or TLS prevents the start: the operator
//! would believe in data or in protection that is not there.

use std::fmt;

use tandem_common::SettingsError;

use super::keys::{self, Use};
use super::layers::{Layers, Origin};
use super::{Note, environment};

/// The beginnings of variables that are meant for this node. Others may belong to any program.
const OWN_VARIABLES: [&str; 6] = ["NACOS_", "TANDEM_", "SPRING_", "SERVER_SSL", "MYSQL_SERV", "EMBEDDED_"];

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Note::Unknown(key, origin) => {
                write!(f, "{key} (from {origin}) is an unknown key")?;
                keys::nearest(key).map_or(Ok(()), |right| write!(f, "; did you mean {right}?"))
            }
            Note::Misspelt(name, right) => {
                write!(f, "the environment variable {name} is unknown; did you mean {right}?")
            }
            Note::Ignored(name, why) => write!(f, "{name} has no effect here: {why}"),
            Note::Warning(sentence) => f.write_str(sentence),
        }
    }
}

/// The remarks on all keys and variables.
pub(crate) fn of(layers: &Layers) -> Result<Vec<Note>, SettingsError> {
    for (key, why) in keys::NOT_OFFERED {
        if let Some(found) = layers.get(key)?.filter(|_| layers.switch(key, false) != Ok(false)) {
            return Err(SettingsError(format!("{key} is \"{}\" (from {}), but {why}", found.value, found.origin)));
        }
    }
    let mut notes = Vec::new();
    for (key, origin) in layers.keys() {
        match keys::usage(key) {
            Some(Use::Honoured(_)) => {}
            Some(Use::Ignored(why)) => notes.push(Note::Ignored(key.to_owned(), why)),
            None if layers.is_placeholder(key) || key == environment::SERVERS => {}
            None => notes.push(unknown(layers, key, origin)?),
        }
    }
    notes.extend(environment::ignored(layers).into_iter().map(|(name, why)| Note::Ignored(name.to_owned(), why)));
    for (name, right) in environment::misspelt(layers).into_iter().filter(|(name, _)| !layers.is_placeholder(name)) {
        let is_own = OWN_VARIABLES.iter().any(|prefix| name.starts_with(prefix)) && layers.environment(&name).is_some();
        if is_own
            && keys::slips(&name, &right, 2).is_some()
            && layers.environment(&right).is_none()
            && environment::is_critical(&right)
        {
            return Err(refusal(&format!("the environment variable {name}"), Some(&right)));
        }
        notes.push(Note::Misspelt(name, right));
    }
    let unused = environment::lookalikes(layers).map(|name| format!("the environment variable {name} has no effect"));
    Ok(notes.into_iter().chain(unused.chain(layers.warnings.clone()).map(Note::Warning)).collect())
}

fn unknown(layers: &Layers, key: &str, origin: &Origin) -> Result<Note, SettingsError> {
    let near = keys::nearest(key);
    // The rest of a line with a wrong separator, such as a full-width `＝`, is part of its key, and may be a secret.
    let name: String = key.chars().take_while(|c| c.is_ascii_graphic()).collect();
    let is_blank = layers.text(key) == Ok(None) && name == key;
    match !is_blank && (keys::is_critical(key) || keys::nearest_honoured(key).is_some_and(keys::is_critical)) {
        true if name != key => Err(SettingsError(format!("{origin} has a character that is not ASCII after {name:?}"))),
        true => Err(refusal(&format!("{key} (from {origin})"), near)),
        // A secret that has slipped to the next line looks like such a key.
        false if near.is_none() && !key.contains('.') => {
            Ok(Note::Warning(format!("{origin} contains no key that this node knows")))
        }
        false => Ok(Note::Unknown(key.escape_debug().to_string(), origin.clone())),
    }
}

fn refusal(what: &str, near: Option<&str>) -> SettingsError {
    let way_out = near.map_or("remove it".to_owned(), |right| format!("write {right}, or remove it"));
    SettingsError(format!("{what} is unknown, and may affect storage, authentication or TLS: {way_out}"))
}
