//! Durability of locks: an acknowledged acquisition or release must not be undone.

use super::{anomaly, is_refused};
use crate::check::{CheckResult, Checker, HistoryError};
use crate::durability::{Acknowledgement, Acknowledgers};
use crate::facts::{Inconclusive, LockViolation, Summary};
use crate::finding::{Conclusion, count_writes};
use crate::pairing::{Operation, Pairing};
use crate::window::RESERVED_KEYS;
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::Anomaly;
use ordeal_checker::history::{Event, EventKind};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Creates a checker that finds locks lost before their release, and releases that were undone.
pub(super) fn lock_durability() -> Box<dyn Checker> {
    Box::new(LockDurabilityChecker::default())
}

const LOST_LOCK: &str = "lost_lock";
const LOST_RELEASE: &str = "lost_release";

fn key_of(invocation: &Event) -> String {
    let key = invocation.key.as_ref();
    key.map_or(String::new(), Value::to_string)
}

/// A lock that is known to be held.
struct HeldLock {
    key: String,
    token: Value,
    acknowledgement: Acknowledgement,
}

#[derive(Default)]
struct LockDurabilityChecker {
    pairing: Pairing,
    acknowledgers: Acknowledgers,
    /// The held locks, by holder.
    held: BTreeMap<u64, HeldLock>,
    /// The locks whose release is in flight, by holder.
    releasing: BTreeMap<u64, HeldLock>,
    released: usize,
    /// The acknowledged releases, by holder.
    releases: BTreeMap<u64, Acknowledgement>,
    /// The invocation indices of the releases that were tested by releasing again.
    retested: BTreeSet<u64>,
    /// Whether the history has a final phase, in which every held lock should be tested.
    has_final_phase: bool,
    lost: Vec<Anomaly>,
}

impl Checker for LockDurabilityChecker {
    fn observe(&mut self, _: usize, event: &Event) -> Result<(), HistoryError> {
        if event.kind == EventKind::Invoke && event.f == "release" {
            let holder = event.value.as_u64();
            let held = holder.and_then(|holder| self.held.remove_entry(&holder));
            self.releasing.extend(held);
        }
        if let Some(operation) = self.pairing.observe(event.clone()) {
            self.record(&operation);
        }
        Ok(())
    }

    fn finish(self: Box<Self>, _: &Budget) -> CheckResult {
        let released = self.released;
        // The final phase does not test the locks that probes use.
        let is_worker =
            |held: &&HeldLock| held.key.parse().is_ok_and(|key: u64| key < RESERVED_KEYS);
        let held = self.held.values().filter(is_worker).count();
        let inconclusive = match released {
            0 => Some(Inconclusive::NoLockReleased),
            _ if self.has_final_phase && held > 0 => {
                Some(Inconclusive::LocksUntested { count: held })
            }
            _ => None,
        };
        let [lost_locks, lost_releases] =
            [LOST_LOCK, LOST_RELEASE].map(|kind| count_writes(&self.lost, kind));
        let (acquisitions, releases) = (released + lost_locks, self.retested.len());
        let conclusion = Conclusion {
            check: "lost_locks",
            summary: Summary::Locks {
                acquisitions,
                lost_locks,
                releases,
                lost_releases,
            },
            inconclusive,
            anomalies: self.lost,
            statistics: &[("released", released)],
        };
        conclusion
            .into_durability_finding(acquisitions + releases, lost_locks + lost_releases)
            .into()
    }
}

impl LockDurabilityChecker {
    /// Records a release by a holder that is not known to hold the lock. If that holder had already
    /// released it and this release succeeds too, the first release was lost.
    fn record_repeated_release(&mut self, holder: u64, operation: &Operation) {
        let invocation = &operation.invocation;
        let (Some(release), Some(completion)) = (self.releases.get(&holder), operation.success())
        else {
            return;
        };
        self.retested.insert(release.index);
        if is_refused(completion) {
            return;
        }
        let violation = LockViolation::LostRelease {
            holder,
            release: release.into(),
            node: operation.node().map(Into::into),
            at: completion.time,
        };
        let anomaly = anomaly(LOST_RELEASE, invocation, violation);
        self.lost
            .push(anomaly.with_events([release.index, invocation.index]));
    }

