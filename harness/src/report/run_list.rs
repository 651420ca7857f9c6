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
use std::collections::BTreeSet;

/// More runs than these are told by their number.
const RUNS_MAX: usize = 500;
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

/// Which runs are asked for; what is empty is not asked.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Filter {
    pub(crate) verdict: String,
    pub(crate) target: String,
    pub(crate) workload: String,
    pub(crate) nemesis: String,
    pub(crate) defect: String,
    pub(crate) seed: String,
    /// A part of any fact, like a version or a commit, or of the run's name.
    pub(crate) text: String,
}

impl Filter {
    fn takes(&self, run: &ListedRun) -> bool {
        let is = |asked: &str, found: &str| asked.is_empty() || asked == found;
        let has = |text: &str| text.to_lowercase().contains(&self.text.to_lowercase());
        let is_told = || {
            run.facts
                .iter()
                .any(|(name, value)| has(name) || has(value))
        };
        let is_texted = self.text.is_empty() || has(&run.id) || has(run.says()) || is_told();
        let Some(verdict) = &run.verdict else {
            let others = [
                &self.target,
                &self.workload,
                &self.nemesis,
                &self.defect,
                &self.seed,
            ];
            return is(&self.verdict, "none")
                && others.iter().all(|one| one.is_empty())
                && is_texted;
        };
        let has_defect = verdict.defects.contains(&self.defect);
        is(&self.verdict, run.word())
            && is(&self.target, &verdict.target)
            && is(&self.workload, &verdict.workload)
            && is(&self.nemesis, &verdict.nemesis)
            && is(&self.seed, &verdict.seed.to_string())
            && (self.defect.is_empty() || has_defect)
            && is_texted
    }
}

/// A page of ours with that title.
fn paged(title: &str, body: &Markup) -> String {
    document(title, &html! { style { (PreEscaped(OWN_STYLE)) } }, body)
}

/// Every run that the filter takes.
pub(crate) fn run_list_page(runs: &[ListedRun], campaigns: &[String], filter: &Filter) -> String {
    let taken: Vec<&ListedRun> = runs.iter().filter(|run| filter.takes(run)).collect();
    let violated = taken
        .iter()
        .filter(|run| run.validity() == Validity::Invalid)
        .count();
    let told = match (taken.len(), runs.len()) {
        (_, 0) => "No runs yet: ordeal run makes one.".to_owned(),
        (some, all) if some == all => format!("{}, {violated} violated", count(all as u64, "run")),
        (some, all) => format!(
            "{some} of {}, {violated} violated",
            count(all as u64, "run")
        ),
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
    let verdicts = || runs.iter().filter_map(|run| run.verdict.as_ref());
    let of = |part: fn(&Verdict) -> &str| -> BTreeSet<&str> { verdicts().map(part).collect() };
    let defects = verdicts().flat_map(|verdict| verdict.defects.iter().map(String::as_str));
    let choices = [
        (
            "verdict",
            &filter.verdict,
            runs.iter().map(ListedRun::word).collect(),
        ),
        ("target", &filter.target, of(|verdict| &verdict.target)),
        (
            "workload",
            &filter.workload,
            of(|verdict| &verdict.workload),
        ),
        ("nemesis", &filter.nemesis, of(|verdict| &verdict.nemesis)),
        ("defect", &filter.defect, defects.collect()),
    ];
    html! {
        form.filters action="/" method="get" {
            @for (name, chosen, known) in choices {
                label { (name) " "
                    select name=(name) {
                        option value="" { "any" }
                        @for one in known { option value=(one) selected[one == chosen] { (one) } }
                    }
                }
            }
            label { "seed " input name="seed" size="8" value=(filter.seed); }
            label { "version, commit or text " input name="text" value=(filter.text); }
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
        let verdict = run.verdict.as_ref();
        let told = |part: fn(&Verdict) -> String| verdict.map_or(String::new(), part);
        let compare = format!("compare {}", run.name());
        let defects = verdict.iter().flat_map(|verdict| &verdict.defects);
        TableRow::from(vec![
            html! { input type="checkbox" name="run" value=(run.id) aria-label=(compare); },
            html! { (title(run)) br; a.note href={ "/archive/" (encoded(&run.id)) } { "archive" } },
            html! { span.answer.(run.validity()) { (run.word()) } },
            html! { (told(|verdict| verdict.target.clone()))
            @for defect in defects { br; code { (defect) } } },
            html! { (told(|verdict| verdict.workload.clone())) },
            html! { (told(|verdict| verdict.nemesis.clone())) },
            figure(told(|verdict| verdict.seed.to_string())),
            figure(told(|verdict| thousands(verdict.operations.ok))),
            html! { (run.says()) },
        ])
    });
    table(&heads, lines)
}

/// Its name, with a link to its page where it has one, or to its plan.
fn title(run: &ListedRun) -> Markup {
    let file = if run.has_report {
        "report.html"
    } else {
        "plan.toml"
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
        let all = Filter::default;
        assert_eq!(taken(all()), ["2026-1", "2026-2"]);
        let seed = Filter {
            seed: "2".into(),
            ..all()
        };
        assert_eq!(taken(seed), ["2026-2"]);
        let text = Filter {
            text: "A1B2".into(),
            ..all()
        };
        assert_eq!(taken(text), ["2026-1"]);
        let none = Filter {
            verdict: "none".into(),
            ..all()
        };
        assert_eq!(taken(none), [""; 0]);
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
