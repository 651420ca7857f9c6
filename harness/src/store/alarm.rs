//! Signals that a write to the run directory has failed.

use super::StoreError;
use parking_lot::Mutex;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// A one-time signal that carries the first write error. Clones share their state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Alarm {
    raised: CancellationToken,
    first: Arc<Mutex<Option<StoreError>>>,
}

impl Alarm {
    /// Raises the alarm. Only the first error is kept, because later ones have the same cause.
    pub(crate) fn raise(&self, error: StoreError) {
        let mut first = self.first.lock();
        if !self.raised.is_cancelled() {
            *first = Some(error);
        }
        self.raised.cancel();
    }

    pub(crate) fn is_raised(&self) -> bool {
        self.raised.is_cancelled()
    }

    /// Waits until the alarm is raised.
    pub(crate) async fn wait(&self) {
        self.raised.cancelled().await;
    }

    /// Removes and returns the error that raised the alarm.
    pub(crate) fn take(&self) -> Option<StoreError> {
        self.first.lock().take()
    }
}
