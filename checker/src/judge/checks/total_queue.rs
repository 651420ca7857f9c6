//! Does all that goes into a queue come out, in whatever order?
//!
//! ```text
//!   enqueue 1 ├──┤   enqueue 2 ├──┤                      drain ├──────┤ 2
//!                       dequeue → 3 ├──┤                 1 is lost, and 3 came out of nowhere
//! ```
//!
//! After Jepsen's `total-queue`. What was acknowledged before a drain began must have come out by
//! its end, unless somebody of unknown result may have taken it; without a drain it may be in there
//! still. What comes out twice is counted, and no violation: queues that deliver at least once do
//! that.

use rustc_hash::FxHashMap;
use serde_json::Value;

use super::anomalies::FoundAnomalies;
use super::{Check, CompletedOperation, unknown};
use crate::history::{Event, EventKind, Process};
use crate::judge::reading::{InputError, list_or_nil};
use crate::verdict::{Finding, Validity, counted};

/// What happened to a queue, as it comes.
#[derive(Default)]
pub(in crate::judge) struct TotalQueue {
    elements: FxHashMap<Box<str>, ElementCounts>,
    /// When the last drain began, by its place in the history.
    drained: Option<u64>,
    /// How many of unknown result may have taken an element each.
    unknown: usize,
    /// Somebody of unknown result may have taken any number of them.
    is_open: bool,
    found: FoundAnomalies,
}

#[derive(Default)]
struct ElementCounts {
    invoked: usize,
    failed: usize,
    /// Who was told that it is in, and where.
    acknowledged: Vec<(Process, u64)>,
    out: usize,
    /// Somebody of unknown result wanted that very one.
    perhaps_out: usize,
    /// Who took it first where somebody still wanted to put it in, and where.
    taken: Option<(Process, u64)>,
}

/// Why an element should not be there that somebody asked for.
const FAILED: &str = "whoever wanted to put it in had failed";

impl TotalQueue {
    fn element(&mut self, element: &Value) -> &mut ElementCounts {
        self.elements.entry(element.to_string().into()).or_default()
    }

    /// Somebody took that.
    fn dequeued(&mut self, process: Process, event: u64, element: &Value) {
        let it = self.element(element);
        it.out += 1;
        if it.invoked > it.failed {
            it.taken = it.taken.or(Some((process, event)));
            return;
        }
        let why = match it.invoked {
            0 => "nobody had put it in",
            _ => FAILED,
        };
        self.found.push("unexpected-element", &[event], || {
            format!("{process} took {element}, and {why}.")
        });
    }

    /// What came out before whoever wanted to put it in was told that it had failed.
    fn find_refused(&mut self) {
        let refused = self.elements.iter().filter_map(|(name, element)| {
            let (process, event) = element.taken?;
            (element.invoked <= element.failed).then_some((event, process, name))
        });
        let mut refused: Vec<_> = refused.collect();
        refused.sort_unstable();
        for (event, process, name) in refused {
            self.found.push("unexpected-element", &[event], || {
                format!("{process} took {name}, and {FAILED}.")
            });
        }
    }
}

impl Check for TotalQueue {
    fn invoke(&mut self, event: &Event) -> Result<(), InputError> {
        match event.f.as_str() {
            "enqueue" => self.element(&event.value).invoked += 1,
            "dequeue" | "drain" => {}
            other => return Err(unknown(other, "enqueue, dequeue or drain")),
        }
        Ok(())
    }

    fn complete(&mut self, operation: &CompletedOperation<'_>) -> Result<(), InputError> {
        let (argument, answer) = (&operation.invocation.value, &operation.completion.value);
        let (process, began) = (operation.invocation.process, operation.began);
        match (operation.invocation.f.as_str(), operation.completion.kind) {
            ("enqueue", EventKind::Ok) => {
                let counts = self.element(argument);
                counts.acknowledged.push((process, operation.ended));
            }
            ("enqueue", EventKind::Fail) => self.element(argument).failed += 1,
            ("dequeue", EventKind::Ok) if !answer.is_null() => {
                self.dequeued(process, began, answer);
            }
            ("drain", EventKind::Ok) => {
                for element in list_or_nil(answer)? {
                    self.dequeued(process, began, element);
                }
                self.drained = self.drained.max(Some(began));
            }
            // Some clients know what they asked for, and not whether they got it.
            ("dequeue", EventKind::Info) => match self.elements.get_mut(&*answer.to_string()) {
                Some(counts) => counts.perhaps_out += 1,
                // Nothing, or why nobody knows.
                None => self.unknown += 1,
            },
            ("drain", EventKind::Info) => match answer.as_array() {
                Some(all) => all.iter().for_each(|it| self.element(it).perhaps_out += 1),
                None => self.is_open = true,
            },
            _ => {}
        }
        Ok(())
    }

    fn begin_with(&mut self, value: &Value) -> Result<(), InputError> {
        let wrong = || format!("begins with a list of what is in it ([1 2]), not {value}");
        for element in value.as_array().ok_or_else(wrong)? {
            let counts = self.element(element);
            counts.invoked += 1;
            counts.acknowledged.push((Process::FIRST, 0));
        }
        Ok(())
    }

    fn finding(mut self: Box<Self>) -> Finding {
        self.find_refused();
        let (mut lost, mut left, mut again, mut all) = (Vec::new(), 0, 0, 0);
        for (name, element) in &self.elements {
            all += element.acknowledged.len();
            again += element.out.saturating_sub(element.invoked);
            let out = element.out + element.perhaps_out;
            let missing = element.acknowledged.len().saturating_sub(out);
            let was_in = |(_, at): &&(Process, u64)| self.drained.is_some_and(|drain| *at < drain);
            let before = element.acknowledged.iter().filter(was_in).take(missing);
            let count = lost.len();
            lost.extend(before.map(|(process, at)| (*at, *process, name)));
            left += missing - (lost.len() - count);
        }
        lost.sort_unstable();
        // Any of them may have been taken so.
        if lost.len() > self.unknown && !self.is_open {
            for (at, process, name) in &lost {
                let (events, who) = match *process {
                    Process::FIRST => (&[][..], format!("{name} was in at first")),
                    process => (&[*at][..], format!("{process} put {name} in")),
                };
                self.found.push("lost-element", events, || {
                    format!("{who}, and it never came out, not by the last drain.")
                });
            }
        }
        let elements = counted(all, "element");
        let twice = match again {
            0 => String::new(),
            again => format!("; {again} came out more often than they went in"),
        };
        let otherwise = if all == 0 {
            (
                Validity::Unknown,
                "no element is known to have gone in".to_owned(),
            )
        } else if !lost.is_empty() {
            let why = format!(
                "{} of {elements} did not come out, and others of unknown result may have taken \
                 them",
                lost.len()
            );
            (Validity::Unknown, why)
        } else if left > 0 {
            let why =
                format!("{left} of {elements} may still be in it: nobody drained it after them");
            (Validity::Unknown, why)
        } else {
            (
                Validity::Valid,
                format!("{elements} went in and came out{twice}"),
            )
        };
        self.found.finding("total queue", otherwise)
    }
}
