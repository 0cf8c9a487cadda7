//! The requests in an access log of Nacos. Some routes of Nacos change things at a `GET`, so only listed ones are sent.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, Read as _};
use std::path::Path;

use anyhow::{Result, ensure};
use percent_encoding::percent_decode_str;
use regex::bytes::Regex;
use serde_json::Value;
use tandem_targets::inventory::entries;

/// The routes that only read, and whose responses do not depend on the node.
const READS: [&str; 32] = [
    "/v1/cs/configs",
    "/v1/cs/history",
    "/v1/cs/history/configs",
    "/v1/cs/history/previous",
    "/v1/ns/instance",
    "/v1/ns/instance/list",
    "/v1/ns/service",
    "/v1/ns/service/list",
    "/v1/ns/catalog/instances",
    "/v1/ns/catalog/service",
    "/v1/ns/catalog/services",
    "/v1/console/namespaces",
    "/v2/cs/config",
    "/v2/cs/history",
    "/v2/cs/history/list",
    "/v2/ns/instance",
    "/v2/ns/instance/list",
    "/v2/ns/service",
    "/v2/ns/service/list",
    "/v2/ns/catalog/instances",
    "/v2/console/namespace",
    "/v2/console/namespace/list",
    "/v3/client/cs/config",
    "/v3/client/ns/instance/list",
    "/v3/admin/cs/config",
    "/v3/admin/cs/config/list",
    "/v3/admin/cs/history/list",
    "/v3/admin/ns/instance",
    "/v3/admin/ns/instance/list",
    "/v3/admin/ns/service",
    "/v3/admin/ns/service/list",
    "/v3/admin/core/namespace/list",
];
/// The parameters of these routes that say what to read. The others are credentials, or subscribe to pushes.
const PARAMETERS: &str = "dataId group groupName tenant namespaceId tag beta show search appName config_tags configTags \
    config_detail type types nid id pageNo pageSize serviceName clusters clusterName cluster ip port healthyOnly ephemeral \
    selector hasIpCount withInstances serviceNameParam groupNameParam instance checkNamespaceIdExist customNamespaceId";

/// The routes that Tandem serves, as lines of method and path. A test of the server generates the file.
const TANDEM_ROUTES: &str = include_str!("tandem_routes.txt");
/// Nacos takes a request head of 512 KiB.
const LINE_BYTES_MAX: u64 = 1 << 20;
/// Most distinct reads, and the most bytes of one.
const READS_MAX: usize = 100_000;
const READ_BYTES_MAX: usize = 4_096;
/// Most distinct routes that are listed as not sent.
const ROUTES_MAX: usize = 200;

/// The requests in an access log of Nacos.
#[derive(Debug, Default)]
pub struct AccessLog {
    /// Path below the context path, and query.
    reads: BTreeSet<String>,
    /// How often the log has each method and path that is not sent.
    unsent: BTreeMap<(String, String), u64>,
    lines: u64,
    unreadable: u64,
    beyond_limits: u64,
}

impl AccessLog {
    /// # Errors
    /// When the file cannot be read, or has no request.
    pub fn read(path: &Path) -> Result<Self> {
        Self::parse(tandem_text::stream(tandem_text::open_unpacked(path)?)?)
    }

    fn parse(mut text: impl BufRead) -> Result<Self> {
        let request = Regex::new(r"(?-u)\b([A-Z]{3,7}) (/[^ ?\r\n]*)\??([^ \r\n]*) HTTP/[0-9]")?;
        let (mut log, mut line) = (Self::default(), Vec::new());
        while text.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line)? > 0 {
            for part in line.split(|byte| *byte == b'\r').filter(|it| !it.trim_ascii().is_empty()) {
                log.lines += 1;
                let decoded = texts_of_json(part);
                match request
                    .captures(decoded.as_ref().map_or(part, String::as_bytes))
                    .map(|it| it.extract().1.map(str::from_utf8))
                {
                    Some([Ok(method), Ok(path), Ok(query)]) => log.add(method, path, query),
                    _ => log.unreadable += 1,
                }
            }
            line.clear();
        }
        ensure!(
            log.lines > log.unreadable,
            "none of its {} lines has a request such as \"GET /nacos/v1/… HTTP/1.1\"",
            log.lines
        );
        Ok(log)
    }

    fn add(&mut self, method: &str, path: &str, query: &str) {
        let path = ["/v1/", "/v2/", "/v3/"].iter().filter_map(|it| path.find(it)).min().map(|at| &path[at..]);
        let name = |pair: &str| {
            percent_decode_str(pair.split('=').next().unwrap_or_default()).decode_utf8_lossy().into_owned()
        };
        let is_export = query.split('&').any(|pair| name(pair).starts_with("export"));
        if let Some(path) = path.filter(|path| method == "GET" && READS.contains(path) && !is_export) {
            let kept = query.split('&').filter(|pair| PARAMETERS.split(' ').any(|it| it == name(pair)));
            let target = format!("{path}?{}", Vec::from_iter(kept).join("&"));
            match target.len() <= READ_BYTES_MAX && (self.reads.len() < READS_MAX || self.reads.contains(&target)) {
                true if target.parse::<http::Uri>().is_ok() => drop(self.reads.insert(target)),
                true => self.unreadable += 1,
                false => self.beyond_limits += 1,
            }
            return;
        }
        // Whatever else follows in a path may be a secret.
        let plain = path.and_then(|it| it.split(|c: char| !c.is_ascii_alphanumeric() && !"/-".contains(c)).next());
        let route = plain.filter(|it| it.len() < 80).map(|it| (method.to_owned(), it.to_owned()));
        let route = route.filter(|it| self.unsent.len() < ROUTES_MAX || self.unsent.contains_key(it));
        *self.unsent.entry(route.unwrap_or_default()).or_default() += 1;
    }

    pub(super) fn reads(&self) -> impl Iterator<Item = &String> {
        self.reads.iter()
    }

    /// What the log has, and what is not sent.
    pub(crate) fn notes(&self) -> Vec<String> {
        let Self { lines, unreadable, beyond_limits, .. } = self;
        let beyond = if *beyond_limits > 0 {
            format!(", {beyond_limits} reads skipped because of the limits")
        } else {
            String::new()
        };
        let summary = format!(
            "Access log: {lines} lines, {} distinct reads, {unreadable} unreadable lines{beyond}",
            self.reads.len()
        );
        let unsent =
            self.unsent.iter().map(|((method, path), count)| match (path.is_empty(), is_served(method, path)) {
                (true, _) => format!("Not sent: {count} requests to other paths"),
                (_, true) => format!("Not sent: {count} × {method} {path}; Tandem supports this endpoint"),
                (_, false) => format!("Not sent: {count} × {method} {path}; Tandem does NOT support this endpoint"),
            });
        [summary].into_iter().chain(unsent).collect()
    }
}

