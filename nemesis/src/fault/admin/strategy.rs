//! Which order comes next in a change of the members.

use std::collections::BTreeSet;

use crate::{
    lever::{Admin, Order, OrderError, Standing},
    node::Node,
};

/// How to get from the members that there are to those that are wanted.
#[derive(Default)]
pub(super) struct ChangeStrategy {
    /// Whether a change of several at once was refused: some targets change one at a time.
    is_one_by_one: bool,
}

impl ChangeStrategy {
    /// The next order; `None` where nothing is left to do.
    pub(super) fn next(
        &self,
        standing: &Standing,
        wanted: &BTreeSet<Node>,
        admin: &dyn Admin,
    ) -> Option<Order> {
        let Standing {
            voters, learners, ..
        } = standing;
        let (joining, leaving) = (wanted - voters, voters - wanted);
        if let Some(node) = joining.difference(learners).next() {
            return Some(Order::AddLearner(*node));
        }
        let turned = joining.len() + leaving.len();
        let has_log = |node: &Node| {
            let last = admin.standing(*node).map_or(0, |learner| learner.last);
            last.saturating_mul(10) >= standing.last.saturating_mul(9)
        };
        if turned > 1 && !self.is_one_by_one && joining.iter().all(has_log) {
            return Some(Order::Change(wanted.clone()));
        }
        // A learner that lags is refused: it is promoted as soon as it has caught up.
        let next = joining.first().map(|node| Order::Promote(*node));
        let next = next.or_else(|| leaving.first().map(|node| Order::Remove(*node)));
        next.or_else(|| {
            learners
                .difference(wanted)
                .next()
                .map(|node| Order::Remove(*node))
        })
    }

    pub(super) fn refused(&mut self, order: &Order, error: &OrderError) {
        self.is_one_by_one |= matches!(order, Order::Change(_)) && error.is_refusal();
    }
}
