//! The failures that a run can show, and their detection in its timeline.
//!
//! Detection makes no exceptions. `excuses.rs` decides which of these failures do not count.
//!
//! The *recovery bound* is the time within which a node must serve again. An *episode* is a part of
//! a run that repeats one fault situation.

use crate::finding::axis::Axis;
use crate::finding::facts::{NodeEvent, SymptomKind};
use crate::timeline::{EndedStep, Interval, NodeExit, Outage, PlayedEpisode, RequestedExit, Run};
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::scenario::StepStatus;

/// One failure of the target, which an excuse may attribute to something else.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Symptom<'a> {
    /// A process exited although the harness had not stopped it.
    Exit(&'a NodeExit),
    /// A process that the harness had stopped ended in an irregular way.
    RequestedExit(&'a RequestedExit),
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
    StallUntilRestart(Interval),
    /// No write was answered, although enough nodes were running and connected.
    Outage {
        episode: &'a PlayedEpisode,
        outage: &'a Outage,
        /// Whether the target promises to serve under such faults.
        is_promised: bool,
    },
    /// An `expect` step of a scenario or an episode failed.
    FailedExpectation(&'a EndedStep),
    /// An invariant was violated after a fault had destroyed data.
    ViolationAfterDamage {
        /// Whether the events leave open that the violation is unrelated to the damage.
        is_in_doubt: bool,
    },
    /// A check of this axis is invalid.
    Violation {
        axis: Axis,
        /// Whether a correct system would show it if its nodes had formed separate clusters.
        fits_split: bool,
    },
    /// A check is invalid only because of final reads on which the nodes did not agree.
    PossibleLag,
}

/// A period in which a node received requests continually, and answered none.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Silence<'a> {
    pub(crate) node: Node,
    /// The requests that are considered. The node may have answered others.
    pub(crate) scope: Scope<'a>,
    pub(crate) during: Interval,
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
            Symptom::Exit(_) | Symptom::RequestedExit(_) => SymptomKind::Exit,
            Symptom::Report(_) => SymptomKind::Error,
            Symptom::NoRecovery { .. } | Symptom::StalledGroups { .. } => SymptomKind::NoRecovery,
            Symptom::Stall(_) | Symptom::StallUntilRestart(_) => SymptomKind::Stall,
            Symptom::Outage { .. } => SymptomKind::Outage,
            Symptom::FailedExpectation(_) => SymptomKind::FailedExpectation,
            Symptom::ViolationAfterDamage { .. }
            | Symptom::Violation { .. }
            | Symptom::PossibleLag => SymptomKind::Violation,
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
            Symptom::RequestedExit(exit) => Some(exit.time),
            Symptom::Report(event) => Some(event.time),
            Symptom::NoRecovery { since, .. } | Symptom::StalledGroups { since } => Some(since),
            Symptom::Stall(Silence { during, .. }) | Symptom::StallUntilRestart(during) => {
                Some(during.start)
            }
            Symptom::Outage { outage, .. } => Some(outage.during.start),
            Symptom::FailedExpectation(step) => Some(step.end()),
            Symptom::ViolationAfterDamage { .. }
            | Symptom::Violation { .. }
            | Symptom::PossibleLag => None,
        }
    }

    /// Returns the node that failed, if only one did.
    pub(crate) fn node(self) -> Option<Node> {
        match self {
            Symptom::Exit(exit) => Some(exit.process.node),
            Symptom::RequestedExit(exit) => Some(exit.node),
            Symptom::Report(event) => Some(event.node),
            Symptom::Stall(silence) => Some(silence.node),
            _ => None,
        }
    }
}

/// Returns the failures that the timeline shows without the history.
pub(super) fn detect(Run { plan, timeline }: Run<'_>) -> Vec<Symptom<'_>> {
    let mut all = Vec::from_iter(timeline.exits.iter().map(Symptom::Exit));
    all.extend(timeline.requested_exits.iter().map(Symptom::RequestedExit));

    for event in &timeline.reports {
        if event.kind.anomaly().is_some() {
            all.push(Symptom::Report(event));
        }
    }

    let is_promised = plan.faults.availability().is_some();
    for episode in &timeline.episodes {
        all.extend(outage(episode, is_promised));
        if episode.needed_clock_restart {
            all.push(Symptom::StallUntilRestart(episode.during));
        }
    }

    for step in &timeline.steps {
        if step.status == StepStatus::Failed {
            all.push(Symptom::FailedExpectation(step));
        }
    }

    let last_heal = timeline.phases.last_heal;
    if let Some(since) = timeline.recovery.stalled_until_restart {
        all.push(Symptom::StallUntilRestart(Interval::new(since, last_heal)));
    }
    if !timeline.recovery.stalled_shards.is_empty() {
        all.push(Symptom::StalledGroups { since: last_heal });
    }

    for _ in 0..timeline.audit.explained_by_damage {
        all.push(Symptom::ViolationAfterDamage { is_in_doubt: false });
    }
    for _ in 0..timeline.audit.perhaps_from_damage {
        all.push(Symptom::ViolationAfterDamage { is_in_doubt: true });
    }
    all
}

/// Returns the outage of `episode`, if it had one.
pub(crate) fn outage(episode: &PlayedEpisode, is_promised: bool) -> Option<Symptom<'_>> {
    Some(Symptom::Outage {
        episode,
        outage: episode.outage.as_ref()?,
        is_promised,
    })
}
