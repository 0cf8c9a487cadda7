//! Command lines that repeat a part of this run. They keep every other flag, because any may matter to the result.

use std::ffi::OsString;

use tandem_targets::secrets;

/// A command line without `--out`: a repetition must not overwrite the results.
#[derive(Debug, Clone)]
pub(super) struct Repeat(Vec<OsString>);

impl Repeat {
    /// The command line of this process.
    pub(super) fn of_this_run() -> Self {
        Self::of(std::env::args_os().skip(1))
    }

    fn of(arguments: impl Iterator<Item = OsString>) -> Self {
        let words = std::iter::once("tandem".into()).chain(arguments);
        Self(words.collect()).without_option("--out")
    }

    /// Removes a flag with its value.
    pub(super) fn without_option(mut self, flag: &str) -> Self {
        let (joined, mut is_value) = (format!("{flag}="), false);
        self.0.retain(|word| {
            let is_flag = word == flag;
            !(std::mem::replace(&mut is_value, is_flag) || is_flag || word.to_string_lossy().starts_with(&joined))
        });
        self
    }

    /// Removes positional arguments, or flags without a value.
    pub(super) fn without(mut self, words: &[impl AsRef<str>]) -> Self {
        let arguments = self.0.split_off(self.0.len().min(2));
        let plain = secrets::take_out(arguments.clone()).0;
        let kept = arguments.into_iter().zip(plain).filter(|(_, plain)| words.iter().all(|it| plain != it.as_ref()));
        self.0.extend(kept.map(|it| it.0));
        self
    }

    /// The line for a shell, with more words after the subcommand.
    pub(super) fn with(mut self, words: &[&str]) -> String {
        let at = self.0.len().min(2);
        self.0.splice(at..at, words.iter().map(OsString::from));
        secrets::shown(self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(line: &str) -> Repeat {
        Repeat::of(shlex::split(line).unwrap().into_iter().map(OsString::from))
    }

    #[test]
    fn a_part_is_repeated_with_every_other_flag() {
        let run =
            of("fault --all tandem 3xtandem --protocol grpc --out o --auth --set 'step=[{ for = 1 }]' --duration=5m");
        let line = run.without(&["--all", "tandem", "3xtandem"]).without_option("--duration");
        assert_eq!(
            line.with(&["my file.toml", "3xtandem"]),
            "tandem fault 'my file.toml' 3xtandem --protocol grpc --auth --set 'step=[{ for = 1 }]'"
        );
    }

    #[test]
    fn a_password_is_not_repeated() {
        let line = of("conform http://me:pw@a:1 --property db.password=pw").with(&["--case", "A1"]);
        assert_eq!(line, "tandem conform --case A1 http://a:1 --property db.password=*** --user me");
    }
}
