//! Containers at a mock of a Docker engine: the fallback to Maven, the limit of open files, and the measured process.

use std::os::unix::process::CommandExt as _;
use std::process::{Child, Output, Stdio};
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Value, json};
use tandem_targets::server_program;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;
use tokio::task::JoinSet;

use crate::{options, results_in};

/// What the image at the engine does.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Image {
    CannotBePulled,
    EndsAtOnce,
    NeverListens,
    /// The container's first process is a shell, whose child is a server.
    ServesBelowShell,
}

/// A shell with a server. The shell ends the server when its standard input closes, also if the test is killed.
struct Shell(Child);

impl Drop for Shell {
    fn drop(&mut self) {
        drop(self.0.stdin.take());
        self.0.wait().unwrap();
    }
}

struct Engine {
    image: Image,
    /// The requests that created containers.
    created: Vec<Value>,
    shell: Option<Shell>,
    home: TempDir,
}

impl Engine {
    fn respond(&mut self, method: &str, path: &str, body: &[u8]) -> (u16, Vec<u8>) {
        let path = path.split('?').next().unwrap();
        let parts: Vec<&str> = path.split('/').skip(1).skip_while(|part| part.starts_with("v1.")).collect();
        let (status, response) = match (method, parts.as_slice()) {
            (_, ["_ping"]) => return (200, b"OK".to_vec()),
            (_, ["images", ..]) if self.image == Image::CannotBePulled => {
                (404, json!({"message": "no matching manifest"}))
            }
            (_, ["images", ..]) => (200, json!({"Id": "sha256:1", "Config": {}})),
            (_, ["networks"]) => (200, json!([{"Name": "host"}])),
            (_, ["containers", "json"]) => (200, json!([])),
            (_, ["containers", "create"]) => {
                self.created.push(serde_json::from_slice(body).unwrap());
                (201, json!({"Id": "c", "Warnings": []}))
            }
            (_, ["containers", _, "start"]) if self.image == Image::ServesBelowShell => {
                self.start_shell();
                return (204, Vec::new());
            }
            ("GET", ["containers", _, "json"]) => {
                let pid = self.shell.as_ref().map_or(0, |shell| shell.0.id());
                let state = json!({"Running": self.image != Image::EndsAtOnce, "Pid": pid});
                (200, json!({"Id": "c", "State": state, "NetworkSettings": {"Ports": {}}}))
            }
            // A frame of standard error, with the length of its text.
            ("GET", ["containers", _, "logs"]) => return (200, b"\x02\0\0\0\0\0\0\x12exec format error\n".to_vec()),
            ("GET", _) => (404, json!({"message": "no such thing"})),
            _ => return (204, Vec::new()),
        };
        (status, response.to_string().into_bytes())
    }

    fn start_shell(&mut self) {
        let variables = self.created[0]["Env"].as_array().unwrap();
        let port = variables.iter().find_map(|it| it.as_str()?.strip_prefix("NACOS_APPLICATION_PORT=")).unwrap();
        let script =
            r#""$0" --home "$1" --port "$2" --mode standalone -Dtandem.compat=1.4 & read line; kill -9 $!; wait"#;
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", script]).arg(server_program(&options()).unwrap()).arg(self.home.path()).arg(port);
        shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);
        self.shell = Some(Shell(shell.spawn().unwrap()));
    }
}

/// Responds to one request.
async fn serve(stream: TcpStream, engine: Arc<Mutex<Engine>>) -> std::io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if stream.read_line(&mut head).await? == 0 {
            return Ok(());
        }
    }
    let length = head.lines().find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    stream.read_exact(&mut body).await?;
    let words: Vec<&str> = head.split(' ').collect();
    let (status, body) = engine.lock().respond(words[0], words[1], &body);
    let head = format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\nConnection: close\r\n\r\n", body.len());
    stream.write_all(&[head.as_bytes(), &body].concat()).await
}

/// What a run of the harness at the mock has left.
struct Run {
    output: Output,
    folder: TempDir,
    created: Vec<Value>,
}

/// Measures a target at an engine with this image. The harness finds no Java, so a fallback ends with that error.
async fn bench(image: Image, arguments: &str) -> Run {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let host = format!("tcp://{}", listener.local_addr().unwrap());
    let engine = Engine { image, created: Vec::new(), shell: None, home: tempfile::tempdir().unwrap() };
    let engine = Arc::new(Mutex::new(engine));
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_tandem"));
    command.args("bench latency --push --samples 1 --rounds 1 --out .".split(' ')).args(arguments.split(' '));
    command.envs([("DOCKER_HOST", host.as_str()), ("PATH", "/none"), ("JAVA_HOME", "/none")]);
    command.env("HOME", folder.path()).current_dir(&folder).kill_on_drop(true);
    let mut run = std::pin::pin!(command.output());
    let mut requests = JoinSet::new();
    let output = loop {
        tokio::select! {
            output = &mut run => break output.unwrap(),
            accepted = listener.accept() => drop(requests.spawn(serve(accepted.unwrap().0, engine.clone()))),
        }
    };
    let mut engine = engine.lock();
    engine.shell = None;
    Run { output, folder, created: std::mem::take(&mut engine.created) }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_image_that_cannot_run_is_explained_once_and_maven_is_tried() {
    for (image, reason) in [
        (Image::CannotBePulled, "no matching manifest"),
        (Image::EndsAtOnce, "exec format error"),
        (Image::NeverListens, "was not ready within"),
    ] {
        let run = bench(image, "nacos@2.3.2 nacos@2.3.2/tuned --ready-timeout 1s").await;
        let said = String::from_utf8_lossy(&run.output.stderr);
        let explanations: Vec<&str> = said.lines().filter(|line| line.contains("cannot run here")).collect();
        assert!(matches!(explanations[..], [line] if line.contains(reason)), "{said}");
        assert!(said.contains("the fallback to Maven failed") && said.contains("JDK"), "{said}");
        assert_eq!(run.created.len(), usize::from(image != Image::CannotBePulled), "{said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_image_that_the_user_demands_has_no_fallback() {
    for arguments in ["nacos@2.3.2 --reference docker", "docker:nacos/nacos-server:v2.3.2"] {
        let run = bench(Image::EndsAtOnce, arguments).await;
        let said = String::from_utf8_lossy(&run.output.stderr);
        assert!(said.contains("exited unexpectedly") && !said.contains("Maven"), "{said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_container_has_a_limit_of_open_files_and_its_server_is_measured() {
    let run = bench(Image::ServesBelowShell, "docker:nacos/nacos-server:1.4.1").await;
    assert!(run.output.status.success(), "{:?}", run.output);
    let limit = &run.created[0]["HostConfig"]["Ulimits"][0];
    assert_eq!(limit["Name"], "nofile");
    assert!((1024..=1 << 20).contains(&limit["Hard"].as_u64().unwrap()), "{limit}");
    let target = results_in(run.folder.path()).targets.remove(0);
    assert!(target.rss_bytes[0] > 8 << 20, "a shell takes less than 4 MiB: {target:?}");
    assert!(target.cpu_seconds[0] > 0.0, "{target:?}");
}
