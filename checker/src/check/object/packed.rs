//! Stores the operations of one key in about 20 bytes each, until the key is checked.
//!
//! ```text
//!   file, streamed  ─▶  key a  ▒▒▒▒▒▒▒▒▒         One key per core is decoded,
//!                       key b  ▒▒▒▒▒       ─▶    checked, reported and dropped.
//!                       key c  ▒▒▒▒▒▒▒
//! ```
//!
//! Positions and times are delta-encoded as variable-length integers. Failed operations
//! and indeterminate reads are not stored here. Memory use is therefore the encoded history plus
//! the search state of the keys that are being checked.

use crate::check::models::{Call, Encoded};
use crate::check::source::{SourcePosition, SourceSpan};
use crate::history::{Operation, OperationId, Process, Time};
use crate::indirect::{SortIndirectly, sort_nearly_sorted};

/// The encoding of an operation without its call, which has at most nine numbers, and its length.
struct Head([u8; 90], usize);

/// An operation and the position of its invocation in the file.
#[derive(Clone, Copy)]
pub(super) struct Invocation<'a> {
    pub(super) process: Process,
    /// The bytes of its [`Call`].
    pub(super) call: &'a [u8],
    pub(super) at: SourcePosition,
}

impl Invocation<'_> {
    /// Returns the span from this invocation to its completion at `end`.
    pub(super) fn span(&self, end: SourcePosition) -> SourceSpan {
        let (begin, end) = (self.at, Some(end));
        SourceSpan { begin, end }
    }
}

/// The encoded operations of one key.
///
/// Each operation starts with twice the length of its [`Call`], plus one if it succeeded. Then come
/// its process, the position of its invocation, that of its completion if it succeeded, and the
/// call. A position is relative to the previous invocation. Its event number and index usually
/// advance as much as its line does, so only the remaining difference is stored.
#[derive(Debug, Default)]
pub(super) struct PackedOperations {
    bytes: Vec<u8>,
    count: usize,
    /// The position of the last invocation, which the next one is encoded relative to.
    last: SourcePosition,
}

impl PackedOperations {
    /// Appends an operation. If `end` is `None`, the operation is indeterminate.
    pub(super) fn push(&mut self, invocation: Invocation<'_>, end: Option<SourcePosition>) {
        let Invocation { process, call, at } = invocation;
        let last = std::mem::replace(&mut self.last, at);
        self.count += 1;
        let head = &mut Head([0; _], 0);
        put(head, 2 * call.len() as u64 + u64::from(end.is_some()));
        put(head, process.0);
        let event = put_step(head, last, at);
        put_signed(head, at.index.wrapping_sub(last.index).wrapping_sub(event));
        if let Some(end) = end {
            put_step(head, at, end);
        }
        let (bytes, size) = (&mut self.bytes, head.1 + call.len());
        if bytes.capacity() - bytes.len() < size {
            // Grow by an eighth, because doubling could leave half of the memory unused.
            bytes.reserve_exact(size.max(bytes.len() / 8));
        }
        bytes.extend_from_slice(&head.0[..head.1]);
        bytes.extend_from_slice(call);
    }
}

/// Appends the step from `from` to `to`, except for the index. Returns the number of events in it.
#[inline(always)]
fn put_step(bytes: &mut Head, from: SourcePosition, to: SourcePosition) -> u64 {
    let (line, event) = (
        to.line.wrapping_sub(from.line),
        to.event.wrapping_sub(from.event),
    );
    put_signed(bytes, to.time.0.wrapping_sub(from.time.0));
    put_signed(bytes, line);
    put_signed(bytes, event.wrapping_sub(line));
    event
}

/// Reverses [`put_step`]. The result has the index of `from`.
fn get_step(bytes: &mut &[u8], from: SourcePosition) -> SourcePosition {
    let (time, line) = (get_signed(bytes), get_signed(bytes));
    SourcePosition {
        line: from.line.wrapping_add(line),
        event: from
            .event
            .wrapping_add(line)
            .wrapping_add(get_signed(bytes)),
        index: from.index,
        time: Time(from.time.0.wrapping_add(time)),
    }
}

