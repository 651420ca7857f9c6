//! The end of a run: after the last heal, each node must serve a write and a read, the *probe*,
//! within a time limit, the *bound*.

use crate::evidence::{NodeStatus, RunRecord};
use crate::finding::facts::{MemberDoubt, Overload, StalledGroup, Unhealed};
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use std::collections::BTreeMap;
use std::time::Duration;

/// The outcome of the probe.
#[derive(Debug, Default)]
pub(crate) struct FinalRecovery {
    /// The real time that the nodes had. It exceeds the plan's bound on a busy machine.
    pub(crate) bound: Duration,
    /// The nodes that were probed, each with the time at which it served, if it did.
    pub(crate) served: BTreeMap<Node, Option<Time>>,
    /// The state of each node at the end of the probe.
    pub(crate) statuses: BTreeMap<Node, FinalStatus>,
    /// The shards that did not work by then.
    pub(crate) stalled_shards: Vec<StalledGroup>,
    /// The shards that got no probe, and whose recovery the workers' writes have not shown.
    pub(crate) unproven_shards: Vec<String>,

    /// The faults that remained after healing. If there are any, no node was probed.
    pub(crate) unhealed: Option<Unhealed>,
    /// Whether the run ended without a probe, because too few nodes were left.
    pub(crate) has_died_out: bool,
    /// Whether `--limit` or an outage ended the probe before its bound.
    pub(crate) is_cut_short: bool,
    /// The overload that kept the nodes from having their time, although the run waited longer.
    pub(crate) starvation: Option<Overload>,
    /// Set if a node did not serve, and a membership fault may have removed it.
    pub(crate) member_doubt: Option<MemberDoubt>,
    /// The start of a probe that succeeded only after ordeal had restarted the nodes whose clocks a
    /// heal had stepped back.
    pub(crate) stalled_until_restart: Option<Time>,
}

/// A node's last status, and the end of its log.
#[derive(Debug)]
pub(crate) struct FinalStatus {
    /// The role in the target's own words, or `None` if the node did not answer.
    pub(crate) role: Option<String>,
    pub(crate) term: Option<u64>,
    /// The highest log index that it has applied.
    pub(crate) applied: Option<u64>,
    /// The highest log index that it stores.
    pub(crate) last: Option<u64>,
    /// Whether its process had exited unexpectedly.
    pub(crate) has_exited: bool,
    pub(crate) panic: Option<String>,
    pub(crate) last_lines: Vec<String>,
}

impl FinalRecovery {
    /// Decodes the `record` of a run whose plan has the bound `planned`.
    pub(crate) fn of(record: &RunRecord, planned: Duration) -> Self {
        FinalRecovery {
            bound: record.recovery_bound(planned),
            served: (1..).map(Node).zip(record.served.iter().copied()).collect(),
            statuses: record.statuses.iter().filter_map(FinalStatus::of).collect(),
            stalled_shards: record.stalled_groups.clone(),
            unproven_shards: record.unproven_groups.clone(),
            unhealed: record.unhealed(),
            has_died_out: record.has_died_out,
            is_cut_short: record.is_probe_cut_short,
            starvation: record.starvation_in_recovery(planned),
            member_doubt: record.member_doubt.clone(),
            stalled_until_restart: record.stalled_until_restart,
        }
    }

    pub(crate) fn has_served(&self, node: Node) -> bool {
        matches!(self.served.get(&node), Some(Some(_)))
    }

    /// Returns true if `node` was probed, and never served.
    pub(crate) fn has_failed(&self, node: Node) -> bool {
        self.served.get(&node) == Some(&None)
    }
}

impl FinalStatus {
    fn of(stored: &NodeStatus) -> Option<(Node, Self)> {
        let status = FinalStatus {
            role: stored.role.clone(),
            term: stored.term,
            applied: stored.applied,
            last: stored.last,
            // Older releases did not record it, but a node that has exited does not answer.
            has_exited: stored.has_exited.unwrap_or(stored.role.is_none()),
            panic: stored.panic.clone(),
            last_lines: stored.log_tail.lines().map(str::to_owned).collect(),
        };
        Some((stored.node.parse().ok()?, status))
    }
}
