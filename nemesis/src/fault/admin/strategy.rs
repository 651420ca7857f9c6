//! Chooses the next admin command in a membership change.
//!
//! A new node joins as a learner, which receives the log but does not vote, and is promoted later.
//! Targets differ in the commands that they accept, so the strategy adapts to each rejection.

use std::collections::BTreeSet;

use crate::{
    backend::{Admin, AdminCommand, AdminError, NodeStatus},
    node::Node,
};

/// A strategy for moving from the current membership to the desired one.
#[derive(Default)]
pub(super) struct ChangeStrategy {
    /// Whether the target rejected a change of several voters. Some targets support only
    /// single-node changes.
    is_one_by_one: bool,
    /// Whether the target rejected a new learner. Some targets allow only one at a time.
    limits_learners: bool,
    /// The leader that has just refused to remove itself. Some targets need it to hand over first.
    staying_leader: Option<Node>,
}

impl ChangeStrategy {
    /// Returns the next command, or `None` if the membership already matches `wanted`.
    pub(super) fn next(
        &mut self,
        leader: Node,
        status: &NodeStatus,
        wanted: &BTreeSet<Node>,
        admin: &dyn Admin,
    ) -> Option<AdminCommand> {
        let NodeStatus {
            voters, learners, ..
        } = status;
        let joining = wanted - voters;
        let leaving = voters - wanted;

        let staying_leader = self.staying_leader.take();
        if staying_leader == Some(leader) && leaving.contains(&leader) {
            // Make another node the leader, which can then remove this one. Prefer a transfer to
            // a voter that stays.
            let successor = voters.intersection(wanted).next();
            let transfer = successor.map(|node| AdminCommand::Transfer(*node));
            let mut handovers = transfer.into_iter().chain([AdminCommand::StepDown]);
            if let Some(command) = handovers.find(|command| admin.supports(command.kind())) {
                return Some(command);
            }
        }

        // If the target allows only one learner, promote or remove that one before adding another.
        if self.limits_learners
            && let Some(learner) = learners.first()
        {
            return Some(if wanted.contains(learner) {
                AdminCommand::Promote(*learner)
            } else {
                AdminCommand::Remove(*learner)
            });
        }
        if let Some(node) = joining.difference(learners).next() {
            return Some(AdminCommand::AddLearner(*node));
        }

        let change_count = joining.len() + leaving.len();
        // A learner has caught up once it has 90% of the leader's log.
        let is_caught_up = |node: &Node| {
            let last = admin.standing(*node).map_or(0, |learner| learner.last);
            last.saturating_mul(10) >= status.last.saturating_mul(9)
        };
        // Change several voters with one command if the target allows that.
        if change_count > 1 && !self.is_one_by_one && joining.iter().all(is_caught_up) {
            return Some(AdminCommand::Change(wanted.clone()));
        }

        // The leader rejects the promotion of a lagging learner, so it is retried until the learner
        // has caught up.
        if let Some(node) = joining.first() {
            return Some(AdminCommand::Promote(*node));
        }

        let mut unwanted = leaving.iter().chain(learners.difference(wanted));
        unwanted.next().map(|node| AdminCommand::Remove(*node))
    }

    /// Adapts the strategy to a `command` that has failed with `error`.
    pub(super) fn refused(&mut self, command: &AdminCommand, error: &AdminError) {
        if let AdminError::Refused { node, .. } = error {
            self.staying_leader = (*command == AdminCommand::Remove(*node)).then_some(*node);
        }

        match command {
            AdminCommand::AddLearner(_) if error.is_refusal() => self.limits_learners = true,
            AdminCommand::Change(_) if error.is_refusal() => self.is_one_by_one = true,
            _ => {}
        }
    }
}
