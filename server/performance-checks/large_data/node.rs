//! Nodes as processes on loopback, and a client that keeps its connection.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use procfs::process::Process;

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

/// What the kernel knows about a child.
fn in_proc(child: &Child) -> Result<Process> {
    Ok(Process::new(child.id().cast_signed())?)
}

fn peak_mib(child: &Child) -> Result<u64> {
    Ok(in_proc(child)?.status()?.vmhwm.context("the process has ended")? >> 10)
}

impl Node {
    pub(crate) fn resident_mib(&self) -> Result<u64> {
        Ok(in_proc(&self.process)?.status()?.vmrss.context("the process has ended")? >> 10)
    }

    pub(crate) fn peak_mib(&self) -> Result<u64> {
        peak_mib(&self.process)
    }

    /// Bytes that it has passed to calls of `write`.
    pub(crate) fn written_bytes(&self) -> Result<u64> {
        Ok(in_proc(&self.process)?.io()?.wchar)
    }

    pub(crate) fn cpu_time(&self) -> Result<Duration> {
        let stat = in_proc(&self.process)?.stat()?;
        Ok(Duration::from_millis((stat.utime + stat.stime) * 1000 / procfs::ticks_per_second()))
    }
}

/// The CPU time of these nodes together.
pub(crate) fn cpu_time(nodes: &[Node]) -> Result<Duration> {
    nodes.iter().map(Node::cpu_time).sum()
}

/// The resources that a command used.
pub(crate) struct Cost {
    pub(crate) time: Duration,
    pub(crate) peak_mib: u64,
}

impl Cost {
    /// Runs a command, which must succeed.
    pub(crate) fn of(command: &mut Command) -> Result<Cost> {
        let begun = Instant::now();
        let mut process = command.spawn()?;
        let mut peak = 0;
        loop {
            peak = peak_mib(&process).unwrap_or(peak);
            if let Some(status) = process.try_wait()? {
                ensure!(status.success(), "{command:?} failed");
                return Ok(Cost { time: begun.elapsed(), peak_mib: peak });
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
