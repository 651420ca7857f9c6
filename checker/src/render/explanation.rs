//! The long-form explanation of a linearizability violation, as plain text for a terminal.
//!
//! It has a headline, a statement of which operations show the violation, a diagram of those
//! operations, and their longest valid order, which ends at the operations that cannot come next.

mod diagram;
mod order;
mod timeline;
pub(super) mod width;

use std::fmt::{self, Display, Formatter};

use super::{counted, grouped};
use crate::linearizability::facts::Explanation;
use crate::linearizability::{BlockedOperation, EarlyOperations, OperationSummary};
use width::{abbreviate, wrap};

/// The maximum number of real-time constraints to list. If there are more, none are listed.
const CONSTRAINTS_MAX: usize = 3;

impl Display for Explanation<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let mut lines = vec![
            self.headline(),
            "In a valid order, every operation takes effect between its invocation and its \
             completion and returns its recorded result."
                .to_owned(),
        ];
        if self.contradiction.minimal.is_empty() {
            lines.push(self.unnarrowed_scope());
            lines.extend(self.dead_end.reasons());
        } else {
            lines.extend(self.scope());
            writeln!(f, "{}\n{}", wrap(&lines), self.diagram())?;
            lines = self.order();
            let blocked = self.contradiction.prefix.stuck.iter();
            lines.extend(blocked.map(|blocked| self.blocked(blocked)));
            lines.extend(self.constraints());
            lines.extend((self.contradiction.early.iter()).filter_map(|early| self.early(early)));
            lines.extend(self.late());
        }
        lines.extend(self.cycle());
        lines.extend(self.dead_end.further_blame());
        lines.extend(self.dead_end.failure_hints());
        f.write_str(&wrap(&lines))
    }
}

