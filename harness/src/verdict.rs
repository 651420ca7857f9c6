//! The verdict: four axes, each with its findings, and the exit code that follows.

use ordeal_checker::finding::{Anomaly, Finding};
use ordeal_checker::verdict::Validity;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::fmt;

/// What a run amounts to. Plain data: `verdict.json` is this and nothing else.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Verdict {
    /// Version of this format.
    pub(crate) format: u32,
    /// Version of ordeal that judged.
    pub(crate) ordeal: String,
    /// The folder's name.
    pub(crate) run: String,
    /// The seed everything was derived from.
    pub(crate) seed: u64,
    /// What was put on trial.
    pub(crate) target: String,
    /// What clients did.
    pub(crate) workload: String,
    /// What was done to it.
    pub(crate) nemesis: String,
    /// Defects that were switched on in the target; a violation is then expected.
    pub(crate) defects: Vec<String>,
    /// Is the client history what the workload promises?
    pub(crate) consistency: AxisVerdict,
    /// Is every acknowledged write still there?
    pub(crate) durability: AxisVerdict,
    /// Did the cluster serve again within the bound after healing?
    pub(crate) progress: AxisVerdict,
    /// Did the planned faults really happen, and did clients really work while they did?
    pub(crate) coverage: AxisVerdict,
    /// Do the nodes' own records break a rule that must always hold? Absent where they keep none.
    /// What is certain convicts as what clients saw does; what is not changes nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) trace: Option<AxisVerdict>,
    /// What clients did, in figures.
    pub(crate) operations: OperationCounts,
    /// Why the run ended before its time, if it did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) interrupted: Option<String>,
    /// The signal that asked for an end, if one did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) signal: Option<u8>,
    /// How long things took, in milliseconds on the run's clock.
    pub(crate) timing: Timing,
}

/// The check that asks every node to serve again.
pub(crate) const RECOVERY: &str = "recovery";

/// The format that this version writes.
pub(crate) const FORMAT: u32 = 1;

/// The answer on one axis and what it rests on.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct AxisVerdict {
    /// The worst of the findings.
    pub(crate) validity: Validity,
    /// One line that stands alone.
    pub(crate) summary: String,
    /// What was looked at.
    pub(crate) findings: Vec<Finding>,
}

impl AxisVerdict {
    /// The axis as its findings have it; unknown where there are none.
    /// Only consistency and durability can be without findings, which are the workload's.
    pub(crate) fn of(findings: Vec<Finding>) -> Self {
        let worst = findings.iter().map(|finding| finding.validity).max();
        let alike = findings.iter().filter(|one| Some(one.validity) == worst);
        let says: Vec<String> = alike.map(|one| one.details.to_string()).collect();
        AxisVerdict {
            validity: worst.unwrap_or(Validity::Unknown),
            summary: match worst {
                Some(_) => says.join("; "),
                None => "this workload has no check for it".to_owned(),
            },
            findings,
        }
    }
}

/// How many operations ended how.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OperationCounts {
    /// Happened.
    pub(crate) ok: u64,
    /// Did not happen.
    pub(crate) fail: u64,
    /// Unknown.
    pub(crate) info: u64,
    /// Happened while at least one fault was installed.
    pub(crate) ok_during_faults: u64,
}

impl OperationCounts {
    /// However they ended.
    pub(crate) fn total(&self) -> u64 {
        self.ok + self.fail + self.info
    }
}

/// How long things took, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Timing {
    /// From the start of the command to the first acknowledged write.
    pub(crate) first_write_ms: u64,
    /// From the first to the last operation of the main phase.
    pub(crate) main_ms: u64,
    /// From the last heal until every node served a write and a read; absent if not all did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) recovery_ms: Option<u64>,
    /// Spent in the checks.
    pub(crate) checking_ms: u64,
}

