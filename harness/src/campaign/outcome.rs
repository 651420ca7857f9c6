//! What one run of a campaign came to: a line of its journal.

use super::matrix::CaseEntry;
use crate::evidence::{Evidence, NodeDeath, StoredRun};
use crate::run::unplanned_deaths;
use crate::store::HistoryError;
use crate::verdict::{AxisVerdict, Exit, Verdict};
use ordeal_checker::finding::Anomaly;
use ordeal_checker::history::Time;
use ordeal_checker::verdict::Validity;
use ordeal_nemesis::injector::FaultRecord;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::path::PathBuf;

/// The check that finds nodes that ended on their own.
const UNPLANNED_DEATHS: &str = "unplanned_deaths";

/// What came of one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct CaseOutcome {
    /// Which run of the campaign: `raft-register-mixed-17`.
    pub(crate) case: String,
    /// Its plan, in a few signs: another plan is another run.
    pub(crate) plan: String,
    /// Its exit code.
    pub(crate) exit: u8,
    /// What it found, in one line.
    pub(crate) says: String,
    /// What that is, where something is wrong.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "ground")]
    pub(crate) signature: Option<Signature>,
    /// How many operations there were.
    pub(crate) operations: u64,
    /// How long the main phase lasted.
    pub(crate) took_ms: u64,
    /// Where it is kept, from the journal's folder on; of a valid run there is only this line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) kept: Option<PathBuf>,
}

/// What is wrong with a run, without all that differs from one to the next: runs with the same
/// signature look alike.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Signature {
    /// On which axis: `consistency`.
    pub(crate) axis: String,
    /// Of which kind: `nonlinearizable`.
    pub(crate) kind: String,
    /// Why, as far as that is known: a panic's words, or the class of the fault in which it began.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) cause: String,
}

impl CaseOutcome {
    /// Of a run that has a verdict.
    ///
    /// # Errors
    /// If its history cannot be read.
    pub(crate) fn of(
        case: &CaseEntry,
        opened: &StoredRun,
        verdict: &Verdict,
    ) -> Result<Self, HistoryError> {
        let signature = Signature::of(verdict, &opened.evidence)?;
        let says = decisive_finding(verdict).map_or("", |worst| worst.says);
        Ok(CaseOutcome {
            case: case.case.clone(),
            plan: case.plan.clone(),
            exit: verdict.exit().code(),
            says: says.to_owned(),
            signature,
            operations: verdict.operations.total(),
            took_ms: verdict.timing.main_ms,
            kept: None,
        })
    }

    /// Of a run that has none.
    pub(crate) fn failed(case: &CaseEntry, says: String, exit: u8) -> Self {
        CaseOutcome {
            case: case.case.clone(),
            plan: case.plan.clone(),
            exit,
            signature: Some(Signature {
                axis: "harness".to_owned(),
                kind: "no_verdict".to_owned(),
                cause: masked(&says),
            }),
            says,
            operations: 0,
            took_ms: 0,
            kept: None,
        }
    }

    /// What it amounts to.
    pub(crate) fn ended(&self) -> Exit {
        match self.exit {
            0 => Exit::Valid,
            1 => Exit::Violated,
            2 => Exit::Undecided,
            3 => Exit::NoProgress,
            _ => Exit::Harness,
        }
    }

    /// Whether it came to a verdict. One that did not is done again by whoever goes on: what was
    /// missing may be there by then.
    pub(crate) fn is_judged(&self) -> bool {
        self.ended() != Exit::Harness
    }

    /// The one that counts of two outcomes of one run: any that has a verdict, and of these the
    /// worse one. Of equals it is the shorter run, whoever tells them in which order.
    pub(crate) fn or<'a>(&'a self, other: &'a CaseOutcome) -> &'a CaseOutcome {
        let (one, two) = (self.ended(), other.ended());
        let is_other = match (self.is_judged(), other.is_judged()) {
            (false, _) => true,
            (true, false) => false,
            (true, true) if one == two => other.length() < self.length(),
            (true, true) => one.worse(two) == two,
        };
        if is_other { other } else { self }
    }

