//! Cases of raw bytes: runs steps on connections and records everything that the server sends as text.
//!
//! The text becomes the body of the case's answer, so recordings, comparison and reports need no special support.

use std::fmt::Write as _;
use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tandem_client::Access;
use tandem_client::simulated::PushSocket;
use tandem_client::wire::{self, AUTHORIZATION, Framing, Limits, Link, Response, WireError};
use tokio::time::sleep;

use super::answer::Answer;
use super::grpc::Clients;
use super::place::Place;

/// Placeholder for the length of the body.
const LENGTH: &str = "{length}";

/// Placeholder for the port that receives pushes.
const PUSH_PORT: &str = "{push_port}";

/// A step of a raw case. A step that needs a connection opens it if necessary.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Step {
    /// Sends text byte for byte, with the placeholders of all cases, `{hex:C9CF}` and `{length}`.
    Send(String),
    /// Sends each text as a chunk, followed by the empty chunk that ends a body.
    Chunks(Vec<String>),
    /// Waits for a time in seconds.
    Pause(f64),
    /// Reads an answer, including interim answers before it.
    Answer,
    /// Reads `100 Continue`. Any other answer ends the steps, as in a client.
    Continue,
    /// Goes on with the other connection of the case, for a request while another one waits for its answer.
    Switch,
    /// Closes only the sending side.
    HalfClose,
    /// Closes the connection.
    Close,
    /// Closes the connection with a reset.
    Reset,
    /// Repeats all earlier steps this many times.
    Again(u32),
    /// Opens a UDP port for pushes on an address of this machine. The placeholder `{push_port}` contains its number.
    Listen(IpAddr),
    /// Waits for a pushed list and acknowledges it.
    Push,
    /// Continues as this gRPC client. A new one connects like an official client.
    Client(String),
    /// Continues as this gRPC client, which acknowledges nothing.
    Silent(String),
    /// Continues as this gRPC client, which has a connection and has not set it up.
    Stranger(String),
    /// Sets up the connection of a [`Step::Stranger`] with this JSON.
    SetUp(String),
    /// Sends a request of the gRPC client, `TYPE JSON`, and reads the answer.
    Ask(String),
    /// Has the gRPC client show this token in its later requests.
    Token(String),
    /// Waits for requests of this type from the server, and shows the last one.
    Told(String),
    /// Closes the connection of the gRPC client.
    Leave,
    /// Greets the port for gRPC clients in TLS.
    Tls,
}

/// Runs the steps at a server, with the TLS of an access and with its token in every request.
///
/// # Errors
/// When the server refuses a connection. Later failures on a connection are part of the answer.
pub(super) async fn converse(place: &Place, access: &Access, steps: &[Step]) -> Result<Answer, WireError> {
    let limits = Limits::default();
    let mut talk = Talk {
        place,
        access,
        bearer: wire::bearer(place.asked(), access).await?,
        limits,
        link: None,
        method: String::new(),
        other: Default::default(),
        pushes: None,
        clients: Clients::default(),
        said: Said::default(),
    };
    let order = steps.iter().enumerate().flat_map(|(index, step)| match step {
        Step::Again(times) => (0..*times).flat_map(|_| 0..index).collect(),
        _ => vec![index],
    });
    for index in order {
        let Some((step, next)) = steps.get(index..).and_then(<[Step]>::split_first) else { break };
        if !talk.step(step, next).await? {
            break;
        }
    }
    talk.end().await;
    Ok(talk.said.into_answer())
}

struct Talk<'a> {
    place: &'a Place,
    access: &'a Access,
    /// The value of the header with the token.
    bearer: Option<String>,
    limits: Limits,
    link: Option<Link>,
    /// Method of the current request.
    method: String,
    /// The other connection with the method of its request.
    other: (Option<Link>, String),
    pushes: Option<PushSocket>,
    clients: Clients,
    said: Said,
}

