//! Pages over all runs: a list that can be filtered, and two of them side by side. They work
//! without scripts.

mod comparison;

pub(crate) use comparison::comparison;

use super::figure::{count, thousands};
use super::html::document;
use super::table::{TableRow, figure, table};
use crate::verdict::{Exit, Verdict};
use maud::{Markup, PreEscaped, html};
use ordeal_checker::verdict::Validity;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};

/// More runs than these are told by their number.
const RUNS_MAX: usize = 500;
/// The columns that are filtered by a choice among the values that runs have.
const CHOICES: [&str; 5] = ["verdict", "target", "workload", "nemesis", "defect"];
const OWN_STYLE: &str = include_str!("run_list.css");

/// A run in the list.
pub(crate) struct ListedRun {
    /// Its folder, from the results folder on.
    pub(crate) id: String,
    /// What it came to, where it came to something.
    pub(crate) verdict: Option<Verdict>,
    /// Versions and the like, as its report has them.
    pub(crate) facts: Vec<(String, String)>,
    /// Whether it has a page of its own.
    pub(crate) has_report: bool,
    /// The text of its plan.
    pub(crate) plan: String,
}

impl ListedRun {
    /// The folder's own name, which begins with the time.
    pub(crate) fn name(&self) -> &str {
        self.id.rsplit('/').next().unwrap_or_default()
    }

    fn exit(&self) -> Option<Exit> {
        self.verdict.as_ref().map(Verdict::exit)
    }

    /// The verdict in a word.
    fn word(&self) -> &'static str {
        match self.exit() {
            None => "none",
            Some(Exit::Valid) => "valid",
            Some(Exit::Violated) => "violated",
            Some(Exit::NoProgress) => "no-progress",
            Some(_) => "undecided",
        }
    }

    /// What it has in the column of that name: several defects, and without a verdict nothing.
    fn values(&self, column: &str) -> Vec<String> {
        match (column, &self.verdict) {
            ("verdict", _) => vec![self.word().to_owned()],
            ("target", Some(verdict)) => vec![verdict.target.clone()],
            ("workload", Some(verdict)) => vec![verdict.workload.clone()],
            ("nemesis", Some(verdict)) => vec![verdict.nemesis.clone()],
            ("defect", Some(verdict)) => verdict.defects.clone(),
            ("seed", Some(verdict)) => vec![verdict.seed.to_string()],
            _ => Vec::new(),
        }
    }

    fn validity(&self) -> Validity {
        self.exit().map_or(Validity::Unknown, Exit::validity)
    }

    /// What is wrong, or else what was seen.
    fn says(&self) -> &str {
        let Some(verdict) = &self.verdict else {
            return "it goes on still, or was ended before its time";
        };
        // The first of the worst.
        let worst = verdict
            .answers()
            .min_by_key(|(_, answer)| std::cmp::Reverse(answer.validity));
        worst.map_or("", |(_, answer)| answer.summary.as_str())
    }
}

/// Which runs are asked for: a value by column, and under `text` a part of any fact, like a version
/// or a commit, or of the run's name. What is empty is not asked.
#[derive(Debug, Default, Deserialize)]
#[serde(transparent)]
pub(crate) struct Filter(BTreeMap<String, String>);

