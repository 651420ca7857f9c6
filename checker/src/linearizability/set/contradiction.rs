//! From a path through the order to the operations that contradict each other by themselves.

use rustc_hash::FxHashSet;

use super::super::problem::{MonitorOutcome, OPEN};
use super::{Element, Lifetime, NONE, OpKind, SetHistory};

impl SetHistory<'_> {
    /// Two reads that each saw what the other missed.
    pub(super) fn incomparable_reads(&self, one: u32, other: u32) -> MonitorOutcome {
        let only = |one: u32, other: u32| {
            let there: FxHashSet<u32> = self.staying(&self.reads[other as usize]).collect();
            self.staying(&self.reads[one as usize])
                .find(|element| !there.contains(element))
        };
        let elements = [only(one, other), only(other, one)];
        let adds = elements.into_iter().flatten();
        let adds = adds.map(|element| self.elements[element as usize].add);
        let reads = [one, other].map(|read| self.reads[read as usize].index);
        MonitorOutcome::Contradiction(self.close(adds.chain(reads).collect()))
    }

    /// Operations along these paths contradict each other, if all the removes among them did
    /// something.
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

    /// A path's operations. Where it leads along reads and the adds of what stays, first and last
    /// are enough, with one that shows which comes first.
    fn shortened(&self, path: &[u32]) -> Vec<u32> {
        let mut path: Vec<u32> = path
            .iter()
            .copied()
            .filter(|node| (*node as usize) < self.kinds.len())
            .collect();
        // In a circle somebody is not in that line: begin there.
        let start = path.iter().position(|index| self.level(*index).is_none());
        if self.is_circle(&path) {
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

    /// True where not even the windows of first and last show why they contradict each other.
    fn is_circle(&self, path: &[u32]) -> bool {
        match path {
            [first, .., last] => self.calls[*first as usize] < self.returns[*last as usize],
            _ => false,
        }
    }

    /// Where in the line of reads and adds of what stays, if there.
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

    /// Two reads are in that order because of an add, and two adds because of a read.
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

    /// With whatever added and removed the elements that they speak of, for without it they would
    /// not say the same.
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
                // Without who saw it first, an open add need not have happened, and a remove need
                // not have come after it; without who saw it last, it need not have come before.
                let is_doubtful = element.remove != NONE
                    || element.add != NONE && self.returns[element.add as usize] == OPEN;
                let seers = [element.first, element.last]
                    .map(|index| if is_doubtful { index } else { NONE });
                for index in [element.add, element.remove].into_iter().chain(seers) {
                    if index != NONE && !std::mem::replace(&mut is_in[index as usize], true) {
                        indices.push(index);
                    }
                }
            }
        }
        indices
    }
}
