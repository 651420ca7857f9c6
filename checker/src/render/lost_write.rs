//! The wording of the findings about grow-only sets.

use std::fmt::{self, Display, Formatter};

use super::{counted, grouped};
use crate::anomaly::Scope;
use crate::anomaly::facts::UnexpectedCause;
use crate::anomaly::lost_write::facts::{
    DuplicateElement, LossGroup, MissingElement, Presence, ReadFacts, SetSummary, UnexpectedElement,
};
use crate::finding::Validity;

/// The maximum number of groups of lost elements that a summary lists.
const GROUPS_MAX: usize = 3;

/// Formats the known parts of an acknowledgement's origin: ` in term 4 (sent to n2)`. A history
/// does not say whether that node answered, or whether a driver routed the request elsewhere.
pub(super) fn acknowledger(node: Option<&str>, term: Option<u64>) -> String {
    let node = node.map_or(String::new(), |node| format!(" (sent to {node})"));
    let term = term.map_or(String::new(), |term| format!(" in term {term}"));
    term + &node
}

impl Display for SetSummary {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if self.validity == Validity::Unknown {
            return match (self.acknowledged, self.final_reads) {
                (0, _) => f.write_str("no add was acknowledged, so there is nothing to check"),
                (_, 0) => write!(
                    f,
                    "no final read succeeded ({} attempted)",
                    self.final_reads_tried
                ),
                _ => f.write_str("no final read began after an acknowledged add"),
            };
        }
        if self.scope != Scope::Contents {
            let tested = counted(self.tested, "acknowledged element");
            write!(f, "{} of {tested} lost", grouped(self.lost))?;
            write_groups(f, &self.lost_by)?;
        }
        match self.scope {
            Scope::Durability => return Ok(()),
            Scope::Contents => {}
            Scope::All => f.write_str(", ")?,
        }
        let mut counts = [
            (self.stale, "stale"),
            (self.unexpected, "unexpected"),
            (self.duplicated, "duplicated"),
        ];
        // The reason for a failure comes first.
        counts.sort_by_key(|(count, _)| *count == 0);
        let counts = counts.map(|(count, name)| format!("{} {name}", grouped(count)));
        f.write_str(&counts.join(", "))?;

        if self.scope == Scope::Contents && self.final_reads > 0 {
            write!(f, " in {}", counted(self.final_reads, "final read"))?;
        }
        Ok(())
    }
}

fn write_groups(f: &mut Formatter<'_>, groups: &[LossGroup]) -> fmt::Result {
    if groups.is_empty() {
        return Ok(());
    }
    let (listed, rest) = groups.split_at(groups.len().min(GROUPS_MAX));
    let mut parts: Vec<String> = listed.iter().map(LossGroup::to_string).collect();
    if !rest.is_empty() {
        let count: usize = rest.iter().map(|group| group.count).sum();
        parts.push(format!("{} from other nodes or terms", grouped(count)));
    }
    write!(f, " ({})", parts.join("; "))
}

impl Display for LossGroup {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let count = grouped(self.count);
        match (self.node.as_deref(), self.term) {
            (None, None) => write!(f, "{count} from an unknown node")?,
            (Some(node), term) => write!(f, "{count} sent to {node}{}", acknowledger(None, term))?,
            (None, term) => write!(f, "{count} acknowledged{}", acknowledger(None, term))?,
        }
        write!(f, ": {}", self.lowest)?;
        if self.lowest < self.highest {
            write!(f, " to {}", self.highest)?;
        }
        Ok(())
    }
}

impl Display for ReadFacts {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let read = if self.is_final { "final read" } else { "read" };
        match &self.node {
            Some(node) => write!(f, "the {read} sent to {node} at {}", self.invoked),
            None => write!(f, "the {read} by {} at {}", self.process, self.invoked),
        }
    }
}

impl Display for MissingElement {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let title = if self.is_lost {
            "Lost write"
        } else {
            "Stale read"
        };
        let (element, read) = (self.element, &self.missing_from);
        write!(f, "{title}: element {element} is missing from {read}")?;
        if self.reads_missing > 1 {
            write!(f, " and {}", counted(self.reads_missing - 1, "other read"))?;
        }
        match &self.presence {
            Presence::Acknowledged {
                process,
                time,
                node,
                term,
            } => {
                let by = acknowledger(node.as_deref(), *term);
                write!(
                    f,
                    ", although it was acknowledged to {process}{by} at {time}."
                )?;
            }
            Presence::Read(read) => write!(f, ", although {read} returned it.")?,
        }
        match &self.present_in {
            Some(read) => write!(f, " It is present in {read}."),
            None => Ok(()),
        }
    }
}

impl Display for UnexpectedElement {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let cause = match self.cause {
            UnexpectedCause::NeverAttempted => "no client added it",
            UnexpectedCause::AllAttemptsFailed => "every attempt to add it failed",
            UnexpectedCause::AttemptedLater => "its add was invoked after that read completed",
        };
        let (read, element) = (&self.read, self.element);
        write!(
            f,
            "Unexpected element: {read} returned {element}, but {cause}."
        )
    }
}

impl Display for DuplicateElement {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let (read, element) = (&self.read, self.element);
        write!(
            f,
            "Duplicate element: {read} returned {element} more than once."
        )?;
        if self.count > 1 {
            write!(
                f,
                " In total, {} elements were duplicated.",
                grouped(self.count)
            )?;
        }
        Ok(())
    }
}
