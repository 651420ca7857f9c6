//! Whoever watches a register sees every change of it, once and in one order.

use crate::adapter::normalized;
use crate::check::{Axis, Checker, HistoryCheck};
use crate::durability::lists::list_durability;
use crate::finding::{Conclusion, anomaly};
use crate::form::RequestForm;
use crate::observable_write::{self, ObservableWrite};
use crate::operation::Key;
use crate::pairing::{Operation, OperationChecker, paired};
use crate::register::WRITE;
use crate::request::Request;
use crate::samples::SampleOperation;
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::window::{FREE, Windows};
use crate::worker::{PROBER, WORKERS_MAX, unique, unique_values};
use crate::workload::{Generator, Workload};
use ordeal_checker::history::{Event, Time};
use ordeal_checker::verdict::{Anomaly, Finding};
use rand::RngExt;
use serde_json::{Value, json};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "watch",
    summary: "registers are written and watched; does everybody see each change, in one order?",
    functions: "write of a key, and watch, which returns all that it has held",
    requests: &[
        WRITE,
        RequestForm::read(
            "watch",
            "null",
            "all that the register has held since it was first written, in order: `[17,18]`, or \
             `[]`; `fail` where the system does not know all of it any more. No register is \
             written more than 1,000 times",
        )
        .of_key()
        .wants(
            |_, result| result.is_array(),
            "watch answers a list of all that the key has held",
        ),
    ],
    share: Share::WhereServed(1),
    detects: DetectionAxes {
        old_answer: None,
        ..DetectionAxes::INCONSISTENT
    },
    manual: Manual {
        clients: "write, and follow the changes",
        promise: "nobody misses one",
        text: "`write` writes a number under a key, and `watch` answers all that the key has held \
               since it was first written, in order: `[]` where it never was. A watch may be late \
               until the end. Nobody sees a change twice or out of order, or misses one that was \
               acknowledged. A key is written 1,000 times at the most: a system may keep no more \
               changes than that.",
        right: || written_and_watched(json!([5, 6])),
        fault: "The register holds the last value, and who watched it has missed the first one.",
        wrong: || written_and_watched(json!([6])),
    },
    checks: &[
        (Axis::Consistency, change_order),
        (Axis::Durability, || normalized(list_durability(), as_list)),
    ],
    build: |windows| Box::new(WatchLoad(windows)),
};

/// 5 and 6 are written, and that is seen.
fn written_and_watched(seen: Value) -> Vec<SampleOperation<'static>> {
    let write = |value: i64| {
        (
            1,
            Request::of("write", Key(1), value),
            Some(Value::Null),
            "",
        )
    };
    vec![write(5), write(6), (2, watch(Key(1)), Some(seen), "final")]
}

struct WatchLoad(Windows);

/// So often a key is written at the most.
const WRITES_MAX: u32 = 1_000;

impl Workload for WatchLoad {
    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator> {
        let mut window = self.0.begin(seed, "watch", worker);
        // Others than those who were counted write, too.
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
                window.leave();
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
        let key = Key(FREE + 100 + count);
        [Request::of("write", key, unique(PROBER, count)), watch(key)]
    }

