//! The keys of a stored plan, and their conversion to and from a [`Plan`].

use super::Plan;
use super::closing::ClosingSteps;
use super::disk::DiskSetting;
use super::faults::{Episodes, FaultKeys};
use super::nemeses::Nemeses;
use super::pace::Measurable;
use super::sandbox::SandboxSetting;
use super::scenario::Scenario;
use super::schedule::ExcludedFaults;
use super::settings::{
    BackendSettings, CheckSettings, ClientSettings, ClusterSettings, InjectionSettings,
    PhaseSettings,
};
use super::timing::FaultTiming;
use super::workload::NO_WORKLOAD;
use crate::config::capacity::Capacity;
use crate::config::guarantees::Guarantees;
use crate::config::level::RequestedLevels;
use crate::config::span::Span;
use crate::custom::Definition;
use crate::maelstrom;
use crate::target::system::Description;
use ordeal_nemesis::disk::Directories;
use ordeal_nemesis::internal::FaultPlan;
use ordeal_nemesis::network::{BackendPreference, TcpBackoff};
use ordeal_workloads::mix::KeyLifetimes;
use ordeal_workloads::{Mix, WorkloadName};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// The contents of a `plan.toml`. The names and the order of its keys must not change, because a
/// campaign identifies each run by a hash of the text.
#[derive(Serialize, Deserialize)]
pub(super) struct PlanFile {
    format: u32,
    target: String,
    #[serde(deserialize_with = "workload_name", serialize_with = "name_or_none")]
    workload: Option<WorkloadName>,
    level: Option<RequestedLevels>,
    loss_window: Option<Span>,
    nemesis: Nemeses,
    nodes: u16,
    #[serde(default, skip_serializing_if = "is_default")]
    sandbox: SandboxSetting,
    network: BackendPreference,
    #[serde(default, skip_serializing_if = "is_default")]
    disk: DiskSetting,
    disk_capacity: Option<Capacity>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    crash_first_start: bool,
    time: Span,
    #[serde(flatten)]
    timing: FaultTiming,
    #[serde(flatten)]
    closing: ClosingSteps,
    warm_up: Span,
    rate: u32,
    concurrency: u32,
    #[serde(rename = "patient", alias = "long_timeout_clients")]
    #[serde(default, skip_serializing_if = "is_default")]
    long_timeout_clients: u32,
    #[serde(default, skip_serializing_if = "is_default")]
    readers: u32,
    #[serde(default, skip_serializing_if = "is_default")]
    key_lifetimes: KeyLifetimes,
    op_timeout: Span,
    #[serde(rename = "whole_read_timeout", alias = "full_read_timeout")]
    #[serde(default = "unset")]
    full_read_timeout: Span,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    measure: BTreeSet<Measurable>,
    measured_rate: Option<u32>,
    recovery_bound: Span,
    min_rounds: Option<u32>,
    min_operations: Option<u32>,
    seed: u64,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    stop_on_violation: bool,
    defects: Vec<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    directories: Directories,
    #[serde(default, skip_serializing_if = "is_default")]
    tcp_backoff: TcpBackoff,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    unsurvivable: bool,
    node_binary: Option<PathBuf>,
    node_flags: Vec<String>,
    promote_after: Option<Span>,
    #[serde(rename = "left_out", alias = "excluded_faults")]
    #[serde(default, skip_serializing_if = "ExcludedFaults::is_empty")]
    excluded_faults: ExcludedFaults,
    #[serde(rename = "orders_between", alias = "admin_commands")]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    admin_commands: bool,
    #[serde(rename = "fault")]
    schedule: Option<FaultPlan>,
    scenario: Option<Scenario>,
    #[serde(flatten)]
    episodes: Episodes,
    mix: Option<Mix>,
    custom: Option<Definition>,
    maelstrom: Option<maelstrom::Settings>,
    #[serde(default, skip_serializing_if = "Guarantees::is_empty")]
    guarantees: Guarantees,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    options: BTreeMap<String, String>,
    system: Option<Description>,
}

