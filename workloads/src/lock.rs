//! The `lock` workload: locks with fencing tokens.
//!
//! A lock has at most one holder at a time, each holder gets a larger token than the previous one,
//! and a holder keeps the lock until it releases it. The final phase tests both held and released
//! locks:
//!
//! ```text
//!   p1  ├ acquire k1 → 17 ┤   (the main phase ends)
//!   final                  ├ acquire k1 ┤ must fail    ├ release k1 ┤ must succeed
//!
//!   p2  ├ acquire k2 → 5 ┤ ├ release k2 ┤
//!   final                                 ├ release k2 ┤ must return false
//! ```

mod durability;

use crate::check::{Axis, CheckResult, Checker, HistoryCheck, HistoryError};
use crate::facts::{LockAnomaly, LockViolation, Summary};
use crate::form::RequestForm;
use crate::model_check::model_checker;
use crate::observable_write::{self, ObservableWrite};
use crate::operation::{InvalidEvent, Key, Problem};
use crate::pairing::Pending;
use crate::request::Request;
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::window::{KeyWindow, Keys, RESERVED_KEYS};
use crate::worker::{PROBE_WORKER, unique};
use crate::workload::{Generator, Workload};
use durability::lock_durability;
use ordeal_checker::budget::Budget;
use ordeal_checker::check::ModelName;
use ordeal_checker::finding::{Anomaly, Details, Validity};
use ordeal_checker::history::{Event, EventKind, Outcome, Process};
use rand::seq::IteratorRandom;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "lock",
    summary: "locks with fencing tokens, checked for mutual exclusion and lost locks",
    functions: "acquire (returns a token), release",
    requests: &[
        RequestForm {
            may_be_declined: true,
            ..RequestForm::write(
                "acquire",
                "17001",
                "A fencing token: an integer that increases with each acquisition. Respond with \
                 `fail` and `declined` if the lock is held. `value` identifies the holder. Locks \
                 never expire",
            )
            .keyed()
            .requires(
                |_, result| result.is_i64(),
                "acquire must return an integer fencing token",
            )
        },
        RequestForm::write(
            "release",
            "17001",
            "`null`, or `false` if this holder does not hold the lock",
        )
        .keyed()
        .removes_unless(|result| *result == false)
        .requires(
            |_, result| result.is_null() || result.is_boolean(),
            "release must return null, or false if the lock was not held",
        ),
    ],
    share: Share::Always(1),
    detects: DetectionAxes {
        repeated_write: None,
        ..DetectionAxes::INCONSISTENT
    },
    manual: Manual {
        clients: "acquire and release locks",
        guarantee: "mutual exclusion",
        text: "`acquire` takes the lock `key` for the holder named in `value` and returns a \
             fencing token. It fails if the lock is held. `release` frees the lock, or returns \
             `false` if that holder does not hold it. A lock must have at most one holder at a \
             time, tokens must increase, and a lock must not expire. In the final phase, a lock \
             that is still held must be refused to another holder and then released by its own. \
             A lock that was released is released again, which must return `false`.",
        valid: || {
            vec![
                (1, lock_request("acquire", 1001), Some(json!(17)), ""),
                (1, lock_request("release", 1001), Some(Value::Null), ""),
                (2, lock_request("acquire", 1002), Some(json!(19)), ""),
                (2, lock_request("release", 1002), Some(Value::Null), ""),
            ]
        },
        violation: "two clients hold the lock at the same time.",
        invalid: || {
            vec![
                (1, lock_request("acquire", 1001), Some(json!(17)), ""),
                (2, lock_request("acquire", 1002), Some(json!(18)), ""),
                (1, lock_request("release", 1001), Some(Value::Null), ""),
            ]
        },
    },
    checks: &[
        (Axis::Consistency, mutual_exclusion),
        (Axis::Durability, lock_durability),
    ],
    build: |windows| Box::new(Lock(windows.with_lifetimes(ATTEMPTS_MAX))),
};