    fn examples(&self) -> Vec<(Request, Value)> {
        let key = Key(FREE + 41);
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

    fn apply(&self, held: &mut Value, request: &Request) -> Option<Value> {
        let key = request.key?.0.to_string();
        if request.f == "watch" {
            let seen = held.get(key).cloned();
            return Some(seen.unwrap_or_else(|| json!([])));
        }
        if held[&key].is_null() {
            held[&key] = json!([]);
        }
        held[key].as_array_mut()?.push(request.value.clone());
        Some(Value::Null)
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        SPEC.checks()
    }
}

fn watch(key: Key) -> Request {
    Request::of("watch", key, Value::Null)
}

/// All that a register has held is a list to which each write appends.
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

/// Do all see the changes in one order, which is that of the writes?
fn change_order() -> Box<dyn Checker> {
    paired(WatchJudge::default())
}

#[derive(Default)]
struct WatchJudge {
    /// By register.
    registers: BTreeMap<String, WatchedRegister>,
    watches: usize,
    anomalies: Vec<Anomaly>,
}

/// What was written to one, and the longest list of changes that anybody saw.
#[derive(Default)]
struct WatchedRegister {
    writes: BTreeMap<String, WatchedWrite>,
    longest: Vec<Value>,
    /// When each of them was seen first.
    seen: Vec<Time>,
    /// The invocation of the watch that saw it.
    longest_event: u64,
    /// Of the watches that end a run: how many changes each saw, when it was asked, and its event.
    final_watches: Vec<(usize, Time, u64)>,
}

struct WatchedWrite {
    event: u64,
    invoked: Time,
    acknowledged: Option<Time>,
    has_failed: bool,
}

impl OperationChecker for WatchJudge {
    fn record(&mut self, operation: &Operation) {
        let invocation = &operation.invocation;
        let key = invocation
            .key
            .as_ref()
            .map_or(String::new(), Value::to_string);
        let register = self.registers.entry(key.clone()).or_default();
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
        let differs = (0..common).find(|place| register.longest[*place] != changes[*place]);
        if let Some(place) = differs {
            let (one, other) = (&register.longest[place], &changes[place]);
            let (number, process) = (place + 1, invocation.process);
            let message = format!(
                "change {number} of k{key} was {one} to one client, and {other} to {process}"
            );
            let events = [register.longest_event, invocation.index];
            let two_orders = anomaly("two_orders", Some(format!("k{key}")), message, &events);
            self.anomalies.push(two_orders);
        } else if changes.len() > common {
            (register.longest, register.longest_event) = (changes.clone(), invocation.index);
            register.seen.resize(changes.len(), seen_at);
        }
    }

