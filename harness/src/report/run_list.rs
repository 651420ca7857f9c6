//! The pages of `ordeal serve`: a filterable list of runs, a comparison of two runs, and the files
//! of a run. None needs scripts.

mod comparison;
mod history;
mod listing;

pub(crate) use comparison::comparison;
pub(crate) use history::history_page;
pub(crate) use listing::{Listing, listing_page};

use super::Summary;
use super::html::document;
use super::table::{TableRow, cells, figure, table};
use crate::verdict::{AxisVerdict, Exit, Verdict};
use maud::{Markup, PreEscaped, html};
use ordeal_checker::render::{counted, grouped};
use ordeal_checker::verdict::Validity;
use serde::Deserialize;
use std::collections::BTreeSet;

/// The maximum number of runs in the list.
const RUNS_MAX: usize = 500;
const OWN_STYLE: &str = include_str!("run_list.css");

/// A run in the list.
pub(crate) struct ListedRun {
    /// The run's directory, relative to the results directory.
    pub(crate) id: String,
    /// The verdict, or `None` if the run is in progress or was killed.
    pub(crate) verdict: Option<Verdict>,
    /// Name-value pairs that describe the environment, such as versions.
    pub(crate) facts: Vec<(String, String)>,
    /// Whether the run has a `report.html`.
    pub(crate) has_report: bool,
    /// The contents of `plan.toml`.
    pub(crate) plan: String,
}

impl ListedRun {
    /// Returns the name of the run's directory, which starts with a timestamp.
    pub(crate) fn name(&self) -> &str {
        self.id.rsplit('/').next().unwrap_or_default()
    }

    fn exit(&self) -> Option<Exit> {
        self.verdict.as_ref().map(Verdict::status)
    }

    /// Returns the verdict as the value of the `verdict` filter.
    fn word(&self) -> &'static str {
        match self.exit() {
            None => "none",
            Some(Exit::Valid) => "valid",
            Some(Exit::Known) => "known",
            Some(Exit::Violated) => "violated",
            Some(Exit::NoProgress) => "no-progress",
            Some(_) => "undecided",
        }
    }

    fn validity(&self) -> Validity {
        self.exit().map_or(Validity::Unknown, Exit::validity)
    }

    fn headline(&self) -> String {
        match &self.verdict {
            Some(verdict) => Summary::of_run(verdict, Vec::new()).headline,
            None => "no verdict: the run is in progress or was killed".to_owned(),
        }
    }

    /// Returns the summary of the worst axis, or an empty string if all are valid.
    fn detail(&self) -> &str {
        match self.worst_axis() {
            Some(axis) if axis.validity != Validity::Valid => &axis.summary,
            _ => "",
        }
    }

    /// Returns the first of the axes with the worst result.
    fn worst_axis(&self) -> Option<&AxisVerdict> {
        let axes = self.verdict.as_ref()?.all_axes().map(|(_, axis)| axis);
        axes.min_by_key(|axis| std::cmp::Reverse(axis.validity))
    }
}

/// The filter of the run list. An empty field matches every run.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Filter {
    pub(crate) verdict: String,
    pub(crate) target: String,
    pub(crate) workload: String,
    pub(crate) nemesis: String,
    pub(crate) defect: String,
    pub(crate) seed: String,
    /// A case-insensitive substring of the run's path, its summary, or a fact such as a commit.
    pub(crate) text: String,
}

impl Filter {
    fn matches(&self, run: &ListedRun) -> bool {
        let passes = |wanted: &str, matches: fn(&Verdict, &str) -> bool| {
            wanted.is_empty()
                || run
                    .verdict
                    .as_ref()
                    .is_some_and(|verdict| matches(verdict, wanted))
        };
        (self.verdict.is_empty() || self.verdict == run.word())
            && passes(&self.target, |verdict, wanted| verdict.target == wanted)
            && passes(&self.workload, |verdict, wanted| verdict.workload == wanted)
            && passes(&self.nemesis, |verdict, wanted| verdict.nemesis == wanted)
            && passes(&self.seed, |verdict, wanted| {
                verdict.seed.to_string() == wanted
            })
            && passes(&self.defect, |verdict, wanted| {
                verdict.defects.iter().any(|defect| defect == wanted)
            })
            && (self.text.is_empty() || self.matches_text(run))
    }

