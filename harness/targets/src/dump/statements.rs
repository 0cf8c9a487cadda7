//! Splits a dump into statements, without their comments. Those of the form `/*!…*/` go too: they only set up the session.

use std::io::{BufRead, Read as _};

use anyhow::{Result, bail, ensure};
use memchr::{memchr2, memmem};

/// Largest statement. `mysqldump` writes about 1 MiB, or one row.
pub(crate) const STATEMENT_BYTES_MAX: usize = 256 << 20;

/// How the warnings of dump programs begin.
const MESSAGES: [&str; 2] = ["mysqldump: [Warning]", "Warning: "];

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Statement {
    pub(super) text: Vec<u8>,
    /// The line on which it begins, from 1.
    pub(super) line: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Within {
    Code,
    Quotes(u8),
    Comment,
}

pub(super) struct Statements<R> {
    source: R,
    /// The present line, how far it is read, and its number.
    line: Vec<u8>,
    at: usize,
    number: usize,
    delimiter: Vec<u8>,
    /// Whether the header of `mysqldump` has come without its last line.
    awaits_end: bool,
}

impl<R: BufRead> Statements<R> {
    pub(super) fn of(source: R) -> Self {
        Self { source, line: Vec::new(), at: 0, number: 0, delimiter: b";".into(), awaits_end: false }
    }

    /// # Errors
    /// When the dump is cut short, or a statement is too large.
    pub(super) fn next(&mut self) -> Result<Option<Statement>> {
        let (mut statement, mut within) = (Statement { text: Vec::new(), line: 0 }, Within::Code);
        loop {
            if self.at >= self.line.len() && !self.read_line()? {
                let line = if statement.text.is_empty() { self.number } else { statement.line };
                ensure!(
                    within == Within::Code,
                    "the file is truncated: the string or comment in line {line} does not end"
                );
                ensure!(!self.awaits_end, "the file is truncated: it lacks the line \"-- Dump completed\"");
                return Ok(Some(statement).filter(|it| !it.text.is_empty()));
            }
            if statement.text.is_empty() {
                statement.line = self.number;
            }
            if statement.text.len() > STATEMENT_BYTES_MAX {
                bail!("the statement in line {} has more than {} MiB", statement.line, STATEMENT_BYTES_MAX >> 20);
            }
            let rest = &self.line[self.at..];
            let to_line_end = || memchr2(b'\r', b'\n', rest).unwrap_or(rest.len());
            let (length, is_kept) = match (within, rest) {
                (Within::Quotes(quote), _) => match memchr2(quote, if quote == b'`' { quote } else { b'\\' }, rest) {
                    Some(at) if rest[at] == quote => {
                        within = Within::Code;
                        (at + 1, true)
                    }
                    escape => (escape.map_or(rest.len(), |at| rest.len().min(at + 2)), true),
                },
                (Within::Comment, _) => {
                    let end = memmem::find(rest, b"*/").inspect(|_| within = Within::Code);
                    (end.map_or(rest.len(), |at| at + 2), false)
                }
                (_, [b'#', ..] | [b'-', b'-'] | [b'-', b'-', b' ' | b'\t' | b'\r' | b'\n', ..]) => {
                    self.awaits_end |= rest.starts_with(b"-- MySQL dump") || rest.starts_with(b"-- MariaDB dump");
                    self.awaits_end &= !rest.starts_with(b"-- Dump completed");
                    (to_line_end(), false)
                }
                // The byte order mark of a joined file, and the messages of a dump that was made with `2>&1`.
                (_, [0xef, 0xbb, 0xbf, ..]) => (3, false),
                _ if self.at == 0 && MESSAGES.iter().any(|it| rest.starts_with(it.as_bytes())) => {
                    (to_line_end(), false)
                }
                (_, [b'/', b'*', ..]) => {
                    within = Within::Comment;
                    statement.text.extend(Some(b' ').filter(|_| !statement.text.is_empty()));
                    (2, false)
                }
                (_, [quote @ (b'\'' | b'"' | b'`'), ..]) => {
                    within = Within::Quotes(*quote);
                    (1, true)
                }
                _ if rest.starts_with(&self.delimiter) => {
                    self.at += self.delimiter.len();
                    if statement.text.is_empty() {
                        continue;
                    }
                    return Ok(Some(statement));
                }
                _ if statement.text.is_empty()
                    && rest.get(..10).is_some_and(|it| it.eq_ignore_ascii_case(b"DELIMITER ")) =>
                {
                    let delimiter = rest[..to_line_end()][10..].trim_ascii();
                    ensure!(!delimiter.is_empty(), "line {} does not specify a delimiter", self.number);
                    self.delimiter = delimiter.into();
                    (to_line_end(), false)
                }
                _ => (1, !statement.text.is_empty() || !rest[0].is_ascii_whitespace()),
            };
            statement.text.extend_from_slice(if is_kept { &rest[..length] } else { &[] });
            self.at += length;
        }
    }

    fn read_line(&mut self) -> Result<bool> {
        self.line.clear();
        (self.at, self.number) = (0, self.number + 1);
        let length = self.source.by_ref().take(STATEMENT_BYTES_MAX as u64 + 1).read_until(b'\n', &mut self.line)?;
        ensure!(length <= STATEMENT_BYTES_MAX, "line {} has more than {} MiB", self.number, STATEMENT_BYTES_MAX >> 20);
        Ok(length > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(text: &str) -> Result<Vec<String>> {
        let mut statements = Statements::of(text.as_bytes());
        std::iter::from_fn(|| statements.next().transpose()).map(|it| Ok(String::from_utf8(it?.text)?)).collect()
    }

    #[test]
    fn delimiters_in_texts_and_comments_end_nothing() {
        let dump = "/*!999999\\- a; */\n-- b;\n# c;\nINSERT INTO `d;\\` VALUES ('e;\\';''', \"-- f\"); /*!40101 SET g */;\n\
                    delimiter ;;\nCREATE PROCEDURE h() BEGIN i; END;;\nDELIMITER ;\nUSE/**/j";
        for ending in ["\n", "\r\n", "\r"] {
            let right =
                ["INSERT INTO `d;\\` VALUES ('e;\\';''', \"-- f\")", "CREATE PROCEDURE h() BEGIN i; END", "USE j"];
            assert_eq!(split(&dump.replace('\n', ending)).unwrap(), right);
        }
    }

    #[test]
    fn warnings_and_the_marks_of_joined_files_hide_no_statement() {
        let dump = "mysqldump: [Warning] Using a password can't be secure.\nUSE a;\n\u{feff}-- b\nUSE c;\u{feff}USE d;";
        assert_eq!(split(dump).unwrap(), ["USE a", "USE c", "USE d"]);
    }

    #[test]
    fn a_dump_that_is_cut_short_is_refused() {
        for dump in ["INSERT INTO a VALUES ('b", "/* a", "-- MySQL dump 10.13\nUSE a;"] {
            assert!(split(dump).unwrap_err().to_string().contains("truncated"), "{dump}");
        }
        assert!(split("-- MySQL dump 10.13\nUSE a;\n-- Dump completed").is_ok());
    }
}
