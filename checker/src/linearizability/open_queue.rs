//! The indeterminate operations that a depth-first search has not used yet.

use super::class::Classes;
use super::problem::Problem;

const NONE: u32 = u32::MAX;

/// One queue of indeterminate operations per class, in invocation order.
pub(super) struct OpenQueues {
    queues: Vec<(Vec<u32>, usize)>,
    of: Vec<u32>,
}

impl OpenQueues {
    pub(super) fn new(problem: &Problem<'_>, classes: &Classes<'_>) -> Self {
        let mut number = vec![NONE; classes.count()];
        let mut open = OpenQueues {
            queues: Vec::new(),
            of: classes.of.clone(),
        };
        for index in (0..problem.len()).filter(|index| problem.is_open(*index)) {
            let class = classes.of[index as usize] as usize;
            if number[class] == NONE {
                number[class] = u32::try_from(open.queues.len()).expect("no more than classes");
                open.queues.push((Vec::new(), 0));
            }
            open.queues[number[class] as usize].0.push(index);
        }
        for class in &mut open.of {
            *class = number[*class as usize];
        }
        open
    }

    pub(super) fn len(&self) -> usize {
        self.queues.len()
    }

    pub(super) fn first(&self, queue: usize) -> Option<u32> {
        let (indices, used) = &self.queues[queue];
        indices.get(*used).copied()
    }

    pub(super) fn take(&mut self, index: u32) {
        self.queues[self.of[index as usize] as usize].1 += 1;
    }

    pub(super) fn put_back(&mut self, index: u32) {
        self.queues[self.of[index as usize] as usize].1 -= 1;
    }
}
