//! Injection of admin commands that need no healing. A leadership command is confirmed by a leader
//! in a higher term, and a snapshot or compaction by a change in the node's log indexes.
//!
//! The fault's window still lasts for the planned duration, because clients see the effects of a
//! command after the node has accepted it.

use std::{collections::BTreeSet, time::Duration};

use rand::{SeedableRng, rngs::ChaCha8Rng, seq::IteratorRandom};

use crate::{
    backend::{Admin, AdminCommand, AdminError, NodeStatus},
    fault::{
        AdminFault, CommandTarget, Follower,
        injection::{Abort, FaultResult, Injection, each},
    },
    node::Node,
    proof::{Confirmation, FaultEffect, LogIndexes},
    text::{joined, spaced},
};

/// The interval between polls for the leader. Each poll sends a request to every node.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The reason why a snapshot has no effect if the node has just taken one by itself.
pub const NOTHING_TO_SNAPSHOT: &str = "the latest snapshot already covered every applied entry";

impl Injection<'_> {
    /// Sends the command to the leader or, for snapshots and compactions, to `nodes`.
    pub(crate) fn run_command(
        &mut self,
        nodes: &BTreeSet<Node>,
        fault: &AdminFault,
    ) -> FaultResult {
        match fault {
            AdminFault::Transfer { to, asked } => self.transfer(*to, *asked),
            AdminFault::Campaign(follower) => self.campaign(*follower),
            AdminFault::StepDown => self.step_down(),
            AdminFault::Snapshot(_) => self.compact_logs(nodes, vec![AdminCommand::Snapshot]),
            AdminFault::Compact(_) => {
                self.compact_logs(nodes, vec![AdminCommand::Snapshot, AdminCommand::Compact])
            }
        }
    }

    fn transfer(&mut self, to: Follower, asked: CommandTarget) -> FaultResult {
        let admin = self.admin()?;
        if asked == CommandTarget::Isolated {
            let members = self.original_members();
            let seed = self.seed_of(Node(0));
            let command =
                |leader| choose_other(to, leader, &members, seed).map(AdminCommand::Transfer);
            return self.send_to_isolated_leader(admin, command);
        }
        let (leader, status) = self.await_leader(admin)?;
        let seed = self.seed_of(leader);
        // Only a node that responds can become the new leader.
        let responds = |node: &Node| admin.standing(*node).is_ok();
        let voters = self.voters(&status).into_iter().filter(responds).collect();
        let Some(new_leader) = choose_other(to, leader, &voters, seed) else {
            return Err(Abort::skipped(format!("{leader} is already the leader")));
        };
        let action = format!("transfer leadership from {leader} to {new_leader}");
        self.injecting(vec![leader, new_leader], Vec::new(), &action);
        let command = AdminCommand::Transfer(new_leader);
        self.force_new_term(admin, (leader, status.term), &command, leader)
    }

    /// Returns the voters in `status`, or the original members if the target does not report any.
    fn voters(&self, status: &NodeStatus) -> BTreeSet<Node> {
        if status.voters.is_empty() {
            self.original_members()
        } else {
            status.voters.clone()
        }
    }

    fn step_down(&mut self) -> FaultResult {
        let admin = self.admin()?;
        let (leader, status) = self.await_leader(admin)?;
        self.injecting_at(&[leader].into(), &format!("make {leader} step down"));
        let before = (leader, status.term);
        self.force_new_term(admin, before, &AdminCommand::StepDown, leader)
    }

    fn campaign(&mut self, follower: Follower) -> FaultResult {
        let admin = self.admin()?;
        let (leader, status) = self.await_leader(admin)?;
        let seed = self.seed_of(leader);
        let Some(candidate) = choose_other(follower, leader, &self.voters(&status), seed) else {
            return Err(Abort::skipped(format!("{leader} is already the leader")));
        };
        let action = format!("start an election on {candidate}");
        self.injecting(vec![candidate], Vec::new(), &action);
        let before = (leader, status.term);
        self.force_new_term(admin, before, &AdminCommand::Campaign, candidate)
    }

    /// Sends `recipient` a command that should start a higher term, and waits for a leader of that
    /// term. `before` is the current leader and term.
    ///
    /// A node that is made to campaign may lose the election, so it is enough that it entered a
    /// higher term in response to the command. The command is repeated until that happens or time
    /// runs out.
    fn force_new_term(
        &mut self,
        admin: &dyn Admin,
        mut before: (Node, u64),
        command: &AdminCommand,
        recipient: Node,
    ) -> FaultResult {
        let new_leader = match command {
            AdminCommand::Transfer(to) => Some(*to),
            AdminCommand::Campaign => Some(recipient),
            _ => None,
        };
        let mut reply = admin.order(recipient, command);
        // A node that has just restarted rejects commands while it replays its log.
        while reply.as_ref().is_err_and(AdminError::is_refusal) && !self.is_overdue() {
            self.wait_to_poll_after(POLL_INTERVAL);
            // An election that happened in the meantime must not count as confirmation.
            if let Ok((leader, status)) = self.leader_status(admin) {
                before = (leader, status.term);
            }
            reply = admin.order(recipient, command);
        }
        self.mark_active();
        let entered_new_term = |reply: &Result<(), AdminError>, term: u64| {
            let has_advanced = || {
                admin
                    .standing(recipient)
                    .is_ok_and(|status| status.term > term)
            };
            *command == AdminCommand::Campaign && reply.is_ok() && has_advanced()
        };
        let (_, old_term) = before;
        let mut has_campaigned = entered_new_term(&reply, old_term);
        let mut after = match &reply {
            Err(error) if error.is_refusal() => None,
            _ => self.await_term_after(admin, old_term, new_leader),
        };
        // Another node's victory may be unrelated to the command, so ask for a new campaign.
        while let Some((node, term)) = after
            && *command == AdminCommand::Campaign
            && node != recipient
            && !has_campaigned
            && !self.is_overdue()
        {
            match admin.order(recipient, command) {
                // The node has become the leader or is unreachable.
                Err(error) if error.is_refusal() => drop(self.wait_to_poll_after(POLL_INTERVAL)),
                response => reply = response,
            }
            has_campaigned = entered_new_term(&reply, term);
            after = self.await_term_after(admin, term, new_leader).or(after);
        }
        let required_leader = if has_campaigned { None } else { new_leader };
        let effect = new_term_effect(before, after, required_leader, reply);
        self.report_and_await_healing(effect)
    }

    /// Reports `effect` if it is confirmed, then waits for the end of the fault's duration.
    fn report_and_await_healing(&mut self, effect: FaultEffect) -> FaultResult {
        if let FaultEffect::Installed(proof) = &effect {
            self.installed(proof);
        }
        self.await_healing();
        Ok((effect, true))
    }

    /// Waits for a leader with a term above `term` and returns it with its term, or `None` on
    /// timeout. Prefers `new_leader` if several nodes claim leadership.
    fn await_term_after(
        &self,
        admin: &dyn Admin,
        term: u64,
        new_leader: Option<Node>,
    ) -> Option<(Node, u64)> {
        let others = Node::first(self.node_count());
        let topology = &self.driver.model.topology;
        let others = others.filter(|node| topology.contains(self.group(), *node));
        let others = others.filter(|node| Some(*node) != new_leader);
        let all: Vec<Node> = new_leader.into_iter().chain(others).collect();
        loop {
            let elected = all.iter().find_map(|node| {
                let status = admin.standing(*node).ok()?;
                (status.leads && status.term > term).then_some((*node, status.term))
            });
            if elected.is_some() || self.is_overdue() {
                return elected;
            }
            self.wait_to_poll_after(POLL_INTERVAL);
        }
    }

    /// Waits for a leader whose own status confirms that it is the leader.
    fn await_leader(&self, admin: &dyn Admin) -> Result<(Node, NodeStatus), Abort> {
        if self.find_leaders().is_empty() {
            return Err(Abort::no_leader());
        }
        loop {
            let reason = match self.leader_status(admin) {
                Ok(found) => return Ok(found),
                Err(reason) => reason.unwrap_or_else(Abort::no_leader),
            };
            if self.is_overdue() {
                return Err(reason);
            }
            self.wait_to_poll_after(POLL_INTERVAL);
        }
    }

    /// Sends `commands` to each of `nodes` and compares their log indexes before and after.
    fn compact_logs(
        &mut self,
        nodes: &BTreeSet<Node>,
        mut commands: Vec<AdminCommand>,
    ) -> FaultResult {
        let admin = self.admin()?;
        commands.retain(|command| admin.supports(command.kind()));
        let command = joined(&commands, " and ");
        let action = format!("{command} on {}", spaced(nodes));
        self.injecting_at(nodes, &action);
        self.mark_active();
        let (logs, errors) = each(nodes, |node| compact_log(admin, node, &commands));
        let (logs, were_current): (Vec<_>, Vec<_>) = logs.into_iter().unzip();
        let was_needless = commands == [AdminCommand::Snapshot] && !were_current.contains(&false);
        let has_indexes = |log: &LogIndexes| log.first != (0, 0) || log.snapshot != (0, 0);
        if !errors.is_empty() || logs.iter().any(has_indexes) {
            return self.report_and_await_healing(log_effect(logs, &errors, was_needless));
        }
        // The target does not report its log, so its acknowledgment is the only evidence.
        let nodes = nodes.iter().map(|node| (*node, String::new())).collect();
        let confirmation = Confirmation::Command { command, nodes };
        self.report_and_await_healing(FaultEffect::Installed(confirmation))
    }
}

