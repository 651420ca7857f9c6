//! Tests a target's protocol events, the lines in which its nodes report their Raft steps. They
//! must be well formed, and in an order that a correct system can have.
//!
//! The run has already checked the events against Raft's invariants. This module turns the result,
//! the `trace` finding, into advice for the author of the target.

use super::result::InspectionResult;
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::facts::{TraceGap, TraceViolation};
use crate::finding::wording::trace::{ignored_fields, unreported_responses};
use ordeal_checker::finding::Finding;
use ordeal_checker::protocol::{Invariant, Kind, Need};
use ordeal_checker::render::grouped;
use serde::Deserialize;
use std::collections::BTreeMap;

/// The start of each further line of a result.
const NEXT_LINE: &str = "\n         ";

/// The number of invariants in one line.
const PER_LINE: usize = 3;

/// The facts of the trace finding that list what was checked.
#[derive(Deserialize)]
struct Checked {
    /// The number of events of each kind.
    events: BTreeMap<Kind, u64>,
    /// The invariants that could not be checked, each with what the events lacked for it.
    skipped: BTreeMap<Invariant, Vec<Need>>,
    #[serde(default)]
    unreported_responses: Vec<Kind>,
    #[serde(default)]
    ignored_fields: Vec<String>,
}

/// Returns the results of the tests, given the `trace` finding of the run.
pub(super) fn results(trace: &Finding) -> Vec<InspectionResult> {
    let named = InspectionResult::of;
    if let Some(gap) = trace.details.get::<TraceGap>() {
        return vec![named("events", Err(gap.to_string()))];
    }
    // The finding may instead come from a target's own checker, whose details have another form.
    let Some(facts) = trace.details.get::<Checked>() else {
        return Vec::new();
    };
    let (events, skipped) = (facts.events, facts.skipped);

    let count = |(kind, count): (&Kind, _)| format!("{} {}", grouped(count), kind.name());
    let counts = Vec::from_iter(events.iter().map(count)).join(", ");
    let mut results = vec![named("events", Ok(counts))];
    if let Some(warning) = unreported_responses(&facts.unreported_responses) {
        let advice = "Report each positive response. With an adapter, pass every request to its \
                      wrapper, and not to the library's own node.";
        results.push(InspectionResult::doubtful("responses", warning).with_advice(advice));
    }
    if let Some(warning) = ignored_fields(&facts.ignored_fields) {
        let advice = "Check their names in docs/reference/events.md. An entry's term, for \
                      example, is `log_term`.";
        results.push(InspectionResult::doubtful("fields", warning).with_advice(advice));
    }

    let anomalies = trace.anomalies.iter();
    let violations = anomalies.filter_map(|anomaly| anomaly.details.get::<TraceViolation>());
    results.extend(violations.map(|found| named("violation", Err(diagnosis(&found)))));

    let checked = Invariant::ALL
        .iter()
        .filter(|invariant| !skipped.contains_key(invariant));
    results.push(named(
        "invariants",
        Ok(format!(
            "{} are checked:{}",
            checked.clone().count(),
            list_invariants(checked)
        )),
    ));

    // Group the skipped invariants by the events that they lack, those that lack fewest first.
    let mut by_missing = BTreeMap::<_, Vec<_>>::new();
    for (invariant, missing) in &skipped {
        by_missing
            .entry((missing.len(), missing))
            .or_default()
            .push(invariant);
    }
    for ((_, missing), invariants) in by_missing {
        let events = names(missing.iter().copied(), " and ");
        let enabled = list_invariants(invariants);
        let advice = format!("{events} did not occur, and would enable:{enabled}");
        results.push(named("skipped invariants", Ok(advice)));
    }
    results
}

/// Explains a violation. The faults of this run are mild, so wrong events are its likeliest cause.
fn diagnosis(found: &TraceViolation) -> String {
    // These are the kinds of event whose absence or delay would cause this violation.
    let suspects: &[Kind] = match found.violation.invariant {
        Invariant::SaveBeforePromise => &[Kind::Save],
        Invariant::SyncBeforeAck => &[Kind::Synced, Kind::Log],
        Invariant::SnapshotBeforeCompaction => &[Kind::Snapshot],
        Invariant::ElectedByQuorum => &[Kind::GotVote],
        Invariant::CommitOnQuorum => &[Kind::GotAck, Kind::Synced, Kind::Log],
        Invariant::CommitOwnTerm | Invariant::OneChangeAtATime => &[Kind::GotAck, Kind::Commit],
        Invariant::CommitBeforeApply => &[Kind::Commit],
        Invariant::ApplyInOrder => &[Kind::Start, Kind::Applied],
        Invariant::EntriesStay
        | Invariant::NoGaps
        | Invariant::MembersFromLog
        | Invariant::LeaderCompleteness => &[Kind::Log],
        _ => &[],
    };
    let advice = match suspects {
        [] => "If the system is correct, one of these events has a wrong value".to_owned(),
        kinds => format!(
            "If the system is correct, {} is missing or written too late",
            names(kinds.iter().copied().map(Need::Kind), " or ")
        ),
    };

    format!("{found}\n{advice}; see docs/reference/events.md.").replace('\n', NEXT_LINE)
}

fn names(needs: impl Iterator<Item = Need>, conjunction: &str) -> String {
    let quoted = needs.map(|need| format!("`{}`", need.name()));
    Vec::from_iter(quoted).join(conjunction)
}

/// Lists the names under which reports show `invariants`, on indented lines.
fn list_invariants<'a>(invariants: impl IntoIterator<Item = &'a Invariant>) -> String {
    let kind = |invariant: &Invariant| AnomalyKind::named(invariant.name()).to_string();
    let kinds = Vec::from_iter(invariants.into_iter().map(kind));
    let lines = kinds
        .chunks(PER_LINE)
        .map(|line| format!("{NEXT_LINE}{}", line.join(", ")));
    Vec::from_iter(lines).join(",")
}
