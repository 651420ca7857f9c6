//! Reports the outcomes and latencies of each type of operation, and the most frequent errors.

use super::clients::HistoryView;
use super::figure::length;
use super::table::{TableRow, cells, figure, table};
use crate::facts::{FrequentError, OutcomeCount, Outcomes};
use maud::{Markup, html};
use ordeal_checker::history::EventKind;
use ordeal_checker::render::grouped;

fn outcome(error: &FrequentError) -> &'static str {
    match error.outcome {
        EventKind::Fail => "failed",
        _ => "indeterminate",
    }
}

/// Names the types of operations that mostly did not succeed, each with its most frequent error.
/// Types with less than a tenth of all operations are left out.
pub(super) fn dominant_failures(outcomes: &Outcomes) -> Option<String> {
    let total = |count: &OutcomeCount| count.ok + count.fail + count.info;
    let all: u64 = outcomes.by_operation.values().map(total).sum();
    let counts = outcomes.by_operation.iter();
    let failing = counts.filter(|(_, it)| it.fail + it.info > it.ok && total(it) * 10 >= all);
    let parts = failing.map(|(f, count)| {
        let error = outcomes.errors.iter().find(|error| error.f == *f);
        let error = error.map_or(String::new(), |it| {
            let (count, code, message) = (grouped(it.count), &it.code, &it.message);
            let rest = message.chars().nth(60).map_or("", |_| "…");
            format!(", {count} with {code}: {message:.60}{rest}")
        });
        let [some, all] = [count.fail + count.info, total(count)].map(grouped);
        format!("{some} of {all} {f} operations did not succeed{error}")
    });
    parts.reduce(|all, part| format!("{all}; {part}"))
}

/// Renders the tables of outcomes and errors.
pub(super) fn outcomes_section(clients: &HistoryView) -> Markup {
    let (by_operation, errors) = (&clients.outcomes.by_operation, &clients.outcomes.errors);
    let rows = clients.latencies.iter().filter_map(|(f, latencies)| {
        let OutcomeCount { ok, fail, info } = *by_operation.get(f)?;
        let cell = |count: u64, index: usize| {
            let it = &latencies[index];
            html! {
                (figure(grouped(count)))
                @if let Some((median, p99)) = it.percentile(50).zip(it.percentile(99)) {
                    " " span.note { "in " (length(median)) ", " (length(p99)) }
                }
            }
        };
        Some(cells![f, cell(ok, 0), cell(fail, 1), cell(info, 2)])
    });
    let error_rows = errors.iter().map(|it| {
        let count = figure(grouped(it.count));
        cells![count, it.f, outcome(it), it.code, it.message]
    });
    html! {
        @if clients.count > 0 {
            section #operations {
                h2 { "Operations" }
                p.note { "Each count is followed by the median latency and the 99th percentile." }
                (table(&["type", "ok", "failed", "indeterminate"], rows))
                @if !errors.is_empty() {
                    h4 { "Most frequent errors" }
                    (table(&["count", "type", "outcome", "code", "first message"], error_rows))
                }
            }
        }
    }
}
