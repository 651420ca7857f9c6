//! Tracks the nodes that are leaving or joining a cluster whose new members start without data.
//!
//! ```text
//!   member ──remove──▶ Outside ──add──▶ Added ──leader lists it──▶ Starting ──responds──▶ member
//! ```

use crate::run::cluster_view::ClusterView;
use ordeal_nemesis::Node;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

/// The situation of a node that is not an ordinary member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// A spare, or a node that may have been removed.
    Outside,
    /// The leader may have accepted the node, which has not been started yet.
    Added,
    /// The node was started at this time, and has not responded since.
    Starting(Instant),
}

/// The nodes that are not ordinary members. Such a node may exit without that being a crash.
pub(super) struct Roster {
    cluster: Arc<ClusterView>,
    nodes: Mutex<BTreeMap<Node, Standing>>,
}

impl Roster {
    pub(super) fn new(cluster: Arc<ClusterView>) -> Self {
        Roster {
            cluster,
            nodes: Mutex::default(),
        }
    }

    /// Returns the situation of `node`, or `None` if it is an ordinary member.
    pub(super) fn get(&self, node: Node) -> Option<Standing> {
        let standing = self.nodes.lock().get(&node).copied();
        standing.filter(|standing| match standing {
            Standing::Starting(since) => !self.cluster.has_responded_since(node, *since),
            Standing::Outside | Standing::Added => true,
        })
    }

    pub(super) fn set(&self, node: Node, standing: Option<Standing>) {
        let mut nodes = self.nodes.lock();
        match standing {
            Some(standing) => nodes.insert(node, standing),
            None => nodes.remove(&node),
        };
    }
}
