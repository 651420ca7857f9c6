//! Checks every read of a register at read uncommitted or read committed.

use std::collections::BTreeMap;

use super::super::effort::Effort;
use super::super::log::{MicroOp, ObservedValue};
use super::super::object::ObjectHistories;
use super::{LevelViolation, WeakLevelCheck, dirty_read, invalid_read};

/// Adds the edges that the reads of registers imply. Fails if a read fits no order.
pub(super) fn check_reads(
    objects: &ObjectHistories<'_>,
    check: &mut WeakLevelCheck<'_>,
    effort: &Effort,
) -> Result<(), LevelViolation> {
    // The initial value of each register.
    let mut initial: BTreeMap<u32, Option<i64>> = BTreeMap::new();
    check.for_each_object(effort, &mut |check, reader, number, ops| {
        let Some(object) = objects.checkable(number) else {
            return Ok(());
        };
        let writes = ops.iter().any(|op| matches!(op, MicroOp::Write(_)));
        let mut own = Vec::new();
        for op in ops {
            let seen = match *op {
                MicroOp::Write(value) => {
                    own.push(Some(value));
                    continue;
                }
                MicroOp::Read(ObservedValue::Value(seen)) => seen,
                _ => continue,
            };
            let (describer, read) = (check.describer, ObservedValue::Value(seen));
            let invalid = |kind| Err(invalid_read(describer, kind, object, reader, read));
            if own.contains(&seen) {
                continue;
            }
            let Some(write) = seen.and_then(|value| object.write_of(value)) else {
                let declared = object.declared.map(|held| held.iter().next());
                if *initial.entry(number).or_insert(declared.unwrap_or(seen)) != seen {
                    return invalid("garbage-read");
                }
                continue;
            };
            let writer = object.writer(write);
            let is_last = object.is_last(write);
            if check.is_read_committed() {
                if writer == reader {
                    return invalid("future-read");
                }
                if object.has_failed(write) || !is_last {
                    return Err(dirty_read(describer, object, write, reader));
                }
                check.connect(writer, reader);
            } else if writes && own.is_empty() && is_last && check.is_ordered(writer) {
                check.connect(writer, reader);
            }
        }
        Ok(())
    })
}
