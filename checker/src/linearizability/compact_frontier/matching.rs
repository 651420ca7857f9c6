//! Turns a configuration into a linearization by matching each use of an indeterminate operation
//! with a distinct operation of the history.
//!
//! ```text
//!   path     write 1 · open → 2 · read → 2 · open → 2     the history has one open write of 2,
//!   match              write 2               none left    so that class must be counted
//! ```

use smallvec::SmallVec;

use super::CompactFrontier;
use super::configuration::{
    CompactConfiguration, CountedClass, Extension, FIELD, NOWHERE, PathNode, WORD,
};
use crate::linearizability::class::Classes;

/// The maximum number of surviving configurations to try to turn into a linearization. If none
/// works, the search is repeated with a limit on the overused classes of indeterminate operations.
const MATCHED_MAX: usize = 8;
const COUNTED_MAX: usize = WORD / FIELD as usize;

/// The classes that a path uses more often than the history allows.
pub(super) type OverusedClasses = SmallVec<[u32; 2]>;

impl CompactFrontier {
    /// Returns the order of the first of `configs` in which each indeterminate step can be assigned
    /// a distinct operation. If there is none, returns the classes that the first one overuses.
    pub(super) fn first_matched(
        &self,
        configs: &[CompactConfiguration],
        classes: &mut Classes<'_>,
    ) -> Result<Vec<u32>, OverusedClasses> {
        let mut first = None;
        for config in configs.iter().take(MATCHED_MAX) {
            match self.matched(config, classes) {
                Ok(order) => return Ok(order),
                Err(overused) => first = first.or(Some(overused)),
            }
        }
        Err(first.unwrap_or_default())
    }

    /// Returns the order that leads to `config`, with a distinct operation for each indeterminate
    /// step, or the classes that have too few operations.
    fn matched(
        &self,
        config: &CompactConfiguration,
        classes: &mut Classes<'_>,
    ) -> Result<Vec<u32>, OverusedClasses> {
        let mut steps: SmallVec<[PathNode; 32]> = SmallVec::new();
        let mut at = config.node;
        while let Some(node) = self.nodes.get(at as usize) {
            steps.push(*node);
            at = node.parent;
        }
        let mut is_used = vec![false; self.open.len()];
        let mut order = Vec::with_capacity(steps.len());
        let mut state = self.init;
        for step in steps.iter().rev() {
            if let Extension::Known(index) = step.by {
                order.push(index);
            } else {
                let mut called = 0..step.called as usize;
                let free = called.find(|at| !is_used[*at] && self.fits(*at, state, step, classes));
                let Some(free) = free else {
                    return Err(self.overused(state, step, classes));
                };
                is_used[free] = true;
                order.push(self.open[free]);
            }
            state = step.state;
        }
        Ok(order)
    }

    /// Returns true if the indeterminate operation `self.open[open]` can perform `step`.
    fn fits(&self, open: usize, state: u32, step: &PathNode, classes: &mut Classes<'_>) -> bool {
        let index = self.open[open];
        let class = classes.of[index as usize];
        match step.by {
            Extension::Counted(of) => class == of,
            _ if self.counted.iter().any(|counted| counted.class == class) => false,
            _ => classes.step(state, index) == Some(step.state),
        }
    }

    /// Returns the classes of the indeterminate operations that can perform `step`.
    fn overused(&self, state: u32, step: &PathNode, classes: &mut Classes<'_>) -> OverusedClasses {
        let called = 0..step.called as usize;
        let few = called.filter(|at| self.fits(*at, state, step, classes));
        let few: SmallVec<[usize; 8]> = few.collect();
        few.into_iter()
            .map(|at| classes.of[self.open[at] as usize])
            .collect()
    }

    /// Limits the `overused` classes to their number of invocations in later searches. Returns
    /// false if all are already counted, or no more classes can be counted.
    pub(super) fn count(&mut self, overused: &[u32]) -> bool {
        let before = self.counted.len();
        for class in overused {
            if self.counted.iter().any(|counted| counted.class == *class) {
                continue;
            }
            if self.counted.len() == COUNTED_MAX {
                return false;
            }
            self.counted.push(CountedClass {
                class: *class,
                called: 0,
                index: NOWHERE,
            });
        }
        self.counted.len() > before
    }
}
