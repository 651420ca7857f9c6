//! The requests that the tests send.

use crate::target::{Client, Reply, RequestContext};
use ordeal_workloads::internal::is_on_lists;
use ordeal_workloads::workload::Workload;
use ordeal_workloads::{ObservableWrite, Request};
use serde_json::Value;
use std::time::Duration;
use tokio::time::timeout;

/// The number of workers for which requests are generated.
pub(super) const WORKERS: u32 = 1;

/// A write of a new value, with a read that shows whether a node has it.
pub(super) struct Marker {
    write: ObservableWrite,
    context: RequestContext,
}

impl Marker {
    /// Returns a new marker, or `None` if every read of `workload` changes its state.
    pub(super) fn of(workload: &dyn Workload, number: u64) -> Option<Self> {
        let mut writes = workload.observable_writes(number).into_iter();
        let write = writes.find(|write| write.before.is_empty() && write.after.is_read())?;
        let context = context_of(workload, &write.request);
        Some(Marker { write, context })
    }

    pub(super) fn write(&self) -> (&Request, RequestContext) {
        (&self.write.request, self.context)
    }

    pub(super) fn read(&self) -> (&Request, RequestContext) {
        (&self.write.after, self.context)
    }

    /// Returns true if `result`, the result of the read, reflects the write.
    pub(super) fn is_in(&self, result: &Value) -> bool {
        self.write.has_happened(&[], result) == Some(true)
    }
}

/// Returns `context` for a request that a built-in client must send to its own node.
pub(super) fn pinned(context: RequestContext) -> RequestContext {
    RequestContext {
        is_pinned: true,
        ..context
    }
}

/// Returns what a client must know about `request` besides its content, for a built-in workload.
pub(super) fn context_of(workload: &dyn Workload, request: &Request) -> RequestContext {
    let is_mix = false;
    RequestContext {
        is_on_lists: is_on_lists(workload, is_mix, request),
        ..RequestContext::default()
    }
}

/// Invokes `request` on a client whose own timeout is `within`. Waits 50% longer, so that the
/// client can report the timeout itself.
pub(super) async fn invoke_within(
    client: &mut dyn Client,
    request: &Request,
    within: Duration,
) -> Reply {
    let reply = timeout(within.mul_f64(1.5), client.invoke_request(request)).await;
    let late = |_| Reply::info("TIMEOUT", format!("no response within {within:?}"));
    reply.unwrap_or_else(late)
}
