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

/// Defines deprecated functions. Each row is `old(parameters) -> result => module::new;`.
macro_rules! renamed_functions {
    ($(
        $old:ident $(<$lifetime:lifetime>)? ($($parameter:ident: $type:ty),* $(,)?)
            $(-> $result:ty)? => $scope:ident::$new:ident;
    )+) => {$(
        #[doc = concat!("The former name of [`", stringify!($scope), "::", stringify!($new), "`].")]
        #[deprecated = concat!("renamed to `", stringify!($new), "`")]
        #[allow(clippy::needless_arbitrary_self_type, reason = "`self` is matched as a parameter")]
        pub fn $old $(<$lifetime>)? ($($parameter: $type),*) $(-> $result)? {
            $scope::$new($($parameter),*)
        }
    )+};
}

/// Defines deprecated methods. Each row is `Type: old(parameters) -> result => new;`.
macro_rules! renamed_methods {
    ($($owner:ty: $old:ident $parameters:tt $(-> $result:ty)? => $new:ident;)+) => {$(
        impl $owner {
            renamed_functions! { $old $parameters $(-> $result)? => Self::$new; }
        }
    )+};
}

renamed_functions! {
    with_orders(schedule: Schedule, spec: &PlanSpec) -> Schedule => planner::with_admin_commands;
    with_everyday_trouble(schedule: Schedule, spec: &PlanSpec) -> Schedule
        => planner::with_background_faults;
    plan_with_compositions(spec: &PlanSpec) -> Result<Schedule, PlanError>
        => planner::plan_with_compound_faults;
    expendable_most(count: u16) -> usize => atlas::max_expendable;
    destroyed_most(schedule: &Schedule, count: u16) -> usize => atlas::max_destroyed;
    telling<'a>(lines: impl Iterator<Item = &'a str>) -> Option<&'a str>
        => process::most_relevant_line;
    enter_until(cleanup: impl FnOnce()) -> Result<Sandbox, SandboxError>
        => sandbox::enter_with_cleanup;
}

renamed_methods! {
    Processes: fitted(
        network: &dyn Network,
        commands: BTreeMap<Node, NodeCommand>,
        on_exit: impl Fn(UnexpectedExit) + Send + Sync + 'static,
        options: &SpawnOptions,
    ) -> Self => with_options;
    Processes: prepared(
        network: &dyn Network,
        commands: BTreeMap<Node, NodeCommand>,
        on_exit: impl Fn(UnexpectedExit) + Send + Sync + 'static,
        prepare: Option<Prepare>,
    ) -> Self => with_prepare_hook;
    UnexpectedExit: last_words(self: &Self) -> Option<&str> => exit_message;
    UnexpectedExit: is_by_itself(self: &Self) -> bool => is_self_terminated;
    UnexpectedExit: tells_of_memory(self: &Self) -> bool => mentions_out_of_memory;
    Row: is_spare(self: &Self) -> bool => is_optional;
    Namespace: stand_in() -> io::Result<Self> => with_all_addresses;
    OldConnection: resumes(self: Self, timeout: Duration) -> Option<Duration> => await_resumption;
    DiskFaultKind: is_lie(self: Self) -> bool => is_silent_loss;
    DiskFaultKind: takes_fuse(self: Self) -> bool => needs_fuse;
    DiskFaultKind: is_about_fsync(self: Self) -> bool => affects_fsync;
    DiskFaultKind: is_about_room(self: Self) -> bool => limits_space;
    DiskFaultKind: is_noticed(self: Self) -> bool => is_detectable;
    Nemesis: is_a_choice(self: Self) -> bool => is_combined;
    Fault: is_distance(self: &Self) -> bool => is_background_latency;
    FaultClass: is_offered_by_target(self: Self) -> bool => uses_admin_commands;
    Targets: most(self: &Self, count: u16) -> usize => max_nodes;
    Schedule: ailments(self: &Self) -> BTreeSet<DiskFaultKind> => disk_fault_kinds;
    Schedule: orders(self: &Self) -> BTreeSet<AdminCommandKind> => admin_command_kinds;
    Injector<'_>: heal_left(self: &Self, records: &mut [FaultRecord]) => retry_failed_heals;
    Interpreter<'_>: look(self: &mut Self, observed: &Observation, time_ns: u64) -> Turn => observe;
    Starved: met(self: &Self) -> bool => reached_limit;
}
