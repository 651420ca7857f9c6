//! The questions that the checks of the levels below linearizability ask about a file's objects.

use std::collections::BTreeMap;

use rayon::prelude::*;

use super::case::check_keys;
use super::packed::OrderBy;
use super::record::ObjectRecord;
use super::sequential;
use crate::budget::Budget;
use crate::check::CheckResult;
use crate::check::facts::level::Citation;
use crate::indirect::SortIndirectly;
use crate::linearizability::facts::CitedOperation;
use crate::trace::{Object, Origin};

/// An operation as a finding shows it, and the line of its invocation.
pub(super) type Cited = (Citation, u64);

impl ObjectRecord<'_> {
    /// Returns true if the times of decoded operations are in nanoseconds.
    pub(super) fn has_clock(&self) -> bool {
        self.file.source.has_clock() && self.global_order() == OrderBy::Time
    }

    /// Returns the key at the index `key` as findings show it.
    pub(super) fn key_name(&self, key: usize) -> Option<String> {
        (self.file.format_key)(&self.keys[key].0).filter(|name| !name.is_empty())
    }

    /// Counts the operations that succeeded or may have had an effect.
    pub(super) fn operations(&self) -> usize {
        self.keys.iter().map(|(_, packed)| packed.len()).sum()
    }

    /// Decodes a key. Returns `None` if the model has no level below sequential consistency.
    pub(super) fn object(&self, key: usize) -> Option<Object> {
        let (name, packed) = self.model.has_weak_levels().then(|| &self.keys[key])?;
        let mut operations = packed.delayed(self.global_order(), 0);
        operations.sort_indirectly(|operation| (operation.invoked(), operation.id()));
        let setup = self.setup(&self.file.initial, name);
        self.model.object(&setup, &operations)
    }

    pub(super) fn cite(&self, origins: &[Origin]) -> BTreeMap<Origin, Cited> {
        let mut origins = origins.to_vec();
        origins.sort_indirectly(|one| *one);
        let mut cited = BTreeMap::new();
        for origins in origins.chunk_by(|a, b| a.key == b.key) {
            let packed = &self.keys[origins[0].key].1;
            let operations = packed.operations(OrderBy::Position, &[]);
            let spans = packed.spans(OrderBy::Position, 0);
            for origin in origins {
                let at = spans.partition_point(|span| span.begin.event < origin.event as u64);
                let (one, location) = (&operations[at], self.file.source.location(&spans[at]));
                let names = self.file.names();
                let description = self.model.describe_operation(one, names);
                let citation = Citation {
                    operation: CitedOperation::new(names, one.process(), description, location),
                    key: self.key_name(origin.key).filter(|_| self.keys.len() > 1),
                };
                cited.insert(*origin, (citation, spans[at].begin.line));
            }
        }
        cited
    }

    /// Returns true if a linearization of every key is found, with `budget` for each.
    pub(super) fn is_linearizable(&self, budget: &Budget) -> bool {
        let is_valid = |key: usize| {
            let (name, packed) = &self.keys[key];
            let setup = self.setup(&self.file.initial, name);
            let operations = packed.operations(self.order().0, &setup);
            self.order_of(operations, budget).is_some()
        };
        match self.keys.len() {
            1 => is_valid(0),
            count => (0..count).into_par_iter().all(is_valid),
        }
    }

    /// Checks for linearizability, and then searches all interleavings of the clients.
    pub(super) fn explain_sequential(&self, budget: &Budget) -> CheckResult {
        let (_, totals) = check_keys(self, Vec::new(), self.order(), budget);
        sequential::check(self, &totals, budget)
    }
}
