//! Keeps the sample explanation in the crate's README equal to the real output.

use std::fs;

use ordeal_checker::budget::Budget;
use ordeal_checker::history::{HistoryBuilder, Outcome, Process, Time};
use ordeal_checker::linearizability::check;
use ordeal_checker::model::{CasRegister, RegisterOp, RegisterRet};

const README: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/README.md");
const MARKER: &str = "<!-- explanation -->\n```text\n";

/// `INSTA_UPDATE=always` rewrites the sample.
#[test]
fn readme_shows_the_real_explanation() {
    let mut history = HistoryBuilder::new();
    for (process, op, ret) in [
        (1, RegisterOp::Write(1), RegisterRet::Written),
        (2, RegisterOp::Write(2), RegisterRet::Written),
        (3, RegisterOp::Read, RegisterRet::Value(Some(1))),
    ] {
        let [invoked, completed] = [20 * process - 10, 20 * process].map(|ms| Time(ms * 1_000_000));
        history.invoke(Process(process), invoked, op).unwrap();
        history
            .complete(Process(process), completed, Outcome::Ok(ret))
            .unwrap();
    }
    let result = check(&CasRegister, &history.finish(), &Budget::default());
    let actual = result.explain().unwrap();

    let readme = fs::read_to_string(README).unwrap();
    let (before, rest) = readme.split_once(MARKER).unwrap();
    let (sample, after) = rest.split_once("```").unwrap();
    if sample != actual && std::env::var("INSTA_UPDATE").is_ok_and(|mode| mode == "always") {
        fs::write(README, format!("{before}{MARKER}{actual}```{after}")).unwrap();
    } else {
        assert_eq!(
            sample, actual,
            "run with INSTA_UPDATE=always to update the README"
        );
    }
}
