//! `ordeal export`: a history as Jepsen's EDN.

use crate::check::{BAD, Files, GOOD, ends, run_of_a_set, run_of_registers};
use crate::{ordeal, stderr, stdout};
use serde_json::json;
use std::fs;
use std::path::PathBuf;
use std::process::Output;

fn export(args: &[&str]) -> Output {
    let output = ordeal(&[&["export"], args].concat()).output().unwrap();
    assert!(!stderr(&output).contains("panicked"), "{}", stderr(&output));
    output
}

#[test]
fn an_export_gets_the_verdict_of_what_it_was_made_from() {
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
        let from = files.put(name, text);
        let folder = PathBuf::from(&from).parent().unwrap().display().to_string();
        let from = if name.contains('/') { folder } else { from };
        let output = export(&[&from]);
        let end = (output.status.code(), stderr(&output));
        assert_eq!(end, (Some(0), String::new()));
        let edn = files.put(&format!("{name}.edn"), &output.stdout);
        ends(&[&from], code, &[]);
        ends(&[&edn], code, &["read as edn"]);
        // What is exported again is the same.
        assert_eq!(stdout(&export(&[&edn])), stdout(&output), "{name}");
    }
    let told = stdout(&export(&[&files.put("again.jsonl", &registers)]));
    let first = "{:index 0, :process 1, :type :invoke, :f :write, :value [1 1001], :time 0, \
                 :node \"n1\", :phase \"warm-up\"}\n";
    assert!(told.starts_with(first), "{told}");
}

#[test]
fn what_cannot_be_exported_is_refused_with_the_place() {
    let files = Files::new();
    let output = export(&[&files.put("torn.edn", &BAD[..BAD.len() - 4])]);
    assert_eq!(output.status.code(), Some(0));
    assert_eq!(stdout(&output).lines().count(), 5);
    let said = stderr(&output);
    assert!(said.contains("line 6, the last, is cut off"), "{said}");
    let half = "[{:process 1, :type :invoke, :f :read}\n{:process";
    for (name, text, words) in [
        ("half.edn", half, "line 2: the file ends"),
        ("noise", "\0", "cannot tell the format"),
        (
            "nemesis.edn",
            "[{:process :nemesis, :type :info}]",
            "nothing to export",
        ),
    ] {
        let output = export(&[&files.put(name, text)]);
        assert_eq!(output.status.code(), Some(64), "{name}");
        let said = stderr(&output);
        assert!(said.contains(words), "{name}: {said}");
    }
    assert_eq!(export(&["/nowhere/at.all"]).status.code(), Some(64));
    assert_eq!(export(&["--format", "edn"]).status.code(), Some(64));
    let full = fs::OpenOptions::new()
        .write(true)
        .open("/dev/full")
        .unwrap();
    let good = files.put("good.edn", GOOD);
    let output = ordeal(&["export", &good]).stdout(full).output().unwrap();
    assert_eq!(output.status.code(), Some(70));
    let said = stderr(&output);
    assert!(said.contains("cannot write the export"), "{said}");
}
