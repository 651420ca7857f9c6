//! Chooses the next smaller plan to try, given whether the previous one reproduced the violation.
//!
//! ```text
//!   only the suspected or the latest faults ─▶ no closing steps ─▶ drop groups of faults or
//!     rounds ─▶ drop each fault ─▶ drop steps ─▶ shorter faults ─▶ fewer clients ─▶ fewer nodes
//! ```
//!
//! A fault is necessary if the violation never occurred without it.
//!
//! This module performs no I/O. The search is greedy, and backtracks only if the smallest plan
//! fails its final verification.
//!
//! A plan has either a *schedule*, which lists faults with their times, or *episodes*, which repeat
//! *rounds* of *steps*. The *closing steps* change the leader and restart nodes before the final
//! reads. A *tally* holds the results of a plan's runs.

mod start;
mod steps;

pub(crate) use start::{Start, Suspect, played_twice, promising_plans};

use super::replay::Tally;
use crate::config::span::Span;
use crate::plan::{ClosingSteps, Pacing, Plan, Variants, can_be_run};
use crate::target::Targets;
use ordeal_checker::render::counted;
use ordeal_nemesis::internal::{ScheduledFault, Step};
use std::collections::VecDeque;
use std::fmt;
use std::ops::Range;

/// The time that a shortened plan leaves before its first fault, so that there are writes to lose.
const BEFORE_MS: u64 = 1_000;
/// The gap that a shortened plan leaves between two faults.
const BETWEEN_MS: u64 = 1_000;
/// The time for which a shortened plan continues after its last fault.
const AFTER_MS: u64 = 3_000;

/// The most steps that are removed at once. A generated round has about this many per election.
const STEPS_AT_ONCE: usize = 8;

/// The most faults that are removed one by one before anything larger is tried.
const FEW_FAULTS: usize = 6;

/// The number of remaining candidates from which an estimate stops counting.
const REMAINING_MAX: usize = 50;

/// One way to make a plan smaller.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Reduction {
    /// Stop the run at the first violation.
    Stop,
    /// Keep only the faults with these ids.
    Only(Vec<u32>),
    /// Remove the change of leaders and the restart before the final reads.
    NoClosing,
    /// Remove some of the steps of the distinct rounds.
    WithoutSteps(Chunk),
    /// Remove this fault from all rounds.
    WithoutFault(Step),
    /// Remove some of the faults of a schedule, or some of the rounds of episodes.
    Without(Chunk),
    /// Try [`Reduction::WithoutFault`] for each fault that is left by then.
    EachFault,
    /// Shorten the gaps between faults, and end the run soon after the last one.
    Earlier,
    /// Halve the duration of long faults.
    Shorter,
    /// Remove the long-timeout clients and the readers.
    NoExtraWorkers,
    /// Halve the number of clients, but keep one for each node that serves them.
    HalfOfWorkers,
    /// Use at most this many nodes.
    Nodes(u16),
}

/// Consecutive faults, rounds or steps that are removed together.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Chunk {
    /// The index of the first item.
    start: usize,
    size: usize,
}

impl Chunk {
    fn first(size: usize) -> Self {
        Chunk { start: 0, size }
    }

    fn indexes(self) -> Range<usize> {
        self.start..self.start + self.size
    }

    /// Returns the chunk to try after this one, given the number of items that are left.
    fn next(self, was_removed: bool, items: usize) -> Option<Self> {
        // If this chunk was removed, the next items have moved into its position.
        let start = if was_removed {
            self.start
        } else {
            self.indexes().end
        };
        if start < items {
            return Some(Chunk { start, ..self });
        }
        // After a pass over the whole plan, start again with chunks of half the size.
        (self.size > 1).then_some(Chunk::first(self.size.div_ceil(2)))
    }
}

impl Reduction {
    /// Returns the fault that it removes from `plan`, if that is all it does.
    pub(crate) fn removed_fault(&self, plan: &Plan) -> Option<PlannedFault> {
        match self {
            Reduction::WithoutFault(step) => Some(PlannedFault::Step(step.clone())),
            Reduction::Without(Chunk { start, size: 1 }) => {
                let fault = plan.faults.scheduled().get(*start)?;
                Some(PlannedFault::Scheduled(fault.id))
            }
            _ => None,
        }
    }
}

