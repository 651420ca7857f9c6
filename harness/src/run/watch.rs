//! Checks the history while it is being recorded, and reports the first definite violation.

use super::live::Live;
use ordeal_checker::history::Event;
use ordeal_workloads::check::Monitor;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use tokio::sync::SetOnce;

/// The description of the first definite violation, which tasks can wait for.
pub(crate) type FirstViolation = Arc<SetOnce<String>>;

/// Starts a thread that feeds events to `watch`, and returns the sender for those events. The
/// thread exits at the first violation or error, or when the sender is dropped.
///
/// # Errors
/// If the thread cannot be started.
pub(super) fn watch(
    mut watch: Box<dyn Monitor>,
    live: Arc<Live>,
    first_violation: FirstViolation,
) -> io::Result<Sender<Event>> {
    let (sender, events) = channel();
    let check_all = move || {
        let mut results = events.iter().map(|event| watch.observe(&event));
        match results.find_map(Result::transpose) {
            None => {}
            Some(Ok(finding)) => {
                drop(first_violation.set(finding.anomalies[0].details.to_string()));
            }
            Some(Err(error)) => live.log(
                "warning",
                format!(
                    "live checking stopped; the history will be checked after the run: {error}"
                ),
            ),
        }
    };
    std::thread::Builder::new()
        .name("watch".into())
        .spawn(check_all)?;
    Ok(sender)
}
