//! Draws the operations of an anomaly as bars that show their real-time order.
//!
//! The diagram preserves the order of all invocations and completions, and therefore which
//! operations overlap. Distances are compressed so that a millisecond and ten seconds fit on one
//! axis. Each operation is labeled with its exact time.

use super::RunView;
use super::figure::{at, float};
use super::operation::{known_term, timing, with_result};
use super::suspects::Suspects;
use crate::checks::diagnosis::Subject;
use maud::{Markup, html};
use ordeal_checker::history::Time;
use ordeal_checker::render::counted;
use ordeal_workloads::pairing::{Operation, OperationStatus};
use std::collections::BTreeMap;

/// The maximum number of operations in a diagram.
const DIAGRAM_OPERATIONS_MAX: usize = 16;

/// An operation, and the CSS class of its role in the anomaly: `impossible` if its result shows the
/// anomaly, `witness` if it conflicts with that one, and `around` if it is only context.
pub(super) type DiagramOperation<'a> = (&'a Operation, &'static str);

/// A compressed time axis that maps times to percentages of the diagram's width.
struct CompressedAxis {
    positions: BTreeMap<Time, f64>,
}

impl CompressedAxis {
    /// Creates an axis on which all `times` are visibly distinct.
    fn of(times: impl IntoIterator<Item = Time>) -> Self {
        let mut positions = BTreeMap::from_iter(times.into_iter().map(|time| (time, 0.0)));
        let mut last = None::<Time>;
        let mut position = 0.0;
        for (time, at) in &mut positions {
            position += last.map_or(0.0, |last| width(time.0 - last.0));
            *at = position;
            last = Some(*time);
        }

        // Scale the positions to the range from 4% to 92%. The margins are for faults that start
        // before the first time or end after the last.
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

/// Returns the relative width of an interval of `nanos` nanoseconds. It is at least 1, so that
/// distinct times stay apart, and grows by about 1 for each factor of ten above 0.1 ms.
fn width(nanos: u64) -> f64 {
    1.0 + (1.0 + float(nanos) / 100_000.0).log10()
}

/// Renders `operations` as one lane each, below the faults that `suspects` shows.
pub(super) fn diagram(
    run: &RunView<'_>,
    operations: &[DiagramOperation<'_>],
    suspects: &Suspects,
    subject: &Subject,
) -> Markup {
    let shown = &operations[..operations.len().min(DIAGRAM_OPERATIONS_MAX)];
    let times = shown
        .iter()
        .flat_map(|(operation, _)| [Some(operation.invoked()), operation.completed()]);
    let ends = suspects
        .proven
        .iter()
        .flat_map(|fault| [fault.start(), fault.end()]);
    let axis = CompressedAxis::of(times.chain(ends).flatten());
    html! {
        div.scroll {
            div.drawing {
                (faults(run, &axis, suspects))
                @for member in shown { (operation_lane(&axis, *member, subject)) }
                div.lane.moments {
                    div.name {}
                    div.track {
                        @for (time, position) in &axis.positions {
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

/// Renders a lane for each fault that is proven to be the cause. Without such a proof, renders the
/// first faults that were in effect, and counts the others.
fn faults(run: &RunView<'_>, axis: &CompressedAxis, suspects: &Suspects) -> Markup {
    let shown = suspects.shown();
    let is_cause = !suspects.proven.is_empty();
    let windows = (shown.iter()).filter_map(|fault| Some((fault.window(run.clients.end)?, fault)));
    let more = (suspects.candidates.iter())
        .filter(|it| !shown.contains(it))
        .count();
    html! {
        @for (window, fault) in windows {
            @let (from, to) = (window.start, window.last());
            @let bar = format!("fault {}", fault.class);
            (lane(
                if is_cause { "witness" } else { "around" },
                if is_cause { "cause" } else { "fault" },
                &bar,
                axis.position(from),
                axis.position(to),
                &fault.label(),
                &format!("{} – {}", at(from), at(to)),
            ))
        }
        @if more > 0 {
            div.lane { div {} div.note { "… and " (counted(more, "other fault")) } }
        }
    }
}

/// Renders a lane of the CSS `class`, with `name` in the margin. Its bar reaches from `left` to
/// `right`, in percent of the width, and is labeled with `title` and `note`.
fn lane(
    class: &str,
    name: &str,
    bar_class: &str,
    left: f64,
    right: f64,
    title: &str,
    note: &str,
) -> Markup {
    // Anchor the labels at the end of the bar that leaves them more space. A bar that starts in the
    // first 40% of the width leaves enough on its right.
    let (side, position) = if left <= 100.0 - right || left < 40.0 {
        ("left", left)
    } else {
        ("right", 100.0 - right)
    };
    html! {
        div class={ "lane " (class) } {
            div.name { (name) }
            div.track {
                div class={ "bar " (bar_class) }
                    style={ "left:" (percent(left)) ";width:" (percent(right - left)) } {}
                div class={ "words " (side) } style={ "--gap:" (percent(position)) } {
                    span { strong { (title) } " " span.note { (note) } }
                }
            }
        }
    }
}

/// Renders one operation as a bar, labeled with its invocation, result, time and term.
///
/// An indeterminate operation can take effect at any time after its invocation, even after the
/// client timed out, so its bar has no end.
fn operation_lane(
    axis: &CompressedAxis,
    (operation, role): DiagramOperation<'_>,
    subject: &Subject,
) -> Markup {
    let is_indeterminate = operation.status() == OperationStatus::Info;
    let to = if is_indeterminate {
        None
    } else {
        operation.completed()
    };
    let left = axis.position(operation.invoked());
    let right = axis.position(to.unwrap_or(Time(u64::MAX)));
    let node = operation.node().map(|node| format!(" at {node}"));
    let name = format!("{}{}", operation.process(), node.unwrap_or_default());
    let term = known_term(operation.term()).map(|term| format!(" · term {term}"));
    let title = with_result(operation, subject);
    let note = timing(operation) + &term.unwrap_or_default();
    let bar = operation.status().as_str();
    lane(role, &name, bar, left, right, &title, &note)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn axis_preserves_order_within_bounds() {
        let times = [5, 6, 1_000, 1_001, 30_000_000_000].map(Time);
        let axis = CompressedAxis::of(times);
        let positions: Vec<f64> = times.iter().map(|time| axis.position(*time)).collect();
        let is_spread = positions.windows(2).all(|pair| pair[1] - pair[0] > 1.0);
        assert!(is_spread && positions[0] >= 0.0 && positions[4] <= 100.0);
        assert_eq!(axis.position(Time(0)), 0.0);
        assert_eq!(axis.position(Time(u64::MAX)), 100.0);
        let between = axis.position(Time(15_000_000_000));
        assert!(between > positions[3] && between < positions[4]);
    }

    #[test]
    fn single_time_has_a_position() {
        let position = CompressedAxis::of([Time(7)]).position(Time(7));
        assert!((0.0..=100.0).contains(&position), "{position}");
    }
}
