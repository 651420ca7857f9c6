//! Judges with a step in front of them, which refuses an event or renames what it asks for.

use crate::check::{Check, Effort, Judge, Judgement, Unjudgeable, property};
use ordeal_checker::history::Event;
use std::borrow::Cow;

/// That judge, shown each event as `adapt` returns it.
pub(crate) fn adapted(
    judge: Box<dyn Judge>,
    adapt: impl FnMut(&Event) -> Result<Cow<'_, Event>, Unjudgeable> + Send + 'static,
) -> Box<dyn Judge> {
    Box::new(Adapted { judge, adapt })
}

/// That check, for a workload that has the same operations under other names.
pub(crate) fn normalized(
    check: Box<dyn Check>,
    normalize: fn(&Event) -> Cow<'_, Event>,
) -> Box<dyn Check> {
    property(check.axis(), move || {
        adapted(check.begin(), move |event| Ok(normalize(event)))
    })
}

struct Adapted<F> {
    judge: Box<dyn Judge>,
    adapt: F,
}

impl<F: FnMut(&Event) -> Result<Cow<'_, Event>, Unjudgeable> + Send> Judge for Adapted<F> {
    fn see(&mut self, line: usize, event: &Event) -> Result<(), Unjudgeable> {
        let event = (self.adapt)(event)?;
        self.judge.see(line, &event)
    }

    fn finish(self: Box<Self>, effort: &Effort) -> Judgement {
        self.judge.finish(effort)
    }
}
