//! Keeps track of the faults that steps have injected, and of the rounds to which they belong.
//!
//! A fault is *open* from its injection until the engine has seen it finish. A *round* is one
//! repetition of an episode's steps.

use std::{collections::BTreeSet, time::Duration};

use super::{
    cluster::{Cluster, FaultRequest},
    outcome::{Break, Halt, StepResult},
};
use crate::{
    fault::{ActionSpec, CommandTarget, FaultSpec},
    node::Node,
    step::{EARLIER, Heal},
};

/// The round of an episode's setup, and of all steps of a scenario.
pub(super) const SETUP_ROUND: usize = 0;

/// A fault that a step is about to inject.
#[derive(Clone)]
pub(super) struct NewFault {
    pub(super) fault: FaultSpec,
    /// The name by which `await` and `heal` can refer to it.
    pub(super) name: Option<String>,
    /// The time after which it heals automatically, if it does.
    pub(super) lasts: Option<Duration>,
}

impl From<FaultSpec> for NewFault {
    fn from(fault: FaultSpec) -> Self {
        Self {
            fault,
            name: None,
            lasts: None,
        }
    }
}

/// An injected fault that steps can still refer to. It may have finished meanwhile.
pub(super) struct OpenFault {
    pub(super) id: u32,
    pub(super) fault: FaultSpec,
    name: Option<String>,
    round: usize,
    /// Whether it heals automatically.
    pub(super) is_timed: bool,
    /// Whether it is a proposed membership change (`propose`) whose heal has begun. The cluster
    /// must keep serving while it restores its members.
    pub(super) is_being_undone: bool,
}

impl OpenFault {
    /// Returns true if a round injected the fault. Those of an episode's setup outlast the rounds.
    pub(super) fn is_from_round(&self) -> bool {
        self.round != SETUP_ROUND
    }
}

/// The open faults, in order of injection, and the faults of the current round.
#[derive(Default)]
pub(super) struct OpenFaults {
    open: Vec<OpenFault>,
    last_id: u32,
    /// The current round: [`SETUP_ROUND`], or a number from 1.
    round: usize,
    /// The ids of all faults of the current round, including those that are no longer open.
    round_ids: Vec<u32>,
    /// The time of the current round's first fault, or 0 if it has none.
    round_start_ns: u64,
}

impl OpenFaults {
    /// Assigns the following faults to the round `number`.
    pub(super) fn begin_round(&mut self, number: usize) {
        self.round = number;
        self.round_ids.clear();
        self.round_start_ns = 0;
    }

    pub(super) fn round_ids(&self) -> &[u32] {
        &self.round_ids
    }

    pub(super) fn round_start_ns(&self) -> u64 {
        self.round_start_ns
    }

    /// Returns the id of the latest fault, or 0 before the first. Later faults get higher ids.
    pub(super) fn last_id(&self) -> u32 {
        self.last_id
    }

    /// Adds a fault that begins at `now_ns`, and returns the request that injects it.
    pub(super) fn add(&mut self, new: NewFault, now_ns: u64) -> FaultRequest {
        let NewFault { fault, name, lasts } = new;
        self.last_id += 1;
        let id = self.last_id;

        if self.round_ids.is_empty() {
            self.round_start_ns = now_ns;
        }
        self.round_ids.push(id);

        self.open.push(OpenFault {
            id,
            fault: fault.clone(),
            name,
            round: self.round,
            is_timed: lasts.is_some(),
            is_being_undone: false,
        });
        FaultRequest { id, fault, lasts }
    }

    pub(super) fn remove(&mut self, id: u32) {
        self.open.retain(|open| open.id != id);
    }

    /// Removes the faults that have finished. Halts the run if one of them could not be healed.
    pub(super) fn remove_finished(&mut self, cluster: &dyn Cluster) -> StepResult {
        let mut is_any_unhealed = false;
        for open in std::mem::take(&mut self.open) {
            let status = cluster.fault(open.id);
            is_any_unhealed |= status.is_unhealed();
            if !status.has_finished() {
                self.open.push(open);
            }
        }

        if is_any_unhealed {
            return Err(Break::Halt(Halt::Unhealed));
        }
        Ok(())
    }

    /// Records that the membership changes among the faults `ids` are being undone. Returns false
    /// if there are none.
    pub(super) fn begin_restoring_members(&mut self, ids: &[u32]) -> bool {
        let mut has_change = false;
        for open in self.open.iter_mut().filter(|open| ids.contains(&open.id)) {
            if let ActionSpec::Member(change) = &mut open.fault.action {
                // The change may have been sent to an isolated leader. Healing reconnects that node
                // immediately, so from now on it counts as an ordinary change.
                change.asked = CommandTarget::Leader;
                has_change = true;
            } else if open.fault.is_proposal() {
                open.is_being_undone = true;
                has_change = true;
            }
        }
        has_change
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &OpenFault> {
        self.open.iter()
    }

    /// Returns the ids of the open faults that `select` accepts.
    pub(super) fn ids(&self, select: impl Fn(&OpenFault) -> bool) -> Vec<u32> {
        let selected = self.iter().filter(|open| select(open));
        selected.map(|open| open.id).collect()
    }

    /// Returns the latest open fault with this `name`.
    pub(super) fn named(&self, name: &str) -> Option<&OpenFault> {
        let mut faults = self.open.iter();
        faults.rfind(|open| open.name.as_deref() == Some(name))
    }

    /// Returns the ids of the faults to which a `heal` step refers.
    pub(super) fn selected_by(&self, heal: &Heal) -> Vec<u32> {
        let is_in_round = self.round != SETUP_ROUND;
        match heal {
            // The faults of an episode's setup last for the whole episode, so a round keeps them.
            Heal::All if is_in_round => self.ids(OpenFault::is_from_round),
            Heal::All => self.ids(|_| true),
            Heal::Named(name) if name == EARLIER && is_in_round => {
                self.ids(|open| open.is_from_round() && open.round < self.round)
            }
            Heal::Named(name) => Vec::from_iter(self.named(name).map(|open| open.id)),
        }
    }

    /// Returns the ids of the faults that have shaped the current round: the open ones from before
    /// it, and all of its own.
    pub(super) fn affecting_round(&self) -> Vec<u32> {
        let mut ids = self.ids(|open| open.round != self.round);
        ids.extend(&self.round_ids);
        ids
    }

    /// Returns true if an active fault will heal automatically, such as a crash whose node is
    /// restarting.
    pub(super) fn has_active_timed_fault(&self, cluster: &dyn Cluster) -> bool {
        self.iter().filter(|open| open.is_timed).any(|open| {
            let status = cluster.fault(open.id);
            status.is_confirmed && !status.has_finished()
        })
    }

    /// Returns the nodes that a `pause` fault still affects.
    pub(super) fn paused_nodes(&self, cluster: &dyn Cluster) -> BTreeSet<Node> {
        self.iter()
            .filter(|open| matches!(open.fault.action, ActionSpec::Pause(_)))
            .map(|open| cluster.fault(open.id))
            .filter(|status| !status.has_finished())
            .flat_map(|status| status.nodes)
            .collect()
    }
}
