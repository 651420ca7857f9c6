//! The `watch` workload: all watchers of a register must see each change exactly once, in the same
//! order.

use crate::adapter::normalized;
use crate::check::{Axis, Checker, HistoryCheck};
use crate::durability::lists::list_durability;
use crate::facts::{Inconclusive, Summary, WatchAnomaly, WatchViolation};
use crate::finding::Conclusion;
use crate::form::RequestForm;
use crate::observable_write::{self, ObservableWrite};
use crate::operation::Key;
use crate::pairing::{Operation, OperationChecker, paired};
use crate::register::WRITE;
use crate::request::Request;
use crate::samples::{SampleOperation, acknowledged, final_read};
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::window::{RESERVED_KEYS, Windows};
use crate::worker::{PROBE_WORKER, WORKERS_MAX, unique, unique_values};
use crate::workload::{Generator, Workload};
use ordeal_checker::finding::{Anomaly, Finding};
use ordeal_checker::history::{Event, Time};
use rand::RngExt;
use serde_json::{Value, json};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "watch",
    summary: "watched registers, checked for missed, repeated and reordered changes",
    functions: "write and watch, with a key",
    requests: &[
        WRITE,
        RequestForm::read(
            "watch",
            "null",
            "Every value that the register has held, oldest first, such as `[17,18]` or `[]`. \
             Respond with `fail` if the system has discarded part of that history. No key is \
             written more than 1,000 times",
        )
        .keyed()
        .requires(
            |_, result| result.is_array(),
            "watch must return a list of every value that the key has held",
        ),
    ],
    share: Share::Optional(1),
    detects: DetectionAxes {
        stale_response: None,
        ..DetectionAxes::INCONSISTENT
    },
    manual: Manual {
        clients: "write registers and watch their changes",
        guarantee: "ordered change delivery",
        text: "`write` sets an integer under a key. `watch` returns every value that the key has \
             held, oldest first, or `[]` if it was never written. A watch may lag during the \
             main phase, but it must not repeat, reorder or skip a change, and a final watch \
             must include every acknowledged write. A key is written at most 1,000 times, so a \
             system need not retain more changes than that.",
        valid: || sample(json!([5, 6])),
        violation: "the watcher sees the last value but misses the first.",
        invalid: || sample(json!([6])),
    },
    checks: &[
        (Axis::Consistency, change_order),
        (Axis::Durability, || normalized(list_durability(), as_list)),
    ],
    build: |windows| Box::new(WatchWorkload(windows)),
};

/// Returns a history that writes 5 and 6, and then watches `seen`.
fn sample(seen: Value) -> Vec<SampleOperation<'static>> {
    let write = |value: i64| acknowledged(Request::of("write", Key(1), value));
    vec![write(5), write(6), final_read(watch(Key(1)), seen)]
}

struct WatchWorkload(Windows);

/// The maximum number of writes to one key, by all workers together.
const WRITES_MAX: u32 = 1_000;

impl Workload for WatchWorkload {
    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator> {
        let mut window = self.0.begin(seed, "watch", worker);
        // Allow for workers beyond the configured concurrency. Any further ones only watch.
        let writers = (2 * self.0.workers).clamp(1, WORKERS_MAX);
        if worker >= writers {
            return Box::new(move || watch(window.advance().any_key()));
        }
        let (mut values, mut writes_by_key) = (unique_values(worker), BTreeMap::<Key, u32>::new());
        Box::new(move || {
            let key = window.advance().key();
            if window.rng.random_ratio(1, 3) {
                return watch(key);
            }
            writes_by_key.retain(|key, _| key.0 >= window.first);
            let writes = writes_by_key.entry(key).or_default();
            *writes += 1;
            if *writes == WRITES_MAX / writers {
                window.skip_to_next();
            }
            Request::of("write", key, values())
        })
    }

    fn read_generator(&self, seed: u64, worker: u32) -> Option<Box<dyn Generator>> {
        let mut window = self.0.begin(seed, "watch only", worker);
        Some(Box::new(move || watch(window.advance().any_key())))
    }

    fn final_requests(&self, used: &BTreeSet<Key>) -> Vec<Request> {
        used.iter().map(|key| watch(*key)).collect()
    }

    fn probes(&self, count: u64) -> [Request; 2] {
        let key = Key(RESERVED_KEYS + 100 + count);
        [
            Request::of("write", key, unique(PROBE_WORKER, count)),
            watch(key),
        ]
    }

    fn examples(&self) -> Vec<(Request, Value)> {
        let key = Key(RESERVED_KEYS + 41);
        vec![
            (watch(key), json!([])),
            (Request::of("write", key, 6), Value::Null),
            (Request::of("write", key, 7), Value::Null),
            (watch(key), json!([6, 7])),
        ]
    }

    fn observable_writes(&self, count: u64) -> Vec<ObservableWrite> {
        let (key, value) = (observable_write::key(count), observable_write::value(count));
        let is_seen = move |_: &[Value], changes: &Value| observable_write::has(changes, value);
        let write = Request::of("write", key, value);
        vec![ObservableWrite::new([], write, watch(key), is_seen)]
    }

