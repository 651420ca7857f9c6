//! The outcome of one run of a campaign, as stored in its journal.

use super::matrix::CaseEntry;
use crate::checks::unplanned_deaths;
use crate::evidence::{Evidence, NodeDeath, StoredRun};
use crate::facts::EpisodeCoverage;
use crate::plan::SandboxSetting;
use crate::store::HistoryError;
use crate::verdict::EPISODES;
use crate::verdict::{AxisVerdict, EVENTS, Exit, Verdict};
use ordeal_checker::finding::{Anomaly, Finding};
use ordeal_checker::history::Time;
use ordeal_checker::verdict::Validity;
use ordeal_nemesis::internal::FaultReport;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::path::PathBuf;

/// The name of the check that reports nodes that exited unexpectedly.
const UNPLANNED_DEATHS: &str = "unplanned_deaths";

/// One line of a campaign's journal.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct CaseOutcome {
    /// The run's name: `raft-register-mixed-17`.
    pub(crate) case: String,
    /// A hash of the plan. A changed plan is a different run.
    pub(crate) plan: String,
    /// The run's exit code.
    pub(crate) exit: u8,
    /// A one-line summary of the most severe finding. Empty for a valid run.
    #[serde(rename = "says")]
    pub(crate) summary: String,
    /// The kind of problem, if the run is not valid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "ground")]
    pub(crate) signature: Option<Signature>,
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
    /// The themes of which a round counted.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) themes: BTreeSet<String>,
    /// Whether the run had no namespaces.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) unprivileged: bool,
}

/// A description of a run's problem without run-specific details. Runs are grouped by it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Signature {
    /// The check category, such as `consistency`.
    pub(crate) axis: String,
    /// The kind of anomaly, such as `nonlinearizable`.
    pub(crate) kind: String,
    /// The likely cause, if known: a crash message, or the class of the most recent fault.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) cause: String,
}

impl CaseOutcome {
    /// Returns the outcome of a run that has a verdict.
    ///
    /// # Errors
    /// If the run's history cannot be read.
    pub(crate) fn of(
        case: &CaseEntry,
        opened: &StoredRun,
        verdict: &Verdict,
    ) -> Result<Self, HistoryError> {
        let signature = Signature::of(verdict, &opened.evidence)?;
        let shown = verdict.with_names(&mut opened.evidence.plan.node_names());
        let summary = decisive_finding(&shown).map_or("", |worst| worst.summary);
        Ok(CaseOutcome {
            case: case.case.clone(),
            plan: case.plan.clone(),
            exit: verdict.exit().code(),
            summary: summary.to_owned(),
            signature,
            operations: verdict.operations.total(),
            took_ms: verdict.timing.main_ms,
            kept: None,
            events: reached_events(verdict),
            themes: counted_themes(verdict),
            unprivileged: opened.evidence.plan.sandbox == SandboxSetting::Unprivileged,
        })
    }

    /// Returns the outcome of a run that has no verdict.
    pub(crate) fn failed(case: &CaseEntry, summary: String, exit: u8) -> Self {
        CaseOutcome {
            case: case.case.clone(),
            plan: case.plan.clone(),
            exit,
            signature: Some(Signature {
                axis: "harness".to_owned(),
                kind: "no_verdict".to_owned(),
                cause: masked(&summary),
            }),
            summary,
            ..CaseOutcome::default()
        }
    }

