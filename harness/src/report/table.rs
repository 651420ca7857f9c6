//! The HTML tables of scenario steps, faults, nodes and run parameters.

use super::fault_view::FaultView;
use super::figure::{at, length, length_ms};
use super::operation::with_term;
use super::{NodeView, RunView};
use crate::timeline::Outcome;
use maud::{Markup, Render, html};
use ordeal_checker::history::Time;
use ordeal_checker::render::grouped;
use ordeal_nemesis::scenario::{StepEvent, StepStatus};

/// One row of an HTML table.
pub(super) struct TableRow {
    /// The row's CSS class, or an empty string.
    pub(super) class: &'static str,
    pub(super) cells: Vec<Markup>,
}

/// Creates a `TableRow` without a class. A cell may be markup, or any value that can be displayed.
macro_rules! cells {
    ($($cell:expr),+ $(,)?) => {
        TableRow { class: "", cells: vec![$(maud::html! { ($cell) }),+] }
    };
}

pub(super) use cells;

/// Renders a table with the column headings `heads`. On a narrow screen each row becomes a card in
/// which every cell is labeled with its heading.
pub(super) fn table(heads: &[&str], rows: impl IntoIterator<Item = TableRow>) -> Markup {
    html! {
        div.scroll {
            table.cards {
                thead { tr { @for head in heads { th { (head) } } } }
                tbody {
                    @for TableRow { class, cells } in rows {
                        tr class=[(!class.is_empty()).then_some(class)] {
                            @for (head, cell) in heads.iter().zip(cells) {
                                td data-head=(head) { (cell) }
                            }
                        }
                    }
                }
            }
        }
    }
}

/// Renders a numeric cell that does not wrap.
pub(super) fn figure(text: impl Render) -> Markup {
    html! { span.figure { (text) } }
}

/// Renders the outcome of each scenario step, or nothing if the run had no scenario.
pub(super) fn steps_section(steps: &[StepEvent]) -> Markup {
    let finished = steps.iter().filter(|event| event.what != StepStatus::Begun);
    let rows = finished.map(|event| {
        let time = figure(at(Time(event.time_ns)));
        cells![
            time,
            figure(event.step),
            event.text,
            outcome(event.what),
            event.message
        ]
    });
    html! {
        @if !steps.is_empty() {
            section #scenario {
                h2 { "Steps" }
                (table(&["time", "step", "action", "outcome", "details"], rows))
            }
        }
    }
}

fn outcome(what: StepStatus) -> Markup {
    let (class, word) = match what {
        StepStatus::Begun | StepStatus::Met => ("valid", "met"),
        StepStatus::Missed => ("unknown", "missed"),
        StepStatus::Failed => ("invalid", "failed"),
    };
    html! { span class={ "answer " (class) } { (word) } }
}

/// Renders each planned fault with its outcome and evidence.
pub(super) fn faults_section(faults: &[FaultView]) -> Markup {
    let confirmed = faults
        .iter()
        .filter(|fault| fault.outcome == Outcome::Confirmed);
    html! {
        section #faults {
            h2 { "Faults" }
            @if faults.is_empty() {
                p { "No faults were planned, so this run does not test fault tolerance." }
            } @else {
                p.note {
                    (confirmed.count()) " of " (faults.len()) " confirmed. "
                    "A fault counts only if there is evidence that it took effect."
                }
                (table(
                    &["id", "planned", "fault", "started", "duration", "status", "evidence"],
                    faults.iter().map(fault_row),
                ))
            }
        }
    }
}

fn fault_row(fault: &FaultView) -> TableRow {
    let lasted = match (fault.start(), fault.end()) {
        (Some(installed), Some(healed)) => length(healed.0.saturating_sub(installed.0)),
        (Some(_), None) => "never healed".into(),
        (None, _) => "–".into(),
    };
    let class = match fault.outcome {
        Outcome::Confirmed => "valid",
        _ => "unknown",
    };
    cells![
        figure(fault.id),
        figure(at(fault.planned)),
        html! { span class={ "swatch " (fault.class) } {} (fault.label()) },
        figure(fault.start().map_or("–".into(), at)),
        figure(lasted),
        html! { span class={ "answer " (class) } { (fault.status()) } },
        fault.evidence,
    ]
}

/// Renders each node's restarts, unplanned exits, last role and log tail.
pub(super) fn nodes_section(run: &RunView<'_>) -> Markup {
    html! {
        section #nodes {
            h2 { "Nodes" }
            @if run.nodes.is_empty() { p { "No node was started." } }
            @else {
                (table(
                    &["node", "restarts", "unplanned exits", "last status"],
                    run.nodes.iter().map(|node| node_row(run, node)),
                ))
                @for node in run.nodes {
                    @if !node.log_tail.is_empty() {
                        details {
                            summary { "End of the log of " (node.label()) }
                            pre { (node.log_tail) }
                        }
                    }
                }
            }
        }
    }
}

fn node_row(run: &RunView<'_>, node: &NodeView) -> TableRow {
    let last = run.observations.iter().rfind(|seen| seen.node == node.name);
    let status = last.map_or("–".into(), |seen| with_term(&seen.role, seen.term));
    let exits = html! {
        @if node.exits.is_empty() { "none" }
        @for exit in &node.exits { p.process[!exit.is_excused] { (at(exit.time)) ": " (exit) } }
    };
    cells![node.label(), figure(grouped(node.restarts)), exits, status]
}

/// Renders the parameters, timings and environment of the run, and its plan.
pub(super) fn facts_section(run: &RunView<'_>) -> Markup {
    let verdict = run.verdict;
    let timing = &verdict.timing;
    let recovery = timing.recovery_ms.map_or("not observed".into(), length_ms);
    let rows = [
        ("run", verdict.run.clone()),
        ("seed", verdict.seed.to_string()),
        ("target", verdict.target.clone()),
        ("workload", verdict.workload.clone()),
        ("nemesis", verdict.nemesis.clone()),
        ("time to first write", length_ms(timing.first_write_ms)),
        ("main phase", length_ms(timing.main_ms)),
        ("recovery", recovery),
        ("checking", length_ms(timing.checking_ms)),
    ];
    html! {
        section #parameters {
            h2 { "Parameters" }
            div.scroll {
                table.facts {
                    tbody {
                        @for (name, value) in &rows { tr { th { (name) } td { (value) } } }
                        @for (name, value) in run.facts { tr { th { (name) } td { (value) } } }
                    }
                }
            }
            @if !run.plan.is_empty() {
                details {
                    summary { code { "plan.toml" } }
                    pre { (run.plan) }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use ordeal_nemesis::FaultClass;

    #[test]
    fn basic_fault_classes_have_their_own_colors() {
        let style = include_str!("page.css");
        for class in FaultClass::ALL.map(|class| class.to_string()) {
            let rule = format!(".{class} {{ --class: var(--{class}); }}");
            assert!(style.contains(&rule), "{rule}");
        }
    }
}
