//! What is asked of a file, and what is known of it apart from its operations.

use super::clients::ClientStates;
use super::clock::EventOrder;
use super::initial::Initial;
use super::level::Level;
use super::source::SourceFile;
use super::values::Values;
use crate::finding::Names;

/// What the sinks of all models have in common: the judge keeps it, and lends it to its sink.
pub(super) struct FileState {
    pub(super) level: Option<Level>,
    /// A key in words, where there are several.
    pub(super) words: fn(&str) -> Option<String>,
    pub(super) initial: Initial,
    pub(super) values: Values,
    pub(super) clients: ClientStates,
    pub(super) source: SourceFile,
    /// What orders events; known once all are read.
    pub(super) order: EventOrder,
    /// The names of the clients that have one, in the order of their numbers; known then, too.
    pub(super) names: Vec<String>,
}

impl FileState {
    /// Returns the table that maps interned values and named clients back to their original form.
    pub(super) fn names(&self) -> Names<'_> {
        Names {
            values: self.values.interned(),
            clients: &self.names,
        }
    }
}
