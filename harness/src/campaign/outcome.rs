//! The outcome of one run of a campaign, as stored in its journal.
//!
//! A *finding* is a distinct violation, and its *signature* identifies it across runs. It is
//! *known* if the user has accepted it. An *axis* is one category of a verdict, such as
//! consistency. A run's *ground* is the main reason why it is not valid.

use super::matrix::CaseEntry;
use crate::evidence::StoredRun;
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::axis::Axis;
use crate::finding::check::Check;
use crate::finding::details;
use crate::finding::facts::{EpisodeCoverage, ReachedEvents, ReachedSituations, Share};
use crate::finding::signature::{Signature, masked};
use crate::plan::SandboxSetting;
use crate::verdict::{AxisVerdict, DistinctFinding, Exit, Verdict, WithKnown};
use ordeal_checker::finding::{Finding, Validity};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// One line of a campaign's journal.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct CaseOutcome {
    /// The run's name: `raft-register-mixed-17`.
    pub(crate) case: String,
    /// A hash of the plan. A changed plan is a different run.
    pub(crate) plan: String,
    /// The exit code that the run would have if none of its findings were known.
    pub(crate) exit: u8,
    /// The run's status apart from its findings. It is set only if all `findings` are known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) with_known: Option<WithKnown>,
    /// The distinct findings. Older versions stored only `ground`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) findings: Vec<DistinctFinding>,
    /// A one-line summary of the most severe finding. Empty for a valid run.
    #[serde(rename = "says")]
    pub(crate) summary: String,
    /// The most severe problem, if the run is not valid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) ground: Option<Ground>,
    /// The number of operations.
    pub(crate) operations: u64,
    /// The length of the main phase, in milliseconds.
    pub(crate) took_ms: u64,
    /// The run's directory, relative to the journal's. A valid run's directory is not kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) kept: Option<PathBuf>,
    /// Whether the run reached each of the target's log events and coverage assertions.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) events: BTreeMap<String, bool>,
    /// How often the run reached each dangerous situation that the nodes' protocol events can show.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) situations: BTreeMap<String, u64>,
    /// For each excuse, which is a rule that says why a failure does not count: the number of
    /// failures that it applied to.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) excuses: BTreeMap<String, u64>,
    /// The themes, or dangerous situations, of which at least one attempt counted toward coverage.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) themes: BTreeSet<String>,
    /// The part of its plan that the run tested, if its time cut it short.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) share: Option<Share>,
    /// Whether the run had no namespaces.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) unprivileged: bool,
}

/// The reason for a run's status, under the name that its check stores.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ground {
    #[serde(rename = "axis")]
    origin: Origin,
    /// The kind of anomaly, such as `nonlinearizable`.
    pub(crate) kind: String,
    /// A crash message, the class of the cause, or the reason why a check was inconclusive.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) cause: String,
}

/// The part of ordeal that gave a run its status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Origin {
    /// The run has no verdict.
    Harness,
    #[serde(untagged)]
    Check(Axis),
}

impl Ground {
    /// Returns the signature of a run that has no stored findings, and whose status is `exit`.
    pub(super) fn signature(&self, exit: Exit) -> Signature {
        let kind = AnomalyKind::named(&self.kind);
        // `cause` holds either a fault class or a message. It is a message for crashes, assertions
        // and undecided runs, and a fault class for the other violations.
        let is_fault_class = exit.validity() == Validity::Invalid
            && kind != AnomalyKind::Crash
            && self.origin != Origin::Check(Axis::Assertions);
        match self.cause.as_str() {
            "" => Signature::of_kind(kind),
            class if is_fault_class => Signature {
                cause: Some(class.to_owned()),
                ..Signature::of_kind(kind)
            },
            message => Signature::with_message(kind, message),
        }
    }

