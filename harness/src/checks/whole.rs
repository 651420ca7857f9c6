//! Combines the verdicts of the clusters of one run into the verdict of the whole.
//!
//! The whole has the worst result of each check, and the coverage of all clusters together. Its
//! anomalies refer to one history, so it keeps only those of the *deciding* cluster, which has the
//! worst result. It names the findings of the others, whose own verdicts have the details.

mod coverage;

use super::distinct::status_with_known;
use crate::finding::check::Check;
use crate::finding::facts::{AppliedExcuse, Outcomes};
use crate::plan::Plan;
use crate::verdict::{AxisVerdict, ClusterResult, Exit, Verdict, WithKnown};
use ordeal_checker::finding::{Counts, Finding, Validity};
use std::cmp::Reverse;

/// One cluster of a run.
pub(crate) struct Cluster {
    /// Its position among the clusters, from 1.
    pub(crate) number: u16,
    pub(crate) plan: Plan,
    pub(crate) verdict: Verdict,
}

/// Returns the cluster whose evidence the verdict of the whole should show.
pub(crate) fn deciding(clusters: &[Cluster]) -> Option<&Cluster> {
    clusters.iter().min_by_key(|cluster| {
        let verdict = &cluster.verdict;
        let severity = match verdict.status() {
            Exit::Violated => 4,
            Exit::NoProgress => 3,
            _ if !verdict.findings.is_empty() => 2,
            _ if !is_decided(verdict) => 1,
            _ => 0,
        };
        // Among violations, the earliest one is the quickest to reproduce.
        let time = verdict.findings.first().and_then(|finding| finding.time);
        let is_covered = verdict.coverage.validity == Validity::Valid;
        (Reverse(severity), time.is_none(), time, is_covered)
    })
}

/// Returns the verdict of the whole, for a run whose deciding cluster is `own`.
pub(crate) fn combine(own: &Cluster, others: &[Cluster]) -> Verdict {
    let mut all = Vec::from_iter(others.iter().chain([own]));
    all.sort_by_key(|cluster| cluster.number);

    let mut whole = own.verdict.clone();
    for other in others {
        add(&mut whole, other);
    }
    whole.coverage = coverage::combine(own, &all);
    whole.not_exercised = coverage::not_exercised(&all);
    whole
        .findings
        .sort_by_key(|finding| finding.known.is_some());
    whole.with_known = with_known(&whole, &all);

    let results = all.iter().map(|cluster| ClusterResult {
        number: cluster.number,
        is_shown: cluster.number == own.number,
        episodes: cluster.plan.faults.episodes().len(),
        exit: cluster.verdict.status().code(),
        has_findings: !cluster.verdict.findings.is_empty(),
    });
    whole.clusters = results.collect();
    whole
}

/// Adds everything but the coverage of `cluster` to `whole`.
fn add(whole: &mut Verdict, cluster: &Cluster) {
    let other = &cluster.verdict;
    // A cluster that was stopped because of another one's violation has nothing to be unsure about.
    let was_stopped = other.signal.is_some() && whole.exit().validity() == Validity::Invalid;
    if !was_stopped {
        whole.signal = whole.signal.or(other.signal);
        whole.interrupted = whole.interrupted.take().or(other.interrupted.clone());
    }

    add_axis(&mut whole.consistency, &other.consistency, was_stopped);
    add_axis(&mut whole.durability, &other.durability, was_stopped);
    add_axis(&mut whole.progress, &other.progress, was_stopped);
    for (axis, other) in [
        (&mut whole.assertions, &other.assertions),
        (&mut whole.trace, &other.trace),
    ] {
        if let Some(other) = other {
            let axis = axis.get_or_insert_with(|| AxisVerdict::of(Vec::new()));
            add_axis(axis, other, was_stopped);
        }
    }

    whole.operations.ok += other.operations.ok;
    whole.operations.fail += other.operations.fail;
    whole.operations.info += other.operations.info;
    whole.operations.ok_during_faults += other.operations.ok_during_faults;
    if let Some((outcomes, other)) = whole.outcomes.as_mut().zip(other.outcomes.as_ref()) {
        add_outcomes(outcomes, other);
    }

    whole.limit = whole.limit.or(other.limit);
    whole.sufficient_limit = whole.sufficient_limit.max(other.sufficient_limit);
    whole.timing.main_ms = whole.timing.main_ms.max(other.timing.main_ms);
    whole
        .excuses
        .extend(other.excuses.iter().map(|excuse| AppliedExcuse {
            cluster: Some(cluster.number),
            ..excuse.clone()
        }));

    for finding in &other.findings {
        let mut earlier = whole.findings.iter_mut();
        match earlier.find(|it| it.signature == finding.signature && it.known == finding.known) {
            Some(same) => same.count = same.count.saturating_add(finding.count),
            None => whole.findings.push(finding.clone()),
        }
    }
}

