//! Locks with fencing tokens: one holder at a time, each with a larger token than those before it,
//! and nobody loses a lock that it has not released.
//!
//! ```text
//!   p1  ├ acquire k1 → 17 ┤   (the run ends here)
//!   final                  ├ acquire k1 ┤ must be refused    ├ release k1 ┤ it has it still
//!
//!   p2  ├ acquire k2 → 5 ┤ ├ release k2 ┤
//!   final                                 ├ release k2 → false ┤ it has it no more
//! ```

mod durability;

use crate::check::{Axis, CheckResult, Checker, HistoryCheck, HistoryError};
use crate::durability::were;
use crate::finding::anomaly;
use crate::form::RequestForm;
use crate::model_check::model_checker;
use crate::observable_write::{self, ObservableWrite};
use crate::operation::{InvalidEvent, Key};
use crate::pairing::Pending;
use crate::request::Request;
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::window::{FREE, KeyWindow, Windows};
use crate::worker::{PROBER, unique};
use crate::workload::{Generator, Workload};
use durability::lock_durability;
use ordeal_checker::budget::Budget;
use ordeal_checker::history::{Event, EventKind, Outcome, Process};
use ordeal_checker::judge::ModelName;
use ordeal_checker::verdict::{Anomaly, Validity};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "lock",
    summary: "locks are taken and released; one holder at a time, with a larger token each?",
    functions: "acquire, which returns a token, and release",
    requests: &[
        RequestForm {
            may_be_declined: true,
            ..RequestForm::write(
                "acquire",
                "17001",
                "a fencing token, a number that is larger each time; `fail` where somebody has \
                 that lock, which never expires. `value` names the holder",
            )
            .of_key()
            .wants(
                |_, result| result.is_i64(),
                "acquire answers a token, which is a number",
            )
        },
        RequestForm::write(
            "release",
            "17001",
            "`null`, or `false` where that holder does not have it",
        )
        .of_key()
        .takes_unless(|result| *result == false)
        .wants(
            |_, result| result.is_null() || result.is_boolean(),
            "release answers null, or false where it was not held",
        ),
    ],
    share: Share::Always(1),
    detects: DetectionAxes {
        second_write: None,
        ..DetectionAxes::INCONSISTENT
    },
    manual: Manual {
        clients: "acquire and release locks",
        promise: "one holder at a time",
        text: "`acquire` takes the lock of a key under the name in `value`, and returns a fencing \
               token; it fails where somebody has the lock. `release` gives it back, and answers \
               `false` where it was not held under that name. There is one holder at a time, each \
               with a larger token than those before. Nobody loses a lock before it is released: \
               it must not expire. Where a lock is still held at the end another client is \
               refused, and then the holder releases it; what was released is asked for again, and \
               must not be held under that name.",
        right: || {
            vec![
                (1, ask("acquire", 1001), Some(json!(17)), ""),
                (1, ask("release", 1001), Some(Value::Null), ""),
                (2, ask("acquire", 1002), Some(json!(19)), ""),
                (2, ask("release", 1002), Some(Value::Null), ""),
            ]
        },
        fault: "Two have it at once.",
        wrong: || {
            vec![
                (1, ask("acquire", 1001), Some(json!(17)), ""),
                (2, ask("acquire", 1002), Some(json!(18)), ""),
                (1, ask("release", 1001), Some(Value::Null), ""),
            ]
        },
    },
    checks: &[
        (Axis::Consistency, mutual_exclusion),
        (Axis::Durability, lock_durability),
    ],
    build: |windows| Box::new(LockLoad(windows)),
};

fn ask(f: &'static str, holder: i64) -> Request {
    Request::of(f, Key(1), holder)
}

struct LockLoad(Windows);

impl Workload for LockLoad {
    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator> {
        Box::new(LockRequests {
            window: self.0.begin(seed, "lock", worker),
            worker,
            taken: 0,
            held: None,
            failed: 0,
            abandoned: Vec::new(),
            released: BTreeMap::new(),
        })
    }

