//! Parses log entries: each is a serialised `WriteRequest` whose data are keys and values (compat/spec/jraft.md §7).
//!
//! Some entries stop official members for good (§9). Here, an invalid entry of theirs has no effect on any member.
//! An entry of Tandem's own that is not understood stops the node: other members may have applied it.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use prost::Message as _;
use serde::Deserialize;
use tandem_database::transaction::Transaction;
use tandem_naming::datum::record;
use tandem_naming::model::InstanceKey;
use tandem_raft::Index;
use tandem_raft::core::store::StoreError;
use tandem_raft::format::{FORMAT, Format};

use crate::entries::{CHECK, GROUP, INSTANCE, NEEDS, RECORD, RECORDS, TRANSACTION, format_of};
use crate::messages::WriteRequest;
use crate::writer::EXPECTED;

/// The effect of a log entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Stores values under keys.
    Write(Vec<(Bytes, Bytes)>),
    /// Removes keys.
    Delete(Vec<Bytes>),
    /// Changes one instance of a list.
    Instance(InstanceChange),
    /// Changes the embedded database.
    Transaction(Transaction),
    /// Has every member hash its state.
    Check,
}

/// Adds, replaces or removes one persistent instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InstanceChange {
    /// The key of its list.
    pub list: Bytes,
    /// Its identity.
    pub key: InstanceKey,
    /// Its text in the list. `None` removes it.
    pub text: Option<String>,
}

impl InstanceChange {
    /// Reads the value of [`INSTANCE`].
    fn read(json: &str) -> Option<Self> {
        let (list, key, text): (String, InstanceKey, Option<String>) = serde_json::from_str(json).ok()?;
        let fits = text.as_ref().is_none_or(|text| record::instance(text).is_ok_and(|instance| instance.key() == key));
        fits.then(|| InstanceChange { list: list.into(), key, text })
    }
}

/// Why an entry has no effect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Skipped {
    /// The bytes are no request.
    #[error("not a write request: {0}")]
    NoRequest(String),
    /// A read that a leader wrote into the log (compat/spec/jraft.md §9).
    #[error("a read request, which must not be in a log")]
    Read,
    /// The request belongs to another group.
    #[error("it belongs to the group {0}")]
    Group(String),
    /// The operation is neither `Write` nor `Delete`.
    #[error("its operation is {0:?}")]
    Operation(String),
    /// The data are not keys and values.
    #[error("its keys and values cannot be parsed: {0}")]
    Batch(String),
    /// The node keeps its configurations on a MySQL server.
    #[error("it is for an embedded database")]
    NoDatabase,
    /// Not statements that change rows.
    #[error("its transaction is not accepted: {0}")]
    Transaction(String),
    /// A newer release wrote it.
    #[error("{0}, and this program reads up to format {FORMAT}")]
    Newer(String),
}

/// An entry that this program understands.
#[derive(Debug)]
pub(crate) struct Understood {
    /// The data format that it needs.
    pub format: Format,
    /// Its effect, or why it has none on any member.
    pub command: Result<Command, Skipped>,
}

impl Understood {
    /// The transaction of the embedded database, if the entry is one.
    pub(crate) fn transaction(&self) -> Option<&Transaction> {
        match &self.command {
            Ok(Command::Transaction(transaction)) => Some(transaction),
            _ => None,
        }
    }

    /// Parses the data of the entry at `index`.
    ///
    /// # Errors
    /// [`StoreError::Newer`] if it must be neither applied nor skipped.
    pub(crate) fn read(index: Index, data: &[u8]) -> Result<Self, StoreError> {
        let request = WriteRequest::decode(data).map_err(|error| Skipped::NoRequest(error.to_string()));
        let format = request.as_ref().map_or(1, format_of);
        match request.and_then(|request| Command::of(&request)) {
            Err(why @ (Skipped::Newer(_) | Skipped::Transaction(_))) => {
                Err(StoreError::Newer(format!("entry {index} of the log is not understood ({why})")))
            }
            command => Ok(Understood { format, command }),
        }
    }
}

/// Keys and values as Jackson writes lists of byte arrays.
#[derive(Deserialize)]
struct Batch {
    #[serde(default)]
    keys: Vec<String>,
    #[serde(default)]
    values: Vec<String>,
}

