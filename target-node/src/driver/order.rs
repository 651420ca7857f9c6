//! What an administrator orders.

use super::{Driver, EventLoop, ReplicatedLog};
use crate::failpoint::Site;
use crate::protocol::admin::TraceRequest;
use crate::protocol::{ErrorCode, ErrorInfo, NetRule, NodeId, Status};
use crate::raft::{Change, ChangeError, Raft, Role, Term, TransferError};

/// An order to this node.
#[derive(Debug)]
pub(crate) enum Order {
    Transfer { to: NodeId },
    Change(Change),
    Campaign { asks_first: Option<bool> },
    StepDown,
    Snapshot,
    Compact { keep: u64 },
    ClockRate(f64),
    Trace(TraceRequest),
}

/// What to do with the rules for messages.
#[derive(Debug)]
pub(crate) enum RuleOrder {
    List,
    Add(NetRule),
    Remove(u64),
    Clear,
}

impl<C: ReplicatedLog> Driver<C> {
    /// Does what is ordered; tells where the node stands then.
    pub(super) fn obey(&mut self, order: Order) -> Result<Status, ErrorInfo> {
        self.observe();
        let result = self.carry_order(order);
        self.trace_changes();
        result.map_err(|(code, why)| self.refusal(code, why))?;
        Ok(self.status())
    }

    fn carry_order(&mut self, order: Order) -> Result<(), OrderRefusal> {
        let raft = self.core.raft_mut().ok_or_else(unsupported);
        match order {
            Order::Transfer { to } => transfer(raft?, to)?,
            Order::Change(change) => {
                let known = &self.parts.settings.membership.addresses;
                if let Some(id) = change.nodes().find(|id| !known.contains_key(id)) {
                    let why = format!("node {id} is unknown here: no --peer tells its address");
                    return Err((ErrorCode::Invalid, why));
                }
                raft?.change(&change).map_err(|error| unchanged(&error))?;
            }
            Order::Campaign { asks_first } => campaign(raft?, asks_first)?,
            Order::StepDown => raft?.step_down().then_some(()).ok_or_else(not_leader)?,
            Order::Snapshot => self.take_snapshot(),
            Order::Compact { keep } => self.core.drop_entries(keep),
            Order::ClockRate(rate) => self.parts.inbox.clock.set_rate(rate),
            Order::Trace(request) => {
                let set = self.parts.set_trace(&request);
                set.map_err(|why| (ErrorCode::Invalid, why))?;
                self.introduce();
            }
        }
        Ok(())
    }

    /// Makes this node the primary of a new epoch; its number.
    pub(super) fn promote(&mut self, epoch: Option<Term>) -> Result<Term, ErrorInfo> {
        let promoted = self.core.promote(epoch);
        self.trace_changes();
        promoted.map_err(|(code, why)| self.refusal(code, why))
    }

    /// Takes a snapshot now. Nothing where there is one already, or where one of the leader has
    /// come that is not yet durable.
    pub(super) fn take_snapshot(&mut self) {
        if self.core.log().applied > self.core.log().snapshot_index() {
            self.parts.pass(Site::BeforeSnapshot);
            self.core.compact(self.encode_state());
            self.parts.pass(Site::AfterSnapshot);
        }
    }
}

/// Why an order is not carried out.
pub(super) type OrderRefusal = (ErrorCode, String);

pub(super) fn unsupported() -> OrderRefusal {
    let why = "a node of this mode of replication cannot do that";
    (ErrorCode::Unsupported, why.to_owned())
}

fn not_leader() -> OrderRefusal {
    let why = "only the leader can do that, and this node does not lead";
    (ErrorCode::NotLeader, why.to_owned())
}

/// Why a node without a vote does not lead: it is a learner, or no member at all.
fn no_vote(raft: &Raft, id: NodeId, why: String) -> OrderRefusal {
    if raft.members().contains(id) {
        (ErrorCode::Learner, why)
    } else {
        (ErrorCode::Invalid, why)
    }
}

fn unchanged(error: &ChangeError) -> OrderRefusal {
    let code = match error {
        ChangeError::NotLeader { .. } => return not_leader(),
        ChangeError::Pending(_) => ErrorCode::ConfchangePending,
        ChangeError::NotReady | ChangeError::LearnerBehind { .. } => ErrorCode::ConfchangeNotReady,
        ChangeError::Transferring { .. } => ErrorCode::TransferInProgress,
        _ => ErrorCode::Invalid,
    };
    (code, error.to_string())
}

fn transfer(raft: &mut Raft, to: NodeId) -> Result<(), OrderRefusal> {
    raft.transfer(to).map_err(|error| match error {
        TransferError::NotLeader { .. } => not_leader(),
        TransferError::NotAVoter(id) => no_vote(raft, id, error.to_string()),
    })
}

/// Begins an election: asking first or not, or as the core was told at its start.
fn campaign(raft: &mut Raft, asks_first: Option<bool>) -> Result<(), OrderRefusal> {
    if raft.role() == Role::Leader {
        let why = "this node leads already; let it step down first";
        return Err((ErrorCode::Invalid, why.to_owned()));
    }
    if !raft.members().is_voter(raft.id()) {
        let why = "this node has no vote, and so may not lead";
        return Err(no_vote(raft, raft.id(), why.to_owned()));
    }
    match asks_first {
        Some(asks_first) => raft.campaign_with(asks_first),
        None => raft.campaign(),
    }
    Ok(())
}
