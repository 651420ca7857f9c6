//! Whoever wants a run to end before its time says so by a signal, and how the run ends tells by
//! which.

use nix::sys::signal::Signal;
use std::io;
use std::sync::{Arc, OnceLock};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// Whether a run was asked to end, by which signal. Clones are the same.
#[derive(Clone, Debug, Default)]
pub(crate) struct Interrupt {
    is_asked: CancellationToken,
    signal: Arc<OnceLock<u8>>,
}

impl Interrupt {
    /// Asks for an orderly end without a signal: the run cannot go on.
    pub(super) fn cancel(&self) {
        self.is_asked.cancel();
    }

    /// True once somebody asked.
    pub(crate) fn is_asked(&self) -> bool {
        self.is_asked.is_cancelled()
    }

    /// Asks for an orderly end; false where that was asked for before.
    pub(crate) fn ask(&self, signal: u8) -> bool {
        let is_first = self.signal.set(signal).is_ok();
        self.is_asked.cancel();
        is_first
    }

    /// Waits until somebody asks, if need be for ever.
    pub(super) async fn requested(&self) {
        self.is_asked.cancelled().await;
    }

    /// The signal that asked for an end, if one did.
    pub(crate) fn signal(&self) -> Option<u8> {
        self.signal.get().copied()
    }
}

/// Calls `heard` with each signal that asks for an end, as long as the current runtime lives.
///
/// # Errors
/// If nobody can listen.
pub(crate) fn on_signals(heard: impl Fn(Signal) + Clone + Send + 'static) -> io::Result<()> {
    for ending in [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP] {
        let (mut signals, heard) = (signal(SignalKind::from_raw(ending as i32))?, heard.clone());
        tokio::spawn(async move {
            while signals.recv().await.is_some() {
                heard(ending);
            }
        });
    }
    Ok(())
}
