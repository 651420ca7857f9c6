//! The plan: one value that says everything about a run before it starts.
//!
//! ```text
//!   flags ──▶ Draft ──or──▶ Draft ──validate──▶ Plan ──▶ plan.toml ──▶ Draft …
//!                plan.toml ──▶ ┘        │
//!                                       └ planner: the fault schedule, drawn from the seed
//! ```
//!
//! The schedule stands in the plan fault by fault, so that running a stored plan injects the same
//! faults even where a later planner would draw others.

mod attack;
mod draft;
mod error;
mod layer;
mod library;
mod scenario;
mod schedule;
mod stored;
mod words;
mod worker;
mod workload;

pub(crate) use draft::{Draft, read};
pub(crate) use error::PlanError;
pub(crate) use layer::over;
#[cfg(test)]
use library::SCENARIOS;
pub(crate) use library::{scenario, summaries};
pub(crate) use scenario::Scenario;
pub(crate) use worker::Worker;

use self::schedule::LeftOut;
use crate::span::Span;
use crate::target::system::Description;
use crate::target::{System, Target, Targets, Times};
use ordeal_nemesis::disk::{Directories, DiskWanted};
use ordeal_nemesis::network::{TcpBackoff, Wanted};
use ordeal_nemesis::planner::Nemesis;
use ordeal_nemesis::{FaultClass, Node, PlannedFault, Schedule};
use ordeal_workloads::workload::Workload as Load;
use ordeal_workloads::{Mix, WorkloadName};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Version of the plan's format.
pub(crate) const FORMAT: u32 = 1;

/// Everything about a run, checked: only [`Draft::validate`] makes one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub(crate) struct Plan {
    /// Version of this format.
    pub(crate) format: u32,
    /// What is put on trial.
    pub(crate) target: String,
    /// What clients do.
    pub(crate) workload: WorkloadName,
    /// What is done to it.
    pub(crate) nemesis: Nemesis,
    /// How many nodes.
    pub(crate) nodes: u16,
    /// Which network is to carry their packets.
    pub(crate) network: Wanted,
    /// Which one did, and why: known once it was tried what this machine can do.
    pub(crate) network_used: Option<String>,
    /// What is to make their disks ill, where faults do that.
    #[serde(default, skip_serializing_if = "is_usual")]
    pub(crate) disk: DiskWanted,
    /// What did, and why: known once it was tried what this machine can do.
    pub(crate) disk_used: Option<String>,
    /// How long the main phase lasts, in which faults come and go.
    pub(crate) time: Span,
    /// How long clients work before the first fault may come.
    pub(crate) warm_up: Span,
    /// Operations a second, over all workers.
    pub(crate) rate: u32,
    /// How many workers do what the workload has.
    pub(crate) concurrency: u32,
    /// How many more do so, and wait longer for an answer.
    #[serde(default, skip_serializing_if = "is_usual")]
    pub(crate) patient: u32,
    /// How many more only read, and soon give up.
    #[serde(default, skip_serializing_if = "is_usual")]
    pub(crate) readers: u32,
    /// After this long a worker gives up on an answer.
    pub(crate) op_timeout: Span,
    /// The same for a read of all that was written, which takes longer the more that is: the set
    /// workload's probe of recovery, and its final reads.
    #[serde(default = "stored::untold")]
    pub(crate) whole_read_timeout: Span,
    /// Within this time after the last heal every node must serve.
    pub(crate) recovery_bound: Span,
    /// Everything random is derived from it.
    pub(crate) seed: u64,
    /// The main phase ends as soon as a violation is certain.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) stop_on_violation: bool,
    /// Defects switched on in the target.
    pub(crate) defects: Vec<String>,
    /// When names in the nodes' directories are durable, where faults need disks of ours.
    #[serde(default, skip_serializing_if = "is_usual")]
    pub(crate) directories: Directories,
    /// How long TCP waits before it sends again.
    #[serde(default, skip_serializing_if = "is_usual")]
    pub(crate) tcp_backoff: TcpBackoff,
    /// Whether faults may destroy more disks than a cluster of this size is to survive.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) unsurvivable: bool,
    /// The program to run as a node instead of the bundled one.
    pub(crate) node_binary: Option<PathBuf>,
    /// Further flags for every node, as the target's own command line spells them.
    pub(crate) node_flags: Vec<String>,
    /// For targets that elect no leader: after so long without its primary, a majority gets
    /// another, promoted from outside.
    pub(crate) promote_after: Option<Span>,
    /// Classes that a choice of many was drawn without, each with the reason.
    #[serde(default, skip_serializing_if = "LeftOut::is_empty")]
    pub(crate) left_out: LeftOut,
    /// Orders of an administrator were drawn between the faults: the run counts without them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) orders_between: bool,
    /// The faults, in the order of their injection; times count from the start of the main phase.
    #[serde(default, rename = "fault")]
    pub(crate) schedule: Schedule,
    /// Steps, in the place of a schedule.
    pub(crate) scenario: Option<Scenario>,
    /// What `mixed` is made of, where it is not the usual.
    pub(crate) mix: Option<Mix>,
    /// How the target is to be, where it can be chosen.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) options: BTreeMap<String, String>,
    /// All that is to be known of a target that this program does not know by itself.
    pub(crate) system: Option<Description>,
}

