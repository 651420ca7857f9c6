//! Drives a headless Chromium through a pair of pipes, without a port or a WebDriver.
//!
//! The protocol is the Chrome DevTools Protocol: JSON messages, each terminated by a zero byte.

use crate::prerequisite;
use crate::script::DEADLINE;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Duration;
use tempfile::TempDir;

/// The executable names to search for in `PATH`.
const NAMES: [&str; 4] = [
    "chromium",
    "chromium-browser",
    "google-chrome",
    "google-chrome-stable",
];

/// A page in its own browser process.
pub(crate) struct Page {
    process: Child,
    commands: ChildStdin,
    messages: Receiver<Value>,
    session: Value,
    sent: u64,
    /// The console messages and uncaught exceptions.
    pub(crate) console: Vec<String>,
    /// The URLs of all network requests.
    pub(crate) requests: Vec<String>,
    /// The state of the latest navigation.
    loading: Loading,
    _profile: TempDir,
}

/// The state of a navigation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Loading {
    Requested,
    Started,
    Finished,
}

/// Returns the browser's executable: `ORDEAL_BROWSER`, or the first match in `PATH`.
fn program() -> Option<PathBuf> {
    if let Some(set) = std::env::var_os("ORDEAL_BROWSER") {
        return Some(set.into());
    }
    let path = std::env::var_os("PATH")?;
    let dirs: Vec<PathBuf> = std::env::split_paths(&path).collect();
    let mut candidates = NAMES
        .iter()
        .flat_map(|name| dirs.iter().map(move |one| one.join(name)));
    candidates.find(|candidate| candidate.is_file())
}

impl Page {
    /// Starts a browser with an empty page.
    pub(crate) fn open() -> Self {
        let Some(program) = program() else {
            prerequisite::missing(
                "chromium",
                "no browser is installed: apt-get install chromium",
            );
        };
        let profile = TempDir::with_prefix("ordeal-test-").unwrap();
        // Chromium reads commands from descriptor 3 and writes responses to descriptor 4.
        let mut command = Command::new("sh");
        command.args(["-c", "exec \"$@\" 3<&0 4>&1 </dev/null >/dev/null", "sh"]);
        command.arg(program).args([
            "--headless",
            "--remote-debugging-pipe",
            "--disable-gpu",
            "--no-first-run",
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-sync",
            "--disable-quic",
            "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
        ]);
        if nix::unistd::geteuid().is_root() {
            // Chromium's sandbox does not work as root.
            command.arg("--no-sandbox");
        } else {
            prerequisite::namespaces();
        }
        command.arg(format!("--user-data-dir={}", profile.path().display()));
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.stderr(Stdio::null()).spawn().unwrap();
        let mut output = BufReader::new(process.stdout.take().unwrap());
        let (sender, messages) = channel();
        thread::spawn(move || {
            let mut message = Vec::new();
            while output
                .read_until(0, &mut message)
                .is_ok_and(|count| count > 0)
            {
                message.pop();
                let message = serde_json::from_slice(&std::mem::take(&mut message));
                if sender.send(message.unwrap()).is_err() {
                    break;
                }
            }
        });
        let mut page = Page {
            commands: process.stdin.take().unwrap(),
            process,
            messages,
            session: Value::Null,
            sent: 0,
            console: Vec::new(),
            requests: Vec::new(),
            loading: Loading::Finished,
            _profile: profile,
        };
        let target = page.call("Target.createTarget", &json!({ "url": "about:blank" }));
        let target = json!({ "targetId": target["targetId"], "flatten": true });
        page.session = page.call("Target.attachToTarget", &target)["sessionId"].clone();
        for domain in ["Page", "Runtime", "Log", "Network"] {
            page.call(&format!("{domain}.enable"), &json!({}));
        }
        page
    }

    /// Sets the size of the page in pixels, and forgets its messages and requests.
    pub(crate) fn reset(&mut self, width: u32, height: u32) {
        self.go("about:blank");
        (self.console, self.requests) = Default::default();
        let size = json!({
            "width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600,
        });
        self.call("Emulation.setDeviceMetricsOverride", &size);
    }

    /// Calls a protocol method and returns its result.
    fn call(&mut self, method: &str, parameters: &Value) -> Value {
        self.sent += 1;
        let mut command = json!({ "id": self.sent, "method": method, "params": parameters });
        if !self.session.is_null() {
            command["sessionId"] = self.session.clone();
        }
        let written = write!(self.commands, "{command}\0");
        written.and_then(|()| self.commands.flush()).unwrap();
        loop {
            let mut message = self.message();
            if message["id"] == self.sent {
                assert!(message["error"].is_null(), "{method}: {}", message["error"]);
                return message["result"].take();
            }
        }
    }

