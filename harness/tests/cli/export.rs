//! `ordeal export`: conversion of histories to Jepsen's EDN.

use crate::check::{BAD, Files, GOOD, run_of_a_set, run_of_registers};
use crate::{stderr, stdout};
use serde_json::json;

tests! {
    export_preserves_the_verdict,
    export_reports_truncated_and_malformed_files,
    export_drops_no_field_silently,
}

fn export_preserves_the_verdict() {
    let files = Files::new();
    let run = run_of_a_set(&json!([1001]));
    let registers = run_of_registers(1001);
    let console = "INFO  jepsen.util - 1\t:invoke\t:write\t3\n\
                   INFO  jepsen.util - 1\t:ok\t:write\t3\n";
    let transactions = r#"[{"process":1,"type":"invoke","value":[["append",1,2]]},
                           {"process":1,"type":"ok","value":[["append",1,2]]}]"#;
    for (name, text, code) in [
        ("good.edn", GOOD, 0),
        ("bad.edn", BAD, 1),
        ("set.jsonl", &run, 1),
        ("registers/history.jsonl", &registers, 1),
        ("etcd.log", console, 0),
        ("txn.json", transactions, 0),
    ] {
        files.put(name, text);
        // A run is given by its directory.
        let source = name.split('/').next().unwrap();
        let output = files.run(&["export", source], 0);
        assert_eq!(stderr(&output), "");
        let edn = files.put("exported.edn", &output.stdout);
        files.json(&[source], code);
        assert_eq!(files.json(&[edn], code)[0]["format"], "edn");
        let again = files.run(&["export", edn], 0);
        assert_eq!(stdout(&again), stdout(&output), "{name}");
    }
    let edn = stdout(&files.run(&["export", files.put("again.jsonl", &registers)], 0));
    let first = "{:index 0, :process 1, :type :invoke, :f :write, :value [1 1001], :time 0, \
                 :node \"n1\", :phase \"warm-up\"}\n";
    assert!(edn.starts_with(first), "{edn}");
}

fn export_reports_truncated_and_malformed_files() {
    let files = Files::new();
    let output = files.run(&["export", files.put("torn.edn", &BAD[..BAD.len() - 4])], 0);
    assert_eq!(stdout(&output).lines().count(), 5);
    for (name, text) in [
        (
            "half.edn",
            "[{:process 1, :type :invoke, :f :read}\n{:process",
        ),
        ("noise", "\0"),
        ("nemesis.edn", "[{:process :nemesis, :type :info}]"),
    ] {
        files.run(&["export", files.put(name, text)], 64);
    }
    files.run(&["export", "/nowhere/at.all"], 64);
    files.run(&["export", "--format", "edn"], 64);
    insta::assert_snapshot!(files.transcript());
}

fn export_drops_no_field_silently() {
    let files = Files::new();
    let write = |process: u8, time: u8| {
        let rest = format!(":process {process} :f :write :value 1 :ts {time}");
        format!("{{:type :invoke {rest}}}\n{{:type :ok {rest}}}\n")
    };
    let export = |text: String, code| files.run(&["export", files.put("h.edn", &text)], code);
    let ordered = export(write(1, 3) + &write(2, 7), 0);
    assert!(stderr(&ordered).contains(r#"omits the fields ["ts"]"#));
    let early = export(write(1, 7) + &write(2, 3), 64);
    assert_eq!(stdout(&early), "");
    let late = export(write(1, 7).repeat(6_000) + &write(2, 3), 64);
    for output in [early, late] {
        assert!(stderr(&output).contains(r#""ts" looks like a time"#));
    }
}
