//! The client protocol version that a target gets, as seen by a client that records its requests.

use crate::own_target::StarterTarget;
use crate::{Finish, Results, ordeal, stderr};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

tests! {
    old_keys_get_protocol_1_everywhere: Cluster(16),
    new_keys_get_protocol_2_everywhere: Cluster(18),
}

/// A client that appends each request to the file in its argument. It ignores the node, and every
/// read returns a value that was never written, so each run has a violation to replay and shrink.
/// It reports the leader in the field that belongs to the request's protocol version.
const CLIENT: &str = r#"import json, sys

log = open(sys.argv[1], "a", buffering=1)
results = {"read": -1, "cas": False, "look": {"leads": True}, "status": {"is_leader": True}}
print("ready", flush=True)
for line in sys.stdin:
    log.write(line)
    request = json.loads(line)
    print(json.dumps({"id": request["id"], "ok": results.get(request["f"])}), flush=True)
"#;

const OLD_KEYS: &str = "tells_leader = true\nsets_up = true\nat_once = 4";
const NEW_KEYS: &str = "reports_leader = true\nhas_setup = true\nmax_concurrent_requests = 4";
const PLAN: &str = "nodes = 1\nnemesis = 'none'\ntime = '1s'\nwarm_up = '0s'\nconcurrency = 1\n";

/// The names that differ between the versions: the status request and the timeout field.
type Names = (&'static str, &'static str);
const VERSION_1: Names = ("look", "within_ms");
const VERSION_2: Names = ("status", "timeout_ms");

/// A target with the recording client.
struct Recorder {
    target: StarterTarget,
    results: Results,
}

impl Recorder {
    /// Creates a target whose `[client]` table has the extra `keys`.
    fn new(keys: &str) -> Self {
        let (target, results) = (StarterTarget::new(), Results::new());
        let recorder = Recorder { target, results };
        let description = format!(
            "name = 'kv'\nworkloads = ['register']\nport = 8080\ncommand = ['sleep', '600']\n\
             [client]\ncommand = ['python3', '{{dir}}/client.py', '{}']\n{keys}\n",
            recorder.log().display()
        );
        fs::write(recorder.target.path().join("target.toml"), description).unwrap();
        fs::write(recorder.target.path().join("client.py"), CLIENT).unwrap();
        recorder
    }

    fn log(&self) -> PathBuf {
        self.results.path().join("requests.jsonl")
    }

    /// Runs `ordeal`, and asserts its exit code and that the client received only `names`.
    fn expect(&self, args: &[&str], code: i32, (status, timeout): Names) {
        fs::write(self.log(), "").unwrap();
        let mut command = ordeal(args);
        let output = command
            .arg("--results")
            .arg(self.results.path())
            .exits(code);
        let message = format!("{args:?}: {}", stderr(&output));
        let mut control = BTreeSet::new();
        for line in fs::read_to_string(self.log()).unwrap().lines() {
            let request: Value = serde_json::from_str(line).unwrap();
            let (id, f, ms) = (&request["id"], &request["f"], &request[timeout]);
            let arguments = match request.get("key") {
                Some(key) => format!("\"key\":{key},\"value\":{},", request["value"]),
                None => {
                    control.insert(f.as_str().unwrap().to_owned());
                    String::new()
                }
            };
            let process = if timeout == "timeout_ms" && !arguments.is_empty() {
                format!(",\"process\":{}", request["process"].as_u64().unwrap())
            } else {
                String::new()
            };
            let expected =
                format!("{{\"id\":{id},\"f\":{f},{arguments}\"{timeout}\":{ms}{process}}}");
            assert_eq!(line, expected, "{message}");
        }
        let expected = ["setup", status].map(str::to_owned);
        assert_eq!(control, expected.into(), "{message}");
    }

    /// Runs the target once, and returns the run directory.
    fn run(&self, names: Names) -> String {
        let (plan, target) = (self.results.plan(PLAN), self.target.path());
        let target = target.to_str().unwrap();
        self.expect(&["run", &plan, "--seed=1", "--target", target], 1, names);
        let run = self.results.latest("").canonicalize().unwrap();
        run.display().to_string()
    }
}

/// Asserts that a target with `keys` gets `names` from every command that runs a plan.
fn assert_protocol_persists(keys: &str, names: Names) {
    let recorder = Recorder::new(keys);
    let run = recorder.run(names);
    let target = recorder.target.path();
    let campaign =
        format!("seeds = 1\n[run]\ntarget = {target:?}\nlong_timeout_clients = 1\n{PLAN}");
    let campaign = recorder.results.write("nightly.toml", &campaign);
    recorder.expect(&["campaign", &campaign], 1, names);
    // From here on, only the stored plan can determine the version.
    fs::remove_dir_all(target).unwrap();
    recorder.expect(&["run", &run], 1, names);
    recorder.expect(&["replay", &run, "--times", "1"], 1, names);
    recorder.expect(&["shrink", &run, "--times", "1"], 0, names);
    let shrunk = fs::read_dir(recorder.results.path().join("shrinks")).unwrap();
    let shrunk = shrunk.last().unwrap().unwrap().path().join("plan.toml");
    recorder.expect(&["run", shrunk.to_str().unwrap()], 1, names);
}

fn old_keys_get_protocol_1_everywhere() {
    assert_protocol_persists(OLD_KEYS, VERSION_1);
    // An explicit version overrides the names of the keys.
    Recorder::new(&format!("{OLD_KEYS}\nprotocol = 2")).run(VERSION_2);
}

fn new_keys_get_protocol_2_everywhere() {
    assert_protocol_persists(NEW_KEYS, VERSION_2);
    Recorder::new(&format!("{NEW_KEYS}\nprotocol = 1")).run(VERSION_1);
}
