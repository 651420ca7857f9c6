//! `ordeal check` on valid, invalid and malformed history files.

use crate::script::{assert_contains, assert_error, assert_exit};
use crate::{Array, Finish, Results, ordeal, read, stderr, stdout};
use serde_json::{Value, json};
use std::cell::RefCell;
use std::fs;
use std::process::{Command, Output, Stdio};

tests! {
    valid_file_exits_0_and_lists_inferred_options,
    violation_exits_1_and_is_explained,
    exhausted_budget_exits_2,
    most_severe_file_determines_the_exit_code,
    run_history_gets_the_checks_of_its_workload,
    placeholder_is_reported_as_the_original_value,
    unreadable_plan_is_reported_in_a_note,
    long_set_history_is_recognized_without_early_reads,
    piped_history_is_read_completely,
    keys_are_independent_objects_in_every_model,
    empty_or_inconsistent_histories_are_never_valid,
    truncated_last_line_is_ignored_and_reported,
    stdout_errors_fail_except_for_closed_pipes,
    malformed_files_are_rejected_with_their_location,
    invalid_options_are_rejected_with_accepted_values,
    empty_file_is_undecided_and_workload_rejects_other_formats,
}

pub(crate) const GOOD: &str = "\
{:process 1, :type :invoke, :f :write, :value 1}
{:process 1, :type :ok, :f :write, :value 1}
{:process 2, :type :invoke, :f :read, :value nil}
{:process 2, :type :ok, :f :read, :value 1}
";

pub(crate) const BAD: &str = "\
{:process 1, :type :invoke, :f :write, :value 1}
{:process 1, :type :ok, :f :write, :value 1}
{:process 1, :type :invoke, :f :write, :value 2}
{:process 1, :type :ok, :f :write, :value 2}
{:process 2, :type :invoke, :f :read, :value nil}
{:process 2, :type :ok, :f :read, :value 1}
";

/// A temporary directory of history files, in which commands are run.
pub(crate) struct Files {
    pub(crate) dir: Results,
    transcript: RefCell<String>,
}

impl Files {
    pub(crate) fn new() -> Self {
        Files {
            dir: Results::new(),
            transcript: RefCell::default(),
        }
    }

    /// Writes the file `name` and returns its name.
    pub(crate) fn put<'a>(&self, name: &'a str, text: impl AsRef<[u8]>) -> &'a str {
        self.dir.write(name, text);
        name
    }

    pub(crate) fn command(&self, args: &[&str]) -> Command {
        self.dir.enter(ordeal(args))
    }

    /// Runs ordeal with `args`, asserts its exit code, and adds its output to the transcript.
    pub(crate) fn run(&self, args: &[&str], code: i32) -> Output {
        let output = self.command(args).exits(code);
        let text = stdout(&output) + &stderr(&output);
        *self.transcript.borrow_mut() += &format!("$ ordeal {}\n{text}\n", args.join(" "));
        output
    }

    /// Runs `ordeal check` like [`run`](Self::run).
    pub(crate) fn check(&self, args: &[&str], code: i32) -> Output {
        self.run(&[&["check"], args].concat(), code)
    }

    /// Runs `ordeal check --json`, asserts its exit code, and returns one result per file.
    pub(crate) fn json(&self, args: &[&str], code: i32) -> Value {
        let output = self.command(&["check", "--json"]).args(args).exits(code);
        serde_json::from_slice(&output.stdout).unwrap()
    }

    /// Returns the commands that were run so far, with their output.
    pub(crate) fn transcript(&self) -> String {
        self.transcript.take()
    }
}

/// Returns the kinds of all anomalies in the `--json` result of one file.
pub(crate) fn anomaly_kinds(file: &Value) -> Vec<&str> {
    let findings = file["findings"].items().iter();
    let anomalies = findings.flat_map(|finding| finding["anomalies"].items());
    anomalies
        .map(|anomaly| anomaly["kind"].as_str().unwrap())
        .collect()
}

