//! Tests that every node works, and that the nodes form one cluster.
//!
//! A node that acknowledges a write or returns another node's write works. A healthy follower may
//! refuse both, but so does a node that never joined. Such a node counts only if its status shows
//! that it follows the leader, or once the cluster has committed a write that needed its vote.

use super::requests::{Marker, pinned};
use super::result::{InspectionResult, listed};
use super::session::Session;
use super::staleness::{StaleRead, repeat_read};
use super::subject::Subject;
use crate::run::error::RunError;
use ordeal_nemesis::Node;
use std::collections::BTreeMap;
use tokio::time::Instant;

/// The name of the test.
const NODES: &str = "nodes";
/// The number of writes that are read at once, to catch a stale read.
const MARKERS: usize = 4;

/// What is known about a node that should serve clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Service {
    /// It acknowledged a write, or returned one that another node had acknowledged.
    Serves,
    /// It does not serve clients itself, but its status has the leader's term or applied entries.
    Follows,
    /// It does not serve clients itself, but the cluster committed a write that needed it.
    Votes,
    /// Another node answered in its place, and nothing shows yet that it works.
    Redirects,
    /// It refused a write with this error, and nothing shows yet that it works.
    Refuses(String),
    /// It does not respond to status polls.
    Silent,
    /// It serves reads, but never returned a write that the node in the field had acknowledged.
    Separate(Node),
}

impl Service {
    pub(super) fn is_unproven(&self) -> bool {
        matches!(self, Service::Redirects | Service::Refuses(_))
    }

    fn is_broken(&self) -> bool {
        matches!(self, Service::Silent | Service::Separate(_))
    }
}

/// What is known about all nodes that should serve clients.
pub(super) struct Members {
    pub(super) services: BTreeMap<Node, Service>,
    /// The nodes whose clients, as in a run, completed a write.
    pub(super) writable: Vec<Node>,
    /// Whether the cluster stopped committing when it needed the unproven nodes.
    pub(super) has_missed_votes: bool,
    /// The nodes that missed an early write for good, but may have got a later one.
    late: Vec<Node>,
}

impl Members {
    /// Waits until each node responds and its client completes a write, as a run does, and then
    /// asks each node itself.
    ///
    /// # Errors
    /// If a client cannot be created.
    pub(super) async fn examine(subject: &Subject<'_>) -> Result<Self, RunError> {
        let start = Instant::now();
        let mut writable = Vec::new();
        let mut waiting = subject.serving_nodes();
        loop {
            for node in waiting.clone() {
                let is_up = subject.view().view(node).is_some();
                if is_up
                    && Session::open(subject, node)
                        .await?
                        .write(false)
                        .await
                        .is_ok()
                {
                    waiting.retain(|other| *other != node);
                    writable.push(node);
                }
            }
            // The caller reports an exit, with the node's last output.
            let has_exited = waiting
                .iter()
                .any(|node| subject.deployed.nodes.has_died(*node));
            let limit = subject.times().serve;
            if waiting.is_empty() || has_exited || !subject.may_retry(start, limit).await {
                break;
            }
        }
        writable.sort();

        let mut services = BTreeMap::new();
        for node in subject.serving_nodes() {
            let has_responded = writable.contains(&node) || subject.view().view(node).is_some();
            let service = if has_responded {
                ask(subject, node).await?
            } else {
                Service::Silent
            };
            services.insert(node, service);
        }
        Ok(Members {
            services,
            writable,
            has_missed_votes: false,
            late: Vec::new(),
        })
    }

    /// Returns the nodes whose service satisfies `predicate`.
    pub(super) fn with(&self, predicate: impl Fn(&Service) -> bool) -> Vec<Node> {
        let matching = self
            .services
            .iter()
            .filter(|(_, service)| predicate(service));
        matching.map(|(node, _)| *node).collect()
    }

    /// Returns true if some node is known not to work.
    pub(super) fn are_broken(&self) -> bool {
        self.has_missed_votes || self.services.values().any(Service::is_broken)
    }

    /// Returns the node that is most likely to accept writes and to have all of them.
    pub(super) fn writer(&self, subject: &Subject<'_>) -> Node {
        let leader = subject
            .leader()
            .filter(|leader| self.writable.contains(leader));
        let serving = self.with(|service| *service == Service::Serves);
        let mut candidates = leader.iter().chain(&serving).chain(&self.writable);
        candidates.next().copied().unwrap_or(Node(1))
    }

