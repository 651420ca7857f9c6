//! Renders `junit.xml`, with one test case per axis. An axis is one category of checks, such as
//! consistency, and a known finding is a violation that the user has accepted.
//!
//! An invalid axis is a JUnit failure and an unknown axis is a JUnit error, so that neither passes
//! and the two can be distinguished. Each known finding is a skipped case, and so is an axis that
//! only known findings fail.

use super::anomaly_text::AnomalyText;
use super::figure::seconds;
use super::sentence::anomalies;
use super::{Report, text};
use crate::finding::axis::Axis;
use crate::output::printable;
use crate::verdict::{AxisVerdict, Exit, Verdict, WithKnown};
use ordeal_checker::verdict::Validity;
use std::fmt::Write as _;

/// Renders the verdict as a JUnit report.
pub(crate) fn junit(report: &Report<'_>) -> String {
    let verdict = report.run.verdict;
    let checking = seconds(verdict.timing.checking_ms);
    let known = verdict.findings.iter();
    let known = Vec::from_iter(
        known.filter_map(|finding| Some((&finding.signature, finding.known.as_ref()?))),
    );
    let results = verdict
        .all_axes()
        .map(|(name, axis)| axis_result(verdict, name, axis));
    let totals = counts(results.chain(known.iter().map(|_| CaseResult::Skipped)));

    let mut out = properties(verdict);
    let class = escaped(&format!("ordeal.{}.{}", verdict.target, verdict.workload));
    // GitLab shows only the first of several cases with the same name.
    let run = escaped(&verdict.run);
    for (name, axis) in verdict.all_axes() {
        let case = format!("classname=\"{class}\" name=\"{name} ({run})\"");
        let kind = axis.validity.to_string();
        let details = details(report, name);
        let result = axis_result(verdict, name, axis);
        out += &testcase(&case, result, [&kind, &axis.summary, &details]);
    }
    for (signature, entry) in known {
        let name = escaped(&signature.to_string());
        let case = format!("classname=\"{class}\" name=\"known: {name} ({run})\"");
        out += &testcase(&case, CaseResult::Skipped, ["", &entry.to_string(), ""]);
    }

    let _ = writeln!(
        out,
        "    <system-out>{}</system-out>",
        escaped(&text(report))
    );
    let suite = format!("name=\"ordeal\" {totals} time=\"{checking}\"");
    document(&totals, &suite, &out)
}

/// Renders the `<properties>` element, which identifies the run.
fn properties(verdict: &Verdict) -> String {
    let mut out = String::from("    <properties>\n");
    let mut add = |name: &str, value: &str| {
        let value = escaped(value);
        let _ = writeln!(out, "      <property name=\"{name}\" value=\"{value}\"/>");
    };

    add("run", &verdict.run);
    add("seed", &verdict.seed.to_string());
    add("target", &verdict.target);
    add("workload", &verdict.workload);
    add("nemesis", &verdict.nemesis);
    add("defects", &verdict.defects.join(" "));
    add("version", &verdict.ordeal);
    if let Some(commit) = &verdict.ordeal_commit {
        add("ordeal_commit", commit);
    }
    if let Some(build) = &verdict.build {
        add("build", &build.to_string());
    }
    out + "    </properties>\n"
}

/// The result of a test case.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CaseResult {
    Passed,
    Skipped,
    Error,
    Failure,
}

impl From<Validity> for CaseResult {
    fn from(validity: Validity) -> Self {
        match validity {
            Validity::Valid => CaseResult::Passed,
            Validity::Unknown => CaseResult::Error,
            Validity::Invalid => CaseResult::Failure,
        }
    }
}

impl From<Exit> for CaseResult {
    fn from(exit: Exit) -> Self {
        match exit {
            Exit::Known => CaseResult::Skipped,
            _ => exit.validity().into(),
        }
    }
}

/// Returns the result of the case for the `axis` with this `name`. A run that exits with 0 has no
/// failure and no error.
fn axis_result(verdict: &Verdict, name: Axis, axis: &AxisVerdict) -> CaseResult {
    let own = Vec::from_iter(
        verdict
            .findings
            .iter()
            .filter(|finding| finding.axis == name),
    );
    let has_only_known = !own.is_empty() && own.iter().all(|finding| finding.known.is_some());
    // `with_known` is set if all findings of the run are known. It says whether the run then
    // passes, or is undecided for another reason.
    match (axis.validity, verdict.with_known) {
        (Validity::Valid, _) => CaseResult::Passed,
        (_, Some(WithKnown::Passed)) => CaseResult::Skipped,
        (_, Some(WithKnown::Undecided)) => {
            // Only an axis that leaves the run undecided is an error.
            let mut checks = axis.findings.iter();
            if name == Axis::Coverage || checks.any(|check| check.validity == Validity::Unknown) {
                CaseResult::Error
            } else {
                CaseResult::Skipped
            }
        }
        _ if has_only_known => CaseResult::Skipped,
        (validity, None) => validity.into(),
    }
}

