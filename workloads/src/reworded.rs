//! Checks that know the same operations under other names.

use crate::check::{Axis, Check, Effort, Judge, Judgement, Unjudgeable};
use ordeal_checker::history::Event;
use std::borrow::Cow;

/// That check, told of each event in its own words.
pub(crate) fn reworded(
    inner: Box<dyn Check>,
    reword: fn(&Event) -> Cow<'_, Event>,
) -> Box<dyn Check> {
    Box::new(Reworded { inner, reword })
}

/// A check, or its judge.
struct Reworded<S> {
    inner: S,
    reword: fn(&Event) -> Cow<'_, Event>,
}

impl Check for Reworded<Box<dyn Check>> {
    fn axis(&self) -> Axis {
        self.inner.axis()
    }

    fn begin(&self) -> Box<dyn Judge> {
        Box::new(Reworded {
            inner: self.inner.begin(),
            reword: self.reword,
        })
    }
}

impl Judge for Reworded<Box<dyn Judge>> {
    fn see(&mut self, line: usize, event: &Event) -> Result<(), Unjudgeable> {
        self.inner.see(line, &(self.reword)(event))
    }

    fn finish(self: Box<Self>, effort: &Effort) -> Judgement {
        self.inner.finish(effort)
    }
}
