//! The workers of a run: their roles, nodes, timeouts and request rates.
//!
//! | role | requests | timeout | purpose |
//! |---|---|---|---|
//! | standard | all | `op_timeout` | the main load |
//! | long-timeout | all | 6 times as long | records responses that arrive late |
//! | reader | reads | a quarter | keeps reading from an isolated leader while writes to it block |
//!
//! If there are long-timeout workers, one in five standard workers pauses for seconds between
//! bursts. If there are also no readers, another one in five has a reader's short timeout.
//! In episodes, none pauses, and half have the short timeout. A quarter of the readers then have
//! the long one, because the others never see a response from a slow node.

use super::draft::LONG_TIMEOUT_CLIENTS;
use super::error::within;
use super::faults::FaultPolicy;
use super::{Draft, Plan, PlanError};
use ordeal_checker::history::Outcome;
use ordeal_nemesis::internal::Topology;
use ordeal_workloads::set::WORKERS_MAX;
use ordeal_workloads::workload::{Generator, Workload};
use ordeal_workloads::{Request, WorkloadName};
use serde_json::Value;
use std::time::Duration;

/// The timeout of a long-timeout worker, as a multiple of the standard timeout.
const LONG_TIMEOUT_FACTOR: u32 = 6;
/// The default number of long-timeout workers per node. They model the many clients of a real
/// system that rarely send a request, and their writes accumulate in the log of an isolated leader.
const LONG_TIMEOUT_WORKERS_PER_NODE: u32 = 5;
/// The default number of readers per node in episodes, of which one has the long timeout. A deposed
/// leader serves stale reads for a short time only.
const EPISODE_READERS_PER_NODE: u32 = 4;
/// Readers and short-timeout workers give up sooner than other workers: their timeout is the
/// standard timeout divided by this value.
const SHORT_TIMEOUT_DIVISOR: u32 = 4;
/// One in this many standard workers pauses between bursts, and another one has a short timeout.
/// [`Plan::special_role_counts`] has the conditions under which each role is used.
const WORKERS_PER_SPECIAL_ROLE: u32 = 5;
/// The default request rate of a standard worker, in operations per second.
const DEFAULT_RATE: u32 = 20;

/// The behavior of a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Standard,
    /// A standard worker that pauses for seconds between bursts.
    Bursty,
    /// A standard worker with a short timeout.
    ShortTimeout,
    LongTimeout,
    Reader,
}

impl Role {
    /// Returns the role's relative request rate, which is its weight when the total rate is divided
    /// among workers. Long-timeout workers and readers exist to observe the system, not to load it,
    /// so they send less.
    fn share(self) -> u32 {
        match self {
            Role::Standard | Role::Bursty | Role::ShortTimeout => 10,
            Role::LongTimeout => 2,
            Role::Reader => 5,
        }
    }
}

/// The configuration of one worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Worker {
    /// The worker's index among all workers, starting at 0.
    pub(crate) number: u32,
    /// The index of the node to which the worker sends requests, starting at 0.
    pub(crate) node: usize,
    /// The worker's request timeout.
    pub(crate) deadline: Duration,
    role: Role,
    /// Whether the target supports compare-and-set.
    has_cas: bool,
    /// Whether some values are large. Scenarios use none, because their steps depend on timing.
    has_large_values: bool,
}

/// A request generator that omits the features that a run cannot use.
struct RestrictedGenerator {
    requests: Box<dyn Generator>,
    /// If false, each compare-and-set becomes a write.
    has_cas: bool,
    /// If false, no value is large.
    has_large_values: bool,
}

impl Generator for RestrictedGenerator {
    fn next_request(&mut self) -> Request {
        let mut request = self.requests.next_request();
        if !self.has_large_values {
            request.longest = 0;
        }
        match request.f {
            "cas" if !self.has_cas => Request {
                f: "write",
                // The argument of a compare-and-set is `[expected, new]`.
                value: request.value[1].clone(),
                ..request
            },
            _ => request,
        }
    }