    fn finding(self) -> Finding {
        let mut anomalies = self.anomalies;
        for (key, register) in &self.registers {
            anomalies.extend(register.anomalies(key));
        }
        let (count, watches) = (anomalies.len(), self.watches);
        let conclusion = Conclusion {
            check: "watches",
            invalid: format!("{count} times changes came out of order, or were none"),
            doubt: (watches == 0).then(|| "nobody watched".to_owned()),
            valid: format!("{watches} watches saw the changes in one order"),
            statistics: &[("watches", watches)],
        };
        conclusion.with(anomalies)
    }
}

impl WatchedRegister {
    /// The changes that were seen and cannot have been, in that order.
    fn anomalies(&self, key: &str) -> Vec<Anomaly> {
        let anomaly = |kind: &str, message: String, write: Option<&WatchedWrite>| {
            let mut events = Vec::from_iter(write.map(|write| write.event));
            events.push(self.longest_event);
            anomaly(kind, Some(format!("k{key}")), message, &events)
        };
        let (mut all, mut seen_before) = (Vec::new(), BTreeSet::new());
        // The write that began last of those that were seen so far.
        let mut latest: Option<(&Value, &WatchedWrite)> = None;
        for (value, seen_at) in self.longest.iter().zip(&self.seen) {
            let Some(write) = self.writes.get(&value.to_string()) else {
                let message = format!("k{key} was seen to be {value}, which nobody had written");
                all.push(anomaly("invented_change", message, None));
                continue;
            };
            if write.invoked > *seen_at {
                let message = format!(
                    "k{key} was seen to be {value} at {seen_at}, and nobody wrote that before {}",
                    write.invoked
                );
                all.push(anomaly("invented_change", message, Some(write)));
            }
            if write.has_failed {
                let message = format!("k{key} was seen to be {value}, whose write had failed");
                all.push(anomaly("failed_change", message, Some(write)));
            }
            if !seen_before.insert(value.to_string()) {
                let message = format!("k{key} was seen to become {value} twice");
                all.push(anomaly("repeated_change", message, Some(write)));
            }
            if let Some((later, other)) = latest
                && write.acknowledged.is_some_and(|at| at < other.invoked)
            {
                let message = format!(
                    "k{key} was seen to become {later} before {value}, which was acknowledged \
                     before {later} was asked for"
                );
                all.push(anomaly("reordered_change", message, Some(write)));
            }
            if latest.is_none_or(|(_, other)| other.invoked < write.invoked) {
                latest = Some((value, write));
            }
        }
        for (changes, invoked, event) in &self.final_watches {
            let mut missed = self.longest.iter().skip(*changes);
            let was_there = |value: &&Value| {
                let write = self.writes.get(&value.to_string());
                let acknowledged = write.and_then(|write| write.acknowledged);
                acknowledged.is_some_and(|at| at < *invoked)
            };
            if let Some(value) = missed.find(was_there) {
                let message = format!(
                    "the watch that ended the run did not see k{key} become {value}, which was \
                     acknowledged before"
                );
                let mut missed = anomaly("missed_change", message, None);
                missed.events.push(*event);
                all.push(missed);
            }
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::DEFAULT_BUDGET;
    use crate::check::run;
    use crate::samples::history;
    use ordeal_checker::verdict::Validity;

    fn kinds(one: &[i64], other: &[i64]) -> Vec<String> {
        let write = |value: i64| Request::of("write", Key(1), value);
        let history = history(&[
            (1, write(5), Some(Value::Null), ""),
            (1, write(6), Some(Value::Null), ""),
            (2, watch(Key(1)), Some(json!(one)), ""),
            (3, watch(Key(1)), Some(json!(other)), "final"),
        ]);
        let judged = run(change_order(), &history, &DEFAULT_BUDGET).unwrap();
        let anomalies = judged.finding.anomalies.into_iter();
        anomalies.map(|anomaly| anomaly.kind.to_string()).collect()
    }

    #[test]
    fn no_key_is_written_more_often_than_a_system_may_remember() {
        for workers in [1, 10, 100, 999] {
            let load = WatchLoad(Windows {
                keys: 2,
                length: 1_000_000,
                ..Windows::for_workers(workers)
            });
            let mut writes: BTreeMap<Key, u32> = BTreeMap::new();
            for worker in 0..WORKERS_MAX.min(3 * workers) {
                let mut requests = load.generator(1, worker);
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
    fn nobody_sees_a_change_that_is_written_only_later() {
        let write = Request::of("write", Key(1), 5);
        let history = history(&[
            (2, watch(Key(1)), Some(json!([5])), ""),
            (1, write, Some(Value::Null), ""),
            (3, watch(Key(1)), Some(json!([5])), "final"),
        ]);
        let judged = run(change_order(), &history, &DEFAULT_BUDGET).unwrap();
        assert_eq!(judged.finding.anomalies[0].kind, "invented_change");
    }

    #[test]
    fn who_does_not_know_all_changes_leaves_it_undecided() {
        let write = Request::of("write", Key(1), 5);
        let history = history(&[
            (1, write, Some(Value::Null), ""),
            (2, watch(Key(1)), Some(json!([5])), ""),
            (3, watch(Key(1)), None, "final"),
        ]);
        let checks = WatchLoad(Windows::for_workers(1)).checks().into_iter();
        let judged = checks.map(|check| check.run(&history, &DEFAULT_BUDGET).unwrap());
        let worst = judged.map(|judged| judged.finding.validity).max();
        assert_eq!(worst, Some(Validity::Unknown));
    }

    #[test]
    fn who_is_late_sees_less_until_the_end_and_nobody_sees_another_order() {
        assert!(kinds(&[5], &[5, 6]).is_empty());
        assert_eq!(kinds(&[5, 6], &[5]), ["missed_change"]);
        assert_eq!(kinds(&[5, 6], &[6]), ["two_orders", "missed_change"]);
        assert_eq!(kinds(&[6, 5], &[6, 5]), ["reordered_change"]);
        assert_eq!(kinds(&[5, 6, 7], &[5, 6]), ["invented_change"]);
        assert_eq!(kinds(&[5, 5], &[5, 5]), ["repeated_change"]);
    }
}
