//! Lists, read by read.
//!
//! The longest of all reads is the order of a list, as far as anybody saw it: every other is a
//! beginning of it, with all that the reader had appended by then and nothing of what it appended
//! later. What no read shows comes after that.

use super::super::Elements;
use super::super::effort::Effort;
use super::super::list::doubled;
use super::super::log::{MicroOp, ObservedValue};
use super::super::object::{NONE, ObjectHistories, ObjectHistory};
use super::super::versions::Version;
use super::{LevelViolation, WeakLevelCheck, dirty_read, odd_read};

/// A list, in the order of its longest read.
struct ListOrder<'o, 'h> {
    object: &'o ObjectHistory<'h>,
    longest: Version,
    /// By position in the order, which append that was; [`NONE`] of what was there at first.
    order: Vec<u32>,
    /// So many elements were there at first.
    first: u32,
    /// By append, its position in the order.
    positions: Vec<u32>,
    /// By how many bytes, how many elements.
    counts: Vec<u32>,
}

/// Adds the edges that reads of lists imply; an error where a read fits no order.
pub(super) fn check_reads(
    objects: &ObjectHistories<'_>,
    check: &mut WeakLevelCheck<'_>,
    effort: &Effort,
) -> Result<(), LevelViolation> {
    // By list, the longest read and who read it.
    let mut longest: Vec<Option<(Version, u32)>> = vec![None; objects.log.names().len()];
    check.for_each_object(effort, &mut |_, reader, number, ops| {
        for op in ops {
            if let MicroOp::Read(ObservedValue::List(version)) = op {
                let longest = &mut longest[number as usize];
                if longest.is_none_or(|(longest, _)| version.size() > longest.size()) {
                    *longest = Some((*version, reader));
                }
            }
        }
        Ok(())
    })?;
    let mut lists: Vec<Option<ListOrder<'_, '_>>> = Vec::with_capacity(longest.len());
    for (number, longest) in (0..).zip(&longest) {
        lists.push(match (objects.judged(number), longest) {
            (Some(object), Some(longest)) => Some(order_of(check, object, *longest)?),
            _ => None,
        });
    }
    for list in lists.iter().flatten() {
        list.connect_appends(check)?;
    }
    check.for_each_object(
        effort,
        &mut |check, reader, number, ops| match &lists[number as usize] {
            Some(list) => list.check_transaction(check, reader, ops),
            None => Ok(()),
        },
    )
}

fn order_of<'o, 'h>(
    check: &mut WeakLevelCheck<'_>,
    object: &'o ObjectHistory<'h>,
    (longest, reader): (Version, u32),
) -> Result<ListOrder<'o, 'h>, LevelViolation> {
    let elements: Elements = object.versions().elements(longest);
    let odd = |kind| odd_read(kind, object, reader, ObservedValue::List(longest));
    if doubled(&elements).is_some() {
        return Err(odd("duplicate-elements"));
    }
    let mut order = Vec::with_capacity(elements.len());
    let mut positions = vec![NONE; object.writes.len()];
    let declared: Option<Vec<i64>> = object.declared.map(|declared| declared.iter().collect());
    let mut declared = declared.as_ref().map(|declared| declared.iter());
    let is_preloaded = object.is_preloaded();
    let mut first = 0;
    for (at, value) in (0..).zip(elements.iter()) {
        let is_there = declared
            .as_mut()
            .map_or(is_preloaded, |declared| declared.next() == Some(&value));
        match object.write_of(value) {
            Some(write) => {
                positions[write as usize] = at;
                order.push(write);
            }
            None if first == at && is_there => {
                order.push(NONE);
                first += 1;
            }
            None => return Err(odd("garbage-read")),
        }
    }
    if object
        .declared
        .is_some_and(|declared| declared.len() > first as usize)
    {
        return Err(odd("garbage-read"));
    }
    for write in order.iter().filter(|write| **write != NONE) {
        check.happened[object.writer(*write) as usize] = true;
    }
    Ok(ListOrder {
        object,
        longest,
        order,
        first,
        positions,
        counts: elements.counts(),
    })
}

impl ListOrder<'_, '_> {
    /// Adds an edge from each append to the next in the order.
    fn connect_appends(&self, check: &mut WeakLevelCheck<'_>) -> Result<(), LevelViolation> {
        let object = self.object;
        // Of one transaction, the last that was seen and whether one before was not.
        let (mut index, mut last, mut is_missed) = (NONE, 0, false);
        for (write, at) in object.writes.iter().zip(&self.positions) {
            if write.writer != index {
                (index, last, is_missed) = (write.writer, 0, false);
            }
            if *at == NONE {
                // Whoever did not finish may have appended what comes after that alone.
                is_missed = check.counts(index);
            } else if *at < last || is_missed {
                let seen = ObservedValue::List(self.longest);
                return Err(odd_read("internal", object, index, seen));
            } else {
                last = *at;
            }
        }
        let appended = self.order[self.first as usize..].iter();
        let indices = appended.map(|write| object.writer(*write));
        let indices = indices.filter(|index| check.counts(*index));
        let indices: Vec<u32> = indices.collect();
        indices
            .windows(2)
            .for_each(|pair| check.connect(pair[0], pair[1]));
        let Some(last) = indices.last() else {
            return Ok(());
        };
        let unseen = object.writes.iter().zip(&self.positions);
        for (write, _) in unseen.filter(|(_, at)| **at == NONE) {
            if check.counts(write.writer) {
                check.connect(*last, write.writer);
            }
        }
        Ok(())
    }

    fn check_transaction(
        &self,
        check: &mut WeakLevelCheck<'_>,
        reader: u32,
        ops: &[MicroOp],
    ) -> Result<(), LevelViolation> {
        let object = self.object;
        let own: Vec<u32> = object.writes_of(reader).collect();
        let mut appended = 0;
        for op in ops {
            let version = match op {
                MicroOp::Append(_) => {
                    appended += 1;
                    continue;
                }
                MicroOp::Read(ObservedValue::List(version)) => *version,
                _ => continue,
            };
            let odd = |kind| Err(odd_read(kind, object, reader, ObservedValue::List(version)));
            if !object.versions().is_beginning(version, self.longest) {
                return odd("incompatible-order");
            }
            let length = self.counts[version.size()];
            if length < self.first {
                return odd("garbage-read");
            }
            let is_seen = |write: &u32| self.positions[*write as usize] < length;
            let (before, later) = own.split_at(appended);
            if !before.iter().all(is_seen) || later.iter().any(is_seen) {
                return odd("internal");
            }
            if check.is_committed() {
                let seen = &self.order[self.first as usize..length as usize];
                self.check_committed(check, reader, seen)?;
            }
        }
        Ok(())
    }

    /// That all of it was left there by transactions that committed before.
    fn check_committed(
        &self,
        check: &mut WeakLevelCheck<'_>,
        reader: u32,
        seen: &[u32],
    ) -> Result<(), LevelViolation> {
        let object = self.object;
        if let Some(write) = seen.iter().find(|write| object.has_failed(**write)) {
            return Err(dirty_read(object, *write, reader));
        }
        let Some(last) = seen.last().copied() else {
            return Ok(());
        };
        let writer = object.writer(last);
        if writer != reader && !object.is_last(last) {
            return Err(dirty_read(object, last, reader));
        }
        check.connect(writer, reader);
        Ok(())
    }
}