/// Returns one line of a run's history. Without a `phase`, the event is in the main phase.
fn line(index: u64, id: u64, kind: &str, f: &str, value: &Value, phase: Option<&str>) -> String {
    let mut event = json!({
        "index": index, "process": id, "type": kind, "f": f, "value": value,
        "time": index * 1_000_000, "node": "n1",
    });
    if f != "add" && f != "read-set" {
        event["key"] = json!(1);
    }
    if let Some(phase) = phase {
        event["phase"] = json!(phase);
    }
    format!("{event}\n")
}

/// Returns a run's history with two acknowledged writes and a final read that returns `seen`.
pub(crate) fn run_of_registers(seen: i64) -> String {
    two_writes_and_a_read("write", "read", &json!(seen))
}

/// Returns a run's history with two acknowledged adds and a final read that returns `seen`.
pub(crate) fn run_of_a_set(seen: &Value) -> String {
    two_writes_and_a_read("add", "read-set", seen)
}

fn two_writes_and_a_read(write: &str, read: &str, seen: &Value) -> String {
    let nil = Value::Null;
    [
        line(0, 1, "invoke", write, &json!(1001), Some("warm-up")),
        line(1, 1, "ok", write, &nil, Some("warm-up")),
        line(2, 1, "invoke", write, &json!(2001), None),
        line(3, 1, "ok", write, &nil, None),
        line(4, 2, "invoke", read, &nil, Some("final")),
        line(5, 2, "ok", read, seen, Some("final")),
    ]
    .concat()
}

fn valid_file_exits_0_and_lists_inferred_options() {
    let files = Files::new();
    let good = files.put("good.edn", GOOD);
    let file = &files.json(&[good], 0)[0];
    assert_eq!([&file["judged_as"], &file["format"]], ["register", "edn"]);
    assert_eq!(file["guessed"], json!(["format", "model"]));
    assert_eq!(file["events"], 4);
    let explicit = ["--model", "register", "--format", "edn", good];
    assert_eq!(files.json(&explicit, 0)[0]["guessed"], json!([]));
    files.check(&[good], 0);
    files.check(&explicit, 0);
    insta::assert_snapshot!(files.transcript());
}

fn violation_exits_1_and_is_explained() {
    let files = Files::new();
    let mut queue = String::new();
    for (f, value) in [("enqueue", 1), ("enqueue", 2), ("dequeue", 2)] {
        queue += &format!("{{:process 1, :type :invoke, :f :{f}, :value {value}}}\n");
        queue += &format!("{{:process 1, :type :ok, :f :{f}, :value {value}}}\n");
    }
    let (bad, queue) = (files.put("bad.edn", BAD), files.put("queue.edn", queue));
    assert_eq!(files.json(&[queue], 1)[0]["judged_as"], "queue");
    files.check(&[bad], 1);
    files.check(&["--explain", bad], 1);
    files.check(&["--explain", queue], 1);
    files.json(&["--dot", "cycle.dot", queue], 1);
    let dot = read(files.dir.at("cycle.dot"));
    assert!(dot.starts_with("digraph"), "{dot}");
    assert_contains(&dot, &["real time"]);
    insta::assert_snapshot!(files.transcript());
}

fn exhausted_budget_exits_2() {
    let files = Files::new();
    let hard = files.put("hard.edn", hard());
    let all = files.json(&["--budget", "1", hard], 2);
    assert_eq!(anomaly_kinds(&all[0]), ["undecided"]);
    files.json(&[hard], 0);
    files.check(&["--budget", "1", hard], 2);
    insta::assert_snapshot!(files.transcript());
}

/// Returns a linearizable history that needs a search: concurrent writes of a few repeated values.
fn hard() -> String {
    let mut text = String::new();
    for process in 0..12 {
        let value = process % 3;
        text += &format!("{{:process {process}, :type :invoke, :f :write, :value {value}}}\n");
    }
    for (at, value) in [2, 0, 1, 2, 1, 0].iter().enumerate() {
        let process = 20 + at;
        text += &format!("{{:process {process}, :type :invoke, :f :read, :value nil}}\n");
        text += &format!("{{:process {process}, :type :ok, :f :read, :value {value}}}\n");
    }
    for process in 0..12 {
        let value = process % 3;
        text += &format!("{{:process {process}, :type :ok, :f :write, :value {value}}}\n");
    }
    text
}

