//! The stored form of a plan: the `plan.toml` in a run directory.
//!
//! A stored plan is read back verbatim, whether or not this machine has the target or the backends
//! that it names. A plan that is to be run again goes through [`Draft`](super::Draft) instead.

use super::backends::{BackendChoices, BackendSettings, DiskSetting, SandboxSetting};
use super::checks::CheckSettings;
use super::clients::{ClientSettings, Measurable, NO_WORKLOAD, check_custom};
use super::cluster::ClusterSettings;
use super::error::PlanError;
use super::faults::{Episodes, Faults};
use super::files::read_text;
use super::injection::{ExcludedFaults, FaultTiming, InjectionSettings};
use super::nemeses::Nemeses;
use super::phases::{ClosingSteps, PhaseSettings};
use super::scenario::Scenario;
use super::{FORMAT, Plan};
use crate::config::capacity::Capacity;
use crate::config::guarantees::Guarantees;
use crate::config::level::RequestedLevels;
use crate::config::span::Span;
use crate::config::toml_file;
use crate::custom::Definition;
use crate::maelstrom;
use crate::store::confined;
use crate::target::system::Description;
use ordeal_nemesis::disk::Directories;
use ordeal_nemesis::internal::FaultPlan;
use ordeal_nemesis::network::{BackendPreference, TcpBackoff};
use ordeal_workloads::mix::KeyLifetimes;
use ordeal_workloads::{Mix, WorkloadName};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// The minimum timeout of a read of all data, for stored plans from versions that did not record
/// that timeout.
const FULL_READ_TIMEOUT: Span = Span::from_secs(10);

/// Reads the stored plan of a run.
///
/// # Errors
/// If the file is unreadable, or is not a plan that a run could have written.
pub(crate) fn read_stored(path: &Path) -> Result<Plan, PlanError> {
    let malformed = |reason| PlanError::Malformed {
        path: path.to_owned(),
        reason,
    };
    confined::entry(path).map_err(|error| PlanError::Invalid(error.to_string()))?;
    let mut plan: Plan = toml_file::parse(&read_text(path)?).map_err(malformed)?;
    if plan.format != FORMAT {
        return Err(PlanError::Format(plan.format));
    }

    check_settings(&plan).map_err(malformed)?;
    check_faults(&mut plan).map_err(|error| malformed(error.to_string()))?;

    let clients = &mut plan.clients;
    if clients.full_read_timeout == unset() {
        clients.full_read_timeout = clients.op_timeout.max(FULL_READ_TIMEOUT);
    }
    Ok(plan)
}

/// Reads the backends that a run recorded in its stored plan.
///
/// # Errors
/// If the file is unreadable or malformed.
pub(crate) fn read_backend_choices(path: &Path) -> Result<BackendChoices, PlanError> {
    toml_file::parse(&read_text(path)?).map_err(|reason| PlanError::Malformed {
        path: path.to_owned(),
        reason,
    })
}

/// Checks the settings on which the checks and the reports rely.
fn check_settings(plan: &Plan) -> Result<(), String> {
    let nodes = plan.cluster.nodes;
    if nodes == 0 {
        return Err("nodes must be at least 1, got 0".to_owned());
    }
    if let Some(system) = &plan.cluster.system {
        system
            .check_roles(Some(nodes))
            .map_err(|error| error.to_string())?;
    }
    plan.checks.guarantees.check()?;

    let is_named = plan.capabilities().has_named_workload;
    let workload = is_named.then_some(plan.clients.workload.as_str());
    check_custom(workload, plan.clients.custom.as_ref())
}

/// Checks the nemesis and the steps, and derives the possible faults of episodes.
fn check_faults(plan: &mut Plan) -> Result<(), PlanError> {
    let model = plan.cluster.model();
    let episodes = plan.faults.episode_keys();
    Nemeses::parse(
        &plan.injection.nemesis.to_string(),
        &model,
        &episodes.names(),
    )?;

    match &plan.faults {
        Faults::Episodes(_) => {
            plan.faults = Faults::Episodes(episodes.checked(&model, plan.injection.unsurvivable)?);
        }
        Faults::Scenario(scenario) => {
            if let Err(error) = scenario.script.check_in(&model) {
                return Err(PlanError::Invalid(format!("step {}: {error}", error.step)));
            }
        }
        Faults::Schedule(_) | Faults::Session(_) => {}
    }
    Ok(())
}

/// The contents of a `plan.toml`. The names and the order of its keys must not change, because a
/// campaign identifies each run by a hash of the text.
#[derive(Serialize, Deserialize)]
pub(crate) struct PlanFile {
    /// The comment in the first line, if there is one. It is not read back.
    #[serde(skip)]
    comment: Option<String>,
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

impl PlanFile {
    pub(crate) fn of(plan: &Plan) -> Self {
        let comment = substitute_leader_comment(plan);
        let plan = plan.clone();
        let episodes = plan.faults.episode_keys();
        let (schedule, scenario) = match plan.faults {
            Faults::Schedule(schedule) => (Some(schedule), None),
            Faults::Scenario(scenario) => (Some(FaultPlan::default()), Some(scenario)),
            Faults::Episodes(_) if !episodes.list.is_empty() => (None, None),
            // If every round was removed, `fault = []` keeps a rerun from generating new ones.
            Faults::Episodes(_) | Faults::Session(_) => (Some(FaultPlan::default()), None),
        };

        PlanFile {
            comment,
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
            schedule,
            scenario,
            episodes,
            mix: plan.clients.mix,
            custom: plan.clients.custom,
            maelstrom: plan.clients.maelstrom,
            guarantees: plan.checks.guarantees,
            options: plan.cluster.options,
            system: plan.cluster.system,
        }
    }