    /// Writes at one node and reads at once at each node, several times or until a read is stale.
    /// Returns `None` if the workload has no such reads, or no write is acknowledged.
    ///
    /// # Errors
    /// If a client cannot be created.
    pub(super) async fn read_everywhere(
        &mut self,
        subject: &Subject<'_>,
    ) -> Result<Option<Reads>, RunError> {
        let writer = self.writer(subject);
        let mut nodes = self.with(|service| !service.is_broken());
        let mut reads = None;

        for _ in 0..MARKERS {
            let Some(marker) = Marker::of(&*subject.workload, subject.next_number()) else {
                break;
            };
            // A replica may lag by less than one request takes, so each node gets to be the first.
            let shift = usize::from(!nodes.is_empty());
            nodes.rotate_left(shift);
            let Some(missed) = self
                .write_and_read(subject, &marker, writer, &nodes)
                .await?
            else {
                break;
            };

            let missed_at = Instant::now();
            let mut stale = None;
            for &node in &missed {
                let only = [node];
                let again = repeat_read(subject, &only, marker.read(), |seen| marker.is_in(seen));
                if again.await?.is_none() {
                    self.services.insert(node, Service::Separate(writer));
                    continue;
                }
                self.services.insert(node, Service::Serves);
                stale.get_or_insert(StaleRead {
                    missed_at: node,
                    // If the writer has it at once, it is not the acknowledgement that is early.
                    seen_at: if missed.contains(&writer) {
                        node
                    } else {
                        writer
                    },
                    leader: subject.primary(),
                    delay: missed_at.elapsed(),
                });
            }

            reads = Some(Reads { marker, stale });

            // Nodes that take a while to find each other get the next write, so give them one more.
            let separate = self.with(|service| matches!(service, Service::Separate(_)));
            if self.late.is_empty() && !separate.is_empty() {
                self.late = separate;
            } else if !missed.is_empty() {
                break;
            }
        }
        Ok(reads)
    }

    /// Writes `marker` at `writer`, and reads it once at each of `nodes`. Returns the nodes whose
    /// result lacks it, or `None` if the write fails.
    async fn write_and_read(
        &mut self,
        subject: &Subject<'_>,
        marker: &Marker,
        writer: Node,
        nodes: &[Node],
    ) -> Result<Option<Vec<Node>>, RunError> {
        // Starting a client takes time, in which a replica could catch up.
        let mut readers = Vec::new();
        for &node in nodes {
            readers.push((node, Session::open(subject, node).await?));
        }
        let (write, context) = marker.write();
        let mut session = Session::open(subject, writer).await?;
        if session.send(write, context).await.outcome.ok().is_none() {
            return Ok(None);
        }

        let (read, context) = marker.read();
        let mut missed = Vec::new();
        for (node, mut reader) in readers {
            let outcome = reader.send(read, pinned(context)).await.outcome;
            let Some(result) = outcome.ok() else { continue };
            if !marker.is_in(result) {
                missed.push(node);
            } else if reader.responder().is_none_or(|responder| responder == node) {
                self.services.insert(node, Service::Serves);
            }
        }
        Ok(Some(missed))
    }

    /// Returns the result of the test.
    pub(super) fn result(&self) -> InspectionResult {
        if let Some(failure) = self.failure() {
            return failure;
        }

        let mut parts = Vec::new();
        for (wanted, singular, plural) in [
            (Service::Serves, "serves clients", "serve clients"),
            (
                Service::Follows,
                "follows, by its status",
                "follow, by their status",
            ),
            (Service::Votes, "votes on writes", "vote on writes"),
        ] {
            let nodes = self.with(|service| *service == wanted);
            match nodes.len() {
                0 => {}
                1 => parts.push(format!("{} {singular}", listed(nodes))),
                _ => parts.push(format!("{} {plural}", listed(nodes))),
            }
        }

        let unproven = self.with(Service::is_unproven);
        if !unproven.is_empty() {
            let nodes = listed(unproven);
            let reason = format!("{nodes} never served{}, and cast no vote", self.refusal());
            return InspectionResult::not_tested(NODES, &reason).with_advice(
                "A run cannot tell such a standby from a node that never joined. A status with \
                 `term` or `applied` would show that it works.",
            );
        }

        let result = InspectionResult::passed(NODES, parts.join("; "));
        if !self.late.is_empty() {
            return result.with_advice(format!(
                "A write soon after the start never reached {}, which a run reports. If the nodes \
                 need time to find each other, wait, as with `after_start = \"sleep 20\"`.",
                listed(&self.late)
            ));
        }

        let mut unwritable = Vec::from_iter(self.services.keys().copied());
        unwritable.retain(|node| !self.writable.contains(node));
        if unwritable.is_empty() {
            return result;
        }
        result.with_advice(format!(
            "No write succeeded through {}. After faults, a run expects one through every node, so \
             let the client send writes to the leader.",
            listed(unwritable)
        ))
    }