    /// Returns the ground of `verdict` and the axis that has it, or `None` if it is valid.
    fn of(verdict: &Verdict) -> Option<(Self, &AxisVerdict)> {
        let Some(first) = verdict.findings.first() else {
            return Ground::of_undecided(verdict);
        };
        if verdict.status() == Exit::Undecided {
            return Ground::of_undecided(verdict);
        }

        let (axis, result) = verdict.all_axes().find(|(axis, _)| *axis == first.axis)?;
        let signature = &first.signature;
        // Prefer the kind as the check stored it, which the finding's group of anomalies has.
        let mut groups = verdict.groups.iter();
        let group =
            groups.find(|group| group.first.axis == axis && group.anomaly_kind() == signature.kind);

        let cause = signature.message.as_ref().or(signature.cause.as_ref());
        let ground = Ground {
            origin: Origin::Check(axis),
            kind: group.map_or_else(
                || signature.kind.to_string(),
                |group| group.first.kind.clone(),
            ),
            cause: cause.cloned().unwrap_or_default(),
        };
        Some((ground, result))
    }

    /// Returns the ground from the first axis with an inconclusive check. Invalid coverage is
    /// inconclusive too: it shows that the run tested too little, not that there is a bug.
    fn of_undecided(verdict: &Verdict) -> Option<(Self, &AxisVerdict)> {
        verdict.axes().into_iter().find_map(|(axis, result)| {
            let is_inconclusive = |check: &&Finding| match check.validity {
                Validity::Valid => false,
                Validity::Unknown => true,
                Validity::Invalid => axis == Axis::Coverage,
            };
            let inconclusive = result.findings.iter().filter(is_inconclusive);
            // Take the first of the worst checks. `max_by_key` returns the last of equal elements,
            // so the order is reversed.
            let check = inconclusive.rev().max_by_key(|check| check.validity)?;

            let anomaly = check.anomalies.first();
            let reason = details::outcome_name(check).unwrap_or_default();
            let ground = Ground {
                origin: Origin::Check(axis),
                kind: anomaly
                    .map_or(&check.check, |anomaly| &anomaly.kind)
                    .clone(),
                cause: reason.replace('_', " "),
            };
            Some((ground, result))
        })
    }
}

/// Returns the signatures of the findings of `verdict`, those that are not known first. If the run
/// has no finding but is undecided, returns one signature for the reason.
pub(crate) fn problems(verdict: &Verdict) -> Vec<Signature> {
    if verdict.findings.is_empty() {
        let ground = Ground::of_undecided(verdict);
        return Vec::from_iter(ground.map(|(ground, _)| ground.signature(Exit::Undecided)));
    }
    let findings = verdict.findings.iter();
    findings.map(|finding| finding.signature.clone()).collect()
}

impl CaseOutcome {
    /// Returns the outcome of a run that has a verdict.
    pub(crate) fn of(case: &CaseEntry, opened: &StoredRun, verdict: &Verdict) -> Self {
        let named = CaseOutcome {
            case: case.case.clone(),
            plan: case.plan.clone(),
            ..CaseOutcome::default()
        };
        named.with_verdict(opened, verdict)
    }

    /// Returns this outcome, updated from the stored run `opened` and its `verdict`.
    pub(crate) fn with_verdict(&self, opened: &StoredRun, verdict: &Verdict) -> Self {
        let shown = verdict.with_names(&mut opened.evidence.plan.node_names());
        let (ground, axis) = Ground::of(&shown).unzip();
        CaseOutcome {
            case: self.case.clone(),
            plan: self.plan.clone(),
            exit: verdict.exit().code(),
            with_known: verdict.with_known,
            findings: with_examples(verdict),
            summary: axis.map(|axis| axis.summary.clone()).unwrap_or_default(),
            ground,
            operations: verdict.operations.total(),
            took_ms: verdict.timing.main_ms,
            kept: self.kept.clone(),
            events: reached_events(verdict),
            situations: reached_situations(verdict),
            excuses: excused_failures(verdict),
            themes: counted_themes(verdict),
            share: verdict.share(),
            unprivileged: opened.evidence.plan.backends.sandbox == SandboxSetting::Unprivileged,
        }
    }

    /// Returns the outcome of a run that has no verdict.
    pub(crate) fn failed(case: &CaseEntry, summary: String, exit: u8) -> Self {
        CaseOutcome {
            case: case.case.clone(),
            plan: case.plan.clone(),
            exit,
            ground: Some(Ground {
                origin: Origin::Harness,
                kind: "no_verdict".to_owned(),
                cause: masked(&summary),
            }),
            summary,
            ..CaseOutcome::default()
        }
    }

