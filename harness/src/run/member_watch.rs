//! Detects a Raft group whose voting members change although no membership fault requested that.
//!
//! Only a current leader's committed voters are checked, so lagging nodes and changes that roll
//! back do not count. Each difference from the last known voters needs a request that explains it.
//!
//! An accepted request is in its recipient's log. It expires once the leader of a later term has
//! applied more than that log, because it has then taken effect or was overwritten. A request
//! without a response may arrive at any time, and never expires.

use crate::finding::facts::NodeEventKind;
use crate::target::NodeReport;
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::{AdminCommand, AdminCommandKind, AdminError, NodeStatus};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// The least time between two examinations in one term, while a request has yet to expire.
const BUSY_INTERVAL: Duration = Duration::from_millis(100);
/// The least time between two examinations in one term, while there is no such request.
const IDLE_INTERVAL: Duration = Duration::from_millis(500);

/// A membership command that may still take effect.
#[derive(Debug)]
struct MemberRequest {
    command: AdminCommand,
    recipient: Node,
    /// The recipient's process. A later one may have a shorter log.
    pid: Option<u32>,
    stage: Stage,
}

/// The progress of a [`MemberRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The recipient has not responded yet.
    Sent,
    /// The recipient accepted the request at this time, and has not been polled since.
    Accepted(Instant),
    /// The request's entry has at most this term and index.
    Logged { term: u64, index: u64 },
    /// Nothing limits the time at which the request takes effect.
    Indeterminate,
}

impl MemberRequest {
    /// Returns true if the request can be the reason why `node` is a voter, or why it is not.
    fn explains(&self, node: Node, is_voter: bool) -> bool {
        match &self.command {
            // This explains a change in either direction: some systems make the new node a voter
            // immediately, and others demote a node that was one.
            AdminCommand::AddLearner(added) => *added == node,
            AdminCommand::Promote(promoted) => *promoted == node && is_voter,
            AdminCommand::Remove(removed) => *removed == node && !is_voter,
            AdminCommand::Change(voters) => voters.contains(&node) == is_voter,
            _ => false,
        }
    }
}

/// The requests and the voters of one group. The default watches nothing.
#[derive(Debug, Default)]
pub(super) struct MemberWatch {
    /// The nodes of the group, including spares. It is empty after the first violation.
    group: BTreeSet<Node>,
    /// The voters if none of `requests` takes effect.
    voters: BTreeSet<Node>,
    requests: BTreeMap<u64, MemberRequest>,
    last_id: u64,
    /// The highest term of an examined leader.
    term: u64,
    /// A leader's voters count as current only once it has applied its log beyond this index.
    known_index: u64,
    examined_at: Option<Instant>,
}

impl MemberWatch {
    pub(super) fn new(group: BTreeSet<Node>, voters: BTreeSet<Node>) -> Self {
        MemberWatch {
            group,
            voters,
            ..MemberWatch::default()
        }
    }

    /// Records that `command` is about to be sent to the process `pid`, and returns its id.
    pub(super) fn request(
        &mut self,
        recipient: Node,
        pid: Option<u32>,
        command: &AdminCommand,
    ) -> u64 {
        self.last_id += 1;
        if command.kind() == AdminCommandKind::Membership && !self.group.is_empty() {
            let request = MemberRequest {
                command: command.clone(),
                recipient,
                pid,
                stage: Stage::Sent,
            };
            self.requests.insert(self.last_id, request);
        }
        self.last_id
    }

    /// Records the response to the request `id`.
    pub(super) fn respond(&mut self, id: u64, response: &Result<(), AdminError>) {
        let Some(request) = self.requests.get_mut(&id) else {
            return;
        };
        match response {
            Ok(()) => request.stage = Stage::Accepted(Instant::now()),
            Err(AdminError::Unclear { .. }) => request.stage = Stage::Indeterminate,
            // A change of several voters may have been refused after the first.
            Err(AdminError::Refused { .. })
                if matches!(request.command, AdminCommand::Change(_)) =>
            {
                request.stage = Stage::Accepted(Instant::now());
            }
            Err(AdminError::Refused { .. }) => {
                self.requests.remove(&id);
            }
        }
    }

    /// Records a poll of `node` that began at `polled_at`, and after which its process was `pid`.
    pub(super) fn record_poll(
        &mut self,
        node: Node,
        pid: Option<u32>,
        polled_at: Instant,
        report: &NodeReport,
    ) {
        for request in self.requests.values_mut() {
            let is_later = matches!(request.stage, Stage::Accepted(time) if time < polled_at);
            if is_later && request.recipient == node {
                // The recipient's log now contains the request, so its end bounds the request's
                // index. That does not hold after a restart, which may have shortened the log.
                let index = report.last.max(report.applied.unwrap_or(0));
                request.stage = if pid.is_some() && pid == request.pid {
                    Stage::Logged {
                        term: report.term,
                        index,
                    }
                } else {
                    Stage::Indeterminate
                };
            }
        }
    }

