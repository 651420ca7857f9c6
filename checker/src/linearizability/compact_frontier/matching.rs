//! From a configuration to an order: each use of an open operation is matched with one of its own.
//!
//! ```text
//!   path    write 1 · open → 2 · read → 2 · open → 2          open: write 2, once
//!                     write 2               nothing is left   so that writes of 2 are counted
//! ```

use smallvec::SmallVec;

use super::CompactFrontier;
use super::configuration::{
    CompactConfiguration, CountedClass, Extension, FIELD, NOWHERE, PathNode, WORD,
};
use crate::linearizability::class::Classes;

/// How many configurations that are left are matched with open operations before some are counted.
const MATCHED_MAX: usize = 8;
const COUNTED_MAX: usize = WORD / FIELD as usize;

/// What more must be counted.
pub(super) type OverusedClasses = SmallVec<[u32; 2]>;

impl CompactFrontier {
    /// The order of the first of these configurations that has one, or what the first uses too
    /// often.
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

    /// The order that led there, each use of an open operation matched with one of its own; or the
    /// classes of which there are too few.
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

    /// True where that open operation may be the one of the step.
    fn fits(&self, open: usize, state: u32, step: &PathNode, classes: &mut Classes<'_>) -> bool {
        let index = self.open[open];
        let class = classes.of[index as usize];
        match step.by {
            Extension::Counted(of) => class == of,
            _ if self.counted.iter().any(|counted| counted.class == class) => false,
            _ => classes.step(state, index) == Some(step.state),
        }
    }

    /// The classes of all that may be the one of the step.
    fn overused(&self, state: u32, step: &PathNode, classes: &mut Classes<'_>) -> OverusedClasses {
        let called = 0..step.called as usize;
        let few = called.filter(|at| self.fits(*at, state, step, classes));
        let few: SmallVec<[usize; 8]> = few.collect();
        few.into_iter()
            .map(|at| classes.of[self.open[at] as usize])
            .collect()
    }

    /// Counts those classes from now on; false where none is new, or that is too many.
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
