//! Deliberate differences of Tandem, as data of the cases.
//!
//! The expected answer is the reference's own answer with the named parts changed, so everything else must still match
//! the reference. The case fails when Tandem answers differently than the case says. The case also fails when the
//! difference has disappeared, because the row in `compat/DIFFERENCES.md` is then outdated.

use indexmap::IndexMap;
use serde::Deserialize;
use tandem_client::wire::Framing;
use tandem_results::Outcome;

use super::answer::{Answer, Origin};
use super::case::Compare;
use super::compare::{At, differences, noticed};
use super::normal::{Rules, set_field};

/// A deliberate difference in one case.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Kept {
    /// Id of the row in `compat/DIFFERENCES.md`.
    pub difference: String,
    /// The part of the result's id after the `@`: `cluster`, `tandem-asked`, …; empty for a single server. In the cases
    /// of later versions, the version that Tandem differs from; empty for all.
    #[serde(default)]
    pub at: String,
    /// Why the reference itself may sometimes show the difference. An answer like the reference's passes then.
    pub chance: Option<String>,
    /// Status that replaces the reference's.
    pub status: Option<u32>,
    /// Framing that replaces the reference's.
    pub framing: Option<Framed>,
    /// Headers that replace the reference's, by lower-case name. An empty value removes the header.
    #[serde(default)]
    pub headers: IndexMap<String, String>,
    /// Body that replaces the reference's.
    pub body: Option<String>,
    /// Pairs of a text in the reference's body and its replacement. Every text must occur in the body.
    #[serde(default)]
    pub replace: Vec<(String, String)>,
    /// JSON values by field name. They replace all values of these fields in the reference's body.
    #[serde(default)]
    pub fields: IndexMap<String, String>,
    /// Additional fields of which only presence and type are compared.
    #[serde(default)]
    pub volatile: Vec<String>,
    /// Texts that the body must contain. The rest of the body is not compared then.
    #[serde(default)]
    pub contains: Vec<String>,
    /// Texts for differences in the requests between members. Every such difference must contain one of the texts, and
    /// every text must occur.
    #[serde(default)]
    pub between: Vec<String>,
    /// Whether responses are compared by their meaning alone, as in the cases of later versions.
    #[serde(skip)]
    pub in_meaning: bool,
}

/// Framing of a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Framed {
    /// `Content-Length`.
    Length,
    /// `Transfer-Encoding: chunked`.
    Chunked,
    /// Neither.
    None,
}

impl Kept {
    /// Builds Tandem's expected answer from the reference's. `fill` replaces placeholders.
    ///
    /// # Errors
    /// A sentence, when the difference does not fit the reference's answer.
    pub fn expected(&self, reference: &Answer, fill: impl Fn(&str) -> String) -> Result<Answer, String> {
        let mut expected = reference.clone();
        expected.status = self.status.unwrap_or(reference.status);
        expected.framing = match self.framing {
            Some(Framed::Length) => Framing::Length,
            Some(Framed::Chunked) => Framing::Chunked,
            Some(Framed::None) => Framing::None,
            None => reference.framing,
        };
        for (name, value) in &self.headers {
            let value = Some(fill(value)).filter(|value| !value.is_empty());
            match name.as_str() {
                "content-type" => expected.content_type = value,
                "connection" => expected.connection = value,
                _ => match value {
                    Some(value) => drop(expected.headers.insert(name.clone(), vec![value])),
                    None => drop(expected.headers.remove(name)),
                },
            }
        }
        if let Some(body) = &self.body {
            expected.body = fill(body);
            if let Origin::Recording { cut } = &mut expected.origin {
                *cut = false;
            }
        }
        for (from, to) in &self.replace {
            let (from, to) = (fill(from), fill(to));
            if expected.body.contains(&from) {
                expected.body = expected.body.replace(&from, &to);
            } else if expected.origin != (Origin::Recording { cut: true }) {
                return Err(format!("the reference's response does not contain `{from}`"));
            }
        }
        for (field, value) in &self.fields {
            expected.body = set_field(&expected.body, field, &fill(value));
        }
        Ok(expected)
    }

    /// Compares an answer with the expected one according to the rules of the case.
    ///
    /// # Errors
    /// A sentence that describes the first mismatch.
    pub fn check(
        &self,
        reference: At<'_>,
        observed: At<'_>,
        rules: &Rules,
        fill: impl Fn(&str) -> String,
    ) -> Result<(), String> {
        let expected = self.expected(reference.answer, &fill)?;
        let mut rules = rules.clone();
        self.volatile.iter().for_each(|field| rules.also_volatile(field));
        if !self.contains.is_empty() {
            rules.compare = Compare::Status;
        } else if self.body.is_some() {
            rules.compare = Compare::All;
        }
        if let Some(text) = self.differences(At { answer: &expected, ..reference }, observed, &rules) {
            return Err(text);
        }
        match self.lacks(observed.answer, fill) {
            Some(text) => Err(format!("the body does not contain `{text}`")),
            None => Ok(()),
        }
    }