impl fmt::Display for Reduction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reduction::Stop => f.write_str("stop at the first violation"),
            Reduction::Only(ids) => write!(f, "keep only {}", counted(ids.len(), "fault")),
            Reduction::NoClosing => f.write_str("remove the closing steps"),
            Reduction::WithoutSteps(Chunk { start, size: 1 }) => {
                write!(f, "remove step {}", start + 1)
            }
            Reduction::WithoutSteps(Chunk { start, size }) => {
                write!(f, "remove steps {} to {}", start + 1, start + size)
            }
            Reduction::WithoutFault(step) => write!(f, "remove `{step}`"),
            Reduction::EachFault => f.write_str("remove each fault"),
            Reduction::Without(Chunk { size: 1, .. }) => f.write_str("remove 1 fault or round"),
            Reduction::Without(Chunk { size, .. }) => write!(f, "remove {size} faults or rounds"),
            Reduction::Earlier => f.write_str("shorten the gaps between faults"),
            Reduction::Shorter => f.write_str("halve the fault durations"),
            Reduction::NoExtraWorkers => f.write_str("remove the extra clients"),
            Reduction::HalfOfWorkers => f.write_str("halve the clients"),
            Reduction::Nodes(count) => write!(f, "use {count} nodes"),
        }
    }
}

/// A fault of a plan.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum PlannedFault {
    /// The fault of a schedule that has this id.
    Scheduled(u32),
    /// Each occurrence of this step in the episodes.
    Step(Step),
}

/// A plan that has reproduced the violation.
#[derive(Clone)]
struct Stage {
    plan: Plan,
    tally: Tally,
    /// The faults without which this plan or a larger one did not reproduce it.
    necessary: Vec<PlannedFault>,
}

/// The state of the search for a minimal plan.
pub(crate) struct Shrink {
    /// The plans that have reproduced the violation, from the original to the smallest.
    reproducing: Vec<Stage>,
    /// The reductions that are left, in order.
    untried: VecDeque<Reduction>,
    /// The candidate that awaits [`Shrink::record_result`].
    tried: Option<(Reduction, Plan)>,
}

impl Shrink {
    /// Starts a search from `plan`. `before` lists the faults that started before the violation, in
    /// order.
    pub(crate) fn of(plan: Plan, before: &[u32]) -> Self {
        let last = |count: usize| before[before.len().saturating_sub(count)..].to_vec();
        let rounds = Reduction::Without(Chunk::first(removable_count(&plan).div_ceil(2)));
        let steps = Reduction::WithoutSteps(Chunk::first(STEPS_AT_ONCE));

        // With few distinct faults, removing each is cheap and shows the cause, so that comes
        // first. Rounds then go last, because repeating them only gives the bug more chances to
        // occur.
        let removals = if steps::faults(&plan).len() <= FEW_FAULTS {
            [Reduction::EachFault, steps, rounds]
        } else {
            [rounds, steps, Reduction::EachFault]
        };
        let first = [
            Reduction::Only(last(1)),
            Reduction::Only(last(2)),
            Reduction::NoClosing,
        ];
        let rest = [
            Reduction::Earlier,
            Reduction::Shorter,
            Reduction::NoExtraWorkers,
            Reduction::HalfOfWorkers,
            Reduction::Nodes(3),
            Reduction::Nodes(2),
            Reduction::Stop,
        ];

        Shrink {
            reproducing: vec![Stage {
                plan,
                tally: Tally::default(),
                necessary: Vec::new(),
            }],
            untried: first.into_iter().chain(removals).chain(rest).collect(),
            tried: None,
        }
    }

    /// Makes the first candidate keep only the scheduled faults with the ids `faults`.
    pub(crate) fn suspect(&mut self, faults: Vec<u32>) {
        self.untried.push_front(Reduction::Only(faults));
    }

    /// Disables [`Reduction::Stop`].
    pub(crate) fn without_stop(&mut self) {
        self.untried
            .retain(|reduction| *reduction != Reduction::Stop);
    }

    /// Returns the smallest plan so far.
    pub(crate) fn best(&self) -> &Plan {
        &self.last().plan
    }

    /// Returns the runs of the smallest plan.
    pub(crate) fn tally(&self) -> &Tally {
        &self.last().tally
    }