fn most_severe_file_determines_the_exit_code() {
    let files = Files::new();
    let (good, bad) = (files.put("good.edn", GOOD), files.put("bad.edn", BAD));
    let malformed = files.put("malformed.edn", "{:process 1");
    files.json(&[good, malformed], 64);
    files.json(&[good, good], 0);
    let all = files.json(&[good, bad, "missing.edn"], 1);
    assert_eq!([0, 1].map(|at| &all[at]["validity"]), ["valid", "invalid"]);
    assert_eq!(anomaly_kinds(&all[1]), ["nonlinearizable"]);
    assert!(all[1]["explanation"].is_string());
    assert!(all[2]["error"].as_str().unwrap().contains("missing.edn"));
    files.check(&[good, malformed, bad], 1);
    insta::assert_snapshot!(files.transcript());
}

fn run_history_gets_the_checks_of_its_workload() {
    let files = Files::new();
    let good = files.put("good/history.jsonl", run_of_registers(2001));
    let lost = files.put("lost/history.jsonl", run_of_registers(1001));
    let kept = files.put("kept.jsonl", run_of_a_set(&json!([1001, 2001])));
    let short = files.put("short.jsonl", run_of_a_set(&json!([1001])));
    let all = files.json(&[good, "lost", kept, short], 1);
    let workloads = [0, 1, 2, 3].map(|at| &all[at]["findings"][0]["workload"]);
    assert_eq!(workloads, ["register", "register", "set", "set"]);
    assert_eq!(all[1]["path"], lost);
    assert_eq!(anomaly_kinds(&all[1]), ["nonlinearizable", "lost_write"]);
    let stale_read = &all[1]["findings"][0]["anomalies"][0];
    assert_eq!(stale_read["operations"][0]["result"], 1001);
    assert_eq!(stale_read["nodes"], json!(["n1"]));
    assert!(anomaly_kinds(&all[3]).contains(&"lost_write"));
    files.check(&[good], 0);
    files.check(&[lost], 1);
    files.check(&["--explain", lost], 1);
    files.check(&[kept], 0);
    files.check(&[short], 1);
    files.check(&["--explain", short], 1);
    files.check(&["--workload", "set", good], 64);
    insta::assert_snapshot!(files.transcript());
}

fn placeholder_is_reported_as_the_original_value() {
    let files = Files::new();
    let mut events: Vec<Value> = run_of_registers(-715_355_146_183)
        .lines()
        .map(|line| line.parse().unwrap())
        .collect();
    events[5]["error"] = json!({
        "code": "FOREIGN_VALUE",
        "message": "\"ERR loading\" stands as -715355146183"
    });
    let lines: Vec<String> = events.iter().map(|event| format!("{event}\n")).collect();
    let file = &files.json(&[files.put("history.jsonl", lines.concat())], 1)[0];
    let read = &file["findings"][0]["anomalies"][0]["operations"][0];
    assert_eq!(read["result"], "ERR loading");
}

fn unreadable_plan_is_reported_in_a_note() {
    let files = Files::new();
    let history = files.put("run/history.jsonl", run_of_registers(2001));
    assert_eq!(files.json(&[history], 0)[0].get("notes"), None);
    files.put("run/plan.toml", "nodes = ");
    let file = &files.json(&[history], 0)[0];
    assert_eq!(file["guessed"], json!(["workload"]));
    assert!(file["notes"][0].as_str().unwrap().contains("plan.toml"));
}