    /// The differences that count for this entry.
    pub fn differences(&self, expected: At<'_>, observed: At<'_>, rules: &Rules) -> Option<String> {
        if self.in_meaning { noticed(expected, observed, rules) } else { differences(expected, observed, rules) }
    }

    /// The first required text that is missing in the body.
    fn lacks(&self, observed: &Answer, fill: impl Fn(&str) -> String) -> Option<String> {
        self.contains.iter().map(|text| fill(text)).find(|text| !observed.body.contains(text.as_str()))
    }

    /// Compares the differences in the requests between members with the field `between`. Returns the first mismatch.
    pub fn unlike(&self, between: &[String]) -> Option<String> {
        let unsaid = between.iter().find(|found| !self.between.iter().any(|text| found.contains(text.as_str())));
        if let Some(found) = unsaid {
            return Some(found.clone());
        }
        let gone = self.between.iter().find(|text| !between.iter().any(|found| found.contains(text.as_str())))?;
        Some(format!("the expected difference `{gone}` between members did not occur"))
    }

    /// Whether the entry changes the expected answer at all.
    pub(crate) fn says_something(&self) -> bool {
        let Self { difference, at, chance, .. } = self.clone();
        *self != Self { difference, at, chance, ..Self::default() }
    }

    /// The verdict on a case. `row` describes the deliberate difference, `found` the observed one, and `said` whether
    /// the answer matches the case's definition.
    pub fn verdict(&self, row: &str, found: Option<&str>, said: Result<(), String>) -> (Outcome, String) {
        match (found, said) {
            (None, _) if self.chance.is_some() => (Outcome::Pass, String::new()),
            (None, _) => (
                Outcome::Fail,
                format!(
                    "the response equals the reference's response, so this listed difference is out of date: {row}"
                ),
            ),
            (Some(found), Ok(())) => (Outcome::Kept, format!("{row} ({found})")),
            (Some(_), Err(text)) => {
                (Outcome::Fail, format!("differs, but not in the listed way: {text} – the list says {row}"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(body: &str) -> Answer {
        Answer {
            content_type: Some("text/plain".to_owned()),
            connection: Some("close".to_owned()),
            ..Answer::plain(500, body)
        }
    }

    fn kept(toml: &str) -> Kept {
        toml::from_str(&format!("difference = \"D1\"\n{toml}")).expect("kept")
    }

    #[test]
    fn what_is_not_named_is_the_reference_s() {
        let said = kept("status = 200\nheaders = { connection = \"\" }\nreplace = [[\"a{x}\", \"b\"]]");
        let expected = said.expected(&answer("1 a2 3"), |text| text.replace("{x}", "2")).expect("an expectation");
        assert_eq!((expected.status, expected.connection.as_deref(), expected.body.as_str()), (200, None, "1 b 3"));
        assert_eq!(expected.content_type.as_deref(), Some("text/plain"));
        let said = kept("fields = { checksum = '\"c\"' }\nframing = \"chunked\"");
        let expected = said.expected(&answer("{\"checksum\":\"x\",\"y\":1}"), str::to_owned).expect("an expectation");
        assert_eq!((expected.body.as_str(), expected.framing), ("{\"checksum\":\"c\",\"y\":1}", Framing::Chunked));
    }

    #[test]
    fn a_reference_that_changed_is_told() {
        let said = kept("replace = [[\"old\", \"new\"]]");
        assert_eq!(
            said.expected(&answer("x"), str::to_owned),
            Err("the reference's response does not contain `old`".to_owned())
        );
    }

    #[test]
    fn differences_between_members_are_all_said_and_all_there() {
        let said = kept("between = [\"body\", \"parameters `x`\"]");
        let found = |texts: &[&str]| said.unlike(&texts.iter().map(|it| (*it).to_owned()).collect::<Vec<_>>());
        assert_eq!(found(&["body `` ≠ `y`", "parameters `x` ≠ ``"]), None);
        assert_eq!(found(&["body `` ≠ `y`", "line"]), Some("line".to_owned()));
        assert_eq!(
            found(&["body `` ≠ `y`"]),
            Some("the expected difference `parameters `x`` between members did not occur".to_owned())
        );
        assert!(said.says_something() && !kept("at = \"cluster\"").says_something());
    }
}