impl Command {
    /// Parses the data of an entry.
    ///
    /// # Errors
    /// The reason why the entry has no effect.
    pub fn read(data: &[u8]) -> Result<Self, Skipped> {
        let request = WriteRequest::decode(data).map_err(|error| Skipped::NoRequest(error.to_string()))?;
        Command::of(&request)
    }

    /// Reads the effect of a request.
    ///
    /// # Errors
    /// The reason why the request has no effect.
    pub fn of(request: &WriteRequest) -> Result<Self, Skipped> {
        if format_of(request) > FORMAT {
            return Err(Skipped::Newer(format!("it has format {}", format_of(request))));
        }
        let is_unknown = |key: &&String| {
            key.starts_with("tandem.")
                && ![TRANSACTION, RECORD, RECORDS, INSTANCE, NEEDS, CHECK, EXPECTED].contains(&&***key)
        };
        if let Some(key) = request.extend_info.keys().find(is_unknown) {
            return Err(Skipped::Newer(format!("it has the key {key:?}")));
        }
        if request.group != GROUP && !request.group.is_empty() {
            return Err(Skipped::Group(request.group.clone()));
        }
        if request.extend_info.contains_key(CHECK) {
            return Ok(Command::Check);
        }
        if let Some(text) = request.extend_info.get(INSTANCE) {
            let other_form = || Skipped::Newer("its instance has another form".to_owned());
            return InstanceChange::read(text).map(Command::Instance).ok_or_else(other_form);
        }
        if let Some(text) = request.extend_info.get(RECORD) {
            return match serde_json::from_str::<(String, Option<String>)>(text) {
                Ok((key, Some(value))) => Ok(Command::Write(vec![(key.into(), value.into())])),
                Ok((key, None)) => Ok(Command::Delete(vec![key.into()])),
                Err(error) => Err(Skipped::Newer(format!("its record has another form ({error})"))),
            };
        }
        if let Some(text) = request.extend_info.get(RECORDS) {
            return records(text).ok_or_else(|| Skipped::Newer("its records have another form".to_owned()));
        }
        if let Some(text) = request.extend_info.get(TRANSACTION) {
            let transaction: Transaction =
                serde_json::from_str(text).map_err(|error| Skipped::Transaction(error.to_string()))?;
            return match transaction.is_harmless() {
                true => Ok(Command::Transaction(transaction)),
                false => Err(Skipped::Transaction("it does not only change rows".to_owned())),
            };
        }
        match request.operation.as_str() {
            "Write" => {
                let (keys, values) = batch(&request.data)?;
                if keys.len() != values.len() {
                    return Err(Skipped::Batch(format!("{} keys and {} values", keys.len(), values.len())));
                }
                Ok(Command::Write(keys.into_iter().zip(values).collect()))
            }
            "Delete" => Ok(Command::Delete(batch(&request.data)?.0)),
            // A read request has its data where a write request has its key, and no operation.
            "" if request.data.is_empty() => Err(Skipped::Read),
            other => Err(Skipped::Operation(other.to_owned())),
        }
    }

    /// The affected keys.
    pub fn keys(&self) -> Vec<&Bytes> {
        match self {
            Command::Write(pairs) => pairs.iter().map(|(key, _)| key).collect(),
            Command::Delete(keys) => keys.iter().collect(),
            Command::Instance(change) => vec![&change.list],
            Command::Transaction(_) | Command::Check => Vec::new(),
        }
    }
}

/// Reads the value of [`RECORDS`].
fn records(json: &str) -> Option<Command> {
    let records: Vec<(String, Option<String>)> = serde_json::from_str(json).ok()?;
    if records.iter().all(|(_, value)| value.is_none()) {
        return Some(Command::Delete(records.into_iter().map(|(key, _)| key.into()).collect()));
    }
    records.into_iter().map(|(key, value)| Some((key.into(), value?.into()))).collect::<Option<_>>().map(Command::Write)
}

