//! Draws the members' logs at a violated invariant, like the figures of the Raft paper.

use maud::{Markup, html};
use ordeal_checker::protocol::{LogView, Term, Violation};
use std::collections::BTreeSet;

/// The number of colors for terms in `page.css`.
const COLORS: usize = 6;

/// Renders the events that prove `violation`, and the logs if the members report them.
pub(super) fn member_logs(violation: &Violation) -> Markup {
    let step = &violation.step;
    html! {
        @if !violation.logs.is_empty() { (figure(violation)) }
        h4 { "The events that prove it" }
        div.scroll {
            table.proof {
                @for event in violation.proof.iter().chain([step]) {
                    tr.wrong[event == step] {
                        th scope="row" { (event.source) ", line " (event.line) }
                        td { code { (event.text.as_deref().unwrap_or_default()) } }
                    }
                }
            }
        }
    }
}

/// Draws a table with one row per member and one column per log index.
fn figure(violation: &Violation) -> Markup {
    let logs = &violation.logs;
    // The columns cover the longest excerpt of a log, and also the offending index, which may be
    // beyond the end of every log.
    let first = logs[0].first;
    let listed = logs.iter().map(|log| log.entries.len() as u64).max();
    let offending = violation.index.map(|index| index.saturating_sub(first) + 1);
    let columns = first..first + listed.max(offending).unwrap_or(0);
    let terms = BTreeSet::from_iter(logs.iter().flat_map(|log| log.entries.iter().flatten()));

    html! {
        h4 { "The logs at that step" }
        div.scroll {
            table.logs {
                tr {
                    th scope="row" { "index" }
                    @for index in columns.clone() {
                        th.wrong[violation.index == Some(index)] scope="col" { (index) }
                    }
                    td {}
                }
                @for log in logs {
                    @let is_offender = log.member == violation.member;
                    tr {
                        th.wrong[is_offender] scope="row" { (log.member) }
                        @for index in columns.clone() {
                            @let is_wrong = is_offender && violation.index == Some(index);
                            (cell(log, index, &terms, is_wrong))
                        }
                        td.state { (state(log)) }
                    }
                }
            }
        }
        p.note {
            "Each box is an entry with its term; a dash means that a snapshot has replaced it. A \
             bar underlines the entries that the member has committed, and dashed ones are not \
             synced yet. The red frame marks the offending entry. The other members are shown as \
             far as their events had arrived."
        }
    }
}

/// Renders the entry of `log` at `index`. `terms` are all terms in the figure.
fn cell(log: &LogView, index: u64, terms: &BTreeSet<&Term>, is_wrong: bool) -> Markup {
    let entry = usize::try_from(index - log.first).ok();
    let Some(term) = entry.and_then(|position| log.entries.get(position)) else {
        return html! { td.wrong[is_wrong] {} };
    };

    let rank = terms.iter().position(|known| Some(**known) == *term);
    let color = rank.map_or("replaced".to_owned(), |rank| {
        format!("term-{}", rank % COLORS)
    });
    let (is_committed, is_unsynced) = (index <= log.commit, index > log.synced);
    html! {
        td.entry.(color).committed[is_committed].unsynced[is_unsynced].wrong[is_wrong] {
            @match term { Some(term) => (term), None => "–" }
        }
    }
}

fn state(log: &LogView) -> String {
    let role = if log.is_leader { "leader of" } else { "in" };
    let LogView {
        term, commit, last, ..
    } = log;
    format!("{role} term {term}, commit index {commit}, last index {last}")
}
