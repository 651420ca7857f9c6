//! Levels and loss windows, in `ordeal check` and in runs.

use crate::check::{Files, anomaly_kinds};
use crate::script::{assert_exit, assert_valid};
use crate::simulation::{Behavior, LOCAL_READS, NO_FSYNC};
use crate::{Finish, Results, finding, ordeal, transcript, words};
use serde_json::Value;
use std::process::Output;

tests! {
    long_fork_satisfies_only_causal_consistency,
    lost_update_of_the_initial_value_is_detected,
    inferred_initial_values_are_reported_as_an_assumption,
    write_skew_satisfies_snapshot_isolation,
    unsupported_level_is_rejected_with_alternatives,
    lagging_replicas_pass_at_the_declared_level_and_fail_at_a_stronger_one,
    run_stops_at_a_violation_of_a_session_level,
    only_losses_older_than_the_window_are_violations,
}

/// Two read-only transactions observe two writes in different orders.
const LONG_FORK: &str = "\
{:process 1, :type :invoke, :f :txn, :value [[:append :a 7]]}
{:process 2, :type :invoke, :f :txn, :value [[:append :b 8]]}
{:process 3, :type :invoke, :f :txn, :value [[:r :a nil] [:r :b nil]]}
{:process 4, :type :invoke, :f :txn, :value [[:r :a nil] [:r :b nil]]}
{:process 1, :type :ok, :f :txn, :value [[:append :a 7]]}
{:process 2, :type :ok, :f :txn, :value [[:append :b 8]]}
{:process 3, :type :ok, :f :txn, :value [[:r :a [7]] [:r :b []]]}
{:process 4, :type :ok, :f :txn, :value [[:r :a []] [:r :b [8]]]}
";

/// Two transactions both read the initial value 5 and overwrite it.
const LOST_UPDATE: &str = "\
{:process 1, :type :invoke, :f :txn, :value [[:r :a nil] [:w :a 6]]}
{:process 1, :type :ok, :f :txn, :value [[:r :a 5] [:w :a 6]]}
{:process 2, :type :invoke, :f :txn, :value [[:r :a nil] [:w :a 7]]}
{:process 2, :type :ok, :f :txn, :value [[:r :a 5] [:w :a 7]]}
";

/// Each transaction reads the key that the other writes.
const WRITE_SKEW: &str = "\
{:process 1, :type :invoke, :f :txn, :value [[:r :a nil] [:w :b 1]]}
{:process 2, :type :invoke, :f :txn, :value [[:r :b nil] [:w :a 2]]}
{:process 1, :type :ok, :f :txn, :value [[:r :a nil] [:w :b 1]]}
{:process 2, :type :ok, :f :txn, :value [[:r :b nil] [:w :a 2]]}
";

/// Returns the strongest level that the `--json` result of one file satisfies.
fn strongest_level(file: &Value) -> &Value {
    &file["findings"][0]["statistics"]["strongest_level"]
}

fn long_fork_satisfies_only_causal_consistency() {
    let files = Files::new();
    let path = files.put("long-fork.edn", LONG_FORK);
    assert_eq!(anomaly_kinds(&files.json(&[path], 1)[0]), ["G-nonadjacent"]);
    for (level, code) in [("snapshot-isolation", 1), ("causal", 0)] {
        let all = files.json(&["--level", level, path], code);
        assert_eq!(strongest_level(&all[0]), "strong-session-causal");
        files.check(&["--level", level, path], code);
    }
    insta::assert_snapshot!(files.transcript());
}

fn lost_update_of_the_initial_value_is_detected() {
    let files = Files::new();
    let path = files.put("lost-update.edn", LOST_UPDATE);
    assert!(anomaly_kinds(&files.json(&[path], 1)[0]).contains(&"lost-update"));
    files.json(&["--level", "read-committed", path], 0);
    files.check(&["--level", "snapshot", path], 1);
    insta::assert_snapshot!(files.transcript());
}

fn inferred_initial_values_are_reported_as_an_assumption() {
    let files = Files::new();
    let text = LOST_UPDATE.replace("[[:r :a 5] [:w :a 7]]", "[[:r :a 6] [:w :a 7]]");
    let path = files.put("history.edn", text);
    for level in ["strict-serializable", "serializable", "read-committed"] {
        files.check(&["--level", level, path], 0);
        files.json(&["--level", level, "--initial", "5", path], 0);
        let all = files.json(&["--level", level, "--initial", "nil", path], 1);
        assert_eq!(anomaly_kinds(&all[0]), ["garbage-read"]);
    }
    files.check(&["--initial", "nil", path], 1);
    insta::assert_snapshot!(files.transcript());
}

