//! Nodes as processes on loopback, and a client that keeps its connection.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

const PATIENCE: Duration = Duration::from_secs(300);

/// The program, and the flags of its storage.
#[derive(Clone, Copy)]
pub(crate) struct Server<'a> {
    pub(crate) program: &'a Path,
    pub(crate) flags: &'a [String],
}

/// A running node; killed when dropped.
pub(crate) struct Node {
    process: Child,
    pub(crate) port: u16,
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Node {
    /// The first number after `name` in a file that the kernel has about the process.
    fn counter(&self, file: &str, name: &str) -> Result<u64> {
        let text = fs::read_to_string(format!("/proc/{}/{file}", self.process.id()))?;
        let number = text.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next()?.parse().ok());
        number.with_context(|| format!("{file} has no {name}"))
    }

    pub(crate) fn resident_mib(&self) -> Result<u64> {
        Ok(self.counter("status", "VmRSS:")? >> 10)
    }

    pub(crate) fn peak_mib(&self) -> Result<u64> {
        Ok(self.counter("status", "VmHWM:")? >> 10)
    }

    /// Bytes that it has passed to calls of `write`.
    pub(crate) fn written_bytes(&self) -> Result<u64> {
        self.counter("io", "wchar:")
    }

    pub(crate) fn cpu_time(&self) -> Result<Duration> {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.process.id()))?;
        // User and system time, in hundredths of a second.
        let ticks = stat.rsplit(')').next().unwrap_or_default().split_whitespace().skip(11).take(2);
        Ok(Duration::from_millis(10 * ticks.map(str::parse::<u64>).sum::<Result<u64, _>>()?))
    }
}

/// The resources that a command used.
pub(crate) struct Cost {
    pub(crate) time: Duration,
    pub(crate) peak_mib: u64,
}

impl Cost {
    /// Runs a command, which must succeed.
    pub(crate) fn of(command: &mut Command) -> Result<Cost> {
        let (begun, mut process, mut peak_kib) = (Instant::now(), command.spawn()?, 0);
        loop {
            let status = fs::read_to_string(format!("/proc/{}/status", process.id())).unwrap_or_default();
            let peak =
                status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.split_whitespace().next()?.parse().ok());
            peak_kib = peak.unwrap_or(peak_kib);
            if let Some(status) = process.try_wait()? {
                ensure!(status.success(), "{command:?} failed");
                return Ok(Cost { time: begun.elapsed(), peak_mib: peak_kib >> 10 });
            }
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

impl Server<'_> {
    /// Starts a cluster with these homes, at ports from `first` on, and waits until it is ready.
    pub(crate) fn cluster(self, homes: &[PathBuf], first: u16) -> Result<Vec<Node>> {
        let is_free = |port: &u16| [port - 1000, *port].iter().all(|it| TcpListener::bind(("127.0.0.1", *it)).is_ok());
        let ports: Vec<u16> = (first..first + 100).filter(is_free).take(homes.len()).collect();
        let members: Vec<_> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
        let start = |(home, port): (&PathBuf, &u16)| {
            let mut command = Command::new(self.program);
            command.args(["--ip", "127.0.0.1", "--address", "127.0.0.1", "--log-level", "warn", "-Dtandem.grpc=false"]);
            command.args(["--port", &port.to_string(), "--members", &members.join(",")]).arg("--home").arg(home);
            Ok(Node { process: command.args(self.flags).spawn()?, port: *port })
        };
        let nodes: Vec<Node> = homes.iter().zip(&ports).map(start).collect::<Result<_>>()?;
        let begun = Instant::now();
        for node in &nodes {
            while Client::new(node.port).call("GET /v1/console/health/readiness", "").is_err() {
                ensure!(begun.elapsed() < PATIENCE, "a node does not get ready");
                std::thread::sleep(Duration::from_millis(100));
            }
        }
        Ok(nodes)
    }

    /// Runs a command on a home.
    pub(crate) fn command(self, name: &str, file: &Path, home: &Path, more: &[&str]) -> Result<Cost> {
        let mut command = Command::new(self.program);
        command.arg(name).arg(file).arg("--home").arg(home).args(more).args(self.flags).stdout(Stdio::null());
        Cost::of(&mut command)
    }
}

pub(crate) struct Client {
    port: u16,
    stream: Option<BufReader<TcpStream>>,
}

impl Client {
    pub(crate) fn new(port: u16) -> Self {
        Client { port, stream: None }
    }

    /// The body of the answer, which must have status 200. A body in braces is sent as JSON, any other as a form.
    pub(crate) fn call(&mut self, line: &str, body: &str) -> Result<String> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => BufReader::new(TcpStream::connect(("127.0.0.1", self.port))?),
        };
        stream.get_ref().set_read_timeout(Some(PATIENCE))?;
        let kind = if body.starts_with('{') { "json" } else { "x-www-form-urlencoded" };
        let (line, length) = (line.replacen(' ', " /nacos", 1), body.len());
        let head = format!("{line} HTTP/1.0\r\nConnection: keep-alive\r\nContent-Type: application/{kind}");
        stream.get_mut().write_all(format!("{head}\r\nContent-Length: {length}\r\n\r\n{body}").as_bytes())?;
        let head: Vec<String> = (&mut stream).lines().map_while(Result::ok).take_while(|it| !it.is_empty()).collect();
        let length = head.iter().find_map(|it| it.strip_prefix("Content-Length: ")?.parse().ok());
        let mut answer = String::new();
        (&mut stream).take(length.unwrap_or(u64::MAX)).read_to_string(&mut answer)?;
        self.stream = head.iter().any(|it| it == "Connection: keep-alive").then_some(stream);
        ensure!(head.first().context("no answer")?.contains(" 200"), "{line}: {answer}");
        Ok(answer)
    }
}
