//! The fault backend for admin commands, such as leadership transfers and membership changes.
//!
//! A membership change also concerns processes, so this backend starts the nodes that it adds.
//! Those are removed members or *spares*, which are extra nodes outside the initial cluster. The
//! [`Roster`] tracks the [`Standing`] of each node that is leaving or joining.

use super::nodes::Nodes;
use super::roster::{Roster, Standing, transitions};
use crate::evidence::Transition;
use crate::target::parts::{Task, TaskError};
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::{
    Admin, AdminCommand, AdminCommandKind, AdminError, NodeStatus, Observer,
};
use ordeal_nemesis::process::{Lifecycle, State};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The pause after a declared operation has failed. Each attempt starts a process, and the faults
/// retry without much delay.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// The least time between two starts of a new member that exits before it responds.
const REJOIN_DELAY: Duration = Duration::from_secs(1);

/// The state of a cluster's administration.
pub(super) struct Administration {
    pub(super) nodes: Arc<Nodes>,
    pub(super) roster: Arc<Roster>,
    /// The kinds of command that the target supports.
    pub(super) kinds: BTreeSet<AdminCommandKind>,
    /// Whether a node's replication status comes from the regular polls, instead of a query.
    pub(super) is_polled: bool,
    /// The time that a new member may take to respond.
    pub(super) start_timeout: Duration,
    pub(super) leaders: Mutex<SeenLeaders>,
}

/// The leaders that the status polls have shown.
#[derive(Default)]
pub(super) struct SeenLeaders {
    last: Option<Node>,
    /// The number of leader changes, which replaces the term of a target that reports none.
    count: u64,
}

impl Administration {
    /// Queries the replication status of `node`, or takes it from the polls if that is impossible.
    fn replication_status(&self, node: Node) -> Result<NodeStatus, String> {
        if !self.is_polled
            && let Some(queried) = self.nodes.tasks.replication(node)
        {
            return queried;
        }
        self.polled(node)
    }

    /// Returns the replication status that the last poll of `node` implies.
    fn polled(&self, node: Node) -> Result<NodeStatus, String> {
        let tasks = &self.nodes.tasks;
        let status = tasks
            .cluster
            .status(node)
            .ok_or("it does not respond to status requests")?;
        let report = status.report;
        if report.leads && status.members.is_none() && self.supports(AdminCommandKind::Membership) {
            let message = format!(
                "admin.remove_member needs `members` in the status, but {node} has none; make the \
                 client report the voters"
            );
            tasks.error.raise(message.clone());
            return Err(message);
        }

        let mut leaders = self.leaders.lock();
        if report.leads && leaders.last != Some(node) {
            leaders.last = Some(node);
            leaders.count += 1;
        }

        // For a node with shards, the voters are those of the shard on which faults act.
        let voters = match status.shards.and(tasks.cluster.shards.focused()) {
            Some(shard) => BTreeSet::from_iter(shard.members),
            None => status.members.unwrap_or_default(),
        };
        Ok(NodeStatus {
            leads: report.leads,
            term: if report.term == 0 {
                leaders.count
            } else {
                report.term
            },
            voters,
            learners: status.learners,
            is_settled: !status.is_changing_members,
            members_index: report.applied.unwrap_or(0),
            last: report.last,
            first: status.first_index,
            snapshot: status.snapshot_index,
            applied: report.applied.unwrap_or(0),
        })
    }

    /// Starts the added nodes that the leader lists in its `status`. A change is not settled while
    /// a new voter is starting.
    fn start_new_members(&self, status: &mut NodeStatus) -> Result<(), String> {
        let members = &status.voters | &status.learners;
        for &node in &members {
            // Start a node that has just been added, and restart one that exited before it
            // responded.
            let since = match self.roster.get(node) {
                None | Some(Standing::Outside | Standing::Kept) => continue,
                Some(Standing::Added) => {
                    self.nodes.join(node, members.clone())?;
                    Instant::now()
                }
                Some(Standing::Starting(since))
                    if since.elapsed() >= REJOIN_DELAY && self.nodes.has_died(node) =>
                {
                    self.nodes.start(node).map_err(|error| error.to_string())?;
                    Instant::now()
                }
                Some(Standing::Starting(since)) => since,
            };

            self.roster.set(node, Some(Standing::Starting(since)));
            if status.voters.contains(&node) && since.elapsed() < self.start_timeout {
                status.is_settled = false;
            }
        }
        Ok(())
    }

    /// Starts `node`, which adds itself to the group of `leader`, and waits until it is a member.
    fn await_self_join(&self, leader: Node, node: Node) -> Result<(), String> {
        let cluster = &self.nodes.tasks.cluster;
        let listed_by = |reporter| {
            let status = cluster.status(reporter)?;
            Some(&status.members? | &status.learners)
        };

        let started = Instant::now();
        if self.roster.get(node) == Some(Standing::Added) || self.nodes.has_died(node) {
            let mut members = listed_by(leader).unwrap_or_default();
            members.insert(node);
            self.nodes.join(node, members)?;
            self.roster.set(node, Some(Standing::Starting(started)));
        }

        // Wait until the node is listed as a member. If the fault's heal began earlier, it would
        // find nothing to remove.
        while started.elapsed() < self.start_timeout && !self.nodes.has_died(node) {
            std::thread::sleep(RETRY_DELAY);
            let is_polled = cluster.await_poll(node, started);
            if is_polled && listed_by(node).is_some_and(|members| members.contains(&node)) {
                cluster.await_poll(leader, Instant::now());
                return Ok(());
            }
        }

        std::thread::sleep(REJOIN_DELAY);
        Err(format!("{node} was started, but has not joined"))
    }

