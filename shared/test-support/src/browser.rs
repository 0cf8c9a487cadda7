//! A minimal client for the DevTools protocol of a headless Chromium.

use std::collections::HashSet;
use std::io::{BufRead, BufReader};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use base64::Engine;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tungstenite::{Message, WebSocket};

use crate::{Need, skip, wait};

/// Timeout for the start of the browser, for answers, and for loading a page.
const WAIT: Duration = Duration::from_secs(60);

/// Names of the executable on different systems. The headless shell is Chromium without its own user interface, and
/// runs the tests in about a third of the CPU time.
const NAMES: [&str; 5] =
    ["chromium-headless-shell", "chromium", "chromium-browser", "google-chrome", "google-chrome-stable"];

/// Parts of the errors for an evaluation whose page was replaced before it could respond.
const PAGE_REPLACED: [&str; 4] = [
    "Inspected target navigated",
    "Execution context was destroyed",
    "Cannot find context",
    "Cannot find default execution context",
];

/// Path of the browser on this machine.
fn find() -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    let dirs: Vec<PathBuf> = std::env::split_paths(&path).collect();
    NAMES.iter().flat_map(|name| dirs.iter().map(move |dir| dir.join(name))).find(|it| it.is_file())
}

/// A browser with a single page.
pub struct Browser {
    process: Child,
    /// The main process of the browser. It differs from `process` where the program is a script, as in Debian.
    main_process: Option<Pid>,
    socket: WebSocket<TcpStream>,
    session: String,
    next: u64,
    /// Exceptions of the page, what it reported as an error, and requests that failed.
    pub errors: Vec<String>,
    /// Calls of the page's scripts without an answer yet.
    requests: HashSet<String>,
    loaded: bool,
    _profile: tempfile::TempDir,
}

impl Browser {
    /// Starts the browser of this machine. Without one, prints that the test is skipped, or fails when
    /// `TANDEM_REQUIRE_BROWSER=1`.
    pub fn start_or_skip() -> Option<Self> {
        let program = find();
        if program.is_none() {
            skip(Need::Browser, "no chromium on the PATH");
        }
        program.map(|it| Self::start(&it))
    }

    fn start(program: &Path) -> Self {
        let profile = tempfile::tempdir().unwrap();
        let mut process = Command::new(program)
            .args(["--headless", "--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run"])
            .args(["--disable-background-networking", "--disable-component-update", "--disable-sync"])
            .args(["--hide-scrollbars", "--remote-debugging-port=0"])
            .arg(format!("--user-data-dir={}", profile.path().display()))
            .arg("about:blank")
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        // Read the whole output, because the browser would block on a full pipe.
        let (tell, told) = mpsc::channel();
        let stderr = BufReader::new(process.stderr.take().unwrap());
        std::thread::spawn(move || {
            for line in stderr.lines().map_while(Result::ok) {
                if let Some(address) = line.strip_prefix("DevTools listening on ") {
                    let _ = tell.send(address.to_owned());
                }
            }
        });
        let Ok(address) = told.recv_timeout(WAIT) else {
            let _ = process.kill();
            panic!("{} did not open its DevTools port", program.display());
        };
        let authority = address.strip_prefix("ws://").unwrap().split('/').next().unwrap();
        let stream = TcpStream::connect(authority).unwrap();
        stream.set_read_timeout(Some(WAIT)).unwrap();
        let (socket, _) = tungstenite::client(address.as_str(), stream).unwrap();
        let mut browser = Self {
            process,
            main_process: None,
            socket,
            session: String::new(),
            next: 0,
            errors: Vec::new(),
            requests: HashSet::new(),
            loaded: false,
            _profile: profile,
        };
        browser.main_process = browser.find_main_process();
        let target = browser.call("Target.createTarget", json!({"url": "about:blank"}));
        let attach = json!({"targetId": target["targetId"], "flatten": true});
        browser.session = browser.call("Target.attachToTarget", attach)["sessionId"].as_str().unwrap().to_owned();
        for domain in ["Page", "Runtime", "Log", "Network"] {
            browser.call(&format!("{domain}.enable"), json!({}));
        }
        // A late load event of the blank page would pass for that of the first real page.
        browser.until("document.readyState === 'complete'");
        browser
    }

