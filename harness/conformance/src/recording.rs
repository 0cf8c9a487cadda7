//! Reads recorded answers of real servers: `compat/recordings/VERSION/*.jsonl.gz`, with one answer on each line.
//!
//! `naming-api-observed.jsonl.gz` is the first recording, made with individual requests
//! (`compat/spec/naming-api.md` §18).
//! `naming-cases.jsonl.gz` has answers that were recorded with the sequence of the cases. It takes precedence, because
//! some answers of the first recording depend on its duration. `recorded-with.json` describes the origin of each file.

use std::collections::{BTreeMap, HashMap};
use std::io::Write as _;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use flate2::Compression;
use flate2::write::GzEncoder;
use serde::{Deserialize, Serialize};
use tandem_client::wire::Framing;

use super::answer::{Answer, Origin, WHOLE_BODY, kept};
use super::case::Topology;
use super::place::Place;

/// Files in ascending order of precedence.
const FILES: [&str; 8] = [
    "naming-api-observed.jsonl.gz",
    CASES_FILE,
    "field-cases.jsonl.gz",
    "config-cases.jsonl.gz",
    "auth-cases.jsonl.gz",
    "v2-cases.jsonl.gz",
    "v3-cases.jsonl.gz",
    "grpc-cases.jsonl.gz",
];
/// Recorded answers of the sequence `naming`. Each sequence has such a file.
pub(crate) const CASES_FILE: &str = "naming-cases.jsonl.gz";
/// Name of the file with a sequence's answers.
pub(crate) fn cases_file(sequence: &str) -> String {
    format!("{sequence}-cases.jsonl.gz")
}

/// Reads and decompresses a file of recorded answers.
pub(super) fn read_lines(path: &Path) -> Result<String> {
    let text = tandem_text::open_unpacked(path).and_then(std::io::read_to_string);
    text.with_context(|| format!("cannot read {}", path.display()))
}

/// Compresses the lines of recorded answers. The same lines always give the same bytes.
pub(super) fn packed(lines: &str) -> Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(lines.as_bytes()).and_then(|()| encoder.finish()).context("cannot compress a recording")
}

/// Name of the file that describes the origin of the recordings.
pub(crate) const WITH_FILE: &str = "recorded-with.json";

/// All recorded answers of a version.
#[derive(Debug, Clone, Default)]
pub struct Recordings {
    /// Name in reports, e.g. `recordings/1.4.1`.
    pub name: String,
    answers: HashMap<(String, Topology), Recorded>,
}

/// A recorded answer.
#[derive(Debug, Clone)]
pub struct Recorded {
    /// The answer.
    pub answer: Answer,
    /// Addresses and ports of the recorded server.
    pub place: Place,
    /// Name of the file with the answer.
    pub file: &'static str,
}

/// Origin of a file of recordings.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct RecordedWith {
    /// Description of the procedure.
    pub how: String,
    /// Time of the recording: RFC 3339, UTC.
    pub when: String,
    /// Recorded software: coordinates and hashes.
    pub artifacts: Vec<String>,
    /// Addresses and ports of the recorded servers, by topology.
    pub places: BTreeMap<String, Place>,
}

/// A line of a recording. Method and path are for human readers; the case has the whole request.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Line {
    pub(super) id: String,
    pub(super) topology: Topology,
    pub(super) method: String,
    pub(super) path: String,
    pub(super) status: u32,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) reason_phrase: bool,
    pub(super) content_type: Option<String>,
    pub(super) body: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) body_length: Option<usize>,
    #[serde(default)]
    pub(super) response_headers: BTreeMap<String, String>,
}