/// The weight in the mix of a new plan; `SPEC.share` is that of the released default mix. It takes
/// about three requests to acquire a lock once: a refused attempt, a granted one and the release.
pub(crate) const WEIGHT: u32 = 3;

fn lock_request(f: &'static str, holder: i64) -> Request {
    Request::of(f, Key(1), holder)
}

/// The maximum number of attempts to acquire a lock with a random lifetime. It is low because a
/// lock may stay held forever after an indeterminate operation, and refuses every later attempt.
const ATTEMPTS_MAX: u32 = 8;

struct Lock(Keys);

impl Workload for Lock {
    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator> {
        Box::new(LockGenerator {
            window: self.0.begin(seed, "lock", worker),
            worker,
            acquisitions: 0,
            held: None,
            failed: 0,
            abandoned: Vec::new(),
            released: BTreeMap::new(),
        })
    }

    /// Returns nothing, because each worker's generator supplies the final requests for its own
    /// locks.
    fn final_requests(&self, _: &BTreeSet<Key>) -> Vec<Request> {
        Vec::new()
    }

    fn probes(&self, count: u64) -> [Request; 2] {
        let key = Key(RESERVED_KEYS + count);
        ["acquire", "release"].map(|f| Request::of(f, key, unique(PROBE_WORKER, count)))
    }

    fn examples(&self) -> Vec<(Request, Value)> {
        let lock_request = |f, holder: i64| Request::of(f, Key(RESERVED_KEYS * 2), holder);
        vec![
            (lock_request("acquire", 1), json!("*")),
            (lock_request("release", 2), json!(false)),
            (lock_request("release", 1), Value::Null),
            (lock_request("acquire", 2), json!("*")),
        ]
    }

    fn observable_writes(&self, count: u64) -> Vec<ObservableWrite> {
        let (key, holder) = (observable_write::key(count), observable_write::value(count));
        let [acquire, release] = ["acquire", "release"].map(|f| Request::of(f, key, holder));
        // A release succeeds only if the lock was held.
        let was_held = |_: &[Value], released: &Value| Some(released.is_null());
        let was_free = |_: &[Value], released: &Value| Some(!released.is_null());
        vec![
            ObservableWrite::new([], acquire.clone(), release.clone(), was_held),
            ObservableWrite::new([acquire], release.clone(), release, was_free),
        ]
    }

    fn apply(&self, held: &mut Value, request: &Request) -> Option<Value> {
        let (key, holder) = (request.key?.0.to_string(), &request.value);
        let [held_by, last] = ["holder", "token"].map(|name| held[&key][name].clone());
        Some(match request.f {
            "acquire" if !held_by.is_null() => return None,
            "acquire" => {
                let token = last.as_i64().unwrap_or(0) + 1;
                held[key] = json!({ "holder": holder, "token": token });
                json!(token)
            }
            _ if held_by == *holder => {
                held[key]["holder"] = Value::Null;
                Value::Null
            }
            _ => json!(false),
        })
    }

    /// Accepts any token that is larger than the previous one.
    fn allows(&self, held: &mut Value, request: &Request, result: &Value) -> bool {
        let key = request.key.map_or(String::new(), |key| key.0.to_string());
        let last = held[&key]["token"].as_i64();
        match (self.apply(held, request), request.f) {
            (Some(_), "acquire") => {
                held[key]["token"] = result.clone();
                result.as_i64() > last
            }
            (expected, _) => expected.as_ref() == Some(result),
        }
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        SPEC.checks()
    }
}

/// Creates a checker for mutual exclusion and increasing fencing tokens.
fn mutual_exclusion() -> Box<dyn Checker> {
    Box::new(MutualExclusionChecker {
        checker: model_checker(ModelName::FencedLock, None),
        pending: Pending::default(),
        holders: BTreeSet::new(),
        retired: BTreeSet::new(),
        denied: Vec::new(),
    })
}