impl Talk<'_> {
    /// Runs a step. `next` are the steps after it. Returns whether the steps can continue.
    async fn step(&mut self, step: &Step, next: &[Step]) -> Result<bool, WireError> {
        match step {
            Step::Pause(seconds) => sleep(Duration::from_secs_f64(*seconds)).await,
            Step::Listen(ip) => match PushSocket::bind(*ip).await {
                Ok(socket) => self.pushes = Some(socket),
                Err(error) => return Ok(self.said.end(&format!("[cannot listen on {ip}: {error}]"))),
            },
            Step::Push => self.push().await,
            Step::Switch => {
                std::mem::swap(&mut self.link, &mut self.other.0);
                std::mem::swap(&mut self.method, &mut self.other.1);
            }
            // The caller has already expanded the repeated steps.
            Step::Again(_) => {}
            Step::Client(_)
            | Step::Silent(_)
            | Step::Stranger(_)
            | Step::SetUp(_)
            | Step::Ask(_)
            | Step::Token(_)
            | Step::Told(_)
            | Step::Leave
            | Step::Tls => match self.clients.step(step, self.place, self.access).await {
                Ok(said) => said.iter().for_each(|it| self.said.note(it)),
                Err(why) => return Ok(self.said.end(&why)),
            },
            _ => return self.step_on_connection(step, next).await,
        }
        Ok(true)
    }

    async fn step_on_connection(&mut self, step: &Step, next: &[Step]) -> Result<bool, WireError> {
        let mut link = match self.link.take() {
            Some(link) => link,
            None => Link::open_by(self.place.asked(), self.access, self.limits).await?,
        };
        link.renew();
        let can_follow = match step {
            Step::Send(text) => {
                if self.method.is_empty() {
                    text.split(' ').next().unwrap_or_default().clone_into(&mut self.method);
                }
                let port = self.pushes.as_ref().map_or(0, |socket| socket.address().port());
                let text = self.logged_in(text.replace(PUSH_PORT, &port.to_string()));
                link.queue(&bytes(self.place, &with_length(self.place, text, next)));
                link.flush().await.is_ok()
            }
            Step::Chunks(texts) => {
                for chunk in texts.iter().map(|text| bytes(self.place, text)).filter(|chunk| !chunk.is_empty()) {
                    link.queue(format!("{:x}\r\n", chunk.len()).as_bytes());
                    link.queue(&chunk);
                    link.queue(b"\r\n");
                }
                link.queue(b"0\r\n\r\n");
                link.flush().await.is_ok()
            }
            Step::Answer => {
                let mut answer = link.answer(&self.method).await;
                while answer.as_ref().is_ok_and(Response::is_interim) {
                    self.said.hear(answer);
                    answer = link.answer(&self.method).await;
                }
                self.method.clear();
                self.said.hear(answer)
            }
            Step::Continue => {
                let answer = link.answer(&self.method).await;
                let is_interim = answer.as_ref().is_ok_and(Response::is_interim);
                self.said.hear(answer) && is_interim
            }
            Step::HalfClose => link.half_close().await.is_ok(),
            ending => {
                if *ending == Step::Reset {
                    link.reset();
                }
                self.method.clear();
                return Ok(true);
            }
        };
        self.link = Some(link);
        Ok(can_follow)
    }

    /// Adds the token after every request line in a text.
    fn logged_in(&self, text: String) -> String {
        let Some(bearer) = &self.bearer else { return text };
        let with_header = |text: String, end| text.replace(end, &format!("{end}{AUTHORIZATION}: {bearer}\r\n"));
        [" HTTP/1.1\r\n", " HTTP/1.0\r\n"].into_iter().fold(text, with_header)
    }

    async fn push(&mut self) {
        let pushed = match &self.pushes {
            Some(socket) => socket.next(self.limits.time).await,
            None => None,
        };
        self.said.note(&pushed.map_or_else(|| "[no push]".to_owned(), |it| format!("[push] {}", it.text)));
    }

    /// Checks whether the server accepts another request on a connection that is still open.
    async fn end(&mut self) {
        let Some(mut link) = self.link.take().filter(|_| self.said.status > 0 && !self.said.is_over) else { return };
        link.renew();
        let path = format!("{}/v1/console/health/readiness", self.place.context_path);
        link.queue(format!("GET {path} HTTP/1.1\r\nHost: {}\r\n\r\n", self.place.asked()).as_bytes());
        // A server that reads the rest of a request as the start of the next one answers 400.
        let is_open = link.answer("GET").await.is_ok_and(|answer| answer.status != 400);
        self.said.note(if is_open { OPEN } else { CLOSED });
    }
}

