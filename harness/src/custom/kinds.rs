//! Distinguishes the reads of a run from its writes.

use super::definition::Definition;
use ordeal_workloads::catalogue::{found_nothing, has_changed, is_conditional, kind_of};
use ordeal_workloads::{Kind, Request};
use serde_json::Value;
use std::sync::Arc;

/// The meaning of operation names: that of the built-in workloads by default, or the one that a
/// custom workload declares. In a custom workload, a name such as `read` implies nothing.
#[derive(Clone, Debug, Default)]
pub(crate) struct OperationKinds(Option<Arc<Definition>>);

impl OperationKinds {
    pub(crate) fn of(custom: Option<&Definition>) -> Self {
        OperationKinds(custom.cloned().map(Arc::new))
    }

    pub(crate) fn is_custom(&self) -> bool {
        self.0.is_some()
    }

    /// Returns whether the operation `f` with the argument `value` is a read or a write.
    pub(crate) fn kind(&self, f: &str, value: &Value) -> Kind {
        match &self.0 {
            None => kind_of(f, value),
            Some(definition)
                if definition.reads.contains(f) || definition.full_reads.contains(f) =>
            {
                Kind::Read
            }
            Some(_) => Kind::Write,
        }
    }

    /// Like [`OperationKinds::kind`], for an operation that has returned `result`. A write that
    /// found nothing, such as a dequeue from an empty queue, counts as a read.
    pub(crate) fn kind_of_success(&self, f: &str, value: &Value, result: &Value) -> Kind {
        if !self.is_custom() && found_nothing(f, result) {
            Kind::Read
        } else {
            self.kind(f, value)
        }
    }

    /// Returns true if the operation `f` with the argument `value` has certainly changed the data,
    /// given that it returned `result`. Every successful write of a custom workload counts.
    pub(crate) fn has_changed(&self, f: &str, value: &Value, result: &Value) -> bool {
        match &self.0 {
            None => has_changed(f, value, result),
            Some(_) => self.kind(f, value) == Kind::Write,
        }
    }

    /// Returns true if `request` is a write whose effect does not depend on the object's value, or
    /// if its workload has no such writes.
    pub(crate) fn is_plain_write(&self, request: &Request) -> bool {
        self.kind(request.f, &request.value) == Kind::Write
            && (self.is_custom() || !is_conditional(request))
    }

    /// Returns true if the result of `request` grows with the history.
    pub(crate) fn is_full_read(&self, request: &Request) -> bool {
        match &self.0 {
            None => request.is_full_read(),
            Some(definition) => definition.full_reads.contains(request.f),
        }
    }
}
