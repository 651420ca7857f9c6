//! Waits, plans and assertions whose outcome does not depend on the speed of the machine.

use crate::script::script;
use crate::{Results, findings, transcript};
use serde_json::Value;
use std::process::Output;
use std::time::{Duration, Instant};

/// The time after which something that a test waits for counts as hung.
pub(crate) const DEADLINE: Duration = Duration::from_secs(120);

/// Waits until `condition` holds, and returns the time that this took.
#[track_caller]
pub(crate) fn wait_until(what: &str, mut condition: impl FnMut() -> bool) -> Duration {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < DEADLINE, "timed out: {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
    start.elapsed()
}

/// Returns the `[scenario]` table of a [`script`] with these `steps`.
pub(crate) fn scenario(steps: &[&str]) -> String {
    script("", &steps.join("\n"))
}

impl Results {
    /// Writes a plan with the top-level `keys` and a [`scenario`] of `steps`, and returns its path.
    /// It has no long-timeout clients, each of which may be a process.
    pub(crate) fn write_scenario(&self, keys: &str, steps: &[&str]) -> String {
        let path = self.path().join("scenario.toml");
        let text = format!("long_timeout_clients = 0\n{keys}{}", scenario(steps));
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    }

    /// Asserts that the command with `output` exited with `code`. Instead of passing, the latest
    /// run may be undecided if its only flaw is that it got through too few operations.
    #[track_caller]
    pub(crate) fn assert_exit(&self, output: &Output, code: i32) {
        let actual = output.status.code();
        let is_undecided = actual == Some(2) && self.latest("verdict.json").exists();
        let is_excused = code == 0 && is_undecided && is_only_slow(&self.verdict());
        let printed = transcript(output);
        assert!(
            actual == Some(code) || is_excused,
            "exit code {actual:?} instead of {code}: {printed}"
        );
    }
}

/// Returns true if the findings that count operations are the only ones that are not valid.
fn is_only_slow(verdict: &Value) -> bool {
    let mut open = findings(verdict)
        .filter(|it| it["validity"] != "valid")
        .peekable();
    open.peek().is_some() && open.all(|it| it["check"] == "rate" || it["check"] == "operations")
}
