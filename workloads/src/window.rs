//! Chooses the keys that workers access, and defines the reserved keys and the size of large
//! values.
//!
//! Workers use a few keys at a time, so that the history of each key is short enough to search but
//! long enough to have contention. Either each worker periodically moves to its next window of
//! keys, or all of them share a [`pool`] in which each key has a random lifetime.

mod pool;
mod settings;

pub use settings::{KeyLifetimes, RequestSettings};

use crate::operation::Key;
use crate::seed;
use pool::KeyPool;
use rand::RngExt;
use rand::rngs::ChaCha8Rng;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// The key usage that all workers of a workload share.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Windows {
    /// The configured number of workers.
    pub(crate) workers: u32,
    /// The first key of the first window.
    pub(crate) first: u64,
    /// The number of keys in a window.
    pub(crate) keys: u64,
    /// The number of requests after which a worker moves to the next window.
    pub(crate) length: u64,
    /// The bias toward the first keys of a window, where 0 is uniform. If `None`, the bias cycles
    /// through 0, 1 and 2 in successive windows.
    pub(crate) skew: Option<u32>,
    /// The maximum padding of a large value in bytes, or 0 to disable large values.
    pub(crate) longest: u32,
    pub(crate) settings: RequestSettings,
}

/// The default maximum padding of a large value, in bytes.
pub(crate) const PADDING_DEFAULT: u32 = 100_000;

/// The register that the harness uses to probe whether a node is serving. No worker reaches this
/// key.
pub const PROBE_KEY: Key = Key(1_000_000_000_000);

/// The first of the keys that are reserved for probes and examples. No worker uses them.
pub(crate) const RESERVED_KEYS: u64 = 2_000_000_000_000;

/// Returns the key of a probe's `variant`. It is beyond all other reserved keys.
pub(crate) fn spread_probe_key(variant: u32) -> Key {
    Key(3 * RESERVED_KEYS + u64::from(variant))
}

/// The number of levels of key bias ([`Windows::skew`]) that successive windows cycle through by
/// default.
const SKEWS: u64 = 3;

impl Windows {
    /// Returns the default usage: one key for every two workers, and at least five keys.
    pub(crate) fn for_workers(workers: u32) -> Self {
        Windows {
            workers,
            first: 0,
            keys: u64::from(workers / 2).max(5),
            length: 40,
            skew: None,
            longest: PADDING_DEFAULT,
            settings: RequestSettings::default(),
        }
    }

    /// Returns the same usage with the first window starting at the key `first`.
    pub(crate) fn from(self, first: u64) -> Self {
        Windows { first, ..self }
    }

    /// Returns the keys of a workload that follows [`RequestSettings::key_lifetimes`]. With a Zipf
    /// distribution, each key gets at most `writes_max` writes.
    pub(crate) fn with_lifetimes(self, writes_max: u32) -> Keys {
        Keys {
            windows: self,
            writes_max,
            pools: Mutex::default(),
        }
    }

    /// Returns the initial position of `worker` in its own sequence of windows, with a random
    /// number generator derived from `seed` and `name`.
    pub(crate) fn begin(self, seed: u64, name: &str, worker: u32) -> KeyWindow {
        KeyWindow {
            windows: self,
            done: 0,
            first: self.first,
            rng: seed::derive(seed, name, u64::from(worker)),
            pool: None,
        }
    }
}

/// The keys of one workload.
pub(crate) struct Keys {
    pub(crate) windows: Windows,
    writes_max: u32,
    /// The pool of each seed that has generators.
    pools: Mutex<BTreeMap<u64, Weak<Mutex<KeyPool>>>>,
}

impl Keys {
    /// Like [`Windows::begin`], but joins the pool of `seed` if key lifetimes are random.
    pub(crate) fn begin(&self, seed: u64, name: &str, worker: u32) -> KeyWindow {
        let is_pooled = self.windows.settings.key_lifetimes == KeyLifetimes::Zipf;
        KeyWindow {
            pool: is_pooled.then(|| self.pool(seed)),
            ..self.windows.begin(seed, name, worker)
        }
    }

    /// Replaces all keys that workers currently share.
    pub(crate) fn renew(&self) {
        for pool in locked(&self.pools).values().filter_map(Weak::upgrade) {
            locked(&pool).renew();
        }
    }

