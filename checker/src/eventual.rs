//! Checks one key for eventual consistency.
//!
//! Once writes stop, all replicas must converge to one state (Vogels 2009, "Eventually Consistent";
//! Viotti and Vukolic 2016, "Consistency in Non-Transactional Distributed Storage Systems"). The
//! history marks the reads that were sent after that point as final. They must agree, and their
//! value must result from all acknowledged writes and some of the indeterminate ones, in any order
//! (see `outcome.rs`). Other reads are unconstrained.
//!
//! ```text
//!   p1  ├ add 2 ┤                        ├ final read → 2 ┤
//!   p2             ├ read → 0 ┤          ├ final read → 2 ┤
//!               ├──┤ time to convergence, as far as the history shows it
//! ```

mod outcome;

use crate::budget::Budget;
use crate::history::{Operation, Time};
use crate::indirect::SortIndirectly;
use crate::model::{AppendOp, AppendString, CasRegister, Counter, CounterOp, Model};
use crate::model::{RegisterOp, Set, SetOp};
use crate::trace::{KeyHistory, Object};
pub(crate) use outcome::Explanation;

/// The result for a key with final reads. Operations are identified by their ids.
pub(crate) struct Convergence {
    pub(crate) final_reads: usize,
    /// The first final read.
    pub(crate) read: usize,
    /// A final read with another result.
    pub(crate) dissent: Option<usize>,
    /// The relation of the result of `read` to the writes.
    pub(crate) explanation: Explanation,
    /// The time from the last write to the invocation of the last read with another result.
    pub(crate) lag: u64,
}

/// Checks `object`. Returns `None` if no read that `is_final` accepts began after every write
/// had begun and every acknowledged one had completed.
pub(crate) fn check(
    object: &Object,
    is_final: &dyn Fn(usize) -> bool,
    budget: &Budget,
) -> Option<Convergence> {
    match object {
        Object::Register(key) => {
            let explain = |result: &_| outcome::register(key, result);
            converge(&CasRegister, key, &RegisterOp::Read, is_final, &explain)
        }
        Object::Set(key) => {
            let explain = |result: &_| outcome::set(key, result);
            converge(&Set, key, &SetOp::Read, is_final, &explain)
        }
        Object::Counter(key) => {
            let explain = |result: &_| outcome::counter(key, result, budget);
            converge(&Counter, key, &CounterOp::Read, is_final, &explain)
        }
        Object::Text(key) => {
            let explain = |result: &_| outcome::text(key, result, budget);
            converge(&AppendString, key, &AppendOp::Get, is_final, &explain)
        }
    }
}

fn converge<M: Model>(
    model: &M,
    key: &KeyHistory<M>,
    read: &M::Op,
    is_final: &dyn Fn(usize) -> bool,
    explain: &dyn Fn(&M::Ret) -> Explanation,
) -> Option<Convergence> {
    let all = || key.operations.iter();
    let writes = || all().filter(|one| !model.is_read(one.op(), one.outcome().ok()));
    let acknowledged = writes().filter_map(Operation::returned).max();
    let quiet = writes().map(Operation::invoked).max().max(acknowledged);
    let reads = all().filter(|one| one.op() == read && Some(one.invoked()) >= quiet);
    let finals = Vec::from_iter(reads.clone().filter(|one| is_final(one.id().0)));
    let first = finals.first()?;
    let differs = |one: &&Operation<_, _>| one.outcome() != first.outcome();
    let diverged = reads.filter(differs).map(Operation::invoked).max();
    let lag = |(Time(diverged), Time(quiet))| diverged.saturating_sub(quiet);
    Some(Convergence {
        final_reads: finals.len(),
        read: first.id().0,
        dissent: finals.iter().copied().find(differs).map(|one| one.id().0),
        explanation: explain(first.outcome().ok()?),
        lag: diverged.zip(quiet).map_or(0, lag),
    })
}

/// Counts the reads of a counter that are outside the range of the additions that completed before
/// they began, plus some of those that overlap them or are indeterminate.
pub(crate) fn stale_counter_reads(key: &KeyHistory<Counter>) -> usize {
    use crate::model::CounterStep::{Add, Read};
    // Each entry has a time, and the changes of the lowest and the highest possible value.
    let (mut begun, mut completed, mut reads) = (Vec::new(), Vec::new(), Vec::new());
    for one in &key.operations {
        match Counter.as_counter(one.op(), one.outcome().ok()) {
            Some(Add(amount)) => {
                let (loss, gain) = (i128::from(amount.min(0)), i128::from(amount.max(0)));
                begun.push((one.invoked(), loss, gain));
                completed.extend(one.returned().map(|returned| (returned, gain, loss)));
            }
            Some(Read(value)) => reads.push((one, i128::from(value) - i128::from(key.initial))),
            None => {}
        }
    }
    for changes in [&mut begun, &mut completed] {
        changes.sort_indirectly(|one| *one);
        for at in 1..changes.len() {
            changes[at].1 += changes[at - 1].1;
            changes[at].2 += changes[at - 1].2;
        }
    }
    let total = |changes: &[(Time, i128, i128)]| changes.last().map_or((0, 0), |l| (l.1, l.2));
    let stale = reads.iter().filter(|(read, value)| {
        let may = total(&begun[..begun.partition_point(|one| Some(one.0) <= read.returned())]);
        let must = total(&completed[..completed.partition_point(|one| one.0 < read.invoked())]);
        !(may.0 + must.0..=may.1 + must.1).contains(value)
    });
    stale.count()
}
