//! The headline of a verdict, and the order in which its anomalies are reported.
//!
//! A verdict has one *axis* for each category of checks, such as consistency or progress. The
//! `Trace` axis checks the protocol events that the nodes report. A finding is *known* if the user
//! has accepted it.

use super::figure::listed;
use crate::config::guarantees::{Guarantees, NO_PERSISTENCE};
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::axis::Axis;
use crate::finding::check::Check;
use crate::finding::details;
use crate::finding::facts::Unreached;
use crate::finding::facts::{CommandCoverage, ShareUnit};
use crate::verdict::{AxisVerdict, Exit, NotExercised, Verdict};
use ordeal_checker::finding::{Anomaly, Finding};
use ordeal_checker::render::grouped;
use ordeal_checker::verdict::Validity;
use ordeal_nemesis::internal::FaultKind;
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// Returns the first word of the report of a run or a campaign.
pub(super) fn title(exit: Exit) -> &'static str {
    match exit {
        Exit::Valid => "Valid",
        Exit::Known => "Known",
        Exit::Violated => "Violated",
        Exit::NoProgress => "No progress",
        Exit::Undecided | Exit::Interrupted(_) => "Undecided",
        Exit::Usage | Exit::Harness => "Failed",
    }
}

/// Returns the style class of a result. Known findings do not get the color of a valid result.
pub(super) fn status_class(exit: Exit) -> Validity {
    match exit {
        Exit::Known => Validity::Unknown,
        _ => exit.validity(),
    }
}

/// Returns the phrase that follows the [`title`] of a run.
pub(super) fn headline(verdict: &Verdict) -> String {
    let has_failed = |check: Check| failed(&verdict.progress).any(|found| check.produced(found));
    // If the run was cut short, the headline names the part of the plan that was tested.
    let share = verdict.share();
    let scope = share.map_or_else(String::new, |share| format!(" in {share}"));
    let reason = match verdict.status() {
        Exit::Known => return format!("all findings{scope} are known"),
        Exit::Undecided if verdict.with_known.is_some() => {
            let reason = undecided_reason(verdict);
            return format!("all findings{scope} are known, but {reason}");
        }
        Exit::Valid => return valid_headline(verdict, &scope),
        Exit::Violated => return violated_headline(verdict),
        // A crash comes first, because it also explains a failed recovery.
        Exit::NoProgress if has_failed(Check::UnplannedDeaths) => "a node exited unexpectedly",
        Exit::NoProgress if has_failed(Check::Recovery) || has_failed(Check::Groups) => {
            "the cluster did not recover after healing"
        }
        Exit::NoProgress if has_failed(Check::Stalls) => "a node stopped serving",
        Exit::NoProgress if has_failed(Check::Expectations) => "an expectation failed",
        Exit::NoProgress if has_failed(Check::Availability) => "too few operations succeeded",
        Exit::NoProgress => "the cluster stopped making progress",
        _ => return undecided_headline(verdict, &scope),
    };
    reason.to_owned()
}

/// Summarizes a run that has neither passed nor failed. If its limit left no time to test anything,
/// the absence of violations means nothing, so the headline names only the limit.
fn undecided_headline(verdict: &Verdict, scope: &str) -> String {
    let Some((limit, share)) = verdict.limit.zip(verdict.share_if_limit_left_nothing()) else {
        return format!("{NO_VIOLATIONS}{scope}, but {}", undecided_reason(verdict));
    };
    let part = match share.unit {
        ShareUnit::Episodes | ShareUnit::Rounds => "episode",
        ShareUnit::Seconds => "fault",
    };
    let enough = verdict.sufficient_limit;
    let advice = enough.map_or_else(String::new, |enough| format!("; try --limit {enough}"));
    format!("--limit {limit} left no time to test any {part}{advice}")
}

/// Summarizes a run with a violation. If the first reported anomaly is a broken protocol invariant,
/// the headline starts with that, and then names what the clients saw.
fn violated_headline(verdict: &Verdict) -> String {
    let first_axis = verdict.groups.first().map(|group| group.first.axis);
    let starts_with_invariant = first_axis == Some(Axis::Trace);
    match violations(&verdict.consistency, Some(&verdict.durability)) {
        Some(seen) if starts_with_invariant => format!("{WRONG_STEP}, and {seen}"),
        Some(seen) => seen,
        None if starts_with_invariant => WRONG_STEP.to_owned(),
        None => internal_violation(verdict).to_owned(),
    }
}

