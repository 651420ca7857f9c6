//! Decides whether a read that misses an element precedes the element's add or follows its remove.
//!
//! ```text
//!   add 1        ├────┤
//!   remove 1               ├────┤
//!   read → {} ├────────────────────┤    before the add, or after the remove
//!   read → {}         ├───────────┤     invoked after the add returned: after the remove
//!   read → {}          ├──┤             also returned before the remove was invoked: neither
//! ```
//!
//! Only reads and elements whose windows overlap matter, and at low concurrency there are few such
//! pairs. With more than [`PAIRS_PER_OPERATION`], the result is undecided.

use super::super::meter::Meter;
use super::super::problem::MonitorOutcome;
use super::precedence::{Precedence, Windows};
use super::{Lifetime, OpKind, SetHistory};
use crate::indirect::SortIndirectly;

/// Keeps the check near-linear by limiting the (read, missing element) pairs to this many per
/// operation and observed element. With more pairs, the result is undecided.
const PAIRS_PER_OPERATION: usize = 8;
/// The maximum number of rounds of deciding whether reads precede an add or follow a remove. Each
/// decision narrows the time windows of other reads.
const ROUNDS: usize = 16;

/// An operation that did not observe an element, with that element's add and remove.
#[derive(Clone, Copy)]
struct Absence {
    index: u32,
    add: u32,
    remove: u32,
}

/// Returns a time window for each operation, such that every operation that missed an element takes
/// effect before the element's add or after its remove.
pub(super) fn settle(
    set: &SetHistory<'_>,
    precedence: &mut Precedence,
    mut windows: Windows,
    meter: &mut Meter,
) -> Result<Windows, MonitorOutcome> {
    let mut absences = absences(set, &windows, meter)?;
    let everything = || {
        if set.elements.iter().all(|element| element.is_sure) {
            MonitorOutcome::Contradiction((0..).take(set.kinds.len()).collect())
        } else {
            MonitorOutcome::Undecided
        }
    };
    for round in 0..ROUNDS {
        let mut left = Vec::with_capacity(absences.len());
        for absence in &absences {
            if !meter.tick(size_of::<Absence>() * absences.len()) {
                return Err(MonitorOutcome::Undecided);
            }
            match absence.possible(&windows) {
                (true, true) => left.push(*absence),
                (true, false) => precedence.put(absence.index, absence.add),
                (false, true) => precedence.put(absence.remove, absence.index),
                (false, false) if round == 0 => {
                    let ends = [absence.add, absence.index, absence.remove];
                    return Err(set.contradiction(&ends.map(|node| windows.paths(node)).concat()));
                }
                (false, false) => return Err(everything()),
            }
        }
        if left.len() == absences.len() {
            break;
        }
        absences = left;
        windows = precedence.windows().map_err(|_| everything())?;
    }
    if absences.is_empty() {
        return Ok(windows);
    }
    let certain = precedence.len();
    for is_before in [true, false] {
        for absence in &absences {
            match absence.possible(&windows) {
                (is_possible, true) if !(is_possible && is_before) => {
                    precedence.put(absence.remove, absence.index);
                }
                _ => precedence.put(absence.index, absence.add),
            }
        }
        if let Ok(windows) = precedence.windows() {
            return Ok(windows);
        }
        precedence.truncate(certain);
    }
    Err(MonitorOutcome::Undecided)
}

impl Absence {
    /// Returns whether the operation can precede the add, and whether it can follow the remove.
    fn possible(self, windows: &Windows) -> (bool, bool) {
        let can_be =
            |before: u32, after: u32| windows.early[before as usize] < windows.late[after as usize];
        (
            can_be(self.index, self.add),
            can_be(self.remove, self.index),
        )
    }
}

fn absences(
    set: &SetHistory<'_>,
    windows: &Windows,
    meter: &mut Meter,
) -> Result<Vec<Absence>, MonitorOutcome> {
    let mut absences: Vec<Absence> = (0..)
        .zip(set.kinds.iter().zip(&set.about))
        .filter(|(_, (kind, _))| **kind == OpKind::Absent)
        .map(|(index, (_, about))| (index, &set.elements[*about as usize]))
        .filter(|(_, element)| element.lifetime == Lifetime::Removed)
        .map(|(index, element)| Absence {
            index,
            add: element.add,
            remove: element.remove,
        })
        .collect();
    let seen: usize = set.reads.iter().map(|read| read.elements.len()).sum();
    let pairs_max = PAIRS_PER_OPERATION * (set.kinds.len() + seen);
    let early = |index: u32| windows.early[index as usize];
    let late = |index: u32| windows.late[index as usize];
    let mut coming: Vec<u32> = (0..)
        .zip(&set.elements)
        .filter(|(_, element)| element.lifetime == Lifetime::Removed)
        .map(|(number, _)| number)
        .collect();
    let of = |number: u32| &set.elements[number as usize];
    coming.sort_indirectly(|number| early(of(*number).add));
    let mut reads: Vec<usize> = (0..set.reads.len()).collect();
    reads.sort_indirectly(|read| early(set.reads[*read].index));
    let mut seen_by = vec![usize::MAX; set.elements.len()];
    let (mut arrived, mut present): (usize, Vec<u32>) = (0, Vec::new());
    for number in reads {
        let read = &set.reads[number];
        for element in &read.elements {
            seen_by[*element as usize] = number;
        }
        while let Some(element) = coming.get(arrived)
            && early(of(*element).add) <= early(read.index)
        {
            present.push(*element);
            arrived += 1;
        }
        present.retain(|element| late(of(*element).remove) > early(read.index));
        let soon = coming[arrived..].iter();
        let soon = soon.take_while(|element| early(of(**element).add) < late(read.index));
        for element in present.iter().chain(soon) {
            if seen_by[*element as usize] != number {
                absences.push(Absence {
                    index: read.index,
                    add: of(*element).add,
                    remove: of(*element).remove,
                });
            }
        }
        if absences.len() > pairs_max || !meter.tick(size_of::<Absence>() * absences.len()) {
            return Err(MonitorOutcome::Undecided);
        }
    }
    Ok(absences)
}
