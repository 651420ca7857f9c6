//! The wording of a custom workload's findings.

use super::facts::{NoResult, Worded};
use ordeal_checker::history::Time;
use ordeal_workloads::Axis;
use serde_json::Value;
use std::fmt::{self, Display, Formatter};

impl Display for Worded<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(self.text)
    }
}

impl Display for NoResult {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            NoResult::NotChecked { axis } if *axis == Axis::Durability => {
                "not checked: the workload has no separate durability check"
            }
            NoResult::NotChecked { .. } => "not checked: the workload has no consistency check",
            NoResult::NoSuccess => "undecided: no operation succeeded",
            NoResult::CoarseClock => {
                "undecided: the result depends on the order of events that have equal times"
            }
        })
    }
}

/// Describes an operation without its key and its result: `withdraw 3`.
pub(super) fn invocation(f: &str, argument: &Value) -> String {
    match argument {
        Value::Null => f.to_owned(),
        argument => format!("{f} {argument}"),
    }
}

/// Describes an `invocation` with its result, or as indeterminate if there is none.
pub(super) fn operation(invocation: &str, result: Option<&str>) -> String {
    match result {
        Some(result) => format!("{invocation} → {result}"),
        None => format!("{invocation} (result unknown)"),
    }
}

/// Describes the states that an object may be in.
pub(super) fn states(states: &[impl std::borrow::Borrow<str>]) -> String {
    states.join(" or ")
}

/// Describes where an operation is in the history, such as `lines 3 to 7`. `from` and `to` are the
/// line and the time of its invocation and its completion. The times are shown only if the history
/// `has_clock`.
pub(super) fn interval(from: (usize, Time), to: Option<(usize, Time)>, has_clock: bool) -> String {
    let (first_line, invoked_at) = from;
    let lines = match to {
        Some((line, _)) if line != first_line => format!("lines {first_line} to {line}"),
        _ => format!("line {first_line}"),
    };
    match (to, has_clock) {
        (Some((_, time)), true) => format!("{lines}, {invoked_at} to {time}"),
        (Some(_), false) => lines,
        (None, true) => format!("{lines}, invoked at {invoked_at}, indeterminate"),
        (None, false) => format!("{lines}, indeterminate"),
    }
}
