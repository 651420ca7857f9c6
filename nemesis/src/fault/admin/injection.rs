//! Injection of admin commands that need no healing. A snapshot or a compaction is confirmed by a
//! change in the node's log indexes. The other commands are in `leadership.rs`.
//!
//! Such a fault still counts as active for its planned duration, because clients see the effects
//! of a command only after the node has accepted it.

use super::{AdminFault, leadership};
use crate::{
    backend::{Admin, AdminCommand, AdminError},
    fault::injection::{FaultResult, Injection, NodeResults, Outcome, Pending, each},
    node::Node,
    proof::{Confirmation, FaultEffect, LogIndexes},
    text::{joined, spaced},
};

/// Sends the command that `fault` describes, and checks its effect.
pub(crate) fn inject(pending: Injection<'_, Pending>, fault: &AdminFault) -> FaultResult {
    match fault {
        AdminFault::Transfer { to, asked } => leadership::transfer(pending, *to, *asked),
        AdminFault::Campaign(follower) => leadership::campaign(pending, *follower),
        AdminFault::StepDown => leadership::step_down(pending),
        AdminFault::Snapshot(_) => compact_logs(pending, vec![AdminCommand::Snapshot]),
        AdminFault::Compact(_) => {
            compact_logs(pending, vec![AdminCommand::Snapshot, AdminCommand::Compact])
        }
    }
}

/// Sends each targeted node those of `commands` that the target supports.
fn compact_logs(pending: Injection<'_, Pending>, mut commands: Vec<AdminCommand>) -> FaultResult {
    let nodes = &pending.targets.nodes;
    let admin = pending.context.admin()?;
    commands.retain(|command| admin.supports(command.kind()));

    let command = joined(&commands, " and ");
    let action = format!("{command} on {}", spaced(nodes));
    let mut active = pending.announce(nodes, &action).activate();
    let results = each(nodes, |node| compact_log(admin, node, &commands));

    let reports_logs = results.done.iter().any(LogChange::has_indexes);
    let is_only_snapshot = commands == [AdminCommand::Snapshot];
    let effect = if reports_logs && is_only_snapshot && had_nothing_to_snapshot(&results) {
        // The command worked but had nothing to do, which is not a failure of the target.
        active.record_needless();
        FaultEffect::NoEffect("the latest snapshot already covered every applied entry".to_owned())
    } else if reports_logs || !results.errors.is_empty() {
        log_effect(results)
    } else {
        // The target does not report its log, so its acknowledgment is the only evidence.
        let nodes = nodes.iter().map(|node| (*node, String::new())).collect();
        FaultEffect::Installed(Confirmation::Command { command, nodes })
    };
    active.confirm_if_installed(&effect);

    active.await_healing();
    Ok(Outcome::healed(effect))
}

/// One node's log before and after the commands.
struct LogChange {
    indexes: LogIndexes,
    /// Whether its snapshot covered every applied entry before the commands.
    was_up_to_date: bool,
}

impl LogChange {
    /// Returns false if all indexes are 0, as for a target that does not report them.
    fn has_indexes(&self) -> bool {
        self.indexes.first != (0, 0) || self.indexes.snapshot != (0, 0)
    }

    fn has_moved(&self) -> bool {
        let (first_before, first_after) = self.indexes.first;
        let (snapshot_before, snapshot_after) = self.indexes.snapshot;
        first_before != first_after || snapshot_before != snapshot_after
    }
}

/// Sends `commands` to `node`, and reads its status before and after them.
fn compact_log(
    admin: &dyn Admin,
    node: Node,
    commands: &[AdminCommand],
) -> Result<LogChange, AdminError> {
    let before = admin.standing(node)?;
    for command in commands {
        admin.order(node, command)?;
    }
    let after = admin.standing(node)?;

    Ok(LogChange {
        indexes: LogIndexes {
            node,
            first: (before.first, after.first),
            snapshot: (before.snapshot, after.snapshot),
        },
        was_up_to_date: before.snapshot == before.applied,
    })
}

/// Returns true if every node accepted the command, but had just taken a snapshot automatically.
fn had_nothing_to_snapshot(results: &NodeResults<LogChange, AdminError>) -> bool {
    let was_idle = |log: &LogChange| log.was_up_to_date && !log.has_moved();
    results.errors.is_empty() && results.done.iter().all(was_idle)
}

/// Returns the fault's effect. It is confirmed if an index changed and no command failed. It had no
/// effect if no index changed and every error was a clear rejection. Otherwise it is indeterminate.
fn log_effect(results: NodeResults<LogChange, AdminError>) -> FaultEffect {
    let NodeResults { done: logs, errors } = results;
    let has_moved = logs.iter().any(LogChange::has_moved);

    let reason = joined(&errors, "; ");
    let proof = Confirmation::Logs {
        nodes: logs.into_iter().map(|log| log.indexes).collect(),
    };
    match (has_moved, errors.is_empty()) {
        (true, true) => FaultEffect::Installed(proof),
        (true, false) => FaultEffect::Indeterminate(format!("{proof}; {reason}")),
        (false, true) => FaultEffect::NoEffect("no snapshot or log index changed".to_owned()),
        (false, false) if errors.iter().all(AdminError::is_refusal) => {
            FaultEffect::NoEffect(reason)
        }
        (false, false) => FaultEffect::Indeterminate(reason),
    }
}
