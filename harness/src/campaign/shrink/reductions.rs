//! The ways to make a plan smaller, in the order in which they are tried.
//!
//! ```text
//!   workloads ─▶ rounds ─▶ faults ─▶ a scenario ─▶ steps ─▶ clients ─▶ nodes
//! ```

use super::candidate::{Candidate, PlannedFault};
use super::clues::Clues;
use super::forecast::Timing;
use super::{scenario, schedule, steps};
use crate::config::span::Span;
use crate::plan::{ClosingSteps, Pacing, Plan, Variants};
use ordeal_nemesis::internal::Step;
use ordeal_workloads::WorkloadName;
use std::ops::Range;

/// The most operations per second that a client of a small plan sends.
const RATE_PER_CLIENT_MAX: u32 = 40;

/// A function that changes a plan, or returns `None` if its change does not apply.
type Change = Box<dyn Fn(&Plan) -> Option<Plan> + Send>;

/// A change to a candidate. It is made only when its turn comes, because a long plan has thousands.
pub(super) struct Proposal {
    /// Its description. The results of a change to one plan also count for the order in which
    /// changes with the same label are tried on other plans.
    pub(super) label: String,
    /// The estimated timing of an attempt.
    pub(super) timing: Timing,
    /// Whether it removes only what followed a violation, and so cannot remove its cause.
    pub(super) keeps_cause: bool,
    /// Whether it removes clients, and their share of the requests.
    pub(super) lowers_load: bool,
    change: Change,
}

impl Proposal {
    pub(super) fn new(
        label: impl Into<String>,
        timing: Timing,
        change: impl Fn(&Plan) -> Option<Plan> + Send + 'static,
    ) -> Self {
        Proposal {
            label: label.into(),
            timing,
            keeps_cause: false,
            lowers_load: false,
            change: Box::new(change),
        }
    }

    /// Proposes `candidate` without `fault`.
    pub(super) fn without(timing: Timing, candidate: &Candidate, fault: PlannedFault) -> Self {
        let label = format!("without {}", fault.describe(&candidate.plan));
        let idle_time = idle_time(timing);

        let change = move |plan: &Plan| match &fault {
            PlannedFault::Scheduled(own) => Some(schedule::with_faults(plan, |id| id != *own)),
            PlannedFault::Step(_) if !steps::are_editable(plan) => None,
            PlannedFault::Step(_) => {
                steps::without(plan, |_, step| PlannedFault::of(step) == fault, idle_time)
            }
        };
        Proposal::new(label, timing, change)
    }

    pub(super) fn apply(&self, candidate: &Candidate) -> Option<Candidate> {
        Some(candidate.with_plan((self.change)(&candidate.plan)?))
    }
}

/// Returns the reductions of `candidate`, one of whose runs has left `clues`.
pub(super) fn reductions(candidate: &Candidate, clues: &Clues) -> Vec<Proposal> {
    let timing = clues.timing;
    let simply =
        |label: &str, change: fn(&Plan) -> Option<Plan>| Proposal::new(label, timing, change);

    let workload = clues.workload.clone();
    let one_workload =
        move |plan: &Plan| Some(with_one_workload(plan.clone(), workload.as_deref()));
    let mut all = vec![
        Proposal::new("one workload", clues.timing_of_one_workload(), one_workload),
        simply("without the closing steps", without_closing),
        simply("without the setup", without_setup),
    ];
    all.extend(without_chunks(candidate, clues));

    all.extend(only_suspect_actions(candidate, clues));
    let faults = candidate.faults().into_iter();
    all.extend(faults.map(|fault| Proposal::without(timing, candidate, fault)));

    all.push(simply("as a scenario", scenario::from_episodes));
    all.extend(without_steps(candidate, clues));

    if candidate.plan.faults.pacing() == Pacing::Clock {
        let closer = schedule::without_gaps(&candidate.plan);
        let repetition = closer.phases.time.0;
        let timing = Timing {
            repetition,
            ..timing
        };
        all.push(Proposal::new("shorter gaps", timing, move |_| {
            Some(closer.clone())
        }));
    }
    let lighter = |label, change| Proposal {
        lowers_load: true,
        ..simply(label, change)
    };
    all.extend([
        simply("shorter faults", |it| {
            Some(schedule::with_shorter_faults(it))
        }),
        lighter("without the extra clients", without_extra_clients),
        lighter("half of the clients", with_half_of_the_clients),
        simply("three nodes", with_three_nodes),
    ]);
    all
}