/// Summarizes a valid run. `scope` names its share of the plan, or is empty.
fn valid_headline(verdict: &Verdict, scope: &str) -> String {
    let commands = verdict.coverage.finding(Check::TestCommands);
    let command_facts = commands.and_then(|finding| finding.details.get::<CommandCoverage>());
    if command_facts.is_some_and(|facts| facts.assertions == 0) {
        format!(
            "no test command failed{scope}, but no assertion was seen and no history was checked"
        )
    } else if commands.is_some() {
        format!("no assertion or test command failed{scope}; no history was checked")
    } else if verdict.consistency.finding(Check::NoHistory).is_some() {
        format!(
            "every node recovered{scope}; without a workload, there is no verdict on consistency"
        )
    } else {
        format!("{NO_VIOLATIONS}{scope}")
    }
}

/// Returns the headline for a history that was checked without the rest of its run.
pub(super) fn history_headline(
    exit: Exit,
    consistency: &AxisVerdict,
    durability: Option<&AxisVerdict>,
) -> String {
    violations(consistency, durability).unwrap_or_else(|| match exit {
        Exit::Valid => NO_VIOLATIONS.to_owned(),
        _ => format!("{NO_VIOLATIONS}, but a check was inconclusive"),
    })
}

/// Names a violation that is not in the client history, such as a failed assertion inside a node.
fn internal_violation(verdict: &Verdict) -> &'static str {
    let findings = verdict.assertions.iter().flat_map(failed);
    let mut anomalies = findings.flat_map(|finding| &finding.anomalies);
    match anomalies
        .next()
        .map(|anomaly| AnomalyKind::named(&anomaly.kind))
    {
        None => WRONG_STEP,
        Some(AnomalyKind::FailedAssertion) => "an assertion inside a node failed",
        Some(AnomalyKind::FailedCommand) => "a test command failed",
        Some(AnomalyKind::DivergedState) => "the replicas diverged",
        Some(AnomalyKind::UnrequestedMembership) => "the members changed without a request",
        Some(_) => "a node's log reports an error",
    }
}

pub(super) const NO_VIOLATIONS: &str = "no violations found";
pub(super) const WRONG_STEP: &str = "a node broke an invariant";

fn failed(axis: &AxisVerdict) -> impl Iterator<Item = &Finding> {
    let findings = axis.findings.iter();
    findings.filter(|finding| finding.validity == Validity::Invalid)
}

/// Returns the property that `finding` checked. An older verdict does not store the property, which
/// is then known only for the linearizability check.
fn property(finding: &Finding) -> Option<&str> {
    let check = Check::Linearizability
        .produced(finding)
        .then_some(finding.check.as_str());
    finding.property.as_deref().or(check)
}

/// Names the guarantees that the client history violates, if any.
fn violations(consistency: &AxisVerdict, durability: Option<&AxisVerdict>) -> Option<String> {
    let mut violated: Vec<&str> = Vec::new();
    for property in failed(consistency).filter_map(property) {
        if !violated.contains(&property) {
            violated.push(property);
        }
    }
    if violated.is_empty() && consistency.validity == Validity::Invalid {
        violated.push("its consistency model");
    }
    if durability.is_some_and(|axis| axis.validity == Validity::Invalid) {
        violated.push("durability");
    }
    (!violated.is_empty()).then(|| format!("the history violates {}", listed(&violated)))
}

/// Explains why a run without violations is not valid.
fn undecided_reason(verdict: &Verdict) -> &'static str {
    // The recovery check is skipped only if a fault is still active.
    let is_skipped =
        |finding: &Finding| Check::Recovery.produced(finding) && details::is_skipped(finding);
    if verdict.progress.findings.iter().any(is_skipped) {
        "a fault could not be healed"
    } else if verdict.lacks_events() {
        "the nodes' protocol events could not be checked"
    } else if verdict.interrupted.is_some() {
        "the run stopped early"
    } else if verdict.coverage.validity != Validity::Valid {
        "the run exercised too little"
    } else if verdict.convergence.is_some_and(|wait| wait.is_cut_short) {
        "--limit ended the wait for the nodes to agree"
    } else {
        "a check was inconclusive"
    }
}

