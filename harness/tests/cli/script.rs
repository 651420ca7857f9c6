//! Waits, plans and assertions whose outcome does not depend on the speed of the machine.

use crate::{Array, Results, finding, findings, has_text, stderr, transcript};
use serde_json::Value;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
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

/// Starts `run` with piped output, and waits until its log of faults at `path` contains `text`.
pub(crate) fn start_until(run: &mut Command, path: &Path, text: &str) -> Child {
    let run = run.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = run.spawn().unwrap();
    wait_until("a fault", || {
        assert_eq!(child.try_wait().unwrap(), None, "the run exited early");
        has_text(path, text)
    });
    child
}

/// Returns a plan with these `settings` and `faults`, each with its start and duration in
/// milliseconds.
pub(crate) fn timed(settings: &str, faults: &[(u64, u64, &str)]) -> String {
    let each = (1..).zip(faults).map(|(id, (at, length, fault))| {
        format!("[[fault]]\nid = {id}\nat_ms = {at}\nfor_ms = {length}\nfault = '{fault}'\n")
    });
    format!("{settings}\n{}", String::from_iter(each))
}

/// Returns a plan with these `settings` and a scenario. Each line of `steps` has the keys of one
/// step. Its deadlines only end a hang.
pub(crate) fn script(settings: &str, steps: &str) -> String {
    let step = |keys: &str| {
        let is_timed = |rest: &str| rest.starts_with(|first: char| first.is_ascii_digit());
        match keys.strip_prefix("wait = '") {
            Some(rest) if !is_timed(rest) => format!("{{ {keys}, within = '120s' }},\n"),
            _ => format!("{{ {keys} }},\n"),
        }
    };
    let lines = steps.lines().map(str::trim).filter(|line| !line.is_empty());
    let steps: String = lines.map(step).collect();
    format!("{settings}\n[scenario]\nname = 'test'\nsummary = 'a test'\nstep = [\n{steps}]\n")
}

/// Returns the `[scenario]` table of a [`script`] with these `steps`.
pub(crate) fn scenario(steps: &[&str]) -> String {
    script("", &steps.join("\n"))
}

/// Returns the steps that inject `fault`, let the clients work under it, and heal it.
pub(crate) fn fault_and_heal(fault: &str) -> String {
    format!("inject = '{fault}'\nwait = 'ok 20'\nheal = 'all'\nwait = 'serves $all'\n")
}

/// The settings of a small and mostly idle cluster.
pub(crate) const LIGHT: &str = "rate = 60\nconcurrency = 3\nwarm_up = '0s'\nrecovery_bound = '60s'";

impl Results {
    /// Writes the plan `text` to a file, and returns its path.
    pub(crate) fn plan(&self, text: &str) -> String {
        self.write("plan.toml", text)
    }

    /// Writes a plan with the top-level `keys` and a [`scenario`] of `steps`, and returns its path.
    /// It has no long-timeout clients, each of which may be a process.
    pub(crate) fn write_scenario(&self, keys: &str, steps: &[&str]) -> String {
        let text = format!("long_timeout_clients = 0\n{keys}{}", scenario(steps));
        self.write("scenario.toml", &text)
    }

    /// Returns the evidence of each confirmed fault of the latest run.
    pub(crate) fn proofs(&self) -> Vec<Value> {
        let record = self.json("course.json");
        let effects = record["faults"].items().iter();
        let effects = effects.map(|fault| &fault["effect"]);
        let confirmed = effects.filter(|effect| effect["status"] == "installed");
        confirmed.map(|effect| effect["detail"].clone()).collect()
    }

    /// Asserts the validity of one `axis` of the latest run's verdict.
    #[track_caller]
    pub(crate) fn assert_validity(&self, axis: &str, validity: &str) {
        assert_axis(&self.verdict(), axis, validity);
    }

    /// Asserts that no run directory was created.
    #[track_caller]
    pub(crate) fn assert_no_run(&self) {
        assert!(!self.at("runs").exists(), "a run was started");
    }

    /// Asserts that the latest run found no violation, and that its cluster recovered. Whether
    /// enough happened in time for exit code 0 depends on the machine.
    ///
    /// A short run needs a single workload. In the default mix, one component may get no
    /// acknowledged write, which leaves durability undecided.
    pub(crate) fn assert_no_violation(&self, output: &Output) {
        let printed = transcript(output);
        assert!(matches!(output.status.code(), Some(0 | 2)), "{printed}");
        assert_valid(&self.verdict(), &["consistency", "durability", "progress"]);
    }

    /// Asserts that the latest run also passed `check`, with every fault class confirmed.
    pub(crate) fn assert_passed(&self, output: &Output, check: &str) {
        self.assert_no_violation(output);
        for check in ["faults", check] {
            let validity = finding(&self.verdict(), check)["validity"].clone();
            assert_eq!(validity, "valid", "{}", transcript(output));
        }
    }

    /// Asserts that the latest run found no violation, and completed its scenario.
    pub(crate) fn assert_survived(&self, output: &Output) {
        self.assert_passed(output, "scenario");
    }
}

/// Asserts that `text` contains each of `parts`.
#[track_caller]
pub(crate) fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing from: {text}");
    }
}

/// Asserts the exit code of a command, and that its stderr contains each of `parts`.
#[track_caller]
pub(crate) fn assert_error(output: &Output, code: i32, parts: &[&str]) {
    assert_exit(output, code);
    assert_contains(&stderr(output), parts);
}

/// Asserts that each of the `axes` of `verdict` is valid.
#[track_caller]
pub(crate) fn assert_valid(verdict: &Value, axes: &[&str]) {
    for axis in axes {
        assert_axis(verdict, axis, "valid");
    }
}

/// Asserts the `validity` of one `axis` of `verdict`. A failure quotes only the findings that are
/// not valid, because a whole verdict is longer than what a CI service shows of a log.
#[track_caller]
fn assert_axis(verdict: &Value, axis: &str, validity: &str) {
    let doubts = findings(verdict).filter(|finding| finding["validity"] != "valid");
    let doubts = String::from_iter(doubts.map(|finding| format!("\n{finding}")));
    let (actual, summary) = (&verdict[axis]["validity"], &verdict[axis]["summary"]);
    assert_eq!(actual, validity, "{axis}: {summary}{doubts}");
}

/// Asserts the exit code of a command.
#[track_caller]
pub(crate) fn assert_exit(output: &Output, code: i32) {
    assert_eq!(output.status.code(), Some(code), "{}", transcript(output));
}