    /// Returns the faults of the smallest plan, each with whether it has proved necessary.
    pub(crate) fn faults(&self) -> Vec<(PlannedFault, bool)> {
        let Stage {
            plan, necessary, ..
        } = self.last();
        let scheduled = plan
            .faults
            .scheduled()
            .iter()
            .map(|fault| PlannedFault::Scheduled(fault.id));
        let steps = steps::faults(plan).into_iter().cloned();

        let judged = scheduled.chain(steps.map(PlannedFault::Step)).map(|fault| {
            let is_necessary = necessary.contains(&fault);
            (fault, is_necessary)
        });
        judged.collect()
    }

    fn last(&self) -> &Stage {
        self.reproducing
            .last()
            .expect("the original plan is always kept")
    }

    fn last_mut(&mut self) -> &mut Stage {
        self.reproducing
            .last_mut()
            .expect("the original plan is always kept")
    }

    /// Replaces the tally of the smallest plan with a new measurement.
    pub(crate) fn seen(&mut self, tally: Tally) {
        self.last_mut().tally = tally;
    }

    /// Returns the number of candidates that are left, if none of them reproduces the violation.
    pub(crate) fn remaining(&self, targets: &Targets) -> usize {
        // Simulate the rest of the search on a copy.
        let mut rest = Shrink {
            reproducing: vec![self.last().clone()],
            untried: self.untried.clone(),
            tried: None,
        };
        if let Some((tried, _)) = &self.tried {
            rest.enqueue_next(tried, false);
        }

        let mut count = 0;
        while count < REMAINING_MAX && rest.next(targets).is_some() {
            rest.record_result(None);
            count += 1;
        }
        count
    }

    /// Returns the next valid candidate, or `None` if no reduction is left.
    pub(crate) fn next(&mut self, targets: &Targets) -> Option<(Reduction, Plan)> {
        while let Some(reduction) = self.untried.pop_front() {
            if let Some(plan) = smaller(self.best(), &reduction)
                && plan != *self.best()
                && can_be_run(&plan, targets)
            {
                self.tried = Some((reduction.clone(), plan.clone()));
                return Some((reduction, plan));
            }
            self.enqueue_next(&reduction, false);
        }
        None
    }

    /// Records the result of the last candidate: its runs, if it reproduced the violation often
    /// enough.
    pub(crate) fn record_result(&mut self, runs: Option<Tally>) {
        let Some((reduction, plan)) = self.tried.take() else {
            return;
        };
        let has_reproduced = runs.is_some();
        if let Some(tally) = runs {
            let necessary = self.last().necessary.clone();
            self.reproducing.push(Stage {
                plan,
                tally,
                necessary,
            });
        }
        self.enqueue_next(&reduction, has_reproduced);
    }

    /// Records that the last candidate never reproduced the violation, in runs that tested enough
    /// to show it. If the candidate lacked just one fault, that fault has proved necessary.
    pub(crate) fn record_absence(&mut self) {
        if let Some((reduction, _)) = &self.tried
            && let Some(fault) = reduction.removed_fault(self.best())
        {
            self.last_mut().necessary.push(fault);
        }
        self.record_result(None);
    }

    /// Discards the smallest plan, which failed verification. Returns false if it is the original.
    pub(crate) fn give_up(&mut self) -> bool {
        let is_reduced = self.reproducing.len() > 1;
        if is_reduced {
            self.reproducing.pop();
        }
        is_reduced
    }

    /// Enqueues the reduction to try after `previous`, given whether its plan has reproduced the
    /// violation.
    fn enqueue_next(&mut self, previous: &Reduction, has_reproduced: bool) {
        let next = match previous {
            // This is only a placeholder, which expands to the faults that are left by now.
            Reduction::EachFault => {
                let faults = Vec::from_iter(steps::faults(self.best()).into_iter().cloned());
                for fault in faults.into_iter().rev() {
                    self.untried.push_front(Reduction::WithoutFault(fault));
                }
                None
            }
            Reduction::WithoutSteps(chunk) => {
                let next = chunk.next(has_reproduced, steps::count(self.best()));
                next.map(Reduction::WithoutSteps)
            }
            Reduction::Without(chunk) => {
                let next = chunk.next(has_reproduced, removable_count(self.best()));
                next.map(Reduction::Without)
            }
            _ if !has_reproduced => None,
            Reduction::Only(_) => {
                self.untried
                    .retain(|reduction| !matches!(reduction, Reduction::Only(_)));
                // Shorten the plan next, so that all later runs are fast.
                Some(Reduction::Earlier)
            }
            // Keep halving for as long as the violation recurs.
            Reduction::HalfOfWorkers | Reduction::Shorter => Some(previous.clone()),
            // Each node needs a client, so fewer nodes allow fewer clients.
            Reduction::Nodes(_) => Some(Reduction::HalfOfWorkers),
            _ => None,
        };
        if let Some(next) = next {
            self.untried.push_front(next);
        }
    }
}

