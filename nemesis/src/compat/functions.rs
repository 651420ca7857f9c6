//! The former names of renamed functions and methods.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    time::Duration,
};

use crate::{
    backend::AdminCommandKind,
    disk::DiskFaultKind,
    doctor::Row,
    fault::{Fault, FaultClass, Targets},
    injector::{FaultRecord, Injector},
    network::{Namespace, Network, OldConnection},
    node::Node,
    planner::{self, Nemesis, PlanError, PlanSpec, atlas},
    process::{self, NodeCommand, Prepare, Processes, SpawnOptions, UnexpectedExit},
    proof::Starved,
    sandbox::{self, Sandbox, SandboxError},
    scenario::{Interpreter, Observation, Turn},
    schedule::Schedule,
};

/// The former name of [`planner::with_admin_commands`].
#[deprecated(note = "renamed to `with_admin_commands`")]
pub fn with_orders(schedule: Schedule, spec: &PlanSpec) -> Schedule {
    planner::with_admin_commands(schedule, spec)
}

/// The former name of [`planner::with_background_faults`].
#[deprecated(note = "renamed to `with_background_faults`")]
pub fn with_everyday_trouble(schedule: Schedule, spec: &PlanSpec) -> Schedule {
    planner::with_background_faults(schedule, spec)
}

/// The former name of [`planner::plan_with_compound_faults`].
#[deprecated(note = "renamed to `plan_with_compound_faults`")]
pub fn plan_with_compositions(spec: &PlanSpec) -> Result<Schedule, PlanError> {
    planner::plan_with_compound_faults(spec)
}

/// The former name of [`atlas::max_expendable`].
#[deprecated(note = "renamed to `max_expendable`")]
pub fn expendable_most(count: u16) -> usize {
    atlas::max_expendable(count)
}

/// The former name of [`atlas::max_destroyed`].
#[deprecated(note = "renamed to `max_destroyed`")]
pub fn destroyed_most(schedule: &Schedule, count: u16) -> usize {
    atlas::max_destroyed(schedule, count)
}

/// The former name of [`process::most_relevant_line`].
#[deprecated(note = "renamed to `most_relevant_line`")]
pub fn telling<'a>(lines: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    process::most_relevant_line(lines)
}

/// The former name of [`sandbox::enter_with_cleanup`].
#[deprecated(note = "renamed to `enter_with_cleanup`")]
pub fn enter_until(cleanup: impl FnOnce()) -> Result<Sandbox, SandboxError> {
    sandbox::enter_with_cleanup(cleanup)
}

impl Processes {
    /// The former name of [`Self::with_options`].
    #[deprecated(note = "renamed to `with_options`")]
    pub fn fitted(
        network: &dyn Network,
        commands: BTreeMap<Node, NodeCommand>,
        on_exit: impl Fn(UnexpectedExit) + Send + Sync + 'static,
        options: &SpawnOptions,
    ) -> Self {
        Self::with_options(network, commands, on_exit, options)
    }

    /// The former name of [`Self::with_prepare_hook`].
    #[deprecated(note = "renamed to `with_prepare_hook`")]
    pub fn prepared(
        network: &dyn Network,
        commands: BTreeMap<Node, NodeCommand>,
        on_exit: impl Fn(UnexpectedExit) + Send + Sync + 'static,
        prepare: Option<Prepare>,
    ) -> Self {
        Self::with_prepare_hook(network, commands, on_exit, prepare)
    }
}

impl UnexpectedExit {
    /// The former name of [`Self::exit_message`].
    #[deprecated(note = "renamed to `exit_message`")]
    pub fn last_words(&self) -> Option<&str> {
        self.exit_message()
    }

    /// The former name of [`Self::is_self_terminated`].
    #[deprecated(note = "renamed to `is_self_terminated`")]
    pub fn is_by_itself(&self) -> bool {
        self.is_self_terminated()
    }

    /// The former name of [`Self::mentions_out_of_memory`].
    #[deprecated(note = "renamed to `mentions_out_of_memory`")]
    pub fn tells_of_memory(&self) -> bool {
        self.mentions_out_of_memory()
    }
}

