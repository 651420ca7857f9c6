//! A smaller plan that still shows the same: which one to try next, given what the last one showed.
//!
//! ```text
//!   only the faults around the violation ─▶ without some, then without each ─▶ earlier, shorter
//!     ─▶ fewer clients ─▶ fewer nodes
//! ```
//!
//! Nothing here runs anything. A plan that is worse than one before it is never gone back to, but
//! what was smaller and did not hold when it was looked at again is given up.

use super::rate::Rate;
use crate::plan::{Draft, Plan};
use crate::span::Span;
use crate::target::Targets;
use ordeal_nemesis::PlannedFault;
use std::collections::VecDeque;
use std::fmt;

/// Before the first fault clients need to have something to lose.
const BEFORE_MS: u64 = 1_000;
/// Between two faults, and after the last.
const BETWEEN_MS: u64 = 1_000;
const AFTER_MS: u64 = 3_000;

/// One way to make a plan smaller.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Reduction {
    /// The run ends as soon as the violation is certain.
    Stop,
    /// Only these faults.
    Only(Vec<u32>),
    /// Without so many faults, from that place on.
    Without(usize, usize),
    /// Faults follow each other at once, and the run ends after the last.
    Earlier,
    /// Faults last half as long.
    Shorter,
    /// No patient workers and no readers.
    NoExtraWorkers,
    /// Half of the workers.
    HalfOfWorkers,
    /// So many nodes.
    Nodes(u16),
}

impl fmt::Display for Reduction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reduction::Stop => f.write_str("end with the violation"),
            Reduction::Only(ids) if ids.len() == 1 => f.write_str("only the fault before it"),
            Reduction::Only(ids) => write!(f, "only the {} faults before it", ids.len()),
            Reduction::Without(1, _) => f.write_str("one fault less"),
            Reduction::Without(count, _) => write!(f, "{count} faults less"),
            Reduction::Earlier => f.write_str("no pauses between faults"),
            Reduction::Shorter => f.write_str("faults half as long"),
            Reduction::NoExtraWorkers => f.write_str("no patient workers and readers"),
            Reduction::HalfOfWorkers => f.write_str("half of the workers"),
            Reduction::Nodes(count) => write!(f, "{count} nodes"),
        }
    }
}

/// The way from a plan to a smaller one.
pub(crate) struct Shrink {
    /// All that brought it back, and how often; the last one is the smallest.
    held: Vec<(Plan, Rate)>,
    open: VecDeque<Reduction>,
    tried: Option<(Reduction, Plan)>,
}

impl Shrink {
    /// Of a plan whose violation came after these faults, in the order in which they began.
    pub(crate) fn of(plan: Plan, before: &[u32]) -> Self {
        let last = |count: usize| before[before.len().saturating_sub(count)..].to_vec();
        let count = plan.schedule.faults.len();
        let open = VecDeque::from([
            Reduction::Stop,
            Reduction::Only(last(1)),
            Reduction::Only(last(2)),
            Reduction::Without(count.div_ceil(2), 0),
            Reduction::Earlier,
            Reduction::Shorter,
            Reduction::NoExtraWorkers,
            Reduction::HalfOfWorkers,
            Reduction::Nodes(3),
            Reduction::Nodes(2),
        ]);
        Shrink {
            held: vec![(plan, Rate::default())],
            open,
            tried: None,
        }
    }

    /// No plan is made to end with its first violation.
    pub(crate) fn without_stop(&mut self) {
        self.open.retain(|one| *one != Reduction::Stop);
    }

    /// The smallest plan so far.
    pub(crate) fn best(&self) -> &Plan {
        &self.last().0
    }

    /// How often that one brought it back.
    pub(crate) fn rate(&self) -> Rate {
        self.last().1
    }

    fn last(&self) -> &(Plan, Rate) {
        self.held.last().expect("the first one is never given up")
    }

    /// The smallest plan was looked at again.
    pub(crate) fn seen(&mut self, rate: Rate) {
        let last = self.held.last_mut();
        last.expect("the first one is never given up").1 = rate;
    }

    /// What to try next, where there is anything left that can be run.
    pub(crate) fn next(&mut self, targets: &Targets) -> Option<(Reduction, Plan)> {
        while let Some(one) = self.open.pop_front() {
            let smaller = smaller(self.best(), &one);
            let smaller = smaller.filter(|plan| plan != self.best() && can_be_run(plan, targets));
            if let Some(plan) = smaller {
                self.tried = Some((one.clone(), plan.clone()));
                return Some((one, plan));
            }
            self.go_on(&one, false);
        }
        None
    }

