//! The status line of durability, which adds up the results of all workloads.

use super::{StatusLine, axis_line, is_unchecked};
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::axis::Axis;
use crate::finding::check::Check;
use crate::finding::details;
use crate::verdict::AxisVerdict;
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use ordeal_checker::render::{counted, grouped};
use std::cmp::Reverse;

/// Returns the line for the durability `axis`. Its clauses are in order of their result, so a
/// failed line starts with its reason.
pub(super) fn durability_line(
    axis: &AxisVerdict,
    consistency: &AxisVerdict,
    progress: Option<&AxisVerdict>,
) -> Option<StatusLine> {
    let counts = |finding: &Finding| finding.counts.lost.zip(finding.counts.acknowledged);
    let totals = axis.findings.iter().filter_map(counts);
    let add = |(lost, acknowledged): (u64, u64), (more_lost, more_acknowledged)| {
        (
            lost.saturating_add(more_lost),
            acknowledged.saturating_add(more_acknowledged),
        )
    };
    let Some((lost, acknowledged)) = totals.reduce(add) else {
        return (!is_unchecked(axis)).then(|| axis_line(Axis::Durability, axis));
    };

    let sum = missing_writes(lost, acknowledged, axis, progress);
    let mut clauses = vec![(
        if lost > 0 {
            axis.validity
        } else {
            Validity::Valid
        },
        sum,
    )];

    // The final reads see only the last value of a register. If a register is not linearizable, "0
    // missing" could mislead, so the line says what the count cannot show.
    if lost == 0 && has_failed(consistency, Check::Linearizability) {
        let caveat = "these cannot show a write that was lost and then overwritten";
        clauses.push((Validity::Valid, caveat.to_owned()));
    }

    for finding in &axis.findings {
        let is_covered_by_sum = match (finding.validity, counts(finding)) {
            _ if details::is_permitted(finding) => false,
            (Validity::Valid, counts) => counts.is_some() || finding.workload.is_some(),
            (Validity::Invalid, Some((lost, _))) => lost > 0,
            _ => false,
        };
        if !is_covered_by_sum {
            let workload = finding.workload.as_ref();
            let prefix = workload.map_or(String::new(), |name| format!("{name}: "));
            clauses.push((finding.validity, format!("{prefix}{}", finding.details)));
        }
    }

    clauses.sort_by_key(|(validity, _)| Reverse(*validity));
    Some(StatusLine {
        text: Vec::from_iter(clauses.into_iter().map(|(_, text)| text)).join("; "),
        ..axis_line(Axis::Durability, axis)
    })
}

/// Describes the `missing` ones among the `acknowledged` writes that a final read has tested. It
/// claims no loss if those reads only show that some nodes are stale.
fn missing_writes(
    missing: u64,
    acknowledged: u64,
    axis: &AxisVerdict,
    progress: Option<&AxisVerdict>,
) -> String {
    if (missing, acknowledged) == (0, 0) {
        return "the final reads tested no write".to_owned();
    }
    let share = format!(
        "{} of {}",
        grouped(missing),
        counted(acknowledged, "acknowledged write")
    );

    let is_loss = |anomaly: &&Anomaly| AnomalyKind::named(&anomaly.kind).is_loss();
    let anomalies = axis.findings.iter().flat_map(|finding| &finding.anomalies);
    let losses = Vec::from_iter(anomalies.filter(is_loss));
    let are_kept = !losses.is_empty() && losses.into_iter().all(details::is_write_kept);

    if missing > 0 && are_kept {
        format!("stale final reads miss {share}; other nodes have those that were examined")
    } else if missing > 0 && progress.is_some_and(|axis| has_failed(axis, Check::Recovery)) {
        format!("{share} missing on the nodes that answered; those that did not may have them")
    } else {
        format!("{share} missing in the final reads")
    }
}

fn has_failed(axis: &AxisVerdict, check: Check) -> bool {
    let mut findings = axis.findings.iter();
    findings.any(|finding| check.produced(finding) && finding.validity == Validity::Invalid)
}