    fn pool(&self, seed: u64) -> Arc<Mutex<KeyPool>> {
        let mut pools = locked(&self.pools);
        pools.retain(|_, pool| pool.strong_count() > 0);
        pools.get(&seed).and_then(Weak::upgrade).unwrap_or_else(|| {
            let Windows { first, keys, .. } = self.windows;
            let rng = seed::derive(seed, "key lifetimes", first);
            let pool = Arc::new(Mutex::new(KeyPool::new(first, keys, self.writes_max, rng)));
            pools.insert(seed, Arc::downgrade(&pool));
            pool
        })
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The position of one worker in the sequence of windows.
pub(crate) struct KeyWindow {
    windows: Windows,
    done: u64,
    /// The first key of the current window.
    pub(crate) first: u64,
    pub(crate) rng: ChaCha8Rng,
    /// The keys that replace those of the window, if workers share them.
    pool: Option<Arc<Mutex<KeyPool>>>,
}

impl KeyWindow {
    /// Counts one request, and moves to the window that the request belongs to.
    pub(crate) fn advance(&mut self) -> &mut Self {
        self.first = self.windows.first + self.done / self.windows.length * self.windows.keys;
        self.done += 1;
        self
    }

    /// Skips the rest of the current window, so that the next request uses a new one.
    pub(crate) fn skip_to_next(&mut self) {
        self.done = self.done.next_multiple_of(self.windows.length);
    }

    /// Returns a random key of the current window, biased toward its first keys to create
    /// contention: it is the minimum of `skew + 1` uniform samples.
    pub(crate) fn key(&mut self) -> Key {
        let Windows { keys, skew, .. } = self.windows;
        let window = (self.first - self.windows.first) / keys;
        let skew = skew.map_or(window % SKEWS, u64::from);
        let offset = (0..=skew).map(|_| self.rng.random_range(0..keys)).min();
        let offset = offset.unwrap_or(0);
        match &self.pool {
            Some(pool) => locked(pool).key(offset),
            None => Key(self.first + offset),
        }
    }

    /// Counts a write to `key` toward the end of its lifetime.
    pub(crate) fn count_write(&self, key: Key) {
        if let Some(pool) = &self.pool {
            locked(pool).count_write(key);
        }
    }

    /// Counts an indeterminate write to `key`, whose lifetime ends after `max` of them.
    pub(crate) fn count_indeterminate(&self, key: Key, max: u32) {
        if let Some(pool) = &self.pool {
            locked(pool).count_indeterminate(key, max);
        }
    }

    /// Returns a key of the shared pool and counts a write to it, in one atomic step. Returns
    /// `None` if there is no pool.
    pub(crate) fn take_key(&self) -> Option<Key> {
        let mut pool = locked(self.pool.as_ref()?);
        let key = pool.key(0);
        pool.count_write(key);
        Some(key)
    }

    /// Returns true if the keys are shared with other workers and have random lifetimes.
    pub(crate) fn is_pooled(&self) -> bool {
        self.pool.is_some()
    }

    /// Returns a key from an earlier window with probability 1/4, and otherwise one from the
    /// current window.
    pub(crate) fn any_key(&mut self) -> Key {
        let pool = self.pool.as_ref();
        let earlier = self.windows.first..pool.map_or(self.first, |pool| locked(pool).unused());
        if self.rng.random_ratio(1, 4) && !earlier.is_empty() {
            Key(self.rng.random_range(earlier))
        } else {
            self.key()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lets a fast worker write ten times as often as a slow one. Returns the number of keys whose
    /// first two writes come from different workers, less than 20 writes apart.
    fn contention(key_lifetimes: KeyLifetimes) -> usize {
        let windows = Windows {
            settings: RequestSettings::default().with_key_lifetimes(key_lifetimes),
            ..Windows::for_workers(10)
        };
        let keys = windows.with_lifetimes(64);
        let mut workers = [0, 1].map(|worker| keys.begin(1, "keys", worker));
        let write = |turn: usize| {
            let window = &mut workers[usize::from(turn.is_multiple_of(11))];
            let key = window.advance().key();
            window.count_write(key);
            key
        };
        let written: Vec<Key> = (0..5_500).map(write).collect();
        let mut turns: BTreeMap<Key, Vec<usize>> = BTreeMap::new();
        for (turn, key) in written.iter().enumerate() {
            turns.entry(*key).or_default().push(turn);
        }
        let is_contended = |turns: &&Vec<usize>| match turns[..] {
            [first, second, ..] => (first % 11 == 0) != (second % 11 == 0) && second < first + 20,
            _ => false,
        };
        turns.values().filter(is_contended).count()
    }

    #[test]
    fn slow_and_fast_workers_meet_on_new_keys() {
        let [fixed, zipf] = [KeyLifetimes::Fixed, KeyLifetimes::Zipf].map(contention);
        assert!(fixed < 5 && zipf > 40, "{fixed} {zipf}");
    }

    #[test]
    fn skew_increases_over_successive_windows() {
        let mut window = Windows::for_workers(10).begin(1, "keys", 0);
        let mut shares = || {
            (0..40).for_each(|_| _ = window.advance());
            let mut used = [0; 5];
            for _ in 0..1_000 {
                let key = window.key();
                used[usize::try_from(key.0 % 5).unwrap()] += 1;
            }
            used
        };
        let (even, hot, hotter) = (shares(), shares(), shares());
        assert!(
            even.iter().all(|count| (150..250).contains(count)),
            "{even:?}"
        );
        assert!(hot[0] > 300 && hotter[0] > 430, "{hot:?} {hotter:?}");
        assert!(hotter[4] > 0, "{hotter:?}");
    }
}
