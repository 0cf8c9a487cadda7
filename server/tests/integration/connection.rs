//! The connection in raw bytes, held to a table of what real Nacos answers; and what no table of requests can show.

use std::time::Duration;

use futures::future::join_all;
use tandem_common::budget::Shares;
use tandem_common::compat::Compat;
use tandem_common::limits::Limits;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::wire::{self, Server};

const TABLE: &str = include_str!("connection.txt");
/// Sent behind each request. Its answer comes only if the connection stays, and if nothing of the request was taken for
/// one.
const NEXT: &str = "GET /nacos/v1/console/health/readiness HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
const READY: &str = "GET /nacos/v1/console/health/readiness HTTP/1.1\r\nHost: x\r\n";

struct Case {
    name: String,
    request: Vec<u8>,
    nacos: String,
    tandem: Option<String>,
}

fn cases() -> Vec<Case> {
    let (mut cases, mut group) = (Vec::new(), "");
    for block in TABLE.split("\n\n").skip(2) {
        if let Some(name) = block.trim().strip_prefix("== ") {
            group = name;
            continue;
        }
        let line = |mark| block.lines().skip(1).find_map(|line| line.strip_prefix(mark));
        cases.push(Case {
            name: format!("{group}: {}", block.lines().next().unwrap()),
            request: unescape(line("> ").unwrap()),
            nacos: line("< ").unwrap().to_owned(),
            tandem: line("! ").map(str::to_owned),
        });
    }
    assert!(cases.len() > 200);
    cases
}

fn unescape(text: &str) -> Vec<u8> {
    let (mut bytes, mut rest) = (Vec::new(), text.bytes());
    while let Some(byte) = rest.next() {
        bytes.push(match (byte, byte == b'\\') {
            (_, true) => match rest.next().unwrap() {
                b'r' => b'\r',
                b'n' => b'\n',
                b't' => b'\t',
                b'x' => {
                    let digits = [rest.next().unwrap(), rest.next().unwrap()];
                    u8::from_str_radix(std::str::from_utf8(&digits).unwrap(), 16).unwrap()
                }
                other => other,
            },
            _ => byte,
        });
    }
    bytes
}

/// Everything a server sends until it closes. A reset ends it as well: Tomcat does not wait for what a client still
/// sends.
async fn exchange(address: &str, request: &[u8]) -> String {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let _ = stream.write_all(request).await;
    let mut answer = Vec::new();
    let _ = tokio::time::timeout(Duration::from_secs(60), stream.read_to_end(&mut answer)).await.unwrap();
    let text: String = answer.iter().map(|byte| char::from(*byte)).collect();
    let text = masked(&text, "Date: ", "\r\n", "Date: *");
    let text = masked(&text, "\"timestamp\":", ",", "\"timestamp\":*");
    let status = text.split("<title>HTTP Status ").nth(1).and_then(|rest| rest.get(..3)).unwrap_or_default().to_owned();
    masked(&text, "<!doctype", "</html>", &format!("{{page {status}}}")).replace("</html>", "")
}

/// The text with everything between two marks replaced, the first of them included.
fn masked(text: &str, begin: &str, end: &str, instead: &str) -> String {
    let mut pieces = text.split(begin);
    let first = pieces.next().unwrap_or_default().to_owned();
    pieces.fold(first, |text, piece| text + instead + &piece[piece.find(end).unwrap()..])
}

async fn compare(address: &str, expected: impl Fn(&Case) -> &str) {
    let next = exchange(address, NEXT.as_bytes()).await;
    assert!(next.ends_with("Connection: close\r\n\r\nOK"), "{next}");
    let difference = async |case: Case| {
        let answer = exchange(address, &[&case.request, NEXT.as_bytes()].concat()).await;
        let answer = match answer.strip_suffix(&next) {
            Some(answer) => format!("{answer} {{open}}"),
            None => format!("{answer} {{closed}}"),
        };
        let answer = answer.replace('\\', "\\\\").replace('\r', "\\r").replace('\n', "\\n");
        (answer != expected(&case)).then(|| format!("{}\n< {}\n! {answer}\n", case.name, expected(&case)))
    };
    // Tomcat may answer an illegal target without a head when the connection object that it reuses served HTTP/0.9 before.
    let (last, first): (Vec<_>, Vec<_>) = cases().into_iter().partition(|case| case.name.contains("HTTP/0.9"));
    let mut wrong = Vec::new();
    for cases in [first, last] {
        wrong.extend(join_all(cases.into_iter().map(&difference)).await.into_iter().flatten());
    }
    assert!(wrong.is_empty(), "{} differ:\n{}", wrong.len(), wrong.join("\n"));
}

