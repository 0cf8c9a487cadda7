//! The texts of long polls: lists of configurations with the control characters 1 and 2 between their parts
//! (compat/spec/config-auth-console.md §3.1).

use std::sync::Arc;

use indexmap::IndexMap;
use tandem_java as java;
use tandem_java::charset::Charset;

use super::error::ConfigError;
use super::key::ConfigKey;

const WORD: char = '\u{2}';
const LINE: char = '\u{1}';
/// Maximum number of configurations in one poll.
const KEYS_MAX: usize = 10_000;

/// The MD5 that a client has of each configuration.
pub type Probe = IndexMap<ConfigKey, Arc<str>>;

/// Reads `Listening-Configs`, which is encoded once more than other parameters. Text after the last line is ignored.
///
/// # Errors
/// The official message.
pub fn read(sent: &str) -> Result<Probe, ConfigError> {
    let invalid = || ConfigError::Illegal("invalid probeModify".to_owned());
    if java::is_blank(sent) {
        return Err(invalid());
    }
    let text = java::url_decode(sent, Charset::Utf8).map_err(ConfigError::Illegal)?;
    let mut probe = Probe::new();
    let lines = text.rfind(LINE).and_then(|end| text.get(..end));
    for line in lines.into_iter().flat_map(|lines| lines.split(LINE)) {
        let words: Vec<_> = line.split(WORD).collect();
        let (key, md5) = match *words.as_slice() {
            [data_id, group, md5] => (ConfigKey::new(data_id, group, ""), md5),
            [data_id, group, md5, tenant] => (ConfigKey::new(data_id, group, tenant), md5),
            _ => return Err(invalid()),
        };
        probe.insert(key, md5.into());
        if probe.len() > KEYS_MAX {
            return Err(invalid());
        }
    }
    Ok(probe)
}

/// The answer for changed configurations, in the order in which a Java hash map has them.
pub fn answer(mut changed: Vec<ConfigKey>) -> String {
    // The official map starts with this capacity.
    java::sized_hash_order(&mut changed, 8, |key| key.as_str().to_owned());
    let mut text = String::new();
    for key in changed {
        let [data_id, group, tenant] = key.parts();
        text.extend([&data_id, &WORD.to_string(), &group].map(String::as_str));
        if !java::is_blank(&tenant) {
            text.push(WORD);
            text.push_str(&tenant);
        }
        text.push(LINE);
    }
    java::url_encode(&text)
}

/// The same for clients that poll without waiting and are older than 2.0.4.
pub fn old_answer(changed: &[ConfigKey]) -> String {
    let part = |key: &ConfigKey| {
        let [data_id, group, _] = key.parts();
        format!("{data_id}:{group};")
    };
    changed.iter().map(part).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Observed on real 1.4.1; the ids are those of the recording.
    #[test]
    fn probes_are_read_as_there() {
        let keys =
            |sent: &str| read(sent).map(|probe| probe.into_keys().map(|key| key.to_string()).collect::<Vec<_>>());
        let refused = Err(ConfigError::Illegal("invalid probeModify".to_owned()));
        for (id, sent, expected) in [
            ("lp-blank", " ", refused.clone()),
            ("lp-malformed", "abc\u{1}", refused.clone()),
            ("lp-too-many-words", "a\u{2}b\u{2}c\u{2}d\u{2}e\u{1}", refused),
            ("lp-noterm", "h6.min\u{2}G\u{2}c9", Ok(vec![])),
            ("lp-mismatch-empty-tenant", "h6.min\u{2}G\u{2}bad\u{2}\u{1}", Ok(vec!["h6.min+G".to_owned()])),
            ("lp-double-encoded", "h6.min%02G%02bad%01", Ok(vec!["h6.min+G".to_owned()])),
            ("lp-plus-dataid", "a+b%25\u{2}G1\u{2}bad\u{1}", Ok(vec!["a b%25+G1".to_owned()])),
        ] {
            assert_eq!(keys(sent), expected, "{id}");
        }
        let many: String = (0..=KEYS_MAX).map(|number| format!("{number}\u{2}G\u{2}\u{1}")).collect();
        assert!(read(&many).is_err());
    }

    #[test]
    fn answers_are_written_as_there() {
        let key = |tenant| ConfigKey::new("h6.min", "DEFAULT_GROUP", tenant);
        let changed = vec![key(""), ConfigKey::new("h6.full", "G1", ""), key("h6ns")];
        assert_eq!(old_answer(&changed), "h6.min:DEFAULT_GROUP;h6.full:G1;h6.min:DEFAULT_GROUP;");
        // lp-mismatch-two
        assert_eq!(answer(changed), "h6.min%02DEFAULT_GROUP%01h6.min%02DEFAULT_GROUP%02h6ns%01h6.full%02G1%01");
        assert_eq!(answer(vec![ConfigKey::new("a b%", "G1", "")]), "a+b%25%02G1%01");
    }
}
