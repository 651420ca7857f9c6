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
mod count;
mod disk;
mod draft;
mod episodes;
mod error;
mod external;
mod faults;
mod generated;
mod generation;
mod guarantees;
mod header;
mod layer;
mod layout;
mod library;
mod nemeses;
mod pace;
mod protocol_events;
mod recipe;
mod resolved;
mod sandbox;
mod scenario;
mod schedule;
mod session;
mod settings;
mod size;
mod stored;
mod themes;
mod timing;
mod validation;
mod variation;
mod worker;
mod workload;

pub(crate) use capabilities::Capabilities;
pub(crate) use closing::ClosingSteps;
pub(crate) use disk::DiskSetting;
pub(crate) use draft::{Draft, is_blank, read};
pub(crate) use error::PlanError;
pub(crate) use faults::Faults;
pub(crate) use guarantees::components;
pub(crate) use layer::over;
#[cfg(test)]
use library::SCENARIOS;
pub(crate) use library::{is_built_in, scenario, summaries};
pub(crate) use pace::{Measurable, Measurement};
pub(crate) use resolved::{BackendChoices, ResolvedPlan};
pub(crate) use sandbox::SandboxSetting;
pub(crate) use session::{Journal, session};
pub(crate) use themes::{THEMES, built_in_themes};
pub(crate) use worker::Worker;
pub(crate) use workload::{NO_WORKLOAD, read_workload};

use self::settings::{
    BackendSettings, CheckSettings, ClientSettings, ClusterSettings, InjectionSettings,
    PhaseSettings,
};
use crate::custom::{self, OperationKinds};
use crate::maelstrom;
use crate::target::parts::Parts;
use crate::target::{System, Targets, uses_quorums};
use ordeal_nemesis::internal::{ClusterModel, FaultKind, FaultPlan, ScheduledFault, Topology};
use ordeal_workloads::mix::RequestSettings;
use ordeal_workloads::workload::Workload;
use serde::Deserialize;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

/// The version of the plan format.
pub(crate) const FORMAT: u32 = 1;

/// The complete configuration of a run. [`Draft::validate`] creates one, and [`Plan::stored`] reads
/// one back.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(from = "layout::PlanFile")]
#[non_exhaustive]
pub(crate) struct Plan {
    /// The version of the plan format.
    format: u32,
    /// The seed from which every random choice is derived.
    pub(crate) seed: u64,
    pub(crate) cluster: ClusterSettings,
    pub(crate) backends: BackendSettings,
    pub(crate) clients: ClientSettings,
    pub(crate) phases: PhaseSettings,
    pub(crate) injection: InjectionSettings,
    pub(crate) checks: CheckSettings,
    pub(crate) faults: Faults,
}

impl Plan {
    /// Creates the workload that the plan's clients run.
    pub(crate) fn load(&self) -> Box<dyn Workload> {
        if let Some(definition) = &self.clients.custom {
            return custom::load(definition);
        }
        let settings = self.request_settings();
        let writers = match self.clients.concurrency {
            0 => self.clients.long_timeout_clients,
            standard => standard,
        };
        if let Some(test) = &self.clients.maelstrom {
            return maelstrom::load(test, writers, settings);
        }
        match &self.clients.mix {
            Some(mix) => mix.build_with(writers, settings),
            None => self.clients.workload.build_with(writers, settings),
        }
    }

    /// Returns the settings that select the requests of the workload.
    pub(crate) fn request_settings(&self) -> RequestSettings {
        RequestSettings::default()
            .with_key_lifetimes(self.clients.key_lifetimes)
            .with_deletes(self.capabilities().has_deletes)
    }

    /// Returns the name of the workload as reports show it.
    pub(crate) fn workload_name(&self) -> &str {
        if let Some(test) = &self.clients.maelstrom {
            return test.workload.name();
        }
        if !self.clients.has_workload {
            return NO_WORKLOAD;
        }
        if !self.capabilities().has_history {
            return "test-commands";
        }
        let custom = self.clients.custom.as_ref();
        custom.map_or(self.clients.workload.as_str(), |custom| &custom.name)
    }

    /// Returns the meaning of the workload's operation names.
    pub(crate) fn kinds(&self) -> OperationKinds {
        OperationKinds::of(self.clients.custom.as_ref())
    }

    /// Returns the target under test.
    pub(crate) fn resolve_target(&self, targets: &Targets) -> Parts {
        match &self.cluster.system {
            None => targets
                .get(&self.cluster.target)
                .expect("a validated plan names a known target")
                .clone()
                .into(),
            Some(system) => {
                let system = System::new(system.clone(), &self.cluster.options);
                let system = Arc::new(system.expect("a validated plan has a valid description"));
                let parts = Parts {
                    target: system.clone(),
                    programs: system.clone(),
                    driver: system,
                };
                let Some(test) = &self.clients.maelstrom else {
                    return parts;
                };
                let has_faults = !self.possible_faults().faults.is_empty();
                maelstrom::with_hub(parts, test, self.cluster.nodes, self.seed, has_faults)
            }
        }
    }

    /// Returns the path of the `target.toml` that the user named, if the target comes from one.
    pub(crate) fn target_file(&self) -> Option<&Path> {
        self.cluster.system.as_ref()?.source.as_deref()
    }

    /// Returns the roles of the plan's nodes.
    pub(crate) fn topology(&self) -> Topology {
        match &self.cluster.system {
            Some(system) => system.topology(self.cluster.nodes),
            None if self.is_bundled() && uses_quorums(&self.cluster.node_flags) => {
                Topology::leaderless(self.cluster.nodes)
            }
            None => Topology::uniform(self.cluster.nodes),
        }
    }

    /// Returns the topology, and the faults that the target's description declares.
    pub(crate) fn model(&self) -> ClusterModel {
        match &self.cluster.system {
            Some(system) => system.model(self.cluster.nodes),
            None => ClusterModel::new(self.topology()),
        }
    }

    /// Returns the name of the scenario if there is one, and of the nemesis otherwise.
    pub(crate) fn nemesis_name(&self) -> String {
        self.faults.name(self)
    }

    /// Returns the number of nodes to start: the initial cluster, plus the spares that membership
    /// changes add to it.
    pub(crate) fn processes(&self) -> u16 {
        self.cluster.nodes + self.possible_faults().spares(self.cluster.nodes)
    }

    /// Returns the planned faults. For a scenario or episodes, returns the possible faults, with
    /// example nodes for the variables that are bound only at run time.
    pub(crate) fn possible_faults(&self) -> Cow<'_, FaultPlan> {
        self.faults.possible(self)
    }

    /// Returns the plan with only the fault `planned`.
    pub(crate) fn with_only_fault(&self, planned: ScheduledFault) -> Plan {
        let mut plan = self.clone();
        plan.faults = Faults::Schedule(FaultPlan {
            faults: vec![planned],
        });
        plan.injection.timing.await_elections = true;
        plan.injection.timing.await_recovery = false;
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
        for ScheduledFault { fault, .. } in &self.possible_faults().faults {
            *classes.entry(fault.class()).or_default() += 1;
        }
        classes
    }
}