/// Checks the history against the fenced lock model, treating each holder as its own process.
///
/// A worker gets a new process id after an indeterminate operation, so the process that releases a
/// lock may differ from the one that acquired it.
struct MutualExclusionChecker {
    checker: Box<dyn Checker>,
    /// The holder and the `Event::index` of each pending invocation.
    pending: Pending<(Process, u64)>,
    /// The holders that are known to hold a lock.
    holders: BTreeSet<Process>,
    /// The holders with an indeterminate operation. Their later operations, which exist only under
    /// a loss window, are ignored: that one may not have happened, or may have freed the lock.
    retired: BTreeSet<Process>,
    /// The releases that returned false although the holder was known to hold the lock.
    denied: Vec<Anomaly>,
}

impl Checker for MutualExclusionChecker {
    fn observe(&mut self, line: usize, event: &Event) -> Result<(), HistoryError> {
        let mut event = event.clone();
        let (holder, invocation) = match event.kind {
            EventKind::Invoke => {
                let holder = event.value.as_u64().map(Process);
                let holder = holder.ok_or_else(|| InvalidEvent::new(&event, Problem::Holder))?;
                self.pending.invoke(event.process, (holder, event.index));
                (holder, event.index)
            }
            _ => self.pending.complete(&event)?,
        };
        if self.retired.contains(&holder) {
            return Ok(());
        }
        if event.kind == EventKind::Info {
            self.retired.insert(holder);
        }
        event.process = holder;
        let is_release = event.f == "release";
        if event.kind == EventKind::Ok && !is_release {
            self.holders.insert(holder);
        }
        let may_have_released = is_release && matches!(event.kind, EventKind::Ok | EventKind::Info);
        if may_have_released && self.holders.remove(&holder) && is_refused(&event) {
            let violation = LockViolation::Denied {
                holder: holder.0,
                at: event.time,
            };
            self.denied
                .push(anomaly("denied_lock", &event, violation).with_events([invocation]));
        }
        // A release by a non-holder has no effect, so the model sees it as a failed operation.
        if is_refused(&event) {
            (event.kind, event.value) = (EventKind::Fail, Value::Null);
        }
        self.checker.observe(line, &event)
    }

    fn finish(self: Box<Self>, budget: &Budget) -> CheckResult {
        let mut result = self.checker.finish(budget);
        let finding = &mut result.finding;
        finding.property = Some("mutual exclusion".to_owned());
        if !self.denied.is_empty() {
            let is_invalid = finding.validity == Validity::Invalid;
            finding.details = Details::new(&Summary::DeniedReleases {
                denied: self.denied.len(),
                other: if is_invalid {
                    finding.anomalies.len()
                } else {
                    0
                },
            });
            finding.validity = Validity::Invalid;
            finding.anomalies.splice(..0, self.denied);
        }
        result
    }
}

/// Creates an anomaly of the lock that `event` accesses.
fn anomaly(kind: &str, event: &Event, violation: LockViolation) -> Anomaly {
    let facts = LockAnomaly {
        key: event.key.clone().unwrap_or_default(),
        violation,
    };
    Anomaly::new(kind, &facts).with_key(event.key.as_ref().map(|key| format!("k{key}")))
}

/// Returns true if `event` completes a release that found the lock not held by that holder.
fn is_refused(event: &Event) -> bool {
    event.f == "release" && event.kind == EventKind::Ok && event.value == json!(false)
}

/// The number of times that a worker retries a failed release before it moves on.
const RELEASE_RETRIES_MAX: u32 = 100;
/// The number of released locks with random lifetimes that a worker tests in the final phase.
const RETESTED_MAX: usize = 100;

/// Alternates between acquiring a lock, under a fresh holder id each time, and releasing it.
/// Retries a release that definitely failed.
struct LockGenerator {
    window: KeyWindow,
    worker: u32,
    acquisitions: u64,
    held: Option<(Key, Value)>,
    /// The number of failed attempts to release `held`.
    failed: u32,
    /// The locks that the worker still holds but has stopped trying to release.
    abandoned: Vec<(Key, Value)>,
    /// The holder id under which the worker last released each lock.
    released: BTreeMap<Key, Value>,
}

