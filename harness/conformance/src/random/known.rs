//! Rules for accepted differences (`compat/DIFFERENCES.md`). Each rule has the id of its row, accepts exactly the
//! described difference, and is counted whenever it applies. Most rows need no rule, because the generator avoids such
//! calls.

use crate::case::Compare;
use crate::compare::{At, differences};
use crate::normal::Rules;

/// Two different answers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Seen<'a> {
    /// The reference's answer.
    pub expected: At<'a>,
    /// The subject's answer.
    pub observed: At<'a>,
}

struct Rule {
    id: &'static str,
    excuses: fn(&Seen<'_>, &Rules) -> bool,
}

const RULES: [Rule; 1] = [Rule { id: "C4", excuses: text_of_the_runtime }];

/// The row of `compat/DIFFERENCES.md` that accepts this difference, if any.
pub(crate) fn known(seen: &Seen<'_>, rules: &Rules) -> Option<&'static str> {
    RULES.iter().find(|rule| (rule.excuses)(seen, rules)).map(|rule| rule.id)
}

/// Accepts differences in messages of the Java runtime and of Jackson. Nacos' own words before them must be equal. The
/// JVM's compiler decides whether the message of a null pointer appears (`compat/spec/naming-api.md` §1.3).
fn text_of_the_runtime(seen: &Seen<'_>, rules: &Rules) -> bool {
    let mut rules = rules.clone();
    rules.compare = Compare::Status;
    if differences(seen.expected, seen.observed, &rules).is_some() {
        return false;
    }
    let ((head, expected), (observed_head, observed)) =
        (parts(&seen.expected.answer.body), parts(&seen.observed.answer.body));
    if head != observed_head {
        return false;
    }
    let own = |body: &str| {
        let is_jackson = body.starts_with("caused: errCode: 101, errMsg: Nacos deserialize");
        is_jackson.then(|| body.split("  ;").next().unwrap_or_default().to_owned())
    };
    if let (Some(expected), Some(observed)) = (own(expected), own(observed)) {
        return expected == observed;
    }
    let is_runtime = |body: &str| body.is_empty() || body.starts_with("caused: Cannot invoke ");
    seen.expected.answer.status == 500 && is_runtime(expected) && is_runtime(observed)
}

/// Splits an answer into the lines around its last body, and this body. The answer may be the text of a whole
/// connection ([`raw`](crate::raw)). The line with the length of the body is omitted.
fn parts(answer: &str) -> (Vec<&str>, &str) {
    let Some((head, body)) = answer.strip_prefix("HTTP/1.").and_then(|rest| rest.rsplit_once("\n\n")) else {
        return (Vec::new(), answer);
    };
    let (body, end) = body.trim_end().rsplit_once('\n').unwrap_or((body, ""));
    let lines = head.lines().filter(|line| !line.starts_with("Content-Length: "));
    (lines.chain([end]).collect(), body)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::answer::Answer;
    use crate::case::{Case, Topology};
    use crate::place::Place;

    fn rule(status: u32, expected: &str, observed: &str) -> Option<&'static str> {
        let place = Place::of(vec!["127.0.0.1:1000".to_owned()], [1, 2, 3]);
        let answer = |body: &str| Answer::plain(status, body);
        let (expected, observed) = (answer(expected), answer(observed));
        let at = |answer| At { answer, place: &place };
        let rules = Rules::of(&Case::bare("x"), Topology::Standalone);
        known(&Seen { expected: at(&expected), observed: at(&observed) }, &rules)
    }

    #[test]
    fn every_rule_bears_the_id_of_a_row() {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../compat/DIFFERENCES.md");
        let text = std::fs::read_to_string(file).expect("the differences");
        for rule in RULES {
            assert!(text.contains(&format!("\n| {} |", rule.id)), "{} is no row of DIFFERENCES.md", rule.id);
        }
    }

    #[test]
    fn a_rule_excuses_what_it_is_about_and_nothing_else() {
        let json = "caused: errCode: 101, errMsg: Nacos deserialize failed.  ;caused: x";
        assert_eq!(rule(500, json, &json.replace('x', "y")), Some("C4"));
        assert_eq!(rule(500, json, "caused: x;"), None);
        assert_eq!(rule(500, "", "caused: Cannot invoke \"a\";"), Some("C4"));
        assert_eq!(rule(200, "", "caused: Cannot invoke \"a\";"), None);
        let raw = |length: u32, text: &str, end: &str| {
            format!("HTTP/1.1 500\nContent-Length: {length}\nDate: …\n\n{text}\n[{end}]\n")
        };
        assert_eq!(rule(500, &raw(9, json, "open"), &raw(8, &json.replace('x', "y"), "open")), Some("C4"));
        assert_eq!(rule(500, &raw(9, json, "open"), &raw(9, &json.replace('x', "y"), "closed")), None);
    }
}
