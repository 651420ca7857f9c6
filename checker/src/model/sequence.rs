//! Queue and stack: what goes in comes out once, first or last in first.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::{Mark, Model};
use SequenceOp::{Put, Take};
use SequenceRet::{Done, Taken};

/// First in, first out; empty at first.
#[derive(Clone, Copy, Debug, Default)]
pub struct FifoQueue;

/// Last in, first out; empty at first.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stack;

/// What can be asked of a queue or a stack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum SequenceOp {
    /// Enqueue, or push.
    Put(i64),
    /// Dequeue, or pop.
    Take,
}

/// What it answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum SequenceRet {
    /// It went in.
    Done,
    /// What came out; `None` if there was nothing.
    Taken(Option<i64>),
}

/// What happened on a queue, results included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueStep {
    /// This went in.
    Put(i64),
    /// This came out.
    Taken(i64),
    /// There was nothing to take.
    Empty,
}

fn as_queue(op: SequenceOp, ret: Option<&SequenceRet>) -> Option<QueueStep> {
    match (op, ret) {
        (Put(value), None | Some(Done)) => Some(QueueStep::Put(value)),
        (Take, Some(Taken(None))) => Some(QueueStep::Empty),
        (Take, Some(Taken(Some(value)))) => Some(QueueStep::Taken(*value)),
        _ => None,
    }
}

/// Queue and stack differ in the end that is taken from, and in their words.
macro_rules! sequence {
    ($object:ty, $take:expr, $words:expr, $as_queue:expr) => {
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
                    (Put(value), None | Some(Done)) => next.push_back(*value),
                    (Take, None) => _ = $take(&mut next),
                    (Take, Some(Taken(taken))) if $take(&mut next) == *taken => {}
                    _ => return None,
                }
                Some(next)
            }

            fn key(&self, _: &SequenceOp) {}

            fn is_read(&self, op: &SequenceOp, ret: Option<&SequenceRet>) -> bool {
                *op == Take && ret == Some(&Taken(None))
            }

            fn as_queue(&self, op: &SequenceOp, ret: Option<&SequenceRet>) -> Option<QueueStep> {
                $as_queue(*op, ret)
            }

            /// What comes out went in before.
            fn marks(&self, op: &SequenceOp, ret: Option<&SequenceRet>, say: &mut dyn FnMut(Mark)) {
                match (op, ret) {
                    (Put(value), _) => say(Mark::Left(0, *value)),
                    (Take, Some(Taken(Some(value)))) => say(Mark::Seen(0, *value)),
                    (Take, _) => {}
                }
            }

            fn state_bytes(&self, state: &VecDeque<i64>) -> usize {
                size_of::<i64>() * state.capacity()
            }

            /// What nobody is known to have taken may never have gone in, nor been taken. What is
            /// only perhaps taken away must have been put there by somebody who certainly did.
            fn helps(&self, op: &SequenceOp, known: &[(&SequenceOp, &SequenceRet)]) -> bool {
                known.iter().any(|(other, ret)| match op {
                    Put(value) => **ret == Taken(Some(*value)),
                    Take => matches!(other, Put(_)),
                })
            }

            fn describe(&self, op: &SequenceOp, ret: Option<&SequenceRet>) -> String {
                let [put, take] = $words;
                match (op, ret) {
                    (Put(value), Some(_)) => format!("{put} {value}"),
                    (Put(value), None) => format!("{put} {value} (result unknown)"),
                    (Take, Some(Taken(Some(value)))) => format!("{take} → {value}"),
                    (Take, Some(Taken(None))) => format!("{take} → nothing"),
                    (Take, _) => format!("{take} (result unknown)"),
                }
            }

            /// All of it; where that leaves a choice, also what comes out next.
            fn describe_state(&self, state: &VecDeque<i64>) -> String {
                let values: Vec<String> = state.iter().map(i64::to_string).collect();
                let values = values.join(" ");
                match (state.len(), $take(&mut state.clone())) {
                    (_, None) => "nothing".to_owned(),
                    (1, _) => format!("[{values}]"),
                    (_, Some(next)) => format!("[{values}], of which {next} comes out next"),
                }
            }

            fn describe_instead(
                &self,
                state: &VecDeque<i64>,
                op: &SequenceOp,
                _: Option<&SequenceRet>,
            ) -> Option<String> {
                (*op == Take).then(|| match $take(&mut state.clone()) {
                    Some(next) => format!("return {next}"),
                    None => "find nothing".to_owned(),
                })
            }
        }
    };
}

sequence!(
    FifoQueue,
    VecDeque::pop_front,
    ["enqueue", "dequeue"],
    as_queue
);
sequence!(Stack, VecDeque::pop_back, ["push", "pop"], |_, _| None);
