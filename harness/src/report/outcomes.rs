//! Reports the outcomes and latencies of each type of operation, and the most frequent errors.

use super::clients::HistoryView;
use super::figure::length;
use super::table::{TableRow, cells, figure, table};
use crate::finding::facts::{FrequentError, OutcomeCount, Outcomes};
use crate::time::latencies::Latencies;
use maud::{Markup, html};
use ordeal_checker::history::EventKind;
use ordeal_checker::render::grouped;
use ordeal_workloads::Request;

fn outcome(error: &FrequentError) -> &'static str {
    match error.outcome {
        EventKind::Fail => "failed",
        _ => "indeterminate",
    }
}

/// Returns true if most operations of the type `f` did not succeed.
///
/// A healthy node rejects most conditional operations, such as a compare-and-set, and a client may
/// report that as a failure. Their definite failures therefore count only if none of them
/// succeeded.
fn is_mostly_failing(f: &str, count: &OutcomeCount) -> bool {
    let is_conditional = f == "cas" || Request::may_be_declined(f);
    if is_conditional && count.ok > 0 {
        count.info > count.ok + count.fail
    } else {
        count.fail + count.info > count.ok
    }
}

/// Names the types of operations that mostly did not succeed, each with its most frequent error.
/// Types with less than a tenth of all operations are left out.
pub(super) fn dominant_failures(outcomes: &Outcomes) -> Option<String> {
    let total = |count: &OutcomeCount| count.ok + count.fail + count.info;
    let all: u64 = outcomes.by_operation.values().map(total).sum();
    let counts = outcomes.by_operation.iter();
    let failing =
        counts.filter(|(f, count)| is_mostly_failing(f, count) && total(count) * 10 >= all);

    let parts = failing.map(|(f, count)| {
        let most_frequent = outcomes.errors.iter().find(|error| error.f == *f);
        let error = most_frequent.map_or(String::new(), error_clause);
        let [unsuccessful, attempted] = [count.fail + count.info, total(count)].map(grouped);
        format!("{unsuccessful} of {attempted} {f} operations did not succeed{error}")
    });
    parts.reduce(|all, part| format!("{all}; {part}"))
}

/// Returns the clause that counts and quotes `error`, with the first 60 characters of its message.
fn error_clause(error: &FrequentError) -> String {
    let count = grouped(error.count);
    let code = &error.code;
    let message = &error.message;
    let is_cut = message.chars().count() > 60;
    let rest = if is_cut { "…" } else { "" };
    format!(", {count} with {code}: {message:.60}{rest}")
}

/// Renders the tables of outcomes and errors.
pub(super) fn outcomes_section(clients: &HistoryView) -> Markup {
    let by_operation = &clients.outcomes.by_operation;
    let errors = &clients.outcomes.errors;
    let rows = clients.latencies.iter().filter_map(|(f, latencies)| {
        let OutcomeCount { ok, fail, info } = *by_operation.get(f)?;
        let [ok_latency, fail_latency, info_latency] = latencies;
        let cell = |count: u64, latency: &Latencies| {
            let percentiles = latency.percentile(50).zip(latency.percentile(99));
            html! {
                (figure(grouped(count)))
                @if let Some((median, p99)) = percentiles {
                    " " span.note { "in " (length(median)) ", " (length(p99)) }
                }
            }
        };
        Some(cells![
            f,
            cell(ok, ok_latency),
            cell(fail, fail_latency),
            cell(info, info_latency)
        ])
    });

    let error_rows = errors.iter().map(|error| {
        let count = figure(grouped(error.count));
        cells![count, error.f, outcome(error), error.code, error.message]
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mismatches_of_compare_and_set_are_not_errors() {
        let count = |ok, fail, info| OutcomeCount { ok, fail, info };
        assert!(!is_mostly_failing("cas", &count(10, 80, 10)));
        assert!(is_mostly_failing("write", &count(10, 80, 10)));
        assert!(is_mostly_failing("cas", &count(0, 80, 10)));
        assert!(is_mostly_failing("cas", &count(10, 10, 80)));
    }
}
