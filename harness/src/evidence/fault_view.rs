//! A summary of one fault for reports and for finding causes: its nodes, its times and its effect.

use crate::evidence::RunRecord;
use crate::finding::facts::LostFiles;
use crate::output::node_names::NodeNames;
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::{
    ActionSpec, Confirmation, FaultEffect, FaultReport, FaultSpec, Trigger,
};
use ordeal_nemesis::proof::Lost;
use ordeal_nemesis::{Edge, Endpoint, Node, Packets, Scope, Shape, Targets};
use std::collections::BTreeSet;

/// A start time and an end time.
pub(crate) type TimeInterval = (Time, Time);

/// Whether a fault took effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultStatus {
    /// The fault was confirmed to have taken effect.
    Confirmed,
    /// The fault was injected but had no effect.
    NoEffect,
    /// The fault may or may not have taken effect.
    Indeterminate,
    /// The fault was not injected.
    Skipped,
}

impl FaultStatus {
    /// Returns the status as the report displays it.
    pub(crate) fn word(self) -> &'static str {
        match self {
            FaultStatus::Confirmed => "confirmed",
            FaultStatus::NoEffect => "no effect",
            FaultStatus::Indeterminate => "indeterminate",
            FaultStatus::Skipped => "skipped",
        }
    }
}

/// A planned fault with its outcome and evidence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FaultView {
    /// The id in the plan and in `faults.jsonl`.
    pub(crate) id: u32,
    /// The fault as planned, such as `isolate leader`.
    pub(crate) what: FaultSpec,
    /// The text of `what`.
    pub(crate) notation: String,
    /// The affected nodes, with roles such as `leader` resolved. Empty if they are unknown or the
    /// fault is not specific to any node.
    pub(crate) nodes: Vec<String>,
    /// The nodes that the fault terminated, and that were restarted by the time it was healed.
    pub(crate) restarted: Vec<String>,
    /// The nodes on whose disks the fault destroyed data.
    pub(crate) lost_data: Vec<String>,
    /// The files that had that data, relative to a node's data directory.
    pub(crate) lost_files: BTreeSet<String>,
    /// The planned start time.
    pub(crate) planned: Time,
    /// The time at which the injection began, if that is known.
    pub(crate) began: Option<Time>,
    /// The time of injection, if the fault was injected.
    pub(crate) installed: Option<Time>,
    /// The time of the heal, if the fault was healed.
    pub(crate) healed: Option<Time>,
    /// Whether the fault took effect.
    pub(crate) status: FaultStatus,
    /// The confirmation, or the reason why there is none.
    pub(crate) evidence: String,
}

impl FaultView {
    /// Returns the views of all faults of a run.
    pub(crate) fn all(run: &RunRecord) -> Vec<Self> {
        let view = |fault| FaultView::of(fault, run.phases.main, &run.lost_files);
        run.faults.iter().map(view).collect()
    }

    /// Joins each of `faults` with the later ones that repeat it before it has ended. For example,
    /// two overlapping isolations of a node are one continuous isolation.
    pub(crate) fn joined(faults: &[Self]) -> Vec<Self> {
        let mut sorted = Vec::from_iter(faults.iter().filter(|fault| fault.installed.is_some()));
        sorted.sort_by_key(|fault| fault.installed);

        let mut joined: Vec<FaultView> = Vec::new();
        for fault in sorted {
            let is_continued = |earlier: &&mut FaultView| {
                let is_alike = earlier.notation == fault.notation && earlier.nodes == fault.nodes;
                earlier.healed > fault.installed && is_alike && earlier.status == fault.status
            };
            match joined.iter_mut().rfind(is_continued) {
                Some(earlier) if fault.healed.is_none() => earlier.healed = None,
                Some(earlier) => earlier.healed = earlier.healed.max(fault.healed),
                None => joined.push(fault.clone()),
            }
        }
        joined
    }

    /// Creates the view of `record`. `main` is the start time of the run's main phase, and `losses`
    /// has the files of all its power losses.
    fn of(record: &FaultReport, main: Time, losses: &[LostFiles]) -> Self {
        let planned = &record.planned;
        let (status, evidence) = match &record.effect {
            FaultEffect::Installed(proof) => (FaultStatus::Confirmed, proof.to_string()),
            FaultEffect::NoEffect(why) => (FaultStatus::NoEffect, why.clone()),
            FaultEffect::Indeterminate(why) => (FaultStatus::Indeterminate, why.clone()),
            FaultEffect::Skipped(why) => (FaultStatus::Skipped, why.clone()),
        };

        let restarted = match record.effect.proof() {
            // These faults restart all their nodes. The confirmation would omit a node that crashed
            // again, so take the nodes from the record.
            Some(
                Confirmation::Killed { .. }
                | Confirmation::Stopped { .. }
                | Confirmation::PowerLost { .. },
            ) => record.nodes.clone(),
            Some(proof) => proof.restarted(),
            None => Vec::new(),
        };
        let lost_data = match record.effect.proof() {
            Some(Confirmation::PowerLost { nodes }) => {
                let changed = nodes.iter().filter(|node| node.lost != Lost::default());
                changed.map(|node| node.killed.node).collect()
            }
            Some(Confirmation::Damaged { .. }) => record.nodes.clone(),
            _ => Vec::new(),
        };

        let to_names = |nodes: Vec<Node>| nodes.iter().map(ToString::to_string).collect();
        let planned_ns = planned.at_ms.saturating_mul(1_000_000);
        FaultView {
            id: planned.id,
            lost_data: to_names(lost_data),
            lost_files: lost_files(record, losses),
            what: record.fault_as_injected(),
            notation: record.fault_as_injected().to_string(),
            restarted: to_names(restarted),
            nodes: to_names(affected_nodes(record)),
            planned: Time(main.0.saturating_add(planned_ns)),
            began: record.began_ns.map(Time),
            installed: record.window_ns.map(|(from, _)| Time(from)),
            healed: match record.window_ns {
                Some((_, to)) if record.healed => Some(Time(to)),
                _ => None,
            },
            status,
            evidence,
        }
    }

