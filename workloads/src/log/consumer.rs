//! Generates the requests of one worker of the `log` workload, and keeps its position in each log.
//!
//! Only one worker commits the offsets of a key. It commits increasing offsets, and stops after an
//! indeterminate commit, which could still overtake a later one. A system that stores the last
//! commit, like Kafka, therefore behaves like one that stores the highest.

use super::committed;
use crate::operation::Key;
use crate::request::Request;
use crate::window::{KeyWindow, Windows};
use crate::worker::unique;
use crate::workload::Generator;
use ordeal_checker::history::Outcome;
use rand::RngExt;
use serde_json::Value;
use std::collections::BTreeMap;

/// The entry in [`Consumer::commits`] after an indeterminate commit.
const STOPPED: u64 = u64::MAX;

/// The request stream of one worker.
pub(super) struct Consumer {
    window: KeyWindow,
    /// The number of the worker, or `None` if it only reads.
    writer: Option<u32>,
    workers: u32,
    /// The number of keys in a window.
    keys: u64,
    sends: u64,
    /// The offset of the last message that the worker has processed in each log.
    positions: BTreeMap<Key, u64>,
    /// For each log that this worker has polled and is to commit, the lowest offset that it may.
    commits: BTreeMap<Key, u64>,
    /// The log whose position has advanced since the worker's last commit.
    uncommitted: Option<Key>,
}

impl Consumer {
    pub(super) fn read_only(windows: Windows, seed: u64, worker: u32) -> Self {
        Consumer {
            window: windows.begin(seed, "log", worker),
            writer: None,
            workers: windows.workers.max(1),
            keys: windows.keys,
            sends: 0,
            positions: BTreeMap::new(),
            commits: BTreeMap::new(),
            uncommitted: None,
        }
    }

    pub(super) fn producing(windows: Windows, seed: u64, worker: u32) -> Self {
        Consumer {
            writer: Some(worker),
            ..Consumer::read_only(windows, seed, worker)
        }
    }

    fn is_committer(&self, key: Key) -> bool {
        self.writer.map(u64::from) == Some(key.0 % u64::from(self.workers))
    }

    /// Returns a key of the current window whose offsets this worker may still commit, if any.
    fn own_key(&self) -> Option<Key> {
        let keys = self.window.first..self.window.first + self.keys;
        let is_open = |key: &Key| self.commits.get(key) != Some(&STOPPED);
        keys.map(Key)
            .find(|key| self.is_committer(*key) && is_open(key))
    }

    fn poll(&self, key: Key) -> Request {
        let start = self
            .positions
            .get(&key)
            .map_or(0, |last| last.saturating_add(1));
        Request::of("poll", key, start.min(i64::MAX.unsigned_abs()))
    }

    /// Returns a commit of the position that the last poll reached, if one is due.
    fn commit(&mut self) -> Option<Request> {
        let key = self.uncommitted.take()?;
        let (offset, lowest) = (
            *self.positions.get(&key)?,
            self.commits.entry(key).or_default(),
        );
        if offset < *lowest {
            return None;
        }
        *lowest = offset.saturating_add(1);
        Some(Request::of("commit", key, offset))
    }
}

impl Generator for Consumer {
    /// Generates five sends, four polls and one read of the committed offset in ten requests, on
    /// average. In addition, a worker polls and commits the key that it is responsible for.
    fn next_request(&mut self) -> Request {
        self.window.advance();
        if let Some(commit) = self.commit() {
            return commit;
        }
        if let Some(key) = self.own_key()
            && self.window.rng.random_ratio(1, 2)
        {
            return self.poll(key);
        }
        let roll = self.window.rng.random_range(0..10);
        if let Some(worker) = self.writer.filter(|_| roll < 5) {
            self.sends += 1;
            return Request::of("send", self.window.key(), unique(worker, self.sends));
        }
        let key = self.window.any_key();
        if roll == 9 {
            return committed(key);
        }
        self.poll(key)
    }

    fn learn(&mut self, request: &Request, outcome: &Outcome<Value>) {
        let Some(key) = request.key else {
            return;
        };
        match (request.f, outcome) {
            ("poll", Outcome::Ok(Value::Array(records))) => {
                if let Some(last) = records.last().and_then(|pair| pair[0].as_u64()) {
                    self.positions.insert(key, last);
                    self.uncommitted = self.is_committer(key).then_some(key);
                }
            }
            // Resume like a consumer that has restarted.
            ("committed", Outcome::Ok(offset)) => {
                self.positions.remove(&key);
                self.positions
                    .extend(offset.as_u64().map(|offset| (key, offset)));
            }
            ("commit", Outcome::Info(_)) => _ = self.commits.insert(key, STOPPED),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::LogWorkload;
    use crate::workload::Workload;
    use ordeal_checker::history::Reason;
    use std::collections::BTreeSet;

    #[test]
    fn commits_increase_and_stop_after_an_indeterminate_one() {
        let (workload, mut state) = (LogWorkload(Windows::for_workers(3)), Value::Null);
        let mut workers = [0, 1, 2, 3].map(|worker| workload.generator(1, worker));
        let (mut last, mut stopped, mut commits) = (BTreeMap::new(), BTreeSet::new(), 0);
        for worker in (0..workers.len()).cycle().take(4_000) {
            let request = workers[worker].next_request();
            let mut outcome = Outcome::Ok(workload.apply(&mut state, &request).unwrap());
            if request.f == "commit" {
                let (key, offset) = (request.key.unwrap(), request.value.as_u64());
                let (committer, previous) =
                    last.insert(key, (worker, offset)).unwrap_or((worker, None));
                assert!(committer == worker && previous < offset && !stopped.contains(&key));
                commits += 1;
                if commits % 4 == 0 {
                    stopped.insert(key);
                    outcome = Outcome::Info(Reason::default());
                }
            }
            workers[worker].learn(&request, &outcome);
        }
        assert!(
            commits > last.len() && stopped.len() > 10,
            "{commits} {stopped:?}"
        );
    }

    #[test]
    fn polls_continue_and_resume_from_the_committed_offset() {
        let windows = Windows {
            keys: 1,
            length: 1_000,
            ..Windows::for_workers(2)
        };
        let mut consumer = Consumer::read_only(windows, 1, 0);
        let mut start_after = |request: Request, result: Value| {
            consumer.learn(&request, &Outcome::Ok(result));
            let mut requests = std::iter::repeat_with(|| consumer.next_request());
            requests.find(|request| request.f == "poll").unwrap().value
        };
        let records = serde_json::json!([[2, 5], [7, 6]]);
        assert_eq!(start_after(Request::of("poll", Key(0), 0), records), 8);
        assert_eq!(start_after(committed(Key(0)), 2.into()), 3);
        assert_eq!(start_after(committed(Key(0)), Value::Null), 0);
    }
}
