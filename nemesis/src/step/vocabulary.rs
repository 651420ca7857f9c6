//! The words of the step language, for a prompt that completes them.

use super::{condition::FORMS, fixed_nodes::FIXED_NAMES, line::ACTIONS, template::ROLES};
use crate::fault::ActionSpec;

/// The words that have the same meaning in every cluster.
#[derive(Debug, Clone)]
pub struct Vocabulary {
    /// The first words of steps.
    pub actions: Vec<&'static str>,
    /// The first words of faults and admin commands.
    pub faults: Vec<&'static str>,
    /// The first words of conditions.
    pub conditions: Vec<&'static str>,
    /// The built-in placeholders, without the `$`.
    pub placeholders: Vec<&'static str>,
}

impl Vocabulary {
    /// Collects the words from the tables of the parsers.
    pub fn of_steps() -> Self {
        Self {
            actions: ACTIONS.to_vec(),
            faults: ActionSpec::WORDS.to_vec(),
            conditions: FORMS.iter().map(|(word, _)| *word).collect(),
            placeholders: ROLES.into_iter().chain(FIXED_NAMES).collect(),
        }
    }
}
