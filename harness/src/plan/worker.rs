//! Who asks: most workers do what the workload has, some wait long for an answer, and some only
//! read, and soon give up.
//!
//! ```text
//!   n1  worker 0, worker 5       whatever the workload has
//!   n1  worker 10                the same, and waits six times as long: late answers count, too
//!   n1  worker 15                reads: while the others are stuck in a write to a leader that is
//!                                cut off, somebody goes on asking it
//! ```
//!
//! Of five usual workers one rests for seconds between its bursts; and where nobody only reads, one
//! gives up as soon as a reader does. Who says that there are usual workers only has no others.

use super::draft::{CONCURRENCY, within};
use super::{Draft, Plan, PlanError};
use crate::target::system::UnsupportedOperation;
use ordeal_checker::history::Outcome;
use ordeal_workloads::set::WORKERS_MAX;
use ordeal_workloads::workload::{Generator as Requests, Workload as Load};
use ordeal_workloads::{Request, WorkloadName};
use serde_json::Value;
use std::time::Duration;

/// So many times as long as usual does a patient worker wait.
const PATIENCE: u32 = 6;
/// So many of them ask each node: most clients of a system ask rarely, and what they wrote to a
/// leader that is cut off waits in its log.
const PATIENT_A_NODE: u32 = 5;
/// In this part of the usual time a reader gives up.
const HASTE: u32 = 4;
/// Of so many usual workers one is another one.
const VARIED: u32 = 5;
/// Operations a second of a worker, where nobody says another rate.
const USUAL_RATE: u32 = 20;

/// What a worker does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Usual,
    /// Rests now and then.
    Resting,
    /// Soon gives up, whatever it asks for.
    Hasty,
    Patient,
    Reader,
}

impl Role {
    /// How often it asks, where a usual worker asks ten times: the others are there to wait, and to
    /// look.
    fn share(self) -> u32 {
        match self {
            Role::Usual | Role::Resting | Role::Hasty => 10,
            Role::Patient => 2,
            Role::Reader => 5,
        }
    }
}

/// One of the workers of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Worker {
    /// Its number among all of them, from 0.
    pub(crate) number: u32,
    /// The node that it asks, from 0.
    pub(crate) node: usize,
    /// How long it waits for an answer.
    pub(crate) deadline: Duration,
    role: Role,
    /// Whether the target has compare-and-set.
    swaps: bool,
    /// Whether some values are long texts: a script counts on how long things take.
    has_texts: bool,
}

/// The same stream where not all of it will do.
struct Adapted {
    requests: Box<dyn Requests>,
    /// Whether the target has compare-and-set: it is written to instead.
    swaps: bool,
    /// Whether some values are long texts.
    has_texts: bool,
}

impl Requests for Adapted {
    fn next_request(&mut self) -> Request {
        let mut request = self.requests.next_request();
        if !self.has_texts {
            request.longest = 0;
        }
        match request.f {
            "cas" if !self.swaps => Request {
                f: "write",
                value: request.value[1].clone(),
                ..request
            },
            _ => request,
        }
    }

    fn learn(&mut self, request: &Request, outcome: &Outcome<Value>) {
        self.requests.learn(request, outcome);
    }

    fn final_requests(&mut self) -> Vec<Request> {
        self.requests.final_requests()
    }

    fn describe_next(&mut self) -> String {
        if self.swaps {
            self.requests.describe_next()
        } else {
            self.next_request().to_string()
        }
    }
}

impl Worker {
    /// All that it is going to ask.
    pub(crate) fn requests(&self, load: &dyn Load, seed: u64) -> Box<dyn Requests> {
        let reads = match self.role {
            Role::Reader => load.read_generator(seed, self.number),
            _ => None,
        };
        let requests = reads.unwrap_or_else(|| load.generator(seed, self.number));
        if self.swaps && self.has_texts {
            requests
        } else {
            Box::new(Adapted {
                requests,
                swaps: self.swaps,
                has_texts: self.has_texts,
            })
        }
    }

    /// How long it waits on average from one question to the next.
    pub(crate) fn mean_gap(&self, plan: &Plan) -> Duration {
        let part = f64::from(self.role.share()) / f64::from(plan.shares());
        Duration::from_secs_f64(1.0 / (part * f64::from(plan.rate)))
    }

    /// Whether it asks for nothing for some seconds now and then.
    pub(crate) fn rests(&self) -> bool {
        self.role == Role::Resting
    }

    /// Whether it begins each burst as fast as it is answered: where nobody wants another rate than
    /// the usual one, the load is what the machine gives.
    pub(crate) fn sprints(&self, plan: &Plan) -> bool {
        self.role == Role::Patient
            && plan.rate == usual_rate([plan.concurrency, plan.patient, plan.readers])
    }

    /// Whether what it could not ask for in time is left out: it asks for what is of interest now.
    pub(crate) fn skips(&self) -> bool {
        self.role == Role::Reader
    }
}

fn shares([usual, patient, readers]: [u32; 3]) -> u32 {
    let of = |role: Role, count| role.share() * count;
    of(Role::Usual, usual) + of(Role::Patient, patient) + of(Role::Reader, readers)
}

