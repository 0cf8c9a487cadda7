//! The page that asks before a destructive action. It is asked again if what would be lost has changed meanwhile.

use minijinja::{Value, context};

use super::Reply;
use crate::basis::fingerprint;
use crate::visit::{ROWS, Visit};

/// A thing that an action concerns.
pub(super) struct Subject {
    pub(super) name: String,
    /// What is lost with it, in English and Chinese.
    pub(super) notes: Vec<[String; 2]>,
    /// A text that changes whenever the thing does. It is not shown.
    pub(super) state: String,
    /// The values for the macro `diff`, if a content is lost.
    pub(super) diff: Option<Value>,
}

impl Subject {
    pub(super) fn named(name: impl Into<String>) -> Self {
        Subject { name: name.into(), notes: Vec::new(), state: String::new(), diff: None }
    }

    pub(super) fn in_state(self, state: impl Into<String>) -> Self {
        Subject { state: state.into(), ..self }
    }

    pub(super) fn note(&mut self, english: impl Into<String>, chinese: impl Into<String>) {
        self.notes.push([english.into(), chinese.into()]);
    }
}

/// The question, unless the user has confirmed it.
pub(super) fn ask_first(visit: &Visit<'_>, english: &str, chinese: &str, subjects: &[Subject]) -> Option<Reply> {
    let texts = subjects.iter().flat_map(|it| it.notes.iter().map(|[english, _]| english).chain([&it.name, &it.state]));
    let asked = fingerprint(&texts.map(|text| fingerprint(text)).collect::<String>());
    let is_confirmed = visit.raw("confirmed") == "yes";
    if is_confirmed && visit.given("asked").is_none_or(|answered| answered == asked) {
        return None;
    }
    let row = |it: &Subject| {
        let notes: Value = it.notes.iter().map(|[english, chinese]| visit.say(english, chinese)).collect();
        context! { name => &it.name, notes, diff => it.diff.clone() }
    };
    let page = context! {
        asked, has_changed => is_confirmed, question => visit.say(english, chinese), fields => visit.to_repeat(&["asked", "confirmed"]),
        subjects => subjects.iter().take(ROWS).map(row).collect::<Value>(), more => subjects.len().saturating_sub(ROWS),
    };
    Some(Reply::Page("confirm", page))
}
