//! Reads the member list from an address server, which is polled. The list has the grammar of `cluster.conf`, inside a
//! RestResult (compat/spec/membership.md §2.2).

use std::time::Duration;

use bytes::Bytes;
use tandem_common::peers::headers;
use tandem_common::peers::transport::{Call, PeerError, PeerHttp};
use tandem_java::jackson::{self, bean};
use tandem_settings::AddressServer;
use tokio::time::{sleep, timeout};
use tracing::error;

use super::Target;
use crate::conf_syntax;

/// Time from the end of a poll to the next.
const PERIOD: Duration = Duration::from_secs(5);
/// Pause between two attempts at start. Official nodes make no pause, so they fail if the address server is just
/// starting.
const RETRY: Duration = Duration::from_millis(200);
/// Timeout of a poll.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Polls of one address server.
#[derive(Debug)]
pub(super) struct Poll {
    target: Target,
    server: AddressServer,
    http: PeerHttp,
    failures: u32,
}

#[derive(Debug, Default)]
struct Answer {
    code: i64,
    data: Option<String>,
}

bean!(Answer = Answer::default(); "code" => code, "data" => data);

/// The result of an answer.
#[derive(Debug, PartialEq, Eq)]
enum Read {
    List(String),
    /// The server answered properly, but without a list.
    NoList(u16),
    /// The answer is not that of an address server.
    Garbled(String),
}

impl Read {
    fn of(status: u16, body: &[u8]) -> Self {
        if status != 200 {
            return Read::NoList(status);
        }
        match jackson::read_bytes::<Answer>(body) {
            Ok(Answer { code: 0 | 200, data: Some(list) }) => Read::List(list),
            Ok(Answer { code: 0 | 200, data: None }) => Read::Garbled("the response contains no data".to_owned()),
            Ok(Answer { code, .. }) => Read::NoList(u16::try_from(code).unwrap_or(u16::MAX)),
            Err(error) => Read::Garbled(format!(
                "the response does not have the form {{\"code\":200,\"data\":\"LIST\"}}: {error}"
            )),
        }
    }
}

impl Poll {
    pub(super) fn new(target: Target, server: AddressServer, http: PeerHttp) -> Self {
        Poll { target, server, http, failures: 0 }
    }

    /// Reads the first list.
    ///
    /// # Errors
    /// When the configured number of attempts brought no list.
    pub(super) async fn start(&mut self) -> anyhow::Result<()> {
        let mut last = String::new();
        for attempt in 0..self.server.attempts {
            if attempt > 0 {
                sleep(RETRY).await;
            }
            match self.once().await {
                Ok(()) => return Ok(()),
                Err(error) => last = error,
            }
        }
        anyhow::bail!(
            "the address server {} returned no member list in {} attempts: {last}",
            self.server.url,
            self.server.attempts
        )
    }

    /// Polls for ever.
    pub(super) async fn run(mut self) {
        loop {
            sleep(PERIOD).await;
            match self.once().await {
                Ok(()) => self.failures = 0,
                Err(error) => {
                    self.count_failure();
                    error!(url = self.server.url, "this node keeps its current member list: {error}");
                }
            }
        }
    }

    async fn once(&mut self) -> Result<(), String> {
        let (method, url) = (http::Method::GET, self.server.url.clone());
        let call = Call { method, url, headers: headers::plain(), body: Bytes::new() };
        let answer = timeout(TIMEOUT, self.http.ask(call)).await.unwrap_or(Err(PeerError::Timeout));
        let (status, body) = answer.map_err(|error| error.to_string())?;
        match Read::of(status, &body) {
            Read::List(list) => {
                let entries = conf_syntax::parse(&list).map_err(|error| error.to_string())?;
                match entries.is_empty() {
                    true => Err("the response lists no member".to_owned()),
                    false => self.target.take(&entries).await.map_err(|error| error.to_string()),
                }
            }
            Read::NoList(code) => Err(format!("it responded with {code}")),
            Read::Garbled(what) => Err(what),
        }
    }

    fn count_failure(&mut self) {
        self.failures = self.failures.saturating_add(1);
        if self.failures == self.server.fail_count_max {
            error!(url = self.server.url, failures = self.failures, "the address server is unhealthy");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tandem_settings::Settings;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;
    use crate::members::Members;

    #[tokio::test]
    async fn a_list_is_asked_for_as_official_nodes_do() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/nacos/serverlist", listener.local_addr().unwrap());
        let answering = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut head = vec![0; 4096];
            let bytes = stream.read(&mut head).await.unwrap();
            let body = r#"{"code":200,"data":"127.0.0.1:9201\n127.0.0.1:9202\n"}"#;
            let answer = format!("HTTP/1.1 200 \r\nContent-Length: {}\r\n\r\n{body}", body.len());
            stream.write_all(answer.as_bytes()).await.unwrap();
            String::from_utf8_lossy(&head[..bytes]).into_owned()
        });
        let home = tempfile::tempdir().unwrap();
        let settings = Settings { standalone: false, ..Settings::loopback(home.path(), 9201) };
        let members = Arc::new(Members::new(&settings));
        let target = Target { members: Arc::clone(&members), path: settings.cluster_conf(), writing: Arc::default() };
        let server = AddressServer { url, attempts: 1, fail_count_max: 1 };
        Poll::new(target, server, PeerHttp::new(TIMEOUT, None)).start().await.unwrap();
        assert!(members.is_member("127.0.0.1:9202"));
        let head = answering.await.unwrap();
        assert!(head.starts_with("GET /nacos/serverlist HTTP/1.1\r\n"), "{head}");
        assert!(head.contains("\r\nUser-Agent: Nacos-Server:1.4.1\r\n"), "{head}");
    }

    #[test]
    fn only_a_rest_result_is_a_list() {
        // M16
        let list = br#"{"code":200,"message":null,"data":"127.0.0.1:1\n127.0.0.1:2\n"}"#;
        assert_eq!(Read::of(200, list), Read::List("127.0.0.1:1\n127.0.0.1:2\n".to_owned()));
        assert_eq!(Read::of(200, br#"{"data":"a"}"#), Read::List("a".to_owned()));
        assert_eq!(Read::of(500, list), Read::NoList(500));
        assert_eq!(Read::of(200, br#"{"code":500,"data":"a"}"#), Read::NoList(500));
        for body in ["127.0.0.1:1\n127.0.0.1:2\n", "", "[]", r#"{"code":200,"data":null}"#] {
            assert!(matches!(Read::of(200, body.as_bytes()), Read::Garbled(_)), "{body}");
        }
    }
}
