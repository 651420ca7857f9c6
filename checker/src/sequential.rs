//! Is there one order of the operations in which each process did one thing after another?
//!
//! ```text
//!   p1   ├ write 1 ┤  ├ write 2 ┤                    order:  write 1 · read → 1 · write 2
//!   p2                              ├ read → 1 ┤     sequentially consistent, not linearizable
//! ```
//!
//! Lamport 1979, "How to Make a Multiprocessor Computer That Correctly Executes Multiprocess
//! Programs": time counts only within a process. Keys cannot be judged one by one, as a history may
//! be in order on each and on all together not (Herlihy and Wing 1990, section 3.3).
//!
//! The search walks along all processes at once. What changes nothing and fits is done at once, for
//! whoever waits with it gains nothing; of the rest each is tried, the earlier ones first. Of
//! registers no value is overwritten that somebody still has to see and nobody will write again
//! ([`values`]). Where a way comes to nothing, that is remembered by how far each process was and
//! what the objects held, as a hash of 128 bits.
//!
//! ```
//! use ordeal_checker::budget::Budget;
//! use ordeal_checker::history::{HistoryBuilder, Outcome, Process, Time};
//! use ordeal_checker::model::{CasRegister, RegisterOp, RegisterRet};
//! use ordeal_checker::sequential::{Decision, check};
//!
//! /// Somebody writes 1 and 2; somebody else reads those, later.
//! fn judge(first: i64, second: i64) -> Result<Decision, Box<dyn std::error::Error>> {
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
//! assert!(matches!(judge(1, 2)?, Decision::Valid { .. })); // late, and in order
//! assert!(matches!(judge(2, 1)?, Decision::Invalid { .. })); // back in time
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod search;
mod values;

use std::collections::BTreeMap;

use crate::budget::Budget;
use crate::history::{History, Operation, OperationId};
use crate::linearizability::counts;
use crate::model::Model;
use search::SequentialSearch;

/// Whether a history is sequentially consistent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// This order explains everything. Operations of unknown result that it does not need are not
    /// in it.
    Valid {
        /// The witness.
        order: Vec<OperationId>,
    },
    /// The budget was spent first.
    Unknown,
    /// No order explains it.
    Invalid {
        /// The longest that was found.
        prefix: Vec<OperationId>,
    },
}

/// An operation, and the number of the object that it is on.
pub(crate) struct ObjectOperation<'h, M: Model> {
    pub(crate) object: u32,
    pub(crate) operation: &'h Operation<M::Op, M::Ret>,
}

impl<'h, M: Model> ObjectOperation<'h, M> {
    /// What was asked, and what came back if that is known.
    fn op_and_result(&self) -> (&'h M::Op, Option<&'h M::Ret>) {
        (self.operation.op(), self.operation.outcome().ok())
    }
}

/// Looks for such an order, within the budget.
pub fn check<M: Model>(model: &M, history: &History<M::Op, M::Ret>, budget: &Budget) -> Decision {
    let mut objects: BTreeMap<M::Key, u32> = BTreeMap::new();
    let operations = history.operations().iter().map(|operation| {
        let next = u32::try_from(objects.len()).expect("there are fewer than 2^32 keys");
        let object = *objects.entry(model.key(operation.op())).or_insert(next);
        ObjectOperation { object, operation }
    });
    let operations: Vec<_> = operations.collect();
    let begin = vec![model.init(); objects.len()];
    decide(model, &operations, begin, budget)
}

/// The same of operations in order of invocation, where each object begins with its state in
/// `begin`.
pub(crate) fn decide<M: Model>(
    model: &M,
    operations: &[ObjectOperation<'_, M>],
    begin: Vec<M::State>,
    budget: &Budget,
) -> Decision {
    let counted = operations.iter().filter(|one| counts(model, one.operation));
    let operations: Vec<_> = counted.collect();
    SequentialSearch::new(model, &operations, begin, budget).run()
}
