//! A FIFO queue and a stack.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::describe::describe_without_names;
use super::{Mark, Model};

/// A first-in, first-out queue that is initially empty.
#[derive(Clone, Copy, Debug, Default)]
pub struct FifoQueue;

/// A last-in, first-out stack that is initially empty.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stack;

/// An operation on a queue or a stack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum SequenceOp {
    /// Enqueues or pushes a value.
    Put(i64),
    /// Dequeues or pops a value.
    Take,
}

/// The result of an operation on a queue or a stack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum SequenceRet {
    /// The acknowledgment of an enqueue or a push.
    Done,
    /// The removed value, or `None` if the queue or stack was empty.
    Taken(Option<i64>),
}

/// An operation on a queue together with its result, as [`Model::as_queue`] returns it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueStep {
    /// An enqueue of this value.
    Put(i64),
    /// A dequeue that returned this value.
    Taken(i64),
    /// A dequeue that found the queue empty.
    Empty,
}

fn as_queue(op: SequenceOp, ret: Option<&SequenceRet>) -> Option<QueueStep> {
    match (op, ret) {
        (SequenceOp::Put(value), None | Some(SequenceRet::Done)) => Some(QueueStep::Put(value)),
        (SequenceOp::Take, Some(SequenceRet::Taken(None))) => Some(QueueStep::Empty),
        (SequenceOp::Take, Some(SequenceRet::Taken(Some(value)))) => Some(QueueStep::Taken(*value)),
        _ => None,
    }
}

/// Implements [`Model`] for a sequence from which `$take` removes the next element.
macro_rules! sequence {
    ($object:ty, $take:ident, $as_queue:expr) => {
        impl Model for $object {
            type Op = SequenceOp;
            type Ret = SequenceRet;
            type State = VecDeque<i64>;
            type Key = ();

            fn init(&self) -> VecDeque<i64> {
                VecDeque::new()
            }

            fn step(
                &self,
                state: &VecDeque<i64>,
                op: &SequenceOp,
                ret: Option<&SequenceRet>,
            ) -> Option<VecDeque<i64>> {
                let mut next = state.clone();
                match (op, ret) {
                    (SequenceOp::Put(value), None | Some(SequenceRet::Done)) => {
                        next.push_back(*value);
                    }
                    (SequenceOp::Take, None) => {
                        next.$take();
                    }
                    (SequenceOp::Take, Some(SequenceRet::Taken(it))) if next.$take() == *it => {}
                    _ => return None,
                }
                Some(next)
            }

            fn key(&self, _: &SequenceOp) {}

            fn is_read(&self, op: &SequenceOp, ret: Option<&SequenceRet>) -> bool {
                *op == SequenceOp::Take && ret == Some(&SequenceRet::Taken(None))
            }

            fn as_queue(&self, op: &SequenceOp, ret: Option<&SequenceRet>) -> Option<QueueStep> {
                $as_queue(*op, ret)
            }

            /// A value can be removed only after it was inserted.
            fn marks(
                &self,
                op: &SequenceOp,
                ret: Option<&SequenceRet>,
                emit: &mut dyn FnMut(Mark),
            ) {
                match (op, ret) {
                    (SequenceOp::Put(value), _) => emit(Mark::Left(0, *value)),
                    (_, Some(SequenceRet::Taken(Some(value)))) => emit(Mark::Seen(0, *value)),
                    (SequenceOp::Take, _) => {}
                }
            }

            fn state_bytes(&self, state: &VecDeque<i64>) -> usize {
                size_of::<i64>() * state.capacity()
            }

            /// An indeterminate insertion helps only if a known removal returned its value. An
            /// indeterminate removal helps only if there is a known insertion.
            fn helps(&self, op: &SequenceOp, known: &[(&SequenceOp, &SequenceRet)]) -> bool {
                known.iter().any(|(other, ret)| match op {
                    SequenceOp::Put(value) => **ret == SequenceRet::Taken(Some(*value)),
                    SequenceOp::Take => matches!(other, SequenceOp::Put(_)),
                })
            }

            describe_without_names!();
        }
    };
}

sequence!(FifoQueue, pop_front, as_queue);
sequence!(Stack, pop_back, |_, _| None);