fn write_skew_satisfies_snapshot_isolation() {
    let files = Files::new();
    let path = files.put("write-skew.edn", WRITE_SKEW);
    for (level, code) in [
        ("serializable", 1),
        ("repeatable-read", 1),
        ("snapshot-isolation", 0),
    ] {
        let all = files.json(&["--level", level, path], code);
        assert_eq!(strongest_level(&all[0]), "strong-snapshot-isolation");
    }
    files.check(&[path], 1);
    insta::assert_snapshot!(files.transcript());
}

fn unsupported_level_is_rejected_with_alternatives() {
    let files = Files::new();
    let path = files.put("write-skew.edn", WRITE_SKEW);
    files.check(&["--level", "linearizable", path], 64);
    insta::assert_snapshot!(files.transcript());
}

/// Checks the latest run again with `flags`, and returns its verdict.
fn recheck(results: &Results, flags: &[&str]) -> Value {
    let mut command = ordeal(&["check", "--json"]);
    let output = command.args(flags).arg(results.latest("")).finish();
    let files = serde_json::from_slice::<Value>(&output.stdout);
    let files = files.unwrap_or_else(|_| panic!("{}", transcript(&output)));
    files[0]["verdict"].clone()
}

/// Simulates two nodes that read from their own state, without faults.
fn run_with_local_reads(results: &Results, flags: &[&str]) -> Output {
    let calm = words("--nodes 2 --nemesis none --concurrency 4 --stop-on-violation");
    results.simulate_with(Behavior::with(LOCAL_READS), &[flags, &calm].concat())
}

fn lagging_replicas_pass_at_the_declared_level_and_fail_at_a_stronger_one() {
    let results = Results::new();
    // A compare-and-set would observe the primary's newer state.
    let declared = "unsupported = ['cas']\n[guarantees]\nregister = 'monotonic-reads'\n";
    let target = results.described(declared);
    let output = run_with_local_reads(&results, &["--target", &target, "--time", "3s"]);
    let (verdict, printed) = (results.verdict(), transcript(&output));
    assert_valid(&verdict, &["consistency", "durability", "progress"]);
    assert_eq!(verdict["guarantees"]["register"], "monotonic-reads");
    assert_eq!(verdict["convergence"]["differing_reads"], 0, "{printed}");
    assert!(verdict["interrupted"].is_null(), "{printed}");
    assert!(printed.contains("strongest level that holds"), "{printed}");
    for (level, validity) in [("eventual", "valid"), ("linearizable", "invalid")] {
        let checked = recheck(&results, &["--level", level]);
        assert_eq!(checked["consistency"]["validity"], validity, "{level}");
        assert_eq!(checked["progress"], verdict["progress"]);
    }

    // `--verbose` adds the checks that passed, which only a run has.
    let check = |flags: &[&str], file| ordeal(flags).arg(results.latest(file)).finish();
    let brief = check(&["check"], "");
    let verbose = check(&["check", "--verbose"], "");
    assert!(
        brief.stdout.len() < verbose.stdout.len(),
        "{}",
        transcript(&verbose)
    );
    assert_exit(&check(&["check", "--verbose"], "history.jsonl"), 64);
}

fn run_stops_at_a_violation_of_a_session_level() {
    let results = Results::new();
    let target = results.described("");
    let level = "--level=read-your-writes";
    let output = run_with_local_reads(&results, &["--target", &target, "--time=60s", level]);
    let (verdict, printed) = (results.verdict(), transcript(&output));
    assert_exit(&output, 1);
    assert!(verdict["interrupted"].is_string(), "{printed}");
    assert_eq!(verdict["durability"]["validity"], "valid", "{printed}");
}

fn only_losses_older_than_the_window_are_violations() {
    let results = Results::new();
    // The node never syncs, so the power loss takes every write since the warm-up.
    let table = "\n[guarantees]\nloss_window = '1m'\nloss_faults = ['power-loss']\n";
    let target = results.described(table);
    // Fixed lifetimes retire keys before the fault. A key that stays in use is overwritten after
    // it, which hides its loss from the final reads.
    let text = "nodes = 1\ntime = '4s'\nconcurrency = 3\nrate = 120\nkey_lifetimes = 'fixed'\n\
                fault = [{ id = 1, at_ms = 2000, for_ms = 100, fault = 'power-loss n1' }]";
    let flags = [&results.plan(text), "--target", &target];
    let output = results.simulate_with(Behavior::with(NO_FSYNC), &flags);
    let (verdict, printed) = (results.verdict(), transcript(&output));
    assert_ne!(output.status.code(), Some(1), "{printed}");
    let permitted = finding(&verdict, "loss_window")["details"]["lost"].as_u64();
    assert!(permitted > Some(0), "{printed}");
    for window in ["0s", "500ms"] {
        let checked = recheck(&results, &["--loss-window", window]);
        assert_eq!(checked["durability"]["validity"], "invalid", "{window}");
    }
}