fn batch(json: &[u8]) -> Result<(Vec<Bytes>, Vec<Bytes>), Skipped> {
    let batch: Batch = serde_json::from_slice(json).map_err(|error| Skipped::Batch(error.to_string()))?;
    let decode = |texts: Vec<String>| -> Result<Vec<Bytes>, Skipped> {
        let bytes = texts.into_iter().map(|text| STANDARD.decode(text).map(Bytes::from));
        bytes.collect::<Result<_, _>>().map_err(|error| Skipped::Batch(error.to_string()))
    };
    Ok((decode(batch.keys)?, decode(batch.values)?))
}

/// The keys of a `ReadRequest`: a JSON array of byte arrays.
///
/// # Errors
/// If they cannot be parsed.
pub fn read_keys(data: &[u8]) -> Result<Vec<Bytes>, Skipped> {
    let texts: Vec<String> = serde_json::from_slice(data).map_err(|error| Skipped::Batch(error.to_string()))?;
    let keys = texts.into_iter().map(|text| STANDARD.decode(text).map(Bytes::from));
    keys.collect::<Result<_, _>>().map_err(|error| Skipped::Batch(error.to_string()))
}

/// The answer to a `ReadRequest`: the existing keys and their values.
pub(crate) fn read_answer(found: &[(Bytes, Bytes)]) -> Vec<u8> {
    let texts = |of: fn(&(Bytes, Bytes)) -> &Bytes| -> Vec<String> {
        found.iter().map(|pair| STANDARD.encode(of(pair))).collect()
    };
    let answer = serde_json::json!({"keys": texts(|pair| &pair.0), "values": texts(|pair| &pair.1)});
    serde_json::to_vec(&answer).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use tandem_naming::model::ServiceId;

    use super::*;
    use crate::entries::Entry;

    #[test]
    fn entries_of_official_nodes() {
        // compat/spec/jraft.md §7; the names are base64 of `k` and `v`.
        let request = |operation: &str, data: &str| WriteRequest {
            group: GROUP.to_owned(),
            operation: operation.to_owned(),
            data: data.as_bytes().to_vec(),
            ..WriteRequest::default()
        };
        let read = |request: WriteRequest| Command::read(&request.encode_to_vec());
        let (k, v) = (Bytes::from_static(b"k"), Bytes::from_static(b"v"));
        let written = read(request("Write", r#"{"keys":["aw=="],"values":["dg=="]}"#));
        assert_eq!(written, Ok(Command::Write(vec![(k.clone(), v)])));
        let deleted = read(request("Delete", r#"{"keys":["aw=="],"values":[""]}"#));
        assert_eq!(deleted, Ok(Command::Delete(vec![k])));
        let own = Entry::remove(&ServiceId::new("public", "g@@s")).into_request();
        assert!(matches!(read(own), Ok(Command::Delete(keys)) if keys.len() == 1));
        assert!(matches!(read(request("Write", r#"{"keys":["aw=="],"values":[]}"#)), Err(Skipped::Batch(_))));
        assert!(matches!(read(request("Write", "{")), Err(Skipped::Batch(_))));
        assert!(matches!(read(request("Write", r#"{"keys":["*"],"values":["dg=="]}"#)), Err(Skipped::Batch(_))));
        assert_eq!(read(request("Read", "{}")), Err(Skipped::Operation("Read".to_owned())));
        let other = WriteRequest { group: "nacos_config".to_owned(), ..request("Write", "{}") };
        assert_eq!(read(other), Err(Skipped::Group("nacos_config".to_owned())));
    }

    #[test]
    fn a_read_in_the_log_does_nothing() {
        // compat/spec/jraft.md §9: group in field 1, data in field 2; from 1.4.4 on preceded by 38 01.
        let mut read = b"\x0a\x19naming_persistent_service\x12\x08[\"aw==\"]".to_vec();
        assert_eq!(Command::read(&read), Err(Skipped::Read));
        read.splice(0..0, [0x38, 0x01]);
        assert_eq!(Command::read(&read), Err(Skipped::Read));
        assert_eq!(read_keys(b"[\"aw==\"]"), Ok(vec![Bytes::from_static(b"k")]));
        assert!(matches!(Command::read(b"\xff\xff\xff"), Err(Skipped::NoRequest(_))));
        let found = [(Bytes::from_static(b"k"), Bytes::from_static(b"v"))];
        assert_eq!(read_answer(&found), br#"{"keys":["aw=="],"values":["dg=="]}"#);
    }
}
