//! Renders a campaign as HTML, Markdown, JUnit XML and terminal text. Runs with the same signature
//! are grouped, shortest first.

mod junit;
mod markdown;
mod page;
mod text;

pub(crate) use junit::junit;
pub(crate) use markdown::markdown;
pub(crate) use page::page;
pub(crate) use text::{line, text};

use super::sentence::title;
use crate::campaign::SettingCoverage;
use crate::campaign::{CaseOutcome, Group, Summary};
use crate::verdict::Exit;
use ordeal_checker::render::{counted, grouped};
use std::cmp::Reverse;

/// The input of the campaign renderers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CampaignView<'a> {
    /// The campaign's name.
    pub(crate) name: &'a str,
    /// The campaign's results.
    pub(crate) summary: &'a Summary,
    /// The reason why some runs have not finished, if any have not.
    pub(crate) left: Option<&'a str>,
}

/// Returns the label for runs with the status `exit`.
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
    /// Returns each log event and coverage assertion, with the share of runs that reached it.
    fn events(&self) -> Vec<(&str, String)> {
        let (all, events) = (
            counted(self.summary.runs.len(), "run"),
            self.summary.events(),
        );
        let share = |(name, runs)| (name, format!("{} of {all}", grouped(runs)));
        events.into_iter().map(share).collect()
    }

    /// Returns the share of the pairs of theme and setting that were covered, if there are any.
    fn pairs(&self) -> Option<String> {
        let settings = self.summary.settings.iter();
        let covered: usize = settings.clone().map(|it| it.covered.len()).sum();
        let all = covered + settings.map(|it| it.missing.len()).sum::<usize>();
        (all > 0).then(|| format!("{covered} of {all} pairs of a theme and a setting were covered"))
    }

    /// Returns each setting, and the themes that were tested with it.
    fn settings(&self) -> Vec<(String, String)> {
        let describe = |it: &SettingCoverage| {
            let missing = Vec::from_iter(it.missing.iter().map(String::as_str)).join(", ");
            let themes = match (it.covered.len(), missing.as_str()) {
                (0, _) => "no theme".to_owned(),
                (count, "") => format!("every theme that applies ({count})"),
                (count, _) => format!("{}, but not {missing}", counted(count, "theme")),
            };
            (format!("{}, {}", it.target, it.setting), themes)
        };
        self.summary.settings.iter().map(describe).collect()
    }

    /// Returns the overall result and a summary of the counts.
    fn headline(&self) -> (&'static str, String) {
        let (exits, planned) = (self.summary.exits(), self.summary.planned);
        let all = counted(planned, "run");
        let done = match exits.len() {
            done if done == planned => all,
            done => format!("{} of {all}", grouped(done)),
        };
        let word = if exits.is_empty() {
            "No results"
        } else {
            title(self.summary.exit())
        };
        let runs = self.summary.runs.iter();
        let limit = match runs.filter(|it| it.unprivileged).count() {
            0 => String::new(),
            count => format!("; {count} had no namespaces, and so no power loss or file damage"),
        };
        (word, format!("{done}: {}{limit}", tally(&exits)))
    }
}

/// Counts runs by status, most severe first: `2 violated, 12 valid`.
fn tally(exits: &[Exit]) -> String {
    let mut exits = exits.to_vec();
    exits.sort_by_key(|exit| Reverse(exit.severity()));
    let each = exits.chunk_by(Exit::eq);
    let each = each.map(|same| format!("{} {}", grouped(same.len()), word(same[0])));
    let all = each.reduce(|all, next| format!("{all}, {next}"));
    all.unwrap_or_else(|| "none yet".to_owned())
}

/// Returns the heading of a group: `consistency: nonlinearizable (partition)`.
fn heading(group: &Group) -> String {
    let signature = &group.signature;
    let kind = signature.kind.replace(['_', '-'], " ");
    match signature.cause.as_str() {
        "" => format!("{}: {kind}", signature.axis),
        cause => format!("{}: {kind} ({cause})", signature.axis),
    }
}

/// Returns the path of a run's report, or of its log, relative to the campaign directory.
fn report_of(run: &CaseOutcome) -> Option<String> {
    let kept = run.kept.as_ref()?;
    let file = if run.has_verdict() {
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
            left: Some("the time budget of 1h ran out"),
        })
    }

    #[test]
    fn every_format_links_the_shortest_run_first() {
        insta::assert_snapshot!("text", render(text));
        insta::assert_snapshot!("markdown", render(markdown));
        let form = render(page);
        assert!(form.contains("1h") && form.contains("nonlinearizable"));
        let position = |seed| form.find(&format!("register-mixed-{seed}/runs/latest/report.html"));
        assert!(position(3).is_some_and(|short| position(2).is_none_or(|long| short < long)));
        assert!(render(page).contains("<a href=\"./cases/raft-register-mixed-3/"));
        assert!(!render(page).contains("<1>"));
    }

    #[test]
    fn every_run_is_a_test_case() {
        let xml = render(junit);
        assert_well_formed(&xml);
        assert!(xml.contains(r#"tests="5" failures="3" errors="1""#));
        assert_eq!(xml.matches("<testcase ").count(), 5);
        assert!(xml.contains("name=\"raft-set-mixed-2\""), "{xml}");
    }

    #[test]
    fn untrusted_text_is_inert_in_markdown() {
        let hostile = "`>) ![a](https://b.invalid) www.c.invalid **d** $e$ <f>\u{1b}[H\n# g";
        let (mut cases, mut outcomes) = sample();
        cases[2].case = hostile.into();
        let run = &mut outcomes[2];
        (run.case, run.summary) = (hostile.into(), hostile.into());
        run.kept = Some(hostile.into());
        run.signature.as_mut().unwrap().cause = hostile.into();
        let text = markdown(&CampaignView {
            name: hostile,
            summary: &Summary::of(&cases, &outcomes),
            left: None,
        });
        for active in "![|s://|www.c.invalid |**| $|<|\u{1b}|\n# ".split('|') {
            assert!(!text.contains(active), "{active:?} in {text}");
        }
    }
}
