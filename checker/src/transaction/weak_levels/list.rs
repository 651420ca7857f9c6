//! Checks every read of a list at read uncommitted or read committed.
//!
//! The longest read gives the observed order of a list, and elements that no read contains come
//! last. At read committed, every other read must be a prefix of it, and must contain none of the
//! reader's later appends. At read uncommitted, reads may diverge, as after a rollback; the
//! elements that the longest read lacks are then unordered.

use super::super::Elements;
use super::super::effort::Effort;
use super::super::list::find_duplicate;
use super::super::log::{MicroOp, ObservedValue};
use super::super::object::{NONE, ObjectHistories, ObjectHistory};
use super::super::versions::Version;
use super::{LevelViolation, WeakLevelCheck, dirty_read, invalid_read};

/// The order of a list, according to its longest read.
struct ListOrder<'o, 'h> {
    object: &'o ObjectHistory<'h>,
    longest: Version,
    /// The append at each position, or [`NONE`] for an initial element.
    order: Vec<u32>,
    /// The number of initial elements.
    initial_len: u32,
    /// The position of each append in `order`, or [`NONE`] if it was never read.
    positions: Vec<u32>,
    /// The number of elements in each prefix, indexed by its length in bytes.
    counts: Vec<u32>,
    /// Whether some read is not a prefix of the longest.
    is_forked: bool,
}

/// Adds the edges that the reads of lists imply. Fails if a read fits no order.
pub(super) fn check_reads(
    objects: &ObjectHistories<'_>,
    check: &mut WeakLevelCheck<'_>,
    effort: &Effort,
) -> Result<(), LevelViolation> {
    // The longest read of each list, and its reader.
    let mut longest: Vec<Option<(Version, u32)>> = vec![None; objects.log.names().len()];
    check.for_each_object(effort, &mut |check, reader, number, ops| {
        let versions = check.log.versions(number);
        // Elements differ in size, so sizes are comparable only along one branch.
        let length = |version: Version| {
            let elements = versions.is_forked().then(|| versions.elements(version));
            elements.map_or(version.size(), |elements| elements.len())
        };
        for op in ops {
            if let MicroOp::Read(ObservedValue::List(version)) = op {
                let longest = &mut longest[number as usize];
                if longest.is_none_or(|(longest, _)| length(*version) > length(longest)) {
                    *longest = Some((*version, reader));
                }
            }
        }
        Ok(())
    })?;
    let mut lists: Vec<Option<ListOrder<'_, '_>>> = Vec::with_capacity(longest.len());
    for (number, longest) in (0..).zip(&longest) {
        lists.push(match (objects.checkable(number), longest) {
            (Some(object), Some(longest)) => Some(order_of(check, object, *longest)?),
            _ => None,
        });
    }
    check.for_each_object(effort, &mut |check, reader, number, ops| {
        let list = lists[number as usize].as_mut();
        list.map_or(Ok(()), |list| list.check_transaction(check, reader, ops))
    })?;
    let mut lists = lists.iter().flatten();
    lists.try_for_each(|list| list.connect_appends(check))
}

fn order_of<'o, 'h>(
    check: &mut WeakLevelCheck<'_>,
    object: &'o ObjectHistory<'h>,
    (longest, reader): (Version, u32),
) -> Result<ListOrder<'o, 'h>, LevelViolation> {
    let elements: Elements = object.versions().elements(longest);
    let describer = check.describer;
    let invalid = |kind| {
        invalid_read(
            describer,
            kind,
            object,
            reader,
            ObservedValue::List(longest),
        )
    };
    if find_duplicate(&elements).is_some() {
        return Err(invalid("duplicate-elements"));
    }
    let mut order = Vec::with_capacity(elements.len());
    let mut positions = vec![NONE; object.writes.len()];
    let declared: Option<Vec<i64>> = object.declared.map(|declared| declared.iter().collect());
    let mut declared = declared.as_ref().map(|declared| declared.iter());
    let is_preloaded = object.is_preloaded();
    let mut initial_len = 0;
    for (at, value) in (0..).zip(elements.iter()) {
        let is_initial = declared
            .as_mut()
            .map_or(is_preloaded, |declared| declared.next() == Some(&value));
        match object.write_of(value) {
            Some(write) => {
                positions[write as usize] = at;
                order.push(write);
            }
            None if initial_len == at && is_initial => {
                order.push(NONE);
                initial_len += 1;
            }
            None => return Err(invalid("garbage-read")),
        }
    }
    if object
        .declared
        .is_some_and(|declared| declared.len() > initial_len as usize)
    {
        return Err(invalid("garbage-read"));
    }
    for write in order.iter().filter(|write| **write != NONE) {
        check.committed[object.writer(*write) as usize] = true;
    }
    Ok(ListOrder {
        object,
        longest,
        order,
        initial_len,
        positions,
        counts: elements.counts(),
        is_forked: false,
    })
}