impl Filter {
    fn asked(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    fn takes(&self, run: &ListedRun) -> bool {
        let fits = |column: &str| match self.asked(column) {
            "" => true,
            asked => run.values(column).iter().any(|value| value == asked),
        };
        let part = self.asked("text").to_lowercase();
        let has = |text: &str| text.to_lowercase().contains(&part);
        let is_fact = |(name, value): &(String, String)| has(name) || has(value);
        let has_text = has(&run.id) || has(run.says()) || run.facts.iter().any(is_fact);
        CHOICES.into_iter().all(fits) && fits("seed") && has_text
    }
}

/// A page of ours with that title.
fn paged(title: &str, body: &Markup) -> String {
    document(title, &html! { style { (PreEscaped(OWN_STYLE)) } }, body)
}

/// Every run that the filter takes.
pub(crate) fn run_list_page(runs: &[ListedRun], campaigns: &[String], filter: &Filter) -> String {
    let taken: Vec<&ListedRun> = runs.iter().filter(|run| filter.takes(run)).collect();
    let is_violated = |run: &&&ListedRun| run.validity() == Validity::Invalid;
    let violated = taken.iter().filter(is_violated).count();
    let all = count(runs.len() as u64, "run");
    let told = match taken.len() {
        _ if runs.is_empty() => "No runs yet: ordeal run makes one.".to_owned(),
        some if some == runs.len() => format!("{all}, {violated} violated"),
        some => format!("{some} of {all}, {violated} violated"),
    };
    let body = html! {
        header {
            p.run { strong { "ordeal" } " · all runs" }
            h1 { span.sentence { (told) } }
        }
        main {
            @if !campaigns.is_empty() {
                p.campaigns {
                    "Campaigns: "
                    @for name in campaigns {
                        @let page = format!("/results/campaigns/{}/index.html", encoded(name));
                        a href=(page) { (name) } " "
                    }
                }
            }
            (filters(runs, filter))
            form action="/compare" method="get" {
                (list(&taken))
                @if taken.len() > RUNS_MAX {
                    p.note { "The newest " (RUNS_MAX) " are shown: filter for others." }
                }
                @if taken.len() > 1 { button type="submit" { "Compare the two that are ticked" } }
            }
        }
    };
    paged("All runs", &body)
}

/// One choice of what there is for each column.
fn filters(runs: &[ListedRun], filter: &Filter) -> Markup {
    let known = |column: &str| -> BTreeSet<String> {
        runs.iter().flat_map(|run| run.values(column)).collect()
    };
    html! {
        form.filters action="/" method="get" {
            @for name in CHOICES {
                label { (name) " "
                    select name=(name) {
                        option value="" { "any" }
                        @for one in known(name) {
                            option value=(one) selected[one == filter.asked(name)] { (one) }
                        }
                    }
                }
            }
            label { "seed " input name="seed" size="8" value=(filter.asked("seed")); }
            label { "version, commit or text " input name="text" value=(filter.asked("text")); }
            button type="submit" { "Filter" }
            a href="/" { "all" }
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
        "operations",
        "says",
    ];
    let lines = runs.iter().take(RUNS_MAX).map(|run| {
        let cell = |column: &str| run.values(column).concat();
        let succeeded = run.verdict.as_ref().map(|verdict| verdict.operations.ok);
        let compare = format!("compare {}", run.name());
        TableRow::from(vec![
            html! { input type="checkbox" name="run" value=(run.id) aria-label=(compare); },
            html! { (title(run)) br; a.note href={ "/archive/" (encoded(&run.id)) } { "archive" } },
            html! { span.answer.(run.validity()) { (run.word()) } },
            html! {
                (cell("target"))
                @for defect in run.values("defect") { br; code { (defect) } }
            },
            html! { (cell("workload")) },
            html! { (cell("nemesis")) },
            figure(cell("seed")),
            figure(succeeded.map_or(String::new(), thousands)),
            html! { (run.says()) },
        ])
    });
    table(&heads, lines)
}

/// Its name, with a link to its page where it has one, or to its plan.
fn title(run: &ListedRun) -> Markup {
    let file = match run.has_report {
        true => "report.html",
        false => "plan.toml",
    };
    html! { a href={ "/results/" (encoded(&run.id)) "/" (file) } { (run.name()) } }
}

/// A path as a link has it.
fn encoded(path: &str) -> String {
    let mut out = String::new();
    for byte in path.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'/' | b'-' | b'_' | b'.' | b'~' => {
                out.push(byte.into());
            }
            _ => out.push_str(&format!("%{byte:02X}")),
        }
    }
    out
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
    fn a_filter_takes_what_fits_all_of_it() {
        let runs = [run(1, "kv 1.0 (a1b2c3)"), run(2, "kv 1.1 (d4e5f6)")];
        let taken = |filter: Filter| -> Vec<&str> {
            runs.iter()
                .filter(|run| filter.takes(run))
                .map(ListedRun::name)
                .collect()
        };
        let only = |name: &str, value: &str| Filter([(name.into(), value.into())].into());
        assert_eq!(taken(Filter::default()), ["2026-1", "2026-2"]);
        assert_eq!(taken(only("seed", "2")), ["2026-2"]);
        assert_eq!(taken(only("text", "A1B2")), ["2026-1"]);
        assert_eq!(taken(only("verdict", "none")), [""; 0]);
    }

    #[test]
    fn names_of_folders_are_text_and_no_markup() {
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