/// Resolves `follower` to a node other than `leader`, or returns `None` if there is none.
fn choose_other(
    follower: Follower,
    leader: Node,
    voters: &BTreeSet<Node>,
    seed: u64,
) -> Option<Node> {
    match follower {
        Follower::Node(node) => (node != leader).then_some(node),
        Follower::Any => {
            let others = voters.iter().copied().filter(|node| *node != leader);
            others.choose(&mut ChaCha8Rng::seed_from_u64(seed))
        }
    }
}

/// Classifies the outcome of a command that should start a higher term. Terms also advance for
/// unrelated reasons, so the fault is confirmed only if the command was acknowledged and the
/// intended node, if any, became the leader.
fn new_term_effect(
    before: (Node, u64),
    after: Option<(Node, u64)>,
    new_leader: Option<Node>,
    reply: Result<(), AdminError>,
) -> FaultEffect {
    match (after, reply) {
        (Some(after), Ok(())) if new_leader.is_none_or(|new_leader| new_leader == after.0) => {
            FaultEffect::Installed(Confirmation::Led { before, after })
        }
        (Some((node, term)), Ok(())) => FaultEffect::Indeterminate(format!(
            "{node} became the leader of term {term} instead of the intended node"
        )),
        (Some((node, term)), Err(error)) => {
            FaultEffect::Indeterminate(format!("{error}; {node} is the leader of term {term}"))
        }
        (None, Err(error)) if error.is_refusal() => FaultEffect::NoEffect(error.to_string()),
        (None, Err(error)) => FaultEffect::Indeterminate(error.to_string()),
        (None, Ok(())) => {
            let (node, term) = before;
            FaultEffect::NoEffect(format!("no leader was elected after {node} in term {term}"))
        }
    }
}