    /// Returns the run's exit status, in which known findings do not count as violations.
    pub(crate) fn ended(&self) -> Exit {
        if let Some(status) = self.with_known {
            return status.into();
        }
        match self.exit {
            0 => Exit::Valid,
            1 => Exit::Violated,
            2 => Exit::Undecided,
            3 => Exit::NoProgress,
            _ => Exit::Harness,
        }
    }

    /// Returns true if the run has a verdict. Runs without one are repeated when the campaign
    /// resumes, because the cause, such as a missing program, may have been fixed.
    pub(crate) fn has_verdict(&self) -> bool {
        self.ended() != Exit::Harness
    }

    /// Chooses between two outcomes of the same run. It prefers one with a verdict, then the more
    /// severe, then the shorter, so the order in which journals are merged does not matter.
    pub(crate) fn or<'a>(&'a self, other: &'a CaseOutcome) -> &'a CaseOutcome {
        let own_exit = self.ended();
        let other_exit = other.ended();
        let prefers_other = match (self.has_verdict(), other.has_verdict()) {
            (false, _) => true,
            (true, false) => false,
            (true, true) if own_exit == other_exit => other.length() < self.length(),
            (true, true) => own_exit.worse(other_exit) == other_exit,
        };
        if prefers_other { other } else { self }
    }

    /// Returns the key by which runs are sorted from shortest to longest.
    pub(super) fn length(&self) -> (u64, u64) {
        (self.took_ms, self.operations)
    }

    /// Returns the key that identifies the run: its name and plan hash.
    pub(crate) fn run(&self) -> (&str, &str) {
        (&self.case, &self.plan)
    }
}

/// Returns the findings of `verdict`, each with the sentence that the run's report has about it.
fn with_examples(verdict: &Verdict) -> Vec<DistinctFinding> {
    let with_example = |finding: &DistinctFinding| {
        let mut shown = verdict.groups.iter().map(|group| &group.first);
        let own = shown.find(|incident| {
            incident.anomaly_kind() == finding.signature.kind && incident.time == finding.time
        });
        DistinctFinding {
            example: own.and_then(|incident| incident.statement.clone()),
            ..finding.clone()
        }
    };
    verdict.findings.iter().map(with_example).collect()
}

fn excused_failures(verdict: &Verdict) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::<String, u64>::new();
    for applied in &verdict.excuses {
        let count = counts.entry(applied.excuse.clone()).or_default();
        *count = count.saturating_add(applied.count);
    }
    counts
}

fn counted_themes(verdict: &Verdict) -> BTreeSet<String> {
    let finding = verdict.coverage.finding(Check::Episodes);
    let facts = finding.and_then(|finding| finding.details.get::<EpisodeCoverage>());
    let episodes = facts.into_iter().flat_map(|facts| facts.episodes);
    let counted = episodes.filter(|episode| episode.counted > 0);
    counted.map(|episode| episode.theme).collect()
}

fn reached_events(verdict: &Verdict) -> BTreeMap<String, bool> {
    let finding = verdict.coverage.finding(Check::Events);
    let facts = finding.and_then(|finding| finding.details.get::<ReachedEvents>());
    let counts = facts.unwrap_or_default().counts.into_iter();
    counts.map(|(name, count)| (name, count > 0)).collect()
}

fn reached_situations(verdict: &Verdict) -> BTreeMap<String, u64> {
    let finding = verdict
        .trace
        .as_ref()
        .and_then(|axis| axis.finding(Check::Trace));
    let facts = finding.and_then(|finding| finding.details.get::<ReachedSituations>());
    facts.unwrap_or_default().situations
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::parse;
    use serde_json::json;

    #[test]
    fn ground_of_an_older_journal_becomes_a_signature() {
        for (axis, kind, cause, expected) in [
            ("durability", "lost_write", "kill", "lost write after kill"),
            (
                "progress",
                "unplanned_death",
                "n# is full",
                "crash: n# is full",
            ),
        ] {
            let ground: Ground = parse(json!({ "axis": axis, "kind": kind, "cause": cause }));
            assert_eq!(ground.signature(Exit::Violated).to_string(), expected);
        }
    }

    #[test]
    fn origin_is_stored_as_the_name_of_an_axis() {
        for axis in ["harness", "progress"] {
            let stored = json!({ "axis": axis, "kind": "outage" });
            let ground: Ground = parse(stored.clone());
            assert_eq!(json!(ground), stored);
        }
    }
}
