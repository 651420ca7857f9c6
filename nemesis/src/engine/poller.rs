//! Polls the cluster until a condition holds or a time has passed.
//!
//! There are two kinds of time limit. [`Poller::for_at_most`] counts real time, as the nodes'
//! timers do. [`Poller::until_deadline`] counts only the time in which the cluster was able to
//! work, so a busy machine cannot cause its timeout.
//!
//! A *status* is a node's own report of its state. It is *fresh* if it was polled since the faults
//! last changed or new statuses were requested.

use std::time::Duration;

use super::{
    cluster::Cluster,
    outcome::{Break, Halt, StepResult},
    settings::Freshness,
};
use crate::deadline::{Deadline, DeadlineClock, WaitEnd, Waiter};

/// The handle to the cluster through which all waiting happens.
pub(super) struct Poller<'a> {
    cluster: &'a mut dyn Cluster,
    freshness: Freshness,
    /// Whether the cluster or its clients have been changed since the current step began.
    has_acted: bool,
}

impl<'a> Poller<'a> {
    pub(super) fn new(cluster: &'a mut dyn Cluster, freshness: Freshness) -> Self {
        Self {
            cluster,
            freshness,
            has_acted: false,
        }
    }

    pub(super) fn cluster(&self) -> &dyn Cluster {
        self.cluster
    }

    pub(super) fn cluster_mut(&mut self) -> &mut dyn Cluster {
        self.cluster
    }

    /// Waits for the next observation whose statuses are fresh enough.
    pub(super) fn tick(&mut self) -> StepResult {
        while self.cluster.tick() {
            if self.freshness == Freshness::OnRequest || self.cluster.is_status_fresh() {
                return Ok(());
            }
        }
        Err(Break::Halt(Halt::Stopped))
    }

    /// Waits until `is_done`, for at most `limit` of real time.
    pub(super) fn for_at_most(
        &mut self,
        limit: Duration,
        mut is_done: impl FnMut(&dyn Cluster) -> bool,
    ) -> StepResult {
        let start_ns = self.cluster.now_ns();
        while !is_done(self.cluster) && self.cluster.elapsed_since(start_ns) < limit {
            self.tick()?;
        }
        Ok(())
    }

    /// Waits for `length` of real time.
    pub(super) fn sleep(&mut self, length: Duration) -> StepResult {
        self.for_at_most(length, |_| false)
    }

    /// Waits until `is_done`. Returns false if the cluster has been able to work for `limit` first.
    pub(super) fn until_deadline(
        &mut self,
        limit: Duration,
        mut is_done: impl FnMut(&dyn Cluster) -> bool,
    ) -> StepResult<bool> {
        self.retry_until_deadline(limit, |cluster| is_done(cluster))
    }

    /// Waits like [`Self::until_deadline`] for an `attempt` that may change the cluster.
    pub(super) fn retry_until_deadline(
        &mut self,
        limit: Duration,
        mut attempt: impl FnMut(&mut dyn Cluster) -> bool,
    ) -> StepResult<bool> {
        let deadline = Deadline::new(self.cluster.now_ns(), limit);
        match deadline.wait(self, |poller| attempt(poller.cluster)) {
            WaitEnd::Reached => Ok(true),
            WaitEnd::Overdue => Ok(false),
            WaitEnd::Stopped => Err(Break::Halt(Halt::Stopped)),
        }
    }

    /// Requests new statuses, and waits for them for at most `limit`.
    pub(super) fn refresh_statuses(&mut self, limit: Duration) -> StepResult {
        self.cluster.poll_statuses();
        self.until_deadline(limit, |cluster| cluster.is_status_fresh())?;
        Ok(())
    }

    /// Refreshes the statuses, unless they are always fresh.
    pub(super) fn ensure_fresh_statuses(&mut self, limit: Duration) -> StepResult {
        match self.freshness {
            Freshness::Always => Ok(()),
            Freshness::OnRequest => self.refresh_statuses(limit),
        }
    }

    /// Records that the current step has changed the cluster or its clients.
    pub(super) fn note_action(&mut self) {
        self.has_acted = true;
        self.expire_statuses();
    }

    /// Prepares for a step. If statuses must always be fresh, and the previous step changed the
    /// cluster, waits for an observation from after that change.
    pub(super) fn begin_step(&mut self) -> StepResult {
        let has_previous_acted = std::mem::take(&mut self.has_acted);
        if has_previous_acted && self.freshness == Freshness::Always {
            self.tick()?;
        }
        Ok(())
    }

    /// Makes the next tick wait for new statuses, if they must always be fresh.
    pub(super) fn expire_statuses(&mut self) {
        if self.freshness == Freshness::Always {
            self.cluster.poll_statuses();
        }
    }
}

impl Waiter for Poller<'_> {
    fn clock(&self) -> &dyn DeadlineClock {
        &*self.cluster
    }

    fn pause(&mut self) -> bool {
        self.tick().is_ok()
    }
}
