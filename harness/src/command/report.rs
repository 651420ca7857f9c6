//! `ordeal report`: regenerates the reports of stored runs.

use super::run_report::{store, with_report};
use crate::args::ReportArgs;
use crate::evaluate::open_with_verdict;
use crate::failure::Failure;
use crate::output::console::{exit_after_printing, print};
use crate::report;
use crate::verdict::Exit;
use std::path::Path;

/// Rewrites the report files in each run directory and prints each verdict.
pub(crate) fn report(args: &ReportArgs) -> Exit {
    let mut worst = Exit::Valid;
    for path in &args.runs {
        let exit = match regenerate(path) {
            Ok(text) => exit_after_printing(print(&text), Exit::Valid),
            Err(failure) => failure.report(),
        };
        worst = worst.worse(exit);
    }
    worst
}

/// Rewrites the report files of the run at `path` and returns its terminal verdict. A stored
/// verdict is used as it is; the run is checked only if it has none.
pub(super) fn regenerate(path: &Path) -> Result<String, Failure> {
    let (opened, verdict) = open_with_verdict(path)?;
    let dir = &opened.directory;
    let evidence = &opened.evidence;
    let text = with_report(dir, evidence, &verdict, |report| {
        store(dir, &verdict, report).map(|()| report::text(report))
    });
    text?.map_err(Failure::harness)
}
