//! Texts of earlier answers, such as ids and tokens, for the requests of later cases.

use std::collections::BTreeMap;

use regex::Regex;

use super::answer::Answer;
use super::case::Case;
use super::raw::Step;

/// Taken texts by placeholder.
#[derive(Debug, Default)]
pub(super) struct Taken(BTreeMap<String, String>);

impl Taken {
    /// Keeps what the case takes of an answer. An expression that does not match leaves the earlier text.
    pub(super) fn take(&mut self, case: &Case, answer: &Answer) {
        for (name, text) in Self::values(case, answer) {
            self.insert(name, text.to_owned());
        }
    }

    /// The names and texts that the case takes of an answer.
    pub(super) fn values<'a>(case: &'a Case, answer: &'a Answer) -> impl Iterator<Item = (&'a str, &'a str)> {
        case.take.iter().filter_map(|(name, pattern)| {
            // Expressions are validated when the case is read.
            let found = Regex::new(pattern).ok()?.captures(&answer.body)?.get(1)?;
            Some((name.as_str(), found.as_str()))
        })
    }

    /// Has later requests use this text for the placeholder with this name.
    pub(super) fn insert(&mut self, name: &str, text: String) {
        self.0.insert(format!("{{{name}}}"), text);
    }

    /// The case with taken texts in place; `None` when it names none.
    pub(super) fn filled(&self, case: &Case) -> Option<Case> {
        let mut filled = case.clone();
        let mut is_changed = false;
        let headers = filled.headers.values_mut().chain(filled.params.values_mut());
        let sent = filled.raw.iter_mut().filter_map(|step| {
            if let Step::Send(text) | Step::Ask(text) | Step::Token(text) = step { Some(text) } else { None }
        });
        for text in headers.chain(sent).chain(&mut filled.raw_query).chain(&mut filled.body) {
            for (name, value) in self.0.iter().filter(|(name, _)| text.contains(name.as_str())).collect::<Vec<_>>() {
                *text = text.replace(name, value);
                is_changed = true;
            }
        }
        is_changed.then_some(filled)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(body: &str) -> Answer {
        Answer::plain(200, body)
    }

    #[test]
    fn later_requests_name_what_earlier_answers_said() {
        let case = |toml: &str| toml::from_str::<Case>(&format!("id = \"X\"\n{toml}")).expect("a case");
        let mut taken = Taken::default();
        let of = case(r#"take = { token = '"t":"([^"]+)"' }"#);
        taken.take(&of, &answer(r#"{"t":"abc"}"#));
        taken.take(&of, &answer("refused"));
        let later =
            taken.filled(&case("params = { a = \"{token}!\", b = \"{other}\" }\nheaders = { c = \"{token}\" }"));
        let later = later.expect("a placeholder");
        assert_eq!((later.params["a"].as_str(), later.params["b"].as_str()), ("abc!", "{other}"));
        assert_eq!(later.headers["c"], "abc");
        assert!(taken.filled(&case("params = { b = \"{other}\" }")).is_none());
    }
}
