//! Collects what a target shows of its snapshots, so that a `lag` step can wait for one.
//!
//! A node can show that it has received a snapshot in three ways: by `snapshots_installed` in its
//! status, by a line that matches the log event `snapshot-installed`, or by a protocol event.

use crate::finding::facts::{NodeEvent, NodeEventKind};
use crate::plan::Plan;
use ordeal_nemesis::Node;
use parking_lot::Mutex;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;

/// The entry of `logs.events` for the line with which a node reports a received snapshot.
const INSTALLED_EVENT: &str = "snapshot-installed";

/// The signs of all nodes.
#[derive(Debug, Default)]
pub(super) struct SnapshotSigns(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// Whether a received snapshot would be noticed.
    is_visible: bool,
    nodes: BTreeMap<Node, NodeSigns>,
}

#[derive(Debug, Default)]
struct NodeSigns {
    /// The signs of a received snapshot. One snapshot may give several.
    received: u64,
    /// The count in the latest status, which starts again with each process.
    in_status: u64,
    /// The index up to which the node has discarded its log, according to its protocol events.
    compacted: Option<u64>,
}

/// The protocol events that concern snapshots.
#[derive(Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
enum ProtocolEvent {
    Log { snapshot: Option<IgnoredAny> },
    Compact { index: u64 },
}

impl SnapshotSigns {
    pub(super) fn of(plan: &Plan) -> Self {
        let logs = plan.cluster.log_patterns();
        SnapshotSigns(Mutex::new(State {
            is_visible: logs.is_some_and(|logs| logs.events.contains_key(INSTALLED_EVENT)),
            ..State::default()
        }))
    }

    /// Takes the number of snapshots that a status of `node` reports as `installed`.
    pub(super) fn note_status(&self, node: Node, installed: u64) {
        let mut state = self.0.lock();
        state.is_visible = true;

        let signs = state.nodes.entry(node).or_default();
        if installed > 0 && installed != signs.in_status {
            signs.received += 1;
        }
        signs.in_status = installed;
    }

    pub(super) fn note_event(&self, event: &NodeEvent) {
        if matches!(&event.kind, NodeEventKind::LogEvent { name, .. } if name == INSTALLED_EVENT) {
            self.0.lock().nodes.entry(event.node).or_default().received += 1;
        }
    }

    /// Takes a `line` of the protocol events of `node`. Their checker reports malformed ones.
    pub(super) fn note_protocol_event(&self, node: Node, line: &[u8]) {
        // Few lines have these words, and searching is much faster than parsing.
        let line = std::str::from_utf8(line).unwrap_or_default();
        if !line.contains("\"snapshot\"") && !line.contains("\"compact\"") {
            return;
        }

        let mut state = self.0.lock();
        let signs = state.nodes.entry(node).or_default();
        match serde_json::from_str(line) {
            Ok(ProtocolEvent::Log { snapshot: Some(_) }) => signs.received += 1,
            Ok(ProtocolEvent::Compact { index }) => signs.compacted = Some(index),
            Ok(ProtocolEvent::Log { snapshot: None }) | Err(_) => return,
        }
        state.is_visible = true;
    }

    /// Returns a number that grows whenever `node` receives a snapshot, if the target shows that.
    pub(super) fn received(&self, node: Node) -> Option<u64> {
        let state = self.0.lock();
        let count = state.nodes.get(&node).map_or(0, |signs| signs.received);
        state.is_visible.then_some(count)
    }

    pub(super) fn has_any_node_received(&self) -> bool {
        self.0.lock().nodes.values().any(|signs| signs.received > 0)
    }

    /// Returns the lowest index in the log of `node`, if its protocol events have shown it.
    pub(super) fn log_start(&self, node: Node) -> Option<u64> {
        let compacted = self.0.lock().nodes.get(&node)?.compacted?;
        Some(compacted.saturating_add(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: Node = Node(2);

    #[test]
    fn count_in_the_status_starts_again_with_each_process() {
        let signs = SnapshotSigns::default();
        assert_eq!(signs.received(NODE), None);
        let received = [0, 2, 2, 0, 1].map(|installed| {
            signs.note_status(NODE, installed);
            signs.received(NODE).unwrap()
        });
        assert_eq!(received, [0, 1, 1, 1, 2]);
    }

    #[test]
    fn only_a_snapshot_from_another_node_counts_as_received() {
        let signs = SnapshotSigns::default();
        for line in [
            r#"{"event":"start","snapshot":{"index":3,"log_term":1}}"#,
            r#"{"event":"snapshot","index":9,"log_term":1}"#,
            r#"{"event":"log","term":1,"snapshot":null}"#,
            r#"{"event":"compact","index":7}"#,
        ] {
            signs.note_protocol_event(NODE, line.as_bytes());
        }
        assert_eq!(signs.received(NODE), Some(0));
        assert_eq!(signs.log_start(NODE), Some(8));

        let received = r#"{"event":"log","term":2,"snapshot":{"index":20,"log_term":2}}"#;
        signs.note_protocol_event(NODE, received.as_bytes());
        assert_eq!(signs.received(NODE), Some(1));
    }
}
