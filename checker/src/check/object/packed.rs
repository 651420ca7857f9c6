//! Stores the operations of one key in about 20 bytes each, until the key is checked.
//!
//! ```text
//!   file, streamed  ─▶  key a  ▒▒▒▒▒▒▒▒▒         One key per core is decoded,
//!                       key b  ▒▒▒▒▒       ─▶    checked, reported and dropped.
//!                       key c  ▒▒▒▒▒▒▒
//! ```
//!
//! Positions and times are delta-encoded as postcard's variable-length integers. Failed operations
//! and indeterminate reads are not stored here. Memory use is therefore the encoded history plus
//! the search state of the keys that are being checked.

use std::marker::PhantomData;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::check::source::{SourcePosition, SourceSpan};
use crate::history::{Operation, OperationId, Process, Time};
use crate::indirect::{SortIndirectly, sort_nearly_sorted};

/// An invocation and its position in the file.
#[derive(Clone)]
pub(super) struct Invocation<O> {
    pub(super) process: Process,
    pub(super) op: O,
    pub(super) at: SourcePosition,
}

impl<O> Invocation<O> {
    /// Returns the span from this invocation to its completion at `end`.
    pub(super) fn span(&self, end: SourcePosition) -> SourceSpan {
        let (begin, end) = (self.at, Some(end));
        SourceSpan { begin, end }
    }
}

/// The encoded operations of one key.
#[derive(Debug)]
pub(super) struct PackedOperations<O, R> {
    bytes: Vec<u8>,
    count: usize,
    /// The position of the last invocation, which the next one is encoded relative to.
    last: SourcePosition,
    kind: PhantomData<fn() -> (O, R)>,
}

/// The encoding of one operation. `invoked` and `line` are differences from the previous
/// invocation. `event` and `index` usually advance as much as `line` does, so only the remaining
/// difference is stored.
#[derive(Serialize, Deserialize)]
struct PackedRecord<O, R> {
    process: u64,
    op: O,
    invoked: i64,
    line: i64,
    event: i64,
    index: i64,
    completion: Option<PackedCompletion<R>>,
}

#[derive(Serialize, Deserialize)]
struct PackedCompletion<R> {
    took: u64,
    line: i64,
    event: i64,
    ret: R,
}

impl<O, R> Default for PackedOperations<O, R> {
    fn default() -> Self {
        PackedOperations {
            bytes: Vec::new(),
            count: 0,
            last: SourcePosition::default(),
            kind: PhantomData,
        }
    }
}

impl<O: Serialize, R: Serialize> PackedOperations<O, R> {
    /// Appends an operation. If `end` is `None`, the operation is indeterminate.
    pub(super) fn push(&mut self, invocation: &Invocation<O>, end: Option<&(SourcePosition, R)>) {
        let begin = invocation.at;
        let last = std::mem::replace(&mut self.last, begin);
        let (line, event) = (delta(begin.line, last.line), delta(begin.event, last.event));
        let record = PackedRecord {
            process: invocation.process.0,
            op: &invocation.op,
            invoked: delta(begin.time.0, last.time.0),
            line,
            event: event.wrapping_sub(line),
            index: delta(begin.index, last.index).wrapping_sub(event),
            completion: end.map(|(end, ret)| {
                let line = delta(end.line, begin.line);
                PackedCompletion {
                    took: end.time.0.wrapping_sub(begin.time.0),
                    line,
                    event: delta(end.event, begin.event).wrapping_sub(line),
                    ret,
                }
            }),
        };
        self.count += 1;
        let mut short = [0; 64];
        let long;
        let bytes = if let Ok(bytes) = postcard::to_slice(&record, &mut short) {
            &*bytes
        } else {
            long = postcard::to_extend(&record, Vec::new());
            long.as_ref()
                .expect("postcard can encode integers, strings and lists")
        };
        if self.bytes.capacity() - self.bytes.len() < bytes.len() {
            // Grow by an eighth, because doubling could leave half of the memory unused.
            self.bytes
                .reserve_exact(bytes.len().max(self.bytes.len() / 8));
        }
        self.bytes.extend_from_slice(bytes);
    }
}

