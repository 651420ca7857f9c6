//! The options of a check.

use super::initial::Initial;
use super::level::Level;
use super::model_name::ModelName;
use crate::budget::Budget;
use crate::format::Format;

/// Options for checking a history. By default, the format and the model are detected, and the
/// history is checked at the model's strictest level.
///
/// ```
/// use ordeal_checker::check::{CheckOptions, ModelName};
///
/// let mut options = CheckOptions::default();
/// options.model = Some(ModelName::Register);
/// options.initial = "0".parse()?; // like Jepsen's (cas-register 0)
/// # Ok::<(), ordeal_checker::check::ParseInitialError>(())
/// ```
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct CheckOptions {
    /// The format of the file, or `None` to detect it.
    pub format: Option<Format>,
    /// The model to check against, or `None` to detect it from the operations.
    pub model: Option<ModelName>,
    /// The consistency level to check for, or `None` for the model's strictest level.
    pub level: Option<Level>,
    /// The values of the objects before the first operation.
    pub initial: Initial,
    /// The search budget for each key.
    pub budget: Budget,
}
