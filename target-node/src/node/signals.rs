//! The signals that trigger a graceful shutdown.

use tokio::signal::unix::{Signal, SignalKind, signal};

use super::NodeError;

/// The SIGTERM and SIGINT streams.
pub(super) struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    /// Installs the handlers, which replace the default action of terminating the process.
    pub(super) fn install() -> Result<Self, NodeError> {
        let handler = |kind| signal(kind).map_err(NodeError::io("install signal handlers"));
        Ok(Self {
            terminate: handler(SignalKind::terminate())?,
            interrupt: handler(SignalKind::interrupt())?,
        })
    }

    /// Waits for the next signal and returns its name.
    pub(super) async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "SIGINT",
        }
    }
}