    pub(super) fn to_toml(&self) -> String {
        let keys = toml::to_string(self).expect("a plan serializes to TOML");
        match &self.comment {
            Some(comment) => format!("# {comment}\n{keys}"),
            None => keys,
        }
    }

    /// Returns the text whose hash identifies the plan in a campaign.
    pub(crate) fn identity(mut self) -> String {
        // Earlier releases hashed plans without the keys for waiting and measuring. Clearing those
        // keys omits them from the text, so that the hashes of their campaigns still match.
        self.timing.await_elections = false;
        self.timing.await_recovery = false;
        self.measure.clear();

        // A campaign can be split across machines, each of which may have built the target in
        // another directory. The target's files are therefore not part of the identity.
        self.node_binary = None;
        if let Some(system) = &mut self.system {
            system.embedded_files.clear();
            system.programs.clear();
        }
        self.to_toml()
    }
}

/// Returns the comment with which earlier releases noted a substitute for the leader. Its wording
/// must not change; see [`ClusterSettings::uses_protocol_2`].
fn substitute_leader_comment(plan: &Plan) -> Option<String> {
    let reports_leader = plan.capabilities().reports_leader;
    if plan.cluster.uses_protocol_2() || !plan.needs_substitute_leader(reports_leader) {
        return None;
    }
    let substitute = match plan.cluster.fixed_primary() {
        Some(primary) => format!("{primary} always does"),
        None => "another node stands for it every 5 s".to_owned(),
    };
    Some(format!("nobody says who leads: {substitute}"))
}

impl From<PlanFile> for Plan {
    fn from(file: PlanFile) -> Self {
        let faults = if let Some(scenario) = file.scenario {
            Faults::Scenario(scenario)
        } else if file.episodes.list.is_empty() {
            Faults::Schedule(file.schedule.unwrap_or_default())
        } else {
            Faults::Episodes(file.episodes)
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
                event_obstacle: None,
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
                admin_commands: file.admin_commands,
            },
            checks: CheckSettings {
                level: file.level,
                loss_window: file.loss_window,
                guarantees: file.guarantees,
                min_rounds: file.min_rounds,
                min_operations: file.min_operations,
            },
            faults,
        }
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Returns the sentinel value for a duration that the file does not set.
const fn unset() -> Span {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{ResolvedPlan, scenario, validate};
    use crate::target::Targets;
    use crate::tests::{draft, plan};

    fn read(text: &str) -> Result<Plan, PlanError> {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("plan.toml");
        std::fs::write(&path, text).unwrap();
        read_stored(&path)
    }

    #[test]
    fn stored_plan_round_trips() {
        let stale_read = scenario(Path::new("stale-read")).unwrap();
        for draft in [draft(""), stale_read, draft("target = 'etcd'")] {
            let plan = validate(draft, &Targets::default(), || 7).unwrap();
            let backends: BackendChoices = toml::from_str("network_used = 'iptables'").unwrap();
            let resolved = ResolvedPlan { plan, backends };
            let text = resolved.to_toml();
            let plan = read(&text).unwrap();
            let backends = toml::from_str(&text).unwrap();
            assert_eq!((&plan, &backends), (&resolved.plan, &resolved.backends));
            assert_eq!(ResolvedPlan { plan, backends }.to_toml(), text);
        }
    }

    #[test]
    fn keys_missing_from_older_plans_get_defaults() {
        let text = plan("").unwrap().to_toml();
        let absent = ["whole_read_timeout", "patient", "readers"];
        let is_kept = |line: &&str| !absent.iter().any(|key| line.starts_with(key));
        let lines: Vec<&str> = text.lines().filter(is_kept).collect();
        let plan = read(&lines.join("\n")).unwrap();
        assert_eq!(plan.clients.full_read_timeout, Span::from_secs(10));
        assert_eq!(
            (plan.clients.long_timeout_clients, plan.clients.readers),
            (0, 0)
        );
    }

    #[test]
    fn only_new_plans_get_zipf_key_lifetimes() {
        let rerun = |text: &str| plan(text).unwrap().clients.key_lifetimes;
        let text = plan("").unwrap().to_toml();
        assert_eq!(rerun(&text), KeyLifetimes::Zipf);
        let released = text.replace("key_lifetimes = \"zipf\"\n", "");
        assert_eq!(rerun(&released), KeyLifetimes::Fixed);
        assert_eq!(
            read(&released).unwrap().clients.key_lifetimes,
            KeyLifetimes::Fixed
        );
    }

    #[test]
    fn invalid_stored_plans_are_rejected() {
        let plan = plan("").unwrap();
        let text = plan.to_toml();
        let no_nodes = read(&text.replace(&format!("nodes = {}", plan.cluster.nodes), "nodes = 0"));
        let Err(PlanError::Malformed { reason, .. }) = no_nodes else {
            panic!("{no_nodes:?}");
        };
        insta::assert_snapshot!(reason);
        let later = read(&text.replace("format = 1", "format = 9"));
        assert!(matches!(later, Err(PlanError::Format(9))), "{later:?}");
        let other = read("target = 1");
        assert!(matches!(other, Err(PlanError::Malformed { .. })));
    }

    #[test]
    fn waiting_does_not_change_a_plans_identity() {
        let waiting = plan("nemesis = 'kill'").unwrap();
        let fixed =
            plan("nemesis = 'kill'; await_elections = false; await_recovery = false; measure = []");
        assert_eq!(PlanFile::of(&waiting).identity(), fixed.unwrap().to_toml());
    }
}
