//! `index.html` of a campaign: self-contained but for the links to the reports of its runs.

use super::{CampaignView, heading, in_words, report_of, word};
use crate::campaign::{CaseOutcome, Combination, Group};
use crate::report::figure::{count, length_ms, thousands};
use crate::report::html::document;
use crate::report::table::{TableRow, figure, table};
use maud::{Markup, html};

/// How many valid runs are told one by one before the others are folded away.
const RUNS_OPEN_MAX: usize = 50;

/// The whole page.
pub(crate) fn page(view: &CampaignView<'_>) -> String {
    let summary = view.summary;
    let (word, sentence) = view.headline();
    let body = html! {
        header class=(summary.exit().validity()) {
            p.run { strong { "ordeal" } " · campaign · " (view.name) }
            h1 { span.word { (word) } " " span.sentence { (sentence) } }
            @if let Some(left) = view.left {
                p.defects { "Not all runs are done: " (left) "." }
            }
        }
        main {
            @if !summary.groups.is_empty() {
                section {
                    h2 { "What is wrong" }
                    @for group in &summary.groups { (group_section(group)) }
                }
            }
            section { h2 { "What was tried" } (rows_table(&summary.rows)) }
            section {
                h2 { "Every run" }
                details open[summary.runs.len() <= RUNS_OPEN_MAX] {
                    summary { (count(summary.runs.len() as u64, "run")) }
                    (runs_table(&summary.runs))
                }
            }
        }
    };
    document(&format!("{word}: {}", view.name), &html! {}, &body)
}

fn group_section(group: &Group) -> Markup {
    let exit = group.runs[0].ended();
    html! {
        article.anomaly.(exit.validity()) {
            h3 { (heading(group)) span.badge.(exit.validity()) { (word(exit)) } }
            p.message { (group.runs[0].says) }
            @if let Some(report) = report_of(&group.runs[0]) {
                p { "The shortest run: " a href={ "./" (report) } { (group.runs[0].case) } }
            }
            details open[group.runs.len() <= 3] {
                summary { (count(group.runs.len() as u64, "run")) ", the shortest first" }
                (runs_table(&group.runs))
            }
        }
    }
}

fn rows_table(rows: &[Combination]) -> Markup {
    let heads = ["target", "workload", "nemesis", "runs"];
    let lines = rows.iter().map(|row| {
        TableRow::from(vec![
            html! { (row.target) },
            html! { (row.workload) },
            html! { (row.nemesis) },
            html! { (in_words(&row.exits)) },
        ])
    });
    table(&heads, lines)
}

fn runs_table(runs: &[CaseOutcome]) -> Markup {
    let heads = ["run", "verdict", "main phase", "operations", "finding"];
    let lines = runs.iter().map(|run| {
        TableRow::from(vec![
            html! { @match report_of(run) {
                // A path, whatever it begins with.
                Some(report) => a href={ "./" (report) } { (run.case) },
                None => (run.case),
            } },
            html! { span.answer.(run.ended().validity()) { (word(run.ended())) } },
            figure(length_ms(run.took_ms)),
            figure(thousands(run.operations)),
            html! { (run.says) },
        ])
    });
    table(&heads, lines)
}
