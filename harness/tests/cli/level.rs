//! `ordeal check --level`: the isolation levels that transaction histories satisfy.

use crate::check::{Files, anomaly_kinds};
use serde_json::Value;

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

#[test]
fn long_fork_satisfies_only_read_committed() {
    let files = Files::new();
    let path = files.put("long-fork.edn", LONG_FORK);
    assert_eq!(anomaly_kinds(&files.json(&[path], 1)[0]), ["G-nonadjacent"]);
    for (level, code) in [("snapshot-isolation", 1), ("read-committed", 0)] {
        let all = files.json(&["--level", level, path], code);
        assert_eq!(strongest_level(&all[0]), "read-committed");
        files.check(&["--level", level, path], code);
    }
    insta::assert_snapshot!(files.transcript());
}

#[test]
fn lost_update_of_the_initial_value_is_detected() {
    let files = Files::new();
    let path = files.put("lost-update.edn", LOST_UPDATE);
    assert!(anomaly_kinds(&files.json(&[path], 1)[0]).contains(&"lost-update"));
    files.json(&["--level", "read-committed", path], 0);
    files.check(&["--level", "snapshot", path], 1);
    insta::assert_snapshot!(files.transcript());
}

#[test]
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

#[test]
fn write_skew_satisfies_snapshot_isolation() {
    let files = Files::new();
    let path = files.put("write-skew.edn", WRITE_SKEW);
    for (level, code) in [
        ("serializable", 1),
        ("repeatable-read", 1),
        ("snapshot-isolation", 0),
    ] {
        let all = files.json(&["--level", level, path], code);
        assert_eq!(strongest_level(&all[0]), "snapshot-isolation");
    }
    files.check(&[path], 1);
    insta::assert_snapshot!(files.transcript());
}

#[test]
fn unsupported_level_is_rejected_with_alternatives() {
    let files = Files::new();
    let path = files.put("write-skew.edn", WRITE_SKEW);
    files.check(&["--level", "linearizable", path], 64);
    insta::assert_snapshot!(files.transcript());
}
