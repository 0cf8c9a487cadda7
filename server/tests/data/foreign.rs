//! The commands at servers that are not what they expect.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::process::{Command, Stdio};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use super::node::{PROGRAM, standalone, text, tool};

const SECRET: &str = "hunter2";

/// Starts an HTTP server that lives as long as the test program, and returns its URL. `respond` gets the method and the target
/// of a request below `/nacos`, such as `GET /v1/cs/configs?show=all`, and returns the status and the body.
pub(super) fn serve(mut respond: impl FnMut(&str) -> (u16, String) + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut reader = BufReader::new(&stream);
            let head: Vec<_> = (&mut reader).lines().map_while(Result::ok).take_while(|it| !it.is_empty()).collect();
            let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
            let _ = reader.read_exact(&mut vec![0; length.unwrap_or(0)]);
            let Some(line) = head.first() else { continue };
            let (status, body) = respond(&line.replacen("/nacos", "", 1).replace(" HTTP/1.1", ""));
            let head = format!("HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {}", body.len());
            let _ = write!(stream, "{head}\r\n\r\n{body}");
        }
    });
    url
}

/// The responses of a Nacos 2.x with one configuration and one persistent instance.
fn respond_as_nacos(request: &str) -> Value {
    let config = json!({"dataId": "app", "group": "G", "content": format!("password={SECRET}")});
    match request.split([' ', '?']).nth(1).unwrap_or_default() {
        _ if !request.starts_with("GET") => json!({"code": 0, "accessToken": "t"}),
        "/v1/console/namespaces" => json!({"code": 200, "data": [{"namespace": "", "configCount": 1}]}),
        "/v1/console/server/state" => json!({"version": "2.3.2"}),
        "/v1/cs/configs" if request.contains("show=all") => config,
        "/v1/cs/configs" if request.contains("search=") => json!({"totalCount": 1, "pageItems": [config]}),
        "/v1/ns/catalog/services" => json!({"count": 1, "serviceList": [{"name": "db", "groupName": "G"}]}),
        "/v1/ns/catalog/service" => json!({"service": {"protectThreshold": 0.5}, "clusters": [{"name": "DEFAULT"}]}),
        "/v1/ns/catalog/instances" => json!({"list": [{"ip": "127.0.0.9", "port": 9, "ephemeral": false}]}),
        _ => json!({"code": 200, "data": null}),
    }
}

/// Responses that no command expects. Most of them have the content of a configuration.
fn odd_responses() -> Vec<(u16, String)> {
    let many = json!({"namespace": "", "configCount": u64::MAX});
    let bodies = [
        format!("password={SECRET}"),
        format!("caused: INSERT … VALUES ('{SECRET}');"),
        json!(SECRET).to_string(),
        json!([SECRET, null]).to_string(),
        json!({"password": SECRET, "members": SECRET}).to_string(),
        json!({"code": 500, "message": SECRET, "data": SECRET}).to_string(),
        json!({"code": 0, "data": SECRET}).to_string(),
        json!({"code": 200, "data": [many, many]}).to_string(),
        json!({"totalCount": u64::MAX, "pageItems": [7, [], null], "list": 7, "clusters": [7]}).to_string(),
        "7".to_owned(),
        String::new(),
    ];
    [200, 400, 500].into_iter().flat_map(|status| bodies.clone().map(|body| (status, body))).collect()
}

#[track_caller]
fn assert_discreet((code, said): &(i32, String)) {
    assert!(*code <= 2 && !said.contains(SECRET) && !said.contains("panicked"), "exit code {code}: {said}");
}

#[test]
fn no_response_makes_a_command_panic_or_print_a_content() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("backup");
    for response in odd_responses() {
        let url = serve(move |_| response.clone());
        let home = ["--home", text(folder.path())];
        for login in [&[][..], &["--user", "nacos"]] {
            for words in [&["status", "--at", &url][..], &["backup", text(&file), "--from", &url]] {
                let result = tool(&[words, login, &home].concat(), &[("NACOS_PASSWORD", "right")]);
                assert_discreet(&result);
                assert!(result.0 == 2 && !result.1.contains("NACOS_PASSWORD"), "{result:?}");
            }
        }
    }
}

#[test]
fn no_response_makes_migrate_panic_or_print_a_content() {
    let state = tempfile::tempdir().unwrap();
    let now_and_then = |seed: u64, has_data: bool| {
        let (mut random, odd) = (StdRng::seed_from_u64(seed), odd_responses());
        serve(move |request| match random.random_range(0..odd.len() * 6) {
            place if place < odd.len() => odd[place].clone(),
            _ if !has_data && request.contains("show=all") => (200, String::new()),
            _ => (200, respond_as_nacos(request).to_string()),
        })
    };
    std::thread::scope(|scope| {
        for seed in 0..24 {
            let (from, to) = (now_and_then(seed, true), now_and_then(seed + 100, false));
            let state = [("XDG_STATE_HOME", text(state.path()))];
            scope.spawn(move || assert_discreet(&tool(&["migrate", "--from", &from, "--to", &to], &state)));
        }
    });
}

#[test]
fn a_source_that_shows_no_details_fails_the_migration() {
    let target = standalone();
    let to = format!("http://127.0.0.1:{}", target.port);
    let bare_contents = [(200, format!("password={SECRET}")), (200, json!({"content": SECRET}).to_string())];
    std::thread::scope(|scope| {
        for detail in bare_contents.into_iter().chain([(404, String::new())]) {
            let from = serve(move |request| match request.contains("show=all") {
                true => detail.clone(),
                false if request.contains("/ns/") => (200, json!({"count": 0}).to_string()),
                false => (200, respond_as_nacos(request).to_string()),
            });
            let to = &to;
            scope.spawn(move || {
                let result = tool(&["migrate", "--from", &from, "--to", to], &[]);
                assert_discreet(&result);
                assert!(result.0 == 1 && result.1.contains(r#"configuration "public/G/app""#), "{result:?}");
            });
        }
    });
    assert_eq!(target.read("app").0, 404);
}

#[test]
fn a_command_ends_quietly_when_nobody_reads_its_output() {
    let [from, to] = [(); 2].map(|()| serve(|request| (200, respond_as_nacos(request).to_string())));
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let mut command = Command::new(PROGRAM);
    command.args(["migrate", "--dry-run", "--from", &from, "--to", &to]).stdout(writer).stderr(Stdio::piped());
    let output = command.output().unwrap();
    assert_eq!((output.status.code(), &*String::from_utf8_lossy(&output.stderr)), (Some(141), ""));
}

/// The responses are those of r-nacos 0.8.8, which has no state and returns the bare content for `show=all`.
#[test]
fn migrate_says_what_to_do_with_r_nacos() {
    let target = standalone();
    for content in [format!("password: {SECRET}"), json!({"password": SECRET}).to_string()] {
        let source = serve(move |request| match request {
            _ if request.contains("/server/state") || request.contains("/v3/") => (404, String::new()),
            _ if request.contains("/cs/configs") && !request.contains("search=") => (200, content.clone()),
            _ => (200, respond_as_nacos(request).to_string()),
        });
        let outcome = tool(&["migrate", "--from", &source, "--to", &format!("http://127.0.0.1:{}", target.port)], &[]);
        assert_discreet(&outcome);
        let (code, said) = outcome;
        assert!(code == 1 && said.contains("\"public/G/app\"") && said.contains("If this server is r-nacos"), "{said}");
    }
}
