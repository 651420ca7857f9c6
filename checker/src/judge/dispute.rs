//! Where a file says two things of the order of its events, and one of them has to be wrong.
//!
//! ```text
//!   :index  0   1   2   3        by :index the read came after the write, by the times before it:
//!   time    50  60  10  20       only a verdict that both give is one
//!
//!   time    10  20  5   15       of one client: its clock was set back, so that the lines count.
//!                                They may be in another order than that in which things happened
//! ```

use super::CheckResult;
use crate::finding::Details;
use crate::verdict::Validity;

/// The verdict by `:index` where that by the times is the same.
pub(super) fn agreed(by_index: CheckResult, by_times: CheckResult) -> CheckResult {
    let [index, times] = [&by_index, &by_times].map(|judged| judged.finding.validity);
    if index == times {
        return by_index;
    }
    let why = format!(
        "{index} by :index, {times} by the times, and those contradict each other: leave out the \
         times, or number the events as they happened"
    );
    if index > times {
        undecided(by_index, "By :index ", &why)
    } else {
        undecided(by_times, "By the times ", &why)
    }
}

/// The verdict in the order of the lines, where that order is not sure. What is wrong without any
/// time is certain; what is right is believed where nothing speaks against the lines.
pub(super) fn by_lines(
    judged: CheckResult,
    is_in_order: bool,
    without_time: impl FnOnce(&CheckResult) -> Option<CheckResult>,
) -> CheckResult {
    let validity = judged.finding.validity;
    match validity {
        Validity::Unknown => return judged,
        Validity::Valid if is_in_order => return judged,
        Validity::Valid => {}
        Validity::Invalid => {
            if let Some(certain) = without_time(&judged) {
                return certain;
            }
        }
    }
    let why = format!(
        "{validity} in the order of the lines, and nothing shows that things happened in that: \
         number the events by :index, or leave out the times where they did"
    );
    undecided(judged, "In the order of the lines ", &why)
}

/// The same as what may be so: in one of the orders that the file says.
fn undecided(mut judged: CheckResult, by: &str, why: &str) -> CheckResult {
    judged.finding.validity = Validity::Unknown;
    judged.finding.details = Details::opaque(format!("undecided: {why}"));
    for anomaly in &mut judged.finding.anomalies {
        anomaly.details = Details::opaque(format!("{by}{}", anomaly.details));
    }
    if let Some(explanation) = &mut judged.explanation {
        let by = by.trim_end();
        explanation.insert_str(0, &format!("{by}:\n"));
    }
    judged
}
