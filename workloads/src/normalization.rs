//! Checks that know the same operations under other names.

use crate::check::{Axis, Check, Effort, Judge, Judgement, Unjudgeable};
use ordeal_checker::history::Event;
use std::borrow::Cow;

/// That check, told of each event in its own words.
pub(crate) fn normalized(
    inner: Box<dyn Check>,
    normalize: fn(&Event) -> Cow<'_, Event>,
) -> Box<dyn Check> {
    Box::new(Normalized { inner, normalize })
}

/// A check, or its judge.
struct Normalized<S> {
    inner: S,
    normalize: fn(&Event) -> Cow<'_, Event>,
}

impl Check for Normalized<Box<dyn Check>> {
    fn axis(&self) -> Axis {
        self.inner.axis()
    }

    fn begin(&self) -> Box<dyn Judge> {
        Box::new(Normalized {
            inner: self.inner.begin(),
            normalize: self.normalize,
        })
    }
}

impl Judge for Normalized<Box<dyn Judge>> {
    fn see(&mut self, line: usize, event: &Event) -> Result<(), Unjudgeable> {
        self.inner.see(line, &(self.normalize)(event))
    }

    fn finish(self: Box<Self>, effort: &Effort) -> Judgement {
        self.inner.finish(effort)
    }
}