impl Serialize for Topology {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl Line {
    fn into_answer(mut self) -> Answer {
        let connection = self.response_headers.remove("connection");
        let length = self.response_headers.remove("content-length");
        let framing = match self.response_headers.remove("transfer-encoding") {
            Some(_) => Framing::Chunked,
            None if length.is_some() => Framing::Length,
            None => Framing::None,
        };
        Answer {
            status: self.status,
            reason_phrase: self.reason_phrase,
            content_type: self.content_type,
            connection,
            framing,
            headers: self.response_headers.into_iter().map(|(name, line)| (name, vec![line])).collect(),
            body: self.body,
            origin: Origin::Recording { cut: self.body_length.is_some() },
        }
    }

    /// Stores an answer in the line.
    pub(super) fn set_answer(&mut self, answer: &Answer) {
        self.status = answer.status;
        self.reason_phrase = answer.reason_phrase;
        self.content_type.clone_from(&answer.content_type);
        // A cut body has no meaning that could be compared.
        let text = if answer.body.len() <= WHOLE_BODY { &answer.body } else { kept(&answer.body) };
        self.body_length = (text.len() < answer.body.len()).then(|| answer.body.chars().count());
        text.clone_into(&mut self.body);
        let lines = answer.headers.iter().filter_map(|(name, lines)| Some((name.clone(), lines.last()?.clone())));
        self.response_headers = lines.collect();
        if let Some(connection) = &answer.connection {
            self.response_headers.insert("connection".to_owned(), connection.clone());
        }
        match answer.framing {
            Framing::Chunked => self.response_headers.insert("transfer-encoding".to_owned(), "chunked".to_owned()),
            Framing::Length => self.response_headers.insert("content-length".to_owned(), answer.body.len().to_string()),
            Framing::None => None,
        };
    }
}

impl Recordings {
    /// Reads the recordings of a version, e.g. `compat/recordings/1.4.1`.
    ///
    /// # Errors
    /// When a file is missing or invalid, has an id twice, or is not described in `recorded-with.json`. The message
    /// names file and line.
    pub fn load(dir: &Path) -> Result<Self> {
        let version = dir.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let with_path = dir.join(WITH_FILE);
        let text =
            std::fs::read_to_string(&with_path).with_context(|| format!("cannot read {}", with_path.display()))?;
        let with: BTreeMap<String, RecordedWith> =
            serde_json::from_str(&text).with_context(|| format!("{} is not readable", with_path.display()))?;
        let mut all = Self { name: format!("recordings/{version}"), answers: HashMap::new() };
        for file in FILES {
            let path = dir.join(file);
            if !path.exists() {
                continue;
            }
            let described =
                with.get(file).with_context(|| format!("{} does not describe {file}", with_path.display()))?;
            let text = read_lines(&path)?;
            all.read(file, &text, described).with_context(|| format!("in {}", path.display()))?;
        }
        ensure!(!all.answers.is_empty(), "no recordings in {}", dir.display());
        Ok(all)
    }

    fn read(&mut self, file: &'static str, text: &str, with: &RecordedWith) -> Result<()> {
        for (number, line) in text.lines().enumerate().map(|(index, line)| (index + 1, line)) {
            let value: serde_json::Value = serde_json::from_str(line).with_context(|| format!("line {number}"))?;
            if value.get("sleep_s").is_some() {
                continue;
            }
            let line: Line = serde_json::from_value(value).with_context(|| format!("line {number}"))?;
            let key = (line.id.clone(), line.topology);
            let place = with
                .places
                .get(line.topology.name())
                .with_context(|| format!("line {number}: no addresses for {}", line.topology.name()))?;
            let recorded = Recorded { answer: line.into_answer(), place: place.clone(), file };
            if let Some(earlier) = self.answers.insert(key, recorded) {
                ensure!(earlier.file != file, "line {number}: duplicate ID");
            }
        }
        Ok(())
    }

    /// The recorded answer of a case.
    pub fn get(&self, id: &str, topology: Topology) -> Option<&Recorded> {
        self.answers.get(&(id.to_owned(), topology))
    }

    /// Ids and topologies of all recorded answers.
    #[cfg(test)]
    pub(crate) fn keys(&self) -> impl Iterator<Item = &(String, Topology)> {
        self.answers.keys()
    }
}
