//! The plan: the complete, validated configuration of one run.
//!
//! ```text
//!   flags ──────▶ Draft ─┐
//!                        ├─ Draft::or ─▶ Draft ─ validate ─▶ Plan ─▶ ResolvedPlan ─▶ plan.toml
//!   plan file ──▶ Draft ─┘                          │
//!                                                   └ generates the fault schedule from the seed
//! ```
//!
//! A plan lists every fault, so a stored plan injects the same faults even if a later version of
//! the planner would generate different ones.
//!
//! A campaign identifies each run by a hash of its stored plan.

mod capabilities;
mod closing;
mod disk;
mod draft;
mod episodes;
mod error;
mod external;
mod generation;
mod guarantees;
mod header;
mod layer;
mod library;
mod nemeses;
mod recipe;
mod resolved;
mod sandbox;
mod scenario;
mod schedule;
mod size;
mod stored;
mod themes;
mod timing;
mod validation;
mod worker;
mod workload;

pub(crate) use capabilities::Capabilities;
pub(crate) use closing::ClosingSteps;
pub(crate) use disk::DiskSetting;
pub(crate) use draft::{Draft, is_blank, read};
pub(crate) use error::PlanError;
pub(crate) use guarantees::components;
pub(crate) use layer::over;
#[cfg(test)]
use library::SCENARIOS;
pub(crate) use library::{is_built_in, scenario, summaries};
pub(crate) use nemeses::Nemeses;
pub(crate) use resolved::{BackendChoices, ResolvedPlan};
pub(crate) use sandbox::SandboxSetting;
pub(crate) use scenario::Scenario;
pub(crate) use themes::{THEMES, built_in_themes};
pub(crate) use worker::Worker;
pub(crate) use workload::read_workload;

use self::episodes::Episodes;
use self::schedule::ExcludedFaults;
use self::timing::FaultTiming;
use crate::config::capacity::Capacity;
use crate::config::guarantees::Guarantees;
use crate::config::level::RequestedLevels;
use crate::config::span::Span;
use crate::custom::{self, Definition, OperationKinds};
use crate::maelstrom;
use crate::target::parts::Parts;
use crate::target::system::Description;
use crate::target::{System, Targets};
use ordeal_nemesis::disk::Directories;
use ordeal_nemesis::internal::{ClusterModel, FaultKind, FaultPlan, ScheduledFault, Topology};
use ordeal_nemesis::network::{BackendPreference, TcpBackoff};
use ordeal_workloads::mix::{KeyLifetimes, RequestSettings};
use ordeal_workloads::workload::Workload;
use ordeal_workloads::{Mix, WorkloadName};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The version of the plan format.
pub(crate) const FORMAT: u32 = 1;

