//! Tests against third-party histories with known results. They need the directory that
//! `ORDEAL_HISTORIES` names.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use ordeal_checker::budget::Budget;
use ordeal_checker::check::{CheckOptions, ModelName, check_file};
use ordeal_checker::finding::Validity;
use ordeal_checker::format::{Format, events};
use ordeal_checker::history::{EventKind, HistoryBuilder, Outcome, Reason};
use ordeal_checker::linearizability::{Decision, check};
use ordeal_checker::model::{CasRegister, RegisterOp, RegisterRet};
use serde_json::Value;

use crate::support::{RegisterHistory, assert_minimal_by, files};

/// Returns the invalid files whose path contains one of `parts`.
fn violations(parts: &[&str]) -> impl Iterator<Item = PathBuf> {
    let invalid = expected().into_iter().filter(|(_, is_valid)| !is_valid);
    let paths = invalid.map(|(path, _)| path);
    paths.filter(|path| parts.iter().any(|it| path.to_string_lossy().contains(it)))
}

/// Returns every file with a known result, and whether it is valid.
fn expected() -> Vec<(PathBuf, bool)> {
    let (directory, mut all) = (files::directory(), Vec::new());
    let logs = directory.join("etcd-logs");
    let verdicts = fs::read_to_string(logs.join("EXPECTED")).unwrap();
    for line in verdicts.lines() {
        let (name, verdict) = line.split_once(' ').unwrap();
        all.push((logs.join(name), verdict == "linearizable"));
    }
    for file in files::within(&directory.join("kv")) {
        let is_valid = file.to_string_lossy().contains("-ok");
        all.push((file, is_valid));
    }
    for (name, is_valid) in [("good", true), ("bad", false)] {
        let paths = files::within(&directory.join("knossos").join(name));
        all.extend(paths.into_iter().map(|path| (path, is_valid)));
    }
    for (name, is_valid) in [
        ("elle/paper-example.edn", false),
        ("elle/paper-example.json", false),
        // Elle considers this history valid, because it ignores initial values. It reads 3 after an
        // acknowledged write of 2, and no transaction writes 3, so the value can be neither the
        // initial one nor a later one.
        ("elle/rw-register.edn", false),
        ("jepsen/counter.edn", true),
        ("jepsen/set.edn", true),
        // elle-cli reports lost elements, because the adds have a key and the result of the read
        // does not. That read returns all 293 elements that were added.
        ("jepsen/set_full.edn", true),
    ] {
        all.push((directory.join(name), is_valid));
    }
    all
}

#[test]
#[ignore = "needs the third-party histories in ORDEAL_HISTORIES"]
fn known_histories_get_their_expected_result() {
    let mut wrong = Vec::new();
    for (path, is_valid) in expected() {
        let mut options = CheckOptions::default();
        // This file's model cannot be detected.
        options.model = path.ends_with("counter.edn").then_some(ModelName::Counter);
        let finding = check_file(&path, &options).unwrap().finding;
        let expected = [Validity::Invalid, Validity::Valid][usize::from(is_valid)];
        if finding.validity != expected || !is_valid && finding.anomalies.is_empty() {
            wrong.push(format!("{}: {}", path.display(), finding.validity));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
#[ignore = "needs the third-party histories in ORDEAL_HISTORIES"]
fn known_violations_have_minimal_explanations() {
    let mut explained = 0;
    for path in violations(&["etcd-logs", "kv", "knossos"]) {
        let report = check_file(&path, &CheckOptions::default()).unwrap();
        let text = report.explanation.expect("a violation has an explanation");
        let is_wide = |line: &&str| line.chars().count() > 100;
        assert_eq!(text.lines().find(is_wide), None, "{path:?}");
        let anomalies = report.finding.anomalies.iter();
        for anomaly in anomalies.filter(|anomaly| anomaly.kind == "nonlinearizable") {
            let details = &anomaly.details;
            assert_eq!(details["minimal"], true, "{path:?}: {details}");
            let blamed = details["repair"]["operations"].get(0);
            let first = blamed.unwrap_or(&details["blocked"][0]);
            assert_eq!(first["event"], anomaly.events[0], "{path:?}");
            assert_eq!(anomaly.lines.len(), anomaly.events.len(), "{path:?}");
            explained += 1;
        }
    }
    assert!(explained >= 50, "only {explained} keys were explained");
}

/// Reads a file with a single register into a history.
fn register_of(path: &Path) -> RegisterHistory {
    let text = fs::read_to_string(path).unwrap();
    let format = Format::guess(&text).unwrap();
    let mut history = HistoryBuilder::new();
    let mut invoked = BTreeMap::new();
    let int = |value: &Value| value.as_i64().unwrap();
    for line in events(std::io::Cursor::new(text), format) {
        let (_, event) = line.unwrap();
        let (process, time, value) = (event.process, event.time, &event.value);
        if event.kind == EventKind::Invoke {
            let op = match event.f.as_str() {
                "read" => RegisterOp::Read,
                "write" => RegisterOp::Write(int(value)),
                "cas" => RegisterOp::Cas {
                    expect: value[0].as_i64(),
                    new: int(&value[1]),
                },
                other => panic!("{path:?}: {other}"),
            };
            invoked.insert(process, op);
            history.invoke(process, time, op).unwrap();
            continue;
        }
        let outcome = match (event.kind, invoked[&process]) {
            (EventKind::Ok, RegisterOp::Read) => Outcome::Ok(RegisterRet::Value(value.as_i64())),
            (EventKind::Ok, RegisterOp::Write(_)) => Outcome::Ok(RegisterRet::Written),
            (EventKind::Ok, RegisterOp::Cas { .. }) => {
                Outcome::Ok(RegisterRet::Swapped(value.as_bool().unwrap_or(true)))
            }
            (EventKind::Fail, _) => Outcome::Fail(Reason::default()),
            _ => Outcome::Info(Reason::default()),
        };
        history.complete(process, time, outcome).unwrap();
    }
    history.finish()
}

/// These histories are too long for exhaustive search, so each reduced history is checked from
/// scratch with the regular algorithms instead.
#[test]
#[ignore = "needs the third-party histories in ORDEAL_HISTORIES"]
fn every_operation_of_a_known_contradiction_is_necessary() {
    let search = |history: &RegisterHistory| {
        let verdict = check(&CasRegister, history, &Budget::default());
        assert_ne!(verdict.validity(), Validity::Unknown);
        verdict.validity() == Validity::Valid
    };
    let mut explained = 0;
    for path in violations(&["etcd-logs", "knossos"]) {
        let history = register_of(&path);
        let verdict = check(&CasRegister, &history, &Budget::default());
        let Decision::Invalid(contradiction) = &verdict.keys[0].decision else {
            panic!("{path:?}: {:?}", verdict.validity());
        };
        let name = path.display().to_string();
        assert_minimal_by(search, &CasRegister, &history, contradiction, &name);
        explained += 1;
    }
    assert!(explained >= 30, "only {explained} histories were explained");
}
