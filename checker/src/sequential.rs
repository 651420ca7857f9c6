//! Checks sequential consistency: some order of all operations must preserve each process's order.
//!
//! ```text
//!   p1   ├ write 1 ┤  ├ write 2 ┤                    order:  write 1 · read → 1 · write 2
//!   p2                              ├ read → 1 ┤     sequentially consistent, not linearizable
//! ```
//!
//! Real time constrains the order only within a process (Lamport 1979, "How to Make a
//! Multiprocessor Computer That Correctly Executes Multiprocess Programs"). Keys cannot be checked
//! separately, because a history can be sequentially consistent for each key but not for all keys
//! together (Herlihy and Wing 1990, section 3.3).
//!
//! The search is depth-first over the next operation of each process. A read that is valid in the
//! current state is applied immediately, because delaying it cannot help. The other operations are
//! tried in invocation order. For registers, the search never overwrites a value that must still be
//! read and will not be written again. Dead ends are memoized by a 128-bit hash of each process's
//! progress and each object's state.
//!
//! ```
//! use ordeal_checker::budget::Budget;
//! use ordeal_checker::history::{HistoryBuilder, Outcome, Process, Time};
//! use ordeal_checker::model::{CasRegister, RegisterOp, RegisterRet};
//! use ordeal_checker::sequential::{Decision, check};
//!
//! /// One process writes 1 and 2. Afterward, another reads `first` and `second`.
//! fn decide(first: i64, second: i64) -> Result<Decision, Box<dyn std::error::Error>> {
//!     let mut history = HistoryBuilder::new();
//!     for (at, value) in [(1, 1), (3, 2)] {
//!         history.invoke(Process(1), Time(at), RegisterOp::Write(value))?;
//!         history.complete(Process(1), Time(at + 1), Outcome::Ok(RegisterRet::Written))?;
//!     }
//!     for (at, seen) in [(5, first), (7, second)] {
//!         history.invoke(Process(2), Time(at), RegisterOp::Read)?;
//!         let seen = Outcome::Ok(RegisterRet::Value(Some(seen)));
//!         history.complete(Process(2), Time(at + 1), seen)?;
//!     }
//!     Ok(check(&CasRegister, &history.finish(), &Budget::default()))
//! }
//! assert!(matches!(decide(1, 2)?, Decision::Valid { .. })); // stale, but in order
//! assert!(matches!(decide(2, 1)?, Decision::Invalid { .. })); // out of order
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub(crate) mod counter;
pub(crate) mod schedule;
mod search;
mod states;
mod values;

use std::collections::BTreeMap;

use crate::budget::Budget;
use crate::history::{History, Operation, OperationId, Process, Time};
use crate::linearizability::counts;
use crate::model::{Model, RegisterStep};
use search::SequentialSearch;
use states::StateTable;

/// The result of a check for sequential consistency.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The history is sequentially consistent.
    Valid {
        /// A valid order. It omits the indeterminate operations that are not needed.
        order: Vec<OperationId>,
    },
    /// The budget ran out before the search finished.
    Unknown,
    /// The history is not sequentially consistent.
    Invalid {
        /// The longest valid partial order that the search found.
        prefix: Vec<OperationId>,
    },
}

/// The properties of an operation that the search needs, without the types of its model.
struct ObjectOperation {
    /// The index of the operation in the slice that the [`StateTable`] has.
    index: usize,
    id: OperationId,
    /// The index of the object that it accesses.
    object: u32,
    process: Process,
    invoked: Time,
    has_succeeded: bool,
    is_read: bool,
    register_step: Option<RegisterStep>,
}

/// Searches for a sequentially consistent order of `history`, within `budget`.
pub fn check<M: Model>(model: &M, history: &History<M::Op, M::Ret>, budget: &Budget) -> Decision {
    let mut numbers: BTreeMap<M::Key, u32> = BTreeMap::new();
    let objects = history.operations().iter().map(|operation| {
        let next = u32::try_from(numbers.len()).expect("there are fewer than 2^32 keys");
        *numbers.entry(model.key(operation.op())).or_insert(next)
    });
    let objects: Vec<u32> = objects.collect();
    let initial = &mut std::iter::repeat_n(model.init(), numbers.len());
    decide(model, history.operations(), &objects, initial, budget)
}

/// Searches for a sequentially consistent order of `operations`, which must be sorted by invocation
/// time. `objects` has the object of each operation, and `initial` the state of each object.
pub(crate) fn decide<M: Model>(
    model: &M,
    operations: &[Operation<M::Op, M::Ret>],
    objects: &[u32],
    initial: &mut dyn Iterator<Item = M::State>,
    budget: &Budget,
) -> Decision {
    let mut relevant = Vec::with_capacity(operations.len());
    for (index, operation) in operations.iter().enumerate() {
        let (op, ret) = (operation.op(), operation.outcome().ok());
        if counts(model, operation) {
            relevant.push(ObjectOperation {
                index,
                id: operation.id(),
                object: objects[index],
                process: operation.process(),
                invoked: operation.invoked(),
                has_succeeded: ret.is_some(),
                is_read: model.is_read(op, ret),
                register_step: model.as_register(op, ret),
            });
        }
    }
    let mut states = StateTable::new(model, operations);
    let (mut numbers, mut is_empty) = (Vec::new(), true);
    for state in initial {
        is_empty &= state == model.init();
        numbers.push(states.number(state));
    }
    SequentialSearch::new(&mut states, &relevant, numbers, is_empty, budget).run()
}
