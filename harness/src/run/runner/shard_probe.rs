//! Tests whether a cluster with shards serves. A shard is a part of the keys with its own replicas.
//!
//! The harness cannot choose a key's shard, and learns it only from the responses. The probe
//! therefore tries one key after another, until every node has served a write and a read of every
//! shard.

use super::context::RunContext;
use super::probers::ProbeNumbers;
use crate::run::shards::Shards;
use crate::run::worker::{ClientSession, RunPhase};
use crate::target::ClientError;
use crate::time::clock::RunClock;
use ordeal_checker::history::Time;
use ordeal_workloads::workload::Workload;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// The number of keys to try per shard. Evenly spread keys then miss a shard once in 10^7 probes.
const KEYS_PER_SHARD: usize = 16;
/// The name of a shard that has failed, if the client names none in its responses.
const UNNAMED: &str = "(unnamed)";
/// The delay after a key has failed.
const RETRY_DELAY: Duration = Duration::from_millis(25);

/// One probe, which the sessions of all nodes share.
pub(super) struct ShardProbe {
    shards: Arc<Shards>,
    workload: Arc<dyn Workload>,
    numbers: ProbeNumbers,
    clock: RunClock,
    phase: RunPhase,
    /// The shards that get writes, but whose recovery no worker had shown when the probe began.
    unproven: Vec<String>,
    /// The result of each session that has ended.
    results: Mutex<Vec<Progress>>,
}

/// The state of the probe through one node.
#[derive(Default)]
struct Progress {
    served_at: Option<Time>,
    /// The shards that have yet to serve.
    pending: BTreeSet<String>,
    /// The keys whose last attempt failed, each with its shard if that is known.
    failing: BTreeMap<u32, Option<String>>,
}

impl Progress {
    fn note_success(&mut self, shard: Option<&String>, time: Time) {
        if self.served_at.is_none() {
            self.served_at = Some(time);
            // Until now the node served nothing, so its failures show nothing about any shard.
            self.failing.clear();
        }
        self.pending.retain(|name| Some(name) != shard);
    }

    /// Moves the first failing key to the front of `queue`. Otherwise an old failure could still
    /// count at the deadline, although the key would have been served long before.
    fn retry_next(&self, queue: &mut VecDeque<u32>) {
        let position = queue.iter().position(|key| self.failing.contains_key(key));
        if let Some(key) = position.and_then(|position| queue.remove(position)) {
            queue.push_front(key);
        }
    }

    /// Returns true if `shard` has yet to serve. A shard that is unknown may be any pending one.
    fn may_be_pending(&self, shard: Option<&String>) -> bool {
        shard.map_or(!self.pending.is_empty(), |shard| {
            self.pending.contains(shard)
        })
    }

    /// Returns the pending shards that may hold a failing key.
    fn unserved(&self) -> impl Iterator<Item = &String> {
        self.pending.iter().filter(|name| {
            let mut failing = self.failing.values();
            failing.any(|shard| shard.as_ref().is_none_or(|shard| shard == *name))
        })
    }
}

impl ShardProbe {
    /// Returns a probe of whether every shard serves after `last_heal`, or `None` if the target has
    /// no shards.
    pub(super) fn new(
        run: &RunContext<'_>,
        numbers: ProbeNumbers,
        phase: RunPhase,
        last_heal: Time,
    ) -> Option<Arc<Self>> {
        let shards = run.cluster.shards.clone();
        // The focus is the shard on which faults act. Only a target without shards has none.
        shards.focus()?;

        Some(Arc::new(ShardProbe {
            unproven: shards.unproven_since(last_heal),
            shards,
            workload: run.setting.workload.clone(),
            numbers,
            clock: run.setting.clock,
            phase,
            results: Mutex::default(),
        }))
    }

    /// Probes through `session`, and returns the time at which its node first served.
    ///
    /// # Errors
    /// If a client cannot be created.
    pub(super) async fn run(
        &self,
        session: &mut ClientSession,
        should_give_up: impl Fn() -> bool,
    ) -> Result<Option<Time>, ClientError> {
        let mut progress = Progress {
            pending: self.shards.names(),
            ..Progress::default()
        };
        let count = KEYS_PER_SHARD * progress.pending.len().max(1);
        // A variant is a number from which the workload derives a key. A variant that fails goes to
        // the back of the queue, and is retried.
        let mut variants = VecDeque::from_iter((0..).take(count));

        while !should_give_up()
            && let Some(variant) = variants.pop_front()
        {
            let [write, read] = self.workload.spread_probes(self.numbers.next(), variant);
            let shard = self.shards.home(&write);
            progress.failing.remove(&variant);
            // Once the node has served, only the keys of pending shards can show anything new.
            if progress.served_at.is_some() && !progress.may_be_pending(shard.as_ref()) {
                continue;
            }

            let mut outcome = session.invoke(&write, self.phase).await?;
            if outcome.ok().is_some() {
                outcome = session.invoke(&read, self.phase).await?;
            }

            // The responses may have revealed the key's shard.
            let shard = self.shards.home(&write);
            if outcome.ok().is_some() {
                progress.note_success(shard.as_ref(), self.clock.now());
                progress.retry_next(&mut variants);
            } else {
                progress.failing.insert(variant, shard);
                variants.push_back(variant);
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }

        let served_at = progress.served_at;
        self.results.lock().push(progress);
        Ok(served_at)
    }

    /// Returns the shards that failed through a node that served other shards. If a node served
    /// nothing at all, that is a failure of the node, and shows nothing about any shard.
    pub(super) fn unserved(&self) -> BTreeSet<String> {
        let results = self.results.lock();
        let working = results
            .iter()
            .filter(|progress| progress.served_at.is_some());
        let names = BTreeSet::from_iter(working.flat_map(Progress::unserved).cloned());
        if names.is_empty() || self.shards.are_named_in_responses() {
            names
        } else {
            BTreeSet::from([UNNAMED.to_owned()])
        }
    }

    /// Returns the shards in use whose recovery neither the workers nor any probe has shown.
    pub(super) fn unproven(&self) -> Vec<String> {
        let results = self.results.lock();
        let mut names = self.unproven.clone();
        names.retain(|name| {
            results
                .iter()
                .all(|progress| progress.pending.contains(name))
        });
        names
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failure_after_a_success_counts_and_is_retried_first() {
        let [a, b] = ["a", "b"].map(str::to_owned);
        let mut progress = Progress {
            pending: [a.clone(), b.clone()].into(),
            ..Progress::default()
        };
        progress.failing.insert(0, None);
        progress.note_success(Some(&a), Time(1));
        assert_eq!(progress.unserved().count(), 0);

        progress.failing.insert(2, None);
        progress.note_success(Some(&a), Time(2));
        assert_eq!(Vec::from_iter(progress.unserved()), [&b]);

        let mut queue = VecDeque::from([4, 0, 2]);
        progress.retry_next(&mut queue);
        assert_eq!(queue, [2, 4, 0]);
    }
}
