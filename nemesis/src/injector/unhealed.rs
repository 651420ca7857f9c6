//! Retries failed heals at the end of a run.

use std::time::Duration;

use crate::{
    fault::{
        Backend, FaultKind,
        admin::reconfigurer::Reconfigurer,
        injection::{FaultContext, FaultDriver, FaultPhase, FaultReport, FaultUpdate},
    },
    network::Network,
    proof::{Confirmation, FaultEffect},
};

/// Retries the heals that failed, and updates `records`.
pub(super) fn retry(driver: &FaultDriver<'_>, records: &mut [FaultReport]) {
    // The network comes first, because a fault in it may have kept the members from being restored.
    if let Some(network) = driver.backends.network.as_deref()
        && !is_clean(network)
    {
        let result = heal_network(network);
        report_network_retry(driver, records, &result);
        if result.is_err() {
            return;
        }
    }

    heal_members(driver, records);
}

/// Updates each unhealed fault that may have left network rules with the `result` of removing them.
fn report_network_retry(
    driver: &FaultDriver<'_>,
    records: &mut [FaultReport],
    result: &Result<(), String>,
) {
    for record in records.iter_mut().filter(|record| !record.healed) {
        // A power loss and a command at an isolated leader install a partition too. They can leave
        // more than that behind, so they stay unhealed.
        let class = record.planned.fault.class();
        let is_network_only = class.backend() == Backend::Network;
        let may_partition = class == FaultKind::PowerLoss || class.uses_admin_commands();

        match result {
            Ok(()) if is_network_only => {
                record.healed = true;
                emit_retry(driver, record, "healed at the end of the run".to_owned());
            }
            Err(reason) if is_network_only || may_partition => {
                emit_retry(driver, record, still_active(reason));
            }
            Ok(()) | Err(_) => {}
        }
    }
}

/// Restores the original members, if the run attempted to change them and they still differ.
///
/// A change that seemed to be undone can take effect later: a command without a response may still
/// arrive, and an isolated leader may be reelected and commit its change. The voters are therefore
/// read again even if every change counts as healed.
fn heal_members(driver: &FaultDriver<'_>, records: &mut [FaultReport]) {
    let is_attempted_change = |record: &&mut FaultReport| {
        record.planned.fault.class() == FaultKind::Membership
            && (!record.healed || record.window_ns.is_some())
    };
    let mut changes = Vec::from_iter(records.iter_mut().filter(is_attempted_change));
    let (Some(admin), Some(last)) = (driver.backends.admin.as_deref(), changes.last()) else {
        return;
    };
    let planned = last.planned.clone();
    let reconfigurer = Reconfigurer::new(FaultContext::new(driver, &planned), admin);

    let were_healed = changes.iter().all(|record| record.healed);
    if were_healed {
        // A command without a clear response may still take effect, so watch for a moment. This has
        // no timeout of its own, and borrows the one for a node's reaction to a damaged disk.
        let watch_time = match last.effect {
            FaultEffect::Indeterminate(_) => driver.timeouts.refusal,
            _ => Duration::ZERO,
        };
        let has_changed = reconfigurer.watch_for_change(watch_time);
        if !has_changed {
            return;
        }
    }
    let restored = reconfigurer.restore(&|_| false);

    // Choose the faults to which this retry is attributed: those that are known to be unhealed,
    // or else those that may have taken effect late, or else the last one.
    if !were_healed && restored.is_err() {
        changes.retain(|record| !record.healed);
    } else if changes.iter().any(|record| may_change_members(record)) {
        changes.retain(|record| may_change_members(record));
    } else {
        changes.drain(..changes.len() - 1);
    }

    // The members were wrong until now, so extend the last change's active time. The cluster's time
    // to recover counts from the end of that.
    if restored.is_ok()
        && let Some((_, end_ns)) = changes.last_mut().and_then(|last| last.window_ns.as_mut())
    {
        *end_ns = (driver.clock)();
    }

    for record in changes {
        record.healed = restored.is_ok();
        let message = match &restored {
            Ok(members) => {
                format!("restored the original members at the end of the run: {members}")
            }
            Err(reason) => still_active(reason),
        };
        emit_retry(driver, record, message);
    }
}

fn still_active(reason: &str) -> String {
    format!("the fault may still be active at the end of the run: {reason}")
}

fn emit_retry(driver: &FaultDriver<'_>, record: &FaultReport, message: String) {
    (driver.sink)(FaultUpdate {
        time_ns: (driver.clock)(),
        fault: record.planned.id,
        class: record.planned.fault.class(),
        what: FaultPhase::Indeterminate,
        nodes: record.nodes.clone(),
        edges: Vec::new(),
        proof: None,
        message,
    });
}

/// Returns true if `record` is of a membership change that may take effect after its heal: its
/// outcome is unknown, it went to an isolated leader, it was a `propose`, or its heal failed.
pub fn may_change_members(record: &FaultReport) -> bool {
    let is_unresolved = matches!(record.effect, FaultEffect::Indeterminate(_))
        || matches!(record.effect.proof(), Some(Confirmation::AskedAlone { .. }))
        || record.planned.fault.is_proposal();
    record.planned.fault.class() == FaultKind::Membership && (is_unresolved || !record.healed)
}

/// Returns true if no partition and no packet fault is installed.
fn is_clean(network: &dyn Network) -> bool {
    network.cuts().is_empty() && network.shapings().is_empty()
}

/// Removes all active partitions and packet faults. If any remains, returns the errors.
fn heal_network(network: &dyn Network) -> Result<(), String> {
    let partitions = network.cuts();
    let packet_faults = network.shapings();

    let mut errors = Vec::new();
    for id in partitions {
        if let Err(error) = network.heal(id) {
            errors.push(error.to_string());
        }
    }
    for id in packet_faults {
        if let Err(error) = network.unshape(id) {
            errors.push(error.to_string());
        }
    }

    if is_clean(network) {
        Ok(())
    } else {
        Err(errors.join("; "))
    }
}
