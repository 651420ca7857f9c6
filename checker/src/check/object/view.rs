//! The history of a file's objects without the type of their model, so that the checks of the
//! levels below linearizability are compiled only once.

use std::collections::BTreeMap;

use rayon::prelude::*;

use super::case::check_keys;
use super::packed::OrderBy;
use super::record::{ObjectRecord, setup};
use super::sequential;
use crate::budget::Budget;
use crate::check::CheckResult;
use crate::check::facts::level::Citation;
use crate::check::file_state::FileState;
use crate::check::models::FileModel;
use crate::finding::Validity;
use crate::indirect::SortIndirectly;
use crate::linearizability::facts::CitedOperation;
use crate::linearizability::order_of;
use crate::model::Model;
use crate::trace::{KeyHistory, Object, Origin};

/// An operation as a finding shows it, and the line of its invocation.
pub(super) type Cited = (Citation, u64);

pub(super) trait Objects {
    fn file(&self) -> &FileState;

    fn keys(&self) -> usize;

    /// Returns true if the times of decoded operations are in nanoseconds.
    fn has_clock(&self) -> bool;

    /// Returns the key at the index `key` as findings show it.
    fn key_name(&self, key: usize) -> Option<String>;

    /// Counts the operations that succeeded or may have had an effect.
    fn operations(&self) -> usize;

    /// Decodes a key. Returns `None` if the model has no level below sequential consistency.
    fn object(&self, key: usize) -> Option<Object>;

    fn cite(&self, origins: &[Origin]) -> BTreeMap<Origin, Cited>;

    /// Returns true if a linearization of every key is found, with `budget` for each.
    fn is_linearizable(&self, budget: &Budget) -> bool;

    /// Searches all interleavings of the clients.
    fn is_sequential(&self, budget: &Budget) -> Validity;

    /// Checks for linearizability, and then searches like [`Objects::is_sequential`].
    fn explain_sequential(&self, budget: &Budget) -> CheckResult;
}

impl<M: FileModel> Objects for ObjectRecord<'_, M> {
    fn file(&self) -> &FileState {
        self.file
    }

    fn keys(&self) -> usize {
        self.keys.len()
    }

    fn has_clock(&self) -> bool {
        self.file.source.has_clock() && self.global_order() == OrderBy::Time
    }

    fn key_name(&self, key: usize) -> Option<String> {
        (self.file.format_key)(&self.keys[key].0).filter(|name| !name.is_empty())
    }

    fn operations(&self) -> usize {
        let keys = self.keys.iter();
        keys.map(|(_, packed)| packed.delayed(OrderBy::Position, 0).len())
            .sum()
    }

    fn object(&self, key: usize) -> Option<Object> {
        let (convert, (name, packed)) = (M::OBJECT?, &self.keys[key]);
        let mut operations = packed.delayed(self.global_order(), 0);
        operations.sort_indirectly(|operation| (operation.invoked(), operation.id()));
        Some(convert(KeyHistory {
            initial: sequential::initial_state(self, &self.file.initial, name),
            operations,
        }))
    }

    fn cite(&self, origins: &[Origin]) -> BTreeMap<Origin, Cited> {
        let mut origins = origins.to_vec();
        origins.sort_unstable();
        let mut cited = BTreeMap::new();
        for origins in origins.chunk_by(|a, b| a.key == b.key) {
            let packed = &self.keys[origins[0].key].1;
            let operations = packed.operations(OrderBy::Position, Vec::new());
            let spans = packed.spans(OrderBy::Position, 0);
            for origin in origins {
                let at = spans.partition_point(|span| span.begin.event < origin.event as u64);
                let (one, location) = (&operations[at], self.file.source.location(&spans[at]));
                let description = self.model.describe(one.op(), one.outcome().ok());
                let names = self.file.names();
                let citation = Citation {
                    operation: CitedOperation::new(names, one.process(), description, location),
                    key: self.key_name(origin.key).filter(|_| self.keys.len() > 1),
                };
                cited.insert(*origin, (citation, spans[at].begin.line));
            }
        }
        cited
    }

    fn is_linearizable(&self, budget: &Budget) -> bool {
        let is_valid = |key: usize| {
            let (name, packed) = &self.keys[key];
            let operations =
                packed.operations(self.order().0, setup::<M>(&self.file.initial, name));
            order_of(&self.model, &operations, budget).is_some()
        };
        all(self.keys.len(), &is_valid)
    }

    fn is_sequential(&self, budget: &Budget) -> Validity {
        sequential::validity(self, budget)
    }

    fn explain_sequential(&self, budget: &Budget) -> CheckResult {
        let (_, totals) = check_keys(self, Vec::new(), self.order(), budget);
        sequential::check(self, &totals, budget)
    }
}

fn all(count: usize, predicate: &(dyn Fn(usize) -> bool + Sync)) -> bool {
    match count {
        1 => predicate(0),
        _ => (0..count).into_par_iter().all(predicate),
    }
}
