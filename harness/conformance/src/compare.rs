//! Describes the differences between two answers.

use tandem_results::{Differs, Field, Level};

use super::answer::{Answer, Origin, kept};
use super::case::Compare;
use super::meaning;
use super::normal::Rules;
use super::place::Place;
use super::raw::{self, BareAnswer};

/// An answer and the server that gave it.
#[derive(Debug, Clone, Copy)]
pub struct At<'a> {
    /// The answer.
    pub answer: &'a Answer,
    /// Addresses and ports of the server.
    pub place: &'a Place,
}

/// A difference between two answers.
struct Part {
    level: Level,
    /// Description without values, so that reports can count equal differences of many cases.
    what: String,
    /// Description with values, the expected one first.
    text: String,
}

/// Describes all differences with the expected value first, e.g. `status 500 ≠ 501; body byte 17: …`. Returns `None`
/// for equal answers.
pub fn differences(expected: At<'_>, observed: At<'_>, rules: &Rules) -> Option<String> {
    let found = parts(expected, observed, &adapted(expected, observed, rules));
    (!found.is_empty()).then(|| found.into_iter().map(|it| it.text).collect::<Vec<_>>().join("; "))
}

/// Lists the differences by level, including those that a client would notice. Returns an empty list for equal answers.
pub(crate) fn levels(expected: At<'_>, observed: At<'_>, rules: &Rules) -> Vec<Differs> {
    levels_and_fields(expected, observed, rules).0
}

/// Lists the differences by level, with the values of what a client would notice.
pub fn levels_and_fields(expected: At<'_>, observed: At<'_>, rules: &Rules) -> (Vec<Differs>, Vec<Field>) {
    let rules = adapted(expected, observed, rules);
    let (a, b) = if rules.compare == Compare::All { bodies(expected, observed, &rules) } else { Default::default() };
    let expected_answers = bare_answers(&rules, expected.answer.status, &a);
    let observed_answers = bare_answers(&rules, observed.answer.status, &b);
    let mut found = parts(expected, observed, &rules);
    if expected_answers == observed_answers {
        // The text of a raw conversation includes headers, which clients do not notice.
        found.iter_mut().for_each(|it| it.level = Level::Wire);
    }
    let noticed =
        meaning::differs(&expected_answers, &observed_answers, rules.client_call, |text| rules.readable(text));
    let (descriptions, fields): (Vec<String>, Vec<Field>) = noticed.0.into_iter().unzip();
    let of_meaning = descriptions.into_iter().map(|what| Differs { level: Level::Meaning, what });
    let others = found.into_iter().map(|part| Differs { level: part.level, what: part.what });
    (of_meaning.chain(others).collect(), fields)
}

/// Describes the differences that a client would notice. Returns `None` if there are none.
pub(crate) fn noticed(expected: At<'_>, observed: At<'_>, rules: &Rules) -> Option<String> {
    let found = levels(expected, observed, rules).into_iter().filter(|it| it.level == Level::Meaning);
    Some(found.map(|it| it.what).collect::<Vec<_>>().join("; ")).filter(|it| !it.is_empty())
}

/// Status and body of every answer of a case. A conversation in raw bytes may have several.
fn bare_answers(rules: &Rules, status: u32, body: &str) -> Vec<BareAnswer> {
    if rules.is_raw { raw::bare_answers(body) } else { vec![BareAnswer { status, body: body.to_owned() }] }
}

fn adapted(expected: At<'_>, observed: At<'_>, rules: &Rules) -> Rules {
    let mut rules = rules.clone();
    let different_ports = expected.place.open_port != observed.place.open_port;
    if different_ports && expected.answer.body.contains(&expected.place.open_port.to_string()) {
        // The checksum of a service depends on the port of the listening instance.
        rules.also_volatile("checksum");
    }
    rules
}

