//! Publishes the summary of a campaign, for `ordeal campaign` and `ordeal merge`.

use crate::campaign::REPORTS;
use crate::failure::Failure;
use crate::output::console::{exit_after_printing, print};
use crate::output::printable;
use crate::report::campaign::{self as report, CampaignView};
use crate::store::confined;
use crate::verdict::Exit;
use std::io;
use std::path::Path;

/// Returns the name of the campaign in `directory`.
pub(super) fn name_of(directory: &Path) -> String {
    let name = directory.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

/// Prints the summary, and writes the reports and the `extra_files`. In the exit status, a
/// violation takes precedence over a write error.
pub(super) fn publish(
    directory: &Path,
    view: &CampaignView<'_>,
    extra_files: impl IntoIterator<Item = (&'static str, String)>,
) -> Exit {
    let [page_file, ..] = REPORTS;
    let page = printable::path(&directory.join(page_file));
    let text = format!("{}\nreport  {page}\n", report::text(view));
    let exit = exit_after_printing(print(&text), view.summary.exit());
    let reports = [report::page, report::markdown, report::junit].map(|render| render(view));
    let write = |(name, text): (&str, String)| {
        let path = directory.join(name);
        confined::replace(&path, text).map_err(writing(&path))
    };
    // Try every file, even if an earlier one fails.
    let files = REPORTS.into_iter().zip(reports).chain(extra_files);
    let written = Vec::from_iter(files.map(write));
    match written.into_iter().collect::<Result<(), _>>() {
        Ok(()) => exit,
        Err(failure) => exit.worse(failure.report()),
    }
}

/// Like [`Failure::writing`], with a suggested fix.
pub(super) fn writing(path: &Path) -> impl Fn(io::Error) -> Failure {
    let advice = "choose another directory with --results (--into for `ordeal merge`)";
    move |error| Failure::harness(format!("{}; {advice}", Failure::writing(path)(error)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::{State, Summary, sample};

    #[test]
    fn violation_outranks_an_unwritable_report() {
        let (cases, outcomes) = sample();
        let directory = Path::new("/dev/null/campaign");
        let ended = |count: usize| {
            let summary = Summary::of(&cases[..count], &outcomes);
            let state = State::default();
            publish(
                directory,
                &CampaignView::new("x", &summary, &state, None),
                [],
            )
        };
        assert_eq!((ended(1), ended(5)), (Exit::Harness, Exit::Violated));
    }
}