    /// Returns true if the voters of `node` should be examined now, which may cost a request.
    pub(super) fn is_due(&self, node: Node, report: &NodeReport) -> bool {
        let mut requests = self.requests.values();
        let is_idle = requests.all(|request| request.stage == Stage::Indeterminate);
        let interval = if is_idle {
            IDLE_INTERVAL
        } else {
            BUSY_INTERVAL
        };

        let has_waited = self
            .examined_at
            .is_none_or(|time| time.elapsed() >= interval);
        let is_new = report.term > self.term || (report.term == self.term && has_waited);
        report.leads && is_new && self.group.contains(&node)
    }

    /// Returns an event if `status` is the first to show an unrequested change.
    pub(super) fn examine(&mut self, status: &NodeStatus) -> Option<NodeEventKind> {
        if !status.leads || status.term < self.term || self.group.is_empty() {
            return None;
        }

        self.examined_at = Some(Instant::now());
        if status.term > self.term {
            // A new leader may not have applied the changes of its predecessors yet.
            self.term = status.term;
            self.known_index = self.known_index.max(status.last);
        }
        if !status.is_settled || status.applied <= self.known_index {
            return None;
        }
        self.known_index = status.applied;

        if let Some(&member) = self.unexplained(&status.voters).first() {
            // Only the first violation is reported, so stop watching.
            self.group.clear();
            let voters = status.voters.iter().copied().collect();
            return Some(NodeEventKind::UnrequestedMembership { member, voters });
        }

        self.expire_requests(status);
        None
    }

    /// Returns the nodes in which `voters` differ from the known ones without a request.
    fn unexplained(&self, voters: &BTreeSet<Node>) -> BTreeSet<Node> {
        let mut changed = voters ^ &self.voters;
        changed.retain(|node| {
            let mut requests = self.requests.values();
            !requests.any(|request| request.explains(*node, voters.contains(node)))
        });
        changed
    }

    /// Replaces the accepted requests by their result, if `status` shows that all have expired.
    fn expire_requests(&mut self, status: &NodeStatus) {
        let is_pending = |request: &MemberRequest| match request.stage {
            Stage::Sent | Stage::Accepted(_) => true,
            Stage::Logged { term, index } => status.term <= term || status.applied <= index,
            Stage::Indeterminate => false,
        };
        if !self.requests.values().any(is_pending) {
            self.requests
                .retain(|_, request| request.stage == Stage::Indeterminate);

            // Adopt the changes that the expired requests have made: those that no remaining
            // request explains. `^` adds each such node to the voters, or removes it.
            self.voters = &self.voters ^ &self.unexplained(&status.voters);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the watch of three voters after n1, in term 1 at index 10, was asked to remove n3.
    fn after_removal(response: &Result<(), AdminError>) -> MemberWatch {
        let mut watch = MemberWatch::new(Node::first(5).collect(), Node::first(3).collect());
        let id = watch.request(Node(1), Some(7), &AdminCommand::Remove(Node(3)));
        watch.respond(id, response);
        let report = NodeReport {
            term: 1,
            last: 10,
            ..NodeReport::default()
        };
        watch.record_poll(Node(1), Some(7), Instant::now() + IDLE_INTERVAL, &report);
        watch
    }

    /// Returns true if leaders with these terms, indexes and numbers of voters are a violation.
    fn is_violated(mut watch: MemberWatch, leaders: &[(u64, u64, u16)]) -> bool {
        let statuses = leaders.iter().flat_map(|&(term, last, voters)| {
            [last, last + 1].map(|applied| NodeStatus {
                leads: true,
                is_settled: true,
                term,
                last,
                applied,
                voters: Node::first(voters).collect(),
                ..NodeStatus::default()
            })
        });
        statuses.filter_map(|status| watch.examine(&status)).count() == 1
    }

    #[test]
    fn accepted_request_explains_a_change_until_it_expires() {
        for (case, leaders, expected) in [
            ("committed late", [(2, 5, 3), (3, 30, 2)], false),
            ("deposed leader", [(2, 20, 2), (1, 30, 3)], false),
            ("lagging leader", [(2, 20, 2), (3, 5, 3)], false),
            ("overwritten change returns", [(2, 20, 3), (3, 30, 2)], true),
            ("committed change is lost", [(2, 20, 2), (3, 30, 3)], true),
            ("another node joins", [(1, 20, 4), (1, 30, 4)], true),
        ] {
            let watch = after_removal(&Ok(()));
            assert_eq!(is_violated(watch, &leaders), expected, "{case}");
        }
    }

    #[test]
    fn unanswered_request_never_expires() {
        let watch = after_removal(&Err(AdminError::Unclear {
            node: Node(1),
            order: String::new(),
            why: String::new(),
        }));
        assert!(!is_violated(watch, &[(2, 20, 3), (3, 30, 2)]));
    }
}
