//! Determines what each anomaly of a verdict is: its kind, and the write that went wrong.
//!
//! ```text
//!   nonlinearizable ──a proof from the operations on its key──▶ stale read
//! ```
//!
//! The kind identifies a finding across runs and builds, so it should depend on the bug, and not on
//! the check that happened to notice it. A diagnosis never changes a result.
//!
//! A *proof* is a small set of operations that shows what is wrong with one result. The *witnesses*
//! of an anomaly are the operations that its check has named.

mod consequence;
mod counter;
mod early;
mod excerpt;
mod lock;
mod proof;
mod register;
mod subject;
#[cfg(test)]
mod tests;
pub(crate) mod wrong_sum;

pub(crate) use consequence::can_explain;
pub(crate) use early::{early_kinds, may_become};
pub(crate) use proof::Proof;
pub(crate) use register::written;
pub(crate) use subject::{Subject, written_elements};

use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::axis::Axis;
use crate::finding::details;
use crate::timeline::operation::{Phase, phase};
use crate::verdict::Verdict;
use excerpt::Excerpt;
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use ordeal_checker::history::{Event, Time};
use ordeal_workloads::pairing::Operation;
use serde::Deserialize;

/// The number of an anomaly's operations for which a proof is sought.
const WITNESSES_MAX: usize = 16;

/// One anomaly of a verdict, with its kind and the operations that prove it.
pub(crate) struct Diagnosis<'a> {
    pub(crate) axis: Axis,
    /// The index of the finding in its axis, and that of the anomaly in the finding.
    pub(crate) position: (usize, usize),
    pub(crate) finding: &'a Finding,
    pub(crate) anomaly: &'a Anomaly,
    /// The kind of the anomaly, without regard to the other anomalies.
    pub(crate) kind: AnomalyKind,
    /// The invocations of the writes that were lost or duplicated, as far as they are known.
    pub(crate) writes: Vec<u64>,
    /// The invocations of the illegal result and of what it contradicts, if a proof names them.
    pub(crate) proved_by: Vec<u64>,
    /// Whether a stale result could also mean that the write which it missed was lost for good.
    pub(crate) fits_rollback: bool,
}

/// Diagnoses the anomalies of the findings that are not valid, in the order of the verdict.
///
/// Without `has_built_in_operations`, the names of operations imply nothing, and an anomaly only
/// has the kind that its check gave it. Each call of `history` must start a new pass.
///
/// # Errors
/// If the history cannot be read.
pub(crate) fn diagnose<'a, E, I: Iterator<Item = Result<Event, E>>>(
    verdict: &'a Verdict,
    has_built_in_operations: bool,
    history: impl Fn() -> Result<I, E>,
) -> Result<Vec<Diagnosis<'a>>, E> {
    let mut diagnoses = as_stored(verdict);
    if !has_built_in_operations {
        return Ok(diagnoses);
    }

    let anomalies = Vec::from_iter(diagnoses.iter().map(|diagnosis| diagnosis.anomaly));
    let excerpt = Excerpt::read(&anomalies, history)?;
    for diagnosis in &mut diagnoses {
        diagnosis.refine(&excerpt);
        if verdict.convergence.is_some() {
            diagnosis.refine_after_convergence(&excerpt);
        }
    }
    Ok(diagnoses)
}

/// Returns a diagnosis for each anomaly, with only the kind that its check gave it.
fn as_stored(verdict: &Verdict) -> Vec<Diagnosis<'_>> {
    let mut diagnoses = Vec::new();
    for (axis, result) in verdict.all_axes() {
        let findings = result.findings.iter().enumerate();
        for (index, finding) in findings.filter(|(_, finding)| finding.validity > Validity::Valid) {
            let diagnosis = |number| Diagnosis::as_stored(axis, (index, number), finding);
            diagnoses.extend((0..finding.anomalies.len()).map(diagnosis));
        }
    }
    diagnoses
}

/// Returns the earliest of `witnesses` that a few operations prove wrong, and that proof.
///
/// `witnesses` are the operations of the non-linearizable `anomaly`. `history` must have every
/// operation on their key, in order of invocation.
pub(crate) fn prove<'a>(
    anomaly: &Anomaly,
    witnesses: &[&'a Operation],
    history: &'a [Operation],
) -> Option<(&'a Operation, Proof<'a>)> {
    // If the checker blames some operations, the proof must be about one of them, or about a result
    // that contradicts one. They come first in the anomaly.
    let blamed_count = details::blamed_count(anomaly);
    let is_blamed = |operation: &Operation| {
        let mut blamed = anomaly.events.iter().take(blamed_count);
        blamed.any(|index| *index == operation.invocation.index)
    };

    let proofs = witnesses.iter().take(WITNESSES_MAX).filter_map(|&witness| {
        let proof = prove_one(witness, witnesses, history)?;
        let write = proof.other().filter(|other| other.invocation.f != "read");
        let fits = blamed_count == 0 || is_blamed(witness) || write.is_some_and(is_blamed);
        fits.then_some((witness, proof))
    });

    let earliest =
        proofs.min_by_key(|(witness, _)| (witness.completed(), witness.invocation.index));
    earliest.or_else(|| proof_by_search(anomaly, history))
}

