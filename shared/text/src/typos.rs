//! Finds the nearest known spelling of an unknown word.

/// The known word that `wrong` was most likely meant to be; nothing when none is near.
pub fn nearest<'a>(wrong: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let wrong = wrong.to_lowercase();
    // At most one error in three letters: beyond that a hint misleads more often than it helps.
    let slips_max = wrong.chars().count().div_ceil(3).min(4);
    known
        .into_iter()
        .map(|word| (strsim::damerau_levenshtein(&wrong, &word.to_lowercase()), word))
        .filter(|(slips, _)| *slips <= slips_max)
        .min_by_key(|(slips, _)| *slips)
        .map(|(_, word)| word)
}

/// `; did you mean "…"?` or an empty text, to end a sentence about an unknown word.
pub fn hint<'a>(wrong: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    nearest(wrong, known).map(|word| format!("; did you mean {word:?}?")).unwrap_or_default()
}

/// An error of serde about an unknown field or variant, with the nearest of those it names as expected.
pub fn with_hint(error: impl std::fmt::Display) -> String {
    let text = error.to_string();
    let message = text.trim_end();
    // "unknown field `at_mst`, expected one of `what`, `at_most`": every second piece stands between backticks.
    let Some((before, told)) = message.split_once("unknown ") else { return message.to_owned() };
    let mut words = told.split('`').skip(1).step_by(2);
    let hint = words.next().map(|wrong| hint(wrong, words)).unwrap_or_default();
    if hint.is_empty() {
        return message.to_owned();
    }
    // The right word says more than the whole list and a drawing of the line.
    let place = before.lines().next().map(|it| format!("{}: ", it.trim())).unwrap_or_default();
    let what = told.split(", expected").next().unwrap_or(told);
    format!("{place}unknown {what}{hint}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slip_is_recognised_and_another_word_is_not() {
        let kinds = ["tandem", "nacos", "docker", "rnacos", "url"];
        assert_eq!(nearest("tandm", kinds), Some("tandem"));
        assert_eq!(nearest("Nacso", kinds), Some("nacos"));
        assert_eq!(nearest("eureka", kinds), None);
        assert_eq!(nearest("", kinds), None);
        assert_eq!(hint("dokcer", kinds), "; did you mean \"docker\"?");
        assert_eq!(hint("consul", kinds), "");
        let told = with_hint("line 3\nunknown field `at_mst`, expected one of `what`, `at_most`\n");
        assert_eq!(told, "line 3: unknown field `at_mst`; did you mean \"at_most\"?");
        assert_eq!(with_hint("expected a number"), "expected a number");
    }
}