impl Row {
    /// The former name of [`Self::is_optional`].
    #[deprecated(note = "renamed to `is_optional`")]
    pub fn is_spare(&self) -> bool {
        self.is_optional()
    }
}

impl Namespace {
    /// The former name of [`Self::with_all_addresses`].
    #[deprecated(note = "renamed to `with_all_addresses`")]
    pub fn stand_in() -> io::Result<Self> {
        Self::with_all_addresses()
    }
}

impl OldConnection {
    /// The former name of [`Self::await_resumption`].
    #[deprecated(note = "renamed to `await_resumption`")]
    pub fn resumes(self, timeout: Duration) -> Option<Duration> {
        self.await_resumption(timeout)
    }
}

impl DiskFaultKind {
    /// The former name of [`Self::is_silent_loss`].
    #[deprecated(note = "renamed to `is_silent_loss`")]
    pub fn is_lie(self) -> bool {
        self.is_silent_loss()
    }

    /// The former name of [`Self::needs_fuse`].
    #[deprecated(note = "renamed to `needs_fuse`")]
    pub fn takes_fuse(self) -> bool {
        self.needs_fuse()
    }

    /// The former name of [`Self::affects_fsync`].
    #[deprecated(note = "renamed to `affects_fsync`")]
    pub fn is_about_fsync(self) -> bool {
        self.affects_fsync()
    }

    /// The former name of [`Self::limits_space`].
    #[deprecated(note = "renamed to `limits_space`")]
    pub fn is_about_room(self) -> bool {
        self.limits_space()
    }

    /// The former name of [`Self::is_detectable`].
    #[deprecated(note = "renamed to `is_detectable`")]
    pub fn is_noticed(self) -> bool {
        self.is_detectable()
    }
}

impl Nemesis {
    /// The former name of [`Self::is_combined`].
    #[deprecated(note = "renamed to `is_combined`")]
    pub fn is_a_choice(self) -> bool {
        self.is_combined()
    }
}

impl Fault {
    /// The former name of [`Self::is_background_latency`].
    #[deprecated(note = "renamed to `is_background_latency`")]
    pub fn is_distance(&self) -> bool {
        self.is_background_latency()
    }
}

impl FaultClass {
    /// The former name of [`Self::uses_admin_commands`].
    #[deprecated(note = "renamed to `uses_admin_commands`")]
    pub fn is_offered_by_target(self) -> bool {
        self.uses_admin_commands()
    }
}

impl Targets {
    /// The former name of [`Self::max_nodes`].
    #[deprecated(note = "renamed to `max_nodes`")]
    pub fn most(&self, count: u16) -> usize {
        self.max_nodes(count)
    }
}

impl Schedule {
    /// The former name of [`Self::disk_fault_kinds`].
    #[deprecated(note = "renamed to `disk_fault_kinds`")]
    pub fn ailments(&self) -> BTreeSet<DiskFaultKind> {
        self.disk_fault_kinds()
    }

    /// The former name of [`Self::admin_command_kinds`].
    #[deprecated(note = "renamed to `admin_command_kinds`")]
    pub fn orders(&self) -> BTreeSet<AdminCommandKind> {
        self.admin_command_kinds()
    }
}

impl Injector<'_> {
    /// The former name of [`Self::retry_failed_heals`].
    #[deprecated(note = "renamed to `retry_failed_heals`")]
    pub fn heal_left(&self, records: &mut [FaultRecord]) {
        self.retry_failed_heals(records);
    }
}

impl Interpreter<'_> {
    /// The former name of [`Self::observe`].
    #[deprecated(note = "renamed to `observe`")]
    pub fn look(&mut self, observed: &Observation, time_ns: u64) -> Turn {
        self.observe(observed, time_ns)
    }
}

impl Starved {
    /// The former name of [`Self::reached_limit`].
    #[deprecated(note = "renamed to `reached_limit`")]
    pub fn met(&self) -> bool {
        self.reached_limit()
    }
}