/// Proposes to keep only the steps' faults that are like those nearest to the violation.
fn only_suspect_actions(candidate: &Candidate, clues: &Clues) -> Vec<Proposal> {
    let plan = &candidate.plan;
    if plan.faults.pacing() == Pacing::Clock || !steps::are_editable(plan) {
        return Vec::new();
    }
    let idle_time = idle_time(clues.timing);

    let mut all = Vec::new();
    for count in 1..=clues.suspect_actions.len() {
        let actions = clues.suspect_actions[..count].to_vec();
        let label = format!("only the faults `{}`", actions.join("`, `"));
        all.push(Proposal::new(label, clues.timing, move |plan| {
            let is_other =
                |_, step: &Step| step.disturbs() && !actions.contains(&steps::action_of(step));
            steps::without(plan, is_other, idle_time)
        }));
    }
    all
}

/// Divides `count` items into halves, then into quarters, and so on down to single items.
fn chunks(count: usize) -> Vec<Range<usize>> {
    let mut chunks = Vec::new();
    let mut size = count;
    while size > 1 {
        size = size.div_ceil(2);
        let starts = (0..count).step_by(size);
        chunks.extend(starts.map(|start| start..count.min(start + size)));
    }
    chunks
}

/// Proposes to remove consecutive rounds, or faults of a schedule, from the front by halves.
fn without_chunks(candidate: &Candidate, clues: &Clues) -> Vec<Proposal> {
    let faults = &candidate.plan.faults;
    let mut all = Vec::new();

    let rounds = faults.rounds();
    for chunk in chunks(rounds) {
        let label = format!("without {} of {rounds}", describe("round", &chunk));
        let timing = clues
            .timing
            .scaled((rounds - chunk.len()) as f64 / rounds as f64);
        all.push(Proposal::new(label, timing, move |plan| {
            let is_kept = |index, _: &_| !chunk.contains(&index);
            Variants::of(plan).with_rounds(is_kept).ok()
        }));
    }

    // A single fault has a proposal of its own.
    let scheduled = faults.scheduled();
    for chunk in chunks(scheduled.len()).iter().filter(|it| it.len() > 1) {
        let label = format!(
            "without {} of {}",
            describe("fault", chunk),
            scheduled.len()
        );
        let ids = Vec::from_iter(scheduled[chunk.clone()].iter().map(|fault| fault.id));
        all.push(Proposal::new(label, clues.timing, move |plan| {
            Some(schedule::with_faults(plan, |id| !ids.contains(&id)))
        }));
    }
    all
}

fn describe(noun: &str, chunk: &Range<usize>) -> String {
    match chunk.len() {
        1 => format!("{noun} {}", chunk.end),
        _ => format!("{noun}s {} to {}", chunk.start + 1, chunk.end),
    }
}

/// Proposes to remove consecutive steps.
fn without_steps(candidate: &Candidate, clues: &Clues) -> Vec<Proposal> {
    if !steps::are_editable(&candidate.plan) {
        return Vec::new();
    }
    let all_steps = Vec::from_iter(candidate.plan.faults.all_steps());
    let Range { start, end } = scenario::recovery_in(candidate.plan.faults.steps());
    let is_removable =
        move |index, step: &Step| steps::is_removable(step) && !(start..end).contains(&index);
    let numbered = all_steps.iter().copied().enumerate();
    let removable = Vec::from_iter(numbered.filter(|(index, step)| is_removable(*index, step)));
    let idle_time = idle_time(clues.timing);

    let mut all = Vec::new();
    for chunk in chunks(removable.len()) {
        let (start, first) = removable[chunk.start];
        let (end, last) = removable[chunk.end - 1];
        let is_unique = || all_steps.iter().filter(|step| **step == first).count() == 1;
        let label = match chunk.len() {
            // This fault has a proposal of its own.
            1 if first.disturbs() && is_unique() => continue,
            1 => format!("without the step `{first}`"),
            _ => format!("without the steps from `{first}` to `{last}`"),
        };
        let is_removed =
            move |index, step: &Step| (start..=end).contains(&index) && is_removable(index, step);
        all.push(Proposal::new(label, clues.timing, move |plan| {
            steps::without(plan, is_removed, idle_time)
        }));
    }
    all
}

