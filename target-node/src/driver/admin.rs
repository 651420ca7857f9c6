//! Admin commands for the log-based replication modes.

use super::{Driver, EventLoop, ReplicatedLog};
use crate::failpoint::Site;
use crate::protocol::admin::TraceRequest;
use crate::protocol::{ErrorCode, ErrorInfo, NetRule, NodeId, Status};
use crate::raft::{Change, ChangeError, Raft, Role, Term, TransferError};

/// A command from the admin API.
#[derive(Debug)]
pub(crate) enum AdminCommand {
    Transfer { to: NodeId },
    Change(Change),
    Campaign { pre_vote: Option<bool> },
    StepDown,
    Snapshot,
    Compact { keep: u64 },
    ClockRate(f64),
    Trace(TraceRequest),
}

/// An operation on the message rules.
#[derive(Debug)]
pub(crate) enum RuleCommand {
    List,
    Add(NetRule),
    Remove(u64),
    Clear,
}

impl<C: ReplicatedLog> Driver<C> {
    /// Runs an admin command and returns the node's status afterward.
    pub(super) fn run_admin_command(&mut self, command: AdminCommand) -> Result<Status, ErrorInfo> {
        self.observe();
        let result = self.dispatch_admin_command(command);
        self.trace_changes();
        result.map_err(|(code, reason)| self.definite_error(code, reason))?;
        Ok(self.status())
    }

    fn dispatch_admin_command(&mut self, command: AdminCommand) -> Result<(), AdminRejection> {
        let raft = self.core.raft_mut().ok_or_else(unsupported);
        match command {
            AdminCommand::Transfer { to } => transfer(raft?, to)?,
            AdminCommand::Change(change) => {
                let known = &self.parts.settings.membership.addresses;
                if let Some(id) = change.nodes().find(|id| !known.contains_key(id)) {
                    let reason = format!("unknown node {id}: this node has no --peer for it");
                    return Err((ErrorCode::Invalid, reason));
                }
                raft?
                    .change(&change)
                    .map_err(|error| change_error(&error))?;
            }
            AdminCommand::Campaign { pre_vote } => campaign(raft?, pre_vote)?,
            AdminCommand::StepDown => raft?.step_down().then_some(()).ok_or_else(not_leader)?,
            AdminCommand::Snapshot => self.take_snapshot(),
            AdminCommand::Compact { keep } => self.core.drop_entries(keep),
            AdminCommand::ClockRate(rate) => self.parts.inbox.clock.set_rate(rate),
            AdminCommand::Trace(request) => {
                let set = self.parts.set_trace(&request);
                set.map_err(|reason| (ErrorCode::Invalid, reason))?;
                self.trace_start();
            }
        }
        Ok(())
    }

    /// Promotes this node to primary and returns the new epoch.
    pub(super) fn promote(&mut self, epoch: Option<Term>) -> Result<Term, ErrorInfo> {
        let promoted = self.core.promote(epoch);
        self.trace_changes();
        promoted.map_err(|(code, reason)| self.definite_error(code, reason))
    }

    /// Takes a snapshot of the applied state. Does nothing if the latest snapshot already covers
    /// it, which includes a snapshot from the leader that is not yet durable.
    pub(super) fn take_snapshot(&mut self) {
        if self.core.log().applied > self.core.log().snapshot_index() {
            self.parts.pass(Site::BeforeSnapshot);
            self.core.compact(self.encode_state());
            self.parts.pass(Site::AfterSnapshot);
        }
    }
}

/// The error code and message for a rejected admin command.
pub(super) type AdminRejection = (ErrorCode, String);

pub(super) fn unsupported() -> AdminRejection {
    let reason = "this command is not supported in the node's replication mode";
    (ErrorCode::Unsupported, reason.to_owned())
}

fn not_leader() -> AdminRejection {
    let reason = "this node is not the leader; send the command to the leader";
    (ErrorCode::NotLeader, reason.to_owned())
}

/// Returns the error for a non-voter that cannot become leader: `Learner` if node `id` is a
/// learner, and `Invalid` if it is not a member.
fn non_voter_error(raft: &Raft, id: NodeId, reason: String) -> AdminRejection {
    if raft.members().contains(id) {
        (ErrorCode::Learner, reason)
    } else {
        (ErrorCode::Invalid, reason)
    }
}

fn change_error(error: &ChangeError) -> AdminRejection {
    let code = match error {
        ChangeError::NotLeader { .. } => return not_leader(),
        ChangeError::Pending(_) => ErrorCode::ConfchangePending,
        ChangeError::NotReady | ChangeError::LearnerBehind { .. } => ErrorCode::ConfchangeNotReady,
        ChangeError::Transferring { .. } => ErrorCode::TransferInProgress,
        _ => ErrorCode::Invalid,
    };
    (code, error.to_string())
}

fn transfer(raft: &mut Raft, to: NodeId) -> Result<(), AdminRejection> {
    raft.transfer(to).map_err(|error| match error {
        TransferError::NotLeader { .. } => not_leader(),
        TransferError::NotAVoter(id) => non_voter_error(raft, id, error.to_string()),
    })
}

/// Starts an election. `pre_vote` overrides the node's pre-vote setting.
fn campaign(raft: &mut Raft, pre_vote: Option<bool>) -> Result<(), AdminRejection> {
    if raft.role() == Role::Leader {
        let reason = "this node is already the leader; make it step down first";
        return Err((ErrorCode::Invalid, reason.to_owned()));
    }
    if !raft.members().is_voter(raft.id()) {
        let reason = "this node is not a voter, so it cannot become the leader";
        return Err(non_voter_error(raft, raft.id(), reason.to_owned()));
    }
    match pre_vote {
        Some(pre_vote) => raft.campaign_with(pre_vote),
        None => raft.campaign(),
    }
    Ok(())
}
