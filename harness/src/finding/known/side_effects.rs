//! The *side effects* of a bug: the other kinds of anomaly that it can cause, depending on the
//! workload. An accepted bug can be declared to cover them.
//!
//! For example, a lost write appears as a stale read in a register, and as a denied release in a
//! lock. The relation has a direction: a stale read does not cause a lost write.

use crate::finding::anomaly_kind::AnomalyKind::{self, *};

/// The cycles and similar anomalies of transactions, most severe first. A system that allows one
/// cannot prevent the later ones.
const ISOLATION: [AnomalyKind; 10] = [
    WriteCycle,
    CircularInformationFlow,
    FracturedRead,
    ReadSkew,
    LostUpdate,
    WrongTotal,
    LongFork,
    WriteSkew,
    InvalidBalance,
    NotSerializable,
];

/// What clients see if a read or a comparison misses a write.
const EFFECTS_OF_STALENESS: [AnomalyKind; 5] = [
    NotLinearizable,
    NotSequential,
    CausalityViolation,
    MissedOwnWrite,
    NonmonotonicRead,
];

/// What clients also see if the write is permanently lost.
const EFFECTS_OF_LOSS: [AnomalyKind; 15] = [
    StaleRead,
    DivergentReads,
    WrongFinalValue,
    StaleCompareAndSet,
    ResurrectedValue,
    IncompatibleOrder,
    LostUpdate,
    WrongSum,
    LockHeldTwice,
    DeniedRelease,
    DuplicateId,
    ReissuedId,
    MissingWatchEvent,
    SkippedMessage,
    UnseenMessage,
];

/// Returns the other kinds as which a bug of `kind` can appear.
pub(crate) fn side_effects(kind: &AnomalyKind) -> Vec<AnomalyKind> {
    match kind {
        LostWrite => [&EFFECTS_OF_LOSS[..], &EFFECTS_OF_STALENESS].concat(),
        StaleRead => [&EFFECTS_OF_STALENESS[..], &[DivergentReads]].concat(),
        DivergentReads | WrongFinalValue => vec![NotLinearizable],
        // A conditional write that is executed again fails, although it has taken effect.
        DuplicatedWrite => vec![
            ReadOfFailedWrite,
            WrongSum,
            DuplicateWatchEvent,
            NotLinearizable,
        ],
        ReadOfFailedWrite => vec![WrongSum, NotLinearizable],
        StaleCompareAndSet | ReadOfUnwrittenValue | FutureRead | LockHeldTwice => {
            vec![NotLinearizable]
        }
        _ => {
            // The milder anomalies of isolation. There are none if `kind` is not in that list.
            let from_own = ISOLATION.iter().skip_while(|other| *other != kind);
            from_own.skip(1).cloned().collect()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn milder_bug_never_explains_a_more_severe_one() {
        for kind in AnomalyKind::names().map(AnomalyKind::named) {
            for effect in side_effects(&kind) {
                assert!(!side_effects(&effect).contains(&kind), "{kind}, {effect}");
                assert!(![LostWrite, DuplicatedWrite, Crash].contains(&effect));
            }
        }
        assert!(side_effects(&ReadSkew).contains(&WriteSkew));
    }
}