/// Gives each check of `axis` the worse of two results, and the sum of their counts. The positions
/// of its findings stay, because the verdict's groups refer to them.
fn add_axis(axis: &mut AxisVerdict, other: &AxisVerdict, ignores_unknown: bool) {
    let mut findings = std::mem::take(&mut axis.findings);
    for other in &other.findings {
        if ignores_unknown && other.validity == Validity::Unknown {
            continue;
        }
        let is_same =
            |own: &&mut Finding| own.check == other.check && own.workload == other.workload;
        let Some(own) = findings.iter_mut().find(is_same) else {
            findings.push(without_anomalies(other));
            continue;
        };

        let counts = sum(own.counts, other.counts);
        if other.validity > own.validity {
            let anomalies = std::mem::take(&mut own.anomalies);
            *own = without_anomalies(other);
            own.anomalies = anomalies;
        }
        own.counts = counts;
    }
    *axis = AxisVerdict::of(findings);
}

fn without_anomalies(finding: &Finding) -> Finding {
    let mut finding = finding.clone();
    finding.anomalies.clear();
    finding
}

fn sum(mut counts: Counts, other: Counts) -> Counts {
    for (count, other) in [
        (&mut counts.operations, other.operations),
        (&mut counts.acknowledged, other.acknowledged),
        (&mut counts.lost, other.lost),
        (&mut counts.unexpected, other.unexpected),
        (&mut counts.duplicated, other.duplicated),
    ] {
        *count = count
            .iter()
            .copied()
            .chain(other)
            .reduce(u64::saturating_add);
    }
    counts
}

/// Adds the counts of each function. The frequent errors stay those of the deciding cluster.
fn add_outcomes(outcomes: &mut Outcomes, other: &Outcomes) {
    for (function, counts) in &other.by_operation {
        let total = outcomes.by_operation.entry(function.clone()).or_default();
        total.ok += counts.ok;
        total.fail += counts.fail;
        total.info += counts.info;
    }
}

/// Returns true if every check of the cluster's behavior has a definite result. Its coverage is
/// left out, because the other clusters may make up for it.
fn is_decided(verdict: &Verdict) -> bool {
    let axes = [&verdict.consistency, &verdict.durability, &verdict.progress];
    axes.iter().all(|axis| axis.validity != Validity::Unknown) && !verdict.lacks_events()
}

/// Returns the status of the `whole` apart from its findings, if they are all known.
fn with_known(whole: &Verdict, all: &[&Cluster]) -> Option<WithKnown> {
    let verdicts = || all.iter().map(|cluster| &cluster.verdict);
    let has_new_finding = verdicts().any(|it| it.status().validity() == Validity::Invalid);
    if whole.findings.is_empty() || has_new_finding {
        return None;
    }

    let is_covered = whole.coverage.validity == Validity::Valid;
    let faults = whole.coverage.finding(Check::Faults);
    let has_begun = faults.is_some_and(|finding| finding.validity == Validity::Valid);
    let passes = |verdict: &Verdict| match verdict.with_known {
        Some(WithKnown::Passed) => true,
        // The other clusters may make up for its coverage.
        Some(_) => {
            let mut covered = verdict.clone();
            covered.coverage = whole.coverage.clone();
            status_with_known(&covered, has_begun) == WithKnown::Passed
        }
        None => verdict.status() == Exit::Valid || (is_covered && is_decided(verdict)),
    };
    Some(if verdicts().all(passes) {
        WithKnown::Passed
    } else {
        WithKnown::Undecided
    })
}