    fn record(&mut self, operation: &Operation) {
        let invocation = &operation.invocation;
        self.has_final_phase |= operation.is_final();
        let Some(holder) = invocation.value.as_u64() else {
            return;
        };
        match (invocation.f.as_str(), operation.success()) {
            ("acquire", Some(completion)) => {
                self.record_acquisition(holder, operation, &completion.value);
            }
            ("release", completion) => {
                let Some(held) = self.releasing.remove(&holder) else {
                    return self.record_repeated_release(holder, operation);
                };
                match completion {
                    Some(completion) if is_refused(completion) => {
                        let violation = LockViolation::Forgotten {
                            token: held.token.clone(),
                            acquire: (&held.acknowledgement).into(),
                            node: invocation.node.clone(),
                            at: completion.time,
                        };
                        self.record_loss(&held, invocation, violation);
                    }
                    Some(_) => {
                        self.released += 1;
                        let release = Acknowledgement::of(operation, &mut self.acknowledgers);
                        self.releases
                            .extend(release.map(|release| (holder, release)));
                    }
                    None if operation.has_failed() => drop(self.held.insert(holder, held)),
                    // The release is indeterminate, so the lock can no longer be checked.
                    None => {}
                }
            }
            _ => {}
        }
    }

    fn record_acquisition(&mut self, holder: u64, operation: &Operation, token: &Value) {
        let invocation = &operation.invocation;
        let key = key_of(invocation);
        self.releases.remove(&holder);
        // The workers have stopped, so a lock that is still held must not be granted again.
        if operation.is_final() {
            let is_same_lock = |_: &u64, held: &mut HeldLock| held.key == key;
            let lost: Vec<_> = self.held.extract_if(.., is_same_lock).collect();
            for (_, held) in lost {
                let violation = LockViolation::Regranted {
                    token: held.token.clone(),
                    acquire: (&held.acknowledgement).into(),
                    process: invocation.process,
                    at: invocation.time,
                };
                self.record_loss(&held, invocation, violation);
            }
        }
        if let Some(acknowledgement) = Acknowledgement::of(operation, &mut self.acknowledgers) {
            let held = HeldLock {
                key,
                token: token.clone(),
                acknowledgement,
            };
            self.held.insert(holder, held);
        }
    }

    /// Records that `invocation`, an operation on the lock `held`, shows that it was lost.
    fn record_loss(&mut self, held: &HeldLock, invocation: &Event, violation: LockViolation) {
        let anomaly = anomaly(LOST_LOCK, invocation, violation);
        self.lost
            .push(anomaly.with_events([held.acknowledgement.index, invocation.index]));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::{finding_of, rendered};
    use ordeal_checker::finding::{Finding, Validity};

    /// Checks a history in which holder 1001 acquires a lock, followed by `operations`.
    fn check(operations: &str) -> Finding {
        let text = format!("1 acquire k1 1001 → 17; {operations}");
        finding_of(lock_durability(), &text)
    }

    #[test]
    fn unreleased_lock_must_still_be_held() {
        // This checker ignores an indeterminate acquisition, like a failed one.
        let kept = check("8 acquire k1 2001 final ?; 9 release k1 1001 final");
        assert_eq!(kept.validity, Validity::Valid, "{kept:?}");
        let gone = check("8 acquire k1 2001 final ?; 9 release k1 1001 final → false");
        assert_eq!(gone.anomalies[0].events, [0, 4]);
        let taken = check("8 acquire k1 2001 final → 18; 9 release k1 1001 final → false");
        assert_eq!(taken.anomalies.len(), 1, "the loss is reported once");
        assert_eq!(gone.anomalies[0].details["type"], "forgotten");
        assert_eq!(taken.anomalies[0].details["type"], "regranted");
        insta::assert_snapshot!([&kept, &gone, &taken].map(rendered).join("\n\n"));
    }

    #[test]
    fn second_successful_release_shows_a_lost_release() {
        for (again, lost) in [("false", None), ("null", Some(LOST_RELEASE))] {
            let releases = format!("1 release k1 1001; 8 release k1 1001 final → {again}");
            let finding = check(&releases);
            assert_eq!(finding.anomalies.first().map(|one| one.kind.as_str()), lost);
            assert_eq!(finding.counts.lost, Some(lost.is_some().into()));
            assert_eq!(finding.counts.acknowledged, Some(2));
            if lost.is_some() {
                insta::assert_snapshot!(rendered(&finding));
            }
        }
    }

    #[test]
    fn indeterminate_release_allows_a_new_holder() {
        let last = "8 acquire k1 2001 final → 18; 9 release k1 1001 final → false";
        assert_eq!(check(&format!("1 release k1 1001 ?; {last}")).anomalies, []);
    }
}
