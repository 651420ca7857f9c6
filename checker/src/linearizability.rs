//! Checks whether a history is linearizable: whether the model could have run its operations one at
//! a time, each between its invocation and its completion, with the recorded results.
//!
//! ```text
//!   p1   ├── write 1 ──┤                 order:  write 1 · read → 1 · write 2 · read → 2
//!   p2        ├── read → 1 ──┤
//!   p3      ├───── write 2 ─────┤        Write 2 overlaps both reads, so it can take effect
//!   p4                 ├ read → 2 ┤      between them. The history is linearizable.
//! ```
//!
//! [`check`] searches each key separately, because a history is linearizable if and only if the
//! history of each key is (Herlihy and Wing 1990, section 3.1). Failed operations and indeterminate
//! reads are dropped. Every other indeterminate operation may take effect once, at any time after
//! its invocation, or never.
//!
//! # Algorithms
//!
//! The problem is NP-complete in general (Gibbons and Korach 1997), but histories of real clusters
//! are rarely hard. Each key is given to several algorithms, cheapest first, with growing slices of
//! the [budget](crate::budget::Budget), until one of them decides.
//!
//! 1. If the model is a register, a queue or a set ([`Model::as_register`], [`Model::as_queue`],
//!    [`Model::as_set`]) and the values are distinct, a specialized algorithm decides in
//!    near-linear time. For a counter ([`Model::as_counter`]), each read is first compared with a
//!    lower and an upper bound, and then the search only has to match the sums that were read.
//! 2. A depth-first search looks for an order (Wing and Gong 1993) and memoizes dead ends (Lowe
//!    2017). A narrow variant that backtracks early runs before the complete one.
//! 3. A frontier search tracks every possible configuration from one completion to the next. On
//!    a short window it finds violations cheaply, and on the whole history it proves either result.
//!
//! Each algorithm is sound for the results that it reports, and an order that a search finds is
//! replayed through the model before it is accepted. If no algorithm decides within the budget, the
//! result is [`Decision::Unknown`]. The crate's README lists the algorithms and their sources, and
//! the header of each source file has its soundness argument.
//!
//! ```
//! use ordeal_checker::budget::Budget;
//! use ordeal_checker::history::{HistoryBuilder, OperationId, Outcome, Process, Time};
//! use ordeal_checker::linearizability::{Decision, check};
//! use ordeal_checker::model::{CasRegister, RegisterOp, RegisterRet};
//!
//! let mut history = HistoryBuilder::new();
//! let (p1, p2) = (Process(1), Process(2));
//! history.invoke(p1, Time(10), RegisterOp::Read)?;
//! history.invoke(p2, Time(15), RegisterOp::Write(2))?;
//! history.complete(p1, Time(30), Outcome::Ok(RegisterRet::Value(Some(2))))?;
//! history.complete(p2, Time(40), Outcome::Ok(RegisterRet::Written))?;
//!
//! let verdict = check(&CasRegister, &history.finish(), &Budget::default());
//! let Decision::Valid { order } = &verdict.keys[0].decision else {
//!     panic!("the operations overlap, so the read can come last");
//! };
//! assert_eq!(order, &[OperationId(1), OperationId(0)]);
//! # Ok::<(), ordeal_checker::history::MalformedHistory>(())
//! ```
//!
//! To check a history while it is being recorded, use [`Monitor`].

mod backjumps;
mod backtrack;
mod class;
mod compact_frontier;
mod counter;
mod dancing_links;
#[cfg(test)]
mod differential;
mod evidence;
mod explain;
pub(crate) mod facts;
mod finding;
mod frontier;
mod meter;
mod monitor;
mod object;
mod open_queue;
mod portfolio;
mod problem;
mod process_order;
mod queue;
mod reachable;
mod rows;
mod search;
mod set;
mod sum;
mod tighten;
mod zone;

use std::collections::BTreeMap;
use std::time::Instant;

use rayon::prelude::*;

use crate::budget::Budget;
pub use crate::compat::linearizability::*;
use crate::finding::Validity;
use crate::history::{History, Operation, OperationId};
use crate::model::Model;
pub(crate) use class::mix;
pub use evidence::{
    BlockedOperation, Contradiction, EarlyOperations, OperationSummary, OrderStep, Prefix,
};
pub(crate) use explain::{Repair, SHOWN_MAX, cycle, repair};
pub(crate) use finding::{KeyContext, KeyReport, explanation, finding_of, merge, totals};
pub(crate) use meter::Meter;
pub use monitor::{Monitor, MonitorError};
pub(crate) use object::{KeyOperations, ModelledOperations};
use object::{Modelled, Object};
pub(crate) use problem::counts;
use problem::{Answer, Problem};

