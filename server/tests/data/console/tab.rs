//! A browser at the console of a node. It acts by clicks and keys, as a person does.

use std::path::PathBuf;

use serde_json::json;
use tandem_test_support::browser::Browser;
use tandem_test_support::wait::{PATIENCE, until_ok};
use tempfile::TempDir;

use crate::node::Node;

pub(super) const DESKTOP: (u32, u32) = (1200, 760);
pub(super) const PHONE: (u32, u32) = (375, 740);

pub(super) struct Tab {
    pub(super) browser: Browser,
    pub(super) root: String,
    downloads: TempDir,
}

impl Tab {
    /// Opens the root of a node. `None` without a browser, where none is required.
    pub(super) fn open(node: &Node) -> Option<Tab> {
        let (mut browser, downloads) = (Browser::start_or_skip()?, tempfile::tempdir().unwrap());
        browser.resize(DESKTOP);
        browser.call("Browser.setDownloadBehavior", json!({"behavior": "allow", "downloadPath": downloads.path()}));
        let root = format!("http://127.0.0.1:{}/nacos/", node.port);
        browser.navigate(&root);
        Some(Tab { browser, root, downloads })
    }

    /// Opens a URL of the console, without the question about unsaved input.
    pub(super) fn go(&mut self, url: &str) -> &mut Self {
        self.let_go();
        self.browser.navigate(&format!("{}console/{url}", self.root));
        self
    }

    fn let_go(&mut self) {
        self.browser.eval("document.querySelector('#editor')?.dispatchEvent(new Event('submit'))");
    }

    /// Opens a node, and logs in as its administrator.
    pub(super) fn of_admin(node: &Node) -> Option<Tab> {
        let mut tab = Tab::open(node)?;
        tab.log_in_again();
        Some(tab)
    }

    pub(super) fn log_in_again(&mut self) -> &mut Self {
        self.log_in("nacos", crate::clients::PASSWORD.split_once('=').unwrap().1)
    }

    pub(super) fn end_login(&mut self) -> &mut Self {
        // The next update of the page shows this banner, which may move a button away from a click that was aimed at it.
        self.browser.eval("document.getElementById('stale')?.remove()");
        self.browser.call("Network.clearBrowserCookies", json!({}));
        self
    }

    /// Presses Back. The result must be a page of the console, and not an error page of the browser.
    pub(super) fn back(&mut self) -> &mut Self {
        self.move_by("history.back()")
    }

    pub(super) fn reload(&mut self) -> &mut Self {
        self.move_by("location.reload()")
    }

    fn move_by(&mut self, script: &str) -> &mut Self {
        self.browser.eval("document.activeElement.blur()");
        self.let_go();
        self.leave_by(|browser| drop(browser.poll(script))).shows("header", "Tandem")
    }

    /// Presses a button twice over a slow link, so that the node gets both requests.
    pub(super) fn press_twice(&mut self, selector: &str) -> &mut Self {
        self.delay(300);
        let twice = format!(
            "{{ const it = document.querySelector({}); it.click(); setTimeout(() => it.click(), 100); }}",
            json!(selector)
        );
        self.leave_by(|browser| drop(browser.poll(&twice)));
        self.delay(0);
        self
    }

    fn delay(&mut self, latency_ms: u32) {
        let link = json!({"offline": false, "latency": latency_ms, "downloadThroughput": -1, "uploadThroughput": -1});
        self.browser.call("Network.emulateNetworkConditions", link);
    }

    /// A folder that ends with the tab.
    pub(super) fn folder(&self) -> &std::path::Path {
        self.downloads.path()
    }

    pub(super) fn has(&mut self, selector: &str) -> bool {
        self.browser.eval(&format!("!!document.querySelector({})", json!(selector))) == true
    }

    /// Does something that leads to another page, and waits for that page.
    pub(super) fn leave_by(&mut self, deed: impl FnOnce(&mut Browser)) -> &mut Self {
        self.browser.eval("window.isLeft = true");
        deed(&mut self.browser);
        self.wait("!window.isLeft && document.readyState === 'complete'")
    }

    pub(super) fn press(&mut self, selector: &str) -> &mut Self {
        self.leave_by(|browser| browser.click(selector))
    }

    /// Presses the button of an action.
    pub(super) fn act(&mut self, action: &str) -> &mut Self {
        self.press(&format!("button[value='{action}']:not([hidden])"))
    }

    /// Presses the first link or button with this text, in the row that contains `row`.
    pub(super) fn follow(&mut self, row: &str, text: &str) -> &mut Self {
        let (row, text) = (json!(row), json!(text));
        let element = format!(
            "[...document.querySelectorAll('a, button')].find(it => it.textContent === {text} && \
             (it.closest('tr')?.textContent ?? '').includes({row}))"
        );
        self.leave_by(|browser| browser.click_element(&element))
    }

    pub(super) fn confirm(&mut self) -> &mut Self {
        self.press("[name=confirmed]")
    }