    fn matches_text(&self, run: &ListedRun) -> bool {
        let wanted = self.text.to_lowercase();
        let is_match = |text: &str| text.to_lowercase().contains(&wanted);
        let mut facts = run.facts.iter();
        is_match(&run.id)
            || facts.any(|(name, value)| is_match(name) || is_match(value))
            || is_match(&run.headline())
            || run.worst_axis().is_some_and(|axis| is_match(&axis.summary))
    }
}

/// Wraps `body` in an HTML document with the style of these pages.
fn wrap_page(title: &str, body: &Markup) -> String {
    document(title, &html! { style { (PreEscaped(OWN_STYLE)) } }, body)
}

/// Renders the list of the runs that match `filter`.
pub(crate) fn run_list_page(runs: &[ListedRun], campaigns: &[String], filter: &Filter) -> String {
    let matching: Vec<&ListedRun> = runs.iter().filter(|run| filter.matches(run)).collect();
    let violated = matching
        .iter()
        .filter(|run| run.validity() == Validity::Invalid)
        .count();
    let heading = match (matching.len(), runs.len()) {
        (_, 0) => "No runs yet. Start one with `ordeal run`.".to_owned(),
        (some, all) if some == all => format!("{}, {violated} failed", counted(all, "run")),
        (some, all) => format!("{some} of {}, {violated} failed", counted(all, "run")),
    };

    let body = html! {
        header {
            p.run { strong { "ordeal" } " · all runs" }
            h1 { span.sentence { (heading) } }
        }
        main {
            @if !campaigns.is_empty() {
                p.campaigns {
                    "Campaigns: "
                    @for name in campaigns {
                        @let page = format!("/results/campaigns/{}/index.html", encode_path(name));
                        a href=(page) { (name) } " ("
                        a href={ "/history/" (encode_path(name)) } { "over time" } ") "
                    }
                }
            }
            (filters(runs, filter))
            form action="/compare" method="get" {
                (list(&matching))
                @if matching.len() > RUNS_MAX {
                    p.note { "Showing the newest " (RUNS_MAX) " runs. Filter to find others." }
                }
                @if matching.len() > 1 { button type="submit" { "Compare two selected runs" } }
            }
        }
    };
    wrap_page("All runs", &body)
}

/// Renders the filter form, with the values that occur in `runs` as choices.
fn filters(runs: &[ListedRun], filter: &Filter) -> Markup {
    let verdicts = || runs.iter().filter_map(|run| run.verdict.as_ref());
    let values_of =
        |part: fn(&Verdict) -> &str| -> BTreeSet<&str> { verdicts().map(part).collect() };
    let defects = verdicts().flat_map(|verdict| verdict.defects.iter().map(String::as_str));
    let select = |name: &str, chosen: &str, known: BTreeSet<&str>| {
        html! {
            label { (name) " "
                select name=(name) {
                    option value="" { "any" }
                    @for choice in known {
                        option value=(choice) selected[choice == chosen] { (choice) }
                    }
                }
            }
        }
    };

    html! {
        form.filters action="/" method="get" {
            (select("verdict", &filter.verdict, runs.iter().map(ListedRun::word).collect()))
            (select("target", &filter.target, values_of(|verdict| &verdict.target)))
            (select("workload", &filter.workload, values_of(|verdict| &verdict.workload)))
            (select("nemesis", &filter.nemesis, values_of(|verdict| &verdict.nemesis)))
            (select("defect", &filter.defect, defects.collect()))
            label { "seed " input name="seed" size="8" value=(filter.seed); }
            label { "version, commit or text " input name="text" value=(filter.text); }
            button type="submit" { "Filter" }
            a href="/" { "Clear" }
        }
    }
}