    fn apply(&self, state: &mut Value, request: &Request) -> Option<Value> {
        let key = request.key?.0.to_string();
        if request.f == "watch" {
            let seen = state.get(key).cloned();
            return Some(seen.unwrap_or_else(|| json!([])));
        }
        if state[&key].is_null() {
            state[&key] = json!([]);
        }
        state[key].as_array_mut()?.push(request.value.clone());
        Some(Value::Null)
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        SPEC.checks()
    }
}

fn watch(key: Key) -> Request {
    Request::of("watch", key, Value::Null)
}

/// Rewrites `write` as a list append and `watch` as a list read, so that the list durability check
/// applies.
fn as_list(event: &Event) -> Cow<'_, Event> {
    let (step, value) = match event.f.as_str() {
        "write" => ("append", &event.value),
        _ => ("r", &event.value),
    };
    Cow::Owned(Event {
        f: "txn".into(),
        key: None,
        value: json!([[step, event.key, value]]),
        ..event.clone()
    })
}

/// Creates a checker that verifies that all watchers see one order of changes, and that this order
/// is consistent with the writes.
fn change_order() -> Box<dyn Checker> {
    paired(WatchChecker::default())
}

#[derive(Default)]
struct WatchChecker {
    /// The state of each register, by the JSON text of its key.
    registers: BTreeMap<String, WatchedRegister>,
    operations: u64,
    watches: usize,
    anomalies: Vec<Anomaly>,
}

/// The writes to one register, and the longest sequence of its changes that any watch returned.
#[derive(Default)]
struct WatchedRegister {
    key: Value,
    writes: BTreeMap<String, WatchedWrite>,
    longest: Vec<Value>,
    /// The time at which each element of `longest` was first observed.
    seen: Vec<Time>,
    /// The invocation index of the watch that returned `longest`.
    longest_event: u64,
    /// The number of changes, invocation time and invocation index of each final watch.
    final_watches: Vec<(usize, Time, u64)>,
}

struct WatchedWrite {
    event: u64,
    invoked: Time,
    acknowledged: Option<Time>,
    has_failed: bool,
}

impl OperationChecker for WatchChecker {
    fn record(&mut self, operation: &Operation) {
        let invocation = &operation.invocation;
        self.operations += 1;
        let key = invocation.key.clone().unwrap_or_default();
        let register = self.registers.entry(key.to_string()).or_default();
        register.key = key;
        let completion = operation.success();
        if invocation.f == "write" {
            let write = WatchedWrite {
                event: invocation.index,
                invoked: invocation.time,
                acknowledged: completion.map(|completion| completion.time),
                has_failed: operation.has_failed(),
            };
            register.writes.insert(invocation.value.to_string(), write);
            return;
        }
        let Some(changes) = completion.and_then(|completion| completion.value.as_array()) else {
            return;
        };
        self.watches += 1;
        if operation.is_final() {
            register
                .final_watches
                .push((changes.len(), invocation.time, invocation.index));
        }
        let seen_at = completion.map_or(Time(u64::MAX), |completion| completion.time);
        let common = register.longest.len().min(changes.len());
        let differs = (0..common).find(|index| register.longest[*index] != changes[*index]);
        if let Some(index) = differs {
            let violation = WatchViolation::Diverged {
                position: index + 1,
                process: invocation.process,
                other: register.longest[index].clone(),
            };
            let anomaly = register.anomaly(&changes[index], violation);
            self.anomalies
                .push(anomaly.with_events([invocation.index, register.longest_event]));
        } else if changes.len() > common {
            (register.longest, register.longest_event) = (changes.clone(), invocation.index);
            register.seen.resize(changes.len(), seen_at);
        }
    }

    fn finding(self) -> Finding {
        let mut anomalies = self.anomalies;
        for register in self.registers.values() {
            anomalies.extend(register.invalid_changes());
            anomalies.extend(register.missed_changes());
        }
        let watches = self.watches;
        let conclusion = Conclusion {
            check: "watches",
            summary: Summary::Watches {
                watches,
                anomalies: anomalies.len(),
            },
            inconclusive: (watches == 0).then_some(Inconclusive::NoWatches),
            anomalies,
            statistics: &[("watches", watches)],
        };
        let mut finding = conclusion.into_finding();
        finding.property = Some("ordered change delivery".to_owned());
        finding.counts.operations = Some(self.operations);
        finding
    }
}

impl WatchedRegister {
    fn anomaly(&self, value: &Value, violation: WatchViolation) -> Anomaly {
        let kind = match violation {
            WatchViolation::Diverged { .. } => "two_orders",
            WatchViolation::NeverWritten | WatchViolation::SeenBeforeWritten { .. } => {
                "invented_change"
            }
            WatchViolation::WriteFailed => "failed_change",
            WatchViolation::Repeated => "repeated_change",
            WatchViolation::Reordered { .. } => "reordered_change",
            WatchViolation::Missed => "missed_change",
        };
        let facts = WatchAnomaly {
            key: self.key.clone(),
            value: value.clone(),
            violation,
        };
        Anomaly::new(kind, &facts).with_key(format!("k{}", self.key))
    }

