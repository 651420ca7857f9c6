//! Selects the rows of an explanation's diagram, and writes its legend.

use std::collections::BTreeMap;

use super::timeline::{TimelineRow, timeline};
use super::width::truncate;
use crate::indirect::SortIndirectly;
use crate::linearizability::facts::Explanation;
use crate::linearizability::{OperationSummary, SHOWN_MAX};
use crate::render::counted;

/// The minimum number of identical assumed steps that are drawn as one row. A step is assumed if
/// the order uses it without regard to its recorded times.
const GROUP_MIN: usize = 4;
/// The maximum width of a client's name, in characters.
const CLIENT_MAX: usize = 20;

const TOO_LATE: &str = "too late";
const TOO_EARLY: &str = "too early";

/// An operation and its position in the order, starting at 1.
type NumberedStep<'a> = (usize, &'a OperationSummary);

impl Explanation<'_> {
    /// Returns the diagram of the last [`SHOWN_MAX`] rows, followed by its legend.
    pub(super) fn diagram(&self) -> String {
        let contradiction = self.contradiction;
        let mut rows = Vec::new();
        for operation in &contradiction.minimal {
            let mut row = self.numbered_row(operation);
            // A completion after `until` plays no part in the violation.
            row.operation.returned = operation.returned.filter(|at| *at <= contradiction.until);
            rows.push(row);
        }
        for group in self.assumed_groups() {
            if group.len() < GROUP_MIN {
                rows.extend(
                    group
                        .iter()
                        .map(|(_, operation)| self.numbered_row(operation)),
                );
            } else {
                rows.push(self.assumed_row(&group));
            }
        }
        rows.extend(contradiction.late.iter().map(|late| TimelineRow {
            remark: TOO_LATE,
            ..self.row(late)
        }));
        rows.extend(contradiction.early.iter().map(|early| TimelineRow {
            remark: TOO_EARLY,
            ..self.group_row(&Vec::from_iter(&early.operations))
        }));
        rows.sort_indirectly(|row| (row.operation.invoked, row.operation.operation));
        let hidden = rows.len().saturating_sub(SHOWN_MAX);
        let notice = match hidden {
            0 => String::new(),
            _ => format!("… {} not shown\n", counted(hidden, "earlier operation")),
        };
        let rows = &rows[hidden..];
        format!("{notice}{}\n{}", timeline(rows), self.legend(rows))
    }

    fn row(&self, operation: &OperationSummary) -> TimelineRow {
        TimelineRow {
            operation: operation.clone(),
            client: truncate(&self.locator.names.client(operation.process), CLIENT_MAX),
            symbol: String::new(),
            remark: "",
        }
    }

    /// Returns a row that is marked with the operation's position in the order, or as blocked.
    fn numbered_row(&self, operation: &OperationSummary) -> TimelineRow {
        let id = operation.operation;
        let mut steps = (1_usize..).zip(&self.contradiction.steps);
        let mut blocked = self.contradiction.prefix.stuck.iter();
        let symbol = match steps.find(|(_, step)| step.telling.operation == id) {
            Some((number, step)) if step.is_needed => number.to_string(),
            Some((number, _)) => format!("({number})"),
            None if blocked.any(|blocked| blocked.telling.operation == id) => {
                self.blocked_symbol().to_owned()
            }
            None => String::new(),
        };
        let symbol = format!("{} {symbol}", self.blame_symbol(&[operation]));
        TimelineRow {
            symbol: symbol.trim().to_owned(),
            ..self.row(operation)
        }
    }

    /// Returns `✗` if an operation in `group` is to blame instead of the blocked one.
    fn blame_symbol(&self, group: &[&OperationSummary]) -> String {
        let blamed = self
            .dead_end
            .other_blame()
            .map_or(&[][..], |repair| &repair.ids);
        let is_blamed = group.iter().any(|one| blamed.contains(&one.operation));
        String::from(if is_blamed { "✗" } else { "" })
    }

    /// Returns the steps that the order only assumes, ignoring their recorded times, grouped by
    /// their description.
    fn assumed_groups(&self) -> impl Iterator<Item = Vec<NumberedStep<'_>>> {
        let mut groups: BTreeMap<&str, Vec<NumberedStep<'_>>> = BTreeMap::new();
        for (number, step) in (1..).zip(&self.contradiction.steps) {
            if !step.is_needed {
                let group = groups.entry(&step.telling.what).or_default();
                group.push((number, &step.telling));
            }
        }
        groups.into_values()
    }

    /// Returns one row for a non-empty group of identical assumed steps.
    fn assumed_row(&self, group: &[NumberedStep<'_>]) -> TimelineRow {
        let (numbers, operations): (Vec<usize>, Vec<_>) = group.iter().copied().unzip();
        let (first, last) = (numbers[0], numbers[numbers.len() - 1]);
        let symbol = if last - first + 1 == numbers.len() {
            format!("({first}) to ({last})")
        } else {
            format!("({first}) …")
        };
        TimelineRow {
            symbol,
            ..self.group_row(&operations)
        }
    }

    /// Returns one row from the first invocation to the last completion in `group`.
    fn group_row(&self, group: &[&OperationSummary]) -> TimelineRow {
        let first = group.iter().min_by_key(|operation| operation.invoked);
        let first = first.expect("a group is never empty");
        let mut row = self.row(first);
        row.symbol = self.blame_symbol(group);
        row.operation.returned = group.iter().filter_map(|other| other.returned).max();
        if group.len() > 1 {
            row.operation.what = format!("{} × {}", group.len(), first.what);
        }
        if group.iter().any(|other| other.process != first.process) {
            row.client += " …";
        }
        row
    }

    /// Returns one line for each kind of symbol that the diagram uses.
    fn legend(&self, rows: &[TimelineRow]) -> String {
        let contradiction = self.contradiction;
        let pending = || rows.iter().filter(|row| row.operation.returned.is_none());
        let completes_later = |row: &TimelineRow| {
            let mut all = contradiction.minimal.iter();
            all.any(|one| one.operation == row.operation.operation && one.returned.is_some())
        };
        let pending_meaning = if pending().any(completes_later) {
            "indeterminate, or still in flight when the violation occurred"
        } else {
            "indeterminate: may take effect at any later time, or never"
        };
        let steps = || contradiction.steps.iter();
        let entries = [
            (
                true,
                "├──┤",
                "invocation to completion; time runs left to right, not to scale",
            ),
            (pending().next().is_some(), "├┄┄▸", pending_meaning),
            (
                steps().any(|step| step.is_needed),
                "n",
                "step n of the order below",
            ),
            (
                steps().any(|step| !step.is_needed),
                "(n)",
                "assumed to take effect at step n; its recorded timing and result are ignored",
            ),
            (
                self.dead_end.other_blame().is_some(),
                "✗",
                "to blame for the violation",
            ),
            (true, self.blocked_symbol(), "cannot be added to the order"),
            (
                contradiction.late.is_some(),
                TOO_LATE,
                "began after the violation occurred",
            ),
            (
                !contradiction.early.is_empty(),
                TOO_EARLY,
                "completed too early to explain it",
            ),
        ];
        let used = entries.into_iter().filter(|(is_used, ..)| *is_used);
        used.map(|(_, symbol, meaning)| format!("{symbol:<9}  {meaning}\n"))
            .collect()
    }
}
