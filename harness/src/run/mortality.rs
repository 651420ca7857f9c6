//! Decides during a run whether crashed nodes will stay down, so that the run can end early.

use crate::checks::{EXCUSED_WITHIN, may_excuse};
use ordeal_nemesis::Node;
use ordeal_nemesis::injector::FaultPhase;
use ordeal_nemesis::internal::{FaultUpdate, Topology};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

/// The nodes that have exited for good.
#[derive(Debug, Default)]
pub(super) struct Mortality {
    /// For each fault that can make nodes exit, those nodes and the time at which it ended.
    excuses: BTreeMap<u32, (Vec<Node>, Option<Instant>)>,
    dead: BTreeSet<Node>,
}

impl Mortality {
    pub(super) fn observe(&mut self, update: &FaultUpdate) {
        use FaultPhase::{Healing, Injecting, Installed};
        if may_excuse(update.class) {
            let is_over = !matches!(update.what, Injecting | Installed | Healing);
            let excuse = (update.nodes.clone(), is_over.then(Instant::now));
            self.excuses.insert(update.fault, excuse);
        }
    }

    /// Records that `node` has just exited on its own. Returns true if no fault can explain that,
    /// in which case it is a violation and nothing will restart the node.
    pub(super) fn record_exit(&mut self, node: Node) -> bool {
        let is_excused = self.excuses.values().any(|(nodes, end)| {
            nodes.contains(&node) && end.is_none_or(|end| end.elapsed() <= EXCUSED_WITHIN)
        });
        !is_excused && self.dead.insert(node)
    }

    /// Returns true if the remaining nodes of `topology` cannot serve, even with `spares` more.
    pub(super) fn is_fatal(&self, topology: &Topology, spares: usize) -> bool {
        let down = BTreeSet::from_iter(self.dead.iter().copied().skip(spares));
        !down.is_empty() && !topology.is_available(&down, &BTreeSet::new())
    }
}