/// Returns the invocation of the operation whose result made the history illegal, if `anomaly`
/// comes from a failed search for an order. `acknowledged` returns when an operation succeeded.
///
/// Example: the search gets stuck after a legal `cas` at 14 s, because a read at 37 s returns a
/// value that the `cas` has replaced. The history was legal until that read completed.
pub(crate) fn illegal_result(
    anomaly: &Anomaly,
    acknowledged: impl Fn(u64) -> Option<Time>,
) -> Option<u64> {
    if !details::is_from_search(anomaly) {
        return None;
    }
    if let Some(blocked) = details::first_blocked(anomaly) {
        return Some(blocked);
    }

    let last_of = |events: &[u64]| {
        let successes = events
            .iter()
            .filter_map(|it| Some((acknowledged(*it)?, *it)));
        successes.max().map(|(_, index)| index)
    };
    // Without a cycle, take all operations but the further blamed ones, which can belong to later
    // contradictions.
    let mut events = anomaly.events.clone();
    let blamed_count = details::blamed_count(anomaly).min(events.len());
    events.drain(blamed_count.min(1)..blamed_count);
    last_of(&details::cycle(anomaly)).or_else(|| last_of(&events))
}

/// Returns the stale read that the checker's search has found. That search considers every order,
/// so it also succeeds if several writes could have produced the value.
fn proof_by_search<'a>(
    anomaly: &Anomaly,
    history: &'a [Operation],
) -> Option<(&'a Operation, Proof<'a>)> {
    let (read, write) = details::stale_read(anomaly)?;
    let find = |index: u64| {
        history
            .iter()
            .find(|operation| operation.invocation.index == index)
    };
    Some((find(read)?, Proof::Stale(find(write)?)))
}

/// Infers the data type from the operations on the key of `operation`, and tries that type's proof.
fn prove_one<'a>(
    operation: &Operation,
    witnesses: &[&Operation],
    history: &'a [Operation],
) -> Option<Proof<'a>> {
    operation.success()?;
    let is_on_lock =
        |operation: &Operation| matches!(operation.invocation.f.as_str(), "acquire" | "release");
    // In a mix, a lock and a register can have the same key.
    let same_object = |other: &&Operation| {
        other.invocation.key == operation.invocation.key
            && is_on_lock(other) == is_on_lock(operation)
    };
    let on_key = Vec::from_iter(history.iter().filter(same_object));

    let has_only = |functions: &[&str]| {
        let mut operations = on_key.iter();
        operations.all(|operation| functions.contains(&operation.invocation.f.as_str()))
    };
    if is_on_lock(operation) {
        lock::prove(operation, &on_key)
    } else if has_only(&["read", "write", "cas", "delete"]) {
        register::prove(operation, witnesses, &on_key)
    } else if has_only(&["read", "add"]) {
        counter::prove(operation, &on_key)
    } else {
        None
    }
}

/// The reason in the details of an element that cannot have been in a set or a queue.
#[derive(Deserialize)]
#[serde(tag = "cause", rename_all = "snake_case")]
enum Unexpected {
    AllAttemptsFailed,
    AttemptedLater,
}

impl<'a> Diagnosis<'a> {
    /// Returns the anomaly of `finding` at `position`, with only the kind that its check gave it.
    fn as_stored(axis: Axis, position: (usize, usize), finding: &'a Finding) -> Self {
        let anomaly = &finding.anomalies[position.1];
        Diagnosis {
            axis,
            position,
            finding,
            anomaly,
            kind: AnomalyKind::named(&anomaly.kind),
            writes: Vec::new(),
            proved_by: Vec::new(),
            fits_rollback: false,
        }
    }