/// Appends `number` in LEB128. postcard does the same, but calls `memcpy` for each number.
fn put(bytes: &mut Head, mut number: u64) {
    while number > 0x7F {
        bytes.0[bytes.1] = number.to_le_bytes()[0] | 0x80;
        (bytes.1, number) = (bytes.1 + 1, number >> 7);
    }
    bytes.0[bytes.1] = number.to_le_bytes()[0];
    bytes.1 += 1;
}

fn get(bytes: &mut &[u8]) -> u64 {
    let (mut number, mut shift) = (0, 0);
    while let Some(byte) = bytes.split_off_first() {
        number |= u64::from(byte & 0x7F) << shift;
        if *byte <= 0x7F {
            break;
        }
        shift += 7;
    }
    number
}

/// Appends a wrapped difference in zigzag encoding, in which small negative ones are short too.
fn put_signed(bytes: &mut Head, difference: u64) {
    put(bytes, (difference << 1) ^ (difference >> 63).wrapping_neg());
}

fn get_signed(bytes: &mut &[u8]) -> u64 {
    let number = get(bytes);
    (number >> 1) ^ (number & 1).wrapping_neg()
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

impl PackedOperations {
    /// Unpacks the operations and numbers them in invocation order. The setup operations in
    /// `before` come first, without overlap.
    pub(super) fn operations<'a>(&'a self, by: OrderBy, before: &'a [Call]) -> Vec<Encoded<'a>> {
        let mut operations = self.delayed(by, setup_duration(before.len()));
        sort_nearly_sorted(&mut operations, |operation| {
            (operation.invoked(), operation.id())
        });
        let first = (0..).zip(before).map(|(rank, call)| {
            let (invoked, completion) = (Time(2 * rank), Some((Time(2 * rank + 1), ())));
            Operation::new(
                OperationId(0),
                Process::INITIAL,
                call.bytes(),
                invoked,
                completion,
            )
        });
        let recorded = operations.len();
        operations.extend(first);
        operations.rotate_left(recorded);
        for (rank, operation) in operations.iter_mut().enumerate() {
            operation.renumber(OperationId(rank));
        }
        operations
    }

    /// Unpacks the operations in storage order, adding `delay` to their times. The id of each is
    /// the number of its invocation in the file.
    pub(super) fn delayed(&self, by: OrderBy, delay: u64) -> Vec<Encoded<'_>> {
        let moments = match by {
            OrderBy::TimeThenPosition => self.moments(),
            OrderBy::Time | OrderBy::Position => Vec::new(),
        };
        let moment = |at: SourcePosition| {
            Time(delay.saturating_add(match by {
                OrderBy::Time => at.time.0,
                OrderBy::Position => at.event,
                OrderBy::TimeThenPosition => {
                    moments.partition_point(|one| *one < (at.time.0, at.event)) as u64
                }
            }))
        };
        let mut operations = Vec::with_capacity(self.count);
        for (Invocation { process, call, at }, end) in self.records() {
            let id = usize::try_from(at.event).expect("the number of events fits in usize");
            let (id, completion) = (OperationId(id), end.map(|end| (moment(end), ())));
            operations.push(Operation::new(id, process, call, moment(at), completion));
        }
        operations
    }

    /// Returns the time and event number of every invocation and completion, sorted.
    fn moments(&self) -> Vec<(u64, u64)> {
        let mut moments = Vec::with_capacity(2 * self.count);
        for (Invocation { at, .. }, end) in self.records() {
            moments.push((at.time.0, at.event));
            moments.extend(end.map(|end| (end.time.0, end.event)));
        }
        moments.sort_unstable();
        moments
    }

    /// Returns the span of each operation, indexed like the result of [`Self::operations`] with
    /// `before` setup operations.
    pub(super) fn spans(&self, by: OrderBy, before: usize) -> Vec<SourceSpan> {
        let mut spans: Vec<SourceSpan> = Vec::with_capacity(before + self.count);
        spans.extend(
            (self.records()).map(|(Invocation { at, .. }, end)| SourceSpan { begin: at, end }),
        );
        spans.sort_indirectly(|span| match by {
            OrderBy::Position => (Time(0), span.begin.event),
            OrderBy::Time | OrderBy::TimeThenPosition => (span.begin.time, span.begin.event),
        });
        spans.splice(0..0, std::iter::repeat_n(SourceSpan::default(), before));
        spans
    }

    /// Returns the number of operations.
    pub(super) fn len(&self) -> usize {
        self.count
    }

    /// Returns the arguments of each call of [`Self::push`].
    fn records(&self) -> impl Iterator<Item = (Invocation<'_>, Option<SourcePosition>)> {
        let mut left = self.bytes.as_slice();
        let mut at = SourcePosition::default();
        (0..self.count).map(move |_| {
            let (size, process) = (get(&mut left), Process(get(&mut left)));
            let last = at;
            at = get_step(&mut left, last);
            let index = get_signed(&mut left).wrapping_add(at.event.wrapping_sub(last.event));
            at.index = last.index.wrapping_add(index);
            let end = (size % 2 == 1).then(|| get_step(&mut left, at));
            let length = usize::try_from(size / 2).expect("it was the length of a slice");
            let call;
            (call, left) = left.split_at(length);
            (Invocation { process, call, at }, end)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::models::take;
    use crate::model::{RegisterOp, RegisterRet};

    fn at(number: u64, time: u64) -> SourcePosition {
        SourcePosition {
            line: number,
            event: number / 2,
            index: u64::MAX - number,
            time: Time(time),
        }
    }

    /// Appends `op`, which succeeded if it has a `completion`.
    fn push(
        packed: &mut PackedOperations,
        (process, at, op): (u64, SourcePosition, RegisterOp),
        completion: Option<(SourcePosition, RegisterRet)>,
    ) {
        let mut call = Call::default();
        call.append(&op);
        completion.inspect(|(_, ret)| call.append(ret));
        let (process, call) = (Process(process), call.bytes());
        packed.push(Invocation { process, call, at }, completion.unzip().0);
    }

    #[test]
    fn operations_round_trip_in_invocation_order() {
        let mut packed = PackedOperations::default();
        let cas = RegisterOp::Cas {
            expect: None,
            new: i64::MIN,
        };
        push(&mut packed, (u64::MAX, at(900, u64::MAX - 1), cas), None);
        let completion = (at(40, u64::MAX), RegisterRet::Value(Some(-1)));
        push(
            &mut packed,
            (0, at(30, 5), RegisterOp::Read),
            Some(completion),
        );
        push(&mut packed, (7, at(20, 5), RegisterOp::Write(3)), None);
        let operations = packed.operations(OrderBy::Time, &[]);
        let decoded: Vec<_> = operations
            .iter()
            .map(|op| {
                (
                    op.id().0,
                    op.process().0,
                    op.invoked().0,
                    take(&mut &**op.op()),
                )
            })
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
        let (_, seen): (RegisterOp, RegisterRet) = take(&mut &**operations[1].op());
        assert_eq!(seen, RegisterRet::Value(Some(-1)));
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
        let mut packed = PackedOperations::default();
        for number in 0..10_000_u64 {
            let invoked = 1_000_000_000 + number * 50_000;
            let op = RegisterOp::Write(i64::try_from(number).expect("the number is small"));
            let invocation = (number % 10, at(number * 40, invoked), op);
            let completion = (at(number * 40 + 20, invoked + 40_000), RegisterRet::Written);
            push(&mut packed, invocation, Some(completion));
        }
        assert!(packed.bytes.len() < 20 * 10_000, "{}", packed.bytes.len());
        assert!(packed.bytes.capacity() < packed.bytes.len() * 5 / 4);
    }
}
