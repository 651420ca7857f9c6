//! Injection of the admin commands that change the leader: `transfer`, `campaign` and `step-down`.
//!
//! Terms also advance for unrelated reasons. Such a fault is therefore confirmed only if the
//! command was acknowledged, and the intended node, if there is one, then leads a higher term.

use std::collections::BTreeSet;

use rand::{SeedableRng, rngs::ChaCha8Rng, seq::IteratorRandom};

use super::{
    CommandTarget, Follower,
    group::{Group, Leader, POLL_INTERVAL},
    isolated::send_to_isolated_leader,
};
use crate::{
    backend::{AdminCommand, AdminError},
    fault::injection::{Abort, Announced, FaultResult, HealTimer, Injection, Outcome, Pending},
    node::Node,
    proof::{Confirmation, FaultEffect},
};

/// Asks the leader to hand its leadership to the follower `to`.
pub(super) fn transfer(
    pending: Injection<'_, Pending>,
    to: Follower,
    recipient: CommandTarget,
) -> FaultResult {
    let context = pending.context;
    let group = Group::new(context)?;
    if recipient == CommandTarget::Isolated {
        return send_to_isolated_leader(pending, group, |leader| {
            let successor = choose(to, leader, &context.original_members(), context.seed());
            successor.map(AdminCommand::Transfer)
        });
    }

    // Only a node that responds can become the new leader.
    let leader = group.await_leader(&pending.timer)?;
    let mut voters = group.voters(&leader);
    voters.retain(|node| group.admin.standing(*node).is_ok());
    let successor = choose(to, leader.node, &voters, context.seed_of(leader.node));
    let successor = successor.ok_or_else(|| already_leader(&leader))?;

    let action = format!("transfer leadership from {} to {successor}", leader.node);
    let announced = pending.announce_with_edges(vec![leader.node, successor], Vec::new(), &action);
    let request = TermChange {
        group,
        recipient: leader.node,
        command: AdminCommand::Transfer(successor),
        intended: Some(successor),
    };
    Ok(request.run(announced, &leader))
}

/// Asks `follower` to start an election.
pub(super) fn campaign(pending: Injection<'_, Pending>, follower: Follower) -> FaultResult {
    let group = Group::new(pending.context)?;
    let leader = group.await_leader(&pending.timer)?;
    let seed = pending.context.seed_of(leader.node);
    let candidate = choose(follower, leader.node, &group.voters(&leader), seed);
    let candidate = candidate.ok_or_else(|| already_leader(&leader))?;

    let action = format!("start an election on {candidate}");
    let announced = pending.announce(&[candidate].into(), &action);
    let request = TermChange {
        group,
        recipient: candidate,
        command: AdminCommand::Campaign,
        intended: Some(candidate),
    };
    Ok(request.run(announced, &leader))
}

/// Asks the leader to step down. Any node may win the election that follows.
pub(super) fn step_down(pending: Injection<'_, Pending>) -> FaultResult {
    let group = Group::new(pending.context)?;
    let leader = group.await_leader(&pending.timer)?;

    let action = format!("make {} step down", leader.node);
    let announced = pending.announce(&[leader.node].into(), &action);
    let request = TermChange {
        group,
        recipient: leader.node,
        command: AdminCommand::StepDown,
        intended: None,
    };
    Ok(request.run(announced, &leader))
}

/// Resolves `follower` to a node other than `leader`, or returns `None` if there is none.
fn choose(follower: Follower, leader: Node, voters: &BTreeSet<Node>, seed: u64) -> Option<Node> {
    match follower {
        Follower::Node(node) => (node != leader).then_some(node),
        Follower::Any => {
            let others = voters.iter().copied().filter(|node| *node != leader);
            others.choose(&mut ChaCha8Rng::seed_from_u64(seed))
        }
    }
}

fn already_leader(leader: &Leader) -> Abort {
    Abort::skipped(format!("{} is already the leader", leader.node))
}

/// A term and its leader.
#[derive(Clone, Copy)]
struct Leadership {
    node: Node,
    term: u64,
}

impl From<&Leader> for Leadership {
    fn from(leader: &Leader) -> Self {
        Self {
            node: leader.node,
            term: leader.status.term,
        }
    }
}

/// A node's response to a command.
type Reply = Result<(), AdminError>;

/// A command that should start a higher term.
struct TermChange<'a> {
    group: Group<'a>,
    recipient: Node,
    command: AdminCommand,
    /// The node that should become the leader, or `None` if any node may.
    intended: Option<Node>,
}

