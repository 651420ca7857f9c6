//! `ordeal report`: regenerates the reports of stored runs.

use super::run_report::{store, with_report};
use crate::args::ReportArgs;
use crate::console::{end, print};
use crate::failure::Failure;
use crate::report;
use crate::run::open_judged;
use crate::verdict::Exit;
use std::path::Path;

/// Rewrites the report files in each run directory and prints each verdict.
pub(crate) fn report(args: &ReportArgs) -> Exit {
    let mut worst = Exit::Valid;
    for path in &args.runs {
        let exit = match rendered(path) {
            Ok(text) => end(print(&text), Exit::Valid),
            Err(failure) => failure.report(),
        };
        worst = worst.worse(exit);
    }
    worst
}

/// Rewrites the report files of the run at `path` and returns its terminal verdict. A stored
/// verdict is used as it is; the run is checked only if it has none.
pub(super) fn rendered(path: &Path) -> Result<String, Failure> {
    let (opened, verdict) = open_judged(path)?;
    let (dir, evidence) = (&opened.folder, &opened.evidence);
    let text = with_report(dir, evidence, &verdict, |report| {
        store(dir, report).map(|()| report::text(report))
    });
    text?.map_err(Failure::harness)
}
