//! Draws operations as horizontal bars on a shared time axis.

use super::width::{LINE_MAX, abbreviate, truncate};
use crate::history::Time;
use crate::linearizability::OperationSummary;

/// The length, in characters, above which a bar is not stretched to fit its label.
const LABEL_MAX: usize = 40;

/// One line of a diagram.
pub(super) struct TimelineRow {
    pub(super) operation: OperationSummary,
    pub(super) client: String,
    /// The mark in the first column, such as a step number.
    pub(super) symbol: String,
    /// A note next to the bar. Empty if there is none.
    pub(super) remark: &'static str,
}

/// Draws one line per row, at most [`LINE_MAX`] characters wide.
pub(super) fn timeline(rows: &[TimelineRow]) -> String {
    let widest = |width: fn(&TimelineRow) -> usize| rows.iter().map(width).max().unwrap_or(0);
    let symbols = widest(|row| row.symbol.chars().count());
    let names = widest(|row| row.client.chars().count());
    let axis = TimeAxis::new(rows, LINE_MAX.saturating_sub(symbols + names + 4));
    let mut timeline = String::new();
    for row in rows {
        let (symbol, name) = (&row.symbol, &row.client);
        let line = format!("{symbol:>symbols$}  {name:<names$}  {}", axis.bar(row));
        timeline.push_str(line.trim_end());
        timeline.push('\n');
    }
    timeline
}

/// The column of each invocation and completion time.
struct TimeAxis {
    times: Vec<Time>,
    columns: Vec<usize>,
    /// The column at which the bar of an indeterminate operation ends.
    end: usize,
    /// The number of available columns.
    width: usize,
}

impl TimeAxis {
    /// Makes each bar long enough for its label. If that exceeds `width`, spaces the times evenly.
    fn new(rows: &[TimelineRow], width: usize) -> TimeAxis {
        let mut times: Vec<Time> = rows
            .iter()
            .flat_map(|row| [Some(row.operation.invoked), row.operation.returned])
            .flatten()
            .collect();
        times.sort_unstable();
        times.dedup();
        let stretched = TimeAxis::stretched(rows, times, width);
        let is_wide = |row: &TimelineRow| {
            let (from, to) = stretched.span(&row.operation);
            let end = to.max(from + label_width(&row.operation) + 3);
            let remark = row.remark.chars().count();
            end + if remark == 0 { 0 } else { remark + 3 } >= width
        };
        if !rows.iter().any(is_wide) {
            return stretched;
        }
        // The last column is reserved for the arrowheads of indeterminate operations.
        let last = width.saturating_sub(2);
        let count = stretched.times.len().max(2) - 1;
        TimeAxis {
            columns: (0..=count)
                .map(|at| at * last.min(3 * count) / count)
                .collect(),
            end: (last + 1).min(3 * count + 2),
            ..stretched
        }
    }

    fn stretched(rows: &[TimelineRow], times: Vec<Time>, width: usize) -> TimeAxis {
        let column_of = |time: Time| times.partition_point(|at| *at < time);
        let mut columns: Vec<usize> = Vec::new();
        for (at, time) in times.iter().enumerate() {
            let after = columns.last().map_or(0, |column| column + 3);
            let ending = rows
                .iter()
                .filter(|row| row.operation.returned == Some(*time));
            let fits = ending
                .filter(|row| column_of(row.operation.invoked) < at)
                .map(|row| {
                    columns[column_of(row.operation.invoked)] + label_width(&row.operation) + 5
                });
            columns.push(fits.max().unwrap_or(0).max(after));
        }
        let pending = rows.iter().filter(|row| row.operation.returned.is_none());
        let ends = pending
            .map(|row| columns[column_of(row.operation.invoked)] + label_width(&row.operation) + 5);
        let last = columns.last().map_or(0, |last| last + 3);
        TimeAxis {
            end: ends.max().unwrap_or(0).clamp(last, last + LABEL_MAX),
            times,
            columns,
            width,
        }
    }

    /// Returns the first and last column of the bar of `operation`.
    fn span(&self, operation: &OperationSummary) -> (usize, usize) {
        let column = |time: Time| self.columns[self.times.partition_point(|at| *at < time)];
        let from = column(operation.invoked);
        let to = operation.returned.map_or(self.end, column);
        (from, to.max(from + 1))
    }

    /// Draws the bar of `row`, with its label inside if it fits, or else to the right or left.
    fn bar(&self, row: &TimelineRow) -> String {
        let (from, to) = self.span(&row.operation);
        let (line, head) = match row.operation.returned {
            Some(_) => ('─', '┤'),
            None => ('┄', '▸'),
        };
        let label = abbreviate(&row.operation.what);
        let (space, inner) = (to - from - 1, format!(" {label} "));
        let spare = space
            .checked_sub(inner.chars().count())
            .filter(|spare| *spare >= 2);
        let lines = |count: usize| std::iter::repeat_n(line, count).collect::<String>();
        let bar = match spare {
            Some(spare) => {
                let (left, right) = (lines(spare / 2), lines(spare - spare / 2));
                format!("├{left}{inner}{right}{head}")
            }
            None => format!("├{}{head}", lines(space)),
        };
        let outside = match (spare, row.remark) {
            (Some(_), "") => return format!("{}{bar}", " ".repeat(from)),
            (Some(_), remark) => format!("← {remark}"),
            (None, "") => label,
            (None, remark) => format!("{label} ← {remark}"),
        };
        let (left, right) = (from, self.width.saturating_sub(to + 1));
        let space = left.max(right).saturating_sub(1);
        let outside = truncate(&outside, space);
        let width = outside.chars().count() + 1;
        if width <= right {
            format!("{}{bar} {outside}", " ".repeat(from))
        } else {
            format!("{}{outside} {bar}", " ".repeat(from - width))
        }
    }
}

fn label_width(operation: &OperationSummary) -> usize {
    match operation.what.chars().count() {
        width if width > LABEL_MAX => 0,
        width => width,
    }
}
