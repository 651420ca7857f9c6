//! Derives the process-order and real-time edges, which do not depend on the data.
//!
//! ```text
//!   T1 ──┤ ● ──────▶ ● ──▶ T3        ● a gate for everything that completed before an invocation
//!     T2 ──┤ ───────▶┘
//! ```
//!
//! Real-time order would need an edge from every transaction to every later one. To keep the number
//! of edges linear, a chain of gates represents it instead, with one gate before each invocation
//! that follows new completions. Each transaction has an edge to the next gate after its
//! completion, and an edge from the last gate before its invocation.

use rustc_hash::FxHashMap;

use super::edge_visitor::EdgeVisitor;
use super::log::{OutcomeKind, TransactionLog};
use super::reason::Reasons;
use crate::history::Process;

/// Adds the process-order and real-time edges that `edges` accepts.
pub(super) fn edges(edges: &mut EdgeVisitor<'_>, log: &TransactionLog) {
    if edges.wants(Reasons::PROCESS) {
        processes(edges, log);
    }
    if edges.wants(Reasons::TIME) {
        time(edges, log);
    }
}

/// Adds the edges between consecutive transactions of each process. A client that continues under a
/// new process number after an indeterminate transaction is ordered after its last acknowledged
/// transaction, but not after the indeterminate one.
fn processes(edges: &mut EdgeVisitor<'_>, log: &TransactionLog) {
    let mut last: FxHashMap<Process, LastOperation> = FxHashMap::default();
    for index in log
        .indices()
        .filter(|index| log.outcome(*index) != OutcomeKind::Fail)
    {
        let process = log.process(index);
        let previous_incarnation = || {
            let before = process.0.checked_sub(Process::INCARNATION).map(Process);
            let before = last.get(&before?).filter(|before| before.is_retired);
            before.copied()
        };
        let before = last.get(&process).copied().or_else(previous_incarnation);
        let before = before.and_then(|before| before.known);
        if let Some(before) = before {
            edges.connect(before, index, Reasons::PROCESS);
        }
        let is_retired = log.outcome(index) == OutcomeKind::Info;
        let known = if is_retired { before } else { Some(index) };
        last.insert(process, LastOperation { known, is_retired });
    }
}

/// The most recent transactions of one process.
#[derive(Clone, Copy)]
struct LastOperation {
    /// The last transaction that was acknowledged.
    known: Option<u32>,
    /// Whether an indeterminate transaction follows it.
    is_retired: bool,
}

/// Orders each acknowledged transaction before all transactions that were invoked after it
/// completed.
fn time(edges: &mut EdgeVisitor<'_>, log: &TransactionLog) {
    let is_acknowledged = |index: &u32| log.returned(*index).is_some();
    let mut completions: Vec<u32> = log.indices().filter(is_acknowledged).collect();
    completions.sort_unstable_by_key(|index| (log.returned(*index), *index));
    let mut completions = completions.into_iter().peekable();
    let mut last = None;
    for index in log.indices() {
        let has_completed = |done: &u32| log.returned(*done) < Some(log.invoked(index));
        let mut gate = None;
        while let Some(done) = completions.next_if(has_completed) {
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
