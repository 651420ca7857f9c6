//! Diagnoses a violation during its run, and says what the rest of the run can change.
//!
//! A *monitor* checks the history while the run is still in progress. The kind of anomaly that it
//! finds is provisional, because later operations can show a more specific one.

use super::Diagnosis;
use super::consequence::can_explain;
use super::excerpt::Excerpt;
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::axis::Axis;
use crate::finding::known::side_effects;
use ordeal_checker::finding::Finding;
use ordeal_checker::history::Event;

/// Returns the kind of each anomaly of a monitor's `finding`, as far as the `history` so far shows
/// it. Each call of `history` must start a new pass.
///
/// # Errors
/// If the history cannot be read.
pub(crate) fn early_kinds<E, I: Iterator<Item = Result<Event, E>>>(
    finding: &Finding,
    history: impl Fn() -> Result<I, E>,
) -> Result<Vec<AnomalyKind>, E> {
    let excerpt = Excerpt::read(&Vec::from_iter(&finding.anomalies), history)?;
    let kinds = (0..finding.anomalies.len()).map(|number| {
        let mut diagnosis = Diagnosis::as_stored(Axis::Consistency, (0, number), finding);
        diagnosis.refine(&excerpt);
        diagnosis.kind
    });
    Ok(kinds.collect())
}

/// Returns true if an anomaly of the kind `early` can have the kind `last` in the verdict.
pub(crate) fn may_become(early: &AnomalyKind, last: &AnomalyKind) -> bool {
    use AnomalyKind::*;

    // Only the final reads show a write to be lost or duplicated. The early anomaly then becomes a
    // consequence of that write, and takes its kind.
    let may_follow = (last.is_loss() || *last == DuplicatedWrite) && can_explain(last, early);
    // A general kind can turn into any specific kind that has it among its side effects.
    let may_be_refined = match early {
        NotLinearizable | NotSequential | NotSerializable => side_effects(last).contains(early),
        WrongSum => side_effects(last).contains(early) || *last == StaleRead,
        StaleRead => last.is_final_state(),
        // If a client writes the value later, the read turns out to have come before its write.
        ReadOfUnwrittenValue => *last == FutureRead,
        _ => false,
    };
    early == last || may_follow || may_be_refined
}
