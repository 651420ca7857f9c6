//! The section of a plan that describes the workload and the workers that run it.

use crate::config::span::Span;
use crate::custom::{self, Definition, OperationKinds};
use crate::maelstrom::{self, Measurements};
use ordeal_workloads::mix::{KeyLifetimes, RequestSettings};
use ordeal_workloads::workload::Workload;
use ordeal_workloads::{Mix, WorkloadName};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The value of `workload` with which no client runs.
pub(crate) const NO_WORKLOAD: &str = "none";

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
    /// The rate that a run has derived from its warm-up. If `rate` differs from it, the user has
    /// changed the rate since.
    pub(crate) measured_rate: Option<u32>,
}

impl ClientSettings {
    /// Creates the workload. `settings` select the requests of a built-in one.
    pub(super) fn load(&self, settings: RequestSettings) -> Box<dyn Workload> {
        if let Some(definition) = &self.custom {
            return custom::load(definition);
        }

        // The workload is sized for the standard workers. If there are none, the long-timeout
        // workers are the only ones that write.
        let writers = match self.concurrency {
            0 => self.long_timeout_clients,
            standard => standard,
        };
        if let Some(test) = &self.maelstrom {
            return maelstrom::load(test, writers, settings);
        }
        match &self.mix {
            Some(mix) => mix.build_with(writers, settings),
            None => self.workload.build_with(writers, settings),
        }
    }

    /// Returns the workloads that the clients run.
    pub(crate) fn components(&self) -> Vec<WorkloadName> {
        components(self.workload, self.mix.as_ref())
    }

    /// Returns the meaning of the workload's operation names.
    pub(crate) fn kinds(&self) -> OperationKinds {
        OperationKinds::of(self.custom.as_ref())
    }

    /// Returns the total number of workers.
    pub(crate) fn worker_count(&self) -> u32 {
        self.concurrency + self.long_timeout_clients + self.readers
    }

    /// Returns true if the live log includes the nodes' output.
    pub(crate) fn shows_node_output(&self) -> bool {
        self.maelstrom.as_ref().is_some_and(|test| test.log_stderr)
    }

    /// Starts the measurements of availability, messages and stability, in a Maelstrom test.
    pub(crate) fn measurements(&self) -> Option<Measurements<'_>> {
        self.maelstrom.as_ref().map(Measurements::new)
    }
}

/// A setting of the clients that a run may derive from its warm-up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Measurable {
    OpTimeout,
    FullReadTimeout,
    Rate,
    /// The numbers of long-timeout workers and readers.
    Clients,
}

impl Measurable {
    pub(super) const ALL: [Self; 4] = [
        Self::OpTimeout,
        Self::FullReadTimeout,
        Self::Rate,
        Self::Clients,
    ];
}

/// Returns the components of `workload`, or the workload itself if it is not a mix.
pub(crate) fn components(workload: WorkloadName, mix: Option<&Mix>) -> Vec<WorkloadName> {
    match mix {
        Some(mix) => mix.parts().into_iter().collect(),
        None if workload.is_mix() => {
            let all = Vec::from_iter(WorkloadName::all());
            Mix::of_served(&all).parts().into_iter().collect()
        }
        None => vec![workload],
    }
}

/// Checks that the `[custom]` table of a plan is valid, and agrees with its `workload`.
pub(super) fn check_custom(
    workload: Option<&str>,
    custom: Option<&Definition>,
) -> Result<(), String> {
    let is_custom = workload == Some(WorkloadName::CUSTOM.as_str());
    match (custom, workload) {
        (None, _) if is_custom => Err("workload custom requires a [custom] table".to_owned()),
        (None, _) => Ok(()),
        (Some(_), Some(name)) if !is_custom => Err(format!(
            "a [custom] table requires workload custom, got {name}; remove one of them"
        )),
        (Some(custom), _) => custom.validate().map_err(|why| format!("[custom]: {why}")),
    }
}
