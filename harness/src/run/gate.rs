//! A gate that every worker passes before each operation, so that a scenario can pause the
//! workload.

use std::sync::Arc;
use tokio::sync::watch;

/// A gate that is initially open. Clones share their state.
#[derive(Clone, Debug)]
pub(super) struct Gate(Arc<watch::Sender<bool>>);

impl Default for Gate {
    fn default() -> Self {
        Gate(Arc::new(watch::Sender::new(true)))
    }
}

impl Gate {
    /// Blocks new operations. Operations in flight continue.
    pub(super) fn close(&self) {
        self.0.send_replace(false);
    }

    /// Allows new operations.
    pub(super) fn open(&self) {
        self.0.send_replace(true);
    }

    /// Waits until the gate is open.
    pub(super) async fn pass(&self) {
        // This cannot fail, because `self` holds the sender.
        let _ = self.0.subscribe().wait_for(|is_open| *is_open).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::time::timeout;

    #[tokio::test]
    async fn closed_gate_blocks_until_opened() {
        let gate = Gate::default();
        gate.pass().await;
        gate.close();
        assert!(
            timeout(Duration::from_millis(5), gate.pass())
                .await
                .is_err()
        );
        gate.open();
        gate.pass().await;
    }
}