/// An anomaly with its axis and the result of its finding.
pub(super) type RankedAnomaly<'a> = (Axis, Validity, &'a Anomaly);

/// Returns the anomalies of `verdict`; see [`rank`].
pub(super) fn anomalies(verdict: &Verdict) -> Vec<RankedAnomaly<'_>> {
    rank(verdict.all_axes())
}

/// Sorts the anomalies of `axes` for a list without groups.
///
/// Violations come before undecided results. The first anomaly of each kind comes before all
/// repetitions, so that a hundred stale reads do not hide one lost write. The anomalies of valid
/// findings, such as a single fault without effect, are omitted.
pub(super) fn rank<'a>(
    axes: impl IntoIterator<Item = (Axis, &'a AxisVerdict)>,
) -> Vec<RankedAnomaly<'a>> {
    let mut ranked = Vec::new();
    let mut kinds = BTreeSet::new();
    for (name, axis) in axes {
        let findings = axis.findings.iter();
        for finding in findings.filter(|finding| finding.validity > Validity::Valid) {
            for anomaly in &finding.anomalies {
                let is_repeated = !kinds.insert((name, &anomaly.kind));
                let order = (Reverse(finding.validity), is_repeated);
                ranked.push((order, (name, finding.validity, anomaly)));
            }
        }
    }
    ranked.sort_by_key(|(order, _)| *order);
    ranked.into_iter().map(|(_, anomaly)| anomaly).collect()
}

/// Formats the operation totals: `4,210 ok (2,002 under faults), 112 failed, 31 indeterminate`.
pub(super) fn outcomes(verdict: &Verdict) -> String {
    let counts = &verdict.operations;
    let [ok, fail, info] = [counts.ok, counts.fail, counts.info].map(grouped);
    let under_faults = grouped(counts.ok_during_faults);
    format!("{ok} ok ({under_faults} under faults), {fail} failed, {info} indeterminate")
}

/// Returns the labeled notes on the limits of a run's coverage. They list either the tested or the
/// untested fault classes, whichever are fewer.
pub(super) fn not_exercised(
    missing: &NotExercised,
    guarantees: &Guarantees,
) -> Vec<(&'static str, String)> {
    // `released` is `None` for the kinds of fault that are not a `FaultClass`. Few targets support
    // those, so one that is not listed as missing may not have been tested either. They are
    // therefore never named as tested.
    let is_named =
        |class: &&FaultKind| class.released().is_some() || missing.fault_classes.contains(class);
    let classes = FaultKind::ALL.iter().filter(is_named);
    let (absent, present): (Vec<&FaultKind>, Vec<_>) =
        classes.partition(|class| missing.fault_classes.contains(class));
    let names =
        |classes: &[&FaultKind]| Vec::from_iter(classes.iter().map(ToString::to_string)).join(", ");
    // The classes that the target's guarantees rule out are listed apart, with that reason.
    let (excluded, absent): (Vec<&FaultKind>, Vec<_>) = absent
        .into_iter()
        .partition(|class| guarantees.excludes(**class));
    let excluded =
        (!excluded.is_empty()).then(|| format!("{}, because {NO_PERSISTENCE}", names(&excluded)));

    let (tested, faults) = match (absent.len(), present.len()) {
        (0, _) => (None, None),
        (_, 0) => (Some("without faults".to_owned()), None),
        _ if absent.len() > present.len() => {
            (Some(format!("faults: only {}", names(&present))), None)
        }
        _ => (None, Some(format!("faults: {}", names(&absent)))),
    };
    let workloads = &missing.workloads;
    let workloads = (!workloads.is_empty()).then(|| format!("workloads: {}", workloads.join(", ")));
    let standbys = &missing.standbys;
    let standbys = (!standbys.is_empty())
        .then(|| format!("{}, which answered no client", standbys.join(", ")));
    let untested = excluded.into_iter().chain(faults);
    let untested = untested
        .chain(unreached_situations(missing))
        .chain(workloads)
        .chain(standbys);
    let untested = untested.reduce(|all, part| format!("{all}; {part}"));
    let notes = [("tested", tested), ("not tested", untested)].into_iter();
    notes
        .filter_map(|(label, text)| Some((label, text?)))
        .collect()
}

