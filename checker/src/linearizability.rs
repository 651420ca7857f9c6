//! Is there one order of the operations that the object could have gone through, and that no
//! client can tell from what it saw?
//!
//! ```text
//!   p1   ├── write 1 ──┤                 order:  write 1 · read → 1 · write 2 · read → 2
//!   p2        ├── read → 1 ──┤
//!   p3      ├───── write 2 ─────┤        p4's read must come after write 2, and p2's before it,
//!   p4                 ├ read → 2 ┤      which is possible: they overlap. Linearizable.
//! ```
//!
//! [`check`] splits the history by key (a history is linearizable exactly if it is so key by key:
//! Herlihy and Wing 1990, section 3.1) and searches each key on its own. Operations that certainly
//! did not happen are left out; so are those of unknown result that could not have changed
//! anything; every other unknown one stays open to the end, to be used once or not at all.
//!
//! # How it is decided
//!
//! In general that question is NP-complete (Gibbons and Korach 1997); the histories of real
//! clusters are seldom hard. So one key is given to several algorithms, the cheapest first, in
//! slices of its [budget](crate::budget::Budget) that grow until one of them decides.
//!
//! 1. Where a model says that it is a register, a queue or a set ([`Model::as_register`],
//!    [`Model::as_queue`], [`Model::as_set`]) and values are distinct, the order of values in time
//!    decides in near-linear time.
//!    Of a counter ([`Model::as_counter`]) a read is refuted by what it must have seen at least, or
//!    at most; otherwise only the sums that reads saw have to be made up.
//! 2. A depth-first search looks for an order (Wing and Gong 1993), remembering dead ends (Lowe
//!    2017): first one that looks at few possibilities and turns back soon, later one that leaves
//!    none out.
//! 3. A frontier search keeps all that may be true, return by return. With what is relaxed it
//!    refutes cheaply; exact, it proves either.
//!
//! Each is sound for the verdicts that it gives, and an order is replayed through the model before
//! it is believed. What none decides within the budget is [`Decision::Unknown`], with how far an
//! order got: never a guess. The README has the table, with sources; the head of each file the
//! argument.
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
//!     panic!("they overlap, so the read may come last");
//! };
//! assert_eq!(order, &[OperationId(1), OperationId(0)]);
//! # Ok::<(), ordeal_checker::history::MalformedHistory>(())
//! ```
//!
//! *Before: [`model`](crate::model) · [contents](crate) · next: what the answer says, and why,
//! [`verdict`](crate::verdict). While a run goes on: [`Monitor`].*

mod backjumps;
mod class;
mod compact_frontier;
mod counter;
mod cut;
mod dancing_links;
#[cfg(test)]
mod differential;
mod explain;
mod finding;
mod frontier;
mod meter;
mod monitor;
#[cfg(test)]
mod monitor_check;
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
use crate::history::{History, Operation, OperationId, Process, Time};
use crate::model::Model;
use crate::verdict::Validity;
pub(crate) use class::mix;
pub(crate) use finding::{KeyReport, explanation, finding};
pub(crate) use meter::Meter;
pub use monitor::{Monitor, MonitorError};
use object::{Modelled, Object};
pub(crate) use problem::counts;
use problem::{Answer, Problem};

/// What is known of a history after the search.
#[derive(Clone, Debug, PartialEq)]
pub struct Linearizability {
    /// One verdict for each key, in the order of the keys.
    pub keys: Vec<KeyVerdict>,
}

/// What is known of one key.
#[derive(Clone, Debug, PartialEq)]
pub struct KeyVerdict {
    /// The key in words; `None` where the object is one whole.
    pub key: Option<String>,
    /// How many operations had to be ordered, those of unknown result included.
    pub operations: usize,
    /// How many configurations were visited.
    pub states: u64,
    /// The answer, with its evidence.
    pub decision: Decision,
}

/// The answer for one key.
#[derive(Clone, Debug, PartialEq)]
pub enum Decision {
    /// This order explains everything. Operations of unknown result that it does not need are
    /// not in it.
    Valid {
        /// The witness: replaying it through the model gives every result that was seen.
        order: Vec<OperationId>,
    },
    /// The budget was spent first.
    Unknown(Prefix),
    /// No order explains it.
    Invalid(Contradiction),
}