impl LockGenerator {
    /// Moves the held lock to `released`, where it replaces a random one if there are too many.
    fn remember_release(&mut self) {
        if self.window.is_pooled()
            && self.released.len() >= RETESTED_MAX
            && let Some(&key) = self.released.keys().choose(&mut self.window.rng)
        {
            self.released.remove(&key);
        }
        self.released.extend(self.held.take());
    }
}

impl Generator for LockGenerator {
    fn next_request(&mut self) -> Request {
        self.window.advance();
        if let Some((key, holder)) = &self.held {
            return Request::of("release", *key, holder.clone());
        }
        self.acquisitions += 1;
        let key = self.window.key();
        self.window.count_write(key);
        Request::of("acquire", key, unique(self.worker, self.acquisitions))
    }

    fn learn(&mut self, request: &Request, outcome: &Outcome<Value>) {
        match (request.f, outcome) {
            ("acquire", Outcome::Ok(_)) => {
                self.held = request.key.map(|key| (key, request.value.clone()));
                self.failed = 0;
            }
            ("release", Outcome::Fail(_)) if self.failed < RELEASE_RETRIES_MAX => self.failed += 1,
            ("release", Outcome::Fail(_)) => self.abandoned.extend(self.held.take()),
            ("release", Outcome::Ok(_)) => self.remember_release(),
            // It is unknown whether the worker still holds the lock.
            ("release", Outcome::Info(_)) => self.held = None,
            _ => {}
        }
    }

    /// Releases each released lock again, which must return false. For each lock that is still
    /// held, tries to acquire it as another holder, which must fail, and then releases it.
    fn final_requests(&mut self) -> Vec<Request> {
        let released = std::mem::take(&mut self.released).into_iter();
        let released = released.map(|(key, holder)| Request::of("release", key, holder));
        let mut requests: Vec<Request> = released.collect();
        let held = std::mem::take(&mut self.abandoned).into_iter();
        for (key, holder) in held.chain(self.held.take()) {
            self.acquisitions += 1;
            let other = unique(self.worker, self.acquisitions);
            requests.push(Request::of("acquire", key, other));
            requests.push(Request::of("release", key, holder));
        }
        requests
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::window::Windows;
    use ordeal_checker::history::Reason;

    #[test]
    fn failed_release_is_retried() {
        let workload = (SPEC.build)(Windows::for_workers(2));
        let no = || Reason::default();
        for (outcome, is_held, final_requests) in [
            (Outcome::Ok(Value::Null), false, 1),
            (Outcome::Info(no()), false, 0),
            (Outcome::Fail(no()), true, 2),
        ] {
            let mut requests = workload.generator(1, 0);
            let acquire = requests.next_request();
            requests.learn(&acquire, &Outcome::Ok(json!(17)));
            let release = requests.next_request();
            assert_eq!((release.f, release.key), ("release", acquire.key));
            requests.learn(&release, &outcome);
            assert_eq!(requests.next_request() == release, is_held, "{outcome:?}");
            let again = requests.final_requests();
            let releases_again = again.last() == Some(&release);
            assert_eq!(releases_again, !matches!(outcome, Outcome::Info(_)));
            assert_eq!(again.len(), final_requests);
        }
    }

    #[test]
    fn release_refused_to_the_holder_is_a_violation() {
        let text = "1 acquire k1 1001 → 17; 1 release k1 1001 → false";
        let finding = crate::samples::finding_of(mutual_exclusion(), text);
        assert_eq!(finding.validity, Validity::Invalid);
        assert_eq!(finding.anomalies[0].kind, "denied_lock");
        assert_eq!(finding.anomalies[0].events, [2]);
        insta::assert_snapshot!(crate::samples::rendered(&finding));
    }
}
