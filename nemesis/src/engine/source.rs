//! The sources of steps.

use super::outcome::{Break, Outcome};
use crate::step::Step;

/// A step, and the number by which events refer to it.
#[derive(Debug, Clone)]
pub struct NumberedStep {
    /// The step's position among all steps of the run's plan, from 1.
    pub number: usize,
    /// The step.
    pub step: Step,
}

/// A producer of steps, which can choose each after it has seen the outcome of the last.
pub trait StepSource {
    /// Returns the next step, or `None` if there are no more. `last` is `None` in the first call.
    fn next_step(&mut self, last: Option<&Outcome>) -> Option<NumberedStep>;
}

/// Steps that were written in advance. Each depends on the ones before, so they end at the first
/// that cannot be completed. A failed expectation does not end them.
#[derive(Debug)]
pub struct ListedSteps<'a> {
    remaining: std::slice::Iter<'a, Step>,
    next_number: usize,
}

impl<'a> ListedSteps<'a> {
    /// Creates a source of `steps`, which are numbered from `first_number`.
    pub fn new(steps: &'a [Step], first_number: usize) -> Self {
        Self {
            remaining: steps.iter(),
            next_number: first_number,
        }
    }
}

impl StepSource for ListedSteps<'_> {
    fn next_step(&mut self, last: Option<&Outcome>) -> Option<NumberedStep> {
        if let Some(Err(Break::Missed(_) | Break::Outage(_) | Break::Halt(_))) = last {
            return None;
        }
        let step = self.remaining.next()?.clone();
        let number = self.next_number;
        self.next_number += 1;
        Some(NumberedStep { number, step })
    }
}