fn long_set_history_is_recognized_without_early_reads() {
    let files = Files::new();
    let (mut text, none) = (String::new(), json!(null));
    for at in 0..6_000 {
        text += &line(2 * at, 1, "invoke", "add", &json!(at), Some("warm-up"));
        text += &line(2 * at + 1, 1, "ok", "add", &json!(at), Some("warm-up"));
    }
    text += &line(12_000, 2, "invoke", "read-set", &none, Some("final"));
    let all: Vec<u64> = (1..6_000).collect();
    text += &line(12_001, 2, "ok", "read-set", &json!(all), Some("final"));
    let path = files.put("history.jsonl", &text);
    let durability = &files.json(&[path], 1)[0]["findings"][1];
    assert_eq!(durability["workload"], "set");
    let counts = &durability["counts"];
    assert_eq!([&counts["lost"], &counts["acknowledged"]], [1, 6_000]);
    // In another tool's history, the read at the end identifies the model.
    let foreign = text
        .replace("\"warm-up\"", "null")
        .replace("read-set", "read");
    let foreign = files.put("foreign.jsonl", foreign);
    assert_eq!(files.json(&[foreign], 1)[0]["judged_as"], "set");
    let output = files.check(&["--workload", "register", path], 64);
    assert_contains(&stderr(&output), &["add"]);
}

fn piped_history_is_read_completely() {
    let files = Files::new();
    let mut text = String::new();
    for at in 0..200 {
        let value = json!(if at == 0 { 7 } else { 1 });
        text += &line(2 * at, 1, "invoke", "write", &value, None);
        text += &line(2 * at + 1, 1, "ok", "write", &value, None);
    }
    text += &line(400, 2, "invoke", "read", &json!(null), None);
    text += &line(401, 2, "ok", "read", &json!(2), None);
    let mut cat = Command::new("cat");
    cat.arg(files.dir.write("h.jsonl", text));
    let mut cat = cat.stdout(Stdio::piped()).spawn().unwrap();
    let piped = cat.stdout.take().unwrap();
    let output = ordeal(&["check", "--json", "-"]).stdin(piped).finish();
    assert!(cat.wait().unwrap().success());
    assert_exit(&output, 1);
    let all: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(all[0]["events"], 402);
}

fn keys_are_independent_objects_in_every_model() {
    let files = Files::new();
    let locks = "\
{:process 1, :type :invoke, :f :acquire, :value [:a nil]}
{:process 1, :type :ok, :f :acquire, :value [:a nil]}
{:process 2, :type :invoke, :f :acquire, :value [:b nil]}
{:process 2, :type :ok, :f :acquire, :value [:b nil]}
";
    let file = &files.json(&[files.put("locks.edn", locks)], 0)[0];
    assert_eq!(file["judged_as"], "mutex");
    assert_eq!(file["findings"][0]["statistics"]["keys"], 2);
    let one = files.put("one.edn", locks.replace(":b", ":a"));
    let all = files.json(&[one], 1);
    assert_eq!(anomaly_kinds(&all[0]), ["nonlinearizable"]);
    let counters = "\
{:process 1, :type :invoke, :f :add, :value [1 5]}
{:process 1, :type :ok, :f :add, :value [1 5]}
{:process 2, :type :invoke, :f :read, :value [2 nil]}
{:process 2, :type :ok, :f :read, :value [2 0]}
";
    let file = &files.json(&[files.put("counters.edn", counters)], 0)[0];
    assert_eq!(file["judged_as"], "counter");
    let other = counters.replace(":value [2 0]", ":value [3 0]");
    files.check(&[files.put("other-key.edn", other)], 64);
    insta::assert_snapshot!(files.transcript());
}

