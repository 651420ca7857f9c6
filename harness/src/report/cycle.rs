//! Draws the cycle that explains an anomaly, and exports it for Graphviz.

use super::Report;
use maud::{Markup, html};
use ordeal_checker::internal::Cycle;

/// The number of steps that are drawn.
const STEPS_MAX: usize = 12;

fn file_name(number: usize) -> String {
    format!("anomaly-{number}.dot")
}

/// Returns the name and the contents of a DOT file for each explained anomaly that has a cycle.
pub(crate) fn graphs(report: &Report<'_>) -> impl Iterator<Item = (String, String)> {
    let numbered = (1..).zip(&report.anomalies);
    numbered
        .filter_map(|(number, anomaly)| Some((file_name(number), anomaly.cycle.as_ref()?.to_dot())))
}

/// Renders `cycle` of the anomaly `number` as a column of operations, with an arrow to the top.
pub(super) fn cycle(cycle: &Cycle, number: usize) -> Markup {
    let steps = &cycle.steps;
    html! {
        h4 { "No order fits, because each of these must precede the next" }
        div.cycle {
            @for (index, step) in steps.iter().enumerate().take(STEPS_MAX) {
                div.vertex { (step.operation) }
                div.edge.real[step.is_real_time] {
                    "precedes " @if index + 1 == steps.len() { "the first " } (step.reason)
                }
            }
            @if steps.len() > STEPS_MAX { div.edge { "… and so on, back to the first" } }
        }
        p.note {
            "A dashed arrow is the order in real time, and a solid one follows from the results. "
            code { (file_name(number)) } " has this graph for Graphviz."
        }
    }
}