    /// Replaces the stored kind by a more specific one, and finds the writes that went wrong.
    fn refine(&mut self, excerpt: &Excerpt) {
        let anomaly = self.anomaly;
        match &self.kind {
            AnomalyKind::NotLinearizable => self.refine_by_proof(excerpt),
            AnomalyKind::WrongSum => self.refine_by_suspects(excerpt),
            AnomalyKind::ReadOfUnwrittenValue => match anomaly.details.get() {
                Some(Unexpected::AllAttemptsFailed) => self.kind = AnomalyKind::ReadOfFailedWrite,
                Some(Unexpected::AttemptedLater) => self.kind = AnomalyKind::FutureRead,
                // The final read of a register does not say whether a write had failed.
                None => self.refine_by_proof(excerpt),
            },
            AnomalyKind::DuplicatedWrite => {
                let subject = Subject::of(anomaly);
                let writes = excerpt.invocations(anomaly);
                let writes = writes.filter(|invocation| subject.is_written_by(invocation));
                self.writes = writes.map(|invocation| invocation.index).collect();
            }
            // If the checker has only proved that no serial order exists, the stored kind is just
            // the strongest cycle that it could not rule out.
            _ if details::has_no_order(anomaly) => self.kind = AnomalyKind::NotSerializable,
            // A lost write is invoked before the operations that show its loss.
            kind if kind.is_loss() => self.writes.extend(anomaly.events.iter().min()),
            _ => {}
        }

        // A write that the final read of another node reflects is late, and not lost.
        if self.kind.is_loss() && details::is_write_kept(anomaly) {
            self.kind = AnomalyKind::StaleRead;
            self.writes = Vec::new();
        }
    }

    /// Renames a stale final read in a run that has waited for the nodes to agree. Staleness was
    /// permitted until then, so the violation is the state in which the nodes have remained.
    fn refine_after_convergence(&mut self, excerpt: &Excerpt) {
        if self.kind != AnomalyKind::StaleRead {
            return;
        }

        // These checks report a write as stale only if another final read has it.
        let is_final_read_of_set =
            |it: &Event| it.f == "read-set" && phase(it) == Phase::FinalReads;
        let is_of_set = excerpt.invocations(self.anomaly).any(is_final_read_of_set);
        if self.axis == Axis::Durability || is_of_set {
            self.kind = AnomalyKind::DivergentReads;
            return;
        }

        let on_key = excerpt.on_key(self.anomaly).iter();
        let is_final_read = |it: &&Operation| it.is_final() && it.invocation.f == "read";
        let reads = Vec::from_iter(on_key.filter(is_final_read));
        let is_observer = |it: &&&Operation| self.proved_by.first() == Some(&it.invocation.index);
        let Some(seen) = reads.iter().find(is_observer).and_then(|it| it.success()) else {
            return;
        };
        let mut results = reads.iter().filter_map(|read| read.success());
        self.kind = if results.any(|other| other.value != seen.value) {
            AnomalyKind::DivergentReads
        } else {
            AnomalyKind::WrongFinalValue
        };
    }

    /// Takes the kind from a proof about the operations on the anomaly's key, if there is a proof.
    fn refine_by_proof(&mut self, excerpt: &Excerpt) {
        let on_key = excerpt.on_key(self.anomaly);
        let find = |index: &u64| {
            on_key
                .iter()
                .find(|operation| operation.invocation.index == *index)
        };
        let events = self.anomaly.events.iter().take(WITNESSES_MAX);
        let witnesses = Vec::from_iter(events.filter_map(find));
        let Some((observer, proof)) = prove(self.anomaly, &witnesses, on_key) else {
            return;
        };

        self.kind = proof.kind(observer);
        let operations = std::iter::once(observer).chain(proof.other());
        self.proved_by = operations
            .map(|operation| operation.invocation.index)
            .collect();

        match proof {
            Proof::AppliedTwice(write) => self.writes.push(write.invocation.index),
            Proof::Stale(missed) | Proof::HeldTwice(missed) => {
                // A counter's final reads show every lost addition, so a stale read of a counter
                // cannot be the only sign of a loss.
                let is_counter = on_key
                    .iter()
                    .any(|operation| operation.invocation.f == "add");
                self.fits_rollback =
                    !is_counter && register::fits_rollback(observer, missed, on_key);
            }
            // This proof's two operations omit the write that the swap missed. Without them, later
            // steps use the anomaly's own operations, which include that write.
            Proof::StaleSwap { .. } => self.proved_by.clear(),
            Proof::Unwritten | Proof::FailedWrite(_) | Proof::FutureWrite(_) => {}
        }
    }

    /// Takes the kind of a wrong sum from the writes whose loss or repetition would account for it.
    fn refine_by_suspects(&mut self, excerpt: &Excerpt) {
        let Some(kind) = wrong_sum::kind(self.anomaly) else {
            return;
        };
        self.kind = kind;
        let invocations = excerpt.invocations(self.anomaly);
        let writes = invocations.filter(|invocation| invocation.f != "read");
        self.writes = writes.map(|invocation| invocation.index).collect();
    }
}