const CLOSED: &str = "[closes the connection]";
const OPEN: &str = "[takes another request]";

/// An answer of a conversation without its headers. Status 0 marks other events, such as a push or a gRPC message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct BareAnswer {
    /// Status code.
    pub status: u32,
    /// Body.
    pub body: String,
}

/// Extracts the answers from the text of a conversation.
pub(crate) fn bare_answers(text: &str) -> Vec<BareAnswer> {
    counted_answers(text).into_iter().map(|(_, answer)| answer).collect()
}

/// As [`bare_answers`], each with how often it came in a row.
pub(super) fn counted_answers(text: &str) -> Vec<(usize, BareAnswer)> {
    let mut all: Vec<(usize, BareAnswer)> = Vec::new();
    let (mut in_headers, mut times) = (false, None);
    for line in text.lines() {
        let status = line.strip_prefix("HTTP/1.").and_then(|it| it.split(' ').nth(1)?.parse().ok());
        let count = line.strip_prefix('[').and_then(|it| it.strip_suffix(" times]")?.parse().ok());
        let before = std::mem::replace(&mut times, count).unwrap_or(1);
        if let Some(status) = status {
            in_headers = true;
            all.push((before, BareAnswer { status, body: String::new() }));
        } else if line.starts_with("[no ") || is_message(line) {
            in_headers = false;
            all.push((before, BareAnswer { status: 0, body: line.to_owned() }));
        } else if count.is_some() || line == CLOSED || line == OPEN || in_headers {
            in_headers &= !line.is_empty();
        } else if let Some((_, last)) = all.last_mut() {
            last.body.push_str(line);
        }
    }
    all
}

/// Whether a line is a push or a message to a gRPC client: `[push] …`, `[InstanceResponse] …`.
fn is_message(line: &str) -> bool {
    let kind = line.strip_prefix('[').and_then(|it| it.split_once("] "));
    kind.is_some_and(|(kind, _)| !kind.is_empty() && kind.chars().all(|it| it.is_ascii_alphabetic()))
}

/// Everything that the server sent. Consecutive equal entries are stored once, with a count.
#[derive(Default)]
struct Said {
    parts: Vec<(u32, String)>,
    /// Status of the last answer.
    status: u32,
    /// Whether the connection has ended.
    is_over: bool,
}

impl Said {
    fn note(&mut self, text: &str) {
        match self.parts.last_mut() {
            Some((times, last)) if last == text => *times += 1,
            _ => self.parts.push((1, text.to_owned())),
        }
    }

    /// Adds an answer or the reason for its absence. Returns whether there was an answer.
    fn hear(&mut self, answer: Result<Response, WireError>) -> bool {
        match answer {
            Ok(answer) => {
                self.status = answer.status;
                self.note(&shown(&answer));
                true
            }
            Err(WireError::Timeout { .. }) => self.end("[no answer]"),
            Err(WireError::Connect { .. } | WireError::Broken { .. }) => self.end(CLOSED),
            Err(WireError::Protocol { what, .. }) => self.end(&format!("[{what}]")),
        }
    }

    /// Adds the reason for the end of the conversation. Always returns false, for callers that return whether to
    /// continue.
    fn end(&mut self, why: &str) -> bool {
        self.note(why);
        self.is_over = true;
        false
    }

