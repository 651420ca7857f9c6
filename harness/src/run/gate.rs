//! A gate that every worker passes before each operation, so that a scenario can pause the
//! workload.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use tokio::sync::Notify;

/// A gate that is initially open. Clones share their state.
#[derive(Clone, Debug, Default)]
pub(super) struct Gate {
    is_closed: Arc<AtomicBool>,
    /// Wakes the workers in a fixed order, unlike a `watch` channel.
    opened: Arc<Notify>,
}

impl Gate {
    /// Blocks new operations. Operations in flight continue.
    pub(super) fn close(&self) {
        self.is_closed.store(true, SeqCst);
    }

    /// Allows new operations.
    pub(super) fn open(&self) {
        self.is_closed.store(false, SeqCst);
        self.opened.notify_waiters();
    }

    /// Waits until the gate is open.
    pub(super) async fn pass(&self) {
        loop {
            let opened = self.opened.notified();
            if !self.is_closed.load(SeqCst) {
                return;
            }
            opened.await;
        }
    }
}
