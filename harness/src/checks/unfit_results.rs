//! The `unfit_results` check. A result that its operation cannot have, such as a number for a
//! `cas`, is either the server's reply to another request or an error of the client. The history
//! cannot show which, so consistency is undecided.

use super::survey::Observer;
use crate::finding::check::Check;
use crate::finding::wording::timestamp;
use crate::target::UNFIT_RESULT;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::history::{Event, Time};
use serde::Serialize;
use std::fmt::{self, Display};

/// Returns an observer that finds the unfit results of a history.
pub(super) fn observer() -> Box<dyn Observer> {
    Box::new(UnfitResultObserver(None))
}

struct UnfitResultObserver(Option<UnfitResults>);

impl Observer for UnfitResultObserver {
    fn record(&mut self, event: &Event) {
        let Some(error) = &event.error else { return };
        if error.code != UNFIT_RESULT {
            return;
        }

        let results = self.0.get_or_insert_with(|| UnfitResults {
            count: 0,
            time: event.time,
            node: event.node.clone(),
            problem: error.message.clone(),
        });
        results.count += 1;
    }

    fn finding(&self) -> Option<Finding> {
        let facts = self.0.as_ref()?;
        Some(Check::UnfitResults.finding(Validity::Unknown, facts))
    }
}

/// The finding's `details` in `verdict.json`: the number of unfit results, and the first one.
#[derive(Serialize)]
struct UnfitResults {
    count: u64,
    time: Time,
    node: Option<String>,
    problem: String,
}

impl Display for UnfitResults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = self.node.as_deref().unwrap_or("a node");
        let time = timestamp(self.time);
        write!(
            f,
            "a result from {node} at {time} does not fit its request ({}; {} in all). Either the \
             server sent the reply to another request, or the client misread it; check that the \
             client closes its connection after an error",
            self.problem, self.count
        )
    }
}