/// What is as usual goes without saying.
fn is_usual<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Plan {
    /// The plan as it is stored.
    pub(crate) fn to_toml(&self) -> String {
        let text = toml::to_string(self).expect("a plan is made of TOML's own types");
        match self.stand_in(self.tells_leader()) {
            Some(words) => format!("# {words}\n{text}"),
            None => text,
        }
    }

    /// What its clients do.
    pub(crate) fn load(&self) -> Box<dyn Load> {
        match &self.mix {
            Some(mix) => mix.build(self.concurrency),
            None => self.workload.build(self.concurrency),
        }
    }

    /// What is put on trial.
    pub(crate) fn on_trial(&self, targets: &Targets) -> Arc<dyn Target> {
        match &self.system {
            None => targets
                .get(&self.target)
                .expect("the plan was checked")
                .clone(),
            Some(system) => {
                let system = System::new(system.clone(), &self.options);
                Arc::new(system.expect("the plan was checked"))
            }
        }
    }

    /// The node that serves alone, where no other takes over from it.
    pub(crate) fn only_primary(&self) -> Option<Node> {
        let system = self.system.as_ref();
        system.filter(|system| !system.failover).map(|_| Node(1))
    }

    /// How long its nodes may need to find a new leader.
    pub(crate) fn elects_within(&self) -> Duration {
        let system = self.system.as_ref();
        system.map_or_else(Times::default, Description::times).elect
    }

    /// What is done to the target, in a word: a nemesis, or a scenario.
    pub(crate) fn nemesis_name(&self) -> String {
        match &self.scenario {
            Some(scenario) => scenario.name.clone(),
            None => self.nemesis.to_string(),
        }
    }

    /// How many nodes run: those of the cluster, and the spares that join it in some fault.
    pub(crate) fn processes(&self) -> u16 {
        self.nodes + self.faults().spares(self.nodes)
    }

    /// The faults that are planned; of a scenario those that it may inject, where the nodes that
    /// are not known yet stand for themselves.
    pub(crate) fn faults(&self) -> Cow<'_, Schedule> {
        match &self.scenario {
            Some(scenario) => Cow::Owned(scenario.possible(self.nodes)),
            None => Cow::Borrowed(&self.schedule),
        }
    }

    /// Whether any of them makes the nodes' clocks wrong.
    pub(crate) fn sets_clocks(&self) -> bool {
        self.classes().contains_key(&FaultClass::Clock)
    }

    /// How many faults of each class are planned.
    pub(crate) fn classes(&self) -> BTreeMap<FaultClass, usize> {
        let mut classes = BTreeMap::new();
        for PlannedFault { fault, .. } in &self.faults().faults {
            *classes.entry(fault.class()).or_default() += 1;
        }
        classes
    }
}
