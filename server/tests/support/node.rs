//! The fixture that runs a node as a process, with a temporary home directory and the default settings.
#![allow(dead_code, reason = "each test program uses a part of this module")]

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::{fmt, fs};

use rustix::process::{Pid, Resource, Rlimit, prlimit};
use tandem_test_support::process::{Process, ports};
use tandem_test_support::wait::{PATIENCE, until, until_ok};
use tempfile::TempDir;

pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_tandem-server");
pub(crate) const FORM: &str = "Content-Type: application/x-www-form-urlencoded";

pub(crate) struct Node {
    /// Before the home, so that it ends before that is removed.
    pub(crate) process: Option<Process>,
    pub(crate) home: TempDir,
    pub(crate) port: u16,
    pub(crate) flags: Vec<String>,
    pub(crate) program: PathBuf,
    /// Where it listens.
    pub(crate) address: &'static str,
    /// The address by which members know it.
    pub(crate) ip: &'static str,
}

/// Exit code and output of a command.
pub(crate) fn tool(words: &[&str], variables: &[(&str, &str)]) -> (i32, String) {
    let mut command = Command::new(PROGRAM);
    // `migrate` keeps its records there.
    command.env("XDG_STATE_HOME", env!("CARGO_TARGET_TMPDIR"));
    let output = command.args(words).envs(variables.iter().copied()).stdin(Stdio::null()).output().unwrap();
    (output.status.code().unwrap(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

pub(crate) fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// All files below a folder, with their contents.
pub(crate) fn files(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for path in fs::read_dir(folder).into_iter().flatten().map(|entry| entry.unwrap().path()) {
        match path.is_dir() {
            true => found.extend(files(&path)),
            false => found.extend(fs::read(&path).ok().map(|bytes| (path, bytes))),
        }
    }
    found
}

/// Makes `to` a copy of `from`.
pub(crate) fn copy(from: &Path, to: &Path) {
    let _ = fs::remove_dir_all(to);
    for (path, bytes) in files(from) {
        let path = to.join(path.strip_prefix(from).unwrap());
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, bytes).unwrap();
    }
}

/// Gives the nodes one member list.
pub(crate) fn list_members(nodes: &[Node]) {
    let list: String = nodes.iter().map(|node| format!("{}:{}\n", node.ip, node.port)).collect();
    for conf in nodes.iter().map(|node| node.home.path().join("conf")) {
        fs::create_dir_all(&conf).unwrap();
        fs::write(conf.join("cluster.conf"), &list).unwrap();
    }
}

/// Starts the nodes as a cluster, and waits until they are ready.
pub(crate) fn start_cluster(nodes: &mut [Node]) {
    nodes.iter_mut().for_each(Node::kill);
    list_members(nodes);
    for node in &mut *nodes {
        node.start();
    }
    // The others wait for a member that has exited, so its log is the one that explains the failure.
    until_ok(PATIENCE, || {
        for node in &mut *nodes {
            assert_eq!(node.exit_code(), None, "a member has exited\n{}", node.log());
        }
        if nodes.iter().all(Node::is_ready) {
            return Ok(());
        }
        let logs: Vec<String> = nodes.iter().map(Node::log).collect();
        Err(format!("all members are ready\n{}", logs.join("\n")))
    });
}

/// Prints the logs of the nodes if the test is failing.
pub(crate) fn print_logs_on_failure(nodes: &[Node]) {
    if std::thread::panicking() {
        for node in nodes {
            println!("--- the node on port {}\n{}", node.port, node.log());
        }
    }
}

pub(crate) fn cluster() -> [Node; 3] {
    cluster_with(&[""; 0])
}

pub(crate) fn cluster_with(flags: &[impl ToString]) -> [Node; 3] {
    let mut nodes =
        std::array::from_fn(|_| Node { flags: flags.iter().map(ToString::to_string).collect(), ..Node::new() });
    start_cluster(&mut nodes);
    nodes
}

/// The flag for a test of what only Nacos 1.4 does.
pub(crate) const AS_1_4: &str = "-Dtandem.compat=1.4";

/// A signing key for tokens.
pub(crate) const KEY: &str = "c29tZS1sb25nLWtleS1vZi10aGlydHktdHdvLWJ5dGVzLW9yLW1vcmU=";

pub(crate) fn standalone() -> Node {
    standalone_with(Vec::new())
}

/// A standalone node with these flags that responds as Nacos 1.4.
pub(crate) fn standalone_as_1_4(flags: &[String]) -> Node {
    standalone_with([flags, &[AS_1_4.to_owned()]].concat())
}

pub(crate) fn standalone_with(flags: Vec<String>) -> Node {
    let mut node = Node { flags, ..Node::new() };
    node.start().until_ready();
    node
}

impl Node {
    pub(crate) fn new() -> Self {
        let [port] = ports();
        let (home, program) = (tempfile::tempdir().unwrap(), PROGRAM.into());
        Node { process: None, home, port, flags: Vec::new(), program, address: "127.0.0.1", ip: "127.0.0.1" }
    }

    pub(crate) fn with(flags: &[&str]) -> Self {
        Node { flags: flags.iter().map(ToString::to_string).collect(), ..Node::new() }
    }

    /// Starts the node with an empty log. It runs as a member of a cluster if it has a member list or DNS names.
    pub(crate) fn start(&mut self) -> &mut Self {
        self.process = None;
        let log = fs::File::create(self.home.path().join("log")).unwrap();
        let has = |part: &str| self.flags.iter().any(|flag| flag.contains(part));
        let is_member = self.home.path().join("conf/cluster.conf").exists() || has("tandem.cluster.dns");
        let mode = if is_member { "cluster" } else { "standalone" };
        let takes_port_8080 = (has("tandem.compat=3") || has("tandem.cluster.nacos=3")) && !has("nacos.console.port");
        // A limit on the size of files then acts like a full disk.
        let child = Command::new("sh")
            .args(["-c", r#"trap "" XFSZ; exec "$0" "$@""#, text(&self.program)])
            .args(["--ip", self.ip, "--address", self.address])
            .args(["--mode", mode, "--port", &self.port.to_string(), "--home", text(self.home.path())])
            .arg("-Dmanagement.endpoints.web.exposure.include=*")
            .args(takes_port_8080.then_some("-Dnacos.deployment.type=server"))
            .args(&self.flags)
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn();
        self.process = Some(Process(child.unwrap()));
        self
    }

    pub(crate) fn kill(&mut self) {
        self.process = None;
    }

    /// Stops the node as an operator does, and waits until it has exited.
    pub(crate) fn stop(&mut self) {
        self.process.take().unwrap().stop();
    }

    /// Its exit code, once it has ended by itself.
    pub(crate) fn exit_code(&mut self) -> Option<i32> {
        self.process.as_mut().unwrap().0.try_wait().unwrap().map(|status| status.code().unwrap())
    }

    /// Starts it. Returns its log if it refuses, and nothing if it gets ready.
    pub(crate) fn refusal(&mut self) -> Option<String> {
        self.start();
        until_ok(PATIENCE, || match self.exit_code() {
            Some(code) => {
                assert_eq!(code, 2, "{}", self.log());
                Ok(Some(self.log()))
            }
            None if self.is_ready() => Ok(None),
            None => Err(format!("it is ready or refuses\n{}", self.log())),
        })
    }

    /// Runs a command on its home.
    pub(crate) fn tool(&self, words: &[&str]) -> (i32, String) {
        let flags = self.flags.iter().map(String::as_str);
        tool(&words.iter().copied().chain(["--home", text(self.home.path())]).chain(flags).collect::<Vec<_>>(), &[])
    }

    /// As [`Node::tool`], for a command that must succeed.
    pub(crate) fn run(&self, words: &[&str]) -> String {
        let (code, said) = self.tool(words);
        assert_eq!(code, 0, "{words:?}: {said}");
        said
    }

    /// Writes a file below its home.
    pub(crate) fn save(&self, name: &str, content: impl AsRef<[u8]>) {
        let path = self.home.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }

    pub(crate) fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.home.path().join("log")).unwrap_or_default()).into_owned()
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.home.path().join("data")
    }

    #[track_caller]
    pub(crate) fn until(&self, what: &str, mut holds: impl FnMut(&Node) -> bool) {
        until(fmt::from_fn(|out| write!(out, "{what}\n{}", self.log())), || holds(self));
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.get("/v1/console/health/readiness").0 == 200
    }

    pub(crate) fn until_ready(&self) {
        self.until("it is ready", Node::is_ready);
    }

    /// Status and body. The status is 0 without an answer. HTTP/1.0 has no chunks.
    pub(crate) fn call(&self, line: &str, header: &str, body: &[u8]) -> (u16, Vec<u8>) {
        let answer = || {
            let mut stream = TcpStream::connect((self.address, self.port)).ok()?;
            stream.set_read_timeout(Some(PATIENCE)).ok()?;
            let head = format!(
                "{} HTTP/1.0\r\n{header}\r\nContent-Length: {}\r\n\r\n",
                line.replacen(' ', " /nacos", 1),
                body.len()
            );
            // A refusal may come before all is sent.
            let _ = stream.write_all(&[head.as_bytes(), body].concat());
            let mut answer = Vec::new();
            let _ = stream.read_to_end(&mut answer);
            let end = answer.windows(4).position(|it| it == b"\r\n\r\n")?;
            Some((String::from_utf8_lossy(&answer[9..12]).parse().ok()?, answer.split_off(end + 4)))
        };
        answer().unwrap_or_default()
    }

    pub(crate) fn send(&self, line: &str, form: &str) -> (u16, String) {
        let (status, body) = self.call(line, FORM, form.as_bytes());
        (status, String::from_utf8_lossy(&body).into_owned())
    }

    pub(crate) fn get(&self, path: &str) -> (u16, String) {
        self.send(&format!("GET {path}"), "")
    }

    pub(crate) fn try_publish(&self, name: &str, content: &str) -> (u16, String) {
        self.send("POST /v1/cs/configs", &format!("dataId={name}&group=G&content={content}"))
    }

    #[track_caller]
    pub(crate) fn publish(&self, name: &str, content: &str) {
        self.write("POST /v1/cs/configs", &format!("dataId={name}&group=G&content={content}"));
    }

    /// Repeats a write that an election has interrupted.
    #[track_caller]
    pub(crate) fn write(&self, line: &str, form: &str) {
        self.until(line, |node| node.send(line, form).0 == 200);
    }

    pub(crate) fn read(&self, name: &str) -> (u16, String) {
        self.get(&format!("/v1/cs/configs?dataId={name}&group=G"))
    }

    #[track_caller]
    pub(crate) fn until_serves(&self, name: &str, content: &str) {
        self.until(&format!("{name} is served"), |node| {
            node.is_ready() && node.read(name) == (200, content.to_owned())
        });
    }

    pub(crate) fn snapshot(&self) {
        self.raft_command("doSnapshot");
    }

    /// Sends an operator's command with its own Raft address as the value, until that succeeds.
    pub(crate) fn raft_command(&self, name: &str) {
        let value = format!("127.0.0.1:{}", self.port - 1000);
        let command = format!(r#"{{"command":"{name}","value":"{value}"}}"#);
        self.until(name, |node| {
            let (_, answer) = node.call("POST /v1/core/ops/raft", "Content-Type: application/json", command.as_bytes());
            answer.starts_with(br#"{"code":200"#)
        });
    }

    pub(crate) fn metric(&self, name: &str) -> Option<f64> {
        self.get("/actuator/prometheus").1.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
    }

    pub(crate) fn has_alarm(&self, name: &str) -> bool {
        self.metric(&format!("tandem_alarm{{name=\"{name}\"}}")) == Some(1.0)
    }

    pub(crate) fn leads(&self) -> bool {
        self.metric(r#"nacos_monitor{module="naming",name="leaderStatus"}"#) == Some(1.0)
    }

    /// For a restored node, which is ready only with a second member.
    pub(crate) fn until_it_leads(&self) {
        self.until("it leads", Node::leads);
    }

    /// Makes every write past these bytes of a file fail, as on a full disk.
    pub(crate) fn limit_files(&self, bytes: Option<u64>) {
        prlimit(Some(self.pid()), Resource::Fsize, Rlimit { current: bytes, maximum: None }).unwrap();
    }

    pub(crate) fn pid(&self) -> Pid {
        Pid::from_child(&self.process.as_ref().unwrap().0)
    }

    /// Writes something of every kind, under names with this number.
    pub(crate) fn fill(&self, number: u32) {
        let config = format!("dataId=app{number}&group=G");
        for (line, form) in [
            ("PUT /v1/ns/operator/switches", "entry=check&value=false".to_owned()),
            ("POST /v1/ns/service", format!("serviceName=db{number}&protectThreshold=0.25&metadata=tier%3Ddata")),
            (
                "PUT /v1/ns/cluster",
                format!(
                    r#"serviceName=db{number}&clusterName=DEFAULT&checkPort=9&useInstancePort4Check=true&healthChecker={{"type":"NONE"}}"#
                ),
            ),
            (
                "POST /v1/ns/instance",
                format!("serviceName=db{number}&ip=127.0.0.9&port=9&ephemeral=false&metadata=a%3Db"),
            ),
            (
                "POST /v1/console/namespaces",
                format!("customNamespaceId=ns{number}&namespaceName=名{number}&namespaceDesc=d"),
            ),
            ("POST /v1/cs/configs", format!("{config}&content=former")),
            (
                "POST /v1/cs/configs",
                format!("{config}&content=password%3D密{number}&type=properties&desc=d&config_tags=x,y"),
            ),
            ("POST /v1/cs/configs", format!("{config}&content=tagged&tag=blue")),
            ("POST /v1/auth/users", format!("username=zoe{number}&password=secret")),
            ("POST /v1/auth/roles", format!("username=zoe{number}&role=reader{number}")),
            ("POST /v1/auth/permissions", format!("role=reader{number}&resource=ns{number}:*:*&action=r")),
        ] {
            self.write(line, &form);
        }
        let beta = format!("{config}&content=beta");
        assert_eq!(self.call("POST /v1/cs/configs", &format!("{FORM}\r\nbetaIps: 127.0.0.7"), beta.as_bytes()).0, 200);
    }

    /// Its answers about everything that [`Node::fill`] wrote for these numbers, without times, and without the
    /// padding that only the embedded database adds.
    pub(crate) fn answers(&self, numbers: std::ops::Range<u32>) -> Vec<(u16, String)> {
        static TIMES: LazyLock<regex::Regex> =
            LazyLock::new(|| regex::Regex::new(r#""(lastRefTime|checksum|[a-zA-Z]+Time)":[^,}]+| {9}"#).unwrap());
        let page = "pageNo=1&pageSize=100";
        let mut paths = vec![
            format!("/v1/cs/configs?search=accurate&dataId=&group=G&{page}"),
            "/v1/console/namespaces".to_owned(),
            format!("/v1/auth/users?search=accurate&{page}"),
            format!("/v1/auth/roles?search=accurate&{page}"),
            format!("/v1/auth/permissions?search=accurate&{page}"),
            "/v1/ns/operator/switches".to_owned(),
        ];
        for number in numbers {
            let config = format!("dataId=app{number}&group=G");
            paths.extend(
                ["", "&show=all", "&beta=true", "&tag=blue"].map(|more| format!("/v1/cs/configs?{config}{more}")),
            );
            paths.push(format!("/v1/cs/history?search=accurate&{config}&{page}"));
            paths.extend(["service", "instance/list"].map(|path| format!("/v1/ns/{path}?serviceName=db{number}")));
        }
        paths
            .iter()
            .map(|path| self.get(path))
            .map(|(status, body)| (status, TIMES.replace_all(&body, "").into()))
            .collect()
    }
}
