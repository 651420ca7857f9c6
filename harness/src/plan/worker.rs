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

use super::Plan;
use super::capabilities::Capabilities;
use super::clients::ClientSettings;
use super::cluster::ClusterSettings;
use super::faults::{FaultSource, Faults, Pacing};
use ordeal_checker::history::Outcome;
use ordeal_workloads::workload::{Generator, Workload};
use ordeal_workloads::{Request, WorkloadName};
use serde_json::Value;
use std::ops::Range;
use std::time::Duration;

/// The timeout of a long-timeout worker, as a multiple of the standard timeout.
const LONG_TIMEOUT_FACTOR: u32 = 6;
/// The default number of readers per node in episodes, of which one has the long timeout. A deposed
/// leader serves stale reads for a short time only.
pub(super) const EPISODE_READERS_PER_NODE: u32 = 4;
/// Readers and short-timeout workers give up sooner than other workers: their timeout is the
/// standard timeout divided by this value.
const SHORT_TIMEOUT_DIVISOR: u32 = 4;
/// One in this many standard workers pauses between bursts, and another one has a short timeout.
/// [`PlannedWorkers::special_roles`] has the conditions under which each role is used.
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
        let all_shares = WorkerCounts::of(&plan.clients).shares();
        let part = f64::from(self.role.share()) / f64::from(all_shares);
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
        self.role == Role::LongTimeout && has_default_rate(&plan.clients)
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
    fn of(clients: &ClientSettings) -> Self {
        WorkerCounts {
            standard: clients.concurrency,
            long_timeout: clients.long_timeout_clients,
            readers: clients.readers,
        }
    }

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

/// Returns true unless the user or the target set a rate, which bursts must then respect.
pub(super) fn has_default_rate(clients: &ClientSettings) -> bool {
    clients.rate == WorkerCounts::of(clients).default_rate()
}

/// All workers of a plan. They are numbered in this order: standard workers, long-timeout workers
/// and readers.
#[derive(Clone, Copy)]
pub(crate) struct PlannedWorkers<'a> {
    clients: &'a ClientSettings,
    cluster: &'a ClusterSettings,
    faults: &'a Faults,
}

/// The numbers of standard workers that have a special role.
struct SpecialRoles {
    bursty: u32,
    short_timeout: u32,
}

impl<'a> PlannedWorkers<'a> {
    pub(crate) fn of(plan: &'a Plan) -> Self {
        PlannedWorkers {
            clients: &plan.clients,
            cluster: &plan.cluster,
            faults: &plan.faults,
        }
    }

    /// Returns the workers. Standard workers, long-timeout workers and readers are each assigned to
    /// nodes round-robin.
    pub(crate) fn iter(self) -> impl Iterator<Item = Worker> + use<> {
        let nodes = usize::from(self.cluster.topology().serving_count());
        let capabilities = Capabilities::of(self.cluster, self.clients);
        // Without compare-and-set, each `cas` is rewritten to a write. The operations of a custom
        // workload have no known meaning, so they are left as they are.
        let has_cas = capabilities.has_cas || !capabilities.has_built_in_operations;
        let has_large_values = self.faults.source() == FaultSource::Nemesis;

        let mut workers = Vec::new();
        let mut number = 0;
        let mut add = |role, indexes: Range<u32>, deadline| {
            for index in indexes {
                let node = index as usize % nodes;
                workers.push(Worker {
                    number,
                    node,
                    deadline,
                    role,
                    has_cas,
                    has_large_values,
                });
                number += 1;
            }
        };

        let counts = WorkerCounts::of(self.clients);
        let timeout = self.clients.op_timeout.0;
        let short = timeout / SHORT_TIMEOUT_DIVISOR;
        let long = timeout * LONG_TIMEOUT_FACTOR;

        // The standard workers come in this order: plain ones, bursty ones, and those with the
        // short timeout.
        let special = self.special_roles();
        let first_short = counts.standard - special.short_timeout;
        let first_bursty = first_short - special.bursty;
        add(Role::Standard, 0..first_bursty, timeout);
        add(Role::Bursty, first_bursty..first_short, timeout);
        add(Role::ShortTimeout, first_short..counts.standard, short);

        add(Role::LongTimeout, 0..counts.long_timeout, long);

        let short_readers = self.short_timeout_readers();
        add(Role::Reader, 0..short_readers, short);
        add(Role::Reader, short_readers..counts.readers, long);
        workers.into_iter()
    }