impl ListOrder<'_, '_> {
    /// Checks that the list has the appends of each transaction in their order, without a gap.
    fn check_own_order(&self, check: &WeakLevelCheck<'_>) -> Result<(), LevelViolation> {
        let object = self.object;
        // The current writer, the position of its last observed append, and whether one of its
        // earlier appends was never read.
        let (mut index, mut last, mut is_missed) = (NONE, 0, false);
        for (write, at) in object.writes.iter().zip(&self.positions) {
            if write.writer != index {
                (index, last, is_missed) = (write.writer, 0, false);
            }
            if *at == NONE {
                is_missed = true;
            } else if *at < last || is_missed {
                let seen = ObservedValue::List(self.longest);
                return Err(invalid_read(
                    check.describer,
                    "internal",
                    object,
                    index,
                    seen,
                ));
            } else {
                last = *at;
            }
        }
        Ok(())
    }

    /// Adds an edge between the writers of consecutive appends.
    fn connect_appends(&self, check: &mut WeakLevelCheck<'_>) -> Result<(), LevelViolation> {
        let object = self.object;
        if check.is_atomic() {
            self.check_own_order(check)?;
        }
        let appended = self.order[self.initial_len as usize..].iter();
        let indices = appended.map(|write| object.writer(*write));
        let indices = indices.filter(|index| check.is_ordered(*index));
        let indices: Vec<u32> = indices.collect();
        indices
            .windows(2)
            .for_each(|pair| check.connect(pair[0], pair[1]));
        let Some(last) = indices.last().filter(|_| !self.is_forked) else {
            return Ok(());
        };
        let unread_writers = object.writes.iter().zip(&self.positions);
        for (write, _) in unread_writers.filter(|(_, at)| **at == NONE) {
            if check.is_ordered(write.writer) {
                check.connect(*last, write.writer);
            }
        }
        Ok(())
    }

    fn check_transaction(
        &mut self,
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
            let (describer, read) = (check.describer, ObservedValue::List(version));
            let invalid = |kind| Err(invalid_read(describer, kind, object, reader, read));
            if !object.versions().is_prefix(version, self.longest) {
                if check.is_read_committed() {
                    return invalid("incompatible-order");
                }
                // Only one version can be the initial one.
                if object.is_preloaded() {
                    return invalid("garbage-read");
                }
                order_of(check, object, (version, reader))?;
                self.is_forked = true;
                continue;
            }
            let length = self.counts[version.size()];
            if length < self.initial_len {
                return invalid("garbage-read");
            }
            let is_seen = |write: &u32| self.positions[*write as usize] < length;
            if check.is_read_committed() {
                if own[appended..].iter().any(is_seen) {
                    return invalid("future-read");
                }
                let seen = &self.order[self.initial_len as usize..length as usize];
                self.check_committed(check, reader, seen)?;
            }
        }
        Ok(())
    }

    /// Checks that the appends in `seen` form a committed version, and orders its writer before
    /// `reader`.
    fn check_committed(
        &self,
        check: &mut WeakLevelCheck<'_>,
        reader: u32,
        seen: &[u32],
    ) -> Result<(), LevelViolation> {
        let object = self.object;
        if let Some(write) = seen.iter().find(|write| object.has_failed(**write)) {
            return Err(dirty_read(check.describer, object, *write, reader));
        }
        let Some(&last) = seen.iter().rfind(|write| object.writer(**write) != reader) else {
            return Ok(());
        };
        if !object.is_last(last) {
            return Err(dirty_read(check.describer, object, last, reader));
        }
        check.connect(object.writer(last), reader);
        Ok(())
    }
}