impl TermChange<'_> {
    /// Sends the command, waits for the successor of `leader`, and lets the fault's duration pass.
    fn run(&self, announced: Injection<'_, Announced>, leader: &Leader) -> Outcome {
        // A node that has just restarted rejects commands while it replays its log, so repeat a
        // rejected command.
        let mut before = Leadership::from(leader);
        let mut reply = self.send();
        while is_rejection(&reply) && !announced.timer.is_overdue() {
            self.group.context.wait_for(POLL_INTERVAL);
            // An election that happened in the meantime must not count as confirmation.
            if let Ok(Some(leader)) = self.group.leader() {
                before = Leadership::from(&leader);
            }
            reply = self.send();
        }

        let mut active = announced.activate();
        let effect = self.await_effect(&active.timer, before, reply);
        active.confirm_if_installed(&effect);

        active.await_healing();
        Outcome::healed(effect)
    }

    fn send(&self) -> Reply {
        self.group.admin.order(self.recipient, &self.command)
    }

    /// Waits for a leader of a higher term than `before`, and returns the fault's effect. `reply`
    /// is the recipient's response to the command.
    ///
    /// A candidate may lose its election, so for `campaign` it is enough that the node entered a
    /// higher term in response to the command.
    fn await_effect(
        &self,
        timer: &HealTimer<'_>,
        before: Leadership,
        mut reply: Reply,
    ) -> FaultEffect {
        let mut has_campaigned = self.has_campaigned(&reply, before.term);
        let mut after = None;
        if !is_rejection(&reply) {
            after = self.await_term_after(timer, before.term);
        }

        // Another node's victory may be unrelated to the command, so request a new campaign.
        while let Some(winner) = after
            && self.command == AdminCommand::Campaign
            && winner.node != self.recipient
            && !has_campaigned
            && !timer.is_overdue()
        {
            let new_reply = self.send();
            if is_rejection(&new_reply) {
                // The node has become the leader or is unreachable.
                self.group.context.wait_for(POLL_INTERVAL);
            } else {
                reply = new_reply;
            }
            has_campaigned = self.has_campaigned(&reply, winner.term);
            after = self.await_term_after(timer, winner.term).or(after);
        }

        let required_leader = if has_campaigned { None } else { self.intended };
        classify(before, after, required_leader, reply)
    }

    /// Returns true if the recipient accepted a `campaign`, and is now in a term above `term`.
    fn has_campaigned(&self, reply: &Reply, term: u64) -> bool {
        if self.command != AdminCommand::Campaign || reply.is_err() {
            return false;
        }
        let status = self.group.admin.standing(self.recipient);
        status.is_ok_and(|status| status.term > term)
    }

    /// Waits for a leader with a term above `term`, until `timer` is overdue. Prefers the intended
    /// node if several claim leadership.
    fn await_term_after(&self, timer: &HealTimer<'_>, term: u64) -> Option<Leadership> {
        let Group { context, admin } = self.group;
        let others = Node::first(context.node_count())
            .filter(|node| context.topology().contains(context.group(), *node))
            .filter(|node| Some(*node) != self.intended);
        let candidates: Vec<Node> = self.intended.into_iter().chain(others).collect();

        loop {
            for &node in &candidates {
                if let Ok(status) = admin.standing(node)
                    && status.leads
                    && status.term > term
                {
                    return Some(Leadership::from(&Leader { node, status }));
                }
            }

            if timer.is_overdue() {
                return None;
            }
            context.wait_for(POLL_INTERVAL);
        }
    }
}

/// Returns true if the node clearly rejected the command, as opposed to not responding.
fn is_rejection(reply: &Reply) -> bool {
    reply.as_ref().is_err_and(AdminError::is_refusal)
}

/// Returns the effect of a command that got `reply`, given the leaders before and after it.
fn classify(
    before: Leadership,
    after: Option<Leadership>,
    required_leader: Option<Node>,
    reply: Reply,
) -> FaultEffect {
    let Some(Leadership { node, term }) = after else {
        return match reply {
            Err(error) if error.is_refusal() => FaultEffect::NoEffect(error.to_string()),
            Err(error) => FaultEffect::Indeterminate(error.to_string()),
            Ok(()) => FaultEffect::NoEffect(format!(
                "no leader was elected after {} in term {}",
                before.node, before.term
            )),
        };
    };

    match reply {
        Ok(()) if required_leader.is_none_or(|required| required == node) => {
            FaultEffect::Installed(Confirmation::Led {
                before: (before.node, before.term),
                after: (node, term),
            })
        }
        Ok(()) => FaultEffect::Indeterminate(format!(
            "{node} became the leader of term {term} instead of the intended node"
        )),
        Err(error) => {
            FaultEffect::Indeterminate(format!("{error}; {node} is the leader of term {term}"))
        }
    }
}