    /// Receives the next message, and records it if it is an event of the page.
    fn message(&mut self) -> Value {
        let message = self
            .messages
            .recv_timeout(DEADLINE)
            .expect("the browser responds");
        let params = &message["params"];
        match message["method"].as_str() {
            Some("Runtime.exceptionThrown" | "Runtime.consoleAPICalled" | "Log.entryAdded") => {
                self.console.push(params.to_string());
            }
            // Ignore the navigations of iframes.
            Some("Page.frameNavigated") if params["frame"]["parentId"].is_null() => {
                self.loading = Loading::Started;
            }
            Some("Page.loadEventFired") if self.loading == Loading::Started => {
                self.loading = Loading::Finished;
            }
            Some("Network.requestWillBeSent") => {
                let url = params["request"]["url"].as_str().unwrap();
                self.requests.push(url.to_owned());
            }
            _ => {}
        }
        message
    }

    /// Returns the CPU time of all browser processes. Unlike wall-clock time, it does not depend on
    /// the machine's load.
    pub(crate) fn cpu_time(&self) -> Duration {
        let processes = std::fs::read_dir("/proc").unwrap().flatten();
        let stats =
            processes.filter_map(|one| std::fs::read_to_string(one.path().join("stat")).ok());
        // Each entry is a pid, its parent's pid, and its user plus system time in 10 ms ticks.
        let all: Vec<[u64; 3]> = stats
            .filter_map(|stat| {
                let (name, rest) = stat.rsplit_once(") ")?;
                let rest: Vec<&str> = rest.split(' ').collect();
                let number = |at: usize| rest.get(at)?.parse::<u64>().ok();
                let process = name.split(' ').next()?.parse().ok()?;
                Some([process, number(1)?, number(11)? + number(12)?])
            })
            .collect();
        let mut family = vec![u64::from(self.process.id())];
        let mut at = 0;
        while at < family.len() {
            let parent = family[at];
            family.extend(all.iter().filter(|one| one[1] == parent).map(|one| one[0]));
            at += 1;
        }
        let own = all.iter().filter(|one| family.contains(&one[0]));
        Duration::from_millis(own.map(|one| one[2] * 10).sum())
    }

    /// Opens `file` and waits until its timeline is drawn. Returns the CPU time that this took.
    pub(crate) fn visit(&mut self, file: &Path) -> Duration {
        let before = self.cpu_time();
        let url = format!("file://{}", file.display());
        self.call("Page.navigate", &json!({ "url": url }));
        self.run(
            "new Promise((done) => {
               const line = () => document.querySelector('.timeline');
               const look = () => line()?.dataset.operations
                 ? requestAnimationFrame(() => requestAnimationFrame(done)) : setTimeout(look, 5);
               look();
             })",
        );
        self.cpu_time().saturating_sub(before)
    }

    /// Navigates to `url` and waits for the load event.
    pub(crate) fn go(&mut self, url: &str) {
        self.navigate("Page.navigate", &json!({ "url": url }));
    }

    /// Runs `script`, which must start a navigation, and waits for the load event.
    pub(crate) fn go_by(&mut self, script: &str) {
        self.navigate("Runtime.evaluate", &json!({ "expression": script }));
    }

    fn navigate(&mut self, method: &str, parameters: &Value) {
        self.loading = Loading::Requested;
        self.call(method, parameters);
        while self.loading != Loading::Finished {
            self.message();
        }
    }

    /// Evaluates the JavaScript `expression` and returns its value.
    pub(crate) fn run(&mut self, expression: &str) -> Value {
        let parameters = json!({
            "expression": expression, "awaitPromise": true, "returnByValue": true,
        });
        let mut response = self.call("Runtime.evaluate", &parameters);
        let thrown = &response["exceptionDetails"];
        assert!(thrown.is_null(), "{expression}: {thrown}");
        response["result"]["value"].take()
    }

    /// Asserts that the page logged nothing and requested nothing but `file`.
    pub(crate) fn assert_quiet(&self, file: &Path) {
        assert!(self.console.is_empty(), "{:#?}", self.console);
        let own = format!("file://{}", file.display());
        let foreign = self.requests.iter().filter(|url| !url.starts_with(&own));
        assert_eq!(foreign.collect::<Vec<_>>(), Vec::<&String>::new());
        assert!(!self.requests.is_empty(), "no request was recorded");
    }
}

impl Drop for Page {
    fn drop(&mut self) {
        // Unlike a signal, this waits for the processes that write to the profile.
        let close = json!({ "id": 0, "method": "Browser.close" });
        drop(write!(self.commands, "{close}\0"));
        while self.messages.recv_timeout(DEADLINE).is_ok() {}
        drop(self.process.kill());
        drop(self.process.wait());
    }
}
