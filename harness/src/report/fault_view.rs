//! One fault as reports show it, with the names that the target gives its nodes.

use crate::output::node_names::NodeNames;
use crate::timeline::{Fault, Interval, Outcome, later};
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::FaultKind;

/// The texts and times of a [`Fault`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FaultView {
    /// The id in the plan and in `faults.jsonl`.
    pub(super) id: u32,
    pub(super) class: FaultKind,
    /// The fault as it was injected, such as `isolate leader`.
    pub(super) notation: String,
    /// The nodes that it singled out. It is empty if they are unknown, or if there are none.
    pub(super) nodes: Vec<String>,
    /// The nodes on whose disks it destroyed data.
    pub(super) lost_data: Vec<String>,
    /// The planned start.
    pub(super) planned: Time,
    /// The time at which the injection began, if that is known.
    pub(super) began: Option<Time>,
    /// The period in which it was in place, if it ever was. That has no end if its heal failed.
    pub(super) active: Option<Interval>,
    pub(super) outcome: Outcome,
    /// The confirmation, or the reason why there is none.
    pub(super) evidence: String,
}

impl FaultView {
    /// Returns the views of `faults`, for a run whose main phase began at `main`.
    pub(crate) fn all(faults: &[Fault], main: Time, names: &NodeNames) -> Vec<Self> {
        let names_of = |nodes: &[Node]| nodes.iter().map(|node| names.of(*node)).collect();
        let view = |fault: &Fault| FaultView {
            id: fault.id,
            class: fault.class(),
            notation: names.rename(&fault.as_injected.to_string()),
            nodes: names_of(&fault.targets),
            lost_data: names_of(&fault.lost_data),
            planned: later(main, fault.planned_after),
            began: fault.began,
            active: fault.active(),
            outcome: fault.outcome,
            evidence: names.rename(&fault.evidence()),
        };
        faults.iter().map(view).collect()
    }

    pub(super) fn start(&self) -> Option<Time> {
        Some(self.active?.start)
    }

    /// Returns the time of the heal, unless that failed.
    pub(super) fn end(&self) -> Option<Time> {
        self.active?.end
    }

    /// Returns the period in which the fault was active. An unhealed fault lasts until `end`.
    pub(super) fn window(&self, end: Time) -> Option<Interval> {
        Some(self.active?.or_until(end))
    }

    /// Returns its outcome as the report displays it.
    pub(super) fn status(&self) -> &'static str {
        match self.outcome {
            Outcome::Confirmed => "confirmed",
            Outcome::NoEffect => "no effect",
            Outcome::Indeterminate => "indeterminate",
            Outcome::Skipped => "skipped",
        }
    }

    /// Returns the fault's notation, followed by the affected nodes unless it names them all.
    pub(super) fn label(&self) -> String {
        let what = self.notation.clone();
        let tokens: Vec<&str> = what.split(|c: char| !c.is_alphanumeric()).collect();
        let is_named = |node: &String| tokens.contains(&node.as_str());
        if tokens.contains(&"all") || self.nodes.iter().all(is_named) {
            what
        } else {
            format!("{what} ({})", self.nodes.join(" "))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_names_each_node_once() {
        for (what, nodes, label) in [
            ("kill n1", "n1", "kill n1"),
            ("kill leader", "n3", "kill leader (n3)"),
            ("isolate leader", "", "isolate leader"),
            ("grow n10", "n1 n10", "grow n10 (n1 n10)"),
            ("kill n1 n10", "n1 n10", "kill n1 n10"),
        ] {
            let fault = Fault::sample(what, nodes, Time(2), Time(2));
            let views = FaultView::all(&[fault], Time(0), &NodeNames::default());
            assert_eq!(views[0].label(), label);
        }
    }
}
