//! The failures that a run can show, and their detection in its evidence.
//!
//! Detection makes no exceptions. `excuses.rs` decides which of these failures do not count.

use crate::evidence::{Evidence, NodeDeath, RunRecord};
use crate::finding::axis::Axis;
use crate::finding::facts::{NodeEvent, SymptomKind};
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::{EpisodeRecord, Outage, Step};
use ordeal_nemesis::scenario::{Condition, StepEvent, StepStatus};
use std::iter::repeat_n;

/// One failure of the target, which an excuse may attribute to something else.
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
    /// A node did not answer for the recovery bound, although no fault was active.
    Stall(Silence),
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
    /// An invariant was violated after a fault had destroyed data.
    ViolationAfterDamage {
        /// Whether the events leave open that the violation is unrelated to the damage.
        is_in_doubt: bool,
    },
    /// A check of this axis is invalid.
    Violation(Axis),
}

/// A period in which a node received requests continually, and answered none.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Silence {
    pub(crate) node: Node,
    /// Whether it only concerns writes.
    pub(crate) is_of_writes: bool,
    pub(crate) since: Time,
    pub(crate) until: Time,
}

impl Symptom<'_> {
    pub(super) fn kind(self) -> SymptomKind {
        match self {
            Symptom::Exit(_) => SymptomKind::Exit,
            Symptom::Report(_) => SymptomKind::Error,
            Symptom::NoRecovery { .. } | Symptom::StalledGroups { .. } => SymptomKind::NoRecovery,
            Symptom::Stall(_) | Symptom::StallUntilRestart { .. } => SymptomKind::Stall,
            Symptom::Outage { .. } => SymptomKind::Outage,
            Symptom::FailedExpectation { .. } => SymptomKind::FailedExpectation,
            Symptom::ViolationAfterDamage { .. } | Symptom::Violation(_) => SymptomKind::Violation,
        }
    }

    pub(super) fn is_missed_recovery(self) -> bool {
        matches!(
            self,
            Symptom::NoRecovery { .. } | Symptom::StalledGroups { .. }
        )
    }

    /// Returns the time at which it began, if it has one.
    pub(super) fn time(self) -> Option<Time> {
        match self {
            Symptom::Exit(exit) => Some(exit.time),
            Symptom::Report(event) => Some(event.time),
            Symptom::NoRecovery { since, .. }
            | Symptom::StalledGroups { since }
            | Symptom::Stall(Silence { since, .. })
            | Symptom::StallUntilRestart { since, .. } => Some(since),
            Symptom::Outage { outage, .. } => Some(Time(outage.start_ns)),
            Symptom::FailedExpectation { step, .. } => Some(Time(step.time_ns)),
            Symptom::ViolationAfterDamage { .. } | Symptom::Violation(_) => None,
        }
    }

    /// Returns the node that failed, if only one did.
    pub(crate) fn node(self) -> Option<Node> {
        match self {
            Symptom::Exit(exit) => Some(exit.death.node),
            Symptom::Report(event) => Some(event.node),
            Symptom::Stall(silence) => Some(silence.node),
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

    all.extend(violations_after_damage(record));
    all
}

/// Returns the violations of invariants that destroyed data may explain.
fn violations_after_damage(record: &RunRecord) -> impl Iterator<Item = Symptom<'_>> {
    let count = |key| {
        let invariants = record.trace.as_ref()?.details[key].as_array()?;
        Some(invariants.len())
    };
    let explained = count("excused").unwrap_or(0) + usize::from(record.has_void_audit);
    let doubtful = count("in_doubt").unwrap_or(0);

    let doubts = repeat_n(false, explained).chain(repeat_n(true, doubtful));
    doubts.map(|is_in_doubt| Symptom::ViolationAfterDamage { is_in_doubt })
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