/// Returns the offset that is added to all recorded times, so that the `before` operations that set
/// up the initial value can come first.
pub(super) fn setup_duration(before: usize) -> u64 {
    2 * before as u64
}

/// The rule that orders the events of one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OrderBy {
    /// By time. Events with equal times are concurrent.
    Time,
    /// By position in the file.
    Position,
    /// By time, with ties broken by position.
    TimeThenPosition,
}

impl<O: DeserializeOwned, R: DeserializeOwned> PackedOperations<O, R> {
    /// Decodes the operations and numbers them in invocation order. The setup operations in
    /// `before` come first, without overlap.
    pub(super) fn operations(&self, by: OrderBy, before: Vec<(O, R)>) -> Vec<Operation<O, R>> {
        let mut operations = self.delayed(by, setup_duration(before.len()));
        sort_nearly_sorted(&mut operations, |operation| {
            (operation.invoked(), operation.id())
        });
        let first = (0..).zip(before).map(|(rank, (op, ret))| {
            let (invoked, completion) = (Time(2 * rank), Some((Time(2 * rank + 1), ret)));
            Operation::new(OperationId(0), Process::INITIAL, op, invoked, completion)
        });
        let recorded = operations.len();
        operations.extend(first);
        operations.rotate_left(recorded);
        for (rank, operation) in operations.iter_mut().enumerate() {
            operation.renumber(OperationId(rank));
        }
        operations
    }

    /// Decodes the operations in storage order, adding `delay` to their times. The id of each is
    /// the number of its invocation in the file.
    pub(super) fn delayed(&self, by: OrderBy, delay: u64) -> Vec<Operation<O, R>> {
        let moments = match by {
            OrderBy::TimeThenPosition => self.moments(),
            OrderBy::Time | OrderBy::Position => Vec::new(),
        };
        let moment = |at: SourcePosition| {
            Time(delay.saturating_add(match by {
                OrderBy::Time => at.time.0,
                OrderBy::Position => at.event,
                OrderBy::TimeThenPosition => {
                    moments.partition_point(|one| *one < (at.time, at.event)) as u64
                }
            }))
        };
        let mut operations = Vec::with_capacity(self.count);
        self.for_each_record(|SourceSpan { begin, end }, record| {
            let ret = record.completion.map(|completion| completion.ret);
            let completion = end.map(moment).zip(ret);
            let id = OperationId(
                usize::try_from(begin.event).expect("the number of events fits in usize"),
            );
            let (process, invoked) = (Process(record.process), moment(begin));
            operations.push(Operation::new(id, process, record.op, invoked, completion));
        });
        operations
    }

    /// Returns the time and event number of every invocation and completion, sorted.
    fn moments(&self) -> Vec<(Time, u64)> {
        let mut moments = Vec::with_capacity(2 * self.count);
        self.for_each_record(|SourceSpan { begin, end }, _| {
            moments.push((begin.time, begin.event));
            moments.extend(end.map(|end| (end.time, end.event)));
        });
        moments.sort_unstable();
        moments
    }

    /// Returns the span of each operation, indexed like the result of [`Self::operations`] with
    /// `before` setup operations.
    pub(super) fn spans(&self, by: OrderBy, before: usize) -> Vec<SourceSpan> {
        let mut spans: Vec<SourceSpan> = Vec::with_capacity(before + self.count);
        self.for_each_record(|span, _| spans.push(span));
        spans.sort_indirectly(|span| match by {
            OrderBy::Position => (Time(0), span.begin.event),
            OrderBy::Time | OrderBy::TimeThenPosition => (span.begin.time, span.begin.event),
        });
        spans.splice(0..0, std::iter::repeat_n(SourceSpan::default(), before));
        spans
    }

