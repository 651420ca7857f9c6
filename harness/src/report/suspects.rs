//! States what is known about the cause of an incident: a fault with its evidence, or the faults
//! that were in effect.
//!
//! An *incident* is the first illegal result of one object, or one failure of a node. Its *window*
//! is the period in which it must have gone wrong. *Shrinking* reruns a plan with fewer faults to
//! find out which of them are necessary.

use super::RunView;
use super::fault_view::FaultView;
use super::figure::{at, listed};
use crate::finding::facts::{Incident, Link};
use ordeal_checker::render::counted;

/// The number of candidates that a sentence, a sequence or a diagram shows.
const SHOWN_MAX: usize = 3;

/// The faults that have to do with one incident, in order of their start.
#[derive(Default)]
pub(super) struct Suspects {
    /// The faults that evidence or shrinking shows to be the cause.
    pub(super) proven: Vec<FaultView>,
    /// The faults that were in effect during the incident's window.
    pub(super) candidates: Vec<FaultView>,
}

impl Suspects {
    pub(super) fn of(run: &RunView<'_>, incident: &Incident) -> Self {
        // Overlapping repetitions of a fault are shown as one. An id that was merged into an
        // earlier fault is not in `joined`, so it is looked up among the original faults.
        let joined = run.joined_faults;
        let views = |ids: &[u32]| {
            let view = |id: &u32| joined.iter().chain(run.faults).find(|it| it.id == *id);
            ids.iter().filter_map(view).cloned().collect()
        };
        Suspects {
            proven: views(&incident.proven_faults()),
            candidates: views(&incident.candidates),
        }
    }

    /// Returns the cause, or else the first candidates.
    pub(super) fn shown(&self) -> &[FaultView] {
        if self.proven.is_empty() {
            &self.candidates[..self.candidates.len().min(SHOWN_MAX)]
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
        let more = self.candidates.len() - shown.len();
        let others = (more > 0).then(|| counted(more, "later fault"));
        Some(match &Vec::from_iter(shown.into_iter().chain(others))[..] {
            [] => format!("It went wrong {period}, when no fault was in effect."),
            faults => format!("It went wrong {period}. In effect: {}.", listed(faults)),
        })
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
