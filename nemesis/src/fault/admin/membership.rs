//! Injection of membership changes. A change is confirmed when a leader reports the new
//! configuration as committed.
//!
//! ```text
//!   original members ──admin commands──▶ new members ──healing──▶ original members
//! ```

use std::collections::BTreeSet;

use super::{
    CommandTarget, MemberFault, group::Group, isolated::send_to_isolated_leader,
    reconfigurer::Reconfigurer,
};
use crate::{
    backend::AdminCommand,
    fault::injection::{Abort, FaultResult, Injection, Outcome, Pending},
    proof::{Confirmation, FaultEffect},
    text::spaced,
};

/// Changes the voters as `fault` describes, and restores the original members after its duration.
pub(crate) fn inject(pending: Injection<'_, Pending>, fault: &MemberFault) -> FaultResult {
    let context = pending.context;
    let group = Group::new(context)?;
    let leaving = &pending.targets.nodes;
    let joining = &fault.joining();
    let original = context.original_members();
    let wanted = &(&original - leaving) | joining;
    if wanted == original {
        return Err(Abort::skipped("the membership would not change"));
    }

    if fault.asked == CommandTarget::Isolated {
        return send_to_isolated_leader(pending, group, |leader| {
            // The isolated leader receives the command, so it always stays a member.
            let voters = &wanted | &BTreeSet::from([leader]);
            (voters != original).then_some(AdminCommand::Change(voters))
        });
    }

    let action = format!(
        "change membership from {} to {}",
        spaced(&original),
        spaced(&wanted)
    );
    let announced = pending.announce(&(leaving | joining), &action);
    let reconfigurer = Reconfigurer::new(context, group.admin);
    let before = reconfigurer.await_committed(&announced.timer)?;
    let proof = |during, after| Confirmation::Members {
        before: before.clone(),
        during,
        after,
    };

    let mut active = announced.activate();
    let change = reconfigurer.change(&wanted, &active.timer);
    if let Ok(during) = &change {
        active.confirm(&proof(during.clone(), None));
    }

    // If the change may have begun but was not seen to commit, any node may have it in its log
    // without reporting it yet. `restore` then waits until the leader has applied its log.
    let mut healing = active.await_healing();
    let is_pending = change.as_ref().is_err_and(|error| error.may_have_begun);
    let restored = reconfigurer.restore(&|_| is_pending);

    // A removed node cannot serve until it is a member again, so the fault's recorded active time
    // includes the heal.
    healing.extend_window();

    let healed = restored.is_ok();
    let effect = match (change, restored) {
        (Ok(during), Ok(after)) => FaultEffect::Installed(proof(during, Some(after))),
        (Ok(during), Err(reason)) => {
            FaultEffect::Indeterminate(format!("{}; {reason}", proof(during, None)))
        }
        (Err(change), Ok(_)) if !change.may_have_begun => FaultEffect::NoEffect(change.reason),
        (Err(change), Ok(_)) => FaultEffect::Indeterminate(change.reason),
        (Err(change), Err(restore_error)) => {
            FaultEffect::Indeterminate(format!("{}; {restore_error}", change.reason))
        }
    };
    Ok(Outcome { effect, healed })
}