/// Lists the situations that a run did not reach, except for those that another gap implies.
fn unreached_situations(missing: &NotExercised) -> Option<String> {
    let lacks_snapshot = |other: &Unreached| matches!(other, Unreached::Snapshot { .. });
    let is_implied = |situation: &Unreached| match situation {
        Unreached::DiskError => missing.fault_classes.contains(&FaultKind::Disk),
        Unreached::BrokenConnection => missing.fault_classes.contains(&FaultKind::Packet),
        Unreached::CrashAtSnapshot => missing.situations.iter().any(lacks_snapshot),
        Unreached::ReturnAsLeader | Unreached::Snapshot { .. } => false,
    };
    let listed = missing.situations.iter().filter(|it| !is_implied(it));
    listed
        .map(ToString::to_string)
        .reduce(|all, next| format!("{all}, {next}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::finding::facts::{ProbeCutShort, RecoveryOutcome, RecoverySummary, Unhealed};
    use crate::report::sample::{Sample, valid};

    fn axis(check: &str, validity: Validity) -> AxisVerdict {
        let mut finding = valid(check, "");
        finding.validity = validity;
        AxisVerdict::of(vec![finding])
    }

    fn skipped_recovery() -> AxisVerdict {
        let unhealed = Unhealed::default();
        let facts = RecoverySummary {
            nodes: 3,
            bound_ms: 1,
            outcome: RecoveryOutcome::Skipped { unhealed },
            untested: Vec::new(),
            tcp_backoff_ms: None,
            overload: None,
        };
        AxisVerdict::of(vec![Check::Recovery.finding(Validity::Unknown, &facts)])
    }

    #[test]
    fn shortened_probe_is_not_blamed_on_a_heal() {
        let mut verdict = Sample::small().verdict;
        verdict.interrupted = Some(String::new());
        let early_stop = undecided_reason(&verdict);
        let facts = ProbeCutShort {
            after_outage: true,
            after_violation: false,
        };
        let finding = Check::Recovery.finding(Validity::Unknown, &facts);
        verdict.progress = AxisVerdict::of(vec![finding]);
        assert_eq!(undecided_reason(&verdict), early_stop);
    }

    #[test]
    fn headline_names_the_most_severe_result() {
        use Validity::{Invalid, Unknown};
        let steps: [fn(&mut Verdict); 11] = [
            |_| {},
            |verdict| verdict.consistency.validity = Unknown,
            |verdict| verdict.coverage.validity = Invalid,
            |verdict| verdict.interrupted = Some(String::new()),
            |verdict| verdict.progress = skipped_recovery(),
            |verdict| verdict.progress = axis("expectations", Invalid),
            |verdict| verdict.progress = axis("unplanned_deaths", Invalid),
            |verdict| verdict.progress = axis(Check::Recovery.name(), Invalid),
            |verdict| verdict.trace = Some(axis("trace", Invalid)),
            |verdict| verdict.durability.validity = Invalid,
            |verdict| verdict.consistency = Sample::violated().verdict.consistency,
        ];
        let mut verdict = Sample::small().verdict;
        let lines = steps.map(|step| {
            step(&mut verdict);
            format!("{}: {}", title(verdict.exit()), headline(&verdict))
        });
        insta::assert_snapshot!(lines.join("\n"));
    }

    #[test]
    fn first_anomaly_of_each_kind_precedes_repetitions() {
        let mut sample = Sample::violated();
        let anomaly = |kind: &str, key: &str| Anomaly::new(kind, &"").with_key(key.to_owned());
        sample.verdict.consistency.findings[0].anomalies = vec![
            anomaly("stale_read", "k1"),
            anomaly("stale_read", "k2"),
            anomaly("lost_write", "k3"),
        ];
        let all = anomalies(&sample.verdict);
        let keys = all
            .iter()
            .filter_map(|(.., anomaly)| anomaly.key.as_deref());
        assert_eq!(keys.collect::<Vec<_>>(), ["k1", "k3", "k2"]);
        // The anomalies of a valid finding are omitted.
        sample.verdict.consistency.findings[0].validity = Validity::Valid;
        assert_eq!(anomalies(&sample.verdict).len(), 0);
    }
}
