//! Operations of one key, packed into some twenty bytes each until it is their turn.
//!
//! ```text
//!   file, line by line        ─▶ key a  ▒▒▒▒▒▒▒▒▒      two keys at a time are unpacked,
//!   (nothing of it is kept)      key b  ▒▒▒▒▒      ─▶  judged, told, and forgotten
//!                                key c  ▒▒▒▒▒▒▒
//! ```
//!
//! Numbers are written as the difference from the operation before, in as few bytes as that takes
//! (the variable-length integers of postcard). What certainly did not happen, and what is of
//! unknown result and could have changed nothing, is not kept at all. So of a history there are in
//! memory its packed form, and what the search needs for the keys that it is at.

use std::marker::PhantomData;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::history::{Operation, OperationId, Process, Time};
use crate::indirect::SortIndirectly;
use crate::judge::source::{SourcePosition, SourceSpan};

/// An invocation: who asked what, when, and where that stands in the file.
pub(super) struct Invocation<O> {
    pub(super) process: Process,
    pub(super) op: O,
    pub(super) at: SourcePosition,
}

impl<O> Invocation<O> {
    /// Of the operation, which ended there.
    pub(super) fn span(&self, end: SourcePosition) -> SourceSpan {
        let (begin, end) = (self.at, Some(end));
        SourceSpan { begin, end }
    }
}

/// The operations of one key.
#[derive(Debug)]
pub(super) struct PackedOperations<O, R> {
    bytes: Vec<u8>,
    count: usize,
    /// The last invocation: the next one is written as the difference from that.
    last: SourcePosition,
    kind: PhantomData<fn() -> (O, R)>,
}

/// One operation as it is written. What is mostly equal to something else is written as the
/// difference from it.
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
    /// Adds an operation; one without a completion may have happened or not.
    pub(super) fn push(&mut self, invocation: &Invocation<O>, end: Option<&(SourcePosition, R)>) {
        let begin = invocation.at;
        let last = std::mem::replace(&mut self.last, begin);
        let (line, event) = (less(begin.line, last.line), less(begin.event, last.event));
        let record = PackedRecord {
            process: invocation.process.0,
            op: &invocation.op,
            invoked: less(begin.time.0, last.time.0),
            line,
            event: event.wrapping_sub(line),
            index: less(begin.index, last.index).wrapping_sub(event),
            completion: end.map(|(end, ret)| {
                let line = less(end.line, begin.line);
                PackedCompletion {
                    took: end.time.0.wrapping_sub(begin.time.0),
                    line,
                    event: less(end.event, begin.event).wrapping_sub(line),
                    ret,
                }
            }),
        };
        self.count += 1;
        let bytes = postcard::to_extend(&record, Vec::with_capacity(64));
        let bytes = bytes.expect("numbers, texts and lists can be written");
        if self.bytes.capacity() - self.bytes.len() < bytes.len() {
            // By an eighth: doubling would leave half of all memory unused.
            self.bytes
                .reserve_exact(bytes.len().max(self.bytes.len() / 8));
        }
        self.bytes.extend_from_slice(&bytes);
    }
}

/// How long so many operations take that were before all others.
pub(super) fn delay(before: usize) -> u64 {
    2 * before as u64
}

/// What puts the events of one key in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OrderBy {
    /// Their times: equal ones are concurrent.
    Time,
    /// Their positions in the file.
    Position,
    /// Their times, and equal ones by their positions.
    TimeThenPosition,
}