fn parts(expected: At<'_>, observed: At<'_>, rules: &Rules) -> Vec<Part> {
    let (a, b) = (expected.answer, observed.answer);
    let mut found = Vec::new();
    if a.status != b.status {
        let text = format!("status {} ≠ {}", a.status, b.status);
        found.push(Part { level: Level::Text, what: text.clone(), text });
    }
    let mut on_the_wire = |what: &str, text: String| {
        found.push(Part { level: Level::Wire, what: what.to_owned(), text });
    };
    if a.reason_phrase != b.reason_phrase {
        let word = |present| if present { "present" } else { "absent" };
        on_the_wire("reason phrase", format!("reason phrase {} ≠ {}", word(a.reason_phrase), word(b.reason_phrase)));
    }
    let mut header = |name: &str, a: Option<String>, b: Option<String>| {
        if a != b {
            let word = |v: Option<String>| v.map_or_else(|| "absent".to_owned(), |v| format!("`{v}`"));
            on_the_wire(&format!("header {name}"), format!("{name} {} ≠ {}", word(a), word(b)));
        }
    };
    header("Content-Type", a.content_type.clone(), b.content_type.clone());
    header("Connection", a.connection.clone(), b.connection.clone());
    // A recording has only the last line of a repeated header.
    let last_only = a.origin != Origin::Live || b.origin != Origin::Live;
    let lines = |at: At<'_>, name: &str| {
        let lines = at.answer.headers.get(name)?;
        let text = if last_only { lines.last().cloned()? } else { lines.join(", ") };
        Some(rules.header(name, &text, at.place))
    };
    let names: std::collections::BTreeSet<_> = a.headers.keys().chain(b.headers.keys()).collect();
    for name in names {
        header(name, lines(expected, name), lines(observed, name));
    }
    if a.framing != b.framing {
        on_the_wire("framing", format!("framing {:?} ≠ {:?}", a.framing, b.framing));
    }
    if rules.compare == Compare::All {
        let (a, b) = bodies(expected, observed, rules);
        if a != b {
            let at = a.bytes().zip(b.bytes()).take_while(|(x, y)| x == y).count();
            let text = format!("body byte {at}: `{}` ≠ `{}`", excerpt(&a, at), excerpt(&b, at));
            found.push(Part { level: Level::Text, what: "body".to_owned(), text });
        }
    }
    found
}

/// Both bodies in their common form. When a recording is cut, both bodies are cut.
fn bodies(expected: At<'_>, observed: At<'_>, rules: &Rules) -> (String, String) {
    let cut = [expected, observed].iter().any(|at| at.answer.origin == Origin::Recording { cut: true });
    let text = |at: At<'_>| {
        let body = &at.answer.body;
        rules.normal(if cut { kept(body) } else { body }, at.place)
    };
    let (mut a, mut b) = (text(expected), text(observed));
    if cut {
        // Masked values may have had different lengths, so the cut bodies may end at different positions.
        let shorter = a.chars().count().min(b.chars().count());
        a = a.chars().take(shorter).collect();
        b = b.chars().take(shorter).collect();
    }
    (a, b)
}

