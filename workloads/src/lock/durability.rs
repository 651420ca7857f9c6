//! Does every holder keep its lock until it releases it, and not longer?

use super::is_refused;
use crate::check::{CheckResult, Checker, HistoryError};
use crate::durability::{Acknowledgement, Acknowledgers, were};
use crate::finding::{Conclusion, anomaly};
use crate::pairing::{Operation, Pairing};
use crate::window::FREE;
use ordeal_checker::budget::Budget;
use ordeal_checker::history::{Event, EventKind};
use ordeal_checker::verdict::Anomaly;
use serde_json::Value;
use std::collections::BTreeMap;

/// Asks who had a lock at the end, and who had released it.
pub(super) fn lock_durability() -> Box<dyn Checker> {
    Box::new(LockDurabilityJudge::default())
}

const LOST_RELEASE: &str = "lost_release";

fn key_of(invocation: &Event) -> String {
    let key = invocation.key.as_ref();
    key.map_or(String::new(), Value::to_string)
}

/// A lock that somebody certainly has.
struct HeldLock {
    key: String,
    token: Value,
    acknowledgement: Acknowledgement,
}

#[derive(Default)]
struct LockDurabilityJudge {
    pairing: Pairing,
    acknowledgers: Acknowledgers,
    /// By holder.
    held: BTreeMap<u64, HeldLock>,
    /// Those of them that are about to be released.
    releasing: BTreeMap<u64, HeldLock>,
    released: usize,
    /// By holder, who was told so.
    releases: BTreeMap<u64, Acknowledgement>,
    /// Whether somebody asked at the end for what is held still.
    is_settled: bool,
    lost: Vec<Anomaly>,
}

impl Checker for LockDurabilityJudge {
    fn observe(&mut self, _: usize, event: &Event) -> Result<(), HistoryError> {
        if event.kind == EventKind::Invoke && event.f == "release" {
            let holder = event.value.as_u64();
            let held = holder.and_then(|holder| self.held.remove_entry(&holder));
            self.releasing.extend(held);
        }
        if let Some(operation) = self.pairing.see(event.clone()) {
            self.record(&operation);
        }
        Ok(())
    }

    fn finish(self: Box<Self>, _: &Budget) -> CheckResult {
        let released = self.released;
        // Nobody asks for those that only show that a node serves.
        let is_worker = |held: &&HeldLock| held.key.parse().is_ok_and(|key: u64| key < FREE);
        let held = self.held.values().filter(is_worker).count();
        let doubt = match released {
            0 => Some("no lock was taken and released".to_owned()),
            _ if self.is_settled && held > 0 => Some(format!(
                "{} held at the end, and nobody asked whether it is",
                were(held, "lock")
            )),
            _ => None,
        };
        let conclusion = Conclusion {
            check: "lost_locks",
            invalid: self.losses(),
            doubt,
            valid: format!("each of {released} locks was its holder's until the release"),
            statistics: &[("released", released)],
        };
        ordeal_checker::finding::Finding::from(conclusion.with(self.lost)).into()
    }
}

impl LockDurabilityJudge {
    /// How many locks were lost, and how many releases.
    fn losses(&self) -> String {
        let is_release = |anomaly: &&Anomaly| anomaly.kind == LOST_RELEASE;
        let releases = self.lost.iter().filter(is_release).count();
        let locks = self.lost.len() - releases;
        let of_locks = (locks > 0).then(|| {
            let all = locks + self.released;
            format!("{locks} of {all} locks were lost before their release")
        });
        let of_releases =
            (releases > 0).then(|| format!("{releases} of {} releases were lost", self.released));
        let all = of_locks.into_iter().chain(of_releases);
        all.collect::<Vec<_>>().join("; ")
    }

    /// A lock was released that had been released.
    fn released_again(&mut self, holder: u64, operation: &Operation) {
        let invocation = &operation.invocation;
        let is_held = |completion: &&Event| !is_refused(completion);
        let (Some(release), Some(completion)) = (
            self.releases.get(&holder),
            operation.success().filter(is_held),
        ) else {
            return;
        };
        let key = format!("k{}", key_of(invocation));
        let (node, at) = (operation.node().unwrap_or("a node"), completion.time);
        let message = format!(
            "the release of the lock {key} under the name {holder} was {release}, and {node} \
             released it again at {at}: it was held still"
        );
        let events = [release.index, invocation.index];
        let lost = anomaly(LOST_RELEASE, Some(key), message, &events);
        self.lost.push(lost);
    }

