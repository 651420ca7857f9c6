//! Locks that a panic does not poison: faults have to be healed after one, too.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// No holder of such a lock may leave anything half done.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
