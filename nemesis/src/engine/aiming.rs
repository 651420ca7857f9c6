//! Executes `write`, `flood` and `read`.

use super::{AimedProgress, Engine, outcome::Outcome, policy::Tempo};
use crate::{
    node::{Edge, Node},
    step::{Operations, Template},
    text::counted,
};

impl Engine<'_> {
    /// Has the clients of `nodes` send `operations`. Those without a prompt answer stay pending.
    pub(super) fn aim(&mut self, operations: Operations, nodes: &Template) -> Outcome {
        let nodes = self.resolve(|bindings| nodes.nodes(bindings))?;
        if let Some(node) = nodes.iter().find(|node| !self.limits.served.contains(node)) {
            return Err(self.setback(format!("{node} has no client; raise `concurrency`")));
        }
        self.cluster.aim(operations, &nodes);
        let time_to_send = match self.tempo {
            Tempo::Verified => self.limits.bound,
            Tempo::Adaptive => self.election_time(),
        };
        self.until_deadline(time_to_send, |engine| engine.cluster.aimed().unsent == 0)?;
        let time_to_answer = if nodes.iter().all(|node| self.is_muted(*node)) {
            self.reply_time() / 2
        } else {
            self.election_time()
        };
        self.for_at_most(time_to_answer, |engine| engine.cluster.aimed().pending == 0)?;
        let progress = self.cluster.aimed();
        // An operation that is still unsent would meet another situation.
        self.cluster.aim(operations, &[]);
        self.note_action();
        // A flood takes as many writes as the clients can send in that time.
        if progress.unsent > 0 && !matches!(operations, Operations::Flood(_)) {
            let unsent = counted(progress.unsent, "operation");
            return Err(self.setback(format!(
                "no client was free for {unsent}; raise `concurrency`"
            )));
        }
        if progress == AimedProgress::default() && !nodes.is_empty() {
            return Ok("nothing sent: the workload has no such operation at this point".to_owned());
        }
        Ok(format!(
            "{} ok, {} failed or timed out, {} pending",
            progress.ok, progress.failed, progress.pending
        ))
    }

    /// Returns true if gates hold everything that `node` sends to other nodes.
    fn is_muted(&self, node: Node) -> bool {
        let mut others = Node::first(self.model.topology.count()).filter(|other| *other != node);
        others.all(|other| self.is_closed(Edge::new(node, other)))
    }
}