    /// Returns the view in which the nodes have their `names`.
    pub(crate) fn with_names(mut self, names: &NodeNames) -> Self {
        let nodes = self.nodes.iter_mut().chain(&mut self.restarted);
        let nodes = nodes.chain(&mut self.lost_data);
        for text in nodes.chain([&mut self.notation, &mut self.evidence]) {
            *text = names.rename(text);
        }
        self
    }

    /// Returns false if the fault is known to have left its nodes alone. A fault that missed its
    /// crash point has no effect, but may have restarted them in order to reach that point.
    pub(crate) fn may_have_disturbed(&self) -> bool {
        let has_point = matches!(self.what.trigger, Some(Trigger::Point(_)));
        self.status != FaultStatus::NoEffect || (has_point && self.installed.is_some())
    }

    /// Returns the interval in which the fault was active. An unhealed fault lasts until `end`.
    pub(crate) fn window(&self, end: Time) -> Option<TimeInterval> {
        let installed = self.installed?;
        Some((installed, self.healed.unwrap_or(end).max(installed)))
    }

    /// Returns the fault's notation, followed by the affected nodes unless it names them all.
    pub(crate) fn label(&self) -> String {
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

/// Returns the files in which a fault destroyed data.
fn lost_files(record: &FaultReport, losses: &[LostFiles]) -> BTreeSet<String> {
    if let Some(Confirmation::Damaged { nodes }) = record.effect.proof() {
        return nodes
            .iter()
            .flat_map(|node| node.damaged.files.clone())
            .collect();
    }

    let own = losses.iter().filter(|loss| loss.fault == record.planned.id);
    own.flat_map(|loss| loss.files.clone()).collect()
}

/// Returns the nodes that a fault affected. For a partition, these are the nodes on its smaller
/// side.
///
/// The plan does not record which node was the leader, so an isolated leader is identified as the
/// node that every dropped edge touches.
fn affected_nodes(record: &FaultReport) -> Vec<Node> {
    let smaller = |left: &BTreeSet<Node>, right: &BTreeSet<Node>| {
        let side = std::cmp::min_by_key(left, right, |side| side.len());
        side.iter().copied().collect()
    };
    let shape = match &record.planned.fault.action {
        // With a selector, such as `that` or `ahead`, the action has `leader` as a placeholder.
        // Only the record knows which nodes were selected.
        _ if record.planned.fault.selector.is_some() => return record.nodes.clone(),
        ActionSpec::Partition(shape) => shape,
        ActionSpec::Packets(packets) => return packet_targets(record, packets),
        _ => return record.nodes.clone(),
    };

    match shape {
        Shape::Isolate(node) => vec![*node],
        Shape::IsolateLeader => match record.effect.proof() {
            Some(Confirmation::Cut(dropped)) => {
                common_endpoints(record, &dropped.packets.keys().collect::<Vec<_>>())
            }
            _ => Vec::new(),
        },
        // With several isolated leaders, the edges do not identify them.
        Shape::IsolateLeaders | Shape::Edges(_) => record.nodes.clone(),
        Shape::Halves { left, right } | Shape::Bridge { left, right, .. } => smaller(left, right),
        Shape::OneWay { from, to } => smaller(from, to),
        Shape::MajoritiesRing(_) => record.nodes.clone(),
        Shape::ClientCut(nodes) => nodes.iter().copied().collect(),
    }
}

/// Returns the nodes that a packet fault targeted: the named nodes, or the leader.
fn packet_targets(record: &FaultReport, packets: &Packets) -> Vec<Node> {
    match (&packets.scope, record.effect.proof()) {
        (Scope::Around(Targets::Leader), Some(Confirmation::Shaped(shaped))) => {
            common_endpoints(record, &shaped.edges.keys().collect::<Vec<_>>())
        }
        (Scope::Around(Targets::Leader), _) => Vec::new(),
        // The edges do not identify other symbolic targets.
        (Scope::Around(targets), _) if !matches!(targets, Targets::Nodes(_)) => {
            record.nodes.clone()
        }
        (scope, _) => scope.named().into_iter().collect(),
    }
}

/// Returns the nodes of `record` that are an endpoint of every edge in `edges`.
fn common_endpoints(record: &FaultReport, edges: &[&Edge]) -> Vec<Node> {
    let is_end = |node: &Node| {
        let end = Endpoint::from(*node);
        edges.iter().all(|edge| edge.from == end || edge.to == end)
    };
    record.nodes.iter().copied().filter(is_end).collect()
}

#[cfg(test)]
impl FaultView {
    /// Returns a confirmed fault whose id is its start in milliseconds.
    pub(crate) fn sample(what: &str, nodes: &[&str], (from, to): TimeInterval) -> Self {
        let nodes = Vec::from_iter(nodes.iter().map(|node| (*node).to_owned()));
        let nodes_of = |is_so| if is_so { nodes.clone() } else { Vec::new() };
        let is_power_loss = what.starts_with("power-loss");
        FaultView {
            id: u32::try_from(from.0 / 1_000_000).unwrap(),
            what: what.parse().unwrap(),
            notation: what.to_owned(),
            restarted: nodes_of(is_power_loss || what.starts_with("kill")),
            lost_data: nodes_of(is_power_loss),
            lost_files: BTreeSet::from_iter(is_power_loss.then(|| "wal".to_owned())),
            nodes,
            planned: from,
            began: None,
            installed: Some(from),
            healed: Some(to),
            status: FaultStatus::Confirmed,
            evidence: String::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{MS, record};
    use ordeal_nemesis::Grudge;
    use ordeal_nemesis::internal::FaultKind;
    use ordeal_nemesis::proof::{Dropped, PacketCounts, Shaped};

    #[test]
    fn label_names_each_node_once() {
        for (what, nodes, label) in [
            ("kill n1", &["n1"][..], "kill n1"),
            ("kill leader", &["n3"], "kill leader (n3)"),
            ("isolate leader", &[], "isolate leader"),
            ("grow n10", &["n1", "n10"], "grow n10 (n1 n10)"),
            ("kill n1 n10", &["n1", "n10"], "kill n1 n10"),
        ] {
            let fault = FaultView::sample(what, nodes, (Time(2), Time(2)));
            assert_eq!(fault.label(), label);
        }
    }

    #[test]
    fn restart_for_a_missed_crash_point_disturbs_its_node() {
        let without_effect = |what| FaultView {
            status: FaultStatus::NoEffect,
            ..FaultView::sample(what, &["n1"], (Time(2), Time(5)))
        };
        assert!(!without_effect("isolate n1").may_have_disturbed());

        let mut missed = without_effect("kill n1 at new-point");
        assert!(missed.may_have_disturbed());
        missed.installed = None;
        assert!(!missed.may_have_disturbed());
    }

    #[test]
    fn view_reflects_the_fault_record() {
        let mut record = record("isolate leader", (2501, 5502));
        record.effect = FaultEffect::NoEffect("no packets were dropped".into());
        record.planned.at_ms = 1_500;
        record.nodes = Node::first(3).collect();
        let mut view = FaultView::of(&record, Time(1000 * MS), &[]);
        assert_eq!(view.label(), "isolate leader");
        assert_eq!(view.what.class(), FaultKind::Partition);
        assert_eq!(view.status, FaultStatus::NoEffect);
        assert_eq!(view.planned, Time(2500 * MS));
        assert_eq!(view.evidence, "no packets were dropped");
        assert_eq!(view.window(Time(0)), Some((Time(2501), Time(5502))));
        // An unhealed fault lasts until the end.
        view.healed = None;
        assert_eq!(view.window(Time(9000)), Some((Time(2501), Time(9000))));
    }

    #[test]
    fn leader_is_identified_from_edges() {
        let grudge = Grudge::isolate(Node(2), 3);
        let cut = Confirmation::Cut(Dropped {
            packets: grudge.edges().map(|edge| (edge, 4)).collect(),
            resumed_after_ms: None,
        });
        let edges = grudge.edges().map(|edge| (edge, PacketCounts::default()));
        let shaped = Confirmation::Shaped(Shaped {
            edges: edges.collect(),
        });
        for (text, proof, named) in [
            ("isolate leader", cut, " (n2)"),
            ("packets leader: loss 5%", shaped.clone(), " (n2)"),
            ("packets n1: loss 5%", shaped, ""),
        ] {
            let mut record = record(text, (1, 2));
            record.nodes = Node::first(3).collect();
            record.effect = FaultEffect::Installed(proof);
            let label = FaultView::of(&record, Time(0), &[]).label();
            assert_eq!(label, format!("{text}{named}"));
        }
    }

    #[test]
    fn overlapping_repetitions_are_joined() {
        let cut =
            |(node, from, to)| FaultView::sample("isolate leader", &[node], (Time(from), Time(to)));
        let faults = [("n1", 1, 5), ("n2", 2, 3), ("n1", 4, 8), ("n1", 9, 10)].map(cut);
        let expected = [("n1", 1, 8), ("n2", 2, 3), ("n1", 9, 10)].map(cut);
        assert_eq!(FaultView::joined(&faults), expected);
    }
}