    /// Returns the run's exit status.
    pub(crate) fn ended(&self) -> Exit {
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
        let (one, two) = (self.ended(), other.ended());
        let is_other = match (self.has_verdict(), other.has_verdict()) {
            (false, _) => true,
            (true, false) => false,
            (true, true) if one == two => other.length() < self.length(),
            (true, true) => one.worse(two) == two,
        };
        if is_other { other } else { self }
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

fn counted_themes(verdict: &Verdict) -> BTreeSet<String> {
    let findings = verdict
        .coverage
        .findings
        .iter()
        .filter(|it| it.check == EPISODES);
    let episodes = findings.filter_map(|it| it.details.get::<EpisodeCoverage>());
    let counted = episodes
        .flat_map(|it| it.episodes)
        .filter(|it| it.counted > 0);
    counted.map(|it| it.theme).collect()
}

fn reached_events(verdict: &Verdict) -> BTreeMap<String, bool> {
    let finding = verdict
        .coverage
        .findings
        .iter()
        .find(|it| it.check == EVENTS);
    let counts = finding.and_then(|it| it.details["counts"].as_object());
    let counts = counts.into_iter().flatten();
    counts
        .map(|(name, count)| (name.clone(), *count != 0))
        .collect()
}

impl Signature {
    /// Returns the signature of a run, or `None` if it is valid.
    ///
    /// # Errors
    /// If the run's history cannot be read.
    pub(crate) fn of(verdict: &Verdict, evidence: &Evidence) -> Result<Option<Self>, HistoryError> {
        let worst = decisive_finding(verdict);
        worst.map(|worst| worst.signature(evidence)).transpose()
    }
}

/// Returns the time of the violation: the invocation of the last operation involved, the node's
/// exit, or else the last heal.
///
/// # Errors
/// If the run's history cannot be read.
pub(crate) fn violated_at(verdict: &Verdict, evidence: &Evidence) -> Result<Time, HistoryError> {
    match decisive_finding(verdict) {
        Some(finding) => finding.time(evidence),
        None => Ok(evidence.record.phases.last_heal),
    }
}

/// The most severe finding of a verdict.
struct DecisiveFinding<'a> {
    axis: &'static str,
    finding: Option<&'a Finding>,
    summary: &'a str,
    validity: Validity,
}

/// Returns the most severe finding. Violations rank above undecided results, and ties go to the
/// earlier check category.
fn decisive_finding(verdict: &Verdict) -> Option<DecisiveFinding<'_>> {
    let rank = |(axis, result): &(&str, &AxisVerdict)| match (*axis, result.validity) {
        (_, Validity::Valid) | ("trace", Validity::Unknown) => 0,
        ("coverage", _) | (_, Validity::Unknown) => 1,
        ("progress", Validity::Invalid) => 2,
        (_, Validity::Invalid) => 3,
    };
    let wrong = verdict.all_axes().filter(|result| rank(result) > 0);
    // `min_by_key` returns the first of equal elements.
    let (axis, result) = wrong.min_by_key(|result| Reverse(rank(result)))?;
    let findings = result.findings.iter();
    let findings = findings.filter(|finding| finding.validity == result.validity);
    // Prefer a crash: that the node did not recover is only its consequence.
    let finding = findings.min_by_key(|finding| finding.check != UNPLANNED_DEATHS);
    Some(DecisiveFinding {
        axis,
        finding,
        summary: &result.summary,
        validity: result.validity,
    })
}

