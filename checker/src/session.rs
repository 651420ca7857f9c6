//! Checks registers and sets for causal consistency and the four session guarantees.
//!
//! A session is a process. Each level names some writes that a read must *reflect*: the read must
//! not return a value that is older than such a write. The initial value is older than every write,
//! and a write is older than the later writes of its process.
//!
//! | Level | A read reflects | Also older than a write `w` |
//! |---|---|---|
//! | read your writes | the earlier writes of its process | what the process read before `w` |
//! | monotonic reads | the writes that its process has read | what the process read before `w` |
//! | monotonic writes | the writes that precede, in their process, a write that it has read | |
//! | writes follow reads | what a writer had read before a write that its process has read | |
//! | causal | the writes that happen before it | the writes that happen before `w` |
//!
//! Writes follow reads also forbids reading a write and then a value that its writer had read from
//! the same key. *Happens before* is the transitive closure of process order and reads-from. At
//! every level it must be acyclic, and every value that is read must have been written.
//!
//! The session guarantees are those of Terry et al. 1994 ("Session Guarantees for Weakly Consistent
//! Replicated Data"), in terms of what a client can observe. Causal consistency is the variant CC
//! of Bouajjani, Enea, Guerraoui and Hamza 2017 ("On Verifying Causal Consistency"), together with
//! monotonic reads. Causal memory and causal convergence both imply it, and it implies the session
//! guarantees. Different processes may order concurrent writes differently.
//!
//! A compare-and-set that swapped is a read followed by a write. One that did not is ignored. An
//! indeterminate write counts if it is read.
//!
//! If several writes can explain a read, the problem is NP-complete. A violation is then reported
//! only if it holds for all of them, and the history is valid only if one choice for every read
//! has been verified.

pub(crate) mod clock;
mod rule;
mod sweep;

use std::time::Instant;

use rustc_hash::FxHashSet;

use crate::budget::Budget;
use crate::finding::Validity;
use crate::linearizability::Meter;
use crate::trace::Trace;
pub(crate) use rule::Guarantee;
use sweep::Sweep;

/// The work that every step of a trace adds to the budget.
const VISITS_PER_STEP: u64 = 256;
/// The maximum number of attempts to choose a write for every ambiguous read.
const ATTEMPTS_MAX: usize = 32;

/// A read and the write that it observed, as steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Observation {
    pub(crate) read: usize,
    pub(crate) write: usize,
}

/// The reason that a read is invalid.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Cause {
    /// No step writes the value.
    Unwritten,
    /// The write that the read observed happens after the read.
    Cycle,
    /// The read observed `source`, or else the initial value, and that is older than `newer`.
    Missed {
        guarantee: Guarantee,
        source: Option<usize>,
        newer: usize,
    },
}

#[derive(Clone, Debug)]
pub(crate) struct Violation {
    pub(crate) read: usize,
    pub(crate) cause: Cause,
    /// The observations that the violation follows from, together with the order of each process.
    pub(crate) evidence: Vec<Observation>,
}

/// The result of checking one guarantee.
#[derive(Debug)]
pub(crate) struct Report {
    pub(crate) validity: Validity,
    /// The number of reads that were found to violate the guarantee.
    pub(crate) reads: usize,
    /// The first few violations.
    pub(crate) violations: Vec<Violation>,
    /// True if the result is unknown because reads do not identify their writes.
    pub(crate) is_ambiguous: bool,
}

/// Checks `trace` for `guarantee`, within `budget`.
pub(crate) fn check(trace: &Trace, guarantee: Guarantee, budget: &Budget) -> Report {
    let mut budget = *budget;
    let allowance = VISITS_PER_STEP * (trace.steps.len() + trace.conditions.len()) as u64;
    budget.states_max = budget.states_max.saturating_add(allowance);
    let mut meter = Meter::new(budget, Instant::now());
    let certain = Sweep::new(trace, guarantee, None, &mut meter).run();
    let mut values = trace.values.iter();
    let is_ambiguous = values.any(|value| value.is_ambiguous() && !value.readers.is_empty());
    let validity = if certain.reads > 0 {
        Validity::Invalid
    } else if !meter.is_spent() && (!is_ambiguous || has_sources(trace, guarantee, &mut meter)) {
        Validity::Valid
    } else {
        Validity::Unknown
    };
    Report {
        validity,
        reads: certain.reads,
        violations: certain.violations,
        is_ambiguous: is_ambiguous && validity == Validity::Unknown,
    }
}

/// Returns true if it finds a write for every ambiguous read with which there is no violation. Each
/// attempt avoids choices that led to violations in the earlier ones.
fn has_sources(trace: &Trace, guarantee: Guarantee, meter: &mut Meter) -> bool {
    let mut avoided = FxHashSet::default();
    for _ in 0..ATTEMPTS_MAX {
        let attempt = Sweep::new(trace, guarantee, Some(&avoided), meter).run();
        if meter.is_spent() || attempt.reads == 0 {
            return !meter.is_spent();
        }
        let count = avoided.len();
        for violation in &attempt.violations {
            let evidence = violation.evidence.iter().copied();
            let chosen = evidence.filter(|observation| {
                let written = trace.steps[observation.write].write;
                written.is_some_and(|value| trace.values[value].is_ambiguous())
            });
            avoided.extend(chosen.max_by_key(|observation| observation.read));
        }
        if avoided.len() == count {
            break;
        }
    }
    false
}
