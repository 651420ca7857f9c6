//! Raised once, when something that belongs into a run's folder cannot be written there.

use super::StoreError;
use parking_lot::Mutex;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// Everybody who writes has it; clones are the same alarm.
#[derive(Clone, Debug, Default)]
pub(crate) struct Alarm {
    raised: CancellationToken,
    first: Arc<Mutex<Option<StoreError>>>,
}

impl Alarm {
    /// Tells what cannot be written. The first one counts: it is why the others cannot, either.
    pub(crate) fn raise(&self, why: StoreError) {
        let mut first = self.first.lock();
        if !self.raised.is_cancelled() {
            *first = Some(why);
        }
        self.raised.cancel();
    }

    /// Whether it was raised.
    pub(crate) fn is_raised(&self) -> bool {
        self.raised.is_cancelled()
    }

    /// Waits until it is raised, if need be for ever.
    pub(crate) async fn wait(&self) {
        self.raised.cancelled().await;
    }

    /// Why it was raised, for the one who reports it.
    pub(crate) fn take(&self) -> Option<StoreError> {
        self.first.lock().take()
    }
}
