//! Projects the history of a set onto a few elements.
//!
//! ```text
//!   add 1  ├──┤
//!   add 2       ├──┤                    for element 2:   add 2   ├──┤
//!   read → 1           ├──┤                              read, without 2   ├──┤
//! ```
//!
//! The projection of a linearizable set history is linearizable. A violation in a projection onto
//! one or two elements therefore proves a violation of the whole, and is far easier to search and
//! to read. The elements of the conflict set are tried first, alone and in pairs.

use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};

use super::budget::ExplanationBudget;
use super::recheck::is_contradiction;
use crate::history::Operation;
use crate::linearizability::object::{Modelled, Object};
use crate::model::{Mark, Model, SetStep};

/// The model of a set restricted to `elements`, of which there are fewer than 64.
pub(super) struct SetProjection<'a> {
    whole: &'a dyn Object,
    elements: Vec<i64>,
}

/// A set operation on the chosen elements. For the elements 2 and 5, `add 2` is `Add(0b01)`.
#[derive(Clone, Copy, Debug)]
pub(super) struct ProjectedOp {
    of: u32,
    step: MaskOp,
    /// Whether the original operation read the whole set.
    is_whole: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum MaskOp {
    Add(u64),
    Remove(u64),
    /// A membership test for each of these elements.
    Contains(u64),
}

impl PartialEq for ProjectedOp {
    fn eq(&self, other: &Self) -> bool {
        self.step == other.step
    }
}

impl Eq for ProjectedOp {}

impl Hash for ProjectedOp {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.step.hash(state);
    }
}

/// A subset of the chosen elements, one bit each.
type ElementMask = u64;
type ProjectedOperation = Operation<ProjectedOp, ElementMask>;

/// The operations of a history that involve the chosen elements.
pub(super) struct ProjectedHistory<'a> {
    pub(super) model: SetProjection<'a>,
    pub(super) operations: Vec<ProjectedOperation>,
    /// The candidates for a conflict set, as indices into `operations`.
    pub(super) core: Vec<u32>,
}

/// Returns a non-linearizable projection of `object`, if it is a large set and one is found.
pub(super) fn project<'a>(
    object: &'a dyn Object,
    core: &[u32],
    budget: &ExplanationBudget,
) -> Option<ProjectedHistory<'a>> {
    let steps = (0..object.count()).map(|index| object.as_set(index));
    let steps: Vec<SetStep<'_>> = steps.collect::<Option<_>>()?;
    let witnesses: BTreeSet<u32> = core.iter().copied().collect();
    let mut parts = candidates(&steps, core).into_iter().map(|elements| {
        let whole = object;
        SetProjection { whole, elements }.take(&steps, &witnesses)
    });
    parts.find(|part| {
        let operations: Vec<_> = part.operations.iter().collect();
        is_contradiction(&Modelled::new(&part.model, &operations), budget)
    })
}

/// Returns the projections in which to look for a cycle among the `cited` operations of a large
/// set: onto the elements that they name, and also onto those in which their last reads differ.
pub(super) fn project_onto<'a>(
    whole: &'a dyn Object,
    cited: &[u32],
) -> impl Iterator<Item = ProjectedHistory<'a>> + use<'a> {
    let steps = (0..whole.count()).map(|index| whole.as_set(index));
    let steps: Vec<SetStep<'a>> = steps.collect::<Option<_>>().unwrap_or_default();
    let mut choices = Vec::new();
    if !candidates(&steps, cited).is_empty() {
        let (mut named, mut reads) = (Vec::new(), Vec::new());
        for at in cited.iter().rev() {
            match steps[*at as usize] {
                SetStep::Add(it) | SetStep::Remove(it) | SetStep::Contains(it, _) => named.push(it),
                SetStep::Read(seen) => reads.push(seen),
            }
        }
        named.truncate(NAMED_MAX);
        choices.push(named.clone());
        if let [one, other, ..] = reads[..] {
            named.extend((one.difference(other).take(1)).chain(other.difference(one).take(1)));
            choices.push(named);
        }
    }
    let take = move |elements| SetProjection { whole, elements }.take(&steps, &BTreeSet::new());
    choices.into_iter().map(take)
}

