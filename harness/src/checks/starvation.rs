//! The `starvation` check.
//!
//! Example: a replica gets almost no CPU time, and has not caught up by the final reads. Those may
//! then miss writes that are not lost, so durability is undecided.

use super::survey::Survey;
use crate::finding::check::Check;
use crate::finding::facts::Overload;
use ordeal_checker::finding::{Finding, Validity};
use serde::Serialize;
use std::fmt::{self, Display};

/// Returns a finding if the replicas did not come to agree, and the machine was overloaded.
pub(super) fn check(survey: &Survey<'_>) -> Option<Finding> {
    let overload = survey.run.timeline.starvation_in_convergence?;
    let facts = StarvedConvergence { overload };
    Some(Check::StarvedConvergence.finding(Validity::Unknown, &facts))
}

/// The finding's `details` in `verdict.json`.
#[derive(Serialize)]
struct StarvedConvergence {
    overload: Overload,
}

impl Display for StarvedConvergence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the nodes did not converge before the final reads, but {}; repeat the run with less \
             load",
            self.overload
        )
    }
}
