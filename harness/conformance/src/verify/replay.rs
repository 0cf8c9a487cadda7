//! Sends a request of an access log to all nodes, and compares the [meaning](crate::meaning) of the responses.

use anyhow::Result;
use futures::future::join_all;
use serde_json::Value;
use tandem_client::Reply;
use tandem_client::text::md5;
use tandem_results::client_calls::ClientCall;

use super::item::{Kind, Reading};
use super::reader::Reader;
use crate::meaning;
use crate::raw::BareAnswer;

/// The fields that each node fills by its own clock or order.
const OF_THE_NODE: [&str; 4] = ["lastRefTime", "checksum", "lastBeat", "lastModifiedMillis"];

/// Nodes whose responses mean the same get the state of the first of them.
pub(super) async fn read(readers: &[Reader], target: &str) -> Vec<Result<Reading>> {
    let path = target.split('?').next().unwrap_or_default();
    let (call, is_naming) = (ClientCall::of(&format!("GET {path}")), path.contains("/ns/"));
    let replies = join_all(readers.iter().map(async |it| it.send(it.call(target, &[])?).await)).await;
    let mut known: Vec<([BareAnswer; 1], String)> = Vec::new();
    let mut read = |reply: Reply, reader: &Reader| {
        let answer = [comparable(&reply, is_naming)];
        let differs = |other: &[BareAnswer]| meaning::differs(other, &answer, call, str::to_owned).0;
        let value = known.iter().find(|it| differs(&it.0).is_empty()).map(|it| it.1.clone()).unwrap_or_else(|| {
            // The names of fields may be those of a content.
            let how =
                known.first().filter(|_| is_naming).map(|it| Vec::from_iter(differs(&it.0).into_keys()).join(", "));
            let body = if is_naming {
                format!("MD5 {}", md5(answer[0].body.as_bytes()))
            } else {
                reader.describe(&reply.body)
            };
            format!("status {}, {body}{}", reply.status, how.map(|it| format!(", {it}")).unwrap_or_default())
        });
        let mut reading = Reading::default();
        reading.add(Kind::Request, format_args!("GET {target}"), &value);
        known.push((answer, value));
        reading
    };
    replies.into_iter().zip(readers).map(|(reply, reader)| Ok(read(reply?, reader))).collect()
}

fn comparable(reply: &Reply, is_naming: bool) -> BareAnswer {
    let body = reply.json().filter(|_| is_naming).map(|json| without_own_fields(json).to_string());
    BareAnswer {
        status: reply.status.into(),
        body: body.unwrap_or_else(|| String::from_utf8_lossy(&reply.body).into_owned()),
    }
}

/// Also sorts lists, which then compare in linear time.
fn without_own_fields(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            let kept = fields.into_iter().filter(|(name, _)| !OF_THE_NODE.contains(&name.as_str()));
            kept.map(|(name, value)| (name, without_own_fields(value))).collect()
        }
        Value::Array(entries) => {
            let mut entries = Vec::from_iter(entries.into_iter().map(without_own_fields));
            entries.sort_by_cached_key(|it| [&it["ip"], &it["port"], it].map(Value::to_string));
            entries.into()
        }
        other => other,
    }
}