    /// Returns the step by which a client's process ID increases.
    ///
    /// After an indeterminate operation, a client continues as a new logical process. Its new ID is
    /// the old one plus this number, which counts all concurrent processes (the workers, and one
    /// harness process per node), so that no two clients ever get the same ID.
    pub(crate) fn process_stride(self) -> u64 {
        u64::from(self.clients.worker_count()) + u64::from(self.cluster.nodes)
    }

    /// Returns true if the worker with this `number` has a short timeout.
    pub(crate) fn has_short_timeout(self, number: u64) -> bool {
        let counts = WorkerCounts::of(self.clients);
        let standard = counts.standard - self.special_roles().short_timeout..counts.standard;
        let first_reader = counts.standard + counts.long_timeout;
        let readers = first_reader..first_reader + self.short_timeout_readers();
        u32::try_from(number)
            .is_ok_and(|number| standard.contains(&number) || readers.contains(&number))
    }

    fn short_timeout_readers(self) -> u32 {
        let readers = self.clients.readers;
        match self.faults.pacing() {
            Pacing::Rounds => readers - readers / EPISODE_READERS_PER_NODE,
            Pacing::Clock | Pacing::Steps => readers,
        }
    }

    /// Returns how many standard workers are bursty, and how many have the short timeout.
    fn special_roles(self) -> SpecialRoles {
        let counts = WorkerCounts::of(self.clients);
        if counts.long_timeout == 0 {
            return SpecialRoles {
                bursty: 0,
                short_timeout: 0,
            };
        }
        // In episodes, a fault is healed before a worker with the full timeout gives up on the old
        // leader. Half of the workers therefore get the short timeout.
        if self.faults.pacing() == Pacing::Rounds {
            return SpecialRoles {
                bursty: 0,
                short_timeout: counts.standard / 2,
            };
        }

        let per_role = counts.standard / WORKERS_PER_SPECIAL_ROLE;
        SpecialRoles {
            bursty: per_role,
            short_timeout: if counts.readers == 0 { per_role } else { 0 },
        }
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
            let short_timeout = PlannedWorkers::of(&plan)
                .iter()
                .filter(|worker| worker.deadline == short);
            let short_timeout: Vec<u64> =
                short_timeout.map(|worker| worker.number.into()).collect();
            assert!(short_timeout.len() >= 2, "{workload}");
            let reported = (0..u64::from(plan.clients.worker_count()))
                .filter(|worker| PlannedWorkers::of(&plan).has_short_timeout(*worker));
            assert_eq!(reported.collect::<Vec<_>>(), short_timeout, "{workload}");
            let bursty = PlannedWorkers::of(&plan)
                .iter()
                .filter(Worker::pauses_between_bursts);
            assert_eq!(bursty.count(), pausing, "{workload}");
        }
        let explicit = plan("workload = 'set'; nemesis = 'mixed'; concurrency = 10").unwrap();
        let is_standard = |worker: Worker| worker.role == Role::Standard;
        assert!(PlannedWorkers::of(&explicit).iter().all(is_standard));
    }

    #[test]
    fn only_episodes_give_each_node_a_reader_with_the_long_timeout() {
        for (nemesis, expected) in [("mixed", &[0, 1, 2][..]), ("swarm", &[])] {
            let plan = plan(&format!("nemesis = '{nemesis}'; nodes = 3")).unwrap();
            let readers = PlannedWorkers::of(&plan).iter().filter(Worker::is_reader);
            let slow = readers.filter(|reader| reader.deadline > plan.clients.op_timeout.0);
            assert_eq!(Vec::from_iter(slow.map(|reader| reader.node)), expected);
        }
    }

    #[test]
    fn long_timeout_workers_can_replace_the_standard_ones() {
        assert!(plan("concurrency = 0; readers = 3").is_err());
        let slow = plan("concurrency = 0; long_timeout_clients = 3").unwrap();
        let roles = Vec::from_iter(PlannedWorkers::of(&slow).iter().map(|worker| worker.role));
        assert_eq!(roles, [Role::LongTimeout; 3]);
    }
}
