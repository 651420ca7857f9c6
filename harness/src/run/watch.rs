//! Judges what clients see while the run goes on, and says when a violation is certain.

use super::live::Live;
use ordeal_checker::history::Event;
use ordeal_workloads::check::Monitor as Watch;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use tokio::sync::SetOnce;

/// The first certain violation, in words, for whoever waits for it.
pub(crate) type FirstViolation = Arc<SetOnce<String>>;

/// Watches, on a thread of its own, until the sender is gone or there is nothing more to watch for.
///
/// # Errors
/// If no thread can be started.
pub(super) fn watch(
    mut watch: Box<dyn Watch>,
    live: Arc<Live>,
    found: FirstViolation,
) -> io::Result<Sender<Event>> {
    let (sender, events) = channel();
    let see_all = move || {
        let mut seen = events.iter().map(|event| watch.observe(&event));
        match seen.find_map(Result::transpose) {
            None => {}
            Some(Ok(finding)) => drop(found.set(finding.anomalies[0].details.to_string())),
            Some(Err(error)) => live.print(&format!(
                "not watched any further, judged at the end: {error}"
            )),
        }
    };
    std::thread::Builder::new()
        .name("watch".into())
        .spawn(see_all)?;
    Ok(sender)
}