    fn into_answer(self) -> Answer {
        let mut body = String::new();
        for (times, text) in self.parts {
            if times > 1 {
                // Writing to a string cannot fail.
                let _ = writeln!(body, "[{times} times]");
            }
            let _ = writeln!(body, "{text}");
        }
        Answer { framing: Framing::None, ..Answer::plain(self.status, body) }
    }
}

/// Formats an answer: headers with their original names in alphabetical order, and the body without chunk framing.
fn shown(answer: &Response) -> String {
    let mut headers: Vec<_> = answer.headers.iter().collect();
    headers.sort_by_key(|(name, _)| name.to_ascii_lowercase());
    let mut text = format!("{} {}", answer.version, answer.status);
    for part in answer.reason.iter().map(|reason| format!(" {reason}")) {
        text.push_str(&part);
    }
    for (name, value) in headers {
        let value = if name.eq_ignore_ascii_case("date") { "…" } else { value };
        let _ = write!(text, "\n{name}: {value}");
    }
    let body = String::from_utf8_lossy(&answer.body);
    if body.is_empty() { text } else { format!("{text}\n\n{body}") }
}

/// Replaces `{length}` by the number of bytes from the empty line to the next `answer` step.
fn with_length(place: &Place, text: String, next: &[Step]) -> String {
    if !text.contains(LENGTH) {
        return text;
    }
    let later = next.iter().take_while(|step| **step != Step::Answer);
    let later = later.filter_map(|step| if let Step::Send(text) = step { Some(text.as_str()) } else { None });
    let request: String = std::iter::once(text.as_str()).chain(later).collect();
    let body = request.split_once("\r\n\r\n").map_or("", |(_, body)| body);
    text.replace(LENGTH, &bytes(place, body).len().to_string())
}

/// The bytes to send for a text.
fn bytes(place: &Place, text: &str) -> Vec<u8> {
    let filled = place.fill(text);
    if place.context_path == "/nacos" {
        return expand(&filled);
    }
    expand(&filled.replace(" /nacos/", &format!(" {}/", place.context_path)))
}

