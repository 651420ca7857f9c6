//! Finds when two members last had the same state, and the steps of each since then.
//!
//! Example: n1 and n2 agree after entry 50. Then n2 restarts, and has another state after entry 51.

use std::num::NonZeroU32;

use super::claims::At;
use super::event::Step;
use super::report::{Activity, Milestone};
use super::value::Index;

/// The last event in which a member reported the same state as another one.
#[derive(Clone, Copy, Debug)]
pub(super) struct LastMatch {
    pub(super) index: Index,
    pub(super) at: At,
}

/// The steps of one member that can change its state without an entry.
#[derive(Debug, Default)]
pub(super) struct Milestones {
    /// The highest index that it has applied.
    applied: Index,
    passed: Vec<Passed>,
}

#[derive(Debug)]
struct Passed {
    milestone: Milestone,
    line: NonZeroU32,
    /// The value of [`Milestones::applied`] before it.
    applied: Index,
}

impl Milestones {
    pub(super) fn observe(&mut self, step: &Step, line: NonZeroU32) {
        let milestone = match step {
            Step::Start { .. } if self.applied > 0 => Milestone::Restarted,
            Step::Log { change, .. } if change.snapshot.is_some() => Milestone::InstalledSnapshot,
            Step::Snapshot { .. } => Milestone::TookSnapshot,
            Step::Leader(_) => Milestone::Led,
            Step::Wiped | Step::Damaged => Milestone::LostData,
            Step::Applied(applied) => {
                self.applied = self.applied.max(applied.index);
                return;
            }
            _ => return,
        };
        self.passed.push(Passed {
            milestone,
            line,
            applied: self.applied,
        });
    }

    /// Returns the steps of `member` after the `last_match`, until its event `until`.
    pub(super) fn since(&self, member: &str, last_match: Option<LastMatch>, until: At) -> Activity {
        let mut milestones = Vec::new();
        for passed in self.passed.iter().filter(|it| it.line <= until.line) {
            let is_later = match last_match {
                Some(own) if own.at.member == until.member => passed.line > own.at.line,
                // Lines of different members have no order, but their indexes do.
                Some(other) => passed.applied >= other.index,
                None => true,
            };
            if is_later && !milestones.contains(&passed.milestone) {
                milestones.push(passed.milestone);
            }
        }

        let member = member.to_owned();
        Activity { member, milestones }
    }
}
