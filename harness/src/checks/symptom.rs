//! The failures that a run can show, and their detection in its evidence.
//!
//! Detection makes no exceptions. `excuses.rs` decides which of these failures do not count.
//!
//! The *recovery bound* is the time within which a node must serve again. An *episode* is a part of
//! a run that repeats one fault situation.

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
    /// After the last heal, some replication groups had a silent member or no leader, or did not
    /// serve their keys.
    StalledGroups { since: Time },
    /// A node did not answer for the recovery bound, although no fault was active.
    Stall(Silence<'a>),
    /// The cluster recovered only after the harness had restarted the nodes whose clock the heal of
    /// a clock fault had stepped back.
    StallUntilRestart { since: Time, until: Time },
    /// No write was answered, although enough nodes were running and connected.
    Outage {
        episode: &'a EpisodeRecord,
        outage: &'a Outage,
        /// Whether the target promises to serve under such faults.
        is_promised: bool,
    },
    /// An `expect` step of a scenario or an episode failed.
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
    /// A check is invalid only because of final reads on which the nodes did not agree.
    PossibleLag,
}

/// A period in which a node received requests continually, and answered none.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Silence<'a> {
    pub(crate) node: Node,
    /// The requests that are considered. The node may have answered others.
    pub(crate) scope: Scope<'a>,
    pub(crate) since: Time,
    pub(crate) until: Time,
}

/// A subset of a node's requests. Each variant includes the following ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scope<'a> {
    Requests,
    Writes,
    /// The writes to the keys of the group with this name.
    WritesTo(&'a str),
}

impl<'a> Scope<'a> {
    pub(super) fn group(self) -> Option<&'a str> {
        match self {
            Scope::WritesTo(group) => Some(group),
            Scope::Requests | Scope::Writes => None,
        }
    }

    /// Returns true if this scope includes all of `other`, and more.
    pub(super) fn is_wider_than(self, other: Self) -> bool {
        self.group().is_none() && self < other
    }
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
            Symptom::ViolationAfterDamage { .. } | Symptom::Violation(_) | Symptom::PossibleLag => {
                SymptomKind::Violation
            }
        }
    }

    pub(super) fn is_missed_recovery(self) -> bool {
        matches!(
            self,
            Symptom::NoRecovery { .. } | Symptom::StalledGroups { .. }
        )
    }

    /// Returns the time at which the failure began, if that is known.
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
            Symptom::ViolationAfterDamage { .. } | Symptom::Violation(_) | Symptom::PossibleLag => {
                None
            }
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
    // The trace finding lists those that the damage explains under `excused`, and those that it may
    // explain under `in_doubt`.
    let count = |key| {
        let invariants = record.trace.as_ref()?.details[key].as_array()?;
        Some(invariants.len())
    };
    // A "void audit" is a violation that the target's own auditor found under a plan that can
    // destroy data.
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

/// Returns the step that `event` is about, by parsing the event's text.
///
/// The text of an old run does not parse, so the step is then looked up in the plan by its number.
/// That is only a fallback, because steps that were generated during the run shift the numbers.
pub(super) fn planned_step(event: &StepEvent, evidence: &Evidence) -> Option<Step> {
    let by_number = || {
        let mut steps = evidence.plan.faults.all_steps();
        steps.nth(event.step.checked_sub(1)?).cloned()
    };
    event.text.parse().ok().or_else(by_number)
}
