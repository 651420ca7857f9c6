//! `ordeal report`: what a run found, told again from what it left.

use super::run_report::{store, with_view};
use crate::args::ReportArgs;
use crate::console::{end, print};
use crate::failure::Failure;
use crate::report;
use crate::run::open_judged;
use crate::verdict::Exit;
use std::path::Path;

/// Writes the reports of each run into its folder again, and tells it on the terminal.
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

/// The run in words; its verdict stands as it was given, if it was.
pub(super) fn rendered(path: &Path) -> Result<String, Failure> {
    let (opened, verdict) = open_judged(path)?;
    let (folder, evidence) = (&opened.folder, &opened.evidence);
    let told = with_view(folder, evidence, &verdict, |view| {
        store(folder, view).map(|()| report::text(view))
    });
    told?.map_err(Failure::harness)
}
