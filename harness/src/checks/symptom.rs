//! The failures that a run can show, and their detection in its evidence.
//!
//! Detection makes no exceptions. `excuses.rs` decides which of these failures do not count.

use crate::evidence::{Evidence, NodeDeath};
use crate::finding::axis::Axis;
use crate::finding::facts::{NodeEvent, SymptomKind};
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::{EpisodeRecord, Outage, Step};
use ordeal_nemesis::scenario::{Condition, StepEvent, StepStatus};

/// One failure of the target, which may or may not be its own fault.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Symptom<'a> {
    /// A process exited although the harness had not stopped it.
    Exit(&'a NodeDeath),
    /// A node or a test command reported an error, or the nodes' states differ.
    Report(&'a NodeEvent),
    /// Nodes missed the recovery bound after the last heal.
    NoRecovery {
        since: Time,
        /// Whether one of them never served, while another node recovered quickly.
        has_quick_peer: bool,
    },
    /// Groups did not work after the last heal.
    StalledGroups { since: Time },
    /// The cluster recovered only after the harness had restarted nodes.
    StallUntilRestart { since: Time, until: Time },
    /// No write was answered, although enough nodes were running and connected.
    Outage {
        episode: &'a EpisodeRecord,
        outage: &'a Outage,
        is_promised: bool,
    },
    FailedExpectation {
        step: &'a StepEvent,
        /// Whether an operation succeeded that should not have.
        is_about_success: bool,
    },
    /// An invariant was violated only in terms in which a member acted on destroyed data.
    ViolationAfterDamage,
    /// A check of this axis is invalid.
    Violation(Axis),
}

impl Symptom<'_> {
    pub(super) fn kind(self) -> SymptomKind {
        match self {
            Symptom::Exit(_) => SymptomKind::Exit,
            Symptom::Report(_) => SymptomKind::Error,
            Symptom::NoRecovery { .. } | Symptom::StalledGroups { .. } => SymptomKind::NoRecovery,
            Symptom::StallUntilRestart { .. } => SymptomKind::Stall,
            Symptom::Outage { .. } => SymptomKind::Outage,
            Symptom::FailedExpectation { .. } => SymptomKind::FailedExpectation,
            Symptom::ViolationAfterDamage | Symptom::Violation(_) => SymptomKind::Violation,
        }
    }

    /// Returns the time at which it began, if it has one.
    pub(super) fn time(self) -> Option<Time> {
        match self {
            Symptom::Exit(exit) => Some(exit.time),
            Symptom::Report(event) => Some(event.time),
            Symptom::NoRecovery { since, .. }
            | Symptom::StalledGroups { since }
            | Symptom::StallUntilRestart { since, .. } => Some(since),
            Symptom::Outage { outage, .. } => Some(Time(outage.start_ns)),
            Symptom::FailedExpectation { step, .. } => Some(Time(step.time_ns)),
            Symptom::ViolationAfterDamage | Symptom::Violation(_) => None,
        }
    }

    /// Returns the node that failed, if only one did.
    pub(crate) fn node(self) -> Option<Node> {
        match self {
            Symptom::Exit(exit) => Some(exit.death.node),
            Symptom::Report(event) => Some(event.node),
            _ => None,
        }
    }
}

/// Returns the failures that `evidence` shows without its history.
pub(super) fn detect(evidence: &Evidence) -> Vec<Symptom<'_>> {
    let record = &evidence.record;
    let mut all = Vec::from_iter(record.deaths.iter().map(Symptom::Exit));

    let reports = evidence.events.iter();
    let errors = reports.filter(|event| event.kind.anomaly().is_some());
    all.extend(errors.map(Symptom::Report));

    let is_promised = evidence.plan.faults.availability().is_some();
    for episode in &record.episodes {
        all.extend(outage(episode, is_promised));
        if episode.needed_clock_restart {
            let (since, until) = (Time(episode.start_ns), Time(episode.end_ns));
            all.push(Symptom::StallUntilRestart { since, until });
        }
    }

    let failed_steps = evidence.steps.iter();
    for step in failed_steps.filter(|step| step.what == StepStatus::Failed) {
        let is_about_success = matches!(
            planned_step(step, evidence),
            Some(Step::Expect {
                that: Condition::NoOk(_),
                ..
            })
        );
        all.push(Symptom::FailedExpectation {
            step,
            is_about_success,
        });
    }

    let last_heal = record.phases.last_heal;
    if let Some(since) = record.stalled_until_restart {
        let until = last_heal;
        all.push(Symptom::StallUntilRestart { since, until });
    }
    if !record.stalled_groups.is_empty() {
        all.push(Symptom::StalledGroups { since: last_heal });
    }

    let void = record.trace.iter();
    let void = void.filter_map(|trace| trace.details["excused"].as_array());
    all.extend(void.flatten().map(|_| Symptom::ViolationAfterDamage));
    all
}

/// Returns the outage of `episode`, if it had one.
pub(crate) fn outage(episode: &EpisodeRecord, is_promised: bool) -> Option<Symptom<'_>> {
    Some(Symptom::Outage {
        episode,
        outage: episode.outage.as_ref()?,
        is_promised,
    })
}

/// Returns the step of `event`. An event has it in the stored form, except in old runs. Its number
/// identifies the step only if no generated round came before.
pub(super) fn planned_step(event: &StepEvent, evidence: &Evidence) -> Option<Step> {
    let by_number = || {
        let mut steps = evidence.plan.faults.all_steps();
        steps.nth(event.step.checked_sub(1)?).cloned()
    };
    event.text.parse().ok().or_else(by_number)
}
