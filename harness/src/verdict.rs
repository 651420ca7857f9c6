//! The verdict of a run, and the exit code that follows from it.
//!
//! Findings are grouped into categories called axes: consistency, durability, progress, coverage
//! and, for targets that give evidence from inside their nodes, assertions and trace.

pub(crate) use crate::output::exit::Exit;

use crate::config::guarantees::Guarantees;
use crate::config::span::Span;
use crate::config::version;
use crate::finding::axis::Axis;
use crate::finding::check::Check;
use crate::finding::facts::{
    AppliedExcuse, Convergence, EpisodeRef, Group, Hint, LiveViolation, LostFiles, Outcomes,
    OwnCommands, TraceGap,
};
use crate::finding::facts::{CutShort, Cutoff, Share, Unreached};
use crate::finding::known::KnownEntry;
use crate::finding::signature::Signature;
use crate::output::node_names::NodeNames;
use crate::target::build::Build;
use ordeal_checker::finding::{Anomaly, Finding};
use ordeal_checker::history::Time;
use ordeal_checker::verdict::Validity;
use ordeal_nemesis::internal::FaultKind;
use serde::{Deserialize, Serialize};

/// The result of a run, stored as `verdict.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Verdict {
    /// The version of the file format.
    pub(crate) format: u32,
    /// The version of ordeal that checked the run.
    pub(crate) ordeal: String,
    /// The commit from which that ordeal was built, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) ordeal_commit: Option<String>,
    /// The name of the run directory.
    pub(crate) run: String,
    /// The seed of all random choices.
    pub(crate) seed: u64,
    /// The name of the system under test.
    pub(crate) target: String,
    /// The name of the workload.
    pub(crate) workload: String,
    /// The name of the nemesis, which selects the faults.
    pub(crate) nemesis: String,
    /// The seeded defects that were enabled in the target. If there are any, a violation is
    /// expected.
    pub(crate) defects: Vec<String>,
    /// The guarantees that the run was checked for.
    #[serde(default, skip_serializing_if = "Guarantees::is_empty")]
    pub(crate) guarantees: Guarantees,
    /// The outcome of waiting for the nodes to agree before the final reads, if the run did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) convergence: Option<Convergence>,
    /// Whether the client history satisfies the workload's consistency model.
    pub(crate) consistency: AxisVerdict,
    /// Whether every acknowledged write survived.
    pub(crate) durability: AxisVerdict,
    /// Whether the cluster recovered within the time limit after the last heal.
    pub(crate) progress: AxisVerdict,
    /// Whether the planned faults were confirmed, and clients made progress while they were active.
    pub(crate) coverage: AxisVerdict,
    /// Whether the nodes' protocol events satisfy Raft's invariants, or `None` if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) trace: Option<AxisVerdict>,
    /// Whether the nodes' logs, SDK assertions and state digests show a violation, or `None` if the
    /// target has none of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) assertions: Option<AxisVerdict>,
    /// The number of operations with each outcome.
    pub(crate) operations: OperationCounts,
    /// The outcomes by function, and the most frequent errors. Older versions did not store them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) outcomes: Option<Outcomes>,
    /// The failures that do not count as violations, by excuse. Older versions did not store them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) excuses: Vec<AppliedExcuse>,
    /// The incidents, each the first anomaly of one object, grouped by workload and kind. They are
    /// in reporting order. Older versions did not store them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) groups: Vec<Group>,
    /// What the violations depend on, such as a rule of the client. Older versions did not store
    /// any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) hints: Vec<Hint>,
    /// The distinct violations, new ones first. Older versions did not store them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) findings: Vec<DistinctFinding>,
    /// The status that remains if all `findings` are known bugs that the user has accepted. The
    /// axes still count them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) with_known: Option<WithKnown>,
    /// The build that was tested. Older versions did not store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) build: Option<Build>,
    /// The limit on the whole run, if it left no time for a part of the plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) limit: Option<Span>,
    /// An estimate of the limit that has time for the whole plan, if `limit` had not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) sufficient_limit: Option<Span>,
    /// The episode in which the violation most likely came about, if the run has both.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) episode: Option<EpisodeRef>,
    /// All episodes in which it may have come about. Older versions stored only `episode`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) episodes: Vec<EpisodeRef>,
    /// The violation that stopped the run, if one did. Reports may start with another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) live_violation: Option<LiveViolation>,
    /// The reason why the run stopped early, if it did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) interrupted: Option<String>,
    /// The number of the signal that interrupted the run, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) signal: Option<u8>,
    /// The files that power losses changed, in order of time. Valid runs omit them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) lost_files: Vec<LostFiles>,
    /// Whether sync(2) and syncfs(2) had no effect on the simulated disks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) sync_ignored: bool,
    /// The durations of the run's phases.
    pub(crate) timing: Timing,
    /// Whether the `node` of each successful operation is the node that answered, and not only the
    /// one that the request was sent to. Use [`Verdict::knows_responders`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) responders_known: Option<bool>,
    /// Set if the user ran programs from an interactive prompt, which may have disturbed the
    /// cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) own_commands: Option<OwnCommands>,
    /// The faults and workloads that the run did not test. Older versions did not store them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) not_exercised: Option<NotExercised>,
    /// The clusters that have shared the run's episodes, if there were several.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) clusters: Vec<ClusterResult>,
}