fn list(runs: &[&ListedRun]) -> Markup {
    let heads = [
        "",
        "run",
        "verdict",
        "target",
        "workload",
        "nemesis",
        "seed",
        "ok operations",
        "summary",
    ];

    let lines = runs.iter().take(RUNS_MAX).map(|run| {
        let verdict = run.verdict.as_ref();
        let cell = |part: fn(&Verdict) -> String| verdict.map_or(String::new(), part);
        let headline = run.headline();
        let detail = run.detail();
        let compare = format!("compare {}", run.name());
        let archive = format!("/archive/{}", encode_path(&run.id));
        let defects = verdict.iter().flat_map(|verdict| &verdict.defects);
        cells![
            html! { input type="checkbox" name="run" value=(run.id) aria-label=(compare); },
            html! {
                (title(run)) br;
                a.note href={ "/results/" (encode_path(&run.id)) } { "files" }
                " " a.note href=(archive) { "archive" }
            },
            html! { span.answer.(run.validity()) { (run.word()) } },
            html! { (cell(|verdict| verdict.target.clone()))
            @for defect in defects { br; code { (defect) } } },
            cell(|verdict| verdict.workload.clone()),
            cell(|verdict| verdict.nemesis.clone()),
            figure(cell(|verdict| verdict.seed.to_string())),
            figure(cell(|verdict| grouped(verdict.operations.ok))),
            html! { (headline) @if !detail.is_empty() { p.note { (detail) } } },
        ]
    });
    table(&heads, lines)
}

/// Renders the run's name as a link to its report, or to its plan if it has no report.
fn title(run: &ListedRun) -> Markup {
    let file = if run.has_report {
        "report.html"
    } else {
        "plan.toml"
    };
    html! { a href={ "/results/" (encode_path(&run.id)) "/" (file) } { (run.name()) } }
}

/// Percent-encodes `path`, which may contain any character, for a URL or a Markdown link.
pub(super) fn encode_path(path: &str) -> String {
    let encode = |byte: u8| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'/' | b'-' | b'_' | b'.' | b'~' => {
            char::from(byte).to_string()
        }
        _ => format!("%{byte:02X}"),
    };
    path.bytes().map(encode).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(seed: u64, fact: &str) -> ListedRun {
        let verdict = crate::report::sample::Sample::small().verdict;
        ListedRun {
            id: format!("runs/2026-{seed}"),
            verdict: Some(Verdict { seed, ..verdict }),
            facts: vec![("version".into(), fact.into())],
            has_report: true,
            plan: String::new(),
        }
    }

    #[test]
    fn filter_requires_all_fields_to_match() {
        let runs = [run(1, "kv 1.0 (a1b2c3)"), run(2, "kv 1.1 (d4e5f6)")];
        let matching = |change: fn(&mut Filter)| {
            let mut filter = Filter::default();
            change(&mut filter);
            let found = runs.iter().filter(|run| filter.matches(run));
            Vec::from_iter(found.map(ListedRun::name)).join(" ")
        };
        assert_eq!(matching(|_| {}), "2026-1 2026-2");
        assert_eq!(matching(|filter| filter.seed = "2".into()), "2026-2");
        assert_eq!(matching(|filter| filter.text = "A1B2".into()), "2026-1");
        assert_eq!(matching(|filter| filter.verdict = "none".into()), "");
    }

    #[test]
    fn directory_names_are_escaped() {
        let mut odd = run(1, "");
        odd.id = "runs/<b>%\"x".into();
        let page = run_list_page(&[odd], &[], &Filter::default());
        assert!(
            page.contains("/results/runs/%3Cb%3E%25%22x/report.html"),
            "{page}"
        );
        assert!(!page.contains("<b>%"), "{page}");
    }
}
