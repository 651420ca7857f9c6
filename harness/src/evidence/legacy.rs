//! The record of a run that an earlier version left without a `course.json`: as much of it as can
//! be told from the other files.
//!
//! It is enough for a report. What a verdict on progress and coverage rests on is not there.

use super::{Milestones, RunRecord};
use crate::plan::Plan;
use crate::store::{HistoryError, HistoryFile, RunFolder};
use crate::verdict::Verdict;
use ordeal_checker::history::{Event, Time};
use ordeal_nemesis::injector::{FaultEvent, FaultPhase, FaultRecord};
use ordeal_nemesis::{Effect, PlannedFault};
use std::path::Path;

/// What nobody wrote down is left out.
pub(super) fn record(
    plan: &Plan,
    faults: &[FaultEvent],
    verdict: &Verdict,
    run: &Path,
) -> Result<RunRecord, HistoryError> {
    let faults = records(&plan.faults().faults, faults);
    let history = HistoryFile::of(&RunFolder::existing(run.to_owned()), u64::MAX);
    let span = span(history.events()?)?;
    let ms = |ms: u64| ms.saturating_mul(1_000_000);
    let timing = &verdict.timing;
    let healed = Time(span.main.0.saturating_add(ms(timing.main_ms)));
    let heals = faults.iter().filter_map(|record| record.window_ns);
    let mut facts = vec![("ordeal".to_owned(), verdict.ordeal.clone())];
    for (name, used) in [("network", &plan.network_used), ("disks", &plan.disk_used)] {
        facts.extend(used.clone().map(|used| (name.to_owned(), used)));
    }
    Ok(RunRecord {
        events: span.events,
        phases: Milestones {
            first_write: Time(ms(timing.first_write_ms)),
            main: span.main,
            last_heal: heals.map(|(_, to)| Time(to)).max().unwrap_or(healed),
            stopped: healed,
            healed,
            recovered: span.last,
        },
        faults,
        served: vec![None; usize::from(plan.nodes)],
        interrupted: verdict.interrupted.clone(),
        signal: verdict.signal,
        facts,
        commit: None,
        ..RunRecord::begun()
    })
}

/// How many events a history has, and from when to when they are.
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
            // However many there are, these are all.
            Err(HistoryError::Short { .. }) => break,
            event => event?,
        };
        span.events += 1;
        span.last = span.last.max(event.time);
        if event.phase.is_none() && (span.main == Time(0) || event.time < span.main) {
            span.main = event.time;
        }
    }
    Ok(span)
}

/// What became of each planned fault, as its events tell it.
fn records(planned: &[PlannedFault], events: &[FaultEvent]) -> Vec<FaultRecord> {
    let record = |planned: &PlannedFault| {
        let own = events.iter().filter(|event| event.fault == planned.id);
        let own: Vec<&FaultEvent> = own.collect();
        let last = *own.last()?;
        let at = |steps: &[FaultPhase]| {
            let mut own = own.iter().filter(|event| steps.contains(&event.what));
            own.next().map(|event| event.time_ns)
        };
        let begun = at(&[FaultPhase::Injecting]).or(at(&[FaultPhase::Installed]));
        let end = at(&[FaultPhase::Healing]).unwrap_or(last.time_ns);
        let words = || last.message.clone();
        Some(FaultRecord {
            planned: planned.clone(),
            nodes: last.nodes.clone(),
            window_ns: begun.map(|from| (from, end.max(from))),
            effect: match (&last.proof, last.what) {
                (Some(proof), _) => Effect::Installed(proof.clone()),
                (None, FaultPhase::Skipped) => Effect::Skipped(words()),
                (None, FaultPhase::NoEffect) => Effect::NoEffect(words()),
                (None, _) => Effect::Indeterminate(words()),
            },
            healed: last.what != FaultPhase::Indeterminate || begun.is_none(),
            met_by: Vec::new(),
        })
    };
    planned.iter().filter_map(record).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_nemesis::proof::Dropped;
    use ordeal_nemesis::{FaultClass, Node, Proof};

    fn event(fault: u32, time_ns: u64, what: FaultPhase, is_proven: bool) -> FaultEvent {
        FaultEvent {
            time_ns,
            fault,
            class: FaultClass::Partition,
            what,
            nodes: vec![Node(2)],
            edges: Vec::new(),
            proof: is_proven.then(|| Proof::Cut(Dropped::default())),
            message: "so it was".into(),
        }
    }

    #[test]
    fn what_became_of_a_fault_stands_in_its_last_event() {
        let planned = |id| PlannedFault {
            id,
            at_ms: 0,
            for_ms: 1,
            fault: "isolate n2".parse().unwrap(),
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
        let told = records(&[1, 2, 3, 4].map(planned), &events);
        assert_eq!(told.len(), 3, "nothing is known of the fourth");
        assert!(told[0].effect.is_installed() && told[0].healed);
        assert_eq!(told[0].window_ns, Some((10, 20)));
        assert_eq!(told[1].effect, Effect::Skipped("so it was".into()));
        assert_eq!((told[1].window_ns, told[1].healed), (None, true));
        assert!(!told[2].healed);
    }
}