    fn focus(&mut self, parts: &[WorkloadName]) {
        self.requests.focus(parts);
    }

    fn learn(&mut self, request: &Request, outcome: &Outcome<Value>) {
        self.requests.learn(request, outcome);
    }

    fn final_requests(&mut self) -> Vec<Request> {
        self.requests.final_requests()
    }

    fn describe_next(&mut self) -> String {
        if self.has_cas {
            self.requests.describe_next()
        } else {
            self.next_request().to_string()
        }
    }
}

impl Worker {
    /// Creates the worker's request generator.
    pub(crate) fn requests(&self, load: &dyn Workload, seed: u64) -> Box<dyn Generator> {
        let reads = match self.role {
            Role::Reader => load.read_generator(seed, self.number),
            _ => None,
        };
        let requests = reads.unwrap_or_else(|| load.generator(seed, self.number));
        if self.has_cas && self.has_large_values {
            requests
        } else {
            Box::new(RestrictedGenerator {
                requests,
                has_cas: self.has_cas,
                has_large_values: self.has_large_values,
            })
        }
    }

    /// Returns the mean time between two requests of this worker.
    pub(crate) fn mean_gap(&self, plan: &Plan) -> Duration {
        let part = f64::from(self.role.share()) / f64::from(plan.worker_counts().shares());
        Duration::from_secs_f64(1.0 / (part * f64::from(plan.clients.rate)))
    }

    /// Returns true if the worker occasionally pauses for several seconds.
    pub(crate) fn pauses_between_bursts(&self) -> bool {
        self.role == Role::Bursty
    }

    /// Returns true if the worker starts each burst at full speed, without pacing. Only
    /// long-timeout workers do, and only at the default rate, so that an explicit rate is
    /// respected.
    pub(crate) fn starts_bursts_unpaced(&self, plan: &Plan) -> bool {
        self.role == Role::LongTimeout && plan.has_default_rate()
    }

    /// Returns true if the worker only reads. It skips the requests that fell due while it was
    /// blocked, because it observes the current state.
    pub(crate) fn is_reader(&self) -> bool {
        self.role == Role::Reader
    }
}

/// The number of workers of each kind.
#[derive(Clone, Copy)]
pub(super) struct WorkerCounts {
    pub(super) standard: u32,
    pub(super) long_timeout: u32,
    pub(super) readers: u32,
}

impl WorkerCounts {
    /// Returns the sum of the relative request rates of the workers.
    fn shares(self) -> u32 {
        Role::Standard.share() * self.standard
            + Role::LongTimeout.share() * self.long_timeout
            + Role::Reader.share() * self.readers
    }

    /// Returns the default total rate, in operations per second.
    pub(super) fn default_rate(self) -> u32 {
        (DEFAULT_RATE * self.shares()).div_ceil(Role::Standard.share())
    }
}

impl Plan {
    /// Returns the total number of workers.
    pub(crate) fn workers(&self) -> u32 {
        self.clients.concurrency + self.clients.long_timeout_clients + self.clients.readers
    }

    /// Returns the number of concurrent logical processes: the workers, plus one harness process
    /// per node. A process that is retired is succeeded by the one whose ID is higher by this
    /// number.
    pub(crate) fn process_stride(&self) -> u64 {
        u64::from(self.workers()) + u64::from(self.cluster.nodes)
    }

    /// Returns true unless the user or the target set a rate, which bursts must then respect.
    pub(super) fn has_default_rate(&self) -> bool {
        self.clients.rate == self.worker_counts().default_rate()
    }

    /// Returns true if the faults set the pace. A rate that the user chose takes precedence.
    pub(crate) fn is_paced_by_faults(&self) -> bool {
        let declared = self.cluster.system.as_ref().and_then(|system| system.rate);
        let is_declared = declared.is_some_and(|rate| self.clients.rate == u32::from(rate.get()));
        let is_measured = self.clients.measured_rate == Some(self.clients.rate);
        self.faults.policy().sets_pace && (is_declared || is_measured || self.has_default_rate())
    }

