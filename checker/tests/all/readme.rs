//! Keeps the sample explanation in the crate's README equal to the real output.

use std::fs;

use ordeal_checker::budget::Budget;
use ordeal_checker::history::{HistoryBuilder, Outcome};
use ordeal_checker::linearizability::check;
use ordeal_checker::model::{CasRegister, RegisterOp, RegisterRet};

use crate::support::{Record, assert_file};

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
        history.begin(process, (20 * process - 10) * 1_000_000, op);
        history.end(process, 20 * process * 1_000_000, Outcome::Ok(ret));
    }
    let result = check(&CasRegister, &history.finish(), &Budget::default());
    let actual = result.explain().unwrap();

    let readme = fs::read_to_string(README).unwrap();
    let (before, rest) = readme.split_once(MARKER).unwrap();
    let (_, after) = rest.split_once("```").unwrap();
    let expected = format!("{before}{MARKER}{actual}```{after}");
    assert_file(README.as_ref(), &expected);
}
