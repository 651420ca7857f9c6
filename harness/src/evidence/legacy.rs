//! Reconstructs the run record for directories that early versions wrote without `course.json`.
//!
//! The result is sufficient for a report, but not for repeating the progress and coverage checks.

use super::{Milestones, RunRecord};
use crate::plan::{Plan, read_backend_choices};
use crate::store::{HistoryError, HistoryFile, RunDirectory};
use crate::verdict::Verdict;
use ordeal_checker::history::{Event, Time};
use ordeal_nemesis::injector::FaultPhase;
use ordeal_nemesis::internal::{FaultEffect, FaultReport, FaultUpdate, ScheduledFault};
use std::path::Path;

/// Derives a record from the run's other files. Fields that they do not determine keep their
/// defaults.
pub(super) fn record(
    plan: &Plan,
    faults: &[FaultUpdate],
    verdict: &Verdict,
    run: &Path,
) -> Result<RunRecord, HistoryError> {
    let faults = records(&plan.possible_faults().faults, faults);
    let unknown_length = u64::MAX;
    let history = HistoryFile::of(&RunDirectory::existing(run.to_owned()), unknown_length);
    let span = span(history.events()?)?;

    let ms_to_ns = |ms: u64| ms.saturating_mul(1_000_000);
    let timing = &verdict.timing;
    let healed = Time(span.main.0.saturating_add(ms_to_ns(timing.main_ms)));
    let heals = faults.iter().filter_map(|record| record.window_ns);

    let mut facts = vec![("ordeal".to_owned(), verdict.ordeal.clone())];
    let backends = read_backend_choices(&run.join("plan.toml")).unwrap_or_default();
    for (name, used) in [("network", backends.network), ("disks", backends.disk)] {
        if let Some(used) = used {
            facts.push((name.to_owned(), used));
        }
    }

    Ok(RunRecord {
        events: span.events,
        phases: Milestones {
            first_write: Time(ms_to_ns(timing.first_write_ms)),
            main: span.main,
            last_heal: heals.map(|(_, to)| Time(to)).max().unwrap_or(healed),
            stopped: healed,
            healed,
            recovered: span.last,
        },
        faults,
        served: vec![None; usize::from(plan.cluster.nodes)],
        interrupted: verdict.interrupted.clone(),
        signal: verdict.signal,
        facts,
        commit: None,
        ..RunRecord::new()
    })
}

/// The number of events in a history, the start of its main phase and the time of its last event.
#[derive(Default)]
struct HistorySpan {
    events: u64,
    main: Time,
    last: Time,
}

fn span(
    events: impl Iterator<Item = Result<Event, HistoryError>>,
) -> Result<HistorySpan, HistoryError> {
    let mut span = HistorySpan::default();
    for event in events {
        let event = match event {
            // The length is unknown, so the end of the file is not an error.
            Err(HistoryError::Short { .. }) => break,
            event => event?,
        };
        span.events += 1;
        span.last = span.last.max(event.time);
        let is_in_main_phase = event.phase.is_none();
        if is_in_main_phase && (span.main == Time(0) || event.time < span.main) {
            span.main = event.time;
        }
    }
    Ok(span)
}

/// Derives the outcome of each planned fault from its events. Omits faults without events.
fn records(planned: &[ScheduledFault], events: &[FaultUpdate]) -> Vec<FaultReport> {
    let record = |planned: &ScheduledFault| {
        let matching = events.iter().filter(|event| event.fault == planned.id);
        let matching: Vec<&FaultUpdate> = matching.collect();
        let last = *matching.last()?;

        let first_time_of = |phases: &[FaultPhase]| {
            let mut matching = matching.iter().filter(|event| phases.contains(&event.what));
            matching.next().map(|event| event.time_ns)
        };
        let start =
            first_time_of(&[FaultPhase::Injecting]).or(first_time_of(&[FaultPhase::Installed]));
        let end = first_time_of(&[FaultPhase::Healing]).unwrap_or(last.time_ns);

        let message = || last.message.clone();
        Some(FaultReport {
            planned: planned.clone(),
            nodes: last.nodes.clone(),
            window_ns: start.map(|from| (from, end.max(from))),
            effect: match (&last.proof, last.what) {
                (Some(proof), _) => FaultEffect::Installed(proof.clone()),
                (None, FaultPhase::Skipped) => FaultEffect::Skipped(message()),
                (None, FaultPhase::NoEffect) => FaultEffect::NoEffect(message()),
                (None, _) => FaultEffect::Indeterminate(message()),
            },
            // A fault that began, and whose last event is indeterminate, may still be active.
            healed: last.what != FaultPhase::Indeterminate || start.is_none(),
            met_by: Vec::new(),
            began_ns: None,
            clock_usage: Default::default(),
            was_needless: false,
        })
    };
    planned.iter().filter_map(record).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_nemesis::Node;
    use ordeal_nemesis::internal::{Confirmation, FaultKind};
    use ordeal_nemesis::proof::Dropped;

    fn event(fault: u32, time_ns: u64, what: FaultPhase, is_confirmed: bool) -> FaultUpdate {
        FaultUpdate {
            time_ns,
            fault,
            class: FaultKind::Partition,
            what,
            nodes: vec![Node(2)],
            edges: Vec::new(),
            proof: is_confirmed.then(|| Confirmation::Cut(Dropped::default())),
            message: "reason".into(),
        }
    }

    #[test]
    fn fault_outcome_is_derived_from_its_last_event() {
        let planned = |id| ScheduledFault {
            id,
            ..crate::tests::record("isolate n2", (0, 0)).planned
        };
        let events = [
            event(1, 10, FaultPhase::Injecting, false),
            event(2, 11, FaultPhase::Skipped, false),
            event(1, 12, FaultPhase::Installed, true),
            event(1, 20, FaultPhase::Healing, false),
            event(1, 21, FaultPhase::Healed, true),
            event(3, 30, FaultPhase::Injecting, false),
            event(3, 40, FaultPhase::Indeterminate, false),
        ];
        let derived = records(&[1, 2, 3, 4].map(planned), &events);
        assert_eq!(derived.len(), 3, "fault 4 has no events");
        assert!(derived[0].effect.is_installed() && derived[0].healed);
        assert_eq!(derived[0].window_ns, Some((10, 20)));
        assert_eq!(derived[1].effect, FaultEffect::Skipped("reason".into()));
        assert_eq!((derived[1].window_ns, derived[1].healed), (None, true));
        assert!(!derived[2].healed);
    }
}