/// The complete configuration of a run. [`Draft::validate`] creates one, and [`Plan::stored`] reads
/// one back.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub(crate) struct Plan {
    /// The version of the plan format.
    pub(crate) format: u32,
    /// The name of the target.
    pub(crate) target: String,
    /// The name of the workload that clients run.
    #[serde(deserialize_with = "stored::workload_name")]
    pub(crate) workload: WorkloadName,
    /// The levels that the user requested. `guarantees` already reflects them.
    pub(crate) level: Option<RequestedLevels>,
    /// The loss window that the user requested. `guarantees` already reflects it.
    pub(crate) loss_window: Option<Span>,
    /// The nemeses, which determine the kinds of faults in a generated schedule.
    pub(crate) nemesis: Nemeses,
    /// The number of nodes in the initial cluster.
    pub(crate) nodes: u16,
    /// The kind of sandbox. A run that does without namespaces records that here.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) sandbox: SandboxSetting,
    /// The requested network backend.
    pub(crate) network: BackendPreference,
    /// The requested disk fault backend.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) disk: DiskSetting,
    /// The capacity of each disk, if it differs from the target's or the default.
    pub(crate) disk_capacity: Option<Capacity>,
    /// Whether faults begin while the installation is still new, and has not been flushed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) crash_first_start: bool,
    /// The duration of the main phase, during which faults are injected and healed. Episodes and
    /// scenarios may finish sooner.
    pub(crate) time: Span,
    /// The durations of the faults and the gaps between them.
    #[serde(flatten)]
    pub(crate) timing: FaultTiming,
    /// The steps between recovery and the final reads.
    #[serde(flatten)]
    pub(crate) closing: ClosingSteps,
    /// The time that clients run before the main phase starts.
    pub(crate) warm_up: Span,
    /// The total request rate of all workers, in operations per second.
    pub(crate) rate: u32,
    /// The number of standard workers.
    pub(crate) concurrency: u32,
    /// The number of additional workers that have a longer timeout.
    #[serde(rename = "patient", alias = "long_timeout_clients")]
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) long_timeout_clients: u32,
    /// The number of additional workers that only read and have a short timeout.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) readers: u32,
    /// The rule for when workers stop writing a key and create a new one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) key_lifetimes: KeyLifetimes,
    /// The request timeout of a standard worker.
    pub(crate) op_timeout: Span,
    /// The timeout of requests that read all data and so take longer as it grows: the set
    /// workload's recovery probe and the final reads.
    #[serde(rename = "whole_read_timeout", alias = "full_read_timeout")]
    #[serde(default = "stored::unset")]
    pub(crate) full_read_timeout: Span,
    /// The time after the last heal within which every node must serve requests again.
    pub(crate) recovery_bound: Span,
    /// The seed from which every random choice is derived.
    pub(crate) seed: u64,
    /// Whether the main phase ends as soon as a violation is certain.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) stop_on_violation: bool,
    /// The seeded defects that are enabled in the target.
    pub(crate) defects: Vec<String>,
    /// The rule for when directory entries become durable on simulated disks.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) directories: Directories,
    /// The limit on TCP's retransmission backoff.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) tcp_backoff: TcpBackoff,
    /// Whether faults may destroy more data than a cluster of this size can tolerate.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) unsurvivable: bool,
    /// The executable to run instead of the bundled node.
    pub(crate) node_binary: Option<PathBuf>,
    /// Additional command-line flags for every node.
    pub(crate) node_flags: Vec<String>,
    /// For targets without leader election: the time that a majority may be without a primary
    /// before the harness promotes another node.
    pub(crate) promote_after: Option<Span>,
    /// The fault classes that were excluded when the schedule was generated, each with the reason.
    #[serde(rename = "left_out", alias = "excluded_faults")]
    #[serde(default, skip_serializing_if = "ExcludedFaults::is_empty")]
    pub(crate) excluded_faults: ExcludedFaults,
    /// Whether the release that generated the schedule added admin commands between its faults.
    #[serde(rename = "orders_between", alias = "admin_commands")]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) admin_commands: bool,
    /// The faults in order of injection. Their times are relative to the start of the main phase.
    #[serde(default, rename = "fault")]
    pub(crate) schedule: FaultPlan,
    /// A script that replaces the schedule.
    pub(crate) scenario: Option<Scenario>,
    /// The episodes that replace the schedule.
    #[serde(flatten)]
    pub(crate) episodes: Episodes,
    /// The workloads and weights of the `mixed` workload, or `None` for the default mix.
    pub(crate) mix: Option<Mix>,
    /// The user's own workload, if `workload` is `custom`.
    pub(crate) custom: Option<Definition>,
    /// The settings of a Maelstrom test, which replace the workload's requests and the client.
    pub(crate) maelstrom: Option<maelstrom::Settings>,
    /// The guarantees that the run is checked for.
    #[serde(default, skip_serializing_if = "Guarantees::is_empty")]
    pub(crate) guarantees: Guarantees,
    /// The target options that the user set.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) options: BTreeMap<String, String>,
    /// The description of an external target, or `None` for a target that is implemented in Rust.
    pub(crate) system: Option<Description>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Plan {
    /// Creates the workload that the plan's clients run.
    pub(crate) fn load(&self) -> Box<dyn Workload> {
        if let Some(definition) = &self.custom {
            return custom::load(definition);
        }
        let settings = self.request_settings();
        if let Some(test) = &self.maelstrom {
            return maelstrom::load(test, self.concurrency, settings);
        }
        match &self.mix {
            Some(mix) => mix.build_with(self.concurrency, settings),
            None => self.workload.build_with(self.concurrency, settings),
        }
    }

    /// Returns the settings that select the requests of the workload.
    pub(crate) fn request_settings(&self) -> RequestSettings {
        RequestSettings::default()
            .with_key_lifetimes(self.key_lifetimes)
            .with_deletes(self.capabilities().has_deletes)
    }

    /// Returns the name of the workload as reports show it.
    pub(crate) fn workload_name(&self) -> &str {
        if let Some(test) = &self.maelstrom {
            return test.workload.name();
        }
        if !self.capabilities().has_history {
            return "test-commands";
        }
        let custom = self.custom.as_ref();
        custom.map_or(self.workload.as_str(), |custom| &custom.name)
    }

    /// Returns the meaning of the workload's operation names.
    pub(crate) fn kinds(&self) -> OperationKinds {
        OperationKinds::of(self.custom.as_ref())
    }

    /// Returns the target under test.
    pub(crate) fn resolve_target(&self, targets: &Targets) -> Parts {
        match &self.system {
            None => targets
                .get(&self.target)
                .expect("a validated plan names a known target")
                .clone()
                .into(),
            Some(system) => {
                let system = System::new(system.clone(), &self.options);
                let system = Arc::new(system.expect("a validated plan has a valid description"));
                let parts = Parts {
                    target: system.clone(),
                    programs: system.clone(),
                    driver: system,
                };
                let Some(test) = &self.maelstrom else {
                    return parts;
                };
                let has_faults = !self.faults().faults.is_empty();
                maelstrom::with_hub(parts, test, (self.nodes, self.seed, has_faults))
            }
        }
    }

    /// Returns the path of the `target.toml` that the user named, if the target comes from one.
    pub(crate) fn target_file(&self) -> Option<&Path> {
        self.system.as_ref()?.source.as_deref()
    }

    /// Returns the roles of the plan's nodes.
    pub(crate) fn topology(&self) -> Topology {
        match &self.system {
            Some(system) => system.topology(self.nodes),
            None => Topology::uniform(self.nodes),
        }
    }

    /// Returns the topology, and the faults that the target's description declares.
    pub(crate) fn model(&self) -> ClusterModel {
        match &self.system {
            Some(system) => system.model(self.nodes),
            None => ClusterModel::new(self.topology()),
        }
    }

    /// Returns the name of the scenario if there is one, and of the nemesis otherwise.
    pub(crate) fn nemesis_name(&self) -> String {
        match &self.scenario {
            Some(scenario) => scenario.name.clone(),
            None => self.nemesis.to_string(),
        }
    }

    /// Returns the number of nodes to start: the initial cluster, plus the spares that membership
    /// changes add to it.
    pub(crate) fn processes(&self) -> u16 {
        self.nodes + self.faults().spares(self.nodes)
    }

    /// Returns the planned faults. For a scenario or episodes, returns the possible faults, with
    /// example nodes for the variables that are bound only at run time.
    pub(crate) fn faults(&self) -> Cow<'_, FaultPlan> {
        match &self.scenario {
            Some(scenario) => Cow::Owned(scenario.possible(&self.model())),
            None if self.episodes.is_empty() => Cow::Borrowed(&self.schedule),
            None => Cow::Borrowed(&self.episodes.possible),
        }
    }

    /// Returns the plan with only the fault `planned`.
    pub(crate) fn with_only_fault(&self, planned: ScheduledFault) -> Plan {
        let mut plan = self.clone();
        (plan.scenario, plan.episodes) = (None, Episodes::default());
        plan.schedule.faults = vec![planned];
        (plan.timing.await_elections, plan.timing.await_recovery) = (true, false);
        plan
    }

    /// Returns true if the plan passes the validation of a plan file.
    pub(crate) fn can_be_run(&self, targets: &Targets) -> bool {
        let draft: Result<Draft, _> = toml::from_str(&self.to_toml());
        draft.is_ok_and(|draft| draft.validate(targets, || self.seed).is_ok())
    }

    /// Returns true if any planned fault changes a node's clock.
    pub(crate) fn sets_clocks(&self) -> bool {
        self.classes().contains_key(&FaultKind::Clock)
    }

    /// Returns the number of planned faults in each class.
    pub(crate) fn classes(&self) -> BTreeMap<FaultKind, usize> {
        let mut classes = BTreeMap::new();
        for ScheduledFault { fault, .. } in &self.faults().faults {
            *classes.entry(fault.class()).or_default() += 1;
        }
        classes
    }
}
