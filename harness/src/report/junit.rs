//! Renders `junit.xml`, with one test case per axis.
//!
//! An invalid axis is a JUnit failure and an unknown axis is a JUnit error, so that neither passes
//! and the two can be distinguished.

use super::figure::seconds;
use super::sentence::anomalies;
use super::summary::AnomalyText;
use super::{Report, text};
use crate::printable;
use ordeal_checker::verdict::Validity;
use std::fmt::Write as _;

/// Renders the verdict as a JUnit report.
pub(crate) fn junit(report: &Report<'_>) -> String {
    let verdict = report.run.verdict;
    let checking = seconds(verdict.timing.checking_ms);
    let totals = counts(verdict.all_axes().map(|(_, axis)| axis.validity));
    let mut out = String::from("    <properties>\n");
    let seed = verdict.seed.to_string();
    let defects_on = verdict.defects.join(" ");
    for (name, value) in [
        ("run", verdict.run.as_str()),
        ("seed", &seed),
        ("target", &verdict.target),
        ("workload", &verdict.workload),
        ("nemesis", &verdict.nemesis),
        ("defects", &defects_on),
        ("version", &verdict.ordeal),
    ] {
        let value = escaped(value);
        let _ = writeln!(out, "      <property name=\"{name}\" value=\"{value}\"/>");
    }
    out.push_str("    </properties>\n");
    let class = escaped(&format!("ordeal.{}.{}", verdict.target, verdict.workload));
    // GitLab shows only the first of several cases with the same name.
    let run = escaped(&verdict.run);
    for (name, axis) in verdict.all_axes() {
        let case = format!("classname=\"{class}\" name=\"{name} ({run})\"");
        let (kind, details) = (axis.validity.to_string(), details(report, name));
        out += &testcase(&case, axis.validity, [&kind, &axis.summary, &details]);
    }
    let _ = writeln!(
        out,
        "    <system-out>{}</system-out>",
        escaped(&text(report))
    );
    let suite = format!("name=\"ordeal\" {totals} time=\"{checking}\"");
    document(&totals, &suite, &out)
}

/// Wraps `body` in a document with one suite. `totals` and `suite` are the elements' attributes.
pub(super) fn document(totals: &str, suite: &str, body: &str) -> String {
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites {totals}>\n  \
         <testsuite {suite}>\n{body}  </testsuite>\n</testsuites>\n"
    )
}

/// Lists every anomaly of `axis`, followed by the command that repeats the run.
fn details(report: &Report<'_>, axis: &str) -> String {
    let explained = &report.summary.anomalies;
    let is_example = |anomaly| {
        report
            .anomalies
            .iter()
            .any(|it| std::ptr::eq(it.anomaly, anomaly))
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

/// Returns the `tests`, `failures` and `errors` attributes of a suite with these `cases`.
pub(super) fn counts(cases: impl Iterator<Item = Validity>) -> String {
    let cases: Vec<Validity> = cases.collect();
    let count = |validity| cases.iter().filter(|case| **case == validity).count();
    let (failures, errors) = (count(Validity::Invalid), count(Validity::Unknown));
    let tests = cases.len();
    format!("tests=\"{tests}\" failures=\"{failures}\" errors=\"{errors}\"")
}

/// Escapes `text` for XML, including the characters that XML 1.0 cannot represent.
pub(super) fn escaped(text: &str) -> String {
    let text = printable::block(text).replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}");
    maud::html! { (text) }.into_string()
}

/// Renders a test case with `attributes`. Unless it is valid, `texts` supplies the type, the
/// message and the body of its failure or error.
pub(super) fn testcase(attributes: &str, validity: Validity, texts: [&str; 3]) -> String {
    let element = match validity {
        Validity::Valid => return format!("    <testcase {attributes}/>\n"),
        Validity::Unknown => "error",
        Validity::Invalid => "failure",
    };
    let [kind, message, details] = texts.map(escaped);
    let inner = format!("<{element} type=\"{kind}\" message=\"{message}\">{details}</{element}>");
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