/// Operations a second of so many workers of each kind, where nobody says another rate.
pub(super) fn usual_rate(workers: [u32; 3]) -> u32 {
    (USUAL_RATE * shares(workers)).div_ceil(Role::Usual.share())
}

impl Plan {
    /// How many workers there are in all.
    pub(crate) fn workers(&self) -> u32 {
        self.concurrency + self.patient + self.readers
    }

    /// How many processes are at work at once: the workers, then the harness's own for each node.
    /// One that retires is followed by the one whose number is this much higher.
    pub(crate) fn process_stride(&self) -> u64 {
        u64::from(self.workers()) + u64::from(self.nodes)
    }

    /// What is shared out of the rate.
    fn shares(&self) -> u32 {
        shares([self.concurrency, self.patient, self.readers])
    }

    /// Whether the process of that number was a worker that soon gives up.
    pub(crate) fn is_hasty(&self, worker: u64) -> bool {
        let concurrency = u64::from(self.concurrency);
        let of_usual = concurrency - u64::from(self.varied().1)..concurrency;
        let readers = concurrency + u64::from(self.patient)..u64::from(self.workers());
        of_usual.contains(&worker) || readers.contains(&worker)
    }

    /// How many of the usual workers rest now and then, and how many soon give up.
    fn varied(&self) -> (u32, u32) {
        let count = match self.patient {
            0 => 0,
            _ => self.concurrency / VARIED,
        };
        (count, if self.readers == 0 { count } else { 0 })
    }

    /// Whether the target has compare-and-set.
    pub(crate) fn has_cas(&self) -> bool {
        let system = self.system.as_ref();
        system.is_none_or(|system| !system.client.without.contains(&UnsupportedOperation::Cas))
    }

    /// Each of them. Usual ones, patient ones and readers each go round the nodes.
    pub(crate) fn each_worker(&self) -> impl Iterator<Item = Worker> {
        let (nodes, usual) = (usize::from(self.nodes), self.op_timeout.0);
        let (swaps, has_texts) = (self.has_cas(), self.scenario.is_none());
        let (resting, hasty) = self.varied();
        let in_time = self.concurrency - hasty;
        let kinds = [
            (Role::Usual, 0..in_time - resting, usual),
            (Role::Resting, in_time - resting..in_time, usual),
            (Role::Hasty, in_time..self.concurrency, usual / HASTE),
            (Role::Patient, 0..self.patient, usual * PATIENCE),
            (Role::Reader, 0..self.readers, usual / HASTE),
        ];
        let all = kinds.into_iter().flat_map(move |(role, places, deadline)| {
            places.map(move |place| (role, place as usize % nodes, deadline))
        });
        (0..)
            .zip(all)
            .map(move |(number, (role, node, deadline))| Worker {
                number,
                node,
                deadline,
                role,
                swaps,
                has_texts,
            })
    }
}

impl Draft {
    /// How many workers there are of each kind. Who says how many there are, as every stored plan
    /// does, means all of them; and a script has no use for more.
    pub(super) fn workers(
        &self,
        workload: WorkloadName,
        load: &dyn Load,
        nodes: u32,
    ) -> Result<[u32; 3], PlanError> {
        let concurrency = within("concurrency", self.concurrency.unwrap_or(10), CONCURRENCY)?;
        let is_told = self.concurrency.is_some() || self.scenario.is_some();
        let usual = if is_told { 0 } else { nodes };
        let reads = load.read_generator(0, 0).is_some();
        let more = 0..=WORKERS_MAX - concurrency;
        let patient = within(
            "patient",
            self.patient
                .unwrap_or((PATIENT_A_NODE * usual).min(*more.end())),
            more,
        )?;
        let more = 0..=WORKERS_MAX - concurrency - patient;
        let usual = if reads { usual.min(*more.end()) } else { 0 };
        let readers = within("readers", self.readers.unwrap_or(usual), more)?;
        match readers {
            1.. if !reads => Err(PlanError::Invalid(format!(
                "workload {workload} reads nothing while clients work; leave out readers"
            ))),
            _ => Ok([concurrency, patient, readers]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::target::Targets;

    #[test]
    fn of_every_workload_some_clients_rest_and_some_soon_give_up() {
        let plan = |workload: &str, concurrency| {
            let draft = Draft {
                workload: Some(workload.to_owned()),
                concurrency,
                ..Draft::default()
            };
            draft.validate(&Targets::default(), || 7).unwrap()
        };
        for workload in WorkloadName::all() {
            let plan = plan(workload.as_str(), None);
            let soon = plan.op_timeout.0 / HASTE;
            let hasty = plan.each_worker().filter(|worker| worker.deadline == soon);
            let hasty: Vec<u64> = hasty.map(|worker| worker.number.into()).collect();
            assert!(hasty.len() >= 2, "{workload}");
            let told = (0..u64::from(plan.workers())).filter(|worker| plan.is_hasty(*worker));
            assert_eq!(told.collect::<Vec<_>>(), hasty, "{workload}");
            let resting = plan.each_worker().filter(Worker::rests);
            assert_eq!(resting.count(), 2, "{workload}");
        }
        let alone = plan("set", Some(10));
        let all_alike = |worker: Worker| worker.role == Role::Usual;
        assert!(alone.each_worker().all(all_alike));
    }
}