/// Wraps `body` in a document with one suite. `totals` and `suite` are the elements' attributes.
pub(super) fn document(totals: &str, suite: &str, body: &str) -> String {
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites {totals}>\n  \
         <testsuite {suite}>\n{body}  </testsuite>\n</testsuites>\n"
    )
}

/// Lists every anomaly of `axis`, followed by the command that repeats the run.
fn details(report: &Report<'_>, axis: Axis) -> String {
    // The explained examples come first, with their full text. The others get a title and their
    // message. Anomalies can be equal, so the examples are recognized by their address.
    let explained = &report.summary.anomalies;
    let is_example = |anomaly| {
        report
            .anomalies
            .iter()
            .any(|example| std::ptr::eq(example.anomaly, anomaly))
    };
    let others = anomalies(report.run.verdict).into_iter();
    let others = others.filter(|(.., anomaly)| !is_example(*anomaly));
    let others = others.map(|(axis, _, anomaly)| AnomalyText::titled(axis, anomaly));
    let all = explained.iter().cloned().chain(others);

    let mut text = String::from("\n");
    for anomaly in all.filter(|anomaly| anomaly.axis == axis) {
        let steps = anomaly.steps().collect();
        let lines = [vec![anomaly.sentence], steps, anomaly.details].concat();
        let _ = write!(text, "{}\n\n", lines.join("\n"));
    }
    let _ = writeln!(text, "reproduce: {}", report.run.reproduce);
    text
}

/// Returns the attributes that count the `cases` of a suite.
pub(super) fn counts(cases: impl Iterator<Item = CaseResult>) -> String {
    let cases = Vec::from_iter(cases);
    let count = |result| cases.iter().filter(|case| **case == result).count();
    let failures = count(CaseResult::Failure);
    let errors = count(CaseResult::Error);
    let skipped = match count(CaseResult::Skipped) {
        0 => String::new(),
        skipped => format!(" skipped=\"{skipped}\""),
    };
    let tests = cases.len();
    format!("tests=\"{tests}\" failures=\"{failures}\" errors=\"{errors}\"{skipped}")
}

/// Escapes `text` for XML, including the characters that XML 1.0 cannot represent.
pub(super) fn escaped(text: &str) -> String {
    let text = printable::block(text).replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}");
    maud::html! { (text) }.into_string()
}

/// Renders a test case with `attributes`. Unless it passed, `texts` supplies the type, the message
/// and the body of its failure or error. A skipped case has only the message.
pub(super) fn testcase(attributes: &str, result: CaseResult, texts: [&str; 3]) -> String {
    let [kind, message, details] = texts.map(escaped);
    let problem =
        |element| format!("<{element} type=\"{kind}\" message=\"{message}\">{details}</{element}>");
    let inner = match result {
        CaseResult::Passed => return format!("    <testcase {attributes}/>\n"),
        CaseResult::Skipped => format!("<skipped message=\"{message}\"/>"),
        CaseResult::Error => problem("error"),
        CaseResult::Failure => problem("failure"),
    };
    format!("    <testcase {attributes}>\n      {inner}\n    </testcase>\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::sample::{Sample, assert_well_formed};

    #[test]
    fn untrusted_text_is_escaped() {
        let mut sample = Sample::violated();
        sample.verdict.consistency.summary = "\"/></testcase>\u{0}\u{1b}&\n".into();
        let xml = sample.render(junit);
        assert_well_formed(&xml);
        assert!(!xml.contains(['\u{0}', '\u{1b}']), "{xml}");
        assert!(xml.contains("&quot;/&gt;&lt;/testcase&gt;"), "{xml}");
    }

    #[test]
    fn two_runs_share_no_test_case() {
        let mut sample = Sample::small();
        let first = sample.render(junit);
        sample.verdict.run += "-2";
        let second = sample.render(junit);
        let cases = first.lines().filter(|line| line.contains("<testcase "));
        assert_eq!(cases.filter(|case| !second.contains(case)).count(), 4);
    }
}