/// The result of one of several clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClusterResult {
    pub(crate) number: u16,
    /// Whether the run directory has this cluster's evidence. The others are in `clusters/NUMBER`.
    pub(crate) is_shown: bool,
    /// The number of its episodes.
    pub(crate) episodes: usize,
    /// The exit code that it would have alone.
    pub(crate) exit: u8,
    pub(crate) has_findings: bool,
}

/// The violations of a run that have one signature, which identifies a bug across runs. They are
/// either all new, or all covered by one entry in the user's list of known findings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DistinctFinding {
    #[serde(flatten)]
    pub(crate) signature: Signature,
    /// The axis of the first of them.
    pub(crate) axis: Axis,
    /// The number of anomalies.
    pub(crate) count: usize,
    /// The time at which the first occurred.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) time: Option<Time>,
    /// The entry that covers them, if they are known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) known: Option<KnownEntry>,
    /// How the closest entry differs, if they are new although one nearly covers them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) near_miss: Option<String>,
    /// The report's sentence about the first. Only a campaign's journal has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) example: Option<String>,
}

/// The status of a run apart from its findings, which are all known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum WithKnown {
    Passed,
    /// A check was inconclusive, or the run exercised too little.
    Undecided,
}

impl From<WithKnown> for Exit {
    fn from(status: WithKnown) -> Self {
        match status {
            WithKnown::Passed => Exit::Known,
            WithKnown::Undecided => Exit::Undecided,
        }
    }
}

/// The fault classes, situations, workloads and standbys that a run did not exercise.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NotExercised {
    /// The classes without a confirmed fault.
    pub(crate) fault_classes: Vec<FaultKind>,
    /// The situations that a default run did not reach. Older versions did not store them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) situations: Vec<Unreached>,
    /// The workloads that the target supports, but of which no operation succeeded.
    pub(crate) workloads: Vec<String>,
    /// The standbys of a fixed primary that never answered a client, and so may not work at all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) standbys: Vec<String>,
}

/// The version of the `verdict.json` format that this program writes.
pub(crate) const FORMAT: u32 = 1;

/// The result of one axis, with its findings.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct AxisVerdict {
    /// The worst result among the findings.
    pub(crate) validity: Validity,
    /// The summaries of the findings that have the worst result, on one line.
    pub(crate) summary: String,
    /// The result of each check on this axis.
    pub(crate) findings: Vec<Finding>,
}

impl AxisVerdict {
    /// Returns the first finding of `check`.
    pub(crate) fn finding(&self, check: Check) -> Option<&Finding> {
        self.findings.iter().find(|finding| check.produced(finding))
    }

