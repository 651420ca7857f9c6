//! A campaign on one page, in one Markdown summary, in one JUnit file and on the terminal: what
//! looks alike is told once, with its shortest run.

mod junit;
mod markdown;
mod page;
mod text;

pub(crate) use junit::junit;
pub(crate) use markdown::markdown;
pub(crate) use page::page;
pub(crate) use text::{line, text};

use super::figure::{count, thousands};
use crate::campaign::{CaseOutcome, Counts, Group, Summary};
use crate::verdict::Exit;

/// Everything that is told of a campaign.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CampaignView<'a> {
    /// What it is called.
    pub(crate) name: &'a str,
    /// What came of it.
    pub(crate) summary: &'a Summary,
    /// Why runs are left that nobody has done, if so.
    pub(crate) left: Option<&'a str>,
}

/// What runs amount to, in a word.
fn word(exit: Exit) -> &'static str {
    match exit {
        Exit::Valid => "valid",
        Exit::Violated => "violated",
        Exit::NoProgress => "no progress",
        Exit::Undecided | Exit::Interrupted(_) => "undecided",
        Exit::Usage | Exit::Harness => "without a verdict",
    }
}

impl CampaignView<'_> {
    /// All in a word and a sentence.
    fn headline(&self) -> (&'static str, String) {
        let Summary {
            planned, counts, ..
        } = self.summary;
        let done = match counts.all() == *planned {
            true => count(*planned as u64, "run"),
            false => format!(
                "{} of {}",
                thousands(counts.all() as u64),
                count(*planned as u64, "run")
            ),
        };
        let word = match (counts.all(), self.summary.exit()) {
            (0, _) => "Nothing done",
            (_, Exit::Valid) => "Valid",
            (_, Exit::Violated) => "Violated",
            (_, Exit::NoProgress) => "No progress",
            (_, Exit::Undecided | Exit::Interrupted(_)) => "Undecided",
            (_, Exit::Usage | Exit::Harness) => "Failed",
        };
        (word, format!("{done}: {}", in_words(counts)))
    }
}

/// `12 valid, 2 violated`.
fn in_words(counts: &Counts) -> String {
    let each = [
        (counts.violated, word(Exit::Violated)),
        (counts.no_progress, word(Exit::NoProgress)),
        (counts.failed, word(Exit::Harness)),
        (counts.undecided, word(Exit::Undecided)),
        (counts.valid, word(Exit::Valid)),
    ];
    let told = each.into_iter().filter(|(count, _)| *count > 0);
    let told: Vec<String> = told
        .map(|(count, word)| format!("{} {word}", thousands(count as u64)))
        .collect();
    match told.is_empty() {
        true => "none yet".to_owned(),
        false => told.join(", "),
    }
}

/// `consistency: nonlinearizable, after a partition`.
fn heading(group: &Group) -> String {
    let signature = &group.signature;
    let kind = signature.kind.replace(['_', '-'], " ");
    match signature.cause.as_str() {
        "" => format!("{}: {kind}", signature.axis),
        cause => format!("{}: {kind} ({cause})", signature.axis),
    }
}

/// Where the report of a run is, seen from the campaign's folder.
fn report_of(run: &CaseOutcome) -> Option<String> {
    let kept = run.kept.as_ref()?;
    let is_told = run.ended() != Exit::Harness;
    Some(
        kept.join(if is_told { "report.html" } else { "log.txt" })
            .display()
            .to_string(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::sample;
    use crate::report::sample::assert_well_formed;

    fn render<T>(way: impl Fn(&CampaignView<'_>) -> T) -> T {
        let (cases, outcomes) = sample();
        let summary = Summary::of(&cases, &outcomes);
        way(&CampaignView {
            name: "nightly <1>",
            summary: &summary,
            left: Some("the budget of 1h is spent"),
        })
    }

    #[test]
    fn every_form_says_how_many_and_leads_to_the_shortest_run_of_each_kind() {
        let parts = [
            "5 of 6 runs: 3 violated, 1 undecided, 1 valid",
            "the budget of 1h is spent",
            "consistency: nonlinearizable (partition)",
        ];
        for form in [render(page), render(markdown), render(text)] {
            for part in parts {
                assert!(form.contains(part), "{part} in {form}");
            }
            let place = |case: &str| form.find(&format!("cases/{case}/runs/latest/report.html"));
            let (short, long) = (
                place("raft-register-mixed-3"),
                place("raft-register-mixed-2"),
            );
            assert!(
                short.is_some() && (long.is_none() || short < long),
                "{form}"
            );
        }
        assert!(
            render(page).contains("The shortest run: <a href=\"./cases/raft-register-mixed-3/")
        );
        assert!(!render(page).contains("<1>"));
    }

    #[test]
    fn every_run_is_a_test_case() {
        let xml = render(junit);
        assert_well_formed(&xml);
        assert!(
            xml.contains("tests=\"5\" failures=\"3\" errors=\"1\""),
            "{xml}"
        );
        assert_eq!(xml.matches("<testcase ").count(), 5);
        assert!(xml.contains("name=\"raft-set-mixed-2\""), "{xml}");
    }
}