/// The result of a linearizability check.
#[derive(Clone, Debug, PartialEq)]
pub struct Linearizability {
    /// The result for each key, in key order.
    pub keys: Vec<KeyVerdict>,
}

/// The result of a linearizability check for one key.
#[derive(Clone, Debug, PartialEq)]
pub struct KeyVerdict {
    /// The key as [`Model::describe_key`] formats it, or `None` if the object has no keys.
    pub key: Option<String>,
    /// The number of operations to order, including indeterminate ones.
    pub operations: usize,
    /// The number of configurations that the search visited.
    pub states: u64,
    /// The result and its evidence.
    pub decision: Decision,
}

/// The result for one key, with its evidence.
#[derive(Clone, Debug, PartialEq)]
pub enum Decision {
    /// The key is linearizable.
    Valid {
        /// A linearization: replaying it through the model produces every recorded result. It omits
        /// the indeterminate operations that it does not need.
        order: Vec<OperationId>,
    },
    /// The search exhausted its budget.
    Unknown(Prefix),
    /// The key is not linearizable.
    Invalid(Contradiction),
}

impl Linearizability {
    /// Returns the worst result of all keys.
    pub fn validity(&self) -> Validity {
        Validity::worst(self.keys.iter().map(KeyVerdict::validity))
    }
}

impl KeyVerdict {
    /// Returns the result for this key without its evidence.
    pub fn validity(&self) -> Validity {
        match self.decision {
            Decision::Valid { .. } => Validity::Valid,
            Decision::Unknown(_) => Validity::Unknown,
            Decision::Invalid(_) => Validity::Invalid,
        }
    }
}

/// Checks whether `history` is linearizable with respect to `model`, within `budget`.
pub fn check<M: Model>(
    model: &M,
    history: &History<M::Op, M::Ret>,
    budget: &Budget,
) -> Linearizability {
    let mut keys: BTreeMap<M::Key, Vec<_>> = BTreeMap::new();
    for operation in history.operations() {
        if counts(model, operation) {
            let key = model.key(operation.op());
            keys.entry(key).or_default().push(operation);
        }
    }
    let keys: Vec<_> = keys.into_iter().collect();
    let check_one = |at: usize, meter: &Meter| {
        let (key, operations): &(M::Key, Vec<_>) = &keys[at];
        let label = model.describe_key(key);
        check_key(label, &Modelled::whole_of(model, operations), meter.clone())
    };
    Linearizability {
        keys: check_keys(keys.len(), budget, &check_one, &|_, verdict| verdict),
    }
}

/// The number of shares into which the budget is divided when keys are checked in parallel.
/// Total memory stays within the budget on machines with up to this many cores.
const SHARES: u64 = 16;

/// The number of keys that may exhaust the full budget. Later keys get only their share, so that
/// the work spent on keys that stay undecided does not grow by a full budget with each of them.
const EXHAUSTED_KEYS_MAX: usize = 2;

/// A function that checks the key at an index. It also returns whether the key is undecided because
/// the search ran out of memory.
type KeyChecker<'j> = dyn Fn(usize, &Meter) -> (KeyVerdict, bool) + Sync + 'j;

/// Checks the keys `0..count`, and returns the result of `reduce` for each.
///
/// Keys are checked in parallel, each with a fixed share of the budget, so that results do not
/// depend on the number of cores. A key that exceeds its share is checked again afterward, alone,
/// with the full budget (see [`EXHAUSTED_KEYS_MAX`]). A single key is checked on the calling
/// thread, because waking another thread takes longer than checking a short history.
fn check_keys<T: Send>(
    count: usize,
    budget: &Budget,
    check_one: &KeyChecker<'_>,
    reduce: &(dyn Fn(usize, KeyVerdict) -> T + Sync),
) -> Vec<T> {
    let meter = Meter::new(*budget, Instant::now());
    let alone = |key: usize| check_one(key, &meter).0;
    if count < 2 {
        return (0..count).map(|key| reduce(key, alone(key))).collect();
    }
    let share = meter.share(SHARES);
    let first = |key: usize| {
        let (verdict, is_short_of_bytes) = check_one(key, &share);
        let is_undecided = verdict.validity() == Validity::Unknown;
        if is_short_of_bytes || is_undecided && share.withholds_states() {
            Err(Box::new(verdict))
        } else {
            Ok(reduce(key, verdict))
        }
    };
    let first: Vec<Result<T, _>> = (0..count).into_par_iter().map(first).collect();
    let mut exhausted = 0;
    let mut second = |key: usize, first: KeyVerdict| {
        if exhausted == EXHAUSTED_KEYS_MAX {
            return reduce(key, first);
        }
        let verdict = alone(key);
        exhausted += usize::from(verdict.validity() == Validity::Unknown);
        reduce(key, verdict)
    };
    let results = first.into_iter().enumerate();
    results
        .map(|(key, result)| result.unwrap_or_else(|first| second(key, *first)))
        .collect()
}

