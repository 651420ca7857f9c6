//! Concurrency helpers: locks that ignore poisoning (faults must be healed even after a panic), a
//! parallel map, and a cancellation flag with timed waits.

use std::{
    collections::{BTreeMap, BTreeSet},
    panic::resume_unwind,
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError},
    thread,
    time::{Duration, Instant},
};

/// Locks `mutex`, ignoring poisoning. Holders must keep the data consistent at every point where
/// they can panic.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs `work` for each key on its own thread, and returns the results by key.
pub(crate) fn in_parallel<K: Copy + Ord + Send, T: Send>(
    keys: &BTreeSet<K>,
    work: impl Fn(K) -> T + Sync,
) -> BTreeMap<K, T> {
    thread::scope(|scope| {
        let work = &work;
        let start = |&key: &K| (key, scope.spawn(move || work(key)));
        let threads: Vec<_> = keys.iter().map(start).collect();

        let mut results = BTreeMap::new();
        for (key, thread) in threads {
            // A panic in `work` continues on the calling thread.
            let result = thread.join().unwrap_or_else(|panic| resume_unwind(panic));
            results.insert(key, result);
        }
        results
    })
}

/// Converts `time` to whole milliseconds, saturating at `u64::MAX`.
pub(crate) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Converts `time` to whole microseconds, saturating at `u64::MAX`.
pub(crate) fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

/// A cancellation flag that makes a run heal all faults and finish early. Clones share the flag.
#[derive(Debug, Clone, Default)]
pub struct Stop(Arc<(Mutex<bool>, Condvar)>);

impl Stop {
    /// Creates a flag that is not set.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the flag and wakes all waiters. It can be called repeatedly and from any thread.
    pub fn request(&self) {
        *lock(&self.0.0) = true;
        self.0.1.notify_all();
    }

    /// Returns true if the flag is set.
    pub fn is_requested(&self) -> bool {
        *lock(&self.0.0)
    }

    /// Waits until the flag is set or the deadline `until` passes. Returns true if the flag is set.
    pub fn wait_until(&self, until: Instant) -> bool {
        let left = until.saturating_duration_since(Instant::now());
        self.wait_for(left)
    }

    /// Waits until the flag is set or `time` has elapsed. Returns true if the flag is set.
    pub fn wait_for(&self, time: Duration) -> bool {
        let (requested, changed) = &*self.0;
        let waited = changed.wait_timeout_while(lock(requested), time, |requested| !*requested);
        *waited.unwrap_or_else(PoisonError::into_inner).0
    }
}