impl Explanation<'_> {
    /// Returns the symbol for a blocked operation. `✗` is reserved for the operations to blame.
    fn blocked_symbol(&self) -> &'static str {
        match self.dead_end.other_blame() {
            Some(_) => "!",
            None => "✗",
        }
    }

    fn headline(&self) -> String {
        if let Some(blame) = self.dead_end.blame() {
            return blame;
        }
        let subject = self.dead_end.subject();
        let operations = match self.dead_end.blocked.as_slice() {
            [] => return format!("{subject} is not linearizable."),
            [only] => only.operation.to_string(),
            [first, second] => format!("both {} and {}", first.operation, second.operation),
            [first, rest @ ..] => format!("{} and {} others", first.operation, rest.len()),
        };
        format!("{subject} is not linearizable: no valid order includes {operations}.")
    }

    /// States how many operations show the violation, and whether fewer would.
    fn scope(&self) -> Option<String> {
        let contradiction = self.contradiction;
        let (needed, total) = (contradiction.minimal.len(), self.dead_end.operations);
        let early: usize = contradiction.early.iter().map(|e| e.operations.len()).sum();
        let others = total - needed - early;
        let mut text = match (needed, total) {
            (_, 1) => return None,
            (2, 2) => "The violation involves both operations.".to_owned(),
            _ if needed == total => format!("The violation involves all {total} operations."),
            _ => format!(
                "The violation involves {needed} of the {} operations.",
                grouped(total)
            ),
        };
        if early > 0 {
            let early = counted(early, "other");
            text += &format!(" {early} completed too early to explain it.");
        }
        let is_involved = |late: &OperationSummary| {
            (contradiction.minimal.iter()).any(|needed| needed.operation == late.operation)
        };
        let has_late = (contradiction.late.as_ref()).is_some_and(|late| !is_involved(late));
        text += match others {
            0 => "",
            _ if !contradiction.is_whole => " They were checked in isolation from the rest.",
            1 if has_late => " The remaining one began too late to explain it.",
            _ => {
                " No other operation that had begun by then can explain it, regardless of its \
                 timing or result."
            }
        };
        text += match (needed, contradiction.is_minimal) {
            (1, _) => "",
            (_, true) => {
                " The set is minimal: ignoring the timing and result of any one operation in it \
                 removes the violation."
            }
            (_, false) => " A smaller set may exist, but the search for one ran out of budget.",
        };
        Some(text)
    }

    /// States that the violation could not be reduced, and how far the longest order gets.
    fn unnarrowed_scope(&self) -> String {
        let prefix = &self.contradiction.prefix;
        let mut text = "The search for a small set of operations that show the violation ran out \
                        of budget."
            .to_owned();
        if !prefix.order.is_empty() {
            let (left, total) = (grouped(prefix.left), grouped(self.dead_end.operations));
            text += &format!(
                " The longest valid order found leaves out {left} of the {total} operations."
            );
        }
        text
    }

    /// States why `blocked` cannot extend the longest valid order.
    fn blocked(&self, blocked: &BlockedOperation) -> String {
        let contradiction = self.contradiction;
        let operation = self.locator.cite(&blocked.telling);
        let symbol = self.blocked_symbol();
        if blocked.can_follow {
            return format!(
                "  {symbol}  {operation} could come next, but then the others cannot follow."
            );
        }
        let position = if contradiction.steps.is_empty() {
            "first"
        } else {
            "next"
        };
        let reason = match &blocked.instead {
            Some(instead) => format!("it would {}", abbreviate(instead)),
            None => format!("the state is {}", abbreviate(&contradiction.prefix.state)),
        };
        let mut text = format!("  {symbol}  {operation} cannot come {position}: {reason}.");
        if self.dead_end.unexplained && contradiction.early.is_empty() {
            text += " No earlier or concurrent operation explains its result, unless one that was \
                     recorded as failed took effect.";
        }
        text
    }

    /// Lists the pairs of operations whose order is fixed by real time.
    fn constraints(&self) -> Vec<String> {
        let pairs = self.contradiction.precedences().take(CONSTRAINTS_MAX + 1);
        let pairs = Vec::from_iter(pairs);
        if pairs.is_empty() || pairs.len() > CONSTRAINTS_MAX {
            return Vec::new();
        }
        let short = |operation: &OperationSummary| self.locator.cite(operation).short();
        // Operations that look alike are distinguished by their locations.
        let name = |operation: &OperationSummary| {
            let all = self.contradiction.minimal.iter();
            if all.filter(|other| short(other) == short(operation)).count() > 1 {
                self.locator.cite(operation).to_string()
            } else {
                short(operation)
            }
        };
        let mut lines = vec!["Real-time constraints:".to_owned()];
        for (first, second) in pairs {
            let (first, second) = (name(first), name(second));
            lines.push(format!("  {first} completed before {second} began."));
        }
        lines
    }

    fn early(&self, early: &EarlyOperations) -> Option<String> {
        let cite = |operation| self.locator.cite(operation);
        let operations = match early.operations.as_slice() {
            [] => return None,
            [only] => cite(only).to_string(),
            [first, second] => format!("{} and {}", cite(first), cite(second)),
            [first, .., last] => {
                let (first, more, last) = (cite(first), early.operations.len() - 1, cite(last));
                format!("{first} and {more} similar operations, up to {last},")
            }
        };
        let next = cite(&early.before).short();
        Some(format!(
            "Too early: {operations} completed before {next} began."
        ))
    }

    fn late(&self) -> Option<String> {
        let contradiction = self.contradiction;
        let late = self.locator.cite(contradiction.late.as_ref()?);
        let completed = (contradiction.minimal.iter()).filter(|operation| {
            operation
                .returned
                .is_some_and(|at| at <= contradiction.until)
        });
        let when = match completed.max_by_key(|operation| operation.returned) {
            Some(last) => format!("after {} completed", self.locator.cite(last).short()),
            None => "later".to_owned(),
        };
        Some(format!(
            "Too late: {late} would explain the violation, but it began {when}."
        ))
    }
}