/// A few operations that show that no order explains the history.
///
/// ```text
///   p1  ├ write 2 ┤  ├ write 1 ┤                  `minimal`   write 1, read → 2
///   p2  ├ write 2 ┤               ├ read → 2 ┤    `early`     both writes of 2
///   p3  ├ write 3 ┤                               neither     write 3: it makes no difference
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct Contradiction {
    /// The operations that contradict each other, in order of invocation: no order explains them,
    /// whether, when and with whatever result the others took effect, but for those in `early`.
    /// Empty where the history is too long to be narrowed down.
    pub minimal: Vec<OperationSummary>,
    /// Operations that would explain those at another time, but returned too early; grouped by what
    /// was asked. Whatever their results were, they do not help.
    pub early: Vec<EarlyOperations>,
    /// Whether every operation in `minimal` is needed: take away the result and the times of any
    /// one, say the stale read, and there is an order. False where that took too long to find out.
    pub is_minimal: bool,
    /// False where the other operations were too many to say what they can do: those in `minimal`
    /// contradict each other where there are no others.
    pub is_whole: bool,
    /// Operations that returned later than this count as still open.
    pub until: Time,
    /// The longest order of `minimal` that explains the results in it, step by step.
    pub steps: Vec<OrderStep>,
    /// The first operation that would explain the contradiction, had it been invoked earlier.
    pub late: Option<OperationSummary>,
    /// The end of that order, and what cannot follow; of all operations where `minimal` is empty.
    pub prefix: Prefix,
}

/// Operations that returned too early to explain a contradiction, all of which asked the same.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EarlyOperations {
    /// In order of invocation.
    pub operations: Vec<OperationSummary>,
    /// An operation of the contradiction that was invoked after all of them had returned.
    pub before: OperationSummary,
}

/// An operation as it is told: who, what, when.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OperationSummary {
    /// Which.
    pub operation: OperationId,
    /// Who did it.
    pub process: Process,
    /// What it was and what came back, in the words of the model; only what it was where what came
    /// back is not used.
    pub what: String,
    /// When it was asked.
    pub invoked: Time,
    /// When it was answered, if ever.
    pub returned: Option<Time>,
}

/// One step of an order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OrderStep {
    /// What was done.
    pub telling: OperationSummary,
    /// False where it is none of the contradiction's, but was taken to have happened just then.
    pub is_needed: bool,
    /// What the object held from then on, where that changed.
    pub state: Option<String>,
}

/// The earlier name of [`OrderStep`].
pub use OrderStep as Step;
pub use {BlockedOperation as Stuck, EarlyOperations as Early, OperationSummary as Telling};

/// As far as the operations could be explained.
#[derive(Clone, Debug, PartialEq)]
pub struct Prefix {
    /// The longest consistent order that was found.
    pub order: Vec<OperationId>,
    /// What the object holds after it, in words.
    pub state: String,
    /// The last operation that changed it, if any did.
    pub writer: Option<OperationSummary>,
    /// Each operation that might have come next: first to return first.
    pub stuck: Vec<BlockedOperation>,
    /// How many operations that certainly happened are not in the order.
    pub left: usize,
    /// Everything that returned before then is in the order; `None` where nothing is left.
    pub until: Option<Time>,
    /// How many operations are of unknown result, and may or may not have happened.
    pub open: usize,
}

/// An operation at which the longest consistent order ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockedOperation {
    /// Which.
    pub telling: OperationSummary,
    /// True where it could follow, and it is the others that then cannot.
    pub can_follow: bool,
    /// What it would have come to there, in words that complete "there it would …", where the
    /// model tells that.
    pub instead: Option<String>,
}

impl Linearizability {
    /// The worst of all keys.
    pub fn validity(&self) -> Validity {
        Validity::worst(self.keys.iter().map(KeyVerdict::validity))
    }
}

impl KeyVerdict {
    /// This key's answer, without its evidence.
    pub fn validity(&self) -> Validity {
        match self.decision {
            Decision::Valid { .. } => Validity::Valid,
            Decision::Unknown(_) => Validity::Unknown,
            Decision::Invalid(_) => Validity::Invalid,
        }
    }
}

