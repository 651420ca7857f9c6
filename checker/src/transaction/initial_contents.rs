//! What lists and registers hold before the first transaction, where somebody said so.
//!
//! Where nobody did, a list is empty, and what a register holds is inferred from reads
//! (`register.rs`).

use std::collections::BTreeMap;

use super::{Elements, Name};

/// Of lists their elements, of registers one value or none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct InitialContents {
    /// By the name of the object, in words.
    pub(crate) named: BTreeMap<String, Elements>,
    /// Of all others, if that was declared.
    pub(crate) others: Option<Elements>,
    /// The history is cut out of a longer one, which may have filled the lists that it only reads.
    pub(crate) is_excerpt: bool,
}

impl InitialContents {
    pub(super) fn of(&self, name: &Name) -> Option<&Elements> {
        let named = self.named.get(&name.to_string());
        named.or(self.others.as_ref())
    }
}
