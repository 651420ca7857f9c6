//! Stops a run early on a signal. The exit code of the run reports which signal it was.

use nix::sys::signal::Signal;
use std::io;
use std::sync::{Arc, OnceLock};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// A request to stop the run early. Clones share their state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Interrupt {
    is_requested: CancellationToken,
    signal: Arc<OnceLock<u8>>,
}

impl Interrupt {
    /// Requests a graceful stop without a signal, because the run cannot continue.
    pub(super) fn cancel(&self) {
        self.is_requested.cancel();
    }

    /// Returns true if a stop was requested.
    pub(crate) fn is_requested(&self) -> bool {
        self.is_requested.is_cancelled()
    }

    /// Requests a graceful stop because of `signal`. Returns false if an earlier signal already
    /// did.
    pub(crate) fn request(&self, signal: u8) -> bool {
        let is_first = self.signal.set(signal).is_ok();
        self.is_requested.cancel();
        is_first
    }

    /// Waits until a stop is requested.
    pub(super) async fn requested(&self) {
        self.is_requested.cancelled().await;
    }

    /// Returns the first signal that requested a stop, if any.
    pub(crate) fn signal(&self) -> Option<u8> {
        self.signal.get().copied()
    }
}

/// Calls `handler` for each SIGINT, SIGTERM and SIGHUP, for the lifetime of the current runtime.
///
/// # Errors
/// If a signal handler cannot be installed.
pub(crate) fn on_signals(handler: impl Fn(Signal) + Clone + Send + 'static) -> io::Result<()> {
    for kind in [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP] {
        let mut signals = signal(SignalKind::from_raw(kind as i32))?;
        let handler = handler.clone();
        tokio::spawn(async move {
            while signals.recv().await.is_some() {
                handler(kind);
            }
        });
    }
    Ok(())
}