    fn record(&mut self, operation: &Operation) {
        let invocation = &operation.invocation;
        self.is_settled |= operation.is_final();
        let Some(holder) = invocation.value.as_u64() else {
            return;
        };
        match (invocation.f.as_str(), operation.success()) {
            ("acquire", Some(completion)) => self.acquired(holder, operation, &completion.value),
            ("release", completion) => {
                let Some(held) = self.releasing.remove(&holder) else {
                    return self.released_again(holder, operation);
                };
                match completion {
                    Some(completion) if is_refused(completion) => {
                        let node = invocation.node.as_deref().unwrap_or("a node");
                        let why = format!("{node} said at {} that it is not held", completion.time);
                        self.lose(&held, &why, invocation.index);
                    }
                    Some(_) => {
                        self.released += 1;
                        let release = Acknowledgement::of(operation, &mut self.acknowledgers);
                        self.releases
                            .extend(release.map(|release| (holder, release)));
                    }
                    None if operation.has_failed() => drop(self.held.insert(holder, held)),
                    // Nobody knows whether it was released.
                    None => {}
                }
            }
            _ => {}
        }
    }

    fn acquired(&mut self, holder: u64, operation: &Operation, token: &Value) {
        let invocation = &operation.invocation;
        let key = key_of(invocation);
        self.releases.remove(&holder);
        // Once everybody has stopped, who has a lock has it until it is asked to release it.
        if operation.is_final() {
            let its = |_: &u64, held: &mut HeldLock| held.key == key;
            let lost: Vec<_> = self.held.extract_if(.., its).collect();
            for (_, held) in lost {
                let why = format!("{} got it at {}", invocation.process, invocation.time);
                self.lose(&held, &why, invocation.index);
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

    fn lose(&mut self, held: &HeldLock, why: &str, event: u64) {
        let (key, token, acknowledgement) = (&held.key, &held.token, &held.acknowledgement);
        let message = format!(
            "the lock k{key}, with the token {token}, was {acknowledgement} and never released, \
             and {why}"
        );
        let events = [acknowledgement.index, event];
        let lost = anomaly("lost_lock", Some(format!("k{key}")), message, &events);
        self.lost.push(lost);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Key;
    use crate::check::run;
    use crate::request::Request;
    use crate::samples::history;
    use ordeal_checker::verdict::{Finding, Validity};
    use serde_json::json;

    /// A lock is taken, and perhaps released; what became of it at the end.
    fn judged(released: Option<Option<Value>>, last: [Option<Value>; 2]) -> Finding {
        let ask = |f, holder: i64| Request::of(f, Key(1), holder);
        let [second, release] = last;
        let mut lines = vec![(1, ask("acquire", 1001), Some(json!(17)), "")];
        lines.extend(released.map(|result| (1, ask("release", 1001), result, "")));
        // Whoever is refused has no answer here, which comes to the same.
        lines.push((8, ask("acquire", 2001), second, "final"));
        lines.push((9, ask("release", 1001), release, "final"));
        let judged = run(lock_durability(), &history(&lines), &DEFAULT_BUDGET);
        judged.unwrap().finding
    }

    #[test]
    fn a_lock_that_is_never_released_is_there_at_the_end_or_lost() {
        let kept = judged(None, [None, Some(Value::Null)]);
        assert_eq!(kept.validity, Validity::Valid, "{kept:?}");
        let gone = judged(None, [None, Some(json!(false))]);
        assert_eq!(gone.anomalies[0].events, [0, 4]);
        let taken = judged(None, [Some(json!(18)), Some(json!(false))]);
        assert_eq!(taken.anomalies.len(), 1, "it is told once");
        assert_eq!(
            taken.anomalies[0].message,
            "the lock k1, with the token 17, was acknowledged to p1 at 1.000000 s by n1 in term 3 \
             and never released, and p8 got it at 2.000000 s"
        );
    }

    #[test]
    fn a_release_is_lost_where_the_lock_is_held_afterwards() {
        let ask = |f, holder: i64| Request::of(f, Key(1), holder);
        for (again, lost) in [(json!(false), None), (Value::Null, Some(LOST_RELEASE))] {
            let history = history(&[
                (1, ask("acquire", 1001), Some(json!(17)), ""),
                (1, ask("release", 1001), Some(Value::Null), ""),
                (8, ask("release", 1001), Some(again), "final"),
            ]);
            let judged = run(lock_durability(), &history, &DEFAULT_BUDGET).unwrap();
            let anomalies = judged.finding.anomalies;
            assert_eq!(anomalies.first().map(|one| one.kind.as_str()), lost);
            let is_told = judged.finding.summary == "1 of 1 releases were lost";
            assert_eq!(is_told, lost.is_some(), "{}", judged.finding.summary);
        }
    }

    #[test]
    fn a_lock_of_which_nobody_knows_whether_it_was_released_may_be_anybodys() {
        let perhaps = judged(Some(None), [Some(json!(18)), Some(json!(false))]);
        assert_eq!(perhaps.anomalies, []);
    }
}