/// A set with at most this many elements is not projected.
const WHOLE_MAX: usize = 8;
/// The maximum number of elements taken from the conflict set.
const NAMED_MAX: usize = 6;
/// The maximum number of projections to try.
const TRIED_MAX: usize = 64;

/// Returns the sets of elements to project onto, most promising first. Returns none for a small
/// set.
fn candidates(steps: &[SetStep<'_>], core: &[u32]) -> Vec<Vec<i64>> {
    let element = |step: &SetStep<'_>| match *step {
        SetStep::Add(one) | SetStep::Remove(one) | SetStep::Contains(one, _) => Some(one),
        SetStep::Read(_) => None,
    };
    let requested: BTreeSet<i64> = steps.iter().filter_map(element).collect();
    let mut unwritten = BTreeSet::new();
    for step in steps {
        if let SetStep::Read(seen) = step {
            unwritten.extend(seen.difference(&requested).copied());
        }
    }
    if requested.len() + unwritten.len() <= WHOLE_MAX {
        return Vec::new();
    }
    let named = core.iter().filter_map(|at| element(&steps[*at as usize]));
    let named: Vec<i64> = named.take(NAMED_MAX).collect();
    let alone = |one: &i64| vec![*one];
    let mut choices: Vec<_> = unwritten.iter().chain(&named).map(alone).collect();
    for (at, one) in named.iter().enumerate() {
        choices.extend(named[..at].iter().map(|other| vec![*one, *other]));
    }
    choices.extend(requested.iter().map(alone));
    choices.truncate(TRIED_MAX);
    choices
}

