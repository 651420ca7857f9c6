//! The probe of a cluster with shards. It tries one key after another, until every node and every
//! shard has served a write and a read.

use super::{Runner, next_probe};
use crate::run::shards::Shards;
use crate::run::worker::{ClientSession, RunPhase};
use crate::target::ClientError;
use crate::time::clock::RunClock;
use ordeal_checker::history::Time;
use ordeal_workloads::workload::Workload;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

/// The number of keys per shard. With evenly spread keys, they miss one in 10^7 probes.
const KEYS_PER_SHARD: usize = 16;
const RETRY_DELAY: Duration = Duration::from_millis(25);

/// One probe, which the sessions of all nodes share.
pub(super) struct ShardProbe {
    shards: Arc<Shards>,
    workload: Arc<dyn Workload>,
    probes: Arc<AtomicU64>,
    clock: RunClock,
    phase: RunPhase,
    progress: Mutex<Progress>,
}

#[derive(Default)]
struct Progress {
    /// The shards that have yet to serve.
    pending: BTreeSet<String>,
    /// The keys whose last attempt failed, each with its shard if that is known.
    failing: BTreeMap<u32, Option<String>>,
}

impl ShardProbe {
    /// Returns a new probe, unless the target has no shards.
    pub(super) fn new(runner: &Runner<'_>, phase: RunPhase) -> Option<Arc<Self>> {
        let shards = runner.cluster.shards.clone();
        let pending = Some(shards.names()).filter(|names| !names.is_empty())?;
        Some(Arc::new(ShardProbe {
            shards,
            workload: runner.setting.workload.clone(),
            probes: runner.probes.clone(),
            clock: runner.setting.clock,
            phase,
            progress: Mutex::new(Progress {
                pending,
                ..Progress::default()
            }),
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
        let count = KEYS_PER_SHARD * self.shards.names().len();
        let mut variants = VecDeque::from_iter((0..).take(count));
        let mut served_at = None;

        while !should_give_up()
            && let Some(variant) = variants.pop_front()
        {
            let [write, read] = self
                .workload
                .spread_probes(next_probe(&self.probes), variant);
            if served_at.is_some() && !self.may_be_pending(self.shards.home(&write)) {
                continue;
            }

            let has_served = session.invoke(&write, self.phase).await?.ok().is_some()
                && session.invoke(&read, self.phase).await?.ok().is_some();
            self.note(variant, self.shards.home(&write), has_served);
            if has_served {
                served_at.get_or_insert(self.clock.now());
            } else {
                variants.push_back(variant);
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
        Ok(served_at)
    }

    fn may_be_pending(&self, shard: Option<String>) -> bool {
        let pending = &self.progress.lock().pending;
        shard.map_or(!pending.is_empty(), |shard| pending.contains(&shard))
    }

    fn note(&self, variant: u32, shard: Option<String>, has_served: bool) {
        let mut progress = self.progress.lock();
        if has_served {
            progress.failing.remove(&variant);
            progress
                .pending
                .retain(|pending| Some(pending) != shard.as_ref());
        } else {
            progress.failing.insert(variant, shard);
        }
    }

    /// Returns the shards that did not serve, although a key that may be theirs was tried.
    pub(super) fn unserved(&self) -> BTreeSet<String> {
        let progress = self.progress.lock();
        let has_failed = |name: &&String| {
            let mut homes = progress.failing.values();
            homes.any(|home| home.as_ref().is_none_or(|home| home == *name))
        };
        progress
            .pending
            .iter()
            .filter(has_failed)
            .cloned()
            .collect()
    }
}
