//! Finds a step that brings a schedule closer to its goal, or else derives a nogood.
//!
//! A step that cannot be placed waits for a set of other steps, at least one of which must precede
//! it, given some choices that the schedule has made. If a set of steps only waits for its own
//! members, none of them can be the first to be placed. If one of them certainly took effect, those
//! choices therefore cannot all be right.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use super::{Mode, NEVER, Schedule};
use crate::indirect::SortIndirectly;
use crate::trace::Condition;

/// The number of earlier writes of a register that are reconsidered for a read, if writes respect
/// real time.
const RECENT_WRITES: usize = 64;

/// The choice that a placed write precedes another step.
type Choice = (usize, usize);

/// Choices that no valid order makes together.
pub(super) struct Nogood {
    choices: Vec<Choice>,
    /// The write that was placed last among the choices, or `None` if there are no choices.
    pub(super) pivot: Option<usize>,
    /// The steps in the deadlock, and the earlier nogoods that made some of them wait.
    steps: Vec<usize>,
    premises: Vec<usize>,
}

impl Nogood {
    pub(super) fn bytes(&self) -> usize {
        let words = 2 * self.choices.capacity() + self.steps.len() + self.premises.len();
        2 * size_of::<Nogood>() + words * size_of::<usize>()
    }
}

pub(super) enum Progress {
    Ready(usize),
    Deadlock(Nogood),
    Exhausted,
}