    /// What makes one run shorter than another.
    pub(super) fn length(&self) -> (u64, u64) {
        (self.took_ms, self.operations)
    }

    /// Which run it is of: with another plan it is another one.
    pub(crate) fn run(&self) -> (&str, &str) {
        (&self.case, &self.plan)
    }
}

impl Signature {
    /// What is wrong with a run, if anything is.
    ///
    /// # Errors
    /// If its history cannot be read.
    pub(crate) fn of(verdict: &Verdict, evidence: &Evidence) -> Result<Option<Self>, HistoryError> {
        let worst = decisive_finding(verdict);
        worst.map(|worst| worst.signature(evidence)).transpose()
    }
}

/// When the operation began that shows what is wrong, or the node ended; the last heal where it is
/// neither.
///
/// # Errors
/// If the history cannot be read.
pub(crate) fn violated_at(verdict: &Verdict, evidence: &Evidence) -> Result<Time, HistoryError> {
    match decisive_finding(verdict) {
        Some(finding) => finding.time(evidence),
        None => Ok(evidence.record.phases.last_heal),
    }
}

/// The finding that counts most.
struct DecisiveFinding<'a> {
    axis: &'static str,
    check: &'a str,
    says: &'a str,
    validity: Validity,
    anomaly: Option<&'a Anomaly>,
}

/// What convicts the target comes first, then what leaves it undecided; within these, the axes have
/// their order.
fn decisive_finding(verdict: &Verdict) -> Option<DecisiveFinding<'_>> {
    let rank = |(axis, answer): &(&str, &AxisVerdict)| match (*axis, answer.validity) {
        (_, Validity::Valid) | ("trace", Validity::Unknown) => 0,
        ("coverage", _) | (_, Validity::Unknown) => 1,
        ("progress", Validity::Invalid) => 2,
        (_, Validity::Invalid) => 3,
    };
    let wrong = verdict.answers().filter(|answer| rank(answer) > 0);
    // Of equals the first one counts.
    let (axis, answer) = wrong.min_by_key(|answer| Reverse(rank(answer)))?;
    let findings = answer.findings.iter();
    let findings = findings.filter(|finding| finding.validity == answer.validity);
    // That a node which has crashed does not serve is only what follows from it.
    let finding = findings.min_by_key(|finding| finding.check != UNPLANNED_DEATHS);
    Some(DecisiveFinding {
        axis,
        check: finding.map_or("", |finding| &finding.check),
        says: &answer.summary,
        validity: answer.validity,
        anomaly: finding.and_then(|finding| finding.anomalies.first()),
    })
}

impl DecisiveFinding<'_> {
    fn signature(&self, evidence: &Evidence) -> Result<Signature, HistoryError> {
        let kind = self.anomaly.map_or(self.check, |anomaly| &anomaly.kind);
        let cause = match self.death(evidence) {
            _ if self.validity == Validity::Unknown || self.axis == "coverage" => {
                // What follows explains it, and differs.
                let clause = self.says.split([':', ';']).next();
                masked(clause.unwrap_or_default())
            }
            Some(death) => masked(&death.last_output()),
            None if self.axis == "trace" => String::new(),
            None => cause(&evidence.record.faults, self.time(evidence)?),
        };
        Ok(Signature {
            axis: self.axis.to_owned(),
            kind: kind.to_owned(),
            cause,
        })
    }

    /// The end of a node, where that is what was found: the first anomaly is of the first death.
    fn death<'e>(&self, evidence: &'e Evidence) -> Option<&'e NodeDeath> {
        let first = unplanned_deaths(evidence).first().copied();
        first.filter(|_| self.check == UNPLANNED_DEATHS)
    }

    /// See [`violated_at`].
    fn time(&self, evidence: &Evidence) -> Result<Time, HistoryError> {
        if let Some(last) = self.anomaly.and_then(|anomaly| anomaly.events.iter().max()) {
            for event in evidence.history.events()? {
                let event = event?;
                if event.index == *last {
                    return Ok(event.time);
                }
            }
        }
        let died = self.death(evidence).map(|death| death.time);
        Ok(died.unwrap_or(evidence.record.phases.last_heal))
    }
}