/// Returns the time for which clients run in place of one repetition that has lost all its faults.
fn idle_time(timing: Timing) -> Span {
    Span::from_secs(timing.repetition.max(schedule::AFTERMATH).as_secs())
}

#[allow(clippy::unnecessary_wraps, reason = "the signature of a change")]
fn without_closing(plan: &Plan) -> Option<Plan> {
    let mut plan = plan.clone();
    plan.phases.closing = ClosingSteps::default();
    Some(plan)
}

fn without_setup(plan: &Plan) -> Option<Plan> {
    let mut episodes = plan.faults.episodes().to_vec();
    for episode in &mut episodes {
        episode.setup.clear();
    }
    let changed = Variants::of(plan).with_episodes(episodes).ok();
    changed.filter(|_| steps::are_editable(plan))
}

/// If `plan` runs a mix of workloads, keeps only the one that is `wanted`. If no workload showed
/// the finding, keeps the first that the episodes prefer. This also shortens the final reads.
pub(super) fn with_one_workload(mut plan: Plan, wanted: Option<&str>) -> Plan {
    if !plan.clients.workload.is_mix() {
        return plan;
    }
    let components = plan.clients.components();
    let named = |name: &str| components.iter().copied().find(|it| it.as_str() == name);
    let preferred = plan.faults.episodes().iter().flat_map(|it| &it.workloads);
    let chosen = (wanted.into_iter())
        .chain(preferred.map(String::as_str))
        .chain([WorkloadName::REGISTER.as_str()])
        .find_map(named);
    let Some(workload) = chosen.or(components.first().copied()) else {
        return plan;
    };

    plan.clients.workload = workload;
    plan.clients.mix = None;
    plan.checks.guarantees.select(&[workload]);

    // Remove the read-only clients if this workload has no operations for them.
    let (any_seed, any_worker) = (0, 0);
    if plan.load().read_generator(any_seed, any_worker).is_none() {
        plan.clients.readers = 0;
    }

    let mut episodes = plan.faults.episodes().to_vec();
    for episode in &mut episodes {
        episode.workloads.clear();
    }
    Variants::of(&plan).with_episodes(episodes).unwrap_or(plan)
}

/// Keeps at most one client of each role for each node that serves requests.
pub(super) fn with_few_clients(mut plan: Plan) -> Plan {
    let serving = serving_nodes(&plan);
    let clients = &mut plan.clients;
    for count in [
        &mut clients.concurrency,
        &mut clients.long_timeout_clients,
        &mut clients.readers,
    ] {
        *count = serving.min(*count);
    }

    let rate_max = RATE_PER_CLIENT_MAX * clients.worker_count().max(1);
    clients.rate = clients.rate.min(rate_max);
    plan
}

/// Removes the long-timeout clients and the readers, if each serving node has an ordinary client.
fn without_extra_clients(plan: &Plan) -> Option<Plan> {
    if plan.clients.concurrency < serving_nodes(plan) {
        return None;
    }
    let mut plan = plan.clone();
    let clients = &mut plan.clients;

    // Each remaining client keeps its share of the rate.
    let workers = clients.worker_count().max(1);
    clients.rate = (clients.rate * clients.concurrency)
        .div_ceil(workers)
        .max(1);
    clients.long_timeout_clients = 0;
    clients.readers = 0;
    Some(plan)
}

/// Halves the ordinary clients. Each serving node keeps one, or the run would test too little.
fn with_half_of_the_clients(plan: &Plan) -> Option<Plan> {
    let count = plan.clients.concurrency;
    let fewer = count.div_ceil(2).max(serving_nodes(plan));
    if fewer >= count {
        return None;
    }
    let mut plan = plan.clone();
    plan.clients.rate = (plan.clients.rate * fewer).div_ceil(count).max(1);
    plan.clients.concurrency = fewer;
    Some(plan)
}

/// Uses at most three nodes. With several roles, that would give the faults' nodes other roles.
fn with_three_nodes(plan: &Plan) -> Option<Plan> {
    if plan.cluster.topology().roles.len() > 1 {
        return None;
    }
    let mut plan = plan.clone();
    plan.cluster.nodes = plan.cluster.nodes.min(3);
    Some(plan)
}

fn serving_nodes(plan: &Plan) -> u32 {
    plan.cluster.topology().serving_count().into()
}