    fn find_main_process(&mut self) -> Option<Pid> {
        let info = self.call("SystemInfo.getProcessInfo", json!({}));
        let main = info["processInfo"].as_array().unwrap().iter().find(|process| process["type"] == "browser").unwrap();
        Pid::from_raw(main["id"].as_i64().unwrap().try_into().unwrap())
    }

    /// Opens a file with the given screen size and colour scheme.
    pub fn open(&mut self, file: &Path, fragment: &str, screen: (u32, u32), dark: bool) {
        self.resize(screen);
        let scheme = if dark { "dark" } else { "light" };
        let media = json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]});
        self.call("Emulation.setEmulatedMedia", media);
        // The browser does not reload a page when only the fragment differs.
        self.navigate("about:blank");
        self.navigate(&format!("file://{}{fragment}", file.display()));
    }

    /// Sets the screen size in pixels.
    pub fn resize(&mut self, (width, height): (u32, u32)) {
        let metrics = json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600});
        self.call("Emulation.setDeviceMetricsOverride", metrics);
    }

    /// Opens another page, and waits until it is loaded.
    pub fn navigate(&mut self, url: &str) {
        self.loaded = false;
        self.call("Page.navigate", json!({"url": url}));
        // Requests of the page before are dropped without a notice.
        self.requests.clear();
        let began = Instant::now();
        while !self.loaded {
            assert!(began.elapsed() < WAIT, "{url} did not load");
            self.read();
        }
    }

    /// Evaluates a JavaScript expression.
    pub fn eval(&mut self, expression: &str) -> Value {
        self.poll(expression).unwrap_or_else(|| panic!("the page was replaced during {expression}"))
    }

    /// As [`Browser::eval`], while a navigation may be in progress. `None` if it replaced the page meanwhile.
    pub fn poll(&mut self, expression: &str) -> Option<Value> {
        match self.try_call("Runtime.evaluate", json!({"expression": expression, "returnByValue": true})) {
            Ok(answer) => {
                assert!(answer.get("exceptionDetails").is_none(), "{expression}: {answer}");
                Some(answer["result"]["value"].clone())
            }
            Err(error) if PAGE_REPLACED.iter().any(|part| error.contains(part)) => None,
            Err(error) => panic!("{expression}: {error}"),
        }
    }

    /// Whether every call of the page's scripts was answered.
    pub fn is_idle(&self) -> bool {
        self.requests.is_empty()
    }

    /// Evaluates a JavaScript expression to an integer.
    pub fn number(&mut self, expression: &str) -> i64 {
        let value = self.eval(expression);
        value.as_i64().unwrap_or_else(|| panic!("{expression} is {value}"))
    }

    /// Waits until the expression is true, on this page or on one that replaces it.
    pub fn until(&mut self, expression: &str) {
        let true_or_text = format!("({expression}) === true || document.body?.innerText");
        wait::until_ok(WAIT, || match self.poll(&true_or_text).unwrap_or_default() {
            Value::Bool(true) => Ok(()),
            text => Err(format!("{expression}\n{text}")),
        });
    }

    /// Clicks into the middle of the first matching element.
    pub fn click(&mut self, selector: &str) {
        self.click_element(&format!("document.querySelector({})", json!(selector)));
    }

    /// Clicks into the middle of the element that a JavaScript expression finds.
    pub fn click_element(&mut self, expression: &str) {
        let place = self.eval(&format!(
            "(() => {{ const it = {expression}; it.scrollIntoView({{block: 'center'}}); \
             const box = it.getBoundingClientRect(); \
             return [box.x + box.width / 2, box.y + Math.min(box.height / 2, 20)]; }})()"
        ));
        self.click_at(&place);
    }

    /// Clicks at a place, `[x, y]` in pixels.
    pub fn click_at(&mut self, place: &Value) {
        for kind in ["mousePressed", "mouseReleased"] {
            let event = json!({"type": kind, "x": place[0], "y": place[1], "button": "left", "clickCount": 1});
            self.call("Input.dispatchMouseEvent", event);
        }
    }

    /// Replaces the text of an input field.
    pub fn write(&mut self, selector: &str, text: &str) {
        self.click(selector);
        self.replace(text);
    }

    /// Replaces the text where the cursor is.
    pub fn replace(&mut self, text: &str) {
        const CONTROL: u32 = 2;
        for (kind, commands) in [("rawKeyDown", &["selectAll"][..]), ("keyUp", &[])] {
            let key = json!({
                "type": kind, "key": "a", "code": "KeyA", "windowsVirtualKeyCode": 65, "modifiers": CONTROL,
                "commands": commands,
            });
            self.call("Input.dispatchKeyEvent", key);
        }
        self.call("Input.insertText", json!({"text": text}));
    }

    /// Takes a screenshot as PNG.
    pub fn picture(&mut self) -> Vec<u8> {
        let answer = self.call("Page.captureScreenshot", json!({"format": "png"}));
        base64::prelude::BASE64_STANDARD.decode(answer["data"].as_str().unwrap()).unwrap()
    }

    /// Calls a method of the protocol.
    pub fn call(&mut self, method: &str, params: Value) -> Value {
        self.try_call(method, params).unwrap_or_else(|error| panic!("{method}: {error}"))
    }

    fn try_call(&mut self, method: &str, params: Value) -> Result<Value, String> {
        self.next += 1;
        let id = self.next;
        let mut message = json!({"id": id, "method": method, "params": params});
        if !self.session.is_empty() {
            message["sessionId"] = json!(self.session);
        }
        self.socket.send(Message::text(message.to_string())).unwrap();
        loop {
            let answer = self.read();
            if answer["id"].as_u64() == Some(id) {
                return answer
                    .get("error")
                    .map_or_else(|| Ok(answer["result"].clone()), |error| Err(error.to_string()));
            }
        }
    }

    /// Reads the next message, and records events.
    fn read(&mut self) -> Value {
        let text = loop {
            if let Message::Text(text) = self.socket.read().unwrap() {
                break text;
            }
        };
        let message: Value = serde_json::from_str(text.as_str()).unwrap();
        let params = &message["params"];
        let request = || params["requestId"].as_str().unwrap_or_default();
        match message["method"].as_str() {
            Some("Page.loadEventFired") => self.loaded = true,
            // The end of other requests is not always told: that of an editor's worker belongs to the worker.
            Some("Network.requestWillBeSent") if matches!(params["type"].as_str(), Some("XHR" | "Fetch")) => {
                self.requests.insert(request().to_owned());
            }
            Some("Network.loadingFinished" | "Network.loadingFailed") => drop(self.requests.remove(request())),
            Some("Runtime.exceptionThrown") => self.errors.push(as_text(&params["exceptionDetails"]["exception"])),
            Some("Runtime.consoleAPICalled") if params["type"] == "error" => {
                let said = params["args"].as_array().unwrap().iter().map(as_text);
                self.errors.push(said.collect::<Vec<_>>().join(" "));
            }
            Some("Log.entryAdded") if params["entry"]["level"] == "error" => {
                let entry = &params["entry"];
                self.errors.push(format!("{} {}", entry["text"], entry["url"]));
            }
            _ => {}
        }
        message
    }
}

/// A value of the page as text.
fn as_text(value: &Value) -> String {
    let text = value["description"].as_str().or(value["value"].as_str());
    text.map_or_else(|| value.to_string(), str::to_owned)
}

impl Drop for Browser {
    fn drop(&mut self) {
        // The other processes of the browser end with the main one.
        if let Some(main_process) = self.main_process {
            let _ = kill_process(main_process, Signal::KILL);
        }
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs a browser; .ci/acceptance runs it"]
    fn with_browser_a_dropped_browser_leaves_no_process_behind() {
        let Some(browser) = Browser::start_or_skip() else { return };
        let port = browser.socket.get_ref().peer_addr().unwrap();
        drop(browser);
        wait::until("the port of the browser is closed", || TcpStream::connect(port).is_err());
    }
}