    /// Whoever holds one settles that.
    fn final_requests(&self, _: &BTreeSet<Key>) -> Vec<Request> {
        Vec::new()
    }

    fn probes(&self, count: u64) -> [Request; 2] {
        let key = Key(FREE + count);
        ["acquire", "release"].map(|f| Request::of(f, key, unique(PROBER, count)))
    }

    /// Whatever a token is, it is something.
    fn examples(&self) -> Vec<(Request, Value)> {
        let ask = |f, holder: i64| Request::of(f, Key(FREE * 2), holder);
        vec![
            (ask("acquire", 1), json!("*")),
            (ask("release", 2), json!(false)),
            (ask("release", 1), Value::Null),
            (ask("acquire", 2), json!("*")),
        ]
    }

    fn observable_writes(&self, count: u64) -> Vec<ObservableWrite> {
        let (key, holder) = (observable_write::key(count), observable_write::value(count));
        let [acquire, release] = ["acquire", "release"].map(|f| Request::of(f, key, holder));
        // Who can release it had it until then.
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

    /// Any token that is larger than the last one.
    fn allows(&self, held: &mut Value, request: &Request, answer: &Value) -> bool {
        let key = request.key.map_or(String::new(), |key| key.0.to_string());
        let last = held[&key]["token"].as_i64();
        match (self.apply(held, request), request.f) {
            (Some(_), "acquire") => {
                held[key]["token"] = answer.clone();
                answer.as_i64() > last
            }
            (right, _) => right.as_ref() == Some(answer),
        }
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        SPEC.checks()
    }
}

/// Is there one holder at a time?
fn mutual_exclusion() -> Box<dyn Checker> {
    Box::new(MutualExclusionJudge {
        judge: model_checker(ModelName::FencedLock, None),
        pending: Pending::default(),
        holders: BTreeSet::new(),
        denied: Vec::new(),
    })
}

/// A worker may release a lock as another process than it took it, where it did something else in
/// between and heard nothing of that. So each holder counts as a process of its own.
struct MutualExclusionJudge {
    judge: Box<dyn Checker>,
    /// The holder on whose behalf a process asks.
    pending: Pending<Process>,
    /// Who has a lock for certain.
    holders: BTreeSet<Process>,
    /// When one of them was told that it has none.
    denied: Vec<Anomaly>,
}

impl Checker for MutualExclusionJudge {
    fn observe(&mut self, line: usize, event: &Event) -> Result<(), HistoryError> {
        let mut event = event.clone();
        let holder = match event.kind {
            EventKind::Invoke => {
                let holder = event.value.as_u64().map(Process);
                let holder = holder.ok_or_else(|| InvalidEvent::new(&event, "has no holder"))?;
                self.pending.invoke(event.process, holder);
                holder
            }
            _ => self.pending.complete(&event)?,
        };
        event.process = holder;
        let is_release = event.f == "release";
        if event.kind == EventKind::Ok && !is_release {
            self.holders.insert(holder);
        }
        let is_over = is_release && matches!(event.kind, EventKind::Ok | EventKind::Info);
        if is_over && self.holders.remove(&holder) && is_refused(&event) {
            self.denied.push(denied(&event));
        }
        // Who releases what it does not hold changes nothing.
        if is_refused(&event) {
            (event.kind, event.value) = (EventKind::Fail, Value::Null);
        }
        self.judge.observe(line, &event)
    }