    /// Returns the error with which an unproven node refused a write, in parentheses, if any did.
    fn refusal(&self) -> String {
        let error = self.services.values().find_map(|service| match service {
            Service::Refuses(error) => Some(format!(" ({error})")),
            _ => None,
        });
        error.unwrap_or_default()
    }

    /// Returns the result of the test if some node does not work.
    fn failure(&self) -> Option<InspectionResult> {
        let silent = self.with(|service| *service == Service::Silent);
        if !silent.is_empty() {
            let detail = format!("{} never responded", listed(silent));
            return Some(InspectionResult::wrong(NODES, detail).with_advice(
                "A node must accept connections on its port, and answer status requests if the \
                 client has them. See its log; if it is just slow, raise `timeouts.restart`.",
            ));
        }

        if let Some(Service::Separate(writer)) = self.services.values().find(|it| it.is_broken()) {
            let nodes = listed(self.with(Service::is_broken));
            let detail = format!("{nodes} never returned a write that {writer} acknowledged");
            return Some(InspectionResult::wrong(NODES, detail).with_advice(
                "The nodes do not seem to form one cluster. Check that each node's command names \
                 its peers. If the system has only one node, set `max_nodes = 1`.",
            ));
        }

        if !self.has_missed_votes {
            return None;
        }
        let nodes = listed(self.with(Service::is_unproven));
        let detail = format!("{nodes} never served{}", self.refusal());
        Some(InspectionResult::wrong(NODES, detail).with_advice(
            "The cluster also stops without the node that serves, so the others have not joined. \
             If a node needs a command after each start, such as a join or an unseal, set \
             `after_start`. If only one node ever serves, make it the first, and set \
             `failover = false`. A router and its storage nodes are different `roles`.",
        ))
    }
}

/// The outcome of reading a new write at every node.
pub(super) struct Reads {
    /// The last write.
    pub(super) marker: Marker,
    pub(super) stale: Option<StaleRead>,
}

/// Sends a write to `node` itself, and falls back on its status.
async fn ask(subject: &Subject<'_>, node: Node) -> Result<Service, RunError> {
    let mut session = Session::open(subject, node).await?;
    let unproven = match session.write(true).await {
        Err(error) => Service::Refuses(error),
        Ok(()) if session.responder().is_some_and(|other| other != node) => Service::Redirects,
        Ok(()) => return Ok(Service::Serves),
    };

    // A node that has not joined can say that it does not lead, but it has no share of the log.
    let report = subject.view().view(node).unwrap_or_default();
    let leader_term = subject.view().leader().map(|(_, term)| term);
    let has_leader_term = report.term > 0 && leader_term == Some(report.term);
    let has_applied = report.applied.is_some_and(|index| index > 0);
    Ok(if has_leader_term || has_applied {
        Service::Follows
    } else {
        unproven
    })
}

#[cfg(test)]
mod tests {
    use super::super::result::Grade;
    use super::*;

    fn members(others: [Service; 2], has_missed_votes: bool) -> Members {
        let services = [Service::Serves].into_iter().chain(others);
        Members {
            services: Node::first(3).zip(services).collect(),
            writable: Node::first(3).collect(),
            has_missed_votes,
            late: Vec::new(),
        }
    }

    #[test]
    fn node_that_refuses_requests_never_passes_without_proof() {
        let sealed = || Service::Refuses("sealed".to_owned());
        for (others, has_missed_votes, grade) in [
            ([Service::Follows, Service::Votes], false, Grade::Passed),
            ([Service::Serves, sealed()], false, Grade::NotTested),
            (
                [Service::Serves, Service::Redirects],
                false,
                Grade::NotTested,
            ),
            ([sealed(), sealed()], true, Grade::Wrong),
            ([Service::Serves, Service::Silent], false, Grade::Wrong),
            (
                [Service::Serves, Service::Separate(Node(1))],
                false,
                Grade::Wrong,
            ),
        ] {
            let result = members(others, has_missed_votes).result();
            assert_eq!(result.grade, grade, "{result:?}");
        }
    }
}