impl<O: DeserializeOwned, R: DeserializeOwned> PackedOperations<O, R> {
    /// All of them as a history has them: in order of invocation, and numbered so. What was done
    /// before all others comes first, one after the other.
    pub(super) fn operations(&self, by: OrderBy, before: Vec<(O, R)>) -> Vec<Operation<O, R>> {
        let mut operations = self.delayed(by, delay(before.len()));
        operations.sort_unstable_by_key(|operation| (operation.invoked(), operation.id()));
        let first = (0..).zip(before).map(|(rank, (op, ret))| {
            let (invoked, completion) = (Time(2 * rank), Some((Time(2 * rank + 1), ret)));
            Operation::new(OperationId(0), Process::FIRST, op, invoked, completion)
        });
        let recorded = operations.len();
        operations.extend(first);
        operations.rotate_left(recorded);
        for (rank, operation) in operations.iter_mut().enumerate() {
            operation.renumber(OperationId(rank));
        }
        operations
    }

    /// In the order in which they were packed, each so much later than it was; by their positions
    /// in the file they are numbered.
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
        self.each(|SourceSpan { begin, end }, record| {
            let ret = record.completion.map(|completion| completion.ret);
            let completion = end.map(moment).zip(ret);
            let id = OperationId(usize::try_from(begin.event).expect("events were counted"));
            let (process, invoked) = (Process(record.process), moment(begin));
            operations.push(Operation::new(id, process, record.op, invoked, completion));
        });
        operations
    }

    /// When and where something began or ended, in order.
    fn moments(&self) -> Vec<(Time, u64)> {
        let mut moments = Vec::with_capacity(2 * self.count);
        self.each(|SourceSpan { begin, end }, _| {
            moments.push((begin.time, begin.event));
            moments.extend(end.map(|end| (end.time, end.event)));
        });
        moments.sort_unstable();
        moments
    }

    /// Where they stand, in the same order; so many came before them.
    pub(super) fn spans(&self, by: OrderBy, before: usize) -> Vec<SourceSpan> {
        let mut spans: Vec<SourceSpan> = Vec::with_capacity(before + self.count);
        self.each(|span, _| spans.push(span));
        spans.sort_indirectly(|span| match by {
            OrderBy::Position => (Time(0), span.begin.event),
            OrderBy::Time | OrderBy::TimeThenPosition => (span.begin.time, span.begin.event),
        });
        spans.splice(0..0, std::iter::repeat_n(SourceSpan::default(), before));
        spans
    }

    fn each(&self, mut take: impl FnMut(SourceSpan, PackedRecord<O, R>)) {
        let mut left = self.bytes.as_slice();
        let mut begin = SourcePosition::default();
        for _ in 0..self.count {
            let (record, rest): (PackedRecord<O, R>, _) =
                postcard::take_from_bytes(left).expect("we wrote it");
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
            take(SourceSpan { begin, end }, record);
        }
    }
}

/// The difference, which may be the long way round.
fn less(one: u64, other: u64) -> i64 {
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
    fn operations_come_out_in_order_of_invocation_as_they_went_in() {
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
        let told: Vec<_> = operations
            .iter()
            .map(|op| (op.id().0, op.process().0, op.invoked().0, *op.op()))
            .collect();
        assert_eq!(
            told,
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
        let end = spans[1].end.expect("it was answered");
        assert_eq!((end.line, end.event), (40, 20));
        assert_eq!(
            (spans[2].begin, spans[2].end),
            (at(900, u64::MAX - 1), None)
        );
    }

    #[test]
    fn an_operation_takes_few_bytes() {
        let mut packed: PackedOperations<RegisterOp, RegisterRet> = PackedOperations::default();
        for number in 0..10_000_u64 {
            let invoked = 1_000_000_000 + number * 50_000;
            let invocation = Invocation {
                process: Process(number % 10),
                op: RegisterOp::Write(i64::try_from(number).expect("few")),
                at: at(number * 40, invoked),
            };
            let completion = (at(number * 40 + 20, invoked + 40_000), RegisterRet::Written);
            packed.push(&invocation, Some(&completion));
        }
        assert!(packed.bytes.len() < 20 * 10_000, "{}", packed.bytes.len());
        assert!(packed.bytes.capacity() < packed.bytes.len() * 5 / 4);
    }
}
