//! Decides the result of a file whose order of events is uncertain.
//!
//! ```text
//!   :index  0   1   2   3      The index and the times give opposite orders. A result counts
//!   time    50  60  10  20     only if both orders produce it.
//!
//!   time    10  20  5   15     One client's clock went back, so line order is used instead. The
//!                              lines may not be in the order in which the events happened.
//! ```

use serde_json::Value;

use super::CheckResult;
use super::facts::{Conditional, Order, Undecided};
use crate::finding::{Details, Validity};

/// Combines the results of checking a file in `:index` order and in time order. Returns `by_index`
/// if they agree, and otherwise an unknown result with the anomalies of the worse one.
pub(super) fn agreed(by_index: CheckResult, by_time: CheckResult) -> CheckResult {
    let [index, time] = [&by_index, &by_time].map(|result| result.finding.validity);
    if index == time {
        return by_index;
    }
    let reason = Undecided::ConflictingOrders {
        by_index: index,
        by_time: time,
    };
    if index > time {
        make_conditional(by_index, Order::Index, &reason)
    } else {
        make_conditional(by_time, Order::Time, &reason)
    }
}

/// Qualifies `result`, which was computed in line order because a clock went back.
///
/// A valid result stands if `is_in_order` is true. A violation stands only if `without_time`, which
/// checks the history without real-time constraints, returns one too. Otherwise the result is
/// unknown.
pub(super) fn by_lines(
    result: CheckResult,
    is_in_order: bool,
    without_time: impl FnOnce(&CheckResult) -> Option<CheckResult>,
) -> CheckResult {
    let by_line = result.finding.validity;
    match by_line {
        Validity::Unknown => return result,
        Validity::Valid if is_in_order => return result,
        Validity::Valid => {}
        Validity::Invalid => {
            if let Some(certain) = without_time(&result) {
                return certain;
            }
        }
    }
    make_conditional(
        result,
        Order::Line,
        &Undecided::UnreliableLineOrder { by_line },
    )
}

/// Makes `result` unknown, and marks its evidence as valid only in `assumed_order`.
fn make_conditional(
    mut result: CheckResult,
    assumed_order: Order,
    reason: &Undecided,
) -> CheckResult {
    reason.apply_to(&mut result.finding);
    for anomaly in &mut result.finding.anomalies {
        anomaly.details = Details::new(&Conditional {
            assumed_order,
            fields: anomaly.details.fields(),
            content: &anomaly.details,
        });
    }
    result.explanation = result.explanation.map(|content| {
        let conditional = Conditional {
            assumed_order,
            fields: &Value::Null,
            content: &content,
        };
        format!("{conditional:#}")
    });
    result
}
