//! Everything that an injection needs from its environment.

use std::{
    sync::Mutex,
    time::{Duration, Instant},
};

use super::FaultUpdate;
use crate::{
    backend::{DeclaredFaults, FaultBackends, Observer},
    deadline::{Deadline, DeadlineClock},
    fault::{ClusterModel, FaultSpec},
    process::UnexpectedExit,
    sync::Stop,
};

/// The injector's timeouts for events that it does not control.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timeouts {
    /// How long to wait for a leader if a fault needs one.
    pub leader: Duration,
    /// How long to wait for a restarted node to serve, or for a node that another fault has
    /// reserved.
    pub serving: Duration,
    /// How long to watch a node that serves on a damaged disk, in case it detects the damage by
    /// talking to its peers and exits.
    pub refusal: Duration,
    /// How long to wait for the original members to be restored. Other active faults may delay
    /// this.
    pub members: Duration,
}

impl Default for Timeouts {
    fn default() -> Self {
        Self {
            leader: Duration::from_secs(1),
            serving: Duration::from_secs(10),
            refusal: Duration::from_millis(300),
            members: Duration::from_secs(30),
        }
    }
}

/// Injects and heals the faults of schedules and scenarios. The fields without a description are
/// those of [`Injector`](crate::injector::Injector), which is the released form of this type.
#[derive(Clone, Copy)]
#[allow(missing_docs, reason = "documented in `Injector`")]
pub struct FaultDriver<'a> {
    /// The cluster's roles and declared faults.
    pub model: &'a ClusterModel,
    pub spares: u16,
    pub backends: &'a FaultBackends,
    /// The backend for custom faults and upgrades, if the target declares any.
    pub declared: Option<&'a dyn DeclaredFaults>,
    /// The caller's rule for whether a fault can make a correct process exit in this way. The heal
    /// restarts such a process, and leaves any other down.
    pub can_cause: fn(&FaultSpec, &UnexpectedExit) -> bool,
    pub observer: &'a dyn Observer,
    pub clock: &'a (dyn Fn() -> u64 + Sync),
    pub sink: &'a (dyn Fn(FaultUpdate) + Sync),
    pub stop: &'a Stop,
    pub seed: u64,
    pub timeouts: &'a Timeouts,
    /// The time that a node has to exit after its stop signal.
    pub stop_timeout: Duration,
    /// The clock on which the timeouts pass.
    pub deadline_clock: &'a (dyn DeadlineClock + Sync),
    /// Locked while a power loss takes its nodes' disks and network away. Steps may overlap another
    /// fault on such a node, whose heal must not start it on a machine without power.
    pub power_cut: &'a Mutex<()>,
}

impl FaultDriver<'_> {
    /// The default stop timeout, which is that of `docker stop`. An etcd leader may spend 7 s
    /// trying to transfer its leadership.
    pub const STOP_TIMEOUT: Duration = Duration::from_secs(10);

    /// Returns true if the nodes have had `timeout` since `start`. A busy machine extends it.
    pub(crate) fn is_overdue(&self, start: Instant, timeout: Duration) -> bool {
        self.deadline(start, timeout)
            .has_passed(self.deadline_clock)
    }

    /// Returns the deadline by which the nodes have had `timeout` since `start`.
    pub(crate) fn deadline(&self, start: Instant, timeout: Duration) -> Deadline {
        let elapsed_ns = u64::try_from(start.elapsed().as_nanos()).unwrap_or(u64::MAX);
        let start_ns = self.deadline_clock.now_ns().saturating_sub(elapsed_ns);
        Deadline::new(start_ns, timeout)
    }
}
