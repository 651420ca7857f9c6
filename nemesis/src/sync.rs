//! Threads and time: locks that a panic does not poison (faults have to be healed after one, too),
//! work side by side, and the request to stop, by which threads wait for time to pass.

use std::{
    collections::{BTreeMap, BTreeSet},
    panic::resume_unwind,
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError},
    thread,
    time::{Duration, Instant},
};

/// No holder of such a lock may leave anything half done.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Does the same for each key, on a thread each; returns what came of it.
pub(crate) fn in_parallel<K: Copy + Ord + Send, T: Send>(
    keys: &BTreeSet<K>,
    work: impl Fn(K) -> T + Sync,
) -> BTreeMap<K, T> {
    thread::scope(|scope| {
        let work = &work;
        let start = |&key: &K| (key, scope.spawn(move || work(key)));
        let threads: Vec<_> = keys.iter().map(start).collect();
        let ended = threads.into_iter().map(|(key, it)| (key, it.join()));
        let ended = ended.map(|(key, it)| (key, it.unwrap_or_else(|panic| resume_unwind(panic))));
        ended.collect()
    })
}

/// Whole milliseconds.
pub(crate) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Whole microseconds.
pub(crate) fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

/// Asks a run to end early: heal everything now. Clones are the same request.
#[derive(Debug, Clone, Default)]
pub struct Stop(Arc<(Mutex<bool>, Condvar)>);

impl Stop {
    /// Not requested yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// Requests the end. May be called from any thread, any number of times.
    pub fn request(&self) {
        *lock(&self.0.0) = true;
        self.0.1.notify_all();
    }

    /// Whether it was requested.
    pub fn is_requested(&self) -> bool {
        *lock(&self.0.0)
    }

    /// Waits until it is requested or `until` has come; returns whether it was requested.
    pub fn wait_until(&self, until: Instant) -> bool {
        let left = until.saturating_duration_since(Instant::now());
        self.wait_for(left)
    }

    /// Waits until it is requested or `time` has passed; returns whether it was requested.
    pub fn wait_for(&self, time: Duration) -> bool {
        let (requested, changed) = &*self.0;
        let waited = changed.wait_timeout_while(lock(requested), time, |requested| !*requested);
        *waited.unwrap_or_else(PoisonError::into_inner).0
    }
}