fn empty_or_inconsistent_histories_are_never_valid() {
    let files = Files::new();
    let nemesis = files.put(
        "nemesis.edn",
        "[{:process :nemesis, :type :info, :f :start}]",
    );
    files.check(&["--model", "register", nemesis], 2);
    files.check(&[nemesis], 2);
    for (name, text) in [
        ("empty.edn", "[]"),
        (
            "time.edn",
            "{:process 1, :type :invoke, :f :read, :time -5}",
        ),
        (
            "half.edn",
            "{:process 1 :type :invoke :f :read :time 5}\n{:process 1 :type :ok :f :read}",
        ),
        (
            "other.edn",
            "{:process 1 :type :invoke :f :write :value 1}\n{:process 1 :type :ok :f :read}",
        ),
        (
            "array.json",
            "[{\"process\": 1, \"type\": \"invoke\", \"f\": \"read\"},",
        ),
    ] {
        files.check(&["--model", "register", files.put(name, text)], 64);
    }
    files.check(&[files.put("cas.edn", BAD.replace(":read", ":cas"))], 64);
    insta::assert_snapshot!(files.transcript());
}

fn truncated_last_line_is_ignored_and_reported() {
    let files = Files::new();
    let lost = run_of_registers(1001);
    let run = files.put("run/history.jsonl", &lost[..lost.len() - 9]);
    let edn = files.put("torn.edn", &BAD[..BAD.len() - 4]);
    let good = files.put("good.edn", GOOD);
    let all = files.json(&[edn, run, good], 2);
    for file in [&all[0], &all[1]] {
        assert_eq!([&file["torn_line"], &file["events"]], [6, 5]);
    }
    assert_eq!(all[2].get("torn_line"), None);
    files.check(&[run], 2);
    files.check(&[edn, good], 2);
    // A line that ends in a newline is malformed, not truncated.
    let ended = files.put("ended.jsonl", format!("{}\n", &lost[..lost.len() - 9]));
    files.check(&[ended], 64);
    let only = files.put("only/history.jsonl", &lost[..60]);
    files.check(&["--workload", "register", only], 64);
    insta::assert_snapshot!(files.transcript());
}

fn stdout_errors_fail_except_for_closed_pipes() {
    let files = Files::new();
    let (good, bad) = (files.put("good.edn", GOOD), files.put("bad.edn", BAD));
    for (args, code) in [
        (&["check", good][..], 70),
        (&["check", "--json", good], 70),
        (&["export", good], 70),
        (&["list"], 70),
        (&["run", "--dry-run", "--seed", "1"], 70),
        // A violation takes precedence.
        (&["check", bad], 1),
    ] {
        let full = fs::OpenOptions::new().write(true).open("/dev/full");
        let output = files.command(args).stdout(full.unwrap()).finish();
        assert_error(&output, code, &["os error 28"]);
    }
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let output = files.command(&["check", good]).stdout(writer).exits(0);
    assert_eq!(stderr(&output), "");
}

fn malformed_files_are_rejected_with_their_location() {
    let files = Files::new();
    let casino = "{:process 1, :type :invoke, :f :bet, :value 1}\n\
                  {:process 2, :type :invoke, :f :read, :value nil}\n";
    let twice = format!("{}{}", &GOOD[..49], &GOOD[..49]);
    for (name, text) in [
        ("noise.bin", &b"\xff\xfe\x00\x01"[..]),
        ("half.jsonl", b"{\"index\":0,\"process\":1"),
        ("casino.edn", casino.as_bytes()),
        ("twice.edn", twice.as_bytes()),
    ] {
        let output = files.check(&[files.put(name, text)], 64);
        assert_contains(&stderr(&output), &[name]);
    }
    insta::assert_snapshot!(files.transcript());
}

fn invalid_options_are_rejected_with_accepted_values() {
    let files = Files::new();
    let good = files.put("good.edn", GOOD);
    for args in [
        &[][..],
        &["--model", "casino", good],
        &["--format", "xml", good],
        &["--workload", "casino", good],
        &["--budget", "lots", good],
        &["--format", "jsonl", good],
        &["/nowhere/at.all"],
    ] {
        files.check(args, 64);
    }
    insta::assert_snapshot!(files.transcript());
}

fn empty_file_is_undecided_and_workload_rejects_other_formats() {
    let files = Files::new();
    files.check(&[files.put("empty.edn", "")], 2);
    files.check(&["--workload", "register", files.put("good.edn", GOOD)], 64);
    insta::assert_snapshot!(files.transcript());
}
