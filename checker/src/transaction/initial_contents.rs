//! The initial contents of lists and registers, as declared by the user.
//!
//! Without a declaration, a list is initially empty, and the initial value of a register is
//! inferred from reads (`register.rs`).

use std::collections::BTreeMap;

use super::{Elements, Name};

/// The declared initial elements of each list, or the zero or one initial values of each register.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct InitialContents {
    /// The contents of individual objects, keyed by their formatted names.
    pub(crate) named: BTreeMap<String, Elements>,
    /// The contents of all other objects, if declared.
    pub(crate) others: Option<Elements>,
    /// Whether the history is an excerpt of a longer one, which may have filled the lists that the
    /// excerpt only reads.
    pub(crate) is_excerpt: bool,
}

impl InitialContents {
    pub(super) fn of(&self, name: &Name) -> Option<&Elements> {
        let named = self.named.get(&name.to_string());
        named.or(self.others.as_ref())
    }
}
