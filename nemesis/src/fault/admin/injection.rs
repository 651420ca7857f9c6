//! Orders without anything to undo: proven by who leads afterwards, and by what logs keep.
//!
//! The window of such a fault is as long as it was planned: what an order does to clients shows
//! after it was taken.

use std::{collections::BTreeSet, time::Duration};

use rand::{SeedableRng, rngs::ChaCha8Rng, seq::IteratorRandom};

use crate::{
    fault::{
        Addressee, AdminFault, Follower,
        injection::{Abort, FaultResult, Injection, each},
    },
    lever::{Admin, Order, OrderError, Standing},
    node::Node,
    proof::{Effect, LogKept, Proof},
    text::{joined, spaced},
};

/// Between two looks at who leads: each is a request to every node.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl Injection<'_> {
    /// Has it done, by the leader or by these nodes.
    pub(crate) fn order(&mut self, nodes: &BTreeSet<Node>, fault: &AdminFault) -> FaultResult {
        match fault {
            AdminFault::Transfer { to, asked } => self.transfer(*to, *asked),
            AdminFault::Campaign(who) => self.campaign(*who),
            AdminFault::StepDown => self.step_down(),
            AdminFault::Snapshot(_) => self.cut_logs(nodes, &[Order::Snapshot]),
            AdminFault::Compact(_) => self.cut_logs(nodes, &[Order::Snapshot, Order::Compact]),
        }
    }

    fn transfer(&mut self, to: Follower, asked: Addressee) -> FaultResult {
        let admin = self.admin()?;
        if asked == Addressee::Isolated {
            let (members, seed) = (self.first_members(), self.seed_of(Node(0)));
            let order = |leader| choose_other(to, leader, &members, seed).map(Order::Transfer);
            return self.order_isolated_leader(admin, order);
        }
        let (leader, standing) = self.await_leader(admin)?;
        let seed = self.seed_of(leader);
        // Nobody hands over to a node that is down.
        let answers = |node: &Node| admin.standing(*node).is_ok();
        let voters = standing.voters.iter().copied().filter(answers).collect();
        let Some(heir) = choose_other(to, leader, &voters, seed) else {
            return Err(Abort::skipped(format!("{leader} leads already")));
        };
        let what = format!("{leader} is to hand over to {heir}");
        self.injecting(vec![leader, heir], Vec::new(), &what);
        let order = Order::Transfer(heir);
        self.new_term(admin, leader, (leader, standing.term), &order, Some(heir))
    }

    fn step_down(&mut self) -> FaultResult {
        let admin = self.admin()?;
        let (leader, standing) = self.await_leader(admin)?;
        self.injecting(
            vec![leader],
            Vec::new(),
            &format!("{leader} is to step down"),
        );
        let before = (leader, standing.term);
        self.new_term(admin, leader, before, &Order::StepDown, None)
    }

    fn campaign(&mut self, who: Follower) -> FaultResult {
        let admin = self.admin()?;
        let (leader, standing) = self.await_leader(admin)?;
        let seed = self.seed_of(leader);
        let Some(candidate) = choose_other(who, leader, &standing.voters, seed) else {
            return Err(Abort::skipped(format!("{leader} leads already")));
        };
        let what = format!("{candidate} is to begin an election");
        self.injecting(vec![candidate], Vec::new(), &what);
        let before = (leader, standing.term);
        self.new_term(admin, candidate, before, &Order::Campaign, Some(candidate))
    }

    /// Gives an order that is to lead to a later term, led by `heir` where that is said. Who is
    /// ordered to begin an election may lose it: it is enough that it entered a later term at the
    /// order, and it is ordered again until it has, as long as there is time.
    fn new_term(
        &mut self,
        admin: &dyn Admin,
        asked: Node,
        mut before: (Node, u64),
        order: &Order,
        heir: Option<Node>,
    ) -> FaultResult {
        let mut reply = admin.order(asked, order);
        // Whoever has just been started reads back its log first.
        while reply.as_ref().is_err_and(OrderError::is_refusal) && !self.is_overdue() {
            self.wait_to_poll_after(POLL_INTERVAL);
            // Others may have held an election meanwhile, which proves nothing.
            if let Ok((leader, standing)) = self.leader_standing(admin) {
                before = (leader, standing.term);
            }
            reply = admin.order(asked, order);
        }
        self.mark_in_force();
        let began = |reply: &Result<(), OrderError>, term: u64| {
            let standing = reply.is_ok().then(|| admin.standing(asked).ok()).flatten();
            *order == Order::Campaign && standing.is_some_and(|standing| standing.term > term)
        };
        let mut has_begun = began(&reply, before.1);
        let mut after = match &reply {
            Err(error) if error.is_refusal() => None,
            _ => self.await_term_after(admin, before.1, heir),
        };
        while let Some((node, term)) = after
            && *order == Order::Campaign
            && node != asked
            && !has_begun
            && !self.is_overdue()
        {
            match admin.order(asked, order) {
                // It leads by now, or cannot be reached any more.
                Err(error) if error.is_refusal() => drop(self.wait_to_poll_after(POLL_INTERVAL)),
                answer => reply = answer,
            }
            has_begun = began(&reply, term);
            after = self.await_term_after(admin, term, heir).or(after);
        }
        let heir = heir.filter(|_| !has_begun);
        let effect = new_term_effect(before, after, heir, reply);
        self.hold(effect)
    }

    /// The end of an order, once its time is over.
    fn hold(&mut self, effect: Effect) -> FaultResult {
        if let Effect::Installed(proof) = &effect {
            self.installed(proof);
        }
        self.await_healing();
        Ok((effect, true))
    }

    /// Whoever leads a later term, if anybody does in time: the heir, where several say that they
    /// do.
    fn await_term_after(
        &self,
        admin: &dyn Admin,
        term: u64,
        heir: Option<Node>,
    ) -> Option<(Node, u64)> {
        let others = Node::first(self.node_count());
        let others = others.filter(|node| Some(*node) != heir);
        let all: Vec<Node> = heir.into_iter().chain(others).collect();
        loop {
            let leads = all.iter().find_map(|node| {
                let standing = admin.standing(*node).ok()?;
                (standing.leads && standing.term > term).then_some((*node, standing.term))
            });
            if leads.is_some() || self.is_overdue() {
                return leads;
            }
            self.wait_to_poll_after(POLL_INTERVAL);
        }
    }

    /// Whoever leads, and says so itself.
    fn await_leader(&self, admin: &dyn Admin) -> Result<(Node, Standing), Abort> {
        if self.find_leaders().is_empty() {
            return Err(Abort::no_leader());
        }
        loop {
            let why = match self.leader_standing(admin) {
                Ok(found) => return Ok(found),
                Err(why) => why.unwrap_or_else(Abort::no_leader),
            };
            if self.is_overdue() {
                return Err(why);
            }
            self.wait_to_poll_after(POLL_INTERVAL);
        }
    }

    /// Gives each node these orders, and sees what it keeps of its log then.
    fn cut_logs(&mut self, nodes: &BTreeSet<Node>, orders: &[Order]) -> FaultResult {
        let admin = self.admin()?;
        let what = format!("{} on {}", joined(orders, " and "), spaced(nodes));
        self.injecting_at(nodes, &what);
        self.mark_in_force();
        let (kept, errors) = each(nodes, |node| cut_log(admin, node, orders));
        self.hold(log_effect(kept, &errors))
    }
}

