//! What an administrator orders a leaderless node, and what it traces: no roles and no terms, but
//! what its disk and its own clock do.

use super::super::{EventLoop, Order};
use super::{QuorumDriver, unsupported};
use crate::failpoint::Site;
use crate::protocol::{ErrorCode, ErrorInfo, Status};
use crate::raft::{Batch, LogId};
use crate::trace::{Event, HardStateView, SnapshotSource};

impl QuorumDriver {
    /// Does what is ordered; tells where the node stands then.
    pub(super) fn obey(&mut self, order: Order) -> Result<Status, ErrorInfo> {
        match order {
            Order::Snapshot => {
                // What this round has changed so far has to be on its way to the disk before.
                self.flush();
                self.parts.pass(Site::BeforeSnapshot);
                self.core.compact();
                self.flush();
                self.parts.pass(Site::AfterSnapshot);
            }
            Order::ClockRate(rate) => self.parts.inbox.clock.set_rate(rate),
            Order::Trace(request) => {
                let set = self.parts.set_trace(&request);
                set.map_err(|why| self.refusal(ErrorCode::Invalid, why))?;
                self.introduce();
            }
            Order::Transfer { .. }
            | Order::Change(_)
            | Order::Campaign { .. }
            | Order::StepDown
            | Order::Compact { .. } => return Err(unsupported()),
        }
        Ok(self.status())
    }

    /// The first line of a trace; none where there is no trace.
    pub(super) fn introduce(&self) {
        let membership = &self.parts.settings.membership;
        self.parts.tracer.emit(|| Event::Start {
            cluster: membership.cluster.clone(),
            hard_state: HardStateView::default(),
            base: LogId::new(0, self.core.snapshot_index()),
            last: LogId::new(0, self.core.last()),
            voters: membership.addresses.keys().copied().collect(),
            defects: Vec::new(),
        });
    }

    /// What is handed to the disk.
    pub(super) fn trace_batch(&self, batch: &Batch) {
        let tracer = &self.parts.tracer;
        if !tracer.is_on() {
            return;
        }
        if let Some(snapshot) = &batch.snapshot {
            let (last, source) = (snapshot.last, SnapshotSource::Taken);
            tracer.emit(|| Event::Snapshot {
                last,
                source,
                state: None,
            });
        }
        if let Some(first) = batch.append.first() {
            let before = first.id.index - 1;
            let prev = LogId::new(first.id.term * u64::from(before > 0), before);
            self.parts.trace_append(prev, &batch.append);
        }
    }
}