/// The reason that a step cannot be placed.
#[derive(Clone, Copy)]
enum Wait<'t> {
    /// This step comes first regardless of any choice.
    Step(usize),
    /// A write must make this condition true.
    Condition(&'t Condition),
    /// `reader` needs the value that the step would overwrite. All its `writers` are placed.
    Reader { reader: usize, writers: &'t [usize] },
    /// Placing the step would complete the nogood with this index.
    Nogood(usize),
}

/// A step on the path of the depth-first search.
struct Frame {
    /// The index of the step among the visited ones.
    index: usize,
    /// The lowest such index that the step or one of its descendants waits for.
    lowest: usize,
    /// The steps that it waits for and that have not been tried. The last one is tried next.
    untried: Vec<usize>,
}

impl<'t> Schedule<'t> {
    /// Searches the steps that `goal` waits for, directly or not, for one that can be placed.
    pub(super) fn pursue(&mut self, goal: usize) -> Progress {
        let mut visited: Vec<(usize, Wait<'t>)> = Vec::new();
        let mut indices: FxHashMap<usize, usize> = FxHashMap::default();
        let mut path: Vec<Frame> = Vec::new();
        let mut next = Some(goal);
        loop {
            if !self.meter.visit(self.bytes) {
                return Progress::Exhausted;
            }
            let lowest = match next.map(|step| (step, indices.get(&step))) {
                Some((_, Some(index))) => *index,
                Some((step, None)) => {
                    let Some(wait) = self.wait(step, goal) else {
                        return Progress::Ready(step);
                    };
                    let (index, untried) = (visited.len(), self.awaited(step, wait));
                    indices.insert(step, index);
                    visited.push((step, wait));
                    path.push(Frame {
                        index,
                        lowest: index,
                        untried,
                    });
                    index
                }
                None => {
                    let Frame { index, lowest, .. } = path.pop().expect("the goal is certain");
                    if lowest == index && self.trace.steps[visited[index].0].is_certain {
                        return Progress::Deadlock(self.nogood(&visited[index..]));
                    }
                    lowest
                }
            };
            let top = path.last_mut().expect("the goal is certain");
            top.lowest = top.lowest.min(lowest);
            next = top.untried.pop();
        }
    }

    fn wait(&self, index: usize, goal: usize) -> Option<Wait<'t>> {
        let step = &self.trace.steps[index];
        let is_early = step.write.is_some() && self.trace.steps[goal].deadline <= index;
        if is_early && self.mode == Mode::TimelyWrites {
            return Some(Wait::Step(goal));
        }
        if let Some(head) = self.head(step.client).filter(|head| *head < index) {
            return Some(Wait::Step(head));
        }
        if let Some(condition) = self.unmet(index) {
            return Some(Wait::Condition(condition));
        }
        let register = self.trace.target(index)?;
        let held = &self.trace.values[self.held(register)];
        let is_pending = |reader: &&usize| {
            **reader != index && !self.is_placed(**reader) && self.trace.steps[**reader].is_certain
        };
        let writers = &held.writers[..];
        if writers.iter().rev().all(|writer| self.is_placed(*writer))
            && let Some(&reader) = held.readers.iter().rev().find(is_pending)
        {
            return Some(Wait::Reader { reader, writers });
        }
        let is_made = |(first, second): &Choice| {
            let first = if *first == index {
                self.order.len()
            } else {
                self.positions[*first]
            };
            first < self.positions[*second]
        };
        let mut watches = self.watches.get(&index)?.iter().copied();
        let complete = watches.find(|at| self.nogoods[*at].choices.iter().all(is_made));
        complete.map(Wait::Nogood)
    }

    /// Returns the steps of which one must precede `step`, with the most promising one last.
    fn awaited(&self, step: usize, wait: Wait<'_>) -> Vec<usize> {
        let steps = &self.trace.steps;
        let mut awaited = match wait {
            Wait::Step(other) | Wait::Reader { reader: other, .. } => return vec![other],
            Wait::Nogood(at) => {
                let choices = self.nogoods[at].choices.iter();
                Vec::from_iter(choices.filter(|one| one.0 == step).map(|one| one.1))
            }
            Wait::Condition(condition) => match self.trace.sources(condition) {
                [only] if !self.is_placed(*only) && self.satisfies(*only, condition) => vec![*only],
                _ => {
                    let register = self.trace.values[condition.value].register;
                    let end = match self.mode {
                        Mode::TimelyWrites => steps[step].deadline,
                        Mode::Unambiguous | Mode::Exact => NEVER,
                    };
                    let writes = self.unwritten.range((register, 0)..(register, end));
                    let writes = writes.map(|(_, write)| *write);
                    Vec::from_iter(writes.filter(|write| self.satisfies(*write, condition)))
                }
            },
        };
        awaited.reverse();
        awaited.sort_indirectly(|other| steps[*other].is_certain);
        awaited
    }

    fn satisfies(&self, write: usize, condition: &Condition) -> bool {
        (self.trace.steps[write].write == Some(condition.value)) == condition.is_equal
    }

    /// Adds the choices without which a placed write or the initial value could satisfy
    /// `condition`: all of those precede some other write, which precedes the condition's step.
    fn blame(&self, condition: &Condition, choices: &mut Vec<Choice>) {
        let value = &self.trace.values[condition.value];
        let written = &self.written[value.register];
        let is_source = |write: &usize| self.satisfies(*write, condition);
        let end = match written.iter().rposition(is_source) {
            Some(last) => last + 1,
            None if value.is_initial == condition.is_equal => 0,
            None => return,
        };
        let start = match self.mode {
            Mode::TimelyWrites => end.saturating_sub(RECENT_WRITES),
            Mode::Unambiguous | Mode::Exact => 0,
        };
        let sources = written[start..end].iter().filter(|write| is_source(write));
        choices.extend(sources.map(|source| (*source, written[end])));
        choices.push((written[end], condition.step));
    }

    /// Returns true if every order that the mode considers makes `choice`.
    fn is_forced(&self, (first, second): Choice) -> bool {
        let (write, other) = (&self.trace.steps[first], &self.trace.steps[second]);
        let is_timely = self.mode == Mode::TimelyWrites && other.write.is_some();
        let is_read = |condition: &Condition| {
            condition.is_equal
                && write.write == Some(condition.value)
                && !self.trace.values[condition.value].is_ambiguous()
        };
        is_timely && write.deadline <= second
            || write.client == other.client && write.deadline != NEVER && first < second
            || self.trace.conditions_of(second).iter().any(is_read)
    }

    fn nogood(&mut self, deadlock: &[(usize, Wait<'_>)]) -> Nogood {
        let (mut choices, mut premises) = (Vec::new(), Vec::new());
        for (step, wait) in deadlock {
            match *wait {
                Wait::Step(_) => {}
                Wait::Condition(condition) => self.blame(condition, &mut choices),
                Wait::Reader { writers, .. } => choices.extend(writers.iter().map(|w| (*w, *step))),
                Wait::Nogood(at) => {
                    choices.extend(self.nogoods[at].choices.iter().filter(|one| one.0 != *step));
                    premises.push(at);
                }
            }
        }
        for _ in &choices {
            self.meter.visit(self.bytes);
        }
        let steps = deadlock.iter().map(|(step, _)| *step);
        let mut steps = Vec::from_iter(steps.chain(choices.iter().flat_map(|(a, b)| [*a, *b])));
        steps.sort_unstable();
        steps.dedup();
        choices.retain(|choice| !self.is_forced(*choice));
        choices.sort_indirectly(|one| *one);
        choices.dedup();
        let writes = choices.iter().map(|(write, _)| *write);
        Nogood {
            pivot: writes.max_by_key(|write| self.positions[*write]),
            choices,
            steps,
            premises,
        }
    }

    /// Returns the steps that `nogood` was derived from, in ascending order.
    pub(super) fn proof(&self, nogood: &Nogood) -> Vec<usize> {
        let (mut steps, mut used) = (BTreeSet::new(), BTreeSet::new());
        let mut pending = vec![nogood];
        while let Some(nogood) = pending.pop() {
            steps.extend(&nogood.steps);
            let premises = nogood.premises.iter().filter(|at| used.insert(**at));
            pending.extend(premises.map(|at| &self.nogoods[*at]));
        }
        Vec::from_iter(steps)
    }
}
