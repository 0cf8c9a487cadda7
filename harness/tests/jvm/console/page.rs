//! The console of one node in a browser.

use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::json;
use tandem_targets::Node;
use tandem_test_support::browser::Browser;

use super::steps::Act;

/// Timeout for an element to appear. Real Nacos is slow in its first seconds.
pub(super) const WAIT: Duration = Duration::from_secs(30);

/// An exception of the console's editor: it checks a text a moment after it was shown, and the next page may be there by
/// then. It depends on time alone.
const LATE_EDITOR: &str = "Cannot read properties of null (reading 'getModeId')";

/// Distance from a node's main port to the port at which the harness opens the console of Nacos 3.
const CONSOLE_OFFSET: u16 = 1002;

/// Finds the centre of an element.
const FIND: &str = include_str!("find.js");

/// Whether the field with the cursor holds a text. The editor has no field with its text; the comparison shows it.
const HOLDS: &str =
    "(text) => !!document.activeElement.closest('.monaco-editor') || document.activeElement.value === text";

/// Reads the visible text.
const READ: &str = include_str!("read.js");

pub(super) struct Page {
    pub(super) node: Node,
    /// Host and port of the console.
    address: String,
    browser: Browser,
}

impl Page {
    /// Opens the login page, in English.
    pub(super) fn open(node: Node, has_own_port: bool, mut browser: Browser) -> Self {
        browser.resize((1400, 900));
        browser.call("Emulation.setLocaleOverride", json!({"locale": "en-US"}));
        let (address, path) = match node.address.rsplit_once(':').filter(|_| has_own_port) {
            Some((host, port)) => (format!("{host}:{}", port.parse::<u16>().unwrap() + CONSOLE_OFFSET), ""),
            None => (node.address.clone(), "/nacos"),
        };
        let english = "localStorage.setItem('docsite_language', 'en-US')";
        browser.call("Page.addScriptToEvaluateOnNewDocument", json!({"source": english}));
        browser.navigate(&format!("http://{address}{path}/#/login"));
        Self { node, address, browser }
    }

    /// Does what a user does.
    ///
    /// # Errors
    /// An element that does not appear.
    pub(super) fn act(&mut self, act: &Act) -> Result<(), String> {
        match act {
            Act::Click(selector, text) => self.click(selector, text),
            Act::Write(selector, text) => self.write(selector, text),
            Act::Until(lines, acts) => self.repeat(acts, lines),
        }
    }

    fn repeat(&mut self, acts: &[Act], lines: &str) -> Result<(), String> {
        let begun = Instant::now();
        while begun.elapsed() < WAIT {
            std::thread::sleep(Duration::from_millis(300));
            match self.read() {
                Some(text) if shows(&text, lines) => return Ok(()),
                Some(_) => acts.iter().try_for_each(|act| self.act(act))?,
                None => {}
            }
        }
        Err(format!("the page does not show {lines:?}"))
    }

    /// Writes into a field until it holds the text. A dialog that has just opened may set its fields once more.
    fn write(&mut self, selector: &str, text: &str) -> Result<(), String> {
        let begun = Instant::now();
        loop {
            self.click(selector, "")?;
            self.browser.replace(text);
            std::thread::sleep(Duration::from_millis(50));
            if self.browser.eval(&format!("({HOLDS})({})", json!(text))) == json!(true) {
                return Ok(());
            }
            if begun.elapsed() > WAIT {
                return Err(format!("{selector} does not keep {text:?}"));
            }
        }
    }

    /// Clicks an element as soon as it is there and does not move any more. A busy browser can pause in the middle of
    /// an animation, so only a click that reaches the element counts.
    fn click(&mut self, selector: &str, text: &str) -> Result<(), String> {
        let begun = Instant::now();
        let mut last = json!(null);
        loop {
            let place =
                self.browser.poll(&format!("({FIND})({}, {})", json!(selector), json!(text))).unwrap_or_default();
            if !place.is_null() && place == last {
                self.browser.click_at(&place);
                if self.browser.poll("window.aim?.abort(), window.missed") != Some(json!(true)) {
                    return Ok(());
                }
            }
            if begun.elapsed() > WAIT {
                return Err(format!("no {selector} {text:?} to click"));
            }
            last = place;
            std::thread::sleep(Duration::from_millis(30));
        }
    }

    /// Visible text of the page, without times. Nothing while the page waits for an answer.
    pub(super) fn read(&mut self) -> Option<String> {
        let text = self.browser.poll(READ)?;
        let time = regex::Regex::new(r"\d+/\d+/\d+, \d+:\d+:\d+\s[AP]M|\d+/\d+/\d+ \d+:\d+:\d+").unwrap();
        self.browser.is_idle().then(|| time.replace_all(text.as_str().unwrap(), "(time)").into_owned())
    }

    /// What the browser complained about, without the address and the token.
    pub(super) fn errors(&self) -> Vec<String> {
        let token = regex::Regex::new("accessToken=[^&\"]*").unwrap();
        let clean = |error: &String| token.replace_all(&error.replace(&self.address, "NODE"), "").into_owned();
        self.browser.errors.iter().filter(|it| !it.contains(LATE_EDITOR)).map(clean).collect()
    }

    pub(super) fn save_picture(&mut self, file: &Path) {
        std::fs::write(file, self.browser.picture()).unwrap();
    }
}

/// Whether the page has these whole lines.
pub(super) fn shows(page: &str, lines: &str) -> bool {
    format!("\n{page}\n").contains(&format!("\n{lines}\n"))
}
