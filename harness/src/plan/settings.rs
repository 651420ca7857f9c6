//! The settings of a plan, grouped by the stage of a run that reads them.

use super::closing::ClosingSteps;
use super::disk::DiskSetting;
use super::nemeses::Nemeses;
use super::pace::Measurable;
use super::sandbox::SandboxSetting;
use super::schedule::ExcludedFaults;
use super::timing::FaultTiming;
use crate::config::capacity::Capacity;
use crate::config::guarantees::Guarantees;
use crate::config::level::RequestedLevels;
use crate::config::span::Span;
use crate::custom::Definition;
use crate::maelstrom;
use crate::target::system::Description;
use ordeal_nemesis::disk::Directories;
use ordeal_nemesis::network::{BackendPreference, TcpBackoff};
use ordeal_workloads::mix::KeyLifetimes;
use ordeal_workloads::{Mix, WorkloadName};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// The system under test, and how its nodes are started.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ClusterSettings {
    /// The name of the target.
    pub(crate) target: String,
    /// The description of an external target, or `None` for a target that is implemented in Rust.
    pub(crate) system: Option<Description>,
    /// The target options that the user set.
    pub(crate) options: BTreeMap<String, String>,
    /// The number of nodes in the initial cluster.
    pub(crate) nodes: u16,
    /// The executable to run instead of the bundled node.
    pub(crate) node_binary: Option<PathBuf>,
    /// Additional command-line flags for every node.
    pub(crate) node_flags: Vec<String>,
    /// The seeded defects that are enabled in the target.
    pub(crate) defects: Vec<String>,
    /// For targets without leader election: the time that a majority may be without a primary
    /// before the harness promotes another node.
    pub(crate) promote_after: Option<Span>,
}

/// The requested sandbox, network and disks.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct BackendSettings {
    /// The kind of sandbox. A run that does without namespaces records that here.
    pub(crate) sandbox: SandboxSetting,
    /// The requested network backend.
    pub(crate) network: BackendPreference,
    /// The limit on TCP's retransmission backoff.
    pub(crate) tcp_backoff: TcpBackoff,
    /// The requested disk fault backend.
    pub(crate) disk: DiskSetting,
    /// Whether the nodes get the simulated disk even if no fault needs it. It is not stored.
    pub(crate) prefers_fuse: bool,
    /// The capacity of each disk, if it differs from the target's or the default.
    pub(crate) disk_capacity: Option<Capacity>,
    /// The rule for when directory entries become durable on simulated disks.
    pub(crate) directories: Directories,
}

/// The workload, and the workers that run it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ClientSettings {
    /// The name of the workload that clients run.
    pub(crate) workload: WorkloadName,
    /// False for `--workload none`, with which `workload` is only a placeholder.
    pub(crate) has_workload: bool,
    /// The workloads and weights of the `mixed` workload, or `None` for the default mix.
    pub(crate) mix: Option<Mix>,
    /// The user's own workload, if `workload` is `custom`.
    pub(crate) custom: Option<Definition>,
    /// The settings of a Maelstrom test, which replace the workload's requests and the client.
    pub(crate) maelstrom: Option<maelstrom::Settings>,
    /// The rule for when workers stop writing a key and create a new one.
    pub(crate) key_lifetimes: KeyLifetimes,
    /// The total request rate of all workers, in operations per second.
    pub(crate) rate: u32,
    /// The number of standard workers.
    pub(crate) concurrency: u32,
    /// The number of additional workers that have a longer timeout.
    pub(crate) long_timeout_clients: u32,
    /// The number of additional workers that only read and have a short timeout.
    pub(crate) readers: u32,
    /// The request timeout of a standard worker.
    pub(crate) op_timeout: Span,
    /// The timeout of requests that read all data and so take longer as it grows: the set
    /// workload's recovery probe and the final reads.
    pub(crate) full_read_timeout: Span,
    /// The settings that the run has yet to derive from its warm-up.
    pub(crate) measure: BTreeSet<Measurable>,
    /// The rate that a run has derived. If `rate` differs, it is the choice of the user.
    pub(crate) measured_rate: Option<u32>,
}

/// The phases of the run, and their durations.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct PhaseSettings {
    /// Whether faults begin while the installation is still new, and has not been flushed.
    pub(crate) crash_first_start: bool,
    /// The time that clients run before the main phase starts.
    pub(crate) warm_up: Span,
    /// The duration of the main phase, during which faults are injected and healed. Episodes and
    /// scenarios may finish sooner.
    pub(crate) time: Span,
    /// Whether the main phase ends as soon as a violation is certain.
    pub(crate) stop_on_violation: bool,
    /// The time after the last heal within which every node must serve requests again.
    pub(crate) recovery_bound: Span,
    /// The steps between recovery and the final reads.
    pub(crate) closing: ClosingSteps,
}

/// The rules by which faults are selected and timed.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct InjectionSettings {
    /// The nemeses, which determine the kinds of faults in a generated schedule.
    pub(crate) nemesis: Nemeses,
    /// The durations of the faults and the gaps between them.
    pub(crate) timing: FaultTiming,
    /// Whether faults may destroy more data than a cluster of this size can tolerate.
    pub(crate) unsurvivable: bool,
    /// The fault classes that were excluded when the schedule was generated, each with the reason.
    pub(crate) excluded_faults: ExcludedFaults,
    /// The reason why this machine cannot hold a protocol event, once that is known. It is not
    /// stored.
    pub(super) event_obstacle: Option<String>,
    /// Whether the release that generated the schedule added admin commands between its faults.
    pub(crate) admin_commands: bool,
}

/// The standard to which the run is held.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct CheckSettings {
    /// The levels that the user requested. `guarantees` already reflects them.
    pub(crate) level: Option<RequestedLevels>,
    /// The loss window that the user requested. `guarantees` already reflects it.
    pub(crate) loss_window: Option<Span>,
    /// The guarantees that the run is checked for.
    pub(crate) guarantees: Guarantees,
    /// The rounds that a run needs if its time cuts it short, if the user set them.
    pub(crate) min_rounds: Option<u32>,
    /// The acknowledged operations that such a run needs, if the user set them.
    pub(crate) min_operations: Option<u32>,
}
