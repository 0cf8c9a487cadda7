//! Restores what a text area loses. Browsers send every line end as CRLF, and show NUL as U+FFFD.
//!
//! An unchanged line gets its original bytes back. A new or changed line gets the most frequent line end of the original.
//! In a content that is too long for a diff, every line gets that line end.

use similar::DiffTag;

use crate::diff;

/// Each line with its end: CRLF, LF, CR, or nothing for the last one.
fn lines(mut text: &str) -> Vec<(&str, &str)> {
    let mut lines = Vec::new();
    while let Some(at) = memchr::memchr2(b'\r', b'\n', text.as_bytes()) {
        let next = at + if text[at..].starts_with("\r\n") { 2 } else { 1 };
        lines.push((&text[..at], &text[at..next]));
        text = &text[next..];
    }
    lines.push((text, ""));
    lines
}

/// The content that a user means who was shown `original` and sent `typed`.
pub(crate) fn restore(original: &str, typed: &str) -> String {
    let [crlf, cr, lf] = ["\r\n", "\r", "\n"].map(|end| original.matches(end).count());
    let counts = [("\r", cr - crlf), ("\r\n", crlf), ("\n", lf - crlf)];
    let usual = counts.iter().max_by_key(|(_, count)| *count).map_or("\n", |(end, _)| end);
    let is_regular = counts.iter().filter(|(_, count)| *count > 0).count() < 2 && !original.contains('\0');
    let uniform = typed.replace("\r\n", "\n").replace('\r', "\n").replace('\n', usual);
    if is_regular || diff::is_too_long(original) || diff::is_too_long(&uniform) {
        return uniform;
    }
    let visible = original.replace('\0', "\u{fffd}");
    let (old, shown, mut new) = (lines(original), lines(&visible), lines(&uniform));
    let [before, after] = [&shown, &new].map(|lines| lines.iter().map(|line| line.0).collect::<Vec<_>>());
    let steps = diff::steps(&before, &after).into_iter().map(|step| step.as_tag_tuple());
    for (from, to) in steps.filter(|step| step.0 == DiffTag::Equal).flat_map(|(_, from, to)| from.zip(to)) {
        let is_last = old[from].1.is_empty() || new[to].1.is_empty();
        new[to] = (old[from].0, if is_last { new[to].1 } else { old[from].1 });
    }
    new.into_iter().flat_map(|(text, end)| [text, end]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_was_typed_changes() {
        for (original, typed, meant) in [
            ("", "a\r\n\tb\r\n", "a\n\tb\n"),
            ("a\r\nb\r\n", "a\r\nx\r\nb\r\n", "a\r\nx\r\nb\r\n"),
            ("a\nb", "a\r\nb\r\n😀", "a\nb\n😀"),
            ("a\r\nb\nc\rd\n", "a\r\nB\r\nc\r\nd\r\n", "a\r\nB\nc\rd\n"),
            ("a\nb\nc\r\nd", "a\r\nb\r\nc", "a\nb\nc"),
            ("\na\0b\n", "\r\na\u{fffd}b\r\nc", "\na\0b\nc"),
        ] {
            assert_eq!(restore(original, typed), meant, "{original:?}");
        }
    }
}
