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
}

impl Subject {
    pub(super) fn named(name: impl Into<String>) -> Self {
        Subject { name: name.into(), notes: Vec::new() }
    }

    pub(super) fn note(&mut self, english: impl Into<String>, chinese: impl Into<String>) {
        self.notes.push([english.into(), chinese.into()]);
    }
}

/// The question, unless the user has confirmed it.
pub(super) fn ask_first(visit: &Visit<'_>, english: &str, chinese: &str, subjects: &[Subject]) -> Option<Reply> {
    let texts = subjects.iter().flat_map(|it| it.notes.iter().map(|[english, _]| english).chain([&it.name]));
    let asked = fingerprint(&texts.map(|text| fingerprint(text)).collect::<String>());
    if visit.raw("confirmed") == "yes" && visit.given("asked").is_none_or(|answered| answered == asked) {
        return None;
    }
    let row = |it: &Subject| {
        let notes: Value = it.notes.iter().map(|[english, chinese]| visit.say(english, chinese)).collect();
        context! { name => &it.name, notes }
    };
    let page = context! {
        asked, question => visit.say(english, chinese), fields => visit.to_repeat(&["asked", "confirmed"]),
        subjects => subjects.iter().take(ROWS).map(row).collect::<Value>(), more => subjects.len().saturating_sub(ROWS),
    };
    Some(Reply::Page("confirm", page))
}
