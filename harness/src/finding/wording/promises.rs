//! The wording of unused disks, and of the hints on a violation.

use super::list;
use crate::finding::facts::{Hint, RuleDependence, Suggestion, UnusedDisks, WeakerPromise};
use ordeal_checker::render::counted;
use std::fmt::{self, Display};

/// The number of characters of a response that a hint quotes. `verdict.json` has all of them.
const RESPONSE_CHARS_MAX: usize = 100;

impl Display for UnusedDisks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} stored nothing on disk", list(&self.nodes))?;
        match self.power_losses {
            0 => {}
            1 => f.write_str("; 1 power loss counts only as a kill")?,
            count => write!(f, "; {count} power losses count only as kills")?,
        }
        if self.other_faults > 0 {
            let faults = counted(self.other_faults, "disk fault");
            write!(f, "; {faults} tested nothing")?;
        }
        if self.suggestion.is_some() && self.has_data_placeholder {
            f.write_str("; only files in {data} are on a node's disk")?;
        }
        Ok(())
    }
}

impl Display for Hint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Hint::NeededNoFault { suggestion } => {
                f.write_str("the first violation needed no fault")?;
                if suggestion.is_some() {
                    f.write_str("; the history passes if reads may be stale")?;
                }
                Ok(())
            }
            Hint::NothingStored { .. } => f.write_str(
                "no node stored anything on its disk, and every violation follows a restart",
            ),
            Hint::DependsOnRule(dependence) => dependence.fmt(f),
        }
    }
}

impl Display for Suggestion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (condition, setting) = match self.promise {
            WeakerPromise::LocalReads => ("if reads are local by design", "reads = \"local\""),
            WeakerPromise::NoPersistence => (
                "if nothing is persisted by design",
                "persistence = \"none\"",
            ),
        };
        write!(f, "`guarantees.{setting}` after `name` in target.toml")?;
        // A dotted key and a table of the same name cannot be in one file.
        if self.has_guarantees {
            write!(f, " (or `{setting}` in its [guarantees] table)")?;
        }
        write!(f, ", {condition}")
    }
}

impl Display for RuleDependence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subject = if self.explains_all { "the" } else { "a" };
        let noun = if self.rules.len() == 1 {
            "rule"
        } else {
            "rules"
        };
        let rules = list(self.rules.iter().map(|rule| format!("`{rule}`")));
        write!(
            f,
            "{subject} violation depends on the {noun} {rules}, which may be wrong: it disappears \
             if such failures may have taken effect"
        )
    }
}

impl RuleDependence {
    /// Describes the example: `write 5 on k1 at n2 (event 40) got: 503 not the leader`.
    pub(crate) fn describe_example(&self) -> String {
        let operation = &self.operation;
        let mut words = vec![operation.f.clone()];
        if !operation.argument.is_null() {
            words.push(operation.argument.to_string());
        }
        words.extend(operation.key.iter().map(|key| format!("on k{key}")));
        words.extend(operation.node.iter().map(|node| format!("at {node}")));

        // The response comes from the target, and may hold anything.
        let printable = |character: char| {
            if character.is_control() {
                ' '
            } else {
                character
            }
        };
        let characters = self.response.trim().chars().map(printable);
        let response = String::from_iter(characters.take(RESPONSE_CHARS_MAX));
        let event = operation.event;
        format!("{} (event {event}) got: {response}", words.join(" "))
    }
}