    /// Types into the visible fields with these names.
    pub(super) fn fill(&mut self, fields: &[(&str, &str)]) -> &mut Self {
        for (name, text) in fields {
            self.browser.write(&format!("[name='{name}']:not([type=hidden])"), text);
        }
        self
    }

    /// Types at the start of the content.
    pub(super) fn prepend(&mut self, text: &str) -> &mut Self {
        self.browser
            .eval("{ const it = document.querySelector('[name=content]'); it.focus(); it.setSelectionRange(0, 0); }");
        self.browser.call("Input.insertText", json!({"text": text}));
        self
    }

    pub(super) fn choose(&mut self, name: &str, value: &str) -> &mut Self {
        let chosen = format!(
            "{{ const it = document.querySelector('select[name={name}]'); it.value = {}; it.dispatchEvent(new Event('change', {{bubbles: true}})); it.value }}",
            json!(value)
        );
        assert_eq!(self.browser.eval(&chosen), value);
        self
    }

    /// Presses Enter where the focus is. The modifier 2 is Ctrl.
    pub(super) fn enter(&mut self, modifiers: u32) -> &mut Self {
        let key = json!({"type": "keyDown", "key": "Enter", "text": "\r", "windowsVirtualKeyCode": 13, "modifiers": modifiers});
        self.leave_by(|browser| drop(browser.call("Input.dispatchKeyEvent", key)))
    }

    pub(super) fn log_in(&mut self, name: &str, password: &str) -> &mut Self {
        self.browser.write("#login [name=login_name]", name);
        self.browser.write("#login [name=login_password]", password);
        self.enter(0)
    }

    /// The texts of all matching elements, one a line; for fields, their values.
    pub(super) fn text(&mut self, selector: &str) -> String {
        let all = format!("[...document.querySelectorAll({})]", json!(selector));
        let text = self
            .browser
            .eval(&format!("{all}.map(it => typeof it.value === 'string' ? it.value : it.textContent).join('\\n')"));
        text.as_str().unwrap().to_owned()
    }

    #[track_caller]
    pub(super) fn shows(&mut self, selector: &str, part: &str) -> &mut Self {
        assert!(
            self.text(selector).contains(part),
            "no {part:?} in {selector}:\n{}",
            self.browser.eval("document.body.innerText")
        );
        self
    }

    #[track_caller]
    pub(super) fn lacks(&mut self, selector: &str) -> &mut Self {
        let found = self.browser.eval(&format!("document.querySelector({})?.outerHTML ?? ''", json!(selector)));
        assert_eq!(found, "", "{selector} at {}", self.browser.eval("location.href"));
        self
    }

    /// Waits until the page shows a text, without reloading it.
    pub(super) fn comes_to_show(&mut self, selector: &str, part: &str) -> &mut Self {
        self.wait(&format!(
            "[...document.querySelectorAll({})].some(it => it.textContent.includes({}))",
            json!(selector),
            json!(part)
        ))
    }

    pub(super) fn wait(&mut self, condition: &str) -> &mut Self {
        self.browser.until(condition);
        self
    }

    /// Presses the button of an action, and returns the file that it downloads.
    pub(super) fn download(&mut self, action: &str, ending: &str) -> PathBuf {
        self.browser.click(&format!("button[value='{action}']"));
        until_ok(PATIENCE, || {
            let mut files = std::fs::read_dir(self.downloads.path()).unwrap().map(|entry| entry.unwrap().path());
            let file = files.find(|file| file.extension().is_some_and(|it| it == ending));
            file.ok_or_else(|| format!("a download:\n{}", self.text("main")))
        })
    }

    pub(super) fn upload(&mut self, file: &std::path::Path) -> &mut Self {
        self.attach(file).press("main button.primary")
    }

    pub(super) fn attach(&mut self, file: &std::path::Path) -> &mut Self {
        let input =
            self.browser.call("Runtime.evaluate", json!({"expression": "document.querySelector('[type=file]')"}));
        self.browser.call("DOM.setFileInputFiles", json!({"files": [file], "objectId": input["result"]["objectId"]}));
        self
    }

    /// With `TANDEM_SCREENSHOTS=DIR`, keeps pictures of a state that no URL leads to.
    pub(super) fn keep_picture(&mut self, name: &str) -> &mut Self {
        let Some(folder) = std::env::var_os("TANDEM_SCREENSHOTS").map(PathBuf::from) else { return self };
        std::fs::create_dir_all(&folder).unwrap();
        for (device, size) in [("phone", PHONE), ("desktop", DESKTOP)] {
            self.browser.resize(size);
            std::fs::write(folder.join(format!("{device}-{name}.png")), self.browser.picture()).unwrap();
        }
        self
    }

    /// Checks that no script failed and no policy was violated. Rejected requests are a part of the tests.
    pub(super) fn had_no_errors(&mut self) {
        self.browser.errors.retain(|error| !error.contains("the server responded with a status of 4"));
        assert_eq!(self.browser.errors, [""; 0]);
    }
}
