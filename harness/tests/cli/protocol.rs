//! The client protocol version that a target gets, as seen by a client that records its requests.

use crate::{Finish, Results, prerequisite, read, stderr};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;

tests! {
    old_keys_get_protocol_1_everywhere: Cluster(14) => assert_persists(OLD_KEYS, VERSION_1),
    new_keys_get_protocol_2_everywhere: Cluster(15) => assert_persists(NEW_KEYS, VERSION_2),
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

/// Runs the command `line`, and asserts its exit code and that the client received only `names`.
fn assert_requests(results: &Results, line: &str, code: i32, (status, timeout): Names) {
    let log = results.write("requests.jsonl", "");
    let mut command = results.ordeal(line);
    let output = command.arg("--results").arg(results.path()).exits(code);
    let message = format!("{line}: {}", stderr(&output));
    let mut control = BTreeSet::new();
    for line in read(log).lines() {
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
        let expected = format!("{{\"id\":{id},\"f\":{f},{arguments}\"{timeout}\":{ms}{process}}}");
        assert_eq!(line, expected, "{message}");
    }
    let expected = ["setup", status].map(str::to_owned);
    assert_eq!(control, expected.into(), "{message}");
}

/// Asserts that a target whose `[client]` table has `keys` gets `names` from every command that
/// runs a plan.
fn assert_persists(keys: &str, names: Names) {
    prerequisite::python();
    let results = Results::new();
    let (target, log) = (results.at("kv"), results.at("requests.jsonl"));
    let description = format!(
        "name = 'kv'\nworkloads = ['register']\nport = 8080\ncommand = ['sleep', '600']\n\
         [client]\ncommand = ['python3', '{{dir}}/client.py', {log:?}]\n{keys}\n"
    );
    results.write("kv/target.toml", description);
    results.write("kv/client.py", CLIENT);
    let expect = |line: &str, code| assert_requests(&results, line, code, names);
    results.plan(PLAN);
    expect("run plan.toml --seed=1 --target ./kv", 1);
    let run = results.latest("").canonicalize().unwrap();
    let name = run.file_name().unwrap().to_str().unwrap();
    let campaign =
        format!("seeds = 1\n[run]\ntarget = {target:?}\nlong_timeout_clients = 1\n{PLAN}");
    results.write("nightly.toml", campaign);
    expect("campaign nightly.toml", 1);
    // From here on, only the stored plan can determine the version.
    fs::remove_dir_all(target).unwrap();
    expect(&format!("run runs/{name}"), 1);
    expect(&format!("replay runs/{name} --times 1"), 1);
    expect(&format!("shrink runs/{name} --times 1"), 0);
    expect(&format!("run shrinks/{name}/plan.toml"), 1);
}