    /// Returns an anomaly for each change in `longest` that contradicts the writes.
    fn invalid_changes(&self) -> Vec<Anomaly> {
        let (mut anomalies, mut seen_before) = (Vec::new(), BTreeSet::new());
        // Among the changes so far, the one whose write began last.
        let mut latest: Option<(&Value, &WatchedWrite)> = None;
        for (value, &seen) in self.longest.iter().zip(&self.seen) {
            let write = self.writes.get(&value.to_string());
            let mut report = |violation| {
                let events = [Some(self.longest_event), write.map(|write| write.event)];
                anomalies.push(
                    self.anomaly(value, violation)
                        .with_events(events.into_iter().flatten()),
                );
            };
            let Some(write) = write else {
                report(WatchViolation::NeverWritten);
                continue;
            };
            if write.invoked > seen {
                report(WatchViolation::SeenBeforeWritten {
                    seen,
                    written: write.invoked,
                });
            }
            if write.has_failed {
                report(WatchViolation::WriteFailed);
            }
            if !seen_before.insert(value.to_string()) {
                report(WatchViolation::Repeated);
            }
            if let Some((later, other)) = latest
                && write.acknowledged.is_some_and(|at| at < other.invoked)
            {
                let later = later.clone();
                report(WatchViolation::Reordered { later });
            }
            if latest.is_none_or(|(_, other)| other.invoked < write.invoked) {
                latest = Some((value, write));
            }
        }
        anomalies
    }

    /// Returns an anomaly for each final watch that ends before a change in `longest` that was
    /// acknowledged before the watch began.
    fn missed_changes(&self) -> impl Iterator<Item = Anomaly> {
        self.final_watches
            .iter()
            .filter_map(|&(length, invoked, event)| {
                let was_acknowledged = |value: &&Value| {
                    let write = self.writes.get(&value.to_string());
                    let acknowledged = write.and_then(|write| write.acknowledged);
                    acknowledged.is_some_and(|at| at < invoked)
                };
                let value = self.longest.iter().skip(length).find(was_acknowledged)?;
                let anomaly = self.anomaly(value, WatchViolation::Missed);
                Some(anomaly.with_events([event, self.longest_event]))
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::DEFAULT_BUDGET;
    use crate::samples::{finding_of, rendered, script};
    use ordeal_checker::finding::Validity;

    #[test]
    fn writes_per_key_are_bounded() {
        for workers in [1, 10, 100, 999] {
            let workload = WatchWorkload(Windows {
                keys: 2,
                length: 1_000_000,
                ..Windows::for_workers(workers)
            });
            let mut writes: BTreeMap<Key, u32> = BTreeMap::new();
            for worker in 0..WORKERS_MAX.min(3 * workers) {
                let mut requests = workload.generator(1, worker);
                for _ in 0..5_000 / workers {
                    let request = requests.next_request();
                    if request.f == "write" {
                        *writes.entry(request.key.unwrap()).or_default() += 1;
                    }
                }
            }
            let most = *writes.values().max().unwrap();
            assert!((300..=WRITES_MAX).contains(&most), "{workers}: {most}");
        }
    }

    #[test]
    fn change_seen_before_its_write_is_invented() {
        let text = "2 watch k1 → [5]; 1 write k1 5; 3 watch k1 final → [5]";
        let finding = finding_of(change_order(), text);
        assert_eq!(finding.anomalies[0].kind, "invented_change");
        insta::assert_snapshot!(rendered(&finding));
    }

    #[test]
    fn missing_final_watch_makes_the_result_unknown() {
        let history = script("1 write k1 5; 2 watch k1 → [5]; 3 watch k1 final ?");
        let checks = WatchWorkload(Windows::for_workers(1)).checks().into_iter();
        let result = checks.map(|check| check.run(&history, &DEFAULT_BUDGET).unwrap());
        let worst = result.map(|result| result.finding.validity).max();
        assert_eq!(worst, Some(Validity::Unknown));
    }

    #[test]
    fn watches_may_lag_but_not_diverge() {
        let cases: [(&[i64], &[i64], &[&str]); 6] = [
            (&[5], &[5, 6], &[]),
            (&[5, 6], &[5], &["missed_change"]),
            (&[5, 6], &[6], &["two_orders", "missed_change"]),
            (&[6, 5], &[6, 5], &["reordered_change"]),
            (&[5, 6, 7], &[5, 6], &["invented_change"]),
            (&[5, 5], &[5, 5], &["repeated_change"]),
        ];
        let messages = cases.map(|(one, other, expected)| {
            let watches = format!("2 watch k1 → {one:?}; 3 watch k1 final → {other:?}");
            let text = format!("1 write k1 5; 1 write k1 6; {watches}");
            let finding = finding_of(change_order(), &text);
            let kinds = finding.anomalies.iter().map(|anomaly| &anomaly.kind);
            assert_eq!(Vec::from_iter(kinds), expected);
            format!("{one:?}, {other:?} => {}", rendered(&finding))
        });
        insta::assert_snapshot!(messages.join("\n\n"));
    }
}