/// The operations of one key.
pub(crate) struct KeyHistory<'a> {
    /// The key as it is displayed, or `None` if the object has no keys.
    pub(crate) key: Option<String>,
    pub(crate) operations: Box<dyn KeyOperations + 'a>,
    /// The same operations, with events that have equal times treated as concurrent. Set if
    /// `operations` breaks such ties by file position, which is known to be the real order only
    /// within one client.
    pub(crate) loose: Option<Box<dyn KeyOperations + 'a>>,
}

/// Checks `count` keys like [`check`], but with bounded memory: `key_history` builds the operations
/// of a key only when it is checked, and only the result of `reduce` is kept.
pub(crate) fn check_each<'a>(
    count: usize,
    budget: &Budget,
    key_history: &(dyn Fn(usize) -> KeyHistory<'a> + Sync),
    reduce: &(dyn Fn(usize, KeyVerdict) -> KeyReport + Sync),
) -> Vec<KeyReport> {
    let check_one = |key: usize, meter: &Meter| {
        let history = key_history(key);
        let object = history.operations.without(&[]);
        let verdict = check_key(history.key, &*object, meter.clone());
        match &history.loose {
            Some(loose) => process_order::settle(verdict, &**loose, meter),
            None => verdict,
        }
    };
    check_keys(count, budget, &check_one, reduce)
}

/// Returns a linearization of `operations`, if one is found within `budget`.
pub(crate) fn order_of(
    operations: &dyn KeyOperations,
    budget: &Budget,
) -> Option<Vec<OperationId>> {
    let object = operations.without(&[]);
    let problem = Problem::new(&*object);
    match portfolio::decide(&problem, &mut Meter::new(*budget, Instant::now())) {
        Answer::Order(order) => Some(problem.ids(&order)),
        _ => None,
    }
}

/// Returns the [`cycle`] of `found`, a contradiction on one key of `operations`.
pub(crate) fn cycle_in<M: Model>(
    model: &M,
    operations: &[Operation<M::Op, M::Ret>],
    found: &Contradiction,
    locator: facts::Locator<'_>,
) -> Vec<facts::CycleEdge> {
    let stuck = found.prefix.stuck.first().map(|stuck| &stuck.telling);
    let key = stuck.map(|stuck| model.key(operations[stuck.operation.0].op()));
    let on_key = |one: &&Operation<_, _>| counts(model, one) && Some(model.key(one.op())) == key;
    let operations = Vec::from_iter(operations.iter().filter(on_key));
    cycle(&Modelled::new(model, &operations), found, locator)
}

/// Checks one key. Also returns whether it is undecided because the search ran out of memory.
fn check_key(key: Option<String>, object: &dyn Object, mut meter: Meter) -> (KeyVerdict, bool) {
    let problem = Problem::new(object);
    let answer = portfolio::decide(&problem, &mut meter);
    let is_undecided = matches!(answer, Answer::Spent { .. });
    let decision = match answer {
        Answer::Order(order) => Decision::Valid {
            order: problem.ids(&order),
        },
        Answer::Spent { deepest } => Decision::Unknown(explain::prefix(&problem, &deepest)),
        Answer::Refuted { core, deepest } => {
            drop(problem);
            let budget = explain::ExplanationBudget::after(&meter);
            let core = core.as_deref();
            Decision::Invalid(explain::contradiction(object, core, &deepest, &budget))
        }
    };
    let verdict = KeyVerdict {
        key,
        operations: object.count() as usize,
        states: meter.states(),
        decision,
    };
    (verdict, is_undecided && meter.is_short_of_bytes())
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    #[test]
    fn only_the_first_undecided_keys_get_the_full_budget() {
        let full = Mutex::new(Vec::new());
        let check_one = |key: usize, meter: &Meter| {
            let is_full = !meter.withholds_states();
            full.lock().unwrap().extend(is_full.then_some(key));
            let object = Modelled::new(&crate::model::CasRegister, &[]);
            let mut verdict = check_key(None, &object, meter.clone()).0;
            // Key 0 is easy, key 1 needs the full budget, and no budget decides the others.
            if key > usize::from(is_full) {
                verdict.decision = Decision::Unknown(explain::prefix(&Problem::new(&object), &[]));
            }
            (verdict, false)
        };
        let is_valid = |_, verdict: KeyVerdict| verdict.validity() == Validity::Valid;
        let results = check_keys(6, &Budget::default(), &check_one, &is_valid);
        assert_eq!(results, [true, true, false, false, false, false]);
        assert_eq!(full.into_inner().unwrap(), [1, 2, 3]);
    }
}
