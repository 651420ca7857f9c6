//! Monitors a run by checking its history again whenever that has grown by a quarter. All of these
//! checks together therefore read each event at most five times, on average.
//!
//! An invocation is recorded before its request is sent, so the recorded prefix contains every
//! write that its reads can have observed. Pending operations count as indeterminate, so a
//! violation in the prefix is also one in the complete history. The final reads may move it to
//! another category: a skipped message, for example, may turn out to be lost.

use crate::check::{DEFAULT_BUDGET, HistoryCheck, HistoryError, Monitor, SLACK};
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::history::{Event, Time};

/// The length of the first prefix that is checked, and the least growth between two checks.
const STEP_MIN: usize = 20;
/// The size of the prefix at which monitoring ends, to bound its memory.
const BYTES_MAX: usize = 64 << 20;
/// A small search budget, because the check competes with the cluster for the CPU.
const BUDGET: Budget = Budget {
    states_max: 20_000,
    ..DEFAULT_BUDGET
};

/// A monitor for any check whose violations are permanent. It ends at the final phase, in which
/// there is nothing left to stop.
pub(super) struct PrefixMonitor {
    check: HistoryCheck,
    /// The events so far as JSON, which is several times smaller than an [`Event`], or `None` once
    /// monitoring has ended.
    prefix: Option<Vec<u8>>,
    /// The number of events in `prefix`.
    length: usize,
    /// The length of the next prefix to check.
    due: usize,
    violation: Option<Finding>,
}

impl PrefixMonitor {
    pub(super) fn new(check: HistoryCheck) -> Self {
        PrefixMonitor {
            check,
            prefix: Some(Vec::new()),
            length: 0,
            due: STEP_MIN,
            violation: None,
        }
    }
}

impl Monitor for PrefixMonitor {
    fn observe(&mut self, event: &Event) -> Result<Option<Finding>, HistoryError> {
        let is_final = event.phase.as_deref() == Some("final");
        if let Some(mut prefix) = self.prefix.take().filter(|_| !is_final) {
            serde_json::to_writer(&mut prefix, event).expect("events are serializable");
            self.length += 1;
            let is_full = prefix.len() >= BYTES_MAX;
            if self.length == self.due || is_full {
                self.due += STEP_MIN.max(self.due / 4);
                self.violation = find_violation(&self.check, &prefix, event.time)?;
            }
            self.prefix = (!is_full && self.violation.is_none()).then_some(prefix);
        }
        Ok(self.violation.clone())
    }
}

/// Returns the finding of `check` if `prefix` violates it. Omits the events within [`SLACK`] of
/// `now`, because an invocation that is not yet recorded may be concurrent with them.
fn find_violation(
    check: &HistoryCheck,
    prefix: &[u8],
    now: Time,
) -> Result<Option<Finding>, HistoryError> {
    let events = serde_json::Deserializer::from_slice(prefix).into_iter::<Event>();
    // A value that is nested too deeply to parse ends the prefix.
    let events = events.map_while(Result::ok);
    let settled = events.filter(|event| event.time.0.saturating_add(SLACK) < now.0);
    let mut checker = check.start();
    for (line, event) in (1..).zip(settled) {
        checker.observe(line, &event)?;
    }
    let finding = checker.finish(&BUDGET).finding;
    let is_violated = finding.validity == Validity::Invalid && !finding.anomalies.is_empty();
    Ok(is_violated.then_some(finding))
}
