//! Runs asynchronous code inside a node's network namespace.

use ordeal_nemesis::network::Namespace;
use std::io;
use std::thread::JoinHandle;
use tokio::runtime::Builder;

/// Runs `work` on a new thread with its own runtime, because sockets and child processes belong to
/// the namespace of the thread that creates them.
///
/// # Errors
/// If the runtime or the thread cannot be started.
pub(super) fn spawn_inside<T: Send + 'static>(
    namespace: &Namespace,
    name: &str,
    work: impl AsyncFnOnce() -> T + Send + 'static,
) -> io::Result<JoinHandle<T>> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    namespace.spawn(name, move || runtime.block_on(work()))
}
