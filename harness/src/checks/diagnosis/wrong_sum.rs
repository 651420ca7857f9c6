//! Decides whether a wrong final sum is a loss or a duplicate.
//!
//! The workload's check stores the *suspects* in the anomaly's details: the writes whose loss or
//! repetition would account for the difference. The types here deserialize only the parts of those
//! details that the decision needs.

use crate::finding::anomaly_kind::AnomalyKind;
use ordeal_checker::finding::Anomaly;
use serde::Deserialize;
use serde::de::IgnoredAny;

/// Returns the kind of the wrong sum `anomaly`, unless both or neither would account for it.
pub(super) fn kind(anomaly: &Anomaly) -> Option<AnomalyKind> {
    match anomaly.details.get::<WithSuspects>() {
        Some(facts) => facts.suspects.kind(),
        None => is_counter_too_low(anomaly).then_some(AnomalyKind::LostWrite),
    }
}

/// Returns true if several sets of writes would account for the wrong sum `anomaly`. The check
/// lists the newest first.
pub(crate) fn is_ambiguous(anomaly: &Anomaly) -> bool {
    has_unlisted_suspects(anomaly) || candidates(anomaly).iter().any(|it| it.sets.len() > 1)
}

/// Returns true if writes that the wrong sum `anomaly` does not list may also account for it.
pub(crate) fn has_unlisted_suspects(anomaly: &Anomaly) -> bool {
    candidates(anomaly)
        .iter()
        .any(|it| it.has_more && !it.sets.is_empty())
}

/// Returns the candidates for a loss and those for a duplicate, if `anomaly` lists candidates.
fn candidates(anomaly: &Anomaly) -> Vec<Candidates> {
    let Some(WithSuspects { suspects }) = anomaly.details.get() else {
        return Vec::new();
    };
    match suspects {
        Suspects::Candidates {
            missing,
            duplicated,
            ..
        } => vec![missing, duplicated],
        Suspects::Consecutive => Vec::new(),
    }
}

/// The details of an anomaly for which the check has found suspects.
#[derive(Deserialize)]
struct WithSuspects {
    suspects: Suspects,
}

/// The details of any wrong sum, of which only the wrong read is needed.
#[derive(Deserialize)]
struct WithRead {
    read: WrongRead,
}

#[derive(Deserialize)]
struct WrongRead {
    sums: Vec<WrongSum>,
}

/// The writes in the details of a wrong sum that would account for it.
#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Suspects {
    /// Sets of writes that may be missing, and sets that may have been applied twice.
    Candidates {
        missing: Candidates,
        duplicated: Candidates,
        #[serde(default)]
        duplicated_indeterminate: Vec<IgnoredAny>,
    },
    /// A run of consecutive writes is missing.
    Consecutive,
}

#[derive(Deserialize)]
struct Candidates {
    sets: Vec<IgnoredAny>,
    #[serde(default)]
    has_more: bool,
}

/// A sum in the details of a wrong read, with the least value that it should have had.
#[derive(Deserialize)]
struct WrongSum {
    name: SumName,
    observed: i64,
    expected_min: i64,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum SumName {
    Counter(IgnoredAny),
}

/// Returns true if `anomaly` is about a counter that is below the sum of its acknowledged
/// additions. Addends are positive, so no duplicate explains that.
fn is_counter_too_low(anomaly: &Anomaly) -> bool {
    let Some(WithRead { read }) = anomaly.details.get() else {
        return false;
    };
    read.sums.first().is_some_and(|sum| {
        matches!(sum.name, SumName::Counter(_)) && sum.observed < sum.expected_min
    })
}

impl Suspects {
    /// Returns what happened to the suspects, if that is the same for all of them.
    fn kind(&self) -> Option<AnomalyKind> {
        let Suspects::Candidates {
            missing,
            duplicated,
            duplicated_indeterminate,
        } = self
        else {
            return Some(AnomalyKind::LostWrite);
        };
        let may_be_lost = !missing.sets.is_empty();
        let may_be_duplicated = !duplicated.sets.is_empty() || !duplicated_indeterminate.is_empty();
        match (may_be_lost, may_be_duplicated) {
            (true, false) => Some(AnomalyKind::LostWrite),
            (false, true) => Some(AnomalyKind::DuplicatedWrite),
            _ => None,
        }
    }
}