    /// Combines `findings` into an axis. Without findings the result is unknown, which happens only
    /// if a workload has no consistency or no durability check.
    pub(crate) fn of(findings: Vec<Finding>) -> Self {
        let worst = findings.iter().map(|finding| finding.validity).max();
        let worst_findings = findings
            .iter()
            .filter(|finding| Some(finding.validity) == worst);
        let summaries: Vec<String> = worst_findings
            .map(|finding| finding.details.to_string())
            .collect();
        AxisVerdict {
            validity: worst.unwrap_or(Validity::Unknown),
            summary: match worst {
                Some(_) => summaries.join("; "),
                None => "the workload has no such check".to_owned(),
            },
            findings,
        }
    }
}

/// The number of operations with each outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OperationCounts {
    /// The number of operations that succeeded.
    pub(crate) ok: u64,
    /// The number of operations that definitely had no effect.
    pub(crate) fail: u64,
    /// The number of indeterminate operations.
    pub(crate) info: u64,
    /// The number of operations that succeeded while at least one fault was active.
    pub(crate) ok_during_faults: u64,
}

impl OperationCounts {
    /// Returns the number of operations of all outcomes.
    pub(crate) fn total(&self) -> u64 {
        self.ok + self.fail + self.info
    }
}

/// The durations of a run's phases, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Timing {
    /// The time from the start of the command to the first acknowledged write.
    pub(crate) first_write_ms: u64,
    /// The duration of the main phase.
    pub(crate) main_ms: u64,
    /// The time from the last heal until every node had served a write and a read, or `None` if a
    /// node did not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) recovery_ms: Option<u64>,
    /// The time spent in the checks.
    pub(crate) checking_ms: u64,
}

impl Verdict {
    /// Returns the version and the commit of the ordeal that checked the run.
    pub(crate) fn checked_by(&self) -> String {
        version::label(&self.ordeal, self.ordeal_commit.as_deref())
    }

    /// Returns a copy for display, in which the nodes have their `names`.
    pub(crate) fn with_names(&self, names: &mut NodeNames) -> Self {
        Verdict {
            progress: names.apply(&self.progress),
            consistency: names.apply(&self.consistency),
            durability: names.apply(&self.durability),
            coverage: names.apply(&self.coverage),
            assertions: names.apply(&self.assertions),
            excuses: names.apply(&self.excuses),
            hints: names.apply(&self.hints),
            interrupted: self.interrupted.as_ref().map(|reason| names.rename(reason)),
            ..self.clone()
        }
    }

    /// Returns the episodes in which the violation may have come about.
    pub(crate) fn suspect_episodes(&self) -> &[EpisodeRef] {
        if self.episodes.is_empty() {
            self.episode.as_slice()
        } else {
            &self.episodes
        }
    }

    /// Returns true if the history names the node that answered each operation. In older runs, that
    /// holds only for the bundled node.
    pub(crate) fn knows_responders(&self) -> bool {
        self.responders_known.unwrap_or(self.target == "raft")
    }

    /// Returns the part of its plan that the run tested, if it was cut short.
    pub(crate) fn share(&self) -> Option<Share> {
        self.cut_short().map(|facts| facts.share)
    }

    /// Returns true if a failure kept the run from playing all of its episodes.
    pub(crate) fn was_ended_by_failure(&self) -> bool {
        self.cut_short()
            .is_some_and(|facts| facts.by == Cutoff::Failure)
    }

    /// Returns the share of a run that its limit ended before any part of the plan was tested.
    pub(crate) fn share_if_limit_left_nothing(&self) -> Option<Share> {
        let facts = self.cut_short()?;
        (facts.by == Cutoff::Limit && facts.share.tested == 0).then_some(facts.share)
    }

    fn cut_short(&self) -> Option<CutShort> {
        self.coverage.finding(Check::CutShort)?.details.get()
    }

