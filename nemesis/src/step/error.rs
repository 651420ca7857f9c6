//! The errors of a single step.

use super::{condition::ConditionError, template::TemplateError};

/// An error in the keys or values of a single step.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StepError {
    /// The step has no action key, or more than one.
    #[error(
        "a step needs exactly one of let, inject, admin, await, heal, wait, expect, workload \
         and control; {0}"
    )]
    Kind(String),
    /// The step has a key that its action does not use.
    #[error("`{key}` is not allowed in `{step}` steps")]
    Key {
        /// The unexpected key.
        key: &'static str,
        /// The step's action.
        step: &'static str,
    },
    /// The step lacks a key that its action requires.
    #[error("`{step}` steps require the key `{key}`")]
    Missing {
        /// The missing key.
        key: &'static str,
        /// The step's action.
        step: &'static str,
    },
    /// A duration is malformed or out of range.
    #[error("invalid duration `{text}` after `{key}`; expected 1ms to 1h, such as 500ms or 1.5s")]
    Time {
        /// The key that holds the duration.
        key: &'static str,
        /// The rejected value.
        text: String,
    },
    /// A name for nodes or for a fault is invalid.
    #[error("invalid name {key} = \"{name}\": {why}")]
    Name {
        /// The key that holds the name.
        key: &'static str,
        /// The rejected name.
        name: String,
        /// The rule that the name breaks.
        why: &'static str,
    },
    /// The `is` value of a `let` step is not a list of nodes.
    #[error("invalid node list is = \"{text}\": {why}")]
    Nodes {
        /// The rejected value.
        text: String,
        /// The problem with the value.
        why: String,
    },
    /// The words or the condition do not suit the step, as the message explains.
    #[error("{0}")]
    Condition(String),
    /// The condition could not be parsed.
    #[error(transparent)]
    NoCondition(#[from] ConditionError),
    /// A value contains an invalid `$name`.
    #[error(transparent)]
    Template(#[from] TemplateError),
}
