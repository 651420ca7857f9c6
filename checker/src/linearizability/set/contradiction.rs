//! Turns an infeasible path in the precedence graph into a self-contained conflict set.

use rustc_hash::FxHashSet;

use super::super::problem::{MonitorOutcome, OPEN};
use super::{Element, Lifetime, NONE, OpKind, SetHistory};

impl SetHistory<'_> {
    /// Returns the conflict set for two reads of which each contains an element that the other
    /// lacks.
    pub(super) fn incomparable_reads(&self, one: u32, other: u32) -> MonitorOutcome {
        let only = |one: u32, other: u32| {
            let in_other: FxHashSet<u32> = self.staying(&self.reads[other as usize]).collect();
            self.staying(&self.reads[one as usize])
                .find(|element| !in_other.contains(element))
        };
        let elements = [only(one, other), only(other, one)];
        let adds = elements.into_iter().flatten();
        let adds = adds.map(|element| self.elements[element as usize].add);
        let reads = [one, other].map(|read| self.reads[read as usize].index);
        MonitorOutcome::Contradiction(self.close(adds.chain(reads).collect()))
    }

    /// Returns the conflict set for `paths`, or undecided if it involves a remove that may have had
    /// no effect.
    pub(super) fn contradiction(&self, paths: &[Vec<u32>]) -> MonitorOutcome {
        let core: Vec<u32> = paths.iter().flat_map(|path| self.shortened(path)).collect();
        let is_sure = |index: &u32| {
            self.kinds[*index as usize] != OpKind::Remove
                || self.elements[self.about[*index as usize] as usize].is_sure
        };
        if core.iter().all(is_sure) {
            MonitorOutcome::Contradiction(self.close(core))
        } else {
            MonitorOutcome::Undecided
        }
    }

    /// Returns the operations of `path`. A stretch along the chain of reads and permanent adds is
    /// reduced to its ends and one operation that orders them.
    fn shortened(&self, path: &[u32]) -> Vec<u32> {
        let mut path: Vec<u32> = path
            .iter()
            .copied()
            .filter(|node| (*node as usize) < self.kinds.len())
            .collect();
        // A cycle includes an operation outside the chain. Start there.
        let start = path.iter().position(|index| self.level(*index).is_none());
        if self.is_cycle(&path) {
            path.rotate_left(start.unwrap_or(0));
        }
        let mut core = Vec::new();
        for line in
            path.chunk_by(|one, other| self.level(*one).is_some() == self.level(*other).is_some())
        {
            match line {
                [first, .., last] if self.level(*first).is_some() => {
                    core.extend([*first, *last]);
                    core.extend(self.between(*first, *last));
                }
                line => core.extend(line),
            }
        }
        core
    }

    /// Returns true if `path` is a cycle, that is, if the intervals of its ends do not conflict.
    fn is_cycle(&self, path: &[u32]) -> bool {
        match path {
            [first, .., last] => self.calls[*first as usize] < self.returns[*last as usize],
            _ => false,
        }
    }

    /// Returns the position of an operation in the chain that orders the reads and the adds of
    /// never-removed elements, if it is part of that chain.
    fn level(&self, index: u32) -> Option<u32> {
        let about = self.about[index as usize] as usize;
        match self.kinds[index as usize] {
            OpKind::Snapshot => Some(2 * self.reads[about].group + 1),
            OpKind::Add if self.elements[about].lifetime == Lifetime::Permanent => {
                Some(2 * self.elements[about].group)
            }
            _ => None,
        }
    }

    /// Returns an operation that orders `first` before `last`: an add for two reads, or a read for
    /// two adds.
    fn between(&self, first: u32, last: u32) -> Option<u32> {
        let level = |index: u32| self.level(index).unwrap_or(0);
        match (self.kinds[first as usize], self.kinds[last as usize]) {
            (OpKind::Snapshot, OpKind::Snapshot) => {
                let fresh = |element: &&Element| {
                    element.lifetime == Lifetime::Permanent && element.group == level(last) / 2
                };
                self.elements.iter().find(fresh).map(|element| element.add)
            }
            (OpKind::Add, OpKind::Add) => {
                let group = level(first) / 2;
                let read = self.reads.iter().find(|read| read.group == group);
                read.map(|read| read.index)
            }
            _ => None,
        }
    }

    /// Extends `indices` with the adds and removes of the elements involved, without which the
    /// operations would be illegal for another reason.
    fn close(&self, mut indices: Vec<u32>) -> Vec<u32> {
        let mut is_in = vec![false; self.kinds.len()];
        indices.retain(|index| !std::mem::replace(&mut is_in[*index as usize], true));
        let mut at = 0;
        while let Some(index) = indices.get(at).copied() {
            at += 1;
            let about = &self.about[index as usize];
            let elements = match self.kinds[index as usize] {
                OpKind::Snapshot => &self.reads[*about as usize].elements[..],
                _ => std::slice::from_ref(about),
            };
            for element in elements {
                let element = &self.elements[*element as usize];
                // The first observer proves that an indeterminate add took effect, or that the
                // remove followed the add. The last observer proves that the remove preceded it.
                let is_doubtful = element.remove != NONE
                    || element.add != NONE && self.returns[element.add as usize] == OPEN;
                let observers = [element.first, element.last]
                    .map(|index| if is_doubtful { index } else { NONE });
                for index in [element.add, element.remove].into_iter().chain(observers) {
                    if index != NONE && !std::mem::replace(&mut is_in[index as usize], true) {
                        indices.push(index);
                    }
                }
            }
        }
        indices
    }
}