impl From<Plan> for PlanFile {
    fn from(plan: Plan) -> Self {
        let faults = plan.faults.keys();
        PlanFile {
            format: plan.format,
            target: plan.cluster.target,
            workload: plan.clients.has_workload.then_some(plan.clients.workload),
            level: plan.checks.level,
            loss_window: plan.checks.loss_window,
            nemesis: plan.injection.nemesis,
            nodes: plan.cluster.nodes,
            sandbox: plan.backends.sandbox,
            network: plan.backends.network,
            disk: plan.backends.disk,
            disk_capacity: plan.backends.disk_capacity,
            crash_first_start: plan.phases.crash_first_start,
            time: plan.phases.time,
            timing: plan.injection.timing,
            closing: plan.phases.closing,
            warm_up: plan.phases.warm_up,
            rate: plan.clients.rate,
            concurrency: plan.clients.concurrency,
            long_timeout_clients: plan.clients.long_timeout_clients,
            readers: plan.clients.readers,
            key_lifetimes: plan.clients.key_lifetimes,
            op_timeout: plan.clients.op_timeout,
            full_read_timeout: plan.clients.full_read_timeout,
            measure: plan.clients.measure,
            measured_rate: plan.clients.measured_rate,
            recovery_bound: plan.phases.recovery_bound,
            min_rounds: plan.checks.min_rounds,
            min_operations: plan.checks.min_operations,
            seed: plan.seed,
            stop_on_violation: plan.phases.stop_on_violation,
            defects: plan.cluster.defects,
            directories: plan.backends.directories,
            tcp_backoff: plan.backends.tcp_backoff,
            unsurvivable: plan.injection.unsurvivable,
            node_binary: plan.cluster.node_binary,
            node_flags: plan.cluster.node_flags,
            promote_after: plan.cluster.promote_after,
            excluded_faults: plan.injection.excluded_faults,
            admin_commands: plan.injection.admin_commands,
            schedule: faults.schedule,
            scenario: faults.scenario,
            episodes: faults.episodes,
            mix: plan.clients.mix,
            custom: plan.clients.custom,
            maelstrom: plan.clients.maelstrom,
            guarantees: plan.checks.guarantees,
            options: plan.cluster.options,
            system: plan.cluster.system,
        }
    }
}

impl From<PlanFile> for Plan {
    fn from(file: PlanFile) -> Self {
        let faults = FaultKeys {
            schedule: file.schedule,
            scenario: file.scenario,
            episodes: file.episodes,
        };
        Plan {
            format: file.format,
            seed: file.seed,
            cluster: ClusterSettings {
                target: file.target,
                system: file.system,
                options: file.options,
                nodes: file.nodes,
                node_binary: file.node_binary,
                node_flags: file.node_flags,
                defects: file.defects,
                promote_after: file.promote_after,
            },
            backends: BackendSettings {
                sandbox: file.sandbox,
                network: file.network,
                tcp_backoff: file.tcp_backoff,
                disk: file.disk,
                prefers_fuse: false,
                disk_capacity: file.disk_capacity,
                directories: file.directories,
            },
            clients: ClientSettings {
                workload: file.workload.unwrap_or(WorkloadName::CUSTOM),
                has_workload: file.workload.is_some(),
                mix: file.mix,
                custom: file.custom,
                maelstrom: file.maelstrom,
                key_lifetimes: file.key_lifetimes,
                rate: file.rate,
                concurrency: file.concurrency,
                long_timeout_clients: file.long_timeout_clients,
                readers: file.readers,
                op_timeout: file.op_timeout,
                full_read_timeout: file.full_read_timeout,
                measure: file.measure,
                measured_rate: file.measured_rate,
            },
            phases: PhaseSettings {
                crash_first_start: file.crash_first_start,
                warm_up: file.warm_up,
                time: file.time,
                stop_on_violation: file.stop_on_violation,
                recovery_bound: file.recovery_bound,
                closing: file.closing,
            },
            injection: InjectionSettings {
                nemesis: file.nemesis,
                timing: file.timing,
                unsurvivable: file.unsurvivable,
                excluded_faults: file.excluded_faults,
                event_obstacle: None,
                admin_commands: file.admin_commands,
            },
            checks: CheckSettings {
                level: file.level,
                loss_window: file.loss_window,
                guarantees: file.guarantees,
                min_rounds: file.min_rounds,
                min_operations: file.min_operations,
            },
            faults: faults.into(),
        }
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Returns the sentinel value that stands for a duration that the file does not set.
pub(super) const fn unset() -> Span {
    Span::from_millis(0)
}

/// Deserializes the name of a built-in workload, `custom` or `none`.
fn workload_name<'de, D: Deserializer<'de>>(from: D) -> Result<Option<WorkloadName>, D::Error> {
    match String::deserialize(from)? {
        name if name == WorkloadName::CUSTOM.as_str() => Ok(Some(WorkloadName::CUSTOM)),
        name if name == NO_WORKLOAD => Ok(None),
        name => name.parse().map(Some).map_err(serde::de::Error::custom),
    }
}

fn name_or_none<S: Serializer>(name: &Option<WorkloadName>, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(name.map_or(NO_WORKLOAD, WorkloadName::as_str))
}