/// Part of a text around a byte position.
fn excerpt(text: &str, at: usize) -> String {
    let from = (0..=at.saturating_sub(12)).rev().find(|i| text.is_char_boundary(*i)).unwrap_or(0);
    let rest = text.get(from..).unwrap_or_default();
    let shown: String = rest.chars().take(48).collect();
    let (before, after) = (if from > 0 { "…" } else { "" }, if shown.len() < rest.len() { "…" } else { "" });
    format!("{before}{shown}{after}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::case::Topology;
    use tandem_client::wire::Framing;

    fn answer(status: u32, body: &str) -> Answer {
        Answer { content_type: Some("text/plain".to_owned()), ..Answer::plain(status, body) }
    }

    fn place(address: &str, open_port: u16) -> Place {
        Place::of(vec![address.to_owned()], [open_port, 65_001, 65_002])
    }

    fn rules(toml: &str) -> Rules {
        let text = format!("id = \"X\"\nmethod = \"GET\"\npath = \"/\"\n{toml}");
        Rules::of(&toml::from_str(&text).expect("case"), Topology::Standalone)
    }

    fn diff(a: &Answer, b: &Answer, rules: &Rules) -> Option<String> {
        let (p, q) = (place("127.0.0.1:1000", 9499), place("127.0.0.1:2000", 9499));
        differences(At { answer: a, place: &p }, At { answer: b, place: &q }, rules)
    }

    #[test]
    fn equal_answers_of_two_addresses_do_not_differ() {
        let (a, b) = (answer(200, "at 127.0.0.1:1000 {\"t\":1}"), answer(200, "at 127.0.0.1:2000 {\"t\":22}"));
        assert_eq!(diff(&a, &b, &rules("volatile = [\"t\"]")), None);
        assert!(diff(&a, &b, &rules("")).is_some());
    }

    #[test]
    fn every_part_is_named() {
        let a = answer(500, "caused: x;");
        let mut b = answer(501, "caused: y;");
        b.reason_phrase = true;
        b.content_type = None;
        b.connection = Some("close".to_owned());
        b.framing = Framing::Chunked;
        b.headers.insert("allow".to_owned(), vec!["GET".to_owned()]);
        let text = diff(&a, &b, &rules("")).expect("differs");
        for part in [
            "status 500 ≠ 501",
            "reason phrase absent ≠ present",
            "Content-Type `text/plain` ≠ absent",
            "Connection absent ≠ `close`",
            "allow absent ≠ `GET`",
            "framing Length ≠ Chunked",
            "body byte 8: `caused: x;` ≠ `caused: y;`",
        ] {
            assert!(text.contains(part), "{part} not in {text}");
        }
    }

    #[test]
    fn a_difference_stands_at_the_level_where_it_begins_to_matter() {
        let seen = |a: &Answer, b: &Answer, toml: &str| {
            let (p, q) = (place("127.0.0.1:1000", 9499), place("127.0.0.1:2000", 9499));
            let found = levels(At { answer: a, place: &p }, At { answer: b, place: &q }, &rules(toml));
            found.into_iter().map(|it| format!("{:?} {}", it.level, it.what)).collect::<Vec<_>>().join("; ")
        };
        let mut dressed = answer(200, "ok");
        dressed.reason_phrase = true;
        assert_eq!(seen(&answer(200, "ok"), &dressed, ""), "Wire reason phrase");
        assert_eq!(seen(&answer(404, "a"), &answer(500, "b"), ""), "Text status 404 ≠ 500; Text body");
        assert_eq!(
            seen(&answer(200, "{\"a\":1,\"t\":2}"), &answer(200, "{\"t\":\"x\",\"a\":\"1\"}"), "volatile = [\"t\"]"),
            "Text body"
        );
        let found = seen(&answer(200, "{\"a\":1}"), &answer(500, "{\"a\":1}"), "");
        assert_eq!(found, "Meaning fails with status 500; Text status 200 ≠ 500");
        let raw = |header: &str, body: &str| answer(200, &format!("HTTP/1.1 200\n{header}\n\n{body}\n"));
        let steps = "raw = [{ send = 'x' }, 'answer']";
        assert_eq!(seen(&raw("A: 1", "ok"), &raw("B: 1", "ok"), steps), "Wire body");
        assert_eq!(seen(&raw("A: 1", "ok"), &raw("A: 1", "no"), steps), "Meaning another text; Text body");
    }

    #[test]
    fn status_only_cases_still_compare_headers() {
        let rules = rules("compare = \"status\"\nreason = \"r\"");
        assert_eq!(diff(&answer(500, "a"), &answer(500, "b"), &rules), None);
        let mut other = answer(500, "b");
        other.connection = Some("close".to_owned());
        assert!(diff(&answer(500, "a"), &other, &rules).is_some());
    }

    #[test]
    fn recordings_are_compared_as_far_as_they_go() {
        let long = "x".repeat(5000);
        let mut recorded = answer(200, &long[..4096]);
        recorded.origin = Origin::Recording { cut: true };
        recorded.headers.insert("vary".to_owned(), vec!["c".to_owned()]);
        let mut live = answer(200, &long);
        live.headers.insert("vary".to_owned(), vec!["a".to_owned(), "c".to_owned()]);
        assert_eq!(diff(&recorded, &live, &rules("")), None);
        recorded.origin = Origin::Recording { cut: false };
        assert!(diff(&recorded, &live, &rules("")).is_some());
    }

    #[test]
    fn another_listening_port_excuses_the_checksum_only() {
        let (p, q) = (place("127.0.0.1:1", 9499), place("127.0.0.1:1", 40000));
        let (a, b) =
            (answer(200, "{\"port\":9499,\"checksum\":\"a\"}"), answer(200, "{\"port\":40000,\"checksum\":\"b\"}"));
        assert_eq!(differences(At { answer: &a, place: &p }, At { answer: &b, place: &q }, &rules("")), None);
        let c = answer(200, "{\"port\":40001,\"checksum\":\"b\"}");
        assert!(differences(At { answer: &a, place: &p }, At { answer: &c, place: &q }, &rules("")).is_some());
    }
}