#[tokio::test]
async fn answers_are_those_of_the_table() {
    let server = Server::with(|settings| {
        settings.compat = Compat::OF_1_4;
        settings.browsers.hosts = vec!["*".to_owned()];
    })
    .await;
    let address = format!("127.0.0.1:{}", server.port);
    compare(&address, |case| case.tandem.as_ref().unwrap_or(&case.nacos)).await;
}

#[tokio::test]
#[ignore = "needs a newly started real Nacos 1.4.1 at $NACOS, such as 127.0.0.1:8848; .ci/nightly runs it"]
async fn the_table_is_that_of_real_nacos() {
    compare(&std::env::var("NACOS").unwrap(), |case| &case.nacos).await;
}

#[tokio::test]
async fn requests_of_clients_that_hang_up_are_served() {
    let server = Server::start(true).await;
    let instance = "/nacos/v1/ns/instance?serviceName=s&ip=10.0.0.1&port=";
    for (at, method) in ["POST", "DELETE"].into_iter().enumerate() {
        for port in 1..=30 {
            let mut stream = TcpStream::connect(("127.0.0.1", server.port)).await.unwrap();
            let request = format!("{method} {instance}{port} HTTP/1.1\r\nHost: x\r\n\r\n");
            stream.write_all(request.as_bytes()).await.unwrap();
            match port % 3 {
                0 => stream.shutdown().await.unwrap(),
                1 => stream.set_zero_linger().unwrap(),
                _ => {}
            }
        }
        let mut listed = usize::MAX;
        for _ in 0..200 {
            let list = server.ask("GET /nacos/v1/ns/instance/list?serviceName=s").await.body;
            listed = list.matches("\"ip\":\"10.0.0.1\"").count();
            if listed == [30, 0][at] {
                break;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        assert_eq!(listed, [30, 0][at], "{method}");
    }
}

#[tokio::test]
async fn the_hundredth_answer_is_the_last() {
    let server = Server::start(true).await;
    let mut stream = TcpStream::connect(("127.0.0.1", server.port)).await.unwrap();
    for number in 1..=100 {
        stream.write_all(format!("{READY}\r\n").as_bytes()).await.unwrap();
        let last = (number == 100).then_some("close");
        assert_eq!(wire::read(&mut stream).await.header("Connection"), last, "{number}");
    }
    assert_eq!(stream.read(&mut [0]).await.unwrap(), 0);
}

#[tokio::test]
async fn heads_may_be_long_but_not_all_at_once() {
    let server = Server::start(true).await;
    let padded = |bytes: usize| format!("{READY}A: {}\r\n\r\n", "b".repeat(bytes - READY.len() - 7));
    let in_query = |bytes: usize| {
        let (before, after) = ("GET /nacos/v1/console/health/readiness?a=", " HTTP/1.1\r\nHost: x\r\n\r\n");
        format!("{before}{}{after}", "b".repeat(bytes - before.len() - after.len()))
    };
    let address = format!("127.0.0.1:{}", server.port);
    for (request, status) in [
        (padded(524_288), "200"),
        (padded(524_289), "400"),
        (in_query(524_288), "200"),
        (in_query(524_289), "400"),
        // Blank lines before a request count.
        (format!("\r\n{}", padded(524_287)), "400"),
    ] {
        let answer = exchange(&address, &[request.as_bytes(), NEXT.as_bytes()].concat()).await;
        assert_eq!(answer.get(9..12), Some(status), "{} bytes", request.len());
    }
    // The memory that large heads take is shared out as that of bodies.
    let bodies = Shares { all: 300_000, reserved: 0 };
    let limits = Limits { bodies, patience: Duration::from_millis(100), ..Limits::default() };
    let server = Server::limited(true, limits).await;
    let address = format!("127.0.0.1:{}", server.port);
    assert_eq!(exchange(&address, padded(400_000).as_bytes()).await.get(9..12), Some("503"));
    let answer = exchange(&address, &[padded(60_000).as_bytes(), NEXT.as_bytes()].concat()).await;
    assert_eq!(answer.get(9..12), Some("200"));
}