impl Verdict {
    /// The axes in the order in which they are told, with what they rest on.
    pub(crate) fn axes(&self) -> [(&'static str, &AxisVerdict); 4] {
        [
            ("consistency", &self.consistency),
            ("durability", &self.durability),
            ("progress", &self.progress),
            ("coverage", &self.coverage),
        ]
    }

    /// The axes, and behind them what the nodes' own records say.
    pub(crate) fn answers(&self) -> impl Iterator<Item = (&'static str, &AxisVerdict)> {
        let trace = self.trace.as_ref().map(|trace| ("trace", trace));
        self.axes().into_iter().chain(trace)
    }

    /// This verdict, of a run that an earlier version left: what is not in its folder stands as it
    /// was told then.
    pub(crate) fn over(self, before: Verdict) -> Verdict {
        let over = |new: AxisVerdict, before: AxisVerdict| {
            let mut findings = new.findings;
            let is_new = |check: &str| findings.iter().any(|finding| finding.check == check);
            let kept = before.findings.into_iter();
            let kept: Vec<Finding> = kept.filter(|old| !is_new(&old.check)).collect();
            findings.extend(kept);
            AxisVerdict::of(findings)
        };
        Verdict {
            consistency: over(self.consistency, before.consistency),
            durability: over(self.durability, before.durability),
            ..before
        }
    }

    /// How the command ends: as the verdict has it, but an interrupted run that convicts nobody
    /// ends with the signal, so that a loop over many runs ends with it.
    pub(crate) fn ends_with(&self) -> Exit {
        self.exit().or_interrupted(self.signal)
    }

    /// What it amounts to: a violation outranks everything, lost progress outranks not knowing.
    pub(crate) fn exit(&self) -> Exit {
        let invalid = |axis: &AxisVerdict| axis.validity == Validity::Invalid;
        let valid = |axis: &AxisVerdict| axis.validity == Validity::Valid;
        let is_broken = self.trace.as_ref().is_some_and(invalid);
        // A trace that breaks rules of liveness only tells why there was no progress.
        let is_safe =
            |found: &Finding| found.statistics.get("safety_violations") == Some(&0.into());
        let mut traced = self.trace.iter().flat_map(|trace| &trace.findings);
        let is_stuck = is_broken && !valid(&self.progress) && traced.any(is_safe);
        if invalid(&self.consistency) || invalid(&self.durability) || is_broken && !is_stuck {
            Exit::Violated
        } else if invalid(&self.progress) || is_stuck {
            Exit::NoProgress
        } else if self.axes().iter().all(|(_, axis)| valid(axis)) {
            Exit::Valid
        } else {
            Exit::Undecided
        }
    }
}

/// How a command ends, for scripts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exit {
    /// All four axes are valid.
    Valid,
    /// Consistency or durability is violated.
    Violated,
    /// Undecided: a checker's budget was spent, or coverage was too thin to mean anything.
    Undecided,
    /// The cluster did not serve again in time.
    NoProgress,
    /// This signal asked for an end, and until then nothing was found.
    Interrupted(u8),
    /// Bad usage or a bad plan: nothing was started.
    Usage,
    /// The harness failed; that says nothing about the target.
    Harness,
}

impl Exit {
    /// What it says of the target.
    pub(crate) fn validity(self) -> Validity {
        match self {
            Exit::Valid => Validity::Valid,
            Exit::Violated | Exit::NoProgress => Validity::Invalid,
            _ => Validity::Unknown,
        }
    }

    /// The process's exit code.
    pub(crate) fn code(self) -> u8 {
        match self {
            Exit::Valid => 0,
            Exit::Violated => 1,
            Exit::Undecided => 2,
            Exit::NoProgress => 3,
            Exit::Usage => 64,
            Exit::Harness => 70,
            // As a shell tells of who was killed by it.
            Exit::Interrupted(signal) => 128 | signal,
        }
    }

    /// How much it counts: a violation outranks everything, not knowing only those that convict
    /// nobody.
    pub(crate) fn severity(self) -> u8 {
        match self {
            Exit::Violated => 6,
            Exit::NoProgress => 5,
            Exit::Harness => 4,
            Exit::Usage => 3,
            Exit::Undecided => 2,
            Exit::Interrupted(_) => 1,
            Exit::Valid => 0,
        }
    }

    /// The one that counts of two; of equals this one.
    pub(crate) fn worse(self, other: Exit) -> Exit {
        std::cmp::max_by_key(other, self, |exit| exit.severity())
    }

    /// The signal, where one asked for an end and nobody is convicted.
    pub(crate) fn or_interrupted(self, signal: Option<u8>) -> Exit {
        match (self, signal) {
            (Exit::Valid | Exit::Undecided, Some(signal)) => Exit::Interrupted(signal),
            _ => self,
        }
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Exit::Valid => "valid",
            Exit::Violated => "violated",
            Exit::Undecided => "undecided",
            Exit::NoProgress => "no progress",
            Exit::Usage => "bad usage",
            Exit::Harness => "the harness failed",
            Exit::Interrupted(_) => "interrupted",
        })
    }
}

/// A finding of one of the harness's own checks, without anomalies.
pub(crate) fn new_finding<'a>(
    check: &str,
    validity: Validity,
    summary: String,
    statistics: impl IntoIterator<Item = (&'a str, Value)>,
) -> Finding {
    let named = |(name, value): (&str, Value)| (name.to_owned(), value);
    let mut finding = Finding::new(check, validity, &summary);
    finding.statistics = statistics.into_iter().map(named).collect();
    finding
}