    /// Whether what was tried last brought it back often enough, and how often.
    pub(crate) fn judged(&mut self, is_held: bool, rate: Rate) {
        let Some((one, plan)) = self.tried.take() else {
            return;
        };
        if is_held {
            self.held.push((plan, rate));
        }
        self.go_on(&one, is_held);
    }

    /// The smallest plan did not hold when it was looked at again; false where there is no other.
    pub(crate) fn give_up(&mut self) -> bool {
        let is_other = self.held.len() > 1;
        if is_other {
            self.held.pop();
        }
        is_other
    }

    /// What follows from it.
    fn go_on(&mut self, one: &Reduction, is_held: bool) {
        let count = self.best().schedule.faults.len();
        let next = match (one, is_held) {
            (Reduction::Only(_), true) => {
                self.open.retain(|one| !matches!(one, Reduction::Only(_)));
                // All further runs are short then.
                Some(Reduction::Earlier)
            }
            (Reduction::HalfOfWorkers | Reduction::Shorter, true) => Some(one.clone()),
            (Reduction::Without(size, at), _) => {
                // What was there is gone, and the next ones are in its place.
                let at = if is_held { *at } else { at + size };
                match (at < count, *size > 1) {
                    (true, _) => Some(Reduction::Without(*size, at)),
                    (false, true) => Some(Reduction::Without(size.div_ceil(2), 0)),
                    (false, false) => None,
                }
            }
            _ => None,
        };
        next.into_iter().for_each(|next| self.open.push_front(next));
    }
}

/// The plan after that move; nothing where it changes nothing.
fn smaller(plan: &Plan, one: &Reduction) -> Option<Plan> {
    let mut plan = plan.clone();
    let faults = &mut plan.schedule.faults;
    match one {
        Reduction::Stop => plan.stop_on_violation = true,
        Reduction::Only(ids) => {
            faults.retain(|fault| ids.contains(&fault.id));
            if faults.is_empty() {
                return None;
            }
        }
        // Without any there is nothing to look for, but that is found out with the last one.
        Reduction::Without(size, _) if *size > 1 && *size >= faults.len() => return None,
        Reduction::Without(size, at) => {
            let end = (at + size).min(faults.len());
            drop(faults.drain((*at).min(end)..end));
        }
        // A scenario has its own time.
        Reduction::Earlier if plan.scenario.is_some() => return None,
        Reduction::Earlier => {
            let end = closer(faults);
            let time = Span::from_millis(end.max(BEFORE_MS) + AFTER_MS);
            plan.time = time.min(plan.time);
        }
        Reduction::Shorter => {
            let is_long = |fault: &&mut PlannedFault| fault.for_ms >= 2 * BETWEEN_MS;
            faults
                .iter_mut()
                .filter(is_long)
                .for_each(|fault| fault.for_ms /= 2);
        }
        Reduction::NoExtraWorkers => {
            let workers = plan.concurrency + plan.patient + plan.readers;
            plan.rate = (plan.rate * plan.concurrency)
                .div_ceil(workers.max(1))
                .max(1);
            (plan.patient, plan.readers) = (0, 0);
        }
        Reduction::HalfOfWorkers => {
            let fewer = plan.concurrency.div_ceil(2);
            plan.rate = (plan.rate * fewer).div_ceil(plan.concurrency).max(1);
            plan.concurrency = fewer;
        }
        Reduction::Nodes(count) => plan.nodes = plan.nodes.min(*count),
    }
    Some(plan)
}

/// Moves faults together, those that overlap as one; when the last one is over.
fn closer(faults: &mut [PlannedFault]) -> u64 {
    // What the next one begins after, as it was and as it is.
    let (mut end, mut moved_end) = (0, BEFORE_MS.saturating_sub(BETWEEN_MS));
    let mut earlier = 0;
    for fault in faults {
        if fault.at_ms >= end {
            let at = moved_end + BETWEEN_MS;
            earlier = fault.at_ms.saturating_sub(at);
        }
        end = end.max(fault.heal_ms());
        fault.at_ms -= earlier.min(fault.at_ms);
        moved_end = moved_end.max(fault.heal_ms());
    }
    moved_end
}

