//! Gives a plan its workers, with their timeouts and their rate.
//!
//! Besides the standard workers, a plan may have two kinds of *extras*: long-timeout workers, which
//! see responses that arrive late, and readers, which only read.

use super::workload::SelectedWorkload;
use crate::config::span::Span;
use crate::plan::clients::{ClientSettings, Measurable};
use crate::plan::draft::{Draft, FULL_READ, LONG_TIMEOUT_CLIENTS};
use crate::plan::error::{PlanError, within};
use crate::plan::faults::{FaultSource, Pacing};
use crate::plan::pace::DEFAULT_TIMEOUT;
use crate::plan::worker::{EPISODE_READERS_PER_NODE, WorkerCounts};
use ordeal_nemesis::internal::ClusterModel;
use ordeal_workloads::mix::KeyLifetimes;
use ordeal_workloads::set::WORKERS_MAX;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

// The allowed values of the plan keys with these names.
const OP_TIMEOUT: RangeInclusive<Span> = Span::from_millis(10)..=Span::from_secs(60);
const FULL_READ_TIMEOUT: RangeInclusive<Span> = Span::from_millis(10)..=Span::from_secs(600);
const RATE: RangeInclusive<u32> = 1..=100_000;

const DEFAULT_CONCURRENCY: u32 = 10;
const DEFAULT_FULL_READ_TIMEOUT: Span = Span::from_secs(10);
/// The default number of long-timeout workers per node. They model the many clients of a real
/// system that rarely send a request, and their writes accumulate in the log of an isolated leader.
const LONG_TIMEOUT_WORKERS_PER_NODE: u32 = 5;

/// Fills the draft's unset timeouts, rate and workers from the target's description.
pub(super) fn inherit_pace(draft: &mut Draft, workload: &SelectedWorkload) {
    let Some(system) = &draft.system else { return };
    draft.op_timeout = draft.op_timeout.or(system.op_timeout);
    draft.full_read_timeout = draft.full_read_timeout.or(system.full_read_timeout);
    draft.rate = draft.rate.or(system.rate.map(|rate| rate.get().into()));

    // The user's `concurrency` replaces all of the target's workers.
    if draft.concurrency.is_none() {
        draft.concurrency = system.concurrency;
        draft.long_timeout_clients = draft.long_timeout_clients.or(system.long_timeout_clients);
        if workload.has_reads {
            draft.readers = draft.readers.or(system.readers);
        }
    }
}

/// The builder of a plan's [`ClientSettings`].
pub(super) struct ClientsBuilder<'a> {
    draft: &'a Draft,
    /// The number of nodes that serve requests.
    serving_nodes: u32,
    pacing: Pacing,
}

impl<'a> ClientsBuilder<'a> {
    pub(super) fn new(draft: &'a Draft, model: &ClusterModel) -> Self {
        ClientsBuilder {
            draft,
            serving_nodes: model.topology.serving_count().into(),
            pacing: draft.pacing(model),
        }
    }

    pub(super) fn build(&self, workload: SelectedWorkload) -> Result<ClientSettings, PlanError> {
        let draft = self.draft;
        let op_timeout = draft.op_timeout.unwrap_or(DEFAULT_TIMEOUT);
        let op_timeout = within("op_timeout", op_timeout, OP_TIMEOUT)?;
        let full_read_timeout = within(
            draft.spellings.name(FULL_READ),
            draft
                .full_read_timeout
                .unwrap_or(op_timeout.max(DEFAULT_FULL_READ_TIMEOUT)),
            FULL_READ_TIMEOUT,
        )?;

        let workers = self.worker_counts(&workload)?;
        let rate = within("rate", draft.rate.unwrap_or(workers.default_rate()), RATE)?;

        Ok(ClientSettings {
            workload: workload.name,
            has_workload: draft.has_workload(),
            mix: workload.mix,
            custom: draft.custom.clone(),
            maelstrom: draft.maelstrom.clone(),
            key_lifetimes: draft.key_lifetimes.unwrap_or(self.default_key_lifetimes()),
            rate,
            concurrency: workers.standard,
            long_timeout_clients: workers.long_timeout,
            readers: workers.readers,
            op_timeout,
            full_read_timeout,
            measure: self.measurable(),
            measured_rate: draft.measured_rate,
        })
    }

    /// Returns the numbers of workers. Long-timeout workers and readers default to 0 in a scenario,
    /// and if `concurrency` is set, as it is in every stored plan.
    fn worker_counts(&self, workload: &SelectedWorkload) -> Result<WorkerCounts, PlanError> {
        let draft = self.draft;
        let omits_extras =
            draft.concurrency.is_some() || draft.fault_source() != FaultSource::Nemesis;
        let nodes_with_extras = if omits_extras { 0 } else { self.serving_nodes };

        // There may be no standard workers only if long-timeout workers write instead. A target
        // with its own test commands has no such workers, and runs `concurrency` commands at a
        // time.
        let has_other_writers =
            draft.long_timeout_clients.unwrap_or(0) > 0 && !draft.has_test_commands();
        let least = if has_other_writers { 0 } else { 1 };
        let standard = draft.concurrency.unwrap_or(DEFAULT_CONCURRENCY);
        let standard = within("concurrency", standard, least..=WORKERS_MAX)?;

        let remaining = WORKERS_MAX - standard;
        let default = (LONG_TIMEOUT_WORKERS_PER_NODE * nodes_with_extras).min(remaining);
        let long_timeout = within(
            draft.spellings.name(LONG_TIMEOUT_CLIENTS),
            draft.long_timeout_clients.unwrap_or(default),
            0..=remaining,
        )?;

        let remaining = remaining - long_timeout;
        let readers_per_node = match self.pacing {
            _ if !workload.has_reads => 0,
            Pacing::Rounds => EPISODE_READERS_PER_NODE,
            Pacing::Clock | Pacing::Steps => 1,
        };
        let default = (readers_per_node * nodes_with_extras).min(remaining);
        let readers = within("readers", draft.readers.unwrap_or(default), 0..=remaining)?;
        if readers > 0 && !workload.has_reads {
            return Err(PlanError::Invalid(format!(
                "readers must be 0, got {readers}: workload {} has no reads before its final phase",
                workload.name
            )));
        }

        Ok(WorkerCounts {
            standard,
            long_timeout,
            readers,
        })
    }

    /// Returns the default rule for replacing keys. Lifetimes are fixed in a stored plan, which
    /// must repeat its requests, and in a scenario, whose steps may need keys to outlive faults.
    fn default_key_lifetimes(&self) -> KeyLifetimes {
        if self.draft.has_stored_workload() || self.draft.fault_source() != FaultSource::Nemesis {
            KeyLifetimes::Fixed
        } else {
            KeyLifetimes::Zipf
        }
    }

    /// Returns the settings that the run should derive from its warm-up.
    fn measurable(&self) -> BTreeSet<Measurable> {
        let draft = self.draft;
        // Faults that the user has written may rely on the defaults, and Maelstrom's flags define
        // the load of its tests.
        let keeps_defaults = draft.lists_faults() || draft.maelstrom.is_some();
        match &draft.measure {
            _ if draft.warm_up().0.is_zero() => BTreeSet::new(),
            Some(listed) => listed.clone(),
            None if keeps_defaults => BTreeSet::new(),
            None => draft.unset_pace(),
        }
    }
}