    /// Starts the spares that `command` adds, if they wait to be added and have not run yet.
    fn start_spares(&self, recipient: Node, command: &AdminCommand) -> Result<(), AdminError> {
        let added = match command {
            AdminCommand::AddLearner(node) => &BTreeSet::from([*node]),
            AdminCommand::Change(voters) => voters,
            _ => return Ok(()),
        };
        let is_waiting = |node: &&Node| {
            self.nodes.is_unused_spare(**node) && !self.nodes.lifecycle(**node).joins_empty
        };

        for spare in added.iter().filter(is_waiting) {
            self.nodes
                .start(*spare)
                .map_err(|error| AdminError::Refused {
                    node: recipient,
                    order: command.to_string(),
                    why: error.to_string(),
                })?;
        }
        Ok(())
    }

    /// Returns true if `member` is down after an exit that a request to leave explains.
    fn has_left(&self, member: Node) -> bool {
        let State::Died(exit) = self.nodes.state(member) else {
            return false;
        };
        match self.roster.transition(member) {
            Some(asked @ (Transition::Leaving | Transition::Kept)) => asked.explains(&exit),
            Some(Transition::Joining) | None => false,
        }
    }

    /// Returns the committed voters from a new status of the leader, if it has no change under way.
    fn current_voters(&self) -> Option<BTreeSet<Node>> {
        let cluster = &self.nodes.tasks.cluster;
        let leader = Observer::leader(&**cluster)?;
        if !cluster.await_poll(leader, Instant::now()) {
            return None;
        }

        let status = self.standing(leader).ok()?;
        (status.leads && status.is_settled).then_some(status.voters)
    }

    /// Returns the situation in which `command` puts each node that joins without data.
    fn transitions(&self, recipient: Node, command: &AdminCommand) -> Vec<(Node, Standing)> {
        let status = self.nodes.tasks.cluster.status(recipient);
        let members = status.and_then(|status| status.members).unwrap_or_default();
        let mut changed = transitions(command, &members, |node| self.roster.get(node));
        changed.retain(|(node, _)| self.nodes.lifecycle(*node).joins_empty);
        changed
    }

    /// Sends `command` to `node`, and prepares the nodes that it adds or removes.
    fn send(&self, node: Node, command: &AdminCommand) -> Result<(), AdminError> {
        self.start_spares(node, command)?;

        // Update the roster before sending, because a removed node may exit before the response.
        let mut old_standings = Vec::new();
        for (subject, next) in self.transitions(node, command) {
            old_standings.push((subject, self.roster.get(subject)));
            self.roster.set(subject, Some(next));
        }

        let tasks = &self.nodes.tasks;
        let result = tasks.run(node, &Task::Admin(command.clone()));

        // The caller reads the status next, which must come from after the command.
        if self.is_polled && result.is_some() {
            if matches!(result, Some(Err(_))) {
                std::thread::sleep(RETRY_DELAY);
            }
            tasks.cluster.await_poll(node, Instant::now());
        }

        let order = command.to_string();
        // If the target declares no command that adds a node, the node adds itself when it starts.
        if let (None, AdminCommand::AddLearner(member)) = (&result, command)
            && self.nodes.lifecycle(*member).joins_empty
        {
            let joined = self.await_self_join(node, *member);
            return joined.map_err(|why| AdminError::Unclear { node, order, why });
        }

        let why = match result {
            Some(Ok(_)) => return Ok(()),
            Some(Err(TaskError::Unclear(why) | TaskError::Broken(why))) => {
                return Err(AdminError::Unclear { node, order, why });
            }
            Some(Err(TaskError::Refused(why))) => why,
            None => "the target does not declare this operation".to_owned(),
        };

        // The command was refused, so a node that it would have removed is still a member. A node
        // that it would have added keeps its new standing, because an earlier attempt may have
        // succeeded.
        for (subject, standing) in old_standings {
            if self.roster.get(subject) == Some(Standing::Outside) {
                self.restart_if_left(subject);
                self.roster.set(subject, standing);
            }
        }
        Err(AdminError::Refused { node, order, why })
    }
}

impl Admin for Administration {
    fn order(&self, node: Node, command: &AdminCommand) -> Result<(), AdminError> {
        let members = &self.nodes.tasks.cluster.members;
        let pid = self.nodes.live_pid(node);
        let id = members.lock().request(node, pid, command);
        let response = self.send(node, command);
        members.lock().respond(id, &response);
        response
    }

    fn standing(&self, node: Node) -> Result<NodeStatus, AdminError> {
        let unclear = |why| AdminError::Unclear {
            node,
            order: "report its status".to_owned(),
            why,
        };
        let mut status = self.replication_status(node).map_err(unclear)?;

        // A leader's status shows the progress of the membership changes.
        if status.leads {
            if status.is_settled {
                self.roster.record_voters(&status.voters);
            }
            self.start_new_members(&mut status).map_err(unclear)?;
        }
        Ok(status)
    }

    fn restart_if_left(&self, member: Node) -> bool {
        if !self.has_left(member) || self.roster.is_removed(member) {
            return false;
        }

        // A kept node may have exited because its removal was committed after all. If it is still a
        // voter after that exit, the removal explains no further one.
        if self.roster.get(member) == Some(Standing::Kept) {
            match self.current_voters() {
                Some(voters) if voters.contains(&member) => self.roster.set(member, None),
                Some(_) => return false,
                None => {}
            }
        }

        // No leader has shown the removal as committed, so the node restarts with its data.
        self.nodes.start(member).is_ok()
    }

    fn confirm_voter(&self, member: Node) {
        self.restart_if_left(member);
        self.roster.keep(member);
    }

    fn supports(&self, kind: AdminCommandKind) -> bool {
        self.kinds.contains(&kind)
    }
}
