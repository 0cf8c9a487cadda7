//! The difference between two contents, line by line.

use std::borrow::Cow;
use std::time::{Duration, Instant};

use minijinja::{Value, context};
use similar::{Algorithm, DiffOp, DiffTag};
use tandem_common::tasks;

use crate::render::shortened;

/// Time after which the search for the shortest difference ends. The result is then correct, but longer.
const SEARCH_MAX: Duration = Duration::from_millis(100);
/// Unchanged lines around a change.
const CONTEXT: usize = 3;
/// Maximum lines that are shown, and characters of each.
const ROWS_MAX: usize = 2_000;
const LINE_CHARS_MAX: usize = 2_000;

/// Characters that are shown before the change in a longer line.
const LEAD_CHARS: usize = 200;

/// Maximum lines of a content that is compared. Each line takes memory, however short it is.
const LINES_MAX: usize = 200_000;

/// Whether a content has too many lines to be compared.
pub(crate) fn is_too_long(text: &str) -> bool {
    b"\r\n".iter().any(|end| memchr::memchr_iter(*end, text.as_bytes()).count() > LINES_MAX)
}

/// The steps from one list of lines to the other.
pub(crate) fn steps(old: &[&str], new: &[&str]) -> Vec<DiffOp> {
    let deadline = Some(Instant::now() + SEARCH_MAX);
    tasks::wait(|| similar::capture_diff_slices_deadline(Algorithm::Myers, old, new, deadline))
}

/// A changed line from shortly before its first difference to its counterpart, if the difference would otherwise be cut off.
fn from_difference<'a>(line: &'a str, counterpart: Option<&&str>) -> Cow<'a, str> {
    let counterpart = counterpart.copied().unwrap_or_default();
    let equal_chars = line.chars().zip(counterpart.chars()).take_while(|(own, other)| own == other).count();
    if equal_chars + LEAD_CHARS <= LINE_CHARS_MAX {
        return line.into();
    }
    let start = line.char_indices().nth(equal_chars - LEAD_CHARS).map_or(0, |(at, _)| at);
    format!("…{}", &line[start..]).into()
}

/// The values for the macro `diff` of the templates.
pub(crate) fn view(old: &str, new: &str) -> Value {
    if is_too_long(old) || is_too_long(new) {
        return context! { is_too_long => true };
    }
    let [old, new] = [old, new].map(|text| text.split_inclusive('\n').collect::<Vec<_>>());
    let (mut rows, mut all, mut removed, mut added) = (Vec::new(), 0, 0, 0);
    let mut row = |kind: &str, numbers: [Option<usize>; 2], line: &str| {
        all += 1;
        if rows.len() < ROWS_MAX {
            let [old, new] = numbers.map(|at| at.map_or(Value::UNDEFINED, |at| Value::from(at + 1)));
            // A change of the line end alone would be invisible.
            let end = match line {
                _ if kind != "del" && kind != "ins" => "",
                _ if line.ends_with("\r\n") => "crlf",
                _ if line.ends_with('\n') => "",
                _ => "none",
            };
            rows.push(context! { kind, old, new, end, text => shortened(line.trim_end_matches(['\r', '\n']), LINE_CHARS_MAX) });
        }
    };
    for (at, group) in similar::group_diff_ops(steps(&old, &new), CONTEXT).into_iter().enumerate() {
        if at > 0 {
            row("gap", [None, None], "⋯");
        }
        for (tag, from, to) in group.iter().map(DiffOp::as_tag_tuple) {
            if tag == DiffTag::Equal {
                from.zip(to).for_each(|(from, to)| row("same", [Some(from), Some(to)], old[from]));
            } else {
                (removed, added) = (removed + from.len(), added + to.len());
                let (old_lines, new_lines) = (&old[from.clone()], &new[to.clone()]);
                for (place, at) in from.enumerate() {
                    row("del", [Some(at), None], &from_difference(old[at], new_lines.get(place)));
                }
                for (place, at) in to.enumerate() {
                    row("ins", [None, Some(at)], &from_difference(new[at], old_lines.get(place)));
                }
            }
        }
    }
    context! { hidden => all - rows.len(), rows, removed, added }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_difference_says_how_much_it_leaves_out() {
        let counts = |old: &str, new: &str| {
            let view = view(old, new);
            ["removed", "added", "hidden"].map(|name| view.get_attr(name).unwrap().as_usize().unwrap())
        };
        assert_eq!(counts("a\nb\n", "a\nb\n"), [0, 0, 0]);
        assert_eq!(counts("a\nb\n", "a\nb"), [1, 1, 0]);
        assert_eq!(counts("", &"x\n".repeat(ROWS_MAX + 7)), [0, ROWS_MAX + 7, 7]);
        assert!(view("", &"\n".repeat(LINES_MAX + 1)).get_attr("is_too_long").unwrap().is_true());
    }
}