impl DecisiveFinding<'_> {
    fn check(&self) -> &str {
        self.finding.map_or("", |finding| &finding.check)
    }

    fn anomaly(&self) -> Option<&Anomaly> {
        self.finding?.anomalies.first()
    }

    fn signature(&self, evidence: &Evidence) -> Result<Signature, HistoryError> {
        let kind = self.anomaly().map_or(self.check(), |anomaly| &anomaly.kind);
        let cause = match self.death(evidence) {
            _ if self.validity == Validity::Unknown || self.axis == "coverage" => {
                let outcome = self
                    .finding
                    .and_then(|finding| finding.details["type"].as_str());
                outcome.unwrap_or_default().replace('_', " ")
            }
            Some(death) => masked(death.death.exit_message().unwrap_or_default()),
            None if self.axis == "trace" => String::new(),
            None if self.axis == "assertions" => {
                let line = self.anomaly().and_then(|it| it.details["line"].as_str());
                let key = self.anomaly().and_then(|it| it.key.clone());
                key.unwrap_or_else(|| masked(line.unwrap_or_default()))
            }
            None => cause(&evidence.record.faults, self.time(evidence)?),
        };
        Ok(Signature {
            axis: self.axis.to_owned(),
            kind: kind.to_owned(),
            cause,
        })
    }

    /// Returns the node exit that the finding is about, if any. Its first anomaly is the first
    /// exit.
    fn death<'e>(&self, evidence: &'e Evidence) -> Option<&'e NodeDeath> {
        let first = unplanned_deaths(evidence).first().copied();
        first.filter(|_| self.check() == UNPLANNED_DEATHS)
    }

    /// See [`violated_at`].
    fn time(&self, evidence: &Evidence) -> Result<Time, HistoryError> {
        if let Some(last) = self
            .anomaly()
            .and_then(|anomaly| anomaly.events.iter().max())
        {
            for event in evidence.history.events()? {
                let event = event?;
                if event.index == *last {
                    return Ok(event.time);
                }
            }
        }
        let died = self.death(evidence).map(|death| death.time);
        let asserted = self.anomaly().filter(|_| self.axis == "assertions");
        let died = died.or_else(|| asserted?.details["time"].as_u64().map(Time));
        Ok(died.unwrap_or(evidence.record.phases.last_heal))
    }
}

/// Returns the class of the last fault that started at or before `at`.
fn cause(faults: &[FaultReport], at: Time) -> String {
    let started = faults.iter().filter(|record| record.effect.is_installed());
    let started = started.filter_map(|record| Some((record.window_ns?.0, record)));
    let last = started
        .filter(|(from, _)| *from <= at.0)
        .max_by_key(|(from, _)| *from);
    last.map_or(String::new(), |(_, record)| {
        record.planned.fault.class().to_string()
    })
}

/// Replaces numbers by `#` and strips the run directory from paths, since both vary between runs.
fn masked(words: &str) -> String {
    let mut masked = String::new();
    let words = words.split_inclusive(' ');
    let words = words.map(|word| word.rsplit_once("/nodes/").map_or(word, |(_, file)| file));
    for character in words.flat_map(str::chars) {
        if !character.is_ascii_digit() {
            masked.push(character);
        } else if !masked.ends_with('#') {
            masked.push('#');
        }
    }
    masked
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{SECOND, evidence, parse, record};
    use ordeal_workloads::check::DEFAULT_BUDGET;

    #[test]
    fn masking_removes_run_specific_numbers() {
        assert_eq!(masked("index 12, length 7"), masked("index 3, length 100"));
        assert_ne!(masked("n1 is down"), masked("n1 is gone"));
    }

    #[test]
    fn cause_is_the_most_recent_fault() {
        let faults = [record("kill n1", (10, 15)), record("isolate n2", (20, 25))];
        assert_eq!(cause(&faults, Time(30)), "partition");
        assert_eq!(cause(&faults, Time(19)), "kill");
        assert_eq!(cause(&faults, Time(9)), "");
    }

    #[test]
    fn crash_signature_has_its_message_and_time() {
        let mut evidence = evidence();
        let death = serde_json::json!({
            "time": 3 * SECOND, "node": "n2",
            "pid": 9, "status": "exit status: 65",
            "log_tail": ["/cases/a-1-0fe3/runs/a-1/nodes/n2/data/7.wal is corrupt; giving up"],
        });
        evidence.record.deaths = vec![parse(death)];
        let load = evidence.plan.load();
        let checked = crate::finished::check_run("earlier", &evidence, &*load, &DEFAULT_BUDGET);
        let mut verdict = checked.unwrap().verdict;
        verdict.consistency.validity = Validity::Valid;
        verdict.progress.findings[0].validity = Validity::Invalid;
        let signature = Signature::of(&verdict, &evidence).unwrap().unwrap();
        assert_eq!(signature.kind, "unplanned_death");
        assert_eq!(signature.cause, "n#/data/#.wal is corrupt; giving up");
        let at = violated_at(&verdict, &evidence).unwrap();
        assert_eq!(at, Time(3 * SECOND));
    }
}
