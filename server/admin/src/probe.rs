//! `tandem-server --health`: the health check of containers. The program asks itself, because the image contains no
//! other program that could.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context, bail};
use tandem_node::command_api::OWN_AGENT;
use tandem_settings::Endpoint;
use tandem_settings::flags::Flags;
use tandem_settings::sources::Sources;

/// This path answers 200 while the node serves clients.
const PATH: &str = "/v1/console/health/readiness?exclude=database";

/// Timeout of connecting, of the request and of the answer, each.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Asks the node that runs with these settings whether it serves clients. Its home knows the port, the address
/// and the context path that these settings do not state.
///
/// # Errors
/// One sentence when nothing listens, no answer comes in time, or the status is not 200.
pub fn ask_own_node(flags: &Flags, environment: BTreeMap<String, String>) -> anyhow::Result<()> {
    let sources = Sources::read(flags, environment)?;
    let mut endpoint = sources.endpoint()?;
    if let Some(noted) = crate::noted_endpoint(&sources.home, &endpoint) {
        if sources.origin("server.port").is_none() {
            endpoint.port = noted.port;
        }
        if sources.origin("server.address").is_none() {
            endpoint.listen = noted.listen;
        }
        if sources.origin("server.servlet.context-path").is_none() {
            endpoint.context_path = noted.context_path;
        }
    }
    ask(&endpoint)
}

fn ask(endpoint: &Endpoint) -> anyhow::Result<()> {
    let address = SocketAddr::new(host(endpoint.listen), endpoint.port);
    let stream =
        TcpStream::connect_timeout(&address, TIMEOUT).with_context(|| format!("nothing listens at {address}"))?;
    stream.set_read_timeout(Some(TIMEOUT)).and_then(|()| stream.set_write_timeout(Some(TIMEOUT)))?;
    let path = &endpoint.context_path;
    // With this agent a port with TLS takes plain text from its own host.
    let headers = format!("Host: {address}\r\nUser-Agent: {OWN_AGENT}\r\nConnection: close");
    (&stream)
        .write_all(format!("GET {path}{PATH} HTTP/1.1\r\n{headers}\r\n\r\n").as_bytes())
        .with_context(|| format!("{address} does not accept a request"))?;
    let mut line = String::new();
    BufReader::new(&stream).read_line(&mut line).with_context(|| format!("{address} does not respond"))?;
    match line.split_whitespace().nth(1) {
        Some("200") => Ok(()),
        Some(status) => bail!("{address}{path}{PATH} responded with {status}"),
        None => bail!("{address} does not respond with HTTP"),
    }
}

/// The address to ask. A node that listens on all addresses listens on loopback as well, at least in IPv4.
pub(crate) fn host(listen: Option<IpAddr>) -> IpAddr {
    listen.filter(|address| !address.is_unspecified()).unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST))
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::net::TcpListener;

    use super::*;

    fn at(port: u16) -> Endpoint {
        Endpoint { listen: None, port, context_path: "/nacos".to_owned() }
    }

    /// Runs `ask` against a server with this one answer. Returns the result and the request.
    fn asked(answer: &'static str) -> (Result<(), String>, String) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let endpoint = at(listener.local_addr().unwrap().port());
        let server = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut request = [0; 256];
            let length = stream.read(&mut request).unwrap();
            stream.write_all(answer.as_bytes()).unwrap();
            String::from_utf8_lossy(&request[..length]).into_owned()
        });
        (ask(&endpoint).map_err(|error| error.to_string()), server.join().unwrap())
    }

    #[test]
    fn only_200_is_healthy() {
        let (said, request) = asked("HTTP/1.1 200 \r\nContent-Length: 2\r\n\r\nOK");
        assert_eq!(said, Ok(()));
        assert!(
            request.starts_with("GET /nacos/v1/console/health/readiness?exclude=database HTTP/1.1\r\n"),
            "{request}"
        );
        assert!(asked("HTTP/1.1 503 \r\n\r\n").0.unwrap_err().ends_with("responded with 503"));
        assert!(asked("").0.unwrap_err().contains("does not respond"));
    }

    #[test]
    fn a_port_where_nothing_listens_is_not_healthy() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        drop(listener);
        assert!(ask(&at(port)).unwrap_err().to_string().contains("nothing listens"));
    }

    #[test]
    fn all_addresses_are_asked_through_loopback() {
        let one = IpAddr::from([10, 0, 0, 1]);
        assert_eq!(host(Some(one)), one);
        assert_eq!(host(Some(IpAddr::from([0; 4]))), Ipv4Addr::LOCALHOST);
        assert_eq!(host(None), Ipv4Addr::LOCALHOST);
    }
}
