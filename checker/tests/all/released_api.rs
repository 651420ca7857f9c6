//! Tests that the deprecated APIs give the same results as their successors.

#![allow(deprecated)]

use std::path::Path;

use ordeal_checker::budget::Budget;
use ordeal_checker::format::{Format, events};
use ordeal_checker::judge::{
    Judge, JudgeError, ModelName, Options, Question, Subject, check_file, judge_file,
};
use ordeal_checker::linearizability::{Telling, check};
use ordeal_checker::model::CasRegister;
use ordeal_checker::verdict::{Finding, Validity};

use crate::history_file::script;

const STALE_READ: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/examples/histories/stale-read.edn"
);

#[test]
fn file_functions_agree_with_check_file() {
    let path = Path::new(STALE_READ);
    let current = ordeal_checker::check::check_file(path, &Question::default()).unwrap();
    let expected = Finding::from(current.finding);

    let report = check_file(path, &Options::default()).unwrap();
    assert_eq!(
        (report.model, &report.finding),
        (Subject::Register, &expected)
    );
    assert_eq!(report.explanation, current.explanation);

    let verdict = judge_file(path, &Question::default()).unwrap();
    assert_eq!(
        (verdict.model, &verdict.finding),
        (ModelName::Register, &expected)
    );

    let mut judge = Judge::of(Subject::Register);
    for line in events(
        std::io::Cursor::new(std::fs::read(path).unwrap()),
        Format::Edn,
    ) {
        let (line, event) = line.unwrap();
        judge.see(line, &event).unwrap();
    }
    let finding = judge.finish(&Budget::default()).finding;
    assert_eq!(finding.anomalies[0].lines, expected.anomalies[0].lines);
}

#[test]
fn first_check_file_detects_only_subjects() {
    let check = |events: &str, model| {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), script(events)).unwrap();
        check_file(
            file.path(),
            &Options {
                model,
                ..Options::default()
            },
        )
    };
    let ids = check("0 invoke generate nil; 0 ok generate 1", None);
    assert!(matches!(ids, Err(JudgeError::UnknownModel { .. })));
    // `Subject::Mutex` has an owner, unlike `ModelName::Mutex`.
    let lock = "0 invoke acquire nil; 0 ok acquire nil; 1 invoke release nil; 1 ok release nil";
    for model in [Some(Subject::Mutex), None] {
        let report = check(lock, model).unwrap();
        assert_eq!(report.model, Subject::Mutex);
        assert_eq!(report.finding.validity, Validity::Invalid);
    }
}

#[test]
fn finding_methods_agree_with_to_finding() {
    let history =
        crate::support::parse_diagram(include_str!("../corpus/register/stale-read.bad.txt"));
    let verdict = check(&CasRegister, &history, &Budget::default());
    assert_eq!(verdict.finding(), verdict.to_finding().into());
    let finding = verdict.finding_by(&|telling: &Telling| format!("#{}", telling.operation.0));
    assert!(finding.anomalies[0].message.contains("#2"));
}
