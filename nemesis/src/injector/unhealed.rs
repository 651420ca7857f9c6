//! Retries failed heals at the end of a run.

use std::time::{Duration, Instant};

use crate::{
    fault::{
        FaultKind,
        injection::{FaultDriver, FaultPhase, FaultReport, FaultUpdate, Injection},
    },
    network::Network,
    proof::{Confirmation, FaultEffect},
};

impl FaultDriver<'_> {
    /// Retries the heals that failed, updates `records` and emits an event for each affected fault.
    /// Call this after all faults have finished.
    ///
    /// The network is healed first, because a network fault may have prevented the original members
    /// from being restored.
    pub fn retry_failed_heals(&self, records: &mut [FaultReport]) {
        let remaining = self.heal_network(records);
        if remaining.is_none() {
            self.heal_members(records);
        }
    }

    /// Removes all remaining network faults and reports on each fault that may have left one.
    /// Returns the errors if any fault is still active.
    fn heal_network(&self, records: &mut [FaultReport]) -> Option<String> {
        let network = self.backends.network.as_deref()?;
        if is_clean(network) {
            return None;
        }
        let errors = heal_all(network);
        let remaining = (!is_clean(network)).then(|| errors.join("; "));
        for record in records.iter_mut().filter(|record| !record.healed) {
            // Some classes can leave more than network rules behind, so they stay unhealed.
            let is_network_only = match record.planned.fault.class() {
                FaultKind::Partition | FaultKind::Packet => true,
                FaultKind::PowerLoss | FaultKind::Membership | FaultKind::Admin => false,
                _ => continue,
            };
            record.healed = is_network_only && remaining.is_none();
            let message = match &remaining {
                Some(reason) => {
                    format!("the fault may still be active at the end of the run: {reason}")
                }
                None if is_network_only => "healed at the end of the run".to_owned(),
                None => continue,
            };
            self.emit_retry(record, message);
        }
        remaining
    }

    /// Restores the original members once the network is healthy. A change that seemed to be undone
    /// can take effect later: a command without a response may still arrive, and an isolated leader
    /// may be reelected and commit its change. So the voters are read again after any change.
    fn heal_members(&self, records: &mut [FaultReport]) {
        let is_attempted_change = |record: &&mut FaultReport| {
            (!record.healed || record.window_ns.is_some())
                && record.planned.fault.class() == FaultKind::Membership
        };
        let mut pending: Vec<&mut FaultReport> =
            records.iter_mut().filter(is_attempted_change).collect();
        let (Some(admin), Some(last)) = (self.backends.admin.as_deref(), pending.last()) else {
            return;
        };
        let planned = last.planned.clone();
        let injection = Injection::new(self, &planned, Instant::now());
        // A node gets as long to act on a late command as it gets to react to a damaged disk.
        let watch_time = match last.effect {
            FaultEffect::Indeterminate(_) => self.timeouts.refusal,
            _ => Duration::ZERO,
        };
        let is_healed = pending.iter().all(|record| record.healed);
        if is_healed && !injection.sees_other_voters(admin, watch_time) {
            return;
        }
        let restored = injection.restore_members(admin, &|_| false);
        // Report on the changes that are known to remain, or else on those that may have taken
        // effect late, or else on the last one.
        if !is_healed && restored.is_err() {
            pending.retain(|record| !record.healed);
        } else if pending.iter().any(|record| may_change_members(record)) {
            pending.retain(|record| may_change_members(record));
        } else {
            pending.drain(..pending.len() - 1);
        }
        // The time for recovery starts only now.
        if restored.is_ok()
            && let Some((_, end)) = pending.last_mut().and_then(|last| last.window_ns.as_mut())
        {
            *end = (self.clock)();
        }
        for record in &mut pending {
            record.healed = restored.is_ok();
            let message = match &restored {
                Ok(members) => {
                    format!("restored the original members at the end of the run: {members}")
                }
                Err(reason) => {
                    format!("the fault may still be active at the end of the run: {reason}")
                }
            };
            self.emit_retry(record, message);
        }
    }

    fn emit_retry(&self, record: &FaultReport, message: String) {
        (self.sink)(FaultUpdate {
            time_ns: (self.clock)(),
            fault: record.planned.id,
            class: record.planned.fault.class(),
            what: FaultPhase::Indeterminate,
            nodes: record.nodes.clone(),
            edges: Vec::new(),
            proof: None,
            message,
        });
    }
}

/// Returns true if `record` is of a membership change that may take effect after it was healed.
pub fn may_change_members(record: &FaultReport) -> bool {
    let is_unresolved = matches!(record.effect, FaultEffect::Indeterminate(_))
        || matches!(record.effect.proof(), Some(Confirmation::AskedAlone { .. }))
        || record.planned.fault.is_proposal();
    record.planned.fault.class() == FaultKind::Membership && (is_unresolved || !record.healed)
}

fn is_clean(network: &dyn Network) -> bool {
    network.cuts().is_empty() && network.shapings().is_empty()
}

/// Removes all active partitions and packet faults, and returns the errors.
fn heal_all(network: &dyn Network) -> Vec<String> {
    let cuts = network.cuts().into_iter();
    let cuts = cuts.filter_map(|cut| network.heal(cut).err());
    let shapings = network.shapings().into_iter();
    let shapings = shapings.filter_map(|shaping| network.unshape(shaping).err());
    let all = cuts.chain(shapings);
    all.map(|error| error.to_string()).collect()
}
