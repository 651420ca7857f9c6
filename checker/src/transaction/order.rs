//! Which transactions came one after the other, whatever they read and wrote.
//!
//! ```text
//!   T1 ──┤ ● ──────▶ ● ──▶ T3        ● a gate: what was complete before some invocation
//!     T2 ──┤ ───────▶┘
//! ```
//!
//! Real time would need an edge from every transaction to every later one. Instead there is a gate
//! before each invocation that has new completions before it, in a chain: a transaction leads to
//! the next gate, and the last gate before an invocation leads to that transaction.

use rustc_hash::FxHashMap;

use super::edge_visitor::EdgeVisitor;
use super::log::{OutcomeKind, TransactionLog};
use super::reason::Reasons;
use crate::history::Process;

/// Each process did one thing after the other. What it did after an operation of unknown result,
/// under a new number, comes after what it did before that, and not after that.
pub(super) fn processes(edges: &mut EdgeVisitor<'_>, log: &TransactionLog) {
    let mut last: FxHashMap<Process, LastOperation> = FxHashMap::default();
    for index in log
        .indices()
        .filter(|index| log.outcome(*index) != OutcomeKind::Fail)
    {
        let process = log.process(index);
        let life_before = || {
            let before = process.0.checked_sub(Process::LIFE).map(Process);
            let before = last.get(&before?).filter(|before| before.is_retired);
            before.copied()
        };
        let before = last.get(&process).copied().or_else(life_before);
        let before = before.and_then(|before| before.known);
        if let Some(before) = before {
            edges.connect(before, index, Reasons::PROCESS);
        }
        let is_retired = log.outcome(index) == OutcomeKind::Info;
        let known = if is_retired { before } else { Some(index) };
        last.insert(process, LastOperation { known, is_retired });
    }
}

/// What a process did so far.
#[derive(Clone, Copy)]
struct LastOperation {
    /// The last that is known to have happened.
    known: Option<u32>,
    /// There is one after it, of unknown result.
    is_retired: bool,
}

/// What was over came before what had not begun.
pub(super) fn time(edges: &mut EdgeVisitor<'_>, log: &TransactionLog) {
    let over = |index: &u32| log.returned(*index).is_some();
    let mut completions: Vec<u32> = log.indices().filter(over).collect();
    completions.sort_unstable_by_key(|index| (log.returned(*index), *index));
    let mut completions = completions.into_iter().peekable();
    let mut last = None;
    for index in log.indices() {
        let is_over = |done: &u32| log.returned(*done) < Some(log.invoked(index));
        let mut gate = None;
        while let Some(done) = completions.next_if(is_over) {
            let gate = *gate.get_or_insert_with(|| edges.gate());
            edges.connect(done, gate, Reasons::TIME);
        }
        if let Some(gate) = gate {
            if let Some(last) = last {
                edges.connect(last, gate, Reasons::TIME);
            }
            last = Some(gate);
        }
        if let Some(last) = last
            && log.outcome(index) != OutcomeKind::Fail
        {
            edges.connect(last, index, Reasons::TIME);
        }
    }
}
