//! Translates command lines of earlier releases to today's, so that scripts keep working.
//!
//! `compat/released/tandem.txt` lists the command lines that must stay valid.

use std::ffi::OsString;

use indexmap::IndexSet;

/// An earlier command, and what stands for it today.
struct Form {
    /// The command, and a word or flag that must occur after it.
    old: &'static str,
    new: &'static str,
    /// The target when none is named, where today's command has another default.
    target: Option<&'static str>,
    /// Earlier flags and their replacements. `{}` is the flag's value. [`NO_EFFECT`] drops a flag with its value.
    flags: &'static [(&'static str, &'static str)],
}

/// Stands for a flag that today's command has nothing for. The hint names it.
const NO_EFFECT: &str = "";

const fn form(old: &'static str, new: &'static str, flags: &'static [(&'static str, &'static str)]) -> Form {
    Form { old, new, target: None, flags }
}

/// The first form that fits is taken.
const FORMS: [Form; 15] = [
    form("sync", "bench latency", &[]),
    form("push", "bench push", &[]),
    form("expiry", "bench expiry", &[]),
    form("load", "bench load", &[]),
    form("fetch", "doctor --fetch", &[]),
    Form {
        target: Some("2xnacos+tandem"),
        ..form("agree", "bench agreement --verdicts-only", &[("--watch", "--all --watch=24h")])
    },
    form("fault", "fault", &[("--file", "{}")]),
    form(
        "join",
        "fault join-10000 --loopback",
        &[("--instances", "--set load.instances={}"), ("--services", "--set load.services={}")],
    ),
    form("recover --history", "judge", &[("--history", "{}")]),
    form(
        "recover",
        "fault restart-under-load --loopback",
        &[
            ("--rate", "--set load.rate={} --set load.fill-rate={}"),
            ("--residents", "--set load.instances={}"),
            ("--lifetime", "--set load.lifetime={}"),
            ("--services", "--set load.services={}"),
            ("--sweeps", "--set load.sweeps={}"),
            ("--steady", "--set times.before={}"),
            ("--down", "--set step.1.for={}"),
            ("--settle", "--set step.1.after={} --set times.after={}"),
            ("--heal", "--set times.final={}"),
        ],
    ),
    form(
        "persist kills",
        "fault kills-under-writes --loopback",
        // A random phase that is shorter than the gap between two faults has exactly one.
        &[("--kills", "--set step.1.for=0.2 --set step.1.times={}")],
    ),
    form(
        "persist restore",
        "fault restored-by-snapshot --loopback",
        &[("--instances", NO_EFFECT), ("--services", NO_EFFECT)],
    ),
    form("persist voters", "fault every-node-leads --loopback", &[]),
    form("persist measure", "bench persistent --transfers 3 --kills 3", &[]),
    form("persist", "bench persistent --transfers 3 --kills 3", &[]),
];

/// Flags that every command translates.
const EVERYWHERE: [(&str, &str); 1] = [("--target", "{}")];

/// The clients that `--clients` took as a word of its own. Any other word after it is a target.
const CLIENTS: [&str; 4] = ["java", "go", "python", "node"];

/// A command line in today's form.
pub(super) struct Translated {
    /// The words, beginning with the name of the program.
    pub(super) words: Vec<OsString>,
    /// The renamed commands and flags, in one line without the user's values. `None` if nothing was translated.
    pub(super) hint: Option<String>,
}

/// Translates a command line, which begins with the name of the program.
pub(super) fn translate(line: impl IntoIterator<Item = OsString>) -> Translated {
    let mut line = line.into_iter();
    let mut words: Vec<OsString> = line.by_ref().take(2).collect();
    let mut rest: Vec<OsString> = line.collect();
    let mut hints = IndexSet::new();
    let form = words.get(1).and_then(|command| FORMS.iter().find(|it| it.fits(command, &mut rest)));
    if let Some(form) = form.filter(|it| it.old != it.new) {
        words.splice(1.., form.new.split(' ').map(OsString::from));
        hints.insert(format!("`{}` is now `{}`", form.old, form.new));
    }
    let has_target = rest.iter().any(|it| flag_of(it).0 == "--target");
    words.extend(form.and_then(|it| it.target).filter(|_| !has_target).map(OsString::from));

    let flags = || form.iter().flat_map(|it| it.flags).chain(&EVERYWHERE);
    let mut rest = rest.into_iter().peekable();
    while let Some(word) = rest.next() {
        let (flag, attached) = flag_of(&word);
        let replacement = match flags().find(|it| it.0 == flag) {
            Some((_, replacement)) => *replacement,
            None if word == "--clients" && rest.peek().is_some_and(names_clients) => "--clients={}",
            None => {
                words.push(word);
                continue;
            }
        };
        let takes_value = replacement == NO_EFFECT || replacement.contains("{}");
        let value = if takes_value { attached.map(OsString::from).or_else(|| rest.next()) } else { Some("".into()) };
        // Without its value, the flag stays for the parser to reject.
        let Some(value) = value else {
            words.push(word);
            continue;
        };
        words.extend(replacement.split_whitespace().map(|part| match part {
            "{}" => value.clone(),
            _ => part.replace("{}", &value.to_string_lossy()).into(),
        }));
        hints.insert(match replacement {
            NO_EFFECT => format!("`{flag}` has no effect"),
            "{}" => format!("`{flag} X` is now just `X`"),
            _ => format!("`{flag}` is now `{}`", replacement.replace("{}", "X")),
        });
    }
    Translated { words, hint: (!hints.is_empty()).then(|| Vec::from_iter(hints).join("; ")) }
}