/// Whether it is a plan that a file could have.
fn can_be_run(plan: &Plan, targets: &Targets) -> bool {
    let draft: Result<Draft, _> = toml::from_str(&plan.to_toml());
    draft.is_ok_and(|draft| draft.validate(targets, || plan.seed).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(faults: &[(&str, u64, u64)]) -> Plan {
        let text = faults.iter().zip(1..).map(|((fault, at_ms, for_ms), id)| {
            format!(
                "[[fault]]\nid = {id}\nat_ms = {at_ms}\nfor_ms = {for_ms}\nfault = \"{fault}\"\n"
            )
        });
        let text = format!("time = \"60s\"\n{}", text.collect::<String>());
        let draft: Draft = toml::from_str(&text).unwrap();
        draft.validate(&Targets::default(), || 7).unwrap()
    }

    /// Shrinks as long as the plan `shows` it; what is left, and how many were tried.
    fn shrunk(plan: Plan, before: &[u32], shows: impl Fn(&Plan) -> bool) -> (Plan, usize) {
        let (mut shrink, mut tried) = (Shrink::of(plan, before), 0);
        while let Some((_, plan)) = shrink.next(&Targets::default()) {
            tried += 1;
            shrink.judged(shows(&plan), Rate::default());
        }
        (shrink.best().clone(), tried)
    }

    fn faults(plan: &Plan) -> Vec<String> {
        let faults = plan.schedule.faults.iter();
        faults.map(|fault| fault.fault.to_string()).collect()
    }

    fn many() -> Plan {
        let all = [
            "kill n1",
            "pause n2",
            "isolate n3",
            "kill n2",
            "isolate leader",
            "pause n1",
        ];
        let all: Vec<_> = all
            .iter()
            .zip(1..)
            .map(|(fault, at)| (*fault, at * 8_000, 4_000))
            .collect();
        plan(&all)
    }

    #[test]
    fn the_fault_before_the_violation_is_tried_first_and_all_else_gets_small() {
        let (small, tried) = shrunk(many(), &[1, 2, 3, 4, 5], |plan| {
            faults(plan).contains(&"isolate leader".to_owned())
        });
        assert_eq!(faults(&small), ["isolate leader"]);
        assert_eq!((small.nodes, small.concurrency, small.readers), (2, 1, 0));
        assert!(small.time <= Span::from_secs(9), "{}", small.time);
        assert!(tried < 20, "{tried}");
    }

    #[test]
    fn two_faults_that_need_each_other_stay() {
        let needed = ["kill n1".to_owned(), "isolate leader".to_owned()];
        let (small, tried) = shrunk(many(), &[1, 2, 3, 4, 5, 6], |plan| {
            needed.iter().all(|fault| faults(plan).contains(fault)) && plan.nodes == 5
        });
        assert_eq!(faults(&small), needed);
        assert_eq!(small.nodes, 5);
        assert!(tried < 30, "{tried}");
    }

    #[test]
    fn faults_move_together_and_those_that_overlap_stay_so() {
        let plan = plan(&[
            ("kill n1", 10_000, 2_000),
            ("isolate n2", 20_000, 6_000),
            ("pause n3", 23_000, 9_000),
            ("kill n1", 50_000, 1_000),
        ]);
        let closer = smaller(&plan, &Reduction::Earlier).unwrap();
        let times = closer.schedule.faults.iter().map(|fault| fault.at_ms);
        assert_eq!(times.collect::<Vec<_>>(), [1_000, 4_000, 7_000, 17_000]);
        assert_eq!(closer.time, Span::from_secs(21));
    }

    #[test]
    fn what_does_not_hold_is_given_up_and_the_first_plan_never() {
        let mut shrink = Shrink::of(many(), &[5]);
        let first = shrink.best().clone();
        shrink.next(&Targets::default()).unwrap();
        shrink.seen(Rate { hits: 3, runs: 6 });
        shrink.judged(true, Rate { hits: 6, runs: 6 });
        assert_eq!(shrink.rate().hits, 6);
        assert!(*shrink.best() != first && shrink.give_up());
        assert_eq!(shrink.rate().hits, 3, "that of the plan that is left");
        assert!(*shrink.best() == first && !shrink.give_up());
    }
}
