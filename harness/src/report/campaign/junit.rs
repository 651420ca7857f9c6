//! A campaign as JUnit XML, with one test case per run. A violation is a failure, and a run with
//! only known findings is skipped. An undecided run, or one without a verdict, is an error. So is
//! one more case that stands for all missing runs.

use super::{CampaignView, report_of, result_of, word};
use crate::report::figure::seconds;
use crate::report::junit::{CaseResult, counts, document, escaped, testcase};
use std::fmt::Write as _;

/// Renders the campaign as JUnit XML.
pub(crate) fn junit(view: &CampaignView<'_>) -> String {
    let runs = &view.summary.runs;
    let missing = (view.summary.missing > 0).then_some(CaseResult::Error);
    let counts = counts(runs.iter().map(|run| run.ended().into()).chain(missing));
    let time: u64 = runs.iter().map(|run| run.took_ms).sum();
    let totals = format!("{counts} time=\"{}\"", seconds(time));
    let name = escaped(view.name);
    let mut out = properties(view);
    for run in runs {
        let case = escaped(&run.case);
        let time = seconds(run.took_ms);
        let case = format!("classname=\"ordeal.{name}\" name=\"{case}\" time=\"{time}\"");
        let exit = run.ended();
        let message = result_of(run);
        // GitLab shows only the body of a failure.
        let body = format!("{message}\n{}", report_of(run).unwrap_or_default());
        out += &testcase(&case, exit.into(), [word(exit), &message, body.trim_end()]);
    }
    if let Some(result) = missing {
        let case = format!("classname=\"ordeal.{name}\" name=\"missing runs\"");
        let reason = view.incomplete_reason.as_deref().unwrap_or_default();
        out += &testcase(&case, result, ["missing", reason, reason]);
    }
    document(&totals, &format!("name=\"ordeal {name}\" {totals}"), &out)
}

/// Renders the suite's properties: the builds that were tested, the findings, and the lines about
/// what did not occur, such as a known finding that no run had.
fn properties(view: &CampaignView<'_>) -> String {
    let findings = view.summary.findings();
    let findings = findings.map(|group| ("finding", view.heading(group)));
    let mut lines = String::new();
    for (name, value) in view
        .subjects()
        .into_iter()
        .chain(findings)
        .chain(view.absences())
    {
        let value = escaped(&value);
        let _ = writeln!(lines, "      <property name=\"{name}\" value=\"{value}\"/>");
    }
    if lines.is_empty() {
        return lines;
    }
    format!("    <properties>\n{lines}    </properties>\n")
}