/// The node meant, which is not the leader.
fn choose_other(who: Follower, leader: Node, voters: &BTreeSet<Node>, seed: u64) -> Option<Node> {
    match who {
        Follower::Node(node) => (node != leader).then_some(node),
        Follower::Any => {
            let others = voters.iter().copied().filter(|node| *node != leader);
            others.choose(&mut ChaCha8Rng::seed_from_u64(seed))
        }
    }
}

/// What an order came to that was to lead to a later term. Terms pass for many reasons: it counts
/// only where the order was answered, and the one leads who was to.
fn new_term_effect(
    before: (Node, u64),
    after: Option<(Node, u64)>,
    heir: Option<Node>,
    reply: Result<(), OrderError>,
) -> Effect {
    match (after, reply) {
        (Some(after), Ok(())) if heir.is_none_or(|heir| heir == after.0) => {
            Effect::Installed(Proof::Led { before, after })
        }
        (Some((node, term)), Ok(())) => {
            Effect::Indeterminate(format!("{node} leads term {term} instead"))
        }
        (Some((node, term)), Err(error)) => {
            Effect::Indeterminate(format!("{error}; {node} leads term {term}"))
        }
        (None, Err(error)) if error.is_refusal() => Effect::NoEffect(error.to_string()),
        (None, Err(error)) => Effect::Indeterminate(error.to_string()),
        (None, Ok(())) => {
            let (node, term) = before;
            Effect::NoEffect(format!("no later term than {term}, of {node}, was led"))
        }
    }
}

fn cut_log(admin: &dyn Admin, node: Node, orders: &[Order]) -> Result<LogKept, OrderError> {
    let before = admin.standing(node)?;
    for order in orders {
        admin.order(node, order)?;
    }
    let after = admin.standing(node)?;
    Ok(LogKept {
        node,
        first: (before.first, after.first),
        snapshot: (before.snapshot, after.snapshot),
    })
}

fn log_effect(kept: Vec<LogKept>, errors: &[OrderError]) -> Effect {
    let why = joined(errors, "; ");
    let moved = |log: &LogKept| log.first.0 != log.first.1 || log.snapshot.0 != log.snapshot.1;
    let has_moved = kept.iter().any(moved);
    let proof = Proof::Logs { nodes: kept };
    match (has_moved, errors.is_empty()) {
        (true, true) => Effect::Installed(proof),
        (true, false) => Effect::Indeterminate(format!("{proof}; {why}")),
        (false, true) => Effect::NoEffect("no log keeps less than before".to_owned()),
        (false, false) if errors.iter().all(OrderError::is_refusal) => Effect::NoEffect(why),
        (false, false) => Effect::Indeterminate(why),
    }
}