    fn worker_counts(&self) -> WorkerCounts {
        WorkerCounts {
            standard: self.clients.concurrency,
            long_timeout: self.clients.long_timeout_clients,
            readers: self.clients.readers,
        }
    }

    /// Returns true if the worker with index `worker` has a short timeout.
    pub(crate) fn has_short_timeout(&self, worker: u64) -> bool {
        let (_, short_timeout_count) = self.special_role_counts();
        let standard = self.clients.concurrency;
        let short_timeout = standard - short_timeout_count..standard;
        let first_reader = self.clients.concurrency + self.clients.long_timeout_clients;
        let readers = first_reader..first_reader + self.short_timeout_readers();
        u32::try_from(worker)
            .is_ok_and(|index| short_timeout.contains(&index) || readers.contains(&index))
    }

    fn short_timeout_readers(&self) -> u32 {
        if self.faults.policy().has_brief_faults {
            self.clients.readers - self.clients.readers / EPISODE_READERS_PER_NODE
        } else {
            self.clients.readers
        }
    }

    /// Returns how many standard workers pause between bursts, and how many have a short timeout.
    fn special_role_counts(&self) -> (u32, u32) {
        // A brief fault is over before a worker with the full timeout gives up on the old leader.
        if self.faults.policy().has_brief_faults && self.clients.long_timeout_clients > 0 {
            return (0, self.clients.concurrency / 2);
        }
        let count = match self.clients.long_timeout_clients {
            0 => 0,
            _ => self.clients.concurrency / WORKERS_PER_SPECIAL_ROLE,
        };
        (count, if self.clients.readers == 0 { count } else { 0 })
    }

    /// Returns all workers. Standard workers, long-timeout workers and readers are each assigned to
    /// nodes round-robin.
    pub(crate) fn each_worker(&self) -> impl Iterator<Item = Worker> {
        let nodes = usize::from(self.topology().serving_count());
        let timeout = self.clients.op_timeout.0;
        let capabilities = self.capabilities();
        // Only built-in operations can be rewritten.
        let has_cas = capabilities.has_cas || !capabilities.has_built_in_operations;
        let has_large_values = self.faults.policy().has_varied_load;
        let (bursty, short_timeout) = self.special_role_counts();
        let first_short = self.clients.concurrency - short_timeout;
        let kinds = [
            (Role::Standard, 0..first_short - bursty, timeout),
            (Role::Bursty, first_short - bursty..first_short, timeout),
            (
                Role::ShortTimeout,
                first_short..self.clients.concurrency,
                timeout / SHORT_TIMEOUT_DIVISOR,
            ),
            (
                Role::LongTimeout,
                0..self.clients.long_timeout_clients,
                timeout * LONG_TIMEOUT_FACTOR,
            ),
            (
                Role::Reader,
                0..self.short_timeout_readers(),
                timeout / SHORT_TIMEOUT_DIVISOR,
            ),
            (
                Role::Reader,
                self.short_timeout_readers()..self.clients.readers,
                timeout * LONG_TIMEOUT_FACTOR,
            ),
        ];
        let all = kinds
            .into_iter()
            .flat_map(move |(role, indexes, deadline)| {
                indexes.map(move |index| (role, index as usize % nodes, deadline))
            });
        (0..)
            .zip(all)
            .map(move |(number, (role, node, deadline))| Worker {
                number,
                node,
                deadline,
                role,
                has_cas,
                has_large_values,
            })
    }
}

