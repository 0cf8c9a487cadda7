//! Finds the reads that follow a deletion. If such a read returns more than the reference, the server has lost the deletion.

use std::collections::HashMap;

use crate::cases::{AFTER_DELETION, REFUSED, add_tag, has_tag};
use crate::{CaseResult, Level, Outcome};

/// The parameters that name a service or a configuration.
const NAME_PARAMETERS: [&str; 2] = ["dataId=", "serviceName="];

/// Texts in a gRPC conversation that deletes something itself.
const GRPC_DELETIONS: [&str; 2] = ["ConfigRemoveRequest", "deregisterInstance"];

/// Which of the latest writes at one target were deletions.
#[derive(Default)]
struct LatestWrites {
    is_deletion: bool,
    is_deletion_by_name: HashMap<String, bool>,
}

/// Tags each differing read for which the latest write, or the latest write of the same name, was a deletion that the
/// reference accepted. The cases must be in the order in which they were sent.
pub fn tag_reads(cases: &mut [CaseResult]) {
    let mut by_target: HashMap<String, LatestWrites> = HashMap::new();
    for case in cases.iter_mut().filter(|case| case.outcome != Outcome::Skip) {
        let latest = by_target.entry(case.target.clone()).or_default();
        let name = name_in(&case.request);
        let follows_deletion = match case.endpoint.split(' ').next().unwrap_or_default() {
            "GET" => {
                latest.is_deletion || name.is_some_and(|name| latest.is_deletion_by_name.get(&name) == Some(&true))
            }
            "gRPC" => GRPC_DELETIONS.iter().any(|text| case.request.contains(text)),
            method @ ("POST" | "PUT" | "DELETE") if !has_tag(case, REFUSED) => {
                latest.is_deletion = method == "DELETE";
                latest.is_deletion_by_name.extend(name.map(|name| (name, method == "DELETE")));
                false
            }
            _ => false,
        };
        if follows_deletion && !case.is_alike(Level::Meaning) {
            add_tag(case, AFTER_DELETION);
        }
    }
}

/// The service or configuration that a request names, without its group.
fn name_in(request: &str) -> Option<String> {
    let (_, rest) = NAME_PARAMETERS.iter().find_map(|parameter| request.split_once(parameter))?;
    let name = rest.split(['&', ' ']).next()?;
    name.rsplit("@@").next().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_follows_a_deletion_until_its_object_is_written_again() {
        let requests = [
            ("POST /configs?dataId=a", false),
            ("GET /configs?dataId=a", false),
            ("DELETE /configs?dataId=a", false),
            ("GET /configs?search=blur", true),
            ("POST /configs?dataId=b", false),
            ("GET /configs?dataId=a", true),
            ("GET /configs?dataId=b", false),
            ("POST /configs?dataId=a", false),
            ("GET /configs?dataId=a", false),
        ];
        let mut cases = requests.map(|(request, _)| CaseResult {
            endpoint: request.to_owned(),
            request: request.to_owned(),
            outcome: Outcome::Fail,
            ..CaseResult::default()
        });
        tag_reads(&mut cases);
        assert_eq!(cases.map(|case| has_tag(&case, AFTER_DELETION)), requests.map(|(_, is_tagged)| is_tagged));
    }
}
