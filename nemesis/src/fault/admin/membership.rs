//! Changes of the members: proven by a configuration that a leader says is committed.
//!
//! ```text
//!   first members ──one order after another──▶ others ──until healed──▶ first members
//!                       └ each looked at again: whoever leads, with what configuration?
//! ```
//!
//! A leader may change in mid-change, and a change may be lost with it; so nothing is remembered of
//! what was ordered: the next order follows from what the leader says now.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use super::{Addressee, MemberFault, strategy::ChangeStrategy};
use crate::{
    fault::{
        injection::{Abort, FaultResult, Injection},
        partition::injection::{heal, nodes},
    },
    grudge::Grudge,
    lever::{Admin, Order, Standing},
    network::NetworkError,
    node::Node,
    proof::{Effect, Members, Proof},
    text::spaced,
};

/// Between two looks at a change under way: each is a request to a node.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Why no leader has committed other members in time.
struct UncommittedChange {
    /// Whether any order may have been taken.
    may_have_begun: bool,
    /// What the last attempt heard.
    why: String,
}

impl Injection<'_> {
    pub(crate) fn reconfigure(&mut self, old: &BTreeSet<Node>, fault: &MemberFault) -> FaultResult {
        let (new, asked) = (&fault.joining(), fault.asked);
        let admin = self.admin()?;
        let first = self.first_members();
        let wanted = &(&first - old) | new;
        if wanted == first {
            return Err(Abort::skipped("it would change nothing"));
        }
        if asked == Addressee::Isolated {
            return self.order_isolated_leader(admin, |leader| {
                // Whoever is asked stays: a cluster without it could not hear of the order.
                let voters = &wanted | &BTreeSet::from([leader]);
                (voters != first).then_some(Order::Change(voters))
            });
        }
        let what = format!("members {} become {}", spaced(&first), spaced(&wanted));
        self.injecting((old | new).iter().copied().collect(), Vec::new(), &what);
        let before = self.members(admin)?;
        let proof = |during, after| Proof::Members {
            before: before.clone(),
            during,
            after,
        };
        self.mark_in_force();
        let change = self.change_to(admin, &wanted, &|| self.is_overdue());
        if let Ok(during) = &change {
            self.installed(&proof(during.clone(), None));
        }
        self.await_healing();
        let back = self.bring_members_back(admin);
        let healed = back.is_ok();
        let effect = match (change, back) {
            (Ok(during), Ok(after)) => Effect::Installed(proof(during, Some(after))),
            (Ok(during), Err(why)) => {
                Effect::Indeterminate(format!("{}; {why}", proof(during, None)))
            }
            (Err(change), Ok(_)) if !change.may_have_begun => Effect::NoEffect(change.why),
            (Err(change), Ok(_)) => Effect::Indeterminate(change.why),
            (Err(change), Err(still)) => Effect::Indeterminate(format!("{}; {still}", change.why)),
        };
        Ok((effect, healed))
    }

    /// Cuts the leader off from all other nodes, gives it an order, holds, and heals the cut; after
    /// a change of the members it brings back the first ones. Proven where the leader took the
    /// order while packets met the cut.
    pub(super) fn order_isolated_leader(
        &mut self,
        admin: &dyn Admin,
        order: impl FnOnce(Node) -> Option<Order>,
    ) -> FaultResult {
        let network = self.network("that can be cut")?;
        let leader = *self.find_leaders().first().ok_or_else(Abort::no_leader)?;
        let Some(order) = order(leader) else {
            let why = format!("{leader} leads, and of it the order would ask nothing");
            return Err(Abort::skipped(why));
        };
        let grudge = Grudge::isolate(leader, self.node_count());
        let what = format!("cut {leader} off, and tell it to {order}");
        self.injecting(nodes(grudge.edges()), grudge.edges().collect(), &what);
        let cut = network.cut(&grudge).map_err(|error| Abort {
            healed: !matches!(error, NetworkError::Half { .. }),
            ..Abort::failed(format!("cutting failed: {error}"))
        })?;
        self.mark_in_force();
        let reply = admin.order(leader, &order);
        let is_change = matches!(order, Order::Change(_));
        if is_change && reply.is_ok() {
            // Who sees a change hang takes it back. Whether that is refused, as it should be,
            // proves nothing about the fault, and the heal asks for the same.
            drop(admin.order(leader, &Order::Change(self.first_members())));
        }
        self.await_healing();
        let dropped = heal(network, cut, &grudge);
        let after = is_change.then(|| self.bring_members_back(admin));
        let after = after.transpose();
        let (dropped, healed) = dropped.map_err(|abort| Abort {
            healed: abort.healed && after.is_ok(),
            ..abort
        })?;
        let after = after.map_err(Abort::unhealed)?;
        let effect = match reply {
            Ok(()) if dropped.total() > 0 => Effect::Installed(Proof::AskedAlone {
                node: leader,
                order: order.to_string(),
                dropped,
                after,
            }),
            Ok(()) => Effect::NoEffect("no packet met the cut while it was there".to_owned()),
            Err(error) if error.is_refusal() => Effect::NoEffect(error.to_string()),
            Err(error) => Effect::Indeterminate(error.to_string()),
        };
        Ok((effect, healed))
    }

    /// The members with which the cluster began.
    pub(super) fn first_members(&self) -> BTreeSet<Node> {
        Node::first(self.injector.nodes).collect()
    }

    /// Whether somebody leads, with other voters than the first ones.
    pub(crate) fn has_other_voters(&self, admin: &dyn Admin) -> bool {
        self.leader_standing(admin)
            .is_ok_and(|(_, standing)| standing.voters != self.first_members())
    }

    /// The first members again, whoever leads now; waits longer than a fault lasts, since others
    /// may be in the way.
    pub(crate) fn bring_members_back(&self, admin: &dyn Admin) -> Result<Members, String> {
        let until = Instant::now() + self.injector.patience.members;
        self.change_to(admin, &self.first_members(), &|| Instant::now() >= until)
            .map_err(|change| format!("the first members are not back: {}", change.why))
    }

    /// Who the members are, by a leader's account.
    fn members(&self, admin: &dyn Admin) -> Result<Members, Abort> {
        let mut why = Abort::no_leader();
        loop {
            match self.leader_standing(admin) {
                Ok((leader, standing)) if standing.is_settled => {
                    return Ok(members_of(leader, &standing));
                }
                Ok((leader, _)) => {
                    why = Abort::skipped(format!("{leader} has a change under way"));
                }
                Err(said) => why = said.unwrap_or(why),
            }
            if self.is_overdue() {
                return Err(why);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Gives whoever leads one order after another until exactly these are the committed voters.
    fn change_to(
        &self,
        admin: &dyn Admin,
        wanted: &BTreeSet<Node>,
        is_over: &dyn Fn() -> bool,
    ) -> Result<Members, UncommittedChange> {
        let mut strategy = ChangeStrategy::default();
        let mut may_have_begun = false;
        let mut why = "nobody was known to lead".to_owned();
        loop {
            match self.leader_standing(admin) {
                Ok((leader, standing)) if standing.is_settled => {
                    let Some(order) = strategy.next(&standing, wanted, admin) else {
                        return Ok(members_of(leader, &standing));
                    };
                    match admin.order(leader, &order) {
                        Ok(()) => {
                            may_have_begun = true;
                            why = format!("{leader} took `{order}`, and did not commit it in time");
                        }
                        Err(error) => {
                            may_have_begun |= !error.is_refusal();
                            strategy.refused(&order, &error);
                            why = error.to_string();
                        }
                    }
                }
                Ok((leader, _)) => why = format!("{leader} did not commit the change in time"),
                Err(said) => why = said.map_or(why, |said| said.why),
            }
            if is_over() {
                return Err(UncommittedChange {
                    may_have_begun,
                    why,
                });
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Whoever leads by what is observed, if it says so itself; else what it says instead.
    pub(super) fn leader_standing(
        &self,
        admin: &dyn Admin,
    ) -> Result<(Node, Standing), Option<Abort>> {
        let leader = self.injector.observer.leader().ok_or(None)?;
        match admin.standing(leader) {
            Ok(standing) if standing.leads => Ok((leader, standing)),
            Ok(_) => {
                let why = format!("{leader} does not lead any more");
                Err(Some(Abort::skipped(why)))
            }
            Err(error) => Err(Some(Abort::failed(error.to_string()))),
        }
    }
}

fn members_of(leader: Node, standing: &Standing) -> Members {
    Members {
        voters: standing.voters.clone(),
        leader,
        term: standing.term,
        index: standing.members_index,
    }
}
