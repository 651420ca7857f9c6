//! Interoperability with Jepsen: store directories, initial values and the export format.

use crate::check::Files;
use crate::script::assert_contains;
use crate::{Array, stdout};
use std::os::unix::fs::symlink;

tests! {
    initial_value_is_accepted_and_suggested,
    history_is_found_in_a_jepsen_store,
    text_history_supplies_missing_results,
    export_uses_jepsens_operation_shapes,
    export_converts_values_and_client_names,
}

/// A history of a register whose initial value is 0.
const FROM_0: &str = "\
{:process 0, :type :invoke, :f :read, :value nil, :time 7, :index 0}
{:process 0, :type :ok, :f :read, :value 0, :time 7, :index 1}
{:process 0, :type :invoke, :f :cas, :value [0 3], :time 7, :index 2}
{:process 0, :type :ok, :f :cas, :value [0 3], :time 7, :index 3}
";

fn initial_value_is_accepted_and_suggested() {
    let files = Files::new();
    let path = files.put("from-0.edn", FROM_0);
    assert_eq!(files.json(&[path], 1)[0]["notes"].items().len(), 1);
    files.json(&["--initial", "-1", path], 1);
    files.check(&[path], 1);
    files.check(&["--initial", "0", path], 0);
    files.check(&["--initial", "{x", path], 64);
    let add = "{:process 0, :type :invoke, :f :add, :value 1}\n{:process 0, :type :ok, :f :add}\n";
    let counter = files.put("counter.edn", add);
    files.check(&["--model", "counter", "--initial", "word", counter], 64);
    insta::assert_snapshot!(files.transcript());
}

fn history_is_found_in_a_jepsen_store() {
    let files = Files::new();
    let run = "etcd/20230130T200009.000Z";
    let log = "INFO [2023-01-30 20:00:09,100] jepsen worker 3 - jepsen.util 3\t:invoke\t:write\t1\n\
               INFO [2023-01-30 20:00:09,200] jepsen worker 3 - jepsen.util 3\t:ok\t:write\t1\n";
    for (name, text) in [
        ("jepsen.log", log),
        ("history.txt", "0\t:invoke\t:write\t1\n0\t:ok\t:write\t1\n"),
        (
            "history.edn",
            "{:process 0, :type :invoke, :f :write, :value 1}\n\
                         {:process 0, :type :ok, :f :write, :value 1}\n",
        ),
    ] {
        let path = format!("{run}/{name}");
        files.put(&path, text);
        assert_eq!(files.json(&[run], 0)[0]["path"], path);
    }
    let store = files.dir.path();
    symlink(store.join(run), store.join("etcd/latest")).unwrap();
    let all = files.json(&["etcd"], 0);
    assert_eq!(all[0]["path"], "etcd/latest/history.edn");
    assert!(stdout(&files.run(&["export", "etcd"], 0)).contains(":f :write"));
}

fn text_history_supplies_missing_results() {
    let files = Files::new();
    let edn = "{:process 0, :type :invoke, :f :send, :value [[:send 1 5]]}
               {:process 0, :type :ok, :f :send, :value [[:send 1 [0 5]]]}
               {:process 1, :type :invoke, :f :poll, :value [[:poll]]}
               {:process 1, :type :ok, :f :poll, :value [[:poll]]}\n";
    files.put("kafka/history.edn", edn);
    files.json(&["kafka"], 2);
    let text = "0\t:invoke\t:send\t[[:send 1 5]]\n0\t:ok\t:send\t[[:send 1 [0 5]]]\n\
                1\t:invoke\t:poll\t[[:poll]]\n1\t:ok\t:poll\t[[:poll {1 [[0 5]]}]]\n";
    let path = files.put("kafka/history.txt", text);
    assert_eq!(files.json(&["kafka"], 0)[0]["path"], path);
    files.json(&["kafka/history.edn"], 2);
}

fn export_uses_jepsens_operation_shapes() {
    let files = Files::new();
    let line = |index: u32, process: u32, kind: &str, rest: &str| {
        let time = format!("\"index\":{index},\"time\":{index}");
        format!("{{{time},\"process\":{process},\"type\":\"{kind}\",{rest}}}\n")
    };
    let text = [
        line(0, 1, "invoke", "\"f\":\"write\",\"key\":7,\"value\":3"),
        line(1, 1, "ok", "\"f\":\"write\",\"key\":7,\"value\":null"),
        line(2, 1, "invoke", "\"f\":\"cas\",\"key\":7,\"value\":[4,5]"),
        line(3, 1, "ok", "\"f\":\"cas\",\"key\":7,\"value\":false"),
        line(4, 1, "invoke", "\"f\":\"write\",\"key\":7,\"value\":6"),
        line(5, 1, "info", "\"f\":\"write\",\"key\":7,\"value\":null"),
        line(6, 2, "invoke", "\"f\":\"read-set\",\"value\":null"),
        line(7, 2, "ok", "\"f\":\"read-set\",\"value\":[1,2]"),
    ];
    let export = stdout(&files.run(&["export", files.put("run.jsonl", text.concat())], 0));
    let lines: Vec<&str> = export.lines().collect();
    for (line, expected) in [
        (1, ":type :ok, :f :write, :value [7 3]"),
        (3, ":type :fail, :f :cas, :value [7 [4 5]]"),
        (5, ":type :info, :f :write, :value [7 6]"),
        (6, ":type :invoke, :f :read, :value nil"),
        (7, ":type :ok, :f :read, :value #{1 2}"),
    ] {
        assert_contains(lines[line], &[expected]);
    }
}

fn export_converts_values_and_client_names() {
    let files = Files::new();
    let export =
        |text: String| stdout(&files.run(&["export", files.put("history.jsonl", text)], 0));
    let operation = |process: &str, f: &str, argument: &str, result: &str| {
        let event = |kind: &str, value: &str| {
            format!(
                "{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":{value}}}\n"
            )
        };
        event("invoke", argument) + &event("ok", result)
    };
    for (text, expected) in [
        (
            operation("0", "write", "[[\"write\",9,2]]", "[[\"write\",9,2]]")
                + &operation("0", "read", "[[\"read\",9,null]]", "[[\"read\",9,2]]"),
            [
                ":f :write, :value [[:w 9 2]]",
                ":f :read, :value [[:r 9 2]]",
            ],
        ),
        (
            operation("0", "transfer", "{\"from\":0,\"to\":1}", "null")
                + &operation("0", "read", "null", "{\"0\":5,\"1\":10}"),
            [":value {:from 0, :to 1}", ":value {0 5, 1 10}"],
        ),
        (
            operation("\"reader\"", "read", "null", "[]")
                + &operation("0", "write", "[1,2]", "null"),
            [
                ":f :read, :value [], :time 1, :client \"reader\"",
                ":value [1 2]",
            ],
        ),
        (
            operation("0", "read", "null", "[]") + &operation("0", "add", "3", "null"),
            [":f :read, :value #{}", ":value 3"],
        ),
    ] {
        let export = export(text);
        assert_contains(&export, &expected);
        for line in export.lines() {
            let (_, rest) = line.split_once(":process ").expect(line);
            let process = rest.split(',').next().unwrap();
            assert!(process.parse::<u64>().is_ok(), "{line}");
        }
    }
    // The client's name survives the round trip.
    let text = operation("0", "write", "1", "1") + &operation("\"reader\"", "read", "null", "7");
    let all = files.json(&[files.put("export.edn", export(text))], 1);
    let anomaly = &all[0]["findings"][0]["anomalies"][0];
    assert_eq!(anomaly["operations"][0]["process"], "reader");
}
