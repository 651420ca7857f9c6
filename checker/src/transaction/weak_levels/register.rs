//! Registers, read by read.

use std::collections::BTreeMap;

use super::super::effort::Effort;
use super::super::log::{MicroOp, ObservedValue, OutcomeKind};
use super::super::object::ObjectHistories;
use super::{LevelViolation, WeakLevelCheck, dirty_read, odd_read};

/// Adds the edges that reads of registers imply; an error where a read fits no order.
pub(super) fn check_reads(
    objects: &ObjectHistories<'_>,
    check: &mut WeakLevelCheck<'_>,
    effort: &Effort,
) -> Result<(), LevelViolation> {
    // By register, the value that it held at first.
    let mut first: BTreeMap<u32, Option<i64>> = BTreeMap::new();
    check.for_each_object(effort, &mut |check, reader, number, ops| {
        let Some(object) = objects.judged(number) else {
            return Ok(());
        };
        let writes = ops.iter().any(|op| matches!(op, MicroOp::Write(_)));
        let mut own = None;
        for op in ops {
            let seen = match *op {
                MicroOp::Write(value) => {
                    own = Some(value);
                    continue;
                }
                MicroOp::Read(ObservedValue::Value(seen)) => seen,
                _ => continue,
            };
            let odd = |kind| Err(odd_read(kind, object, reader, ObservedValue::Value(seen)));
            if own.is_some() {
                if own != seen {
                    return odd("internal");
                }
                continue;
            }
            let Some(write) = seen.and_then(|value| object.write_of(value)) else {
                let declared = object.declared.map(|held| held.iter().next());
                if *first.entry(number).or_insert(declared.unwrap_or(seen)) != seen {
                    return odd("garbage-read");
                }
                continue;
            };
            let writer = object.writer(write);
            if writer == reader {
                return odd("internal");
            }
            let is_last = object.is_last(write);
            if check.is_committed() {
                if object.has_failed(write) || !is_last {
                    return Err(dirty_read(object, write, reader));
                }
                check.connect(writer, reader);
            } else if writes && is_last && check.log.outcome(writer) == OutcomeKind::Ok {
                check.connect(writer, reader);
            }
        }
        Ok(())
    })
}
