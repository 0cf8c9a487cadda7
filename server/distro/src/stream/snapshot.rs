//! All lists of a Tandem node, for one that starts: an empty line, then a line for each list. So all processors can write
//! and read them.
//!
//! A node that asks for parts gets about [`PART_BYTES`] at a time. If lists remain, a last line names the service after
//! which the next part begins.

use std::sync::Arc;

use parking_lot::Mutex;
use serde::Deserialize;
use serde::de::Error as _;
use tandem_common::tasks;
use tandem_naming::datum::instances::received;
use tandem_naming::json::JsonBuffer;
use tandem_naming::model::{Instance, Service, ServiceId};
use tandem_naming::registry::Registry;

use super::outgoing::write_whole;

/// Begins every answer. Official ones begin with a brace.
pub(crate) const BEGINNING: &str = "\n";
/// Number of lists that a processor writes at a time.
const LISTS_AT_A_TIME: usize = 200;
/// Size at which a part is full, and the size of an instance without its metadata.
const PART_BYTES: usize = 16 * 1024 * 1024;
const INSTANCE_BYTES: usize = 200;

#[derive(Deserialize)]
struct List {
    namespace: String,
    name: String,
    put: Vec<Instance>,
}

/// Writes the part after the service that such a last line names. Any other text asks for the first part.
pub(crate) fn write_part(registry: &Registry, after: &str) -> Vec<u8> {
    let after = serde_json::from_str::<(String, String)>(after).ok().map(|(space, name)| ServiceId::new(space, name));
    let mut services = registry.services();
    services.retain(|service| Some(service.id()) > after.as_ref());
    services.sort_by(|one, other| one.id().cmp(other.id()));
    let mut bytes = 0;
    let last = services.iter().position(|service| {
        bytes += service.read().ephemeral.values().map(|it| INSTANCE_BYTES + it.metadata_bytes()).sum::<usize>();
        bytes >= PART_BYTES
    });
    let Some(last) = last else { return write(&services) };
    let id = services[last].id();
    [write(&services[..=last]), serde_json::json!([id.namespace, id.name]).to_string().into_bytes()].concat()
}

/// Splits an answer into its lists, and its last line if another part follows.
pub(crate) fn split(body: &[u8]) -> (&[u8], Option<&str>) {
    let end = body.starts_with(BEGINNING.as_bytes()).then(|| body.iter().rposition(|byte| *byte == b'\n')).flatten();
    let (lists, last) = body.split_at(end.map_or(body.len(), |end| end + 1));
    (lists, std::str::from_utf8(last).ok().filter(|last| !last.is_empty()))
}

/// Writes the lists of these services.
pub(crate) fn write(services: &[Arc<Service>]) -> Vec<u8> {
    let written = Mutex::new(vec![BEGINNING.as_bytes().to_vec()]);
    tasks::on_all_processors(services.chunks(LISTS_AT_A_TIME).collect(), |services| {
        let mut json = JsonBuffer::for_members();
        for service in services {
            let state = service.read();
            if state.has_datum {
                write_whole(&mut json, service.id(), &state.ephemeral);
                json.raw("\n");
            }
        }
        written.lock().push(json.into_bytes());
    });
    written.into_inner().concat()
}

/// Passes each list to `take`. Returns how many there are. `lists` is what follows the [`BEGINNING`].
///
/// # Errors
/// If the answer is not UTF-8.
pub(crate) fn read(lists: &[u8], take: impl Fn(ServiceId, Vec<Instance>) + Sync) -> Result<usize, serde_json::Error> {
    let lines: Vec<&str> = std::str::from_utf8(lists).map_err(serde_json::Error::custom)?.lines().collect();
    let count = lines.len();
    tasks::on_all_processors(lines, |line| match serde_json::from_str::<List>(line) {
        Ok(List { namespace, name, put }) => {
            take(ServiceId::new(namespace, name), put.into_iter().map(received).collect());
        }
        Err(error) => {
            tracing::warn!(%error, "an instance list cannot be read; the next exchange of checksums repairs this")
        }
    });
    Ok(count)
}