/// Replaces `{hex:C9CF}` by the bytes.
pub(super) fn expand(text: &str) -> Vec<u8> {
    let mut out = Vec::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("{hex:") {
        out.extend_from_slice(before.as_bytes());
        let (digits, after) = after.split_once('}').unwrap_or((after, ""));
        let pairs = digits.as_bytes().chunks(2).filter_map(|pair| std::str::from_utf8(pair).ok());
        out.extend(pairs.filter_map(|pair| u8::from_str_radix(pair, 16).ok()));
        rest = after;
    }
    out.extend_from_slice(rest.as_bytes());
    out
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

    use super::*;

    /// Answers every request that ends with an empty line or `.`, and closes the connection after `requests` answers.
    /// The receiver gets the data of every connection.
    async fn server(requests: usize) -> (Place, UnboundedReceiver<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let members = vec![listener.local_addr().expect("an address").to_string()];
        let context_path = "/n".to_owned();
        let place = Place { members, open_port: 1, closed_port: 2, udp_port: 3, context_path };
        let (told, heard) = unbounded_channel();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let told = told.clone();
                tokio::spawn(async move {
                    let (mut got, mut answered, mut piece) = (Vec::new(), 0, [0; 4096]);
                    while answered < requests {
                        let Ok(count @ 1..) = stream.read(&mut piece).await else { break };
                        got.extend_from_slice(&piece[..count]);
                        let answer: &[u8] = match got.as_slice() {
                            it if it.ends_with(b"100-continue\r\n\r\n") => b"HTTP/1.1 100 \r\n\r\n",
                            it if it.ends_with(b"\r\n\r\n") || it.ends_with(b".") => {
                                answered += 1;
                                b"HTTP/1.1 200 OK\r\nZ: 1\r\ndate: now\r\nContent-Length: 2\r\n\r\nok"
                            }
                            _ => continue,
                        };
                        let _ = stream.write_all(answer).await;
                    }
                    let _ = told.send(String::from_utf8_lossy(&got).into_owned());
                });
            }
        });
        (place, heard)
    }

    async fn said(requests: usize, steps: &str) -> (u32, String, String) {
        let (place, mut heard) = server(requests).await;
        let case: toml::Table = toml::from_str(&format!("steps = {steps}")).expect("steps");
        let steps: Vec<Step> = case["steps"].clone().try_into().expect("steps");
        let answer = converse(&place, &Access::default(), &steps).await.expect("a connection");
        (answer.status, answer.body, heard.recv().await.expect("a connection"))
    }

    const OK: &str = "HTTP/1.1 200 OK\nContent-Length: 2\ndate: …\nZ: 1\n\nok\n";

    #[tokio::test]
    async fn everything_a_server_says_is_in_the_text() {
        let get = r#"{ send = "GET /nacos/x HTTP/1.1\r\n\r\n" }"#;
        let cases = [
            (9, format!("[{get}, 'answer']"), 200, format!("{OK}[takes another request]\n")),
            (1, format!("[{get}, 'answer']"), 200, format!("{OK}[closes the connection]\n")),
            (2, format!("[{get}, 'answer', {{ again = 5 }}]"), 200, format!("[2 times]\n{OK}[closes the connection]\n")),
            (9, format!("[{get}, 'half-close', 'answer']"), 200, format!("{OK}[closes the connection]\n")),
            (0, format!("[{get}, 'answer']"), 0, "[closes the connection]\n".to_owned()),
            (9, format!("[{get}, 'close']"), 0, String::new()),
            (9, format!("[{get}, 'reset', 'reset', {get}, 'answer', 'close']"), 200, OK.to_owned()),
            (
                9,
                r#"[{ send = "PUT / HTTP/1.1\r\nExpect: 100-continue\r\n\r\n" }, "continue", { send = "a." }, "answer", "close"]"#
                    .to_owned(),
                200,
                format!("HTTP/1.1 100\n{OK}"),
            ),
            // The first answer is not `100 Continue`, so the steps end there.
            (9, format!("[{get}, 'continue', {{ send = 'a.' }}, 'answer']"), 200, format!("{OK}[takes another request]\n")),
        ];
        for (requests, steps, status, text) in cases {
            let (found, body, _) = said(requests, &steps).await;
            assert_eq!((found, body), (status, text), "{steps}");
        }
    }

    #[test]
    fn answers_are_found_in_the_text_of_a_conversation() {
        let text = "[2 times]\nHTTP/1.1 404 Not Found\nA: 1\nHTTP/1.1 200\nB: 1\n\n[1,\n2]\n[push] x\n[takes another request]\n";
        let found: Vec<_> = bare_answers(text).into_iter().map(|it| (it.status, it.body)).collect();
        assert_eq!(found, [(404, String::new()), (200, "[1,2]".to_owned()), (0, "[push] x".to_owned())]);
    }

    #[tokio::test]
    async fn bytes_are_sent_as_they_stand() {
        let steps = r#"[{ send = "PUT /nacos/x HTTP/1.1\r\nContent-Length: {length}\r\n\r\na{hex:62}" }, { pause = 0.01 }, { send = "{repeat:c:3}." }, "answer", "close"]"#;
        assert_eq!(said(9, steps).await.2, "PUT /n/x HTTP/1.1\r\nContent-Length: 6\r\n\r\nabccc.");
        let steps = r#"[{ send = "PUT / HTTP/1.1" }, { chunks = ["", "0123456789", "b"] }, "answer", "close"]"#;
        assert_eq!(said(9, steps).await.2, "PUT / HTTP/1.1a\r\n0123456789\r\n1\r\nb\r\n0\r\n\r\n");
    }
}