/// Returns the number of faults or rounds that can be removed from `plan`.
fn removable_count(plan: &Plan) -> usize {
    plan.faults.scheduled().len() + plan.faults.rounds()
}

/// Applies `reduction`. Returns `None` if it does not apply to `plan`.
fn smaller(plan: &Plan, reduction: &Reduction) -> Option<Plan> {
    let mut plan = plan.clone();
    let serving = u32::from(plan.cluster.topology().serving_count());
    let has_few_workers = plan.clients.concurrency < serving;

    match reduction {
        Reduction::Without(chunk) => return without_chunk(plan, *chunk),
        Reduction::WithoutSteps(chunk) => return steps::without_range(plan, chunk.indexes()),
        Reduction::WithoutFault(fault) => return steps::without_fault(&plan, fault),
        Reduction::EachFault => return None,
        Reduction::NoClosing => plan.phases.closing = ClosingSteps::default(),
        Reduction::Stop => plan.phases.stop_on_violation = true,
        Reduction::Only(ids) => {
            plan.faults
                .retain_scheduled(|fault| ids.contains(&fault.id));
            if plan.faults.scheduled().is_empty() {
                return None;
            }
        }
        Reduction::Earlier if plan.faults.pacing() != Pacing::Clock => return None,
        Reduction::Earlier => {
            let end = close_gaps(plan.faults.scheduled_mut());
            let time = Span::from_millis(end.max(BEFORE_MS) + AFTER_MS);
            plan.phases.time = time.min(plan.phases.time);
        }
        Reduction::Shorter => {
            for fault in plan.faults.scheduled_mut() {
                if fault.for_ms >= 2 * BETWEEN_MS {
                    fault.for_ms /= 2;
                }
            }
        }
        // Each serving node must keep an ordinary client, or the run would test too little.
        Reduction::NoExtraWorkers | Reduction::HalfOfWorkers if has_few_workers => return None,
        Reduction::NoExtraWorkers => {
            let workers = plan.clients.worker_count().max(1);
            let clients = &mut plan.clients;
            // Each remaining client keeps its share of the rate.
            clients.rate = (clients.rate * clients.concurrency)
                .div_ceil(workers)
                .max(1);
            clients.long_timeout_clients = 0;
            clients.readers = 0;
        }
        Reduction::HalfOfWorkers => {
            let clients = &mut plan.clients;
            let fewer = clients.concurrency.div_ceil(2).max(serving);
            clients.rate = (clients.rate * fewer).div_ceil(clients.concurrency).max(1);
            clients.concurrency = fewer;
        }
        // With several roles, fewer nodes would give the faults' nodes other roles.
        Reduction::Nodes(_) if plan.cluster.topology().roles.len() > 1 => return None,
        Reduction::Nodes(count) => plan.cluster.nodes = plan.cluster.nodes.min(*count),
    }
    Some(plan)
}

/// Returns `plan` without a `chunk` of its rounds or of its scheduled faults.
fn without_chunk(mut plan: Plan, chunk: Chunk) -> Option<Plan> {
    let rounds = plan.faults.rounds();
    if rounds > 0 {
        // At least one round must remain.
        if chunk.size >= rounds {
            return None;
        }
        let is_kept = |index| !chunk.indexes().contains(&index);
        return Variants::of(&plan)
            .with_rounds(|index, _| is_kept(index))
            .ok();
    }

    // Removing all faults is tried only when a single one is left.
    let scheduled = plan.faults.scheduled();
    if chunk.size > 1 && chunk.size >= scheduled.len() {
        return None;
    }
    let removed = Vec::from_iter(scheduled.iter().skip(chunk.start).take(chunk.size).cloned());
    plan.faults
        .retain_scheduled(|fault| !removed.contains(fault));
    Some(plan)
}

