//! A campaign as JUnit XML, with one test case per run. A violation is a failure. An undecided run,
//! or one without a verdict, is an error. So is one more case that stands for all missing runs.

use super::{CampaignView, report_of, word};
use crate::report::figure::seconds;
use crate::report::junit::{counts, document, escaped, testcase};
use ordeal_checker::verdict::Validity;

/// Renders the campaign as JUnit XML.
pub(crate) fn junit(view: &CampaignView<'_>) -> String {
    let runs = &view.summary.runs;
    let missing = (view.summary.missing > 0).then_some(Validity::Unknown);
    let counts = counts(runs.iter().map(|run| run.ended().validity()).chain(missing));
    let time: u64 = runs.iter().map(|run| run.took_ms).sum();
    let totals = format!("{counts} time=\"{}\"", seconds(time));
    let name = escaped(view.name);
    let mut out = String::new();
    for run in runs {
        let (case, time) = (escaped(&run.case), seconds(run.took_ms));
        let case = format!("classname=\"ordeal.{name}\" name=\"{case}\" time=\"{time}\"");
        let (exit, report) = (run.ended(), report_of(run).unwrap_or_default());
        out += &testcase(&case, exit.validity(), [word(exit), &run.summary, &report]);
    }
    if let Some(validity) = missing {
        let case = format!("classname=\"ordeal.{name}\" name=\"missing runs\"");
        out += &testcase(
            &case,
            validity,
            ["missing", view.left.unwrap_or_default(), ""],
        );
    }
    document(&totals, &format!("name=\"ordeal {name}\" {totals}"), &out)
}
