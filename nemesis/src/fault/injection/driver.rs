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

/// Injects and heals the faults of schedules and scenarios. [`Injector`](crate::injector::Injector)
/// is the form of this type in the stable API.
#[derive(Clone, Copy)]
pub struct FaultDriver<'a> {
    /// The cluster's roles and declared faults.
    pub model: &'a ClusterModel,
    /// The number of spare nodes, which are not members until a fault adds them.
    pub spares: u16,
    /// The backends that act on processes, the network, disks and clocks, and send admin commands.
    pub backends: &'a FaultBackends,
    /// The backend for custom faults and upgrades, if the target declares any.
    pub declared: Option<&'a dyn DeclaredFaults>,
    /// A function that returns true if the fault can make a correct process exit in the given way.
    /// Healing restarts a process only after such an exit.
    pub can_cause: fn(&FaultSpec, &UnexpectedExit) -> bool,
    /// The source of the current leader, and of whether a node serves requests.
    pub observer: &'a dyn Observer,
    /// A function that returns the harness's monotonic time in nanoseconds.
    pub clock: &'a (dyn Fn() -> u64 + Sync),
    /// A callback that receives each fault event as it happens.
    pub sink: &'a (dyn Fn(FaultUpdate) + Sync),
    /// A signal that makes active faults heal immediately.
    pub stop: &'a Stop,
    /// The plan's seed, which determines the random choices at injection time.
    pub seed: u64,
    /// The timeouts for leaders, restarts and membership changes.
    pub timeouts: &'a Timeouts,
    /// The time that a node has to exit after its stop signal.
    pub stop_timeout: Duration,
    /// The clock that measures the timeouts. It slows down on a busy machine.
    pub deadline_clock: &'a (dyn DeadlineClock + Sync),
    /// A lock that a power loss holds while it kills its nodes and discards their disk and network
    /// state. The heal of an overlapping fault waits for it, so that it does not start such a node
    /// halfway through.
    pub power_cut: &'a Mutex<()>,
}

impl FaultDriver<'_> {
    /// The default stop timeout, which is that of `docker stop`. An etcd leader may spend 7 s
    /// trying to transfer its leadership.
    pub const STOP_TIMEOUT: Duration = Duration::from_secs(10);

    /// Returns true if `timeout` has passed since `start`, as measured by the deadline clock.
    pub(crate) fn is_overdue(&self, start: Instant, timeout: Duration) -> bool {
        self.deadline(start, timeout)
            .has_passed(self.deadline_clock)
    }

    /// Returns the deadline that passes `timeout` after `start`, as measured by the deadline clock.
    pub(crate) fn deadline(&self, start: Instant, timeout: Duration) -> Deadline {
        let elapsed_ns = u64::try_from(start.elapsed().as_nanos()).unwrap_or(u64::MAX);
        let start_ns = self.deadline_clock.now_ns().saturating_sub(elapsed_ns);
        Deadline::new(start_ns, timeout)
    }
}
