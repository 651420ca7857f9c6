//! Client programs in real runs: protocol violations in mid-run, and compiled clients.

use crate::leaks::processes_of;
use crate::own_target::StarterTarget;
use crate::script::{DEADLINE, assert_contains, assert_error, assert_exit, timed};
use crate::{Finish, Results, copy_files, edit, ordeal, prerequisite, stderr, stdout, words};
use std::fs;
use std::process::Command;
use std::time::Instant;

tests! {
    protocol_violation_ends_the_run_without_a_verdict: Cluster(27),
    reply_to_another_request_leaves_the_run_undecided: Cluster(5),
    run_directory_with_compiled_client_is_self_contained: Cluster(19),
}

/// Python statements that break the protocol at the 15th request, each with the values that the
/// error must quote. The snapshot in `target/system/pool.rs` covers the wording.
const VIOLATIONS: [(&str, &[&str]); 7] = [
    ("time.sleep(600)", &["{\"id\":", "10s"]),
    ("sys.exit('out of luck')", &["{\"id\":", "out of luck"]),
    ("os.kill(os.getpid(), 9)", &["{\"id\":", "SIGKILL"]),
    ("print('oh dear', flush=True)", &["oh dear"]),
    (
        "print('{\"id\": 987654, \"ok\": null}', flush=True)",
        &["987654"],
    ),
    (
        "print('{\"ok\": ', end='', flush=True); sys.stdout.close(); os.close(1); time.sleep(600)",
        &["{\"id\":", "stdout"],
    ),
    // Parent and child both respond, and the child is in its own session.
    ("os.fork() or os.setsid()", &["\\\"id\\\""]),
];

fn protocol_violation_ends_the_run_without_a_verdict() {
    for (violation, values) in VIOLATIONS {
        assert_run_aborts(violation, values);
    }
}

fn assert_run_aborts(violation: &str, values: &[&str]) {
    let starter = StarterTarget::with_plain_client();
    let (results, directory) = (&starter.0, starter.path());
    let violating = format!(
        "import os, time\nfor count, line in enumerate(sys.stdin, 1):\n    \
         if count == 15:\n        {violation}\n"
    );
    starter.change("client.py", "for line in sys.stdin:\n", &violating);
    let flags = "--nodes 1 --nemesis none --time 5m --concurrency 1 --long-timeout-clients 0 \
                 --readers 0";
    let mut run = results.command(&words(flags));
    let start = Instant::now();
    let output = run.arg("--target").arg(directory).finish();
    let message = stderr(&output);
    assert_eq!(output.status.code(), Some(70), "{violation}: {message}");
    assert_contains(&message, values);
    // The error also names the node and the log.
    assert_contains(&message, &["10.77.0.", "clients.log"]);
    assert!(start.elapsed() < DEADLINE, "no early stop: {message}");
    assert!(!results.latest("verdict.json").exists(), "{violation}");
    let leftover = processes_of(results.path());
    assert!(leftover.is_empty(), "{violation} left {leftover:?}");
}

fn reply_to_another_request_leaves_the_run_undecided() {
    prerequisite::python();
    let results = Results::new();
    let target = results.at("target");
    copy_files("tests/leaving", &target);
    edit(&target.join("target.toml"), "unsupported = [\"cas\"]", "");
    // The server implements `cas`, but answers the second one with the result of a read.
    let cas = r#"case {"f": "cas", "key": key, "value": [old, new]}:
                is_match = values.get(key) == old
                values.update({key: new} if is_match else {})
                values["count"] = values.get("count", 0) + 1
                result = 17 if values["count"] == 2 else is_match
                client.sendall(json.dumps(result).encode() + b"\n")
            case {**request}:"#;
    edit(&target.join("server.py"), "case {**request}:", cas);

    let steps = "['inject pause n2', 'heal all', 'wait ok 100']";
    let plan = results.plan(&format!(
        "nodes = 3\nconcurrency = 1\nlong_timeout_clients = 0\nreaders = 0\n\
         [[episode]]\ntheme = 'quiet'\nround = [{{ steps = {steps} }}]"
    ));
    let output = results.run(&[&plan, "--target", target.to_str().unwrap()]);

    assert_exit(&output, 2);
    assert_eq!(results.finding("unfit_results")["details"]["count"], 1);
    assert_contains(&stdout(&output), &["17"]);
}

/// Returns a plan that makes the starter return a stale read. A short cut is not enough: the other
/// nodes may still be starting, and their workers block in forwarded writes. So the cut lasts until
/// a reader, which never blocks, has seen a stale value.
fn stale_read() -> String {
    let settings = "nodes = 3\nnemesis = 'isolate-leader'\nseed = 1\nrate = 100\nreaders = 3\n\
                    warm_up = '0s'\ntime = '120s'\nstop_on_violation = true";
    timed(settings, &[(0, 119_000, "isolate leader")])
}

fn run_directory_with_compiled_client_is_self_contained() {
    prerequisite::python();
    let results = Results::new();
    let directory = results.at("kv");
    let mut new = ordeal(&["target", "new", "--client", "rust"]);
    new.arg(&directory).exits(0);
    let target = directory.display().to_string();
    let unbuilt = results.run(&["--target", &target]);
    assert_error(&unbuilt, 64, &["kv/client", "rustc -O client.rs"]);
    let mut compiler = Command::new(prerequisite::program("rustc"));
    compiler.arg("client.rs").current_dir(&directory).exits(0);

    let written = results.write("stale-read.toml", stale_read());
    let first = results.run(&[&written, "--target", &target]);
    assert_exit(&first, 1);
    let plan = results.read("plan.toml");
    assert!(plan.contains("client = \"target/client\""), "{plan}");
    // The faults target the leader, which this client does not report, so n1 substitutes for it.
    let report = results.read("report.html");
    let (_, row) = report.split_once("<th>leader</th><td>").unwrap();
    assert!(row.split_once("</td>").unwrap().0.contains("n1"), "{row}");

    // Simulate another machine, which has only the run directory.
    let elsewhere = results.at("elsewhere");
    fs::rename(results.latest("").canonicalize().unwrap(), &elsewhere).unwrap();
    fs::remove_dir_all(&directory).unwrap();
    let copied = elsewhere.display().to_string();
    let dry = results.run(&[&copied, "--dry-run"]);
    let program = format!("client = \"{copied}/target/client\"");
    assert!(stdout(&dry).contains(&program), "{}", stdout(&dry));
    let mut replay = ordeal(&["replay", &copied, "--times", "1", "--results"]);
    let replayed = replay.arg(results.path()).finish();
    // The timing decides whether the server's bug is classified as the same kind of anomaly.
    if !stdout(&replayed).contains("another finding: ") {
        assert_exit(&replayed, 1);
    }
    let alone = results.at("plan.toml");
    fs::copy(elsewhere.join("plan.toml"), &alone).unwrap();
    let alone = results.run(&[alone.to_str().unwrap()]);
    assert_error(&alone, 64, &["target/client"]);
}