/// Shortens the gaps between faults, keeping overlapping faults aligned. Returns the time of the
/// last heal.
fn close_gaps(faults: &mut [ScheduledFault]) -> u64 {
    // The end of the faults so far, before and after moving them.
    let mut end = 0;
    let mut moved_end = BEFORE_MS.saturating_sub(BETWEEN_MS);
    let mut shift_ms = 0;
    for fault in faults {
        // This fault overlaps no earlier one, so it gets a new shift. The faults that overlap it
        // reuse that shift.
        if fault.at_ms >= end {
            let at = moved_end + BETWEEN_MS;
            shift_ms = fault.at_ms.saturating_sub(at);
        }
        end = end.max(fault.heal_ms());
        fault.at_ms -= shift_ms.min(fault.at_ms);
        moved_end = moved_end.max(fault.heal_ms());
    }
    moved_end
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::Rate;

    fn plan(faults: &[(&str, u64, u64)]) -> Plan {
        let text = faults.iter().zip(1..).map(|((fault, at_ms, for_ms), id)| {
            format!(
                "[[fault]]\nid = {id}\nat_ms = {at_ms}\nfor_ms = {for_ms}\nfault = \"{fault}\"\n"
            )
        });
        crate::tests::plan(&format!("time = '60s'\n{}", text.collect::<String>())).unwrap()
    }

    /// Shrinks `plan` with the oracle `shows`. Returns the result and the number of candidates
    /// tried.
    fn shrunk(plan: Plan, before: &[u32], shows: impl Fn(&Plan) -> bool) -> (Plan, usize) {
        let mut shrink = Shrink::of(plan, before);
        let mut tried = 0;
        while let Some((_, plan)) = shrink.next(&Targets::default()) {
            tried += 1;
            shrink.record_result(shows(&plan).then(Tally::default));
        }
        (shrink.best().clone(), tried)
    }

    /// Shrinks `plan` with the oracle `shows`, and returns the faults that are left.
    fn judged(plan: Plan, shows: impl Fn(&str) -> bool) -> Vec<(PlannedFault, bool)> {
        let mut shrink = Shrink::of(plan, &[]);
        while let Some((_, plan)) = shrink.next(&Targets::default()) {
            if shows(&plan.to_toml()) {
                shrink.record_result(Some(Tally::default()));
            } else {
                shrink.record_absence();
            }
        }
        shrink.faults()
    }

    #[test]
    fn fault_is_necessary_if_the_violation_never_occurs_without_it() {
        let steps = "'inject pause n2 as nap', 'inject kill n1', 'heal nap', 'heal all'";
        let episode = format!("[[episode]]\ntheme = 'a'\nround = [{{ steps = [{steps}] }}]\n");
        let repeated = || crate::tests::plan(&episode.repeat(2)).unwrap();
        let necessary = |step: &str| (PlannedFault::Step(step.parse().unwrap()), true);

        let kill = judged(repeated(), |plan| plan.contains("inject kill"));
        assert_eq!(kill, [necessary("inject kill n1")]);
        let both = judged(repeated(), |it| {
            it.contains("inject kill") && it.contains("inject pause")
        });
        assert_eq!(
            both,
            ["inject pause n2 as nap", "inject kill n1"].map(necessary)
        );
        assert_eq!(judged(repeated(), |_| true), []);

        let scheduled = judged(many(), |plan| plan.contains("isolate n3"));
        assert_eq!(scheduled, [(PlannedFault::Scheduled(3), true)]);
    }

    fn faults(plan: &Plan) -> Vec<String> {
        let faults = plan.faults.scheduled().iter();
        faults.map(|fault| fault.fault.to_string()).collect()
    }

    fn many() -> Plan {
        let all = "kill n1,pause n2,isolate n3,kill n2,isolate leader,pause n1".split(',');
        let timed = all.zip(1..).map(|(fault, at)| (fault, at * 8_000, 4_000));
        plan(&Vec::from_iter(timed))
    }

    #[test]
    fn shrinks_to_the_single_necessary_fault() {
        let (small, tried) = shrunk(many(), &[1, 2, 3, 4, 5], |plan| {
            assert!(plan.clients.worker_count() >= u32::from(plan.cluster.nodes));
            faults(plan).contains(&"isolate leader".to_owned())
        });
        assert_eq!(faults(&small), ["isolate leader"]);
        assert_eq!(
            (
                small.cluster.nodes,
                small.clients.concurrency,
                small.clients.readers
            ),
            (2, 2, 0)
        );
        assert!(
            small.phases.time <= Span::from_secs(9),
            "{}",
            small.phases.time
        );
        assert!(tried < 20, "{tried}");
    }

    #[test]
    fn candidates_are_tried_alone_first() {
        let mut shrink = Shrink::of(many(), &[1, 2, 3, 4, 5]);
        shrink.suspect(vec![3]);
        shrink.without_stop();
        let (_, first) = shrink.next(&Targets::default()).unwrap();
        assert_eq!(faults(&first), ["isolate n3"]);
    }

    #[test]
    fn unnecessary_steps_leave_every_repetition_of_a_round() {
        let round = "{ steps = ['let $a = n1', 'inject pause n2', 'inject kill $a', 'heal all'] }";
        let text = format!("[[episode]]\ntheme = 'a'\nround = [{round}, {round}]");
        let shrink = Shrink::of(crate::tests::plan(&text).unwrap(), &[]);
        assert!(shrink.remaining(&Targets::default()) >= 3);
        let (small, _) = shrunk(shrink.best().clone(), &[], |plan| {
            let text = plan.to_toml();
            text.matches("inject kill").count() == 2 && text.contains("heal all")
        });
        for round in &small.faults.episodes()[0].rounds {
            let steps = Vec::from_iter(round.steps.iter().map(ToString::to_string));
            assert_eq!(steps, ["let $a = n1", "inject kill $a", "heal all"]);
        }
    }

    #[test]
    fn long_round_loses_several_steps_at_once() {
        let writes = "'write 1 at n1', ".repeat(40);
        let round = format!("{{ steps = ['gate all', {writes}'elect n2', 'heal all'] }}");
        let text = format!("nodes = 3\n[[episode]]\ntheme = 'terms'\nround = [{round}]");
        let needed = ["gate all", "elect n2", "heal all"];
        let (small, tried) = shrunk(crate::tests::plan(&text).unwrap(), &[], |plan| {
            needed.iter().all(|step| plan.to_toml().contains(step))
        });
        assert_eq!(small.faults.episodes()[0].rounds[0].steps.len(), 3);
        assert!(tried < 30, "{tried}");
    }

    #[test]
    fn keeps_two_faults_that_are_both_needed() {
        let needed = ["kill n1".to_owned(), "isolate leader".to_owned()];
        let (small, tried) = shrunk(many(), &[1, 2, 3, 4, 5, 6], |plan| {
            needed.iter().all(|fault| faults(plan).contains(fault)) && plan.cluster.nodes == 5
        });
        assert_eq!(faults(&small), needed);
        assert_eq!(small.cluster.nodes, 5);
        assert!(tried < 30, "{tried}");
    }

    #[test]
    fn shortening_gaps_preserves_overlaps() {
        let plan = plan(&[
            ("kill n1", 10_000, 2_000),
            ("isolate n2", 20_000, 6_000),
            ("pause n3", 23_000, 9_000),
            ("kill n1", 50_000, 1_000),
        ]);
        let closer = smaller(&plan, &Reduction::Earlier).unwrap();
        let times = closer.faults.scheduled().iter().map(|fault| fault.at_ms);
        assert_eq!(times.collect::<Vec<_>>(), [1_000, 4_000, 7_000, 17_000]);
        assert_eq!(closer.phases.time, Span::from_secs(21));
    }

    #[test]
    fn backtracks_but_keeps_the_original_plan() {
        let mut shrink = Shrink::of(many(), &[5]);
        let first = shrink.best().clone();
        shrink.next(&Targets::default()).unwrap();
        let with_hits = |hits| Tally {
            rate: Rate { hits, runs: 6 },
            ..Tally::default()
        };
        shrink.seen(with_hits(3));
        shrink.record_result(Some(with_hits(6)));
        assert_eq!(shrink.tally().rate.hits, 6);
        assert!(*shrink.best() != first && shrink.give_up());
        assert_eq!(shrink.tally().rate.hits, 3, "the remaining plan's rate");
        assert!(*shrink.best() == first && !shrink.give_up());
    }
}