    /// Returns the four axes that every run has, with their results, in display order.
    pub(crate) fn axes(&self) -> [(Axis, &AxisVerdict); 4] {
        [
            (Axis::Consistency, &self.consistency),
            (Axis::Durability, &self.durability),
            (Axis::Progress, &self.progress),
            (Axis::Coverage, &self.coverage),
        ]
    }

    /// Returns the four [axes](Self::axes), followed by the optional ones.
    pub(crate) fn all_axes(&self) -> impl Iterator<Item = (Axis, &AxisVerdict)> {
        let trace = self.trace.as_ref().map(|trace| (Axis::Trace, trace));
        let assertions = self
            .assertions
            .as_ref()
            .map(|axis| (Axis::Assertions, axis));
        self.axes().into_iter().chain(assertions).chain(trace)
    }

    /// Returns the axis of `group`, its example, and the finding that has it.
    pub(crate) fn example(&self, group: &Group) -> Option<(Axis, &Finding, &Anomaly)> {
        let (finding_index, anomaly_index) = group.first.example;
        let (axis, result) = self
            .all_axes()
            .find(|(axis, _)| *axis == group.first.axis)?;
        let finding = result.findings.get(finding_index)?;
        Some((axis, finding, finding.anomalies.get(anomaly_index)?))
    }

    /// Merges this recomputed verdict with the one that an older version stored, for a run
    /// directory that lacks some evidence. Only the consistency and durability checks that ran
    /// again replace their stored findings.
    pub(crate) fn merge_stored(self, stored: Verdict) -> Verdict {
        let merge_axis = |new: AxisVerdict, stored: AxisVerdict| {
            let mut findings = new.findings;
            let ran_again = |check: &str| findings.iter().any(|finding| finding.check == check);
            let kept = stored.findings.into_iter();
            let kept: Vec<Finding> = kept.filter(|old| !ran_again(&old.check)).collect();
            findings.extend(kept);
            AxisVerdict::of(findings)
        };
        Verdict {
            consistency: merge_axis(self.consistency, stored.consistency),
            durability: merge_axis(self.durability, stored.durability),
            groups: Vec::new(),
            ..stored
        }
    }

    /// Returns the exit status of the command. It is [`status`](Self::status), except that an
    /// interrupted run that did not fail exits with its signal, so that a shell loop over many runs
    /// stops.
    pub(crate) fn exit_status(&self) -> Exit {
        self.status().or_interrupted(self.signal)
    }

    /// Returns the overall result, in which known findings do not count as violations.
    pub(crate) fn status(&self) -> Exit {
        self.with_known.map_or_else(|| self.exit(), Exit::from)
    }

    /// Returns the result in which known findings count too. A violation takes precedence over a
    /// lack of progress, which takes precedence over an undecided result.
    pub(crate) fn exit(&self) -> Exit {
        let invalid = |axis: &AxisVerdict| axis.validity == Validity::Invalid;
        let valid = |axis: &AxisVerdict| axis.validity == Validity::Valid;

        let is_trace_invalid = self.trace.as_ref().is_some_and(invalid);
        // If the trace violates only liveness invariants, it explains the lack of progress.
        let has_no_safety_violation = |finding: &Finding| safety_violations(finding) == Some(0);
        let mut trace_findings = self.trace.iter().flat_map(|trace| &trace.findings);
        let trace_explains_stall = is_trace_invalid
            && !valid(&self.progress)
            && trace_findings.any(has_no_safety_violation);

        let has_violation = [&self.consistency, &self.durability]
            .into_iter()
            .chain(&self.assertions)
            .any(invalid);
        if has_violation || (is_trace_invalid && !trace_explains_stall) {
            Exit::Violated
        } else if invalid(&self.progress) || trace_explains_stall {
            Exit::NoProgress
        } else if self.axes().iter().all(|(_, axis)| valid(axis)) && !self.lacks_events() {
            Exit::Valid
        } else {
            Exit::Undecided
        }
    }

