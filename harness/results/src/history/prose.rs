//! Reads the histories up to 0.2.0. Those histories record replacements, loaded snapshots and failed checks as the text
//! of a proof, and give listeners the numbers after those of the nodes.

use std::collections::BTreeSet;

use super::Event;

/// The number of the node follows.
const SNAPSHOT_LOADED_BY: &str = "a snapshot of the clients is loaded by node ";
/// The kinds of the new servers follow, separated by commas.
const REPLACED_BY: &str = "now ";

/// The same run in today's events. Each event keeps its position, so that evidence names the lines of the file.
pub(super) fn converted(mut events: Vec<Event>) -> Vec<Event> {
    let mut node_count = usize::MAX;
    let mut replacements = BTreeSet::new();
    for event in &mut events {
        match event {
            Event::Run(header) => node_count = header.nodes.len(),
            Event::Fault(fault) if fault.kind == "become" => drop(replacements.insert(fault.fault)),
            Event::ConfigRead(read) if read.node >= node_count => {
                read.node -= node_count;
                read.is_listener = true;
            }
            &mut Event::Proof { at, fault, bit, ref what } => {
                let is_replacement = replacements.contains(&fault);
                if let Some(node) = what.strip_prefix(SNAPSHOT_LOADED_BY).and_then(|number| number.parse().ok()) {
                    *event = Event::SnapshotLoaded { at, fault, node };
                } else if is_replacement && !bit {
                    *event = Event::CheckFailed { at, fault, what: what.clone() };
                } else if is_replacement && let Some(kinds) = what.strip_prefix(REPLACED_BY) {
                    let by = kinds.split(',').next().unwrap_or_default().to_owned();
                    *event = Event::NodeReplaced { at, fault, by };
                }
            }
            _ => {}
        }
    }
    events
}

#[cfg(test)]
mod tests {
    use crate::history::{Event, load, read, write};

    /// Each line as 0.2.0 wrote it, and as it is written today if that differs.
    const LINES: [(&str, Option<&str>); 9] = [
        (r#"{"event":"run","nodes":["nacos","nacos","nacos"]}"#, None),
        (r#"{"event":"fault","at":1,"fault":0,"kind":"kill","nodes":[1],"what":""}"#, None),
        (r#"{"event":"proof","at":2,"fault":0,"bit":false,"what":"now as before"}"#, None),
        (
            r#"{"event":"proof","at":3,"fault":0,"bit":true,"what":"a snapshot of the clients is loaded by node 1"}"#,
            Some(r#"{"event":"snapshot-loaded","at":3,"fault":0,"node":1}"#),
        ),
        (r#"{"event":"fault","at":4,"fault":1,"kind":"become","nodes":[0,2],"what":""}"#, None),
        (
            r#"{"event":"proof","at":5,"fault":1,"bit":true,"what":"now tandem, tandem"}"#,
            Some(r#"{"event":"node-replaced","at":5,"fault":1,"by":"tandem"}"#),
        ),
        (
            r#"{"event":"proof","at":6,"fault":1,"bit":false,"what":"node 1 serves the offline instance"}"#,
            Some(r#"{"event":"check-failed","at":6,"fault":1,"what":"node 1 serves the offline instance"}"#),
        ),
        (r#"{"event":"config-read","config":0,"node":2,"sent":7,"done":7}"#, None),
        (
            r#"{"event":"config-read","config":0,"node":3,"sent":8,"done":8}"#,
            Some(r#"{"event":"config-read","config":0,"node":0,"is_listener":true,"sent":8,"done":8}"#),
        ),
    ];

    #[test]
    fn texts_of_proofs_become_events_and_events_stay() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("history.jsonl");
        std::fs::write(&file, LINES.map(|(stored, today)| today.unwrap_or(stored)).join("\n")).unwrap();
        let expected: Vec<Event> = read(&file).unwrap();

        std::fs::write(&file, LINES.map(|(stored, _)| stored).join("\n")).unwrap();
        assert_eq!(load(&file).unwrap(), expected);
        write(&file, &expected).unwrap();
        assert_eq!(load(&file).unwrap(), expected);
    }
}
