//! Wakes the thread that executes a scenario's steps as soon as something has happened that a step
//! may be waiting for, so that it need not sleep until its next periodic check.

use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

/// A signal for one waiting thread. Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct Doorbell(Arc<Bell>);

#[derive(Debug, Default)]
struct Bell {
    /// Whether the bell has rung since the last wait.
    has_rung: Mutex<bool>,
    changed: Condvar,
}

impl Doorbell {
    /// Ends the current wait, or else the next one.
    pub(super) fn ring(&self) {
        let Bell { has_rung, changed } = &*self.0;
        *has_rung.lock().unwrap_or_else(PoisonError::into_inner) = true;
        changed.notify_one();
    }

    /// Waits for at most `limit`, unless the bell has rung since the last wait.
    pub(super) fn wait(&self, limit: Duration) {
        let Bell { has_rung, changed } = &*self.0;
        let has_rung = has_rung.lock().unwrap_or_else(PoisonError::into_inner);
        let waited = changed.wait_timeout_while(has_rung, limit, |has_rung| !*has_rung);
        let (mut has_rung, _) = waited.unwrap_or_else(PoisonError::into_inner);
        *has_rung = false;
    }
}