/// Decides whether the history is linearizable with respect to the model, within the budget.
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
    let judge = |at: usize, meter: &Meter| {
        let (key, operations): &(M::Key, Vec<_>) = &keys[at];
        let words = model.describe_key(key);
        check_key(words, &Modelled::whole_of(model, operations), meter.clone())
    };
    Linearizability {
        keys: each(keys.len(), budget, &judge, &|_, verdict| verdict),
    }
}

/// Keys that are judged in parallel each get this part of the budget's bytes, so that together they
/// stay within it on up to so many processors.
const AT_ONCE: u64 = 16;

/// Gives the verdict on the key of that rank, and whether it is unknown for want of bytes.
type KeyChecker<'j> = dyn Fn(usize, &Meter) -> (KeyVerdict, bool) + Sync + 'j;

/// Judges the keys `0..count`, and gives what `tell` makes of each verdict.
///
/// Several keys are judged in parallel, each with a share of the bytes that does not depend on the
/// number of processors, so that the verdict does not either. A key that its share was too small
/// for is judged again afterwards, alone and with all bytes. A single key stays on this thread: to
/// wake another takes longer than a short history.
fn each<T: Send>(
    count: usize,
    budget: &Budget,
    judge: &KeyChecker<'_>,
    tell: &(dyn Fn(usize, KeyVerdict) -> T + Sync),
) -> Vec<T> {
    let meter = Meter::new(*budget, Instant::now());
    let alone = |key: usize| {
        let (verdict, _) = judge(key, &meter);
        tell(key, verdict)
    };
    if count < 2 {
        return (0..count).map(alone).collect();
    }
    let share = meter.share(AT_ONCE);
    let first = |key: usize| match judge(key, &share) {
        (_, true) => None,
        (verdict, false) => Some(tell(key, verdict)),
    };
    let first: Vec<Option<T>> = (0..count).into_par_iter().map(first).collect();
    let told = first.into_iter().enumerate();
    told.map(|(key, told)| told.unwrap_or_else(|| alone(key)))
        .collect()
}

/// The operations of one key.
pub(crate) struct KeyHistory<O, R> {
    /// The key in words.
    pub(crate) key: Option<String>,
    pub(crate) operations: Vec<Operation<O, R>>,
    /// The same operations with equal times left equal, where `operations` has them in the order of
    /// the file: that orders more than is known, for only those of one client are in order then.
    pub(crate) loose: Option<Vec<Operation<O, R>>>,
}

/// [`check`], where the operations of each of so many keys come into being only when it is their
/// turn, and of its verdict only what `tell` makes of it is kept.
pub(crate) fn check_each<M: Model>(
    model: &M,
    count: usize,
    budget: &Budget,
    key_history: impl Fn(usize) -> KeyHistory<M::Op, M::Ret> + Sync,
    tell: impl Fn(usize, KeyVerdict) -> KeyReport + Sync,
) -> Vec<KeyReport> {
    let judge = |key: usize, meter: &Meter| {
        let key_history = key_history(key);
        let operations: Vec<_> = key_history.operations.iter().collect();
        let object = Modelled::whole_of(model, &operations);
        let verdict = check_key(key_history.key, &object, meter.clone());
        let Some(loose) = &key_history.loose else {
            return verdict;
        };
        let loose: Vec<_> = loose.iter().collect();
        process_order::settle(model, verdict, &loose, meter)
    };
    each(count, budget, &judge, &tell)
}

/// An order that explains these operations, if one is found within the budget.
pub(crate) fn order_of<M: Model>(
    model: &M,
    operations: &[Operation<M::Op, M::Ret>],
    budget: &Budget,
) -> Option<Vec<OperationId>> {
    let operations: Vec<_> = operations.iter().collect();
    let object = Modelled::whole_of(model, &operations);
    let problem = Problem::new(&object);
    match portfolio::decide(&problem, &mut Meter::new(*budget, Instant::now())) {
        Answer::Order(order) => Some(problem.ids(&order)),
        _ => None,
    }
}

/// The verdict, and whether it is unknown for want of bytes.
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
