//! Tracks the nodes that are leaving or joining a cluster whose new members start without data.
//!
//! ```text
//!   member ──remove──▶ Outside ──add──▶ Added ──leader lists it──▶ Starting ──responds──▶ member
//!                       │                 ▲ add
//!                       └─still a voter─▶ Kept ──exits, and is still a voter──▶ member
//! ```

use crate::evidence::Transition;
use crate::run::cluster_view::ClusterView;
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::AdminCommand;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

/// The situation of a node that is not an ordinary member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// A node that has never been a member (a spare), or one that may have been removed.
    Outside,
    /// A member whose removal has not been seen to commit. It may still exit cleanly, because it
    /// obeys the request or because a later leader commits the removal.
    Kept,
    /// The leader may have accepted the node, which has not been started yet.
    Added,
    /// The node was started at this time, and has not responded since.
    Starting(Instant),
}

/// The nodes that are not ordinary members.
pub(super) struct Roster {
    cluster: Arc<ClusterView>,
    nodes: Mutex<BTreeMap<Node, Standing>>,
    /// The committed voters, as a leader last reported them.
    voters: Mutex<Option<BTreeSet<Node>>>,
}

impl Roster {
    pub(super) fn new(cluster: Arc<ClusterView>) -> Self {
        Roster {
            cluster,
            nodes: Mutex::default(),
            voters: Mutex::default(),
        }
    }

    /// Returns the situation of `node`, or `None` if it is an ordinary member.
    pub(super) fn get(&self, node: Node) -> Option<Standing> {
        let standing = self.nodes.lock().get(&node).copied();

        // A starting node becomes an ordinary member as soon as it has responded to a poll.
        standing.filter(|standing| match standing {
            Standing::Starting(since) => !self.cluster.has_responded_since(node, *since),
            Standing::Outside | Standing::Kept | Standing::Added => true,
        })
    }

    /// Returns true unless `node` is leaving or joining.
    pub(super) fn is_member(&self, node: Node) -> bool {
        matches!(self.get(node), None | Some(Standing::Kept))
    }

    /// Returns the part that `node` has in a membership change, as the run record stores it.
    pub(super) fn transition(&self, node: Node) -> Option<Transition> {
        Some(match self.get(node)? {
            Standing::Outside => Transition::Leaving,
            Standing::Kept => Transition::Kept,
            Standing::Added | Standing::Starting(_) => Transition::Joining,
        })
    }

    /// Records the committed `voters` that a leader has reported.
    pub(super) fn record_voters(&self, voters: &BTreeSet<Node>) {
        *self.voters.lock() = Some(voters.clone());
    }

    /// Returns true if the removal of `node` has been committed, so that it must return empty.
    pub(super) fn is_removed(&self, node: Node) -> bool {
        let omits_node = |voters: &BTreeSet<Node>| !voters.contains(&node);
        matches!(self.get(node), Some(Standing::Outside | Standing::Kept))
            && self.voters.lock().as_ref().is_some_and(omits_node)
    }

    /// Makes `node` a member again if it was to be removed.
    pub(super) fn keep(&self, node: Node) {
        if self.get(node) == Some(Standing::Outside) {
            self.set(node, Some(Standing::Kept));
        }
    }

    /// Sets the situation of `node`. `None` makes it an ordinary member.
    pub(super) fn set(&self, node: Node, standing: Option<Standing>) {
        let mut nodes = self.nodes.lock();
        match standing {
            Some(standing) => nodes.insert(node, standing),
            None => nodes.remove(&node),
        };
    }
}

/// Returns the nodes whose `standing` changes if a cluster with these `members` gets `command`.
pub(super) fn transitions(
    command: &AdminCommand,
    members: &BTreeSet<Node>,
    standing: impl Fn(Node) -> Option<Standing>,
) -> Vec<(Node, Standing)> {
    match command {
        // A promotion also counts as an addition. A leader can list a removed node as a learner
        // again on its own, for example because of outdated gossip. The node then gets only
        // `Promote`, but must be started too.
        //
        // The guard excludes a node that is already starting. A stale status can cause a repeated
        // command for it, and marking it `Added` again would erase its data.
        AdminCommand::AddLearner(node) | AdminCommand::Promote(node)
            if matches!(standing(*node), Some(Standing::Outside | Standing::Kept)) =>
        {
            vec![(*node, Standing::Added)]
        }
        AdminCommand::Remove(node) => vec![(*node, Standing::Outside)],
        AdminCommand::Change(voters) => {
            let removed = members.difference(voters);
            removed.map(|node| (*node, Standing::Outside)).collect()
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_removed_node_is_started_empty_when_it_is_wanted() {
        let node = Node(2);
        for command in [AdminCommand::AddLearner(node), AdminCommand::Promote(node)] {
            let from = |standing| transitions(&command, &BTreeSet::new(), |_| standing);
            assert_eq!(from(Some(Standing::Outside)), [(node, Standing::Added)]);
            assert_eq!(from(Some(Standing::Starting(Instant::now()))), []);
            assert_eq!(from(None), []);
        }
    }

    #[test]
    fn node_is_removed_only_while_the_leader_omits_it() {
        let roster = Roster::new(Arc::new(ClusterView::new(3)));
        roster.set(Node(1), Some(Standing::Outside));
        assert!(!roster.is_removed(Node(1)));

        roster.record_voters(&BTreeSet::from([Node(3)]));
        assert!(roster.is_removed(Node(1)));
        assert!(!roster.is_removed(Node(2)));

        roster.record_voters(&Node::first(3).collect());
        assert!(!roster.is_removed(Node(1)));
    }

    #[test]
    fn kept_node_returns_empty_if_its_removal_was_committed_after_all() {
        let node = Node(1);
        let roster = Roster::new(Arc::new(ClusterView::new(3)));
        roster.record_voters(&Node::first(3).collect());
        roster.set(node, Some(Standing::Outside));
        roster.keep(node);
        assert!(!roster.is_removed(node));

        let voters = BTreeSet::from([Node(2), Node(3)]);
        roster.record_voters(&voters);
        assert!(roster.is_removed(node));
        let addition = AdminCommand::AddLearner(node);
        let changes = transitions(&addition, &voters, |node| roster.get(node));
        assert_eq!(changes, [(node, Standing::Added)]);
    }

    #[test]
    fn only_a_node_that_was_to_be_removed_is_kept() {
        let roster = Roster::new(Arc::new(ClusterView::new(3)));
        roster.set(Node(1), Some(Standing::Outside));
        assert_eq!(roster.transition(Node(1)), Some(Transition::Leaving));

        Node::first(3).for_each(|node| roster.keep(node));
        assert_eq!(roster.transition(Node(1)), Some(Transition::Kept));
        assert_eq!(roster.transition(Node(2)), None);
    }
}
