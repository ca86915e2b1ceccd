//! A headless Chromium, driven through Debian's `chromedriver` (package `chromium-driver`; `scripts/setup.sh --dev` installs it).

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::runtime::Runtime;

/// One window. It is closed, and its processes end, when this is dropped.
pub(crate) struct Browser {
    driver: Child,
    runtime: Runtime,
    http: reqwest::Client,
    session: String,
}

impl Browser {
    pub(crate) fn open() -> Self {
        let mut driver = Command::new("chromedriver")
            .arg("--port=0")
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap_or_else(|error| {
                panic!("chromedriver is missing: install the Debian package `chromium-driver`: {error}")
            });
        let mut lines = BufReader::new(driver.stdout.take().unwrap()).lines();
        let port = lines.find_map(|line| {
            let line = line.unwrap();
            let port = line.strip_prefix("ChromeDriver was started successfully on port ")?;
            Some(port.trim_end_matches('.').to_owned())
        });
        // Drain further output, so that the process does not die of a closed pipe.
        thread::spawn(move || lines.for_each(drop));
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let mut browser = Self {
            driver,
            runtime: Runtime::new().unwrap(),
            http: reqwest::Client::new(),
            session: format!("http://127.0.0.1:{}/session", port.unwrap()),
        };
        let arguments = [
            "--headless=new",
            "--no-sandbox",
            // The browser does not trust the lab's CA.
            "--ignore-certificate-errors",
            // A small laptop's screen. The default window shows only 437 pixels of a page.
            "--window-size=1366,768",
        ];
        let capabilities = json!({"capabilities": {"alwaysMatch": {"goog:chromeOptions": {"args": arguments}}}});
        let id = browser.post("", &capabilities)["sessionId"]
            .as_str()
            .unwrap()
            .to_owned();
        browser.session = format!("{}/{id}", browser.session);
        browser
    }

    pub(crate) fn visit(&self, url: &str) {
        self.post("/url", &json!({ "url": url }));
    }

    /// Runs a script in the page and returns what it returns.
    pub(crate) fn run(&self, script: &str, argument: &str) -> Value {
        self.post("/execute/sync", &json!({"script": script, "args": [argument]}))
    }

    /// The page's visible text.
    pub(crate) fn text(&self) -> String {
        let text = self.run("return document.body.innerText", "");
        text.as_str().unwrap_or_default().to_owned()
    }

    /// The text of each element that matches a CSS selector.
    pub(crate) fn texts(&self, selector: &str) -> Vec<String> {
        let script = "return [...document.querySelectorAll(arguments[0])].map(it => it.textContent)";
        serde_json::from_value(self.run(script, selector)).unwrap()
    }

    /// Enters a value into a form field.
    pub(crate) fn fill(&self, selector: &str, value: &str) {
        let script = "const field = document.querySelector(arguments[0]); field.value = arguments[1]; \
                      field.dispatchEvent(new Event('input', {bubbles: true}))";
        self.post("/execute/sync", &json!({"script": script, "args": [selector, value]}));
    }

    /// Clicks the first visible button with this text.
    pub(crate) fn click(&self, text: &str) {
        let script = "const all = [...document.querySelectorAll('button')].filter(it => it.checkVisibility() && !it.disabled); \
                      const found = all.findLast(it => it.textContent === arguments[0]); found?.click(); return Boolean(found)";
        for _ in 0..600 {
            if self.run(script, text) == true {
                return;
            }
            thread::sleep(Duration::from_millis(100));
        }
        panic!("there is no button `{text}` to click:\n{}", self.text());
    }

    /// Waits until the page shows `text`.
    pub(crate) fn until(&self, text: &str) -> String {
        self.wait(text, |shown| shown.contains(text))
    }

    /// Starts recording every text that the page shows, for `until_recorded`.
    pub(crate) fn record(&self) {
        let script = "window.shown = []; const capture = () => window.shown.push(document.body.innerText); capture(); \
                      new MutationObserver(capture).observe(document.body, \
                      {subtree: true, childList: true, characterData: true, attributes: true})";
        self.run(script, "");
    }

    /// Waits until the page has shown `text` since `record`, however briefly.
    pub(crate) fn until_recorded(&self, text: &str) {
        let script = "return window.shown.some(it => it.includes(arguments[0]))";
        for _ in 0..1200 {
            if self.run(script, text) == true {
                return;
            }
            thread::sleep(Duration::from_millis(50));
        }
        panic!("`{text}` was never shown:\n{}", self.text());
    }

    /// Waits until the page does not show `text` any more.
    pub(crate) fn while_shown(&self, text: &str) -> String {
        self.wait(text, |shown| !shown.contains(text))
    }

    fn wait(&self, what: &str, reached: impl Fn(&str) -> bool) -> String {
        let mut last = String::new();
        for _ in 0..1200 {
            last = self.text();
            if reached(&last) {
                return last;
            }
            thread::sleep(Duration::from_millis(50));
        }
        panic!("`{what}` did not appear, or did not go:\n{last}");
    }

    fn post(&self, path: &str, body: &Value) -> Value {
        let request = self.http.post(format!("{}{path}", self.session)).json(body);
        let answer = self
            .runtime
            .block_on(async { request.send().await?.json::<Value>().await });
        let value = answer.unwrap()["value"].take();
        assert!(value.get("error").is_none(), "{path}: {value:#}");
        value
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let _ = self.runtime.block_on(self.http.delete(&self.session).send());
        let _ = self.driver.kill();
        let _ = self.driver.wait();
    }
}