    /// Returns true if protocol events are missing or malformed, which keeps a run from passing.
    ///
    /// A trace that is undecided for another reason does not affect the exit code. Such a result
    /// comes from a target's own auditor, as do all traces in older verdicts.
    pub(crate) fn lacks_events(&self) -> bool {
        let mut findings = self.trace.iter().flat_map(|trace| &trace.findings);
        findings.any(|finding| finding.details.get::<TraceGap>().is_some())
    }
}

/// The field of a trace finding's details that affects the exit code.
#[derive(Deserialize)]
struct TraceViolations {
    safety_violations: u64,
}

/// Returns the number of safety violations that the trace `finding` reports, if it counts them.
fn safety_violations(finding: &Finding) -> Option<u64> {
    // Older verdicts, and auditors that use the first API, have the count only as a statistic.
    let untyped = || finding.statistics.get("safety_violations")?.as_u64();
    let typed = finding.details.get::<TraceViolations>();
    typed.map(|trace| trace.safety_violations).or_else(untyped)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::fuzz::{finding_files, fuzz};
    use crate::tests::stored_verdict;
    use Validity::{Invalid, Unknown, Valid};

    /// Returns a verdict whose four axes have these results.
    fn verdict(axes: [Validity; 4], signal: Option<u8>) -> Verdict {
        let mut verdict = stored_verdict();
        let axis = |result| Finding::new("", result, &"");
        [
            verdict.consistency,
            verdict.durability,
            verdict.progress,
            verdict.coverage,
        ] = axes.map(|result| AxisVerdict::of(vec![axis(result)]));
        verdict.trace = None;
        verdict.signal = signal;
        verdict
    }

    #[test]
    fn exit_follows_the_most_severe_axis_and_then_the_signal() {
        for (axes, signal, code) in [
            ([Valid; 4], None, 0),
            ([Invalid, Unknown, Invalid, Unknown], None, 1),
            ([Unknown, Invalid, Valid, Valid], None, 1),
            ([Unknown, Valid, Invalid, Valid], None, 3),
            ([Unknown, Valid, Valid, Valid], None, 2),
            ([Valid, Valid, Valid, Invalid], None, 2),
            ([Valid; 4], Some(2), 130),
            ([Valid, Valid, Valid, Unknown], Some(15), 143),
            ([Valid, Invalid, Valid, Unknown], Some(2), 1),
            ([Valid, Valid, Invalid, Valid], Some(2), 3),
        ] {
            assert_eq!(verdict(axes, signal).exit_status().code(), code, "{axes:?}");
        }
    }

    #[test]
    fn liveness_violation_without_progress_exits_with_no_progress() {
        for (violations, expected) in [(0, Exit::NoProgress), (1, Exit::Violated)] {
            let counts = serde_json::json!({ "safety_violations": violations });
            let typed = Finding::new("trace", Invalid, &counts);
            let mut untyped = Finding::new("trace", Invalid, &"");
            untyped.statistics = serde_json::from_value(counts).unwrap();
            for finding in [typed, untyped] {
                let mut verdict = verdict([Valid, Valid, Unknown, Valid], None);
                verdict.trace = Some(AxisVerdict::of(vec![finding]));
                assert_eq!(verdict.exit(), expected);
            }
        }
    }

    #[test]
    fn axis_summary_joins_the_worst_findings() {
        let findings = [(Valid, "fine"), (Invalid, "bad"), (Invalid, "worse")];
        let axis = AxisVerdict::of(
            findings
                .map(|(validity, text)| Finding::new("", validity, &text))
                .into(),
        );
        assert_eq!((axis.validity, &*axis.summary), (Invalid, "bad; worse"));
        assert_eq!(AxisVerdict::of(Vec::new()).validity, Unknown);
    }

    #[test]
    fn fuzzed_verdicts_round_trip() {
        // Keep one anomaly per finding, because the others add no structure.
        let kept = finding_files("verdict.json").into_iter().map(|text| {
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