/// The texts in a line of JSON, without their escapes.
fn texts_of_json(line: &[u8]) -> Option<String> {
    fn texts(value: &Value) -> String {
        value.as_str().map_or_else(|| Vec::from_iter(entries(value).map(texts)).join("\n"), str::to_owned)
    }
    serde_json::from_slice(line).ok().as_ref().map(texts)
}

fn is_served(method: &str, path: &str) -> bool {
    TANDEM_ROUTES.lines().any(|line| line.split_once(' ') == Some((method, path.trim_end_matches('/'))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_of_json_keeps_its_parameters() {
        let line =
            r#"{"status":200,"http":{"request":"GET \/nacos\/v1\/cs\/configs?dataId=a\u0026group=G HTTP\/1.1"}}"#;
        let log = AccessLog::parse(line.as_bytes()).unwrap();
        assert_eq!(Vec::from_iter(log.reads()), ["/v1/cs/configs?dataId=a&group=G"]);
    }

    #[test]
    fn only_listed_reads_are_kept_and_without_credentials() {
        let log = [
            r#"10.0.0.1 - - [31/Dec/2026:10:00:00 +0800] "GET /nacos/v1/cs/configs?dataId=a&accessToken=SECRET&group=G HTTP/1.1" 200 5 3 Java -"#,
            r#"10.0.0.1 - - [31/Dec/2026:10:00:01 +0800] "GET /v1/cs/configs?dataId=a&username=u&pass%77ord=SECRET&group=G HTTP/1.1" 200 5"#,
            r#"10.0.0.1 - - [31/Dec/2026:10:00:02 +0800] GET /nacos/v1/ns/instance/list?serviceName=s&udpPort=9&clientIP=10.0.0.1 HTTP/1.1 200"#,
            r#""GET /nacos/v2/core/loader/reloadCurrent?count=0 HTTP/1.1""#,
            r#""POST /nacos/v1/auth/login;SECRET?password=SECRET HTTP/1.1""#,
            r#""DELETE /nacos/v1/unknown HTTP/1.1""#,
            r#""GET /nacos/v1/cs/configs?exportV2=true HTTP/1.1""#,
            r#""GET /nacos/js/main.js HTTP/1.1""#,
            "SECRET",
        ];
        for ending in ["\n", "\r\n", "\r"] {
            let log = AccessLog::parse(log.join(ending).as_bytes()).unwrap();
            assert_eq!(
                Vec::from_iter(log.reads()),
                ["/v1/cs/configs?dataId=a&group=G", "/v1/ns/instance/list?serviceName=s"]
            );
            assert_eq!(
                log.notes(),
                [
                    "Access log: 9 lines, 2 distinct reads, 1 unreadable lines",
                    "Not sent: 1 requests to other paths",
                    "Not sent: 1 × DELETE /v1/unknown; Tandem does NOT support this endpoint",
                    "Not sent: 1 × GET /v1/cs/configs; Tandem supports this endpoint",
                    "Not sent: 1 × GET /v2/core/loader/reloadCurrent; Tandem supports this endpoint",
                    "Not sent: 1 × POST /v1/auth/login; Tandem supports this endpoint",
                ]
            );
        }
        assert!(AccessLog::parse(&b"no log\n"[..]).is_err());
    }
}
