//! States what is known about the cause of an incident: a fault with its evidence, or the faults
//! that were in effect.
//!
//! An *incident* is the first illegal result of one object, or one failure of a node. Its *window*
//! is the period in which it must have gone wrong. *Shrinking* reruns a plan with fewer faults to
//! find out which of them are necessary.

use super::RunView;
use super::fault_view::FaultView;
use super::figure::{at, listed};
use crate::finding::facts::{Incident, Link, Window};

/// The number of candidates that are shown from an older verdict, which names no nearest ones.
const SHOWN_MAX: usize = 3;

/// The faults that have to do with one incident, in order of their start.
#[derive(Default)]
pub(super) struct Suspects {
    /// The faults that evidence or shrinking shows to be the cause.
    pub(super) proven: Vec<FaultView>,
    /// The faults that were in effect during the incident's window.
    pub(super) candidates: Vec<FaultView>,
    /// The few faults that are nearest to the incident, and its likely cause.
    nearest: Vec<FaultView>,
}

impl Suspects {
    pub(super) fn of(run: &RunView<'_>, incident: &Incident) -> Self {
        // Overlapping repetitions of a fault are shown as one. An id that was merged into an
        // earlier fault is not in `joined`, so it is looked up among the original faults.
        let joined = run.joined_faults;
        let views = |ids: &[u32]| {
            let view = |id: &u32| joined.iter().chain(run.faults).find(|it| it.id == *id);
            Vec::from_iter(ids.iter().filter_map(view).cloned())
        };

        let candidates = views(&incident.candidates);
        let mut nearest = views(&incident.nearest);
        if incident.nearest.is_empty() {
            nearest = candidates[candidates.len().saturating_sub(SHOWN_MAX)..].to_vec();
        }
        nearest.extend(views(incident.likely_cause.as_slice()));
        nearest.sort_by_key(|fault| (fault.start(), fault.id));
        nearest.dedup();

        Suspects {
            proven: views(&incident.proven_faults()),
            candidates,
            nearest,
        }
    }

    /// Returns the cause, or else the nearest candidates.
    pub(super) fn shown(&self) -> &[FaultView] {
        if self.proven.is_empty() {
            &self.nearest
        } else {
            &self.proven
        }
    }

    /// Returns the sentence about the cause of `incident`, from the strongest knowledge that there
    /// is: the result of shrinking, a fault with evidence, or the faults in the window. Returns
    /// `None` if the incident was not shrunk and has no window.
    pub(super) fn sentence(&self, run: &RunView<'_>, incident: &Incident) -> Option<String> {
        let shown = Vec::from_iter(self.shown().iter().map(named));
        match &incident.necessary {
            Some(ids) if ids.is_empty() => {
                return Some("Shrinking has reproduced it without any fault.".to_owned());
            }
            Some(_) => {
                let faults = listed(&shown);
                return Some(format!(
                    "Cause: {faults}, which shrinking has proved necessary."
                ));
            }
            None => {}
        }

        let window = incident.window?;
        if let Some((cause, fault)) = incident.cause.as_ref().zip(self.proven.first()) {
            return Some(format!(
                "Cause: {}{}.",
                named(fault),
                evidence(&cause.link, fault)
            ));
        }

        let injected = run.faults.iter().filter(|it| it.start().is_some());
        let Some(first_fault) = injected.filter_map(|it| it.began.or(it.start())).min() else {
            return Some("No fault was injected.".to_owned());
        };
        if window.to < first_fault {
            return Some(format!(
                "This preceded every fault; the first began at {}.",
                at(first_fault)
            ));
        }

        let period = match (at(window.from), at(window.to)) {
            (from, to) if from == to => format!("at {to}"),
            (from, to) => format!("between {from} and {to}"),
        };
        if self.candidates.is_empty() {
            return Some(format!("It went wrong {period}, when no fault was active."));
        }
        let faults = self.describe_nearest(window, incident.likely_cause);
        Some(format!("It went wrong {period}.{faults}"))
    }

    /// Lists the nearest candidates by their relation to `window`, in sentences that each start
    /// with a space. A fault that has ended is a candidate until its nodes have served again.
    fn describe_nearest(&self, window: Window, likely_cause: Option<u32>) -> String {
        let mut text = String::new();
        let (mut active, mut ended) = (Vec::new(), Vec::new());
        for fault in &self.nearest {
            if likely_cause == Some(fault.id) {
                text = format!(
                    " Likely cause: {}, during which a request to a node without a majority \
                     succeeded.",
                    named(fault)
                );
            } else if let Some(began) = fault.began.filter(|_| fault.start() > Some(window.to)) {
                active.push(format!(
                    "{} being injected since {}",
                    fault.label(),
                    at(began)
                ));
            } else if let Some(end) = fault.end().filter(|end| *end < window.to) {
                let list = if end < window.from {
                    &mut ended
                } else {
                    &mut active
                };
                let start = at(fault.start().unwrap_or(fault.planned));
                list.push(format!("{} from {start} to {}", fault.label(), at(end)));
            } else {
                let start = at(fault.start().unwrap_or(fault.planned));
                active.push(format!("{} since {start}", fault.label()));
            }
        }

        let is_shortened = self.candidates.iter().any(|it| !self.nearest.contains(it));
        let label = match likely_cause {
            _ if is_shortened => "The nearest faults",
            Some(_) => "Other faults",
            None => "Faults at that time",
        };
        for (label, faults) in [(label, active), ("Ended before", ended)] {
            if !faults.is_empty() {
                text = format!("{text} {label}: {}.", listed(&faults));
            }
        }
        text
    }
}

/// Returns the notation of `fault`, and its start.
pub(super) fn named(fault: &FaultView) -> String {
    let start = at(fault.start().unwrap_or(fault.planned));
    format!("{} at {start}", fault.label())
}

/// Returns the clause that says how `link` ties `fault` to an incident.
fn evidence(link: &Link, fault: &FaultView) -> String {
    match link {
        Link::AnsweredAlone => ", during which a node answered without a majority".to_owned(),
        Link::Destroyed => format!(", which destroyed data on {}", listed(&fault.lost_data)),
        Link::Guess(_) => String::new(),
    }
}
