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

use super::MemberFault;
use super::strategy::ChangeStrategy;
use crate::{
    fault::injection::{FaultRecord, Injection},
    fault::{
        Addressee,
        partition::injection::{heal, nodes},
    },
    grudge::Grudge,
    lever::{Admin, Order, OrderError, Standing},
    network::NetworkError,
    node::Node,
    proof::{Dropped, Effect, Members, Proof},
    text::spaced,
};

pub(super) const NO_ADMIN: &str = "the target takes no orders of an administrator";

/// Between two looks at a change under way: each is a request to a node.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// What came of trying to get to other members.
enum MembershipOutcome {
    /// A leader has committed them.
    Committed(Members),
    /// Not in time.
    Uncommitted {
        /// Whether any order may have been taken.
        may_have_begun: bool,
        /// What the last attempt heard.
        why: String,
    },
}

impl Injection<'_> {
    pub(crate) fn reconfigure(mut self, old: &BTreeSet<Node>, fault: &MemberFault) -> FaultRecord {
        let (new, asked) = (&fault.joining(), fault.asked);
        let Some(admin) = self.injector.levers.admin.as_deref() else {
            return self.skip(NO_ADMIN);
        };
        let first: BTreeSet<Node> = Node::first(self.injector.nodes).collect();
        let wanted = &(&first - old) | new;
        if wanted == first {
            return self.skip("it would change nothing");
        }
        if asked == Addressee::Isolated {
            return self.reconfigure_isolated(admin, &first, &wanted);
        }
        let what = format!("members {} become {}", spaced(&first), spaced(&wanted));
        self.injecting((old | new).iter().copied().collect(), Vec::new(), &what);
        let before = match self.members(admin, &|| self.is_over_and_led()) {
            Ok(before) => before,
            Err(unknown) => return self.finish_leaderless(unknown),
        };
        self.mark_in_force();
        let change = self.change_to(admin, &wanted, &|| self.is_over_and_led());
        if let MembershipOutcome::Committed(during) = &change {
            self.installed(&Proof::Members {
                before: before.clone(),
                during: during.clone(),
                after: None,
            });
        }
        self.await_heal_time();
        self.healing();
        let back = self.bring_members_back(admin, &first);
        let healed = back.is_ok();
        let effect = match (change, back) {
            (MembershipOutcome::Committed(during), back) => {
                let proof = Proof::Members {
                    before,
                    during,
                    after: back.as_ref().ok().cloned(),
                };
                match back {
                    Ok(_) => Effect::Installed(proof),
                    Err(why) => Effect::Indeterminate(format!("{proof}; {why}")),
                }
            }
            (
                MembershipOutcome::Uncommitted {
                    may_have_begun: false,
                    why,
                },
                Ok(_),
            ) => Effect::NoEffect(why),
            (MembershipOutcome::Uncommitted { why, .. }, Ok(_)) => Effect::Indeterminate(why),
            (MembershipOutcome::Uncommitted { why, .. }, Err(still)) => {
                Effect::Indeterminate(format!("{why}; {still}"))
            }
        };
        self.finish(effect, healed)
    }

    /// Cuts the leader off and asks it then.
    fn reconfigure_isolated(
        mut self,
        admin: &dyn Admin,
        first: &BTreeSet<Node>,
        wanted: &BTreeSet<Node>,
    ) -> FaultRecord {
        let order = |leader: Node| {
            // Whoever is asked stays: a cluster without it could not hear of the order.
            let mut voters = wanted.clone();
            voters.insert(leader);
            (voters != *first).then_some(Order::Change(voters))
        };
        let isolated = match self.order_isolated_leader(admin, order) {
            Ok(isolated) => isolated,
            Err(NotOrdered::Skipped(why)) => return self.skip(&why),
            Err(NotOrdered::Failed { why, healed }) => {
                return self.fail(&why).unless_healed(healed);
            }
        };
        let after = self.bring_members_back(admin, first);
        let healed = isolated.is_healed && after.is_ok();
        let trouble = after.as_ref().err().cloned();
        let effect = isolated.effect(after.ok(), trouble);
        self.finish(effect, healed)
    }

    /// Cuts the leader off from all other nodes, gives it an order, holds, and heals the cut.
    pub(super) fn order_isolated_leader(
        &mut self,
        admin: &dyn Admin,
        order: impl FnOnce(Node) -> Option<Order>,
    ) -> Result<IsolatedOrder, NotOrdered> {
        let Some(network) = self.injector.levers.network.as_deref() else {
            let why = "there is no network that can be cut here".to_owned();
            return Err(NotOrdered::Skipped(why));
        };
        let Some(leader) = self.find_leaders().first().copied() else {
            return Err(NotOrdered::Skipped("nobody was known to lead".into()));
        };
        let Some(order) = order(leader) else {
            let why = format!("{leader} leads, and of it the order would ask nothing");
            return Err(NotOrdered::Skipped(why));
        };
        let count = self.node_count();
        let grudge = Grudge::isolate(leader, count);
        let what = format!("cut {leader} off, and tell it to {order}");
        self.injecting(nodes(grudge.edges()), grudge.edges().collect(), &what);
        let failed = |error: NetworkError| NotOrdered::Failed {
            why: format!("cutting failed: {error}"),
            healed: !matches!(error, NetworkError::Half { .. }),
        };
        let cut = network.cut(&grudge).map_err(failed)?;
        self.mark_in_force();
        let reply = admin.order(leader, &order);
        if matches!((&order, &reply), (Order::Change(_), Ok(()))) {
            // Who sees a change hang takes it back. Whether that is refused, as it should be,
            // proves nothing about the fault, and the heal asks for the same.
            let first = Node::first(self.injector.nodes).collect();
            drop(admin.order(leader, &Order::Change(first)));
        }
        self.await_heal_time();
        self.healing();
        let (dropped, is_healed) = heal(network, cut, &grudge);
        Ok(IsolatedOrder {
            leader,
            order,
            reply,
            dropped,
            is_healed,
        })
    }

    /// The first members again, whoever leads now; waits longer than a fault lasts, since others
    /// may be in the way.
    pub(crate) fn bring_members_back(
        &self,
        admin: &dyn Admin,
        first: &BTreeSet<Node>,
    ) -> Result<Members, String> {
        let until = Instant::now() + self.injector.patience.members;
        match self.change_to(admin, first, &|| Instant::now() >= until) {
            MembershipOutcome::Committed(members) => Ok(members),
            MembershipOutcome::Uncommitted { why, .. } => {
                Err(format!("the first members are not back: {why}"))
            }
        }
    }

    /// Who the members are, by a leader's account.
    fn members(
        &self,
        admin: &dyn Admin,
        is_over: &dyn Fn() -> bool,
    ) -> Result<Members, LeaderUnknown> {
        let mut why = LeaderUnknown::default();
        loop {
            match self.leader_standing(admin) {
                Ok((leader, standing)) if standing.is_settled => {
                    return Ok(members_of(leader, &standing));
                }
                Ok((leader, _)) => {
                    why = LeaderUnknown::NoLeader(format!("{leader} has a change under way"));
                }
                Err(said) => why = said.unwrap_or(why),
            }
            if is_over() {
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
    ) -> MembershipOutcome {
        let mut strategy = ChangeStrategy::default();
        let mut may_have_begun = false;
        let mut why = "nobody was known to lead".to_owned();
        loop {
            match self.leader_standing(admin) {
                Ok((leader, standing)) if standing.is_settled => {
                    let Some(order) = strategy.next(&standing, wanted, admin) else {
                        return MembershipOutcome::Committed(members_of(leader, &standing));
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
                Err(said) => why = said.map_or(why, LeaderUnknown::into_words),
            }
            if is_over() {
                return MembershipOutcome::Uncommitted {
                    may_have_begun,
                    why,
                };
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Whoever leads by what is observed, if it says so itself; else what it says instead.
    pub(super) fn leader_standing(
        &self,
        admin: &dyn Admin,
    ) -> Result<(Node, Standing), Option<LeaderUnknown>> {
        let leader = self.injector.observer.leader().ok_or(None)?;
        match admin.standing(leader) {
            Ok(standing) if standing.leads => Ok((leader, standing)),
            Ok(_) => {
                let why = format!("{leader} does not lead any more");
                Err(Some(LeaderUnknown::NoLeader(why)))
            }
            Err(error) => Err(Some(LeaderUnknown::NoAnswer(error.to_string()))),
        }
    }

    /// The end of a fault for which there was no leader.
    pub(super) fn finish_leaderless(self, unknown: LeaderUnknown) -> FaultRecord {
        match unknown {
            LeaderUnknown::NoLeader(why) => self.skip(&why),
            LeaderUnknown::NoAnswer(why) => self.fail(&why),
        }
    }
}

/// Why it is not known who leads, with which members.
pub(super) enum LeaderUnknown {
    /// Nobody says that they lead, or with members that are settled.
    NoLeader(String),
    /// The lever has failed: whoever was asked did not answer.
    NoAnswer(String),
}

impl LeaderUnknown {
    fn into_words(self) -> String {
        let (Self::NoLeader(why) | Self::NoAnswer(why)) = self;
        why
    }
}

impl Default for LeaderUnknown {
    fn default() -> Self {
        Self::NoLeader("nobody was known to lead".to_owned())
    }
}

/// Why a leader was not asked alone.
pub(super) enum NotOrdered {
    Skipped(String),
    Failed {
        why: String,
        /// Whether nothing of the cut is there.
        healed: bool,
    },
}

/// What came of asking a leader that nobody heard.
pub(super) struct IsolatedOrder {
    leader: Node,
    order: Order,
    reply: Result<(), OrderError>,
    dropped: Result<Dropped, String>,
    pub(super) is_healed: bool,
}

impl IsolatedOrder {
    /// Proven where it took the order while packets met the cut.
    pub(crate) fn effect(self, after: Option<Members>, trouble: Option<String>) -> Effect {
        let dropped = match (self.dropped, trouble) {
            (Ok(dropped), None) => dropped,
            (Err(why), _) | (_, Some(why)) => return Effect::Indeterminate(why),
        };
        match self.reply {
            Ok(()) if dropped.total() > 0 => Effect::Installed(Proof::AskedAlone {
                node: self.leader,
                order: self.order.to_string(),
                dropped,
                after,
            }),
            Ok(()) => Effect::NoEffect("no packet met the cut while it was there".to_owned()),
            Err(error) if error.is_refusal() => Effect::NoEffect(error.to_string()),
            Err(error) => Effect::Indeterminate(error.to_string()),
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