    fn for_each_record(&self, mut visit: impl FnMut(SourceSpan, PackedRecord<O, R>)) {
        let mut left = self.bytes.as_slice();
        let mut begin = SourcePosition::default();
        for _ in 0..self.count {
            let (record, rest): (PackedRecord<O, R>, _) =
                postcard::take_from_bytes(left).expect("the bytes were encoded by `push`");
            left = rest;
            let event = record.event.wrapping_add(record.line);
            let index = record.index.wrapping_add(event);
            begin = SourcePosition {
                line: begin.line.wrapping_add_signed(record.line),
                event: begin.event.wrapping_add_signed(event),
                index: begin.index.wrapping_add_signed(index),
                time: Time(begin.time.0.wrapping_add_signed(record.invoked)),
            };
            let end = record.completion.as_ref().map(|end| {
                let event = end.event.wrapping_add(end.line);
                SourcePosition {
                    line: begin.line.wrapping_add_signed(end.line),
                    event: begin.event.wrapping_add_signed(event),
                    index: begin.index,
                    time: Time(begin.time.0.wrapping_add(end.took)),
                }
            });
            visit(SourceSpan { begin, end }, record);
        }
    }
}

/// Returns `one - other`, with wrapping.
fn delta(one: u64, other: u64) -> i64 {
    one.wrapping_sub(other).cast_signed()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{RegisterOp, RegisterRet};

    fn at(number: u64, time: u64) -> SourcePosition {
        SourcePosition {
            line: number,
            event: number / 2,
            index: u64::MAX - number,
            time: Time(time),
        }
    }

    #[test]
    fn operations_round_trip_in_invocation_order() {
        let mut packed: PackedOperations<RegisterOp, RegisterRet> = PackedOperations::default();
        let invocation = |process, invoked, line, op| Invocation {
            process: Process(process),
            op,
            at: at(line, invoked),
        };
        let cas = RegisterOp::Cas {
            expect: None,
            new: i64::MIN,
        };
        packed.push(&invocation(u64::MAX, u64::MAX - 1, 900, cas), None);
        let completion = (at(40, u64::MAX), RegisterRet::Value(Some(-1)));
        packed.push(&invocation(0, 5, 30, RegisterOp::Read), Some(&completion));
        packed.push(&invocation(7, 5, 20, RegisterOp::Write(3)), None);
        let operations = packed.operations(OrderBy::Time, Vec::new());
        let decoded: Vec<_> = operations
            .iter()
            .map(|op| (op.id().0, op.process().0, op.invoked().0, *op.op()))
            .collect();
        assert_eq!(
            decoded,
            [
                (0, 7, 5, RegisterOp::Write(3)),
                (1, 0, 5, RegisterOp::Read),
                (2, u64::MAX, u64::MAX - 1, cas)
            ]
        );
        assert_eq!(operations[1].returned(), Some(Time(u64::MAX)));
        let seen = operations[1].outcome().ok();
        assert_eq!(seen, Some(&RegisterRet::Value(Some(-1))));
        assert!(operations[2].outcome().is_info());
        let spans = packed.spans(OrderBy::Time, 0);
        assert_eq!(spans[1].begin, at(30, 5));
        let end = spans[1].end.expect("the read has a completion");
        assert_eq!((end.line, end.event), (40, 20));
        assert_eq!(
            (spans[2].begin, spans[2].end),
            (at(900, u64::MAX - 1), None)
        );
    }

    #[test]
    fn operation_takes_under_twenty_bytes() {
        let mut packed: PackedOperations<RegisterOp, RegisterRet> = PackedOperations::default();
        for number in 0..10_000_u64 {
            let invoked = 1_000_000_000 + number * 50_000;
            let invocation = Invocation {
                process: Process(number % 10),
                op: RegisterOp::Write(i64::try_from(number).expect("the number is small")),
                at: at(number * 40, invoked),
            };
            let completion = (at(number * 40 + 20, invoked + 40_000), RegisterRet::Written);
            packed.push(&invocation, Some(&completion));
        }
        assert!(packed.bytes.len() < 20 * 10_000, "{}", packed.bytes.len());
        assert!(packed.bytes.capacity() < packed.bytes.len() * 5 / 4);
    }
}