/// The class of the fault that began last before that time.
fn cause(faults: &[FaultRecord], at: Time) -> String {
    let begun = faults.iter().filter(|record| record.effect.is_installed());
    let begun = begun.filter_map(|record| Some((record.window_ns?.0, record)));
    let last = begun
        .filter(|(from, _)| *from <= at.0)
        .max_by_key(|(from, _)| *from);
    last.map_or(String::new(), |(_, record)| {
        record.planned.fault.class().to_string()
    })
}

/// Words without their numbers and the run's folder, which differ from run to run.
fn masked(words: &str) -> String {
    let mut masked = String::new();
    let words = words.split_inclusive(' ');
    let words = words.map(|word| word.rsplit_once("/nodes/").map_or(word, |(_, file)| file));
    for sign in words.flat_map(str::chars) {
        match sign.is_ascii_digit() {
            true if masked.ends_with('#') => {}
            true => masked.push('#'),
            false => masked.push(sign),
        }
    }
    masked
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_nemesis::{Effect, PlannedFault, Proof, proof::Dropped};

    #[test]
    fn what_differs_from_run_to_run_is_no_cause() {
        let panic = |index, length| {
            format!(
                "it panicked: index out of bounds: the len is {length} but the index is {index}"
            )
        };
        assert_eq!(masked(&panic(12, 7)), masked(&panic(3, 100)));
        assert_ne!(masked("n1 is down"), masked("n1 is gone"));
    }

    #[test]
    fn a_violation_is_put_down_to_the_fault_that_began_last() {
        let record = |fault: &str, from| FaultRecord {
            planned: PlannedFault {
                id: 1,
                at_ms: 0,
                for_ms: 1,
                fault: fault.parse().unwrap(),
            },
            nodes: Vec::new(),
            window_ns: Some((from, from + 5)),
            effect: Effect::Installed(Proof::Cut(Dropped::default())),
            healed: true,
            met_by: Vec::new(),
        };
        let faults = [record("kill n1", 10), record("isolate n2", 20)];
        assert_eq!(cause(&faults, Time(30)), "partition");
        assert_eq!(cause(&faults, Time(19)), "kill");
        assert_eq!(cause(&faults, Time(9)), "");
    }

    #[test]
    fn a_crash_is_known_by_its_words_and_its_time() {
        let run = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/runs/earlier");
        let mut opened = Evidence::open(&run).unwrap();
        let death = serde_json::json!({
            "time": 3_000_000_000_u64, "node": "n2",
            "pid": 9, "status": "exit status: 65",
            "log_tail": ["/cases/a-1-0fe3/runs/a-1/nodes/n2/data/7.wal is corrupt; giving up"],
        });
        opened.evidence.record.deaths = vec![serde_json::from_value(death).unwrap()];
        let (load, effort) = (
            opened.evidence.plan.load(),
            ordeal_workloads::check::DEFAULT_BUDGET,
        );
        let judged = crate::run::judge("earlier", &opened.evidence, &*load, &effort);
        let mut verdict = judged.unwrap().verdict;
        verdict.consistency.validity = Validity::Valid;
        verdict.progress.findings[0].validity = Validity::Invalid;
        let signature = Signature::of(&verdict, &opened.evidence).unwrap().unwrap();
        assert_eq!(signature.kind, "unplanned_death");
        let words = "its last words: n#/data/#.wal is corrupt; giving up";
        assert_eq!(signature.cause, words);
        let at = violated_at(&verdict, &opened.evidence).unwrap();
        assert_eq!(at, Time(3_000_000_000));
    }
}
