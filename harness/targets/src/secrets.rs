//! Takes secrets out of a command line, before a parser, a message or a report can repeat them. [`tandem_results::secrets`] masks
//! them in results and logs.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::sync::LazyLock;

use percent_encoding::percent_decode_str;
use regex::Regex;
use tandem_results::quoted;
use tandem_results::secrets::{MASK, is_secret_property, remember};

use super::options::LaunchOptions;

/// A user and, if the URL has one, the password.
pub type UserInfo = (String, Option<String>);

/// The end of a text such as `a:8848+nacos`, where the next `@` begins a version.
static NEXT_GROUP: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(r"\+([0-9]+x)?(r?nacos|tandem)$").ok());

/// The start of each URL in a word that names targets.
static URL_START: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new(r"(?i)(^|[,+=x]\s*|^\s+)(url:)?[a-z]+://").ok());

/// Removes `USER:PASSWORD@` from the URLs in a command line. Returns the other words, and the users by `HOST[:PORT]`.
/// The password ends at the last `@` of its URL, so it needs no escaping; `%XX` is decoded.
pub fn take_out(words: impl IntoIterator<Item = OsString>) -> (Vec<OsString>, BTreeMap<String, UserInfo>) {
    let mut users = BTreeMap::new();
    let mut after_property = false;
    let clean = |word: OsString| {
        let text = word.to_string_lossy();
        let is_property =
            std::mem::replace(&mut after_property, text == "--property") || text.starts_with("--property=");
        if is_property || !text.contains('@') || !text.contains("://") {
            return word;
        }
        without_users(&text, &mut users).into()
    };
    (words.into_iter().map(clean).collect(), users)
}

fn without_users(word: &str, users: &mut BTreeMap<String, UserInfo>) -> String {
    let starts: Vec<_> = URL_START.iter().flat_map(|it| it.find_iter(word)).collect();
    let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let mut clean = word.get(..starts.first().map_or(word.len(), regex::Match::start)).unwrap_or_default().to_owned();
    for (position, start) in starts.iter().enumerate() {
        let end = starts.get(position + 1).map_or(word.len(), regex::Match::start);
        let mut rest = word.get(start.end()..end).unwrap_or_default();
        let is_version =
            |before: &str| !before.contains('@') && NEXT_GROUP.as_ref().is_some_and(|it| it.is_match(before));
        if let Some((info, place)) = rest.rsplit_once('@').filter(|it| !is_version(it.0)) {
            let (user, password) = info.split_once(':').map_or((info, None), |(user, password)| (user, Some(password)));
            let host = place.split(['/', ',', '?']).next().unwrap_or_default();
            users.insert(host.to_owned(), (decoded(user), password.map(decoded)));
            rest = place;
        }
        clean.extend([start.as_str(), rest]);
    }
    clean
}

/// A command line for a report: a user from a URL becomes `--user`, and secret properties are masked.
pub fn shown(words: impl IntoIterator<Item = OsString>) -> String {
    let (words, users) = take_out(words);
    let masked = |word: &OsString| {
        let word = word.to_string_lossy();
        let (flag, property) = word.strip_prefix("--property=").map_or(("", &*word), |it| ("--property=", it));
        let is_secret = |key: &str| !key.starts_with('-') && is_secret_property(key);
        match property.split_once('=') {
            Some((key, _)) if is_secret(key) => format!("{flag}{key}={MASK}"),
            _ => quoted(&word),
        }
    };
    let mut words: Vec<String> = words.iter().map(masked).collect();
    if let Some((user, _)) = users.into_values().next().filter(|_| !words.iter().any(|it| it.starts_with("--user"))) {
        words.push(format!("--user {}", quoted(&user)));
    }
    words.join(" ")
}

/// Has the values of the secret properties of a cluster masked wherever a node repeats them.
pub(super) fn remember_properties(options: &LaunchOptions) {
    let properties = options.properties.iter().chain(options.node_properties.values().flatten());
    for (_, value) in properties.filter(|(key, _)| is_secret_property(key)) {
        remember(value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<OsString> {
        line.split(' ').map(OsString::from).collect()
    }

    #[test]
    fn a_password_leaves_the_url_however_it_is_written() {
        for (written, password) in
            [("pw", "pw"), ("p%40w", "p@w"), ("p@w", "p@w"), ("a+b,c/d:e#f?", "a+b,c/d:e#f?"), ("", "")]
        {
            for start in
                ["http://", "https://", "url:http://", "--flag=url:http://", "HTTP://", "htp://", "2xurl:http://"]
            {
                let (line, users) = take_out(words(&format!("bench {start}me:{written}@a:1/x,http://me:{written}@b")));
                assert_eq!(line, words(&format!("bench {start}a:1/x,http://b")));
                let user = ("me".to_owned(), Some(password.to_owned()));
                assert_eq!(users, BTreeMap::from([("a:1".to_owned(), user.clone()), ("b".to_owned(), user)]));
            }
        }
    }

    #[test]
    fn other_words_stay() {
        let line = words(
            "2xnacos@1.4.1+tandem http://a:1+nacos@1.4.1 --property db.url=jdbc:mysql://u@h --property=a=b://c@d",
        );
        assert_eq!(take_out(line.clone()), (line, BTreeMap::new()));
    }

    #[test]
    fn a_report_shows_no_secret() {
        let line =
            "tandem bench load http://me:pw@a --property db.password.0=pw --property=x.secret.key=pw --password-file=f";
        let clean =
            "tandem bench load http://a --property db.password.0=*** --property=x.secret.key=*** --password-file=f";
        assert_eq!(shown(words(line)), format!("{clean} --user me"));
    }
}