    fn finish(self: Box<Self>, budget: &Budget) -> CheckResult {
        let mut judgement = self.judge.finish(budget);
        let count = self.denied.len();
        if count > 0 {
            let mut finding = ordeal_checker::verdict::Finding::from(judgement.finding);
            let words = format!("{} told that they are not held", were(count, "held lock"));
            finding.summary = match finding.validity {
                Validity::Invalid => format!("{}; {words}", finding.summary),
                _ => words,
            };
            finding.validity = Validity::Invalid;
            finding.anomalies.extend(self.denied);
            judgement.finding = finding.into();
        }
        judgement
    }
}

/// The holder of a lock was told that it does not hold it.
fn denied(event: &Event) -> Anomaly {
    let (holder, time) = (event.process.0, event.time);
    let key = event.key.as_ref().map(|key| format!("k{key}"));
    let message = format!(
        "the holder {holder} of the lock {} was told at {time} that it does not hold it",
        key.as_deref().unwrap_or_default()
    );
    anomaly("denied_lock", key, message, &[event.index])
}

fn is_refused(event: &Event) -> bool {
    event.f == "release" && event.kind == EventKind::Ok && event.value == json!(false)
}

/// So often a release may fail before a worker thinks that it has nothing to release.
const RELEASES_MAX: u32 = 100;

/// Takes a lock, each time under another name, and releases it next: again, where that surely
/// failed.
struct LockRequests {
    window: KeyWindow,
    worker: u32,
    taken: u64,
    held: Option<(Key, Value)>,
    /// How often that could not be released.
    failed: u32,
    /// What it has still, and gave up to release.
    abandoned: Vec<(Key, Value)>,
    /// Under which name it released each lock last.
    released: BTreeMap<Key, Value>,
}

impl Generator for LockRequests {
    fn next_request(&mut self) -> Request {
        self.window.advance();
        if let Some((key, holder)) = &self.held {
            return Request::of("release", *key, holder.clone());
        }
        self.taken += 1;
        let key = self.window.key();
        Request::of("acquire", key, unique(self.worker, self.taken))
    }

    fn learn(&mut self, request: &Request, outcome: &Outcome<Value>) {
        match (request.f, outcome) {
            ("acquire", Outcome::Ok(_)) => {
                self.held = request.key.map(|key| (key, request.value.clone()));
                self.failed = 0;
            }
            ("release", Outcome::Fail(_)) if self.failed < RELEASES_MAX => self.failed += 1,
            ("release", Outcome::Fail(_)) => self.abandoned.extend(self.held.take()),
            ("release", Outcome::Ok(_)) => self.released.extend(self.held.take()),
            // Whether it still has it is not known.
            ("release", Outcome::Info(_)) => self.held = None,
            _ => {}
        }
    }

    /// Nobody else gets a lock that it still holds, and it can release it; what it has released it
    /// does not hold.
    fn final_requests(&mut self) -> Vec<Request> {
        let released = std::mem::take(&mut self.released).into_iter();
        let released = released.map(|(key, holder)| Request::of("release", key, holder));
        let mut requests: Vec<Request> = released.collect();
        let held = std::mem::take(&mut self.abandoned).into_iter();
        for (key, holder) in held.chain(self.held.take()) {
            self.taken += 1;
            let other = unique(self.worker, self.taken);
            requests.push(Request::of("acquire", key, other));
            requests.push(Request::of("release", key, holder));
        }
        requests
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_checker::history::Reason;

    #[test]
    fn who_could_not_release_a_lock_has_it_still() {
        let load = (SPEC.build)(Windows::for_workers(2));
        let no = || Reason::default();
        for (outcome, is_held) in [
            (Outcome::Ok(Value::Null), false),
            (Outcome::Info(no()), false),
            (Outcome::Fail(no()), true),
        ] {
            let mut requests = load.generator(1, 0);
            let acquire = requests.next_request();
            requests.learn(&acquire, &Outcome::Ok(json!(17)));
            let release = requests.next_request();
            assert_eq!((release.f, release.key), ("release", acquire.key));
            requests.learn(&release, &outcome);
            assert_eq!(requests.next_request() == release, is_held, "{outcome:?}");
            let again = requests.final_requests();
            let asks_again = again.last() == Some(&release);
            assert_eq!(asks_again, !matches!(outcome, Outcome::Info(_)));
            assert_eq!(
                again.len(),
                if is_held { 2 } else { usize::from(asks_again) }
            );
        }
    }
}
