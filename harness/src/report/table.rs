//! The tables: faults, nodes, and what the run was made of.

use super::fault::count_proven;
use super::figure::{at, count, length, length_ms, thousands};
use super::{FaultStatus, FaultView, NodeView, RunView};
use maud::{Markup, Render, html};
use ordeal_checker::history::Time;
use ordeal_nemesis::scenario::{StepEvent, StepStatus};

/// A line of a table.
pub(super) struct TableRow {
    /// Its class in the page's style, where it has one.
    pub(super) class: &'static str,
    pub(super) cells: Vec<Markup>,
}

impl From<Vec<Markup>> for TableRow {
    fn from(cells: Vec<Markup>) -> Self {
        TableRow { class: "", cells }
    }
}

/// A table under these heads. Where a screen is too narrow for it, each row is a card in which
/// every cell has its head beside it.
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

/// A cell of figures, which keep together.
pub(super) fn figure(text: impl Render) -> Markup {
    html! { span.figure { (text) } }
}

/// What became of each step of a scenario; nothing where there was none.
pub(super) fn steps_section(steps: &[StepEvent]) -> Markup {
    let over = steps.iter().filter(|event| event.what != StepStatus::Begun);
    html! {
        @if !steps.is_empty() {
            section #scenario {
                h2 { "Scenario" }
                (table(&["at", "step", "", "was", "seen"], over.map(|event| {
                    TableRow::from(vec![
                        figure(at(Time(event.time_ns))),
                        figure(event.step),
                        html! { (event.text) },
                        outcome(event.what),
                        html! { (event.message) },
                    ])
                })))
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

/// What was planned, what became of it, and the proof.
pub(super) fn faults_section(faults: &[FaultView]) -> Markup {
    let unproven = faults.len() - count_proven(faults);
    html! {
        section #faults {
            h2 { "Faults" }
            @if faults.is_empty() {
                p { "No fault was planned: this run says nothing about how the cluster fails." }
            } @else {
                p.note {
                    "A fault counts only when it is proven. "
                    @if unproven == 0 { "All " (faults.len()) " are." } @else {
                        (count(unproven as u64, "fault")) " of " (faults.len()) " could not be."
                    }
                }
                (table(
                    &["planned", "fault", "began", "lasted", "status", "evidence"],
                    faults.iter().map(fault_row),
                ))
            }
        }
    }
}

fn fault_row(fault: &FaultView) -> TableRow {
    let lasted = match (fault.installed, fault.healed) {
        (Some(installed), Some(healed)) => length(healed.0.saturating_sub(installed.0)),
        (Some(_), None) => "never healed".into(),
        (None, _) => "–".into(),
    };
    let class = match fault.status {
        FaultStatus::Proven => "valid",
        _ => "unknown",
    };
    TableRow::from(vec![
        figure(at(fault.planned)),
        html! { span class={ "swatch " (fault.what.class()) } {} (fault.label()) },
        figure(fault.installed.map_or("–".into(), at)),
        figure(lasted),
        html! { span class={ "answer " (class) } { (fault.status.word()) } },
        html! { (fault.evidence) },
    ])
}

/// Every node: how often it was started again, how it ended unasked, its last words.
pub(super) fn nodes_section(run: &RunView<'_>) -> Markup {
    html! {
        section #nodes {
            h2 { "Nodes" }
            @if run.nodes.is_empty() { p { "No node was started." } }
            @else {
                (table(
                    &["node", "restarts", "unplanned deaths", "last seen as"],
                    run.nodes.iter().map(|node| node_row(run, node)),
                ))
                @for node in run.nodes {
                    @if !node.log_tail.is_empty() {
                        details {
                            summary { "Last lines of the log of " (node.name) }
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
    TableRow::from(vec![
        html! { (node.name) },
        figure(thousands(node.restarts)),
        html! {
            @if node.unplanned_deaths.is_empty() { "none" }
            @for (time, how) in &node.unplanned_deaths {
                p.death { (at(*time)) ": " (how) }
            }
        },
        html! {
            @if let Some(seen) = last {
                (seen.role)
                @if let Some(term) = seen.term { ", term " (term) }
            } @else { "–" }
        },
    ])
}

/// What the run was made of, down to the plan, word for word.
pub(super) fn facts_section(run: &RunView<'_>) -> Markup {
    let verdict = run.verdict;
    let timing = &verdict.timing;
    let recovery = timing.recovery_ms.map_or("not seen".into(), length_ms);
    let rows = [
        ("run", verdict.run.clone()),
        ("seed", verdict.seed.to_string()),
        ("target", verdict.target.clone()),
        ("workload", verdict.workload.clone()),
        ("nemesis", verdict.nemesis.clone()),
        (
            "first acknowledged write after",
            length_ms(timing.first_write_ms),
        ),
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
                    summary { code { "plan.toml" } ": everything needed to run it again" }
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
    fn every_class_of_faults_has_a_colour_of_its_own() {
        let style = include_str!("page.css");
        for class in FaultClass::ALL.map(|class| class.to_string()) {
            let rule = format!(".{class} {{ --class: var(--{class}); }}");
            assert!(style.contains(&rule), "{rule}");
        }
    }
}