impl Draft {
    /// Returns the numbers of standard workers, long-timeout workers and readers. The last two
    /// default to 0 in a scenario, and if `concurrency` is set, as it is in every stored plan.
    pub(super) fn workers(
        &self,
        workload: WorkloadName,
        has_reads: bool,
        topology: &Topology,
        policy: FaultPolicy,
    ) -> Result<WorkerCounts, PlanError> {
        // Some worker must write. For test commands, `concurrency` is the only count that applies.
        let has_test_commands = self
            .system
            .as_ref()
            .is_some_and(|system| system.test_commands);
        let has_other_writers = self.long_timeout_clients.unwrap_or(0) > 0 && !has_test_commands;
        let least = u32::from(!has_other_writers);
        let concurrency = within(
            "concurrency",
            self.concurrency.unwrap_or(10),
            least..=WORKERS_MAX,
        )?;
        let omits_extras = self.concurrency.is_some() || !policy.has_varied_load;
        let nodes = u32::from(topology.serving_count());
        let nodes_with_extras = if omits_extras { 0 } else { nodes };

        let allowed = 0..=WORKERS_MAX - concurrency;
        let long_timeout = within(
            self.spellings.name(LONG_TIMEOUT_CLIENTS),
            self.long_timeout_clients
                .unwrap_or((LONG_TIMEOUT_WORKERS_PER_NODE * nodes_with_extras).min(*allowed.end())),
            allowed,
        )?;
        let allowed = 0..=WORKERS_MAX - concurrency - long_timeout;
        let readers_per_node = match (has_reads, policy.has_brief_faults) {
            (false, _) => 0,
            (true, false) => 1,
            (true, true) => EPISODE_READERS_PER_NODE,
        };
        let default = (readers_per_node * nodes_with_extras).min(*allowed.end());
        let readers = within("readers", self.readers.unwrap_or(default), allowed)?;
        if readers > 0 && !has_reads {
            return Err(PlanError::Invalid(format!(
                "readers must be 0, got {readers}: workload {workload} has no reads before its \
                 final phase"
            )));
        }
        Ok(WorkerCounts {
            standard: concurrency,
            long_timeout,
            readers,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::plan;

    #[test]
    fn every_workload_has_short_timeout_workers_and_schedules_bursty_ones() {
        // The bundled node does not serve `log`.
        let workloads = WorkloadName::all().filter(|name| name.as_str() != "log");
        let cases = workloads.flat_map(|workload| [(workload, "swarm", 2), (workload, "mixed", 0)]);
        for (workload, nemesis, pausing) in cases {
            let plan = plan(&format!("workload = '{workload}'; nemesis = '{nemesis}'")).unwrap();
            let short = plan.clients.op_timeout.0 / SHORT_TIMEOUT_DIVISOR;
            let short_timeout = plan.each_worker().filter(|worker| worker.deadline == short);
            let short_timeout: Vec<u64> =
                short_timeout.map(|worker| worker.number.into()).collect();
            assert!(short_timeout.len() >= 2, "{workload}");
            let reported =
                (0..u64::from(plan.workers())).filter(|worker| plan.has_short_timeout(*worker));
            assert_eq!(reported.collect::<Vec<_>>(), short_timeout, "{workload}");
            let bursty = plan.each_worker().filter(Worker::pauses_between_bursts);
            assert_eq!(bursty.count(), pausing, "{workload}");
        }
        let explicit = plan("workload = 'set'; nemesis = 'mixed'; concurrency = 10").unwrap();
        let is_standard = |worker: Worker| worker.role == Role::Standard;
        assert!(explicit.each_worker().all(is_standard));
    }

    #[test]
    fn only_episodes_give_each_node_a_reader_with_the_long_timeout() {
        for (nemesis, expected) in [("mixed", &[0, 1, 2][..]), ("swarm", &[])] {
            let plan = plan(&format!("nemesis = '{nemesis}'; nodes = 3")).unwrap();
            let readers = plan.each_worker().filter(Worker::is_reader);
            let slow = readers.filter(|reader| reader.deadline > plan.clients.op_timeout.0);
            assert_eq!(Vec::from_iter(slow.map(|reader| reader.node)), expected);
        }
    }

    #[test]
    fn long_timeout_workers_can_replace_the_standard_ones() {
        assert!(plan("concurrency = 0; readers = 3").is_err());
        let slow = plan("concurrency = 0; long_timeout_clients = 3").unwrap();
        let roles = Vec::from_iter(slow.each_worker().map(|worker| worker.role));
        assert_eq!(roles, [Role::LongTimeout; 3]);
    }
}
