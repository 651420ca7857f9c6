//! Items for the `ordeal` crate. They are not part of the stable API.
//!
//! These are the current types of the crate. The released ones are conversions in `compat`.

pub use crate::{
    aim::{Aim, Region},
    backend::declared::{CustomStep, DeclaredFaults},
    clock::{ClockUsage, TimeInterface, UntranslatedUse},
    crash_point::{CrashPoint, DiskOperation, PointTrigger},
    deadline::{Deadline, DeadlineClock, WaitEnd, Waiter},
    disk::{
        crash_points::CrashPoints,
        inventory::Inventory,
        line_file::LineFile,
        sink::{Sink, Writer},
    },
    doctor::{choose_network, seccomp::choose_disks, unprivileged::examine_unprivileged},
    engine::{
        AimedProgress, Answers, Break, Cluster, Demand, ElectionResult, Engine, EngineSettings,
        FaultRequest, FaultStatus, Halt, Lag, Limits, ListedSteps, NumberedStep, Outage, Outcome,
        Policy, RoundRecord, StepSource, Successes,
    },
    episode::{
        Budget, Episode, EpisodeListener, EpisodeRecord, Forecast, Packed, Passes, PossibleFaults,
        Round, Subject, Theme, Traffic, deal, estimate, extension_factor, pack, play,
        possible_faults, seeds_of_cycle,
    },
    event_kind::EventKind,
    fault::{
        ActionSpec, FaultKind,
        admin::proposal::Proposal,
        chase::Chase,
        declared::{CustomFault, VersionChange},
        gate::Gate,
        hold::Hold,
        injection::{FaultDriver, FaultReport, FaultUpdate, election::takes_out_leader},
        model::{ClusterModel, CustomDeclaration, DataOperation, is_reserved},
        spec::{FaultSpec, ScheduledFault, Selector},
    },
    injector::{
        pacing::{PacedRun, Pacing},
        unhealed::may_change_members,
    },
    mark::Mark,
    network::{
        gates::Gates,
        localhost::{Localhost, PortConflict},
        relay::{
            Relay,
            denial::{Denial, SocketInterface},
        },
        tap::{Segment, Tap, TapVerdict},
    },
    proof::{
        FaultEffect,
        confirmation::{Cause, Confirmation},
    },
    routing::{InterceptingDisks, route_localhost},
    sandbox::{
        guard::{enter_unprivileged, namespace_obstacle},
        outside::{OutsideProcess, OutsideView},
    },
    scenario::script::StepList,
    schedule::fault_plan::FaultPlan,
    shard::{Electorate, Shard, Sharding},
    step::{Control, Goal, Heal, Operations, Step, StepTime, Vocabulary, WaitLimit, WrittenStep},
    sys::{
        Machine, control_terminal_before_exec, copy_window_size, show_boot_id,
        use_built_in_name_services,
    },
    terms::{TermSettings, TermSource},
    topology::{Availability, Role, Topology, majority, minority},
    trigger::{
        SendTrigger, Trigger,
        events::{EventTraps, Occurrence},
        protocol::ProtocolTraps,
    },
    unprivileged::{create_relay, create_routing_relay, needs_namespaces},
};

/// Forks this process.
///
/// # Errors
///
/// Fails if the kernel refuses to create a process.
///
/// # Panics
///
/// Panics if this process has more than one thread.
pub fn fork() -> std::io::Result<nix::unistd::ForkResult> {
    crate::sys::fork_single_threaded()
}

/// Starts `command` with all signals unblocked. They stay blocked in every thread of the caller,
/// which would otherwise discard the SIGCHLD of a program that exits immediately.
///
/// # Errors
///
/// Fails if the program cannot be started.
pub fn spawn_unblocked(mut command: std::process::Command) -> std::io::Result<std::process::Child> {
    crate::sys::unblock_before_exec(&mut command);
    command.spawn()
}