impl Form {
    /// Whether the command line has this form. If so, a word that only selects the form is removed from `rest`.
    fn fits(&self, command: &OsString, rest: &mut Vec<OsString>) -> bool {
        let (name, marker) = self.old.split_once(' ').unwrap_or((self.old, ""));
        if command != name {
            return false;
        }
        if marker.is_empty() || marker.starts_with("--") {
            return marker.is_empty() || rest.iter().any(|it| flag_of(it).0 == marker);
        }
        let takes_next = |word: &OsString| {
            let (flag, attached) = flag_of(word);
            flag.starts_with("--") && flag != "--json" && attached.is_none()
        };
        let is_value = |at: usize| at.checked_sub(1).and_then(|before| rest.get(before)).is_some_and(takes_next);
        let found = rest.iter().enumerate().position(|(at, word)| word == marker && !is_value(at));
        found.map(|at| rest.remove(at)).is_some()
    }
}

/// Splits `--flag=value`.
fn flag_of(word: &OsString) -> (&str, Option<&str>) {
    let text = word.to_str().unwrap_or_default();
    text.split_once('=').map_or((text, None), |(flag, value)| (flag, Some(value)))
}

fn names_clients(word: &OsString) -> bool {
    word.to_str().is_some_and(|it| it.split(',').all(|name| CLIENTS.contains(&name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn translated(line: &str) -> (String, Option<String>) {
        let done = translate(["tandem"].into_iter().chain(line.split_whitespace()).map(OsString::from));
        let words: Vec<_> = done.words.iter().skip(1).map(|it| it.to_str().unwrap()).collect();
        (words.join(" "), done.hint)
    }

    #[test]
    fn earlier_command_lines_keep_their_meaning() {
        for (old, new) in [
            ("sync --target a --samples 2 --target=b", "bench latency a --samples 2 b"),
            ("agree", "bench agreement --verdicts-only 2xnacos+tandem"),
            ("agree --watch --target a", "bench agreement --verdicts-only --all --watch=24h a"),
            ("fetch 1.3.0", "doctor --fetch 1.3.0"),
            ("fault pause --file a.toml --target b", "fault pause a.toml b"),
            ("join --instances=5", "fault join-10000 --loopback --set load.instances=5"),
            ("recover --history a --history=b", "judge a b"),
            ("recover --down 2", "fault restart-under-load --loopback --set step.1.for=2"),
            ("persist --target a --json voters", "fault every-node-leads --loopback a --json"),
            ("persist --out kills", "bench persistent --transfers 3 --kills 3 --out kills"),
            ("conform --clients java,go --target a", "conform --clients=java,go a"),
            ("conform --clients --target a", "conform --clients a"),
            ("sync --target", "bench latency --target"),
        ] {
            let (line, hint) = translated(old);
            assert_eq!(line, new);
            assert!(hint.is_some(), "{old}");
        }
    }

    #[test]
    fn todays_command_lines_stay_as_they_are() {
        for line in ["", "--help", "fault pause 3xtandem", "bench load --out load", "conform --clients tandem"] {
            assert_eq!(translated(line), (line.to_owned(), None));
        }
    }

    #[test]
    fn the_hint_names_dropped_flags_and_repeats_no_value() {
        let (line, hint) = translated("persist restore --instances 9 --target http://a:secret@b --target c");
        assert_eq!(line, "fault restored-by-snapshot --loopback http://a:secret@b c");
        assert_eq!(
            hint.unwrap(),
            "`persist restore` is now `fault restored-by-snapshot --loopback`; `--instances` has no effect; \
             `--target X` is now just `X`"
        );
    }
}