impl<'a> SetProjection<'a> {
    fn take(mut self, steps: &[SetStep<'_>], witnesses: &BTreeSet<u32>) -> ProjectedHistory<'a> {
        self.elements.sort_unstable();
        self.elements.dedup();
        let (mut part, mut core) = (Vec::new(), Vec::new());
        // If the last change was an acknowledged add, its element and return time.
        let mut added = None;
        for (of, known) in (0..).zip(steps) {
            let Some((step, seen)) = self.step_of(*known) else {
                continue;
            };
            let invoked = self.whole.invoked(of);
            match step {
                MaskOp::Add(bit) => added = self.whole.returned(of).map(|at| (bit, at)),
                MaskOp::Remove(_) => added = None,
                MaskOp::Contains(_) => {}
            }
            // An acknowledged add is better evidence than a later read that only confirms it.
            let repeats =
                seen == self.all() && added.is_some_and(|(bit, at)| bit == seen && at < invoked);
            if witnesses.contains(&of) && !repeats {
                core.push(u32::try_from(part.len()).expect("indices are 32 bits"));
            }
            let requested = ProjectedOp {
                of,
                step,
                is_whole: matches!(known, SetStep::Read(_)),
            };
            let answer = self.whole.returned(of).map(|at| (at, seen));
            let (id, process) = (self.whole.id(of), self.whole.process(of));
            part.push(Operation::new(id, process, requested, invoked, answer));
        }
        ProjectedHistory {
            model: self,
            operations: part,
            core,
        }
    }

    /// Projects `step` onto the chosen elements. Returns `None` if it involves none of them.
    fn step_of(&self, step: SetStep<'_>) -> Option<(MaskOp, ElementMask)> {
        let bit = |element| Some(1_u64 << self.elements.binary_search(&element).ok()?);
        match step {
            SetStep::Add(element) => Some((MaskOp::Add(bit(element)?), 0)),
            SetStep::Remove(element) => Some((MaskOp::Remove(bit(element)?), 0)),
            SetStep::Contains(element, is) => {
                let bit = bit(element)?;
                Some((MaskOp::Contains(bit), if is { bit } else { 0 }))
            }
            SetStep::Read(seen) => {
                let bits = self
                    .elements
                    .iter()
                    .filter(|element| seen.contains(element));
                let seen = bits.filter_map(|element| bit(*element)).sum();
                Some((MaskOp::Contains(self.all()), seen))
            }
        }
    }

    fn all(&self) -> u64 {
        (1 << self.elements.len()) - 1
    }

    /// Lists the elements in `mask`, or returns `None` if there are none.
    fn list(&self, mask: u64) -> Option<String> {
        let elements = (0_u32..).zip(&self.elements);
        let selected = elements.filter(|(bit, _)| mask >> *bit & 1 == 1);
        let names = selected.map(|(_, element)| self.whole.describe_element(*element));
        (mask != 0).then(|| Vec::from_iter(names).join(" and "))
    }

    /// Describes which of the projected elements are in `state`: `with 3 but without 4`.
    fn membership(&self, state: u64) -> String {
        let present = self.list(state).map(|list| format!("with {list}"));
        let absent = self
            .list(self.all() & !state)
            .map(|list| format!("without {list}"));
        Vec::from_iter(present.into_iter().chain(absent)).join(" but ")
    }
}

impl Model for SetProjection<'_> {
    type Op = ProjectedOp;
    type Ret = ElementMask;
    type State = u64;
    type Key = ();

    fn init(&self) -> u64 {
        0
    }

    fn step(&self, state: &u64, op: &Self::Op, seen: Option<&ElementMask>) -> Option<u64> {
        match op.step {
            MaskOp::Add(bit) => Some(state | bit),
            MaskOp::Remove(bit) => Some(state & !bit),
            MaskOp::Contains(bits) => seen
                .is_none_or(|seen| state & bits == *seen)
                .then_some(*state),
        }
    }

    fn key(&self, _: &Self::Op) {}

    fn is_read(&self, op: &Self::Op, _: Option<&ElementMask>) -> bool {
        matches!(op.step, MaskOp::Contains(_))
    }

    fn marks(&self, op: &Self::Op, seen: Option<&ElementMask>, emit: &mut dyn FnMut(Mark)) {
        let bits = |bits: u64| {
            let elements = (0_u32..).zip(&self.elements);
            elements.filter(move |(bit, _)| bits >> *bit & 1 == 1)
        };
        match (op.step, seen) {
            (MaskOp::Add(bit), _) => {
                bits(bit).for_each(|(_, element)| emit(Mark::Left(0, *element)));
            }
            (MaskOp::Contains(_), Some(seen)) => {
                bits(*seen).for_each(|(_, element)| emit(Mark::Seen(0, *element)));
            }
            _ => {}
        }
    }

    fn describe(&self, op: &Self::Op, seen: Option<&ElementMask>) -> String {
        let description = self.whole.describe(op.of, seen.is_some());
        match seen.filter(|_| op.is_whole) {
            Some(seen) => format!("{description}, {}", self.membership(*seen)),
            None => description,
        }
    }

    fn describe_invocation(&self, op: &Self::Op) -> String {
        self.whole.describe_op(op.of)
    }

    fn describe_instead(
        &self,
        state: &u64,
        op: &Self::Op,
        seen: Option<&ElementMask>,
    ) -> Option<String> {
        let (MaskOp::Contains(bits), Some(seen)) = (op.step, seen) else {
            return None;
        };
        Some(
            match (self.list(state & bits & !seen), self.list(seen & !state)) {
                (Some(missing), _) => format!("also return {missing}"),
                (None, Some(unexpected)) => format!("not return {unexpected}"),
                (None, None) => format!("return {}", self.describe_state(state)),
            },
        )
    }

    fn describe_state(&self, state: &u64) -> String {
        format!("a set {}", self.membership(*state))
    }
}
