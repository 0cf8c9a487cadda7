//! Finds the reads that return what an earlier request has deleted at the reference.

use std::collections::{BTreeSet, HashMap};

use crate::cases::{AFTER_DELETION, REFUSED, add_tag, has_tag};
use crate::{CaseResult, Level, Outcome};

/// The parameters that name an object, in the order in which they are looked for.
const NAME_PARAMETERS: [&str; 6] = ["dataId", "serviceName", "mcpName", "agentName", "username", "namespaceId"];

/// What a request is about.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Object {
    /// A service without its group, a configuration, a user or a namespace.
    name: String,
    /// The address of an instance of that service.
    ip: Option<String>,
}

/// What the requests so far have deleted at one target.
#[derive(Default)]
struct Deleted {
    objects: BTreeSet<Object>,
    /// Whether the latest write has deleted configurations by their numbers.
    by_number: bool,
}

/// Tags each differing read that asks for a deleted object, or whose list has one. The cases must be in the order in which
/// they were sent.
pub fn tag_reads(cases: &mut [CaseResult]) {
    let mut by_target: HashMap<String, Deleted> = HashMap::new();
    for case in cases.iter_mut().filter(|case| case.outcome != Outcome::Skip) {
        let deleted = by_target.entry(case.target.clone()).or_default();
        let reads_deleted = match case.endpoint.split(' ').next().unwrap_or_default() {
            "GET" => deleted.is_read_by(case),
            "gRPC" => reads_own_deletion(case),
            method @ ("POST" | "PUT" | "DELETE") if !has_tag(case, REFUSED) => {
                deleted.note_write(&case.request, method == "DELETE");
                false
            }
            _ => false,
        };
        if reads_deleted && !case.is_alike(Level::Meaning) {
            add_tag(case, AFTER_DELETION);
        }
    }
}

impl Deleted {
    fn note_write(&mut self, request: &str, is_deletion: bool) {
        self.by_number = is_deletion && parameter(request, "ids").is_some();
        let Some(object) = Object::of(request) else { return };
        if is_deletion {
            self.objects.insert(object);
        } else {
            // A write to an instance also creates its service.
            self.objects.remove(&Object { name: object.name.clone(), ip: None });
            self.objects.remove(&object);
        }
    }

    fn is_read_by(&self, read: &CaseResult) -> bool {
        let asked = Object::of(&read.request);
        if self.by_number || asked.as_ref().is_some_and(|asked| self.objects.contains(asked)) {
            return true;
        }
        let lists = |text: &str| {
            let spellings = [format!("\"{text}\""), format!("@@{text}\"")];
            read.fields
                .iter()
                .any(|field| spellings.iter().any(|it| field.observed.contains(it) && !field.expected.contains(it)))
        };
        self.objects.iter().any(|object| match &object.ip {
            Some(ip) => asked.as_ref().is_some_and(|asked| asked.name == object.name) && lists(ip),
            None => lists(&object.name),
        })
    }
}

impl Object {
    fn of(request: &str) -> Option<Self> {
        let name = NAME_PARAMETERS.iter().find_map(|name| parameter(request, name))?;
        Some(Self { name: name.rsplit("@@").next()?.to_owned(), ip: parameter(request, "ip").map(str::to_owned) })
    }
}

/// Whether a gRPC conversation removes a configuration, or deregisters until the reference lists no instance.
fn reads_own_deletion(case: &CaseResult) -> bool {
    let is_emptied = case.fields.iter().any(|field| field.expected == "0 entries");
    case.request.contains("ConfigRemoveRequest") || case.request.contains("deregisterInstance") && is_emptied
}

/// The value of a parameter in the query or the form of a request, unless it is empty.
fn parameter<'a>(request: &'a str, name: &str) -> Option<&'a str> {
    let value = request.split(['?', '&', ' ']).find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
    value.filter(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Field;

    #[test]
    fn only_a_read_of_what_was_deleted_is_tagged() {
        // The request, the entry that only the target lists, and whether the read gets the tag.
        let requests = [
            ("POST /configs?dataId=a", "", false),
            ("GET /configs?dataId=a", "", false),
            ("DELETE /configs?dataId=a", "", false),
            ("POST /configs?dataId=b", "", false),
            ("GET /configs?dataId=a", "", true),
            ("GET /configs?dataId=b", "", false),
            ("GET /configs?search=blur", r#"{"dataId":"a"}"#, true),
            ("GET /configs?search=blur", r#"{"dataId":"b"}"#, false),
            ("POST /configs?dataId=a", "", false),
            ("GET /configs?dataId=a", "", false),
            ("DELETE /instance?serviceName=G@@s&ip=1.1.1.1", "", false),
            ("GET /list?serviceName=s", r#"{"ip":"1.1.1.1"}"#, true),
            ("GET /list?serviceName=s", r#"{"ip":"2.2.2.2"}"#, false),
            ("GET /list?serviceName=other", r#"{"ip":"1.1.1.1"}"#, false),
        ];
        let mut cases = requests.map(|(request, entry, _)| CaseResult {
            endpoint: request.to_owned(),
            request: request.to_owned(),
            outcome: Outcome::Fail,
            fields: vec![Field { name: "list".to_owned(), expected: String::new(), observed: entry.to_owned() }],
            ..CaseResult::default()
        });
        tag_reads(&mut cases);
        assert_eq!(cases.map(|case| has_tag(&case, AFTER_DELETION)), requests.map(|(.., is_tagged)| is_tagged));
    }
}
