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
use super::sentence::title;
use crate::campaign::{CaseOutcome, Group, Summary};
use crate::verdict::Exit;
use std::cmp::Reverse;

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
        let (exits, planned) = (self.summary.exits(), self.summary.planned);
        let all = count(planned as u64, "run");
        let done = match exits.len() {
            done if done == planned => all,
            done => format!("{} of {all}", thousands(done as u64)),
        };
        let word = if exits.is_empty() {
            "Nothing done"
        } else {
            title(self.summary.exit())
        };
        (word, format!("{done}: {}", in_words(&exits)))
    }
}

/// `2 violated, 12 valid`: the worst first.
fn in_words(exits: &[Exit]) -> String {
    let mut exits = exits.to_vec();
    exits.sort_by_key(|exit| Reverse(exit.severity()));
    let each = exits.chunk_by(Exit::eq);
    let each = each.map(|same| format!("{} {}", thousands(same.len() as u64), word(same[0])));
    if exits.is_empty() {
        "none yet".to_owned()
    } else {
        each.collect::<Vec<_>>().join(", ")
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
    let file = if run.is_judged() {
        "report.html"
    } else {
        "log.txt"
    };
    Some(kept.join(file).display().to_string())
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