/// Returns the node's indexes, and whether its snapshot was up to date before the commands.
fn compact_log(
    admin: &dyn Admin,
    node: Node,
    commands: &[AdminCommand],
) -> Result<(LogIndexes, bool), AdminError> {
    let before = admin.standing(node)?;
    for command in commands {
        admin.order(node, command)?;
    }
    let after = admin.standing(node)?;
    let log = LogIndexes {
        node,
        first: (before.first, after.first),
        snapshot: (before.snapshot, after.snapshot),
    };
    Ok((log, before.snapshot == before.applied))
}

fn log_effect(logs: Vec<LogIndexes>, errors: &[AdminError], was_needless: bool) -> FaultEffect {
    let reason = joined(errors, "; ");
    let moved = |log: &LogIndexes| log.first.0 != log.first.1 || log.snapshot.0 != log.snapshot.1;
    let has_moved = logs.iter().any(moved);
    let proof = Confirmation::Logs { nodes: logs };
    match (has_moved, errors.is_empty()) {
        (true, true) => FaultEffect::Installed(proof),
        (true, false) => FaultEffect::Indeterminate(format!("{proof}; {reason}")),
        (false, true) if was_needless => FaultEffect::NoEffect(NOTHING_TO_SNAPSHOT.to_owned()),
        (false, true) => FaultEffect::NoEffect("no snapshot or log index changed".to_owned()),
        (false, false) if errors.iter().all(AdminError::is_refusal) => {
            FaultEffect::NoEffect(reason)
        }
        (false, false) => FaultEffect::Indeterminate(reason),
    }
}
