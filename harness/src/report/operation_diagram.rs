//! Draws the operations of an anomaly as bars that show their real-time order.
//!
//! The diagram preserves the order of all invocations and completions, and therefore which
//! operations overlap. Distances are compressed so that a millisecond and ten seconds fit on one
//! axis. Each operation is labeled with its exact time.

use super::RunView;
use super::fault::{Band, bands, levels};
use super::figure::{at, float};
use super::operation::{timing, with_result};
use maud::{Markup, html};
use ordeal_checker::history::Time;
use ordeal_workloads::pairing::{Operation, OperationStatus};
use std::collections::BTreeMap;

/// The maximum number of operations in a diagram.
const DIAGRAM_OPERATIONS_MAX: usize = 16;

/// An operation and its role in the anomaly.
#[derive(Clone, Copy)]
pub(super) struct DiagramOperation<'a> {
    pub(super) operation: &'a Operation,
    pub(super) role: AnomalyRole,
}

/// The role of an operation in an anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AnomalyRole {
    /// The operation whose result shows the anomaly.
    Impossible,
    /// One of the other conflicting operations.
    Witness,
    /// An unrelated operation on the same key, shown for context.
    Around,
}

impl AnomalyRole {
    /// Returns the CSS class of the role.
    pub(super) fn word(self) -> &'static str {
        match self {
            AnomalyRole::Impossible => "impossible",
            AnomalyRole::Witness => "witness",
            AnomalyRole::Around => "around",
        }
    }
}

/// A compressed time axis that maps times to percentages of the diagram's width.
struct CompressedAxis {
    positions: BTreeMap<Time, f64>,
}

impl CompressedAxis {
    /// Creates an axis on which all `times` are visibly distinct.
    fn of(times: impl IntoIterator<Item = Time>) -> Self {
        let mut positions: BTreeMap<Time, f64> =
            times.into_iter().map(|time| (time, 0.0)).collect();
        let mut last: Option<Time> = None;
        let mut position = 0.0;
        for (time, at) in &mut positions {
            if let Some(last) = last {
                position += width(time.0 - last.0);
            }
            *at = position;
            last = Some(*time);
        }
        // Leave margins for faults that start before the first time or end after the last.
        let total = if position > 0.0 { position } else { 1.0 };
        for at in positions.values_mut() {
            *at = 4.0 + *at / total * 88.0;
        }
        CompressedAxis { positions }
    }

    /// Returns the position of `time`, interpolated between its neighbors and clamped to the edges.
    fn position(&self, time: Time) -> f64 {
        let before = self.positions.range(..=time).next_back();
        let after = self.positions.range(time..).next();
        match (before, after) {
            (None, _) => 0.0,
            (_, None) => 100.0,
            (Some((a, left)), Some((b, right))) if a < b => {
                left + (right - left) * float(time.0 - a.0) / float(b.0 - a.0)
            }
            (Some((_, position)), _) => *position,
        }
    }
}

/// Returns the relative width of an interval of `nanos` nanoseconds, which grows logarithmically.
fn width(nanos: u64) -> f64 {
    1.0 + (1.0 + float(nanos) / 100_000.0).log10()
}

/// Renders `operations` as one lane each, below the faults that were active at the time.
pub(super) fn diagram(run: &RunView<'_>, operations: &[DiagramOperation<'_>]) -> Markup {
    let shown = &operations[..operations.len().min(DIAGRAM_OPERATIONS_MAX)];
    let times = shown.iter().flat_map(|DiagramOperation { operation, .. }| {
        [Some(operation.invoked()), operation.completed()]
    });
    let moments = CompressedAxis::of(times.flatten());
    html! {
        div.scroll {
            div.drawing {
                (faults(run, &moments))
                @for member in shown { (lane(&moments, member)) }
                div.lane.moments {
                    div.name {}
                    div.track {
                        @for (time, position) in &moments.positions {
                            i style={ "left:" (percent(*position)) } title=(at(*time)) {}
                        }
                    }
                }
            }
        }
        @if operations.len() > shown.len() {
            p.note { "Showing the first " (shown.len()) " of " (operations.len()) " operations." }
        }
    }
}

fn percent(position: f64) -> String {
    format!("{position:.2}%")
}

/// Renders the faults that were active within the range of the axis.
fn faults(run: &RunView<'_>, moments: &CompressedAxis) -> Markup {
    let mut times = moments.positions.keys();
    let Some(first) = times.next() else {
        return html! {};
    };
    let last = times.next_back().unwrap_or(first);
    html! {
        @for (class, bands) in bands(run.faults, (*first, *last)) {
            div.lane.fault {
                div.name { (class) }
                div.track style={ "height:" (levels(&bands) * 22 + 2) "px" } {
                    @for Band { fault, window: (from, to), level } in bands {
                        @let (left, right) = (moments.position(from), moments.position(to));
                        div class={ "bar " (class) } title=(fault.label())
                            style={ "left:" (percent(left)) ";width:" (percent(right - left))
                                ";top:" (level * 22 + 3) "px" } { (fault.label()) }
                    }
                }
            }
        }
    }
}

/// Renders one operation as a bar, labeled with its invocation, result, time and term.
///
/// An indeterminate operation can take effect at any time after its invocation, even after the
/// client timed out, so its bar has no end.
fn lane(
    moments: &CompressedAxis,
    DiagramOperation { operation, role }: &DiagramOperation<'_>,
) -> Markup {
    let from = operation.invoked();
    let is_indeterminate = operation.status() == OperationStatus::Info;
    let to = operation
        .completed()
        .filter(|_| !is_indeterminate)
        .unwrap_or(Time(u64::MAX));
    let (left, right) = (moments.position(from), moments.position(to));
    // Anchor the label at the end of the bar that leaves it more space.
    let side = if is_indeterminate || left <= 100.0 - right {
        "left"
    } else {
        "right"
    };
    let position = if side == "left" { left } else { 100.0 - right };
    html! {
        div class={ "lane " (role.word()) } {
            div.name {
                (operation.process()) @if let Some(node) = operation.node() { " at " (node) }
            }
            div.track {
                div class={ "bar " (operation.status().as_str()) }
                    style={ "left:" (percent(left)) ";width:" (percent(right - left)) } {}
                div.words style={ (side) ":" (percent(position)) } {
                    strong { (with_result(operation)) }
                    " " span.note {
                        (timing(operation))
                        @if let Some(term) = operation.term() { " · term " (term) }
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn axis_preserves_order_within_bounds() {
        let times = [5, 6, 1_000, 1_001, 30_000_000_000].map(Time);
        let moments = CompressedAxis::of(times);
        let positions: Vec<f64> = times.iter().map(|time| moments.position(*time)).collect();
        assert!(
            positions.is_sorted() && positions[0] >= 0.0 && positions[4] <= 100.0,
            "{positions:?}"
        );
        assert!(
            positions.windows(2).all(|pair| pair[1] - pair[0] > 1.0),
            "{positions:?}"
        );
        assert_eq!(moments.position(Time(0)), 0.0);
        assert_eq!(moments.position(Time(u64::MAX)), 100.0);
        let between = moments.position(Time(15_000_000_000));
        assert!(
            between > positions[3] && between < positions[4],
            "{between}"
        );
    }

    #[test]
    fn single_time_has_a_position() {
        let position = CompressedAxis::of([Time(7)]).position(Time(7));
        assert!((0.0..=100.0).contains(&position), "{position}");
    }
}