/// An anomaly that no operation of the history witnesses.
pub(crate) fn new_anomaly(kind: &str, message: String) -> Anomaly {
    Anomaly::new(kind, &message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fuzz::{fuzz, kept};

    fn axis(validity: Validity) -> AxisVerdict {
        AxisVerdict {
            validity,
            summary: String::new(),
            findings: Vec::new(),
        }
    }

    fn exit(axes: [Validity; 4]) -> Exit {
        verdict(axes, None).exit()
    }

    fn verdict(axes: [Validity; 4], signal: Option<u8>) -> Verdict {
        let [consistency, durability, progress, coverage] = axes.map(axis);
        Verdict {
            format: FORMAT,
            ordeal: String::new(),
            run: String::new(),
            seed: 0,
            target: String::new(),
            workload: String::new(),
            nemesis: String::new(),
            defects: Vec::new(),
            consistency,
            durability,
            progress,
            coverage,
            trace: None,
            operations: OperationCounts::default(),
            interrupted: None,
            signal,
            timing: Timing::default(),
        }
    }

    #[test]
    fn a_violation_outranks_everything_and_unknown_is_no_pass() {
        use Validity::{Invalid, Unknown, Valid};
        assert_eq!(exit([Valid, Valid, Valid, Valid]), Exit::Valid);
        assert_eq!(exit([Invalid, Unknown, Invalid, Unknown]), Exit::Violated);
        assert_eq!(exit([Unknown, Invalid, Valid, Valid]), Exit::Violated);
        assert_eq!(exit([Unknown, Valid, Invalid, Valid]), Exit::NoProgress);
        assert_eq!(exit([Unknown, Valid, Valid, Valid]), Exit::Undecided);
        assert_eq!(exit([Valid, Valid, Valid, Invalid]), Exit::Undecided);
    }

    #[test]
    fn the_nodes_own_records_convict_and_never_leave_a_run_undecided() {
        let valid = [Validity::Valid; 4];
        let with = |trace| Verdict {
            trace: Some(axis(trace)),
            ..verdict(valid, None)
        };
        assert_eq!(with(Validity::Invalid).exit(), Exit::Violated);
        assert_eq!(with(Validity::Unknown).exit(), Exit::Valid);
    }

    #[test]
    fn an_interrupted_run_ends_with_its_signal_unless_it_convicts() {
        use Validity::{Invalid, Unknown, Valid};
        let ends_with = |axes, signal| verdict(axes, signal).ends_with().code();
        let valid = [Valid; 4];
        assert_eq!(ends_with(valid, None), 0);
        assert_eq!(ends_with(valid, Some(2)), 130);
        assert_eq!(ends_with([Valid, Valid, Valid, Unknown], Some(15)), 143);
        assert_eq!(ends_with([Valid, Invalid, Valid, Unknown], Some(2)), 1);
        assert_eq!(ends_with([Valid, Valid, Invalid, Valid], Some(2)), 3);
    }

    #[test]
    fn an_axis_says_what_its_worst_findings_say() {
        let finding = |validity, summary: &str| Finding::new("", validity, &summary);
        let findings = vec![
            finding(Validity::Valid, "fine"),
            finding(Validity::Invalid, "bad"),
            finding(Validity::Invalid, "worse"),
        ];
        let axis = AxisVerdict::of(findings);
        assert_eq!(
            (axis.validity, axis.summary.as_str()),
            (Validity::Invalid, "bad; worse")
        );
        let empty = AxisVerdict::of(Vec::new());
        assert_eq!(empty.validity, Validity::Unknown);
        assert_eq!(empty.summary, "this workload has no check for it");
    }

    #[test]
    fn verdicts_fuzzed() {
        // A long list of anomalies is the same thing again and again.
        let kept = kept("verdict.json").into_iter().map(|text| {
            let mut verdict: Verdict = serde_json::from_str(&text).unwrap();
            let axes = [&mut verdict.consistency, &mut verdict.durability];
            let findings = axes.into_iter().flat_map(|axis| &mut axis.findings);
            findings.for_each(|finding| finding.anomalies.truncate(1));
            serde_json::to_string_pretty(&verdict).unwrap()
        });
        fuzz("verdicts", kept, |text| {
            let Ok(verdict) = serde_json::from_str::<Verdict>(text) else {
                return false;
            };
            verdict.exit();
            let stored = serde_json::to_string(&verdict).unwrap();
            assert_eq!(serde_json::from_str::<Verdict>(&stored).unwrap(), verdict);
            true
        });
    }
}
