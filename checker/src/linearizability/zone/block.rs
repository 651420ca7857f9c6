//! Blocks: sequences of values linked by compare-and-sets, which no other write can interrupt.

use super::{Bound, ConflictSet, NIL, NONE, RegisterHistory, ZoneOp};
use crate::linearizability::rows::Rows;

/// All blocks, each with its operations in a legal order. Block 0 starts with the initial value.
pub(super) struct Blocks {
    /// The operations of all blocks, concatenated.
    pub(super) indices: Vec<u32>,
    /// The offset of each block in `indices`, followed by the total length.
    pub(super) starts: Vec<u32>,
    /// The first return and the last call of each block.
    pub(super) first: Vec<Bound>,
    pub(super) last: Vec<Bound>,
}

impl Blocks {
    /// Groups the values of `register` into blocks.
    ///
    /// # Errors
    /// A conflict set, if the blocks cannot be ordered.
    pub(super) fn new(register: &RegisterHistory<'_>) -> Result<Self, ConflictSet> {
        let reads = register.indices().filter_map(|(index, step)| match step {
            ZoneOp::Read(value) => Some((value, index)),
            _ => None,
        });
        let readers = Rows::new(register.values.len(), reads);
        let mut blocks = Blocks {
            indices: Vec::with_capacity(register.steps.len()),
            starts: vec![0],
            first: Vec::new(),
            last: Vec::new(),
        };
        let mut reached = 0;
        for (start, value) in (0..).zip(&register.values) {
            let begins_block = start == NIL
                || value.writer != NONE
                    && matches!(register.steps[value.writer as usize], ZoneOp::Write(_));
            if !value.is_present || !begins_block {
                continue;
            }
            let mut at = start;
            loop {
                reached += 1;
                let of = &register.values[at as usize];
                blocks
                    .indices
                    .extend((of.writer != NONE).then_some(of.writer));
                blocks.indices.extend(readers.of(at));
                let Some(consumer) = Some(of.consumer).filter(|consumer| *consumer != NONE) else {
                    break;
                };
                let ZoneOp::Cas(_, to) = register.steps[consumer as usize] else {
                    unreachable!("only swaps consume")
                };
                at = to;
            }
            blocks.close(register, start)?;
        }
        let present = register.values.iter().filter(|value| value.is_present);
        if reached < present.count() {
            return Err(cycle(register, &blocks));
        }
        blocks
            .find_mutual_precedence(register)
            .map_or(Ok(blocks), Err)
    }

    pub(super) fn len(&self) -> usize {
        self.first.len()
    }

    pub(super) fn indices(&self, block: usize) -> &[u32] {
        &self.indices[self.starts[block] as usize..self.starts[block + 1] as usize]
    }

    /// Finishes the current block, and verifies that its order respects real time.
    fn close(&mut self, register: &RegisterHistory<'_>, start: u32) -> Result<(), ConflictSet> {
        let begin = *self.starts.last().expect("`starts` is never empty") as usize;
        let indices = &self.indices[begin..];
        let mut first = match start {
            NIL => Bound::BEFORE_ALL,
            _ => Bound::AFTER_ALL,
        };
        let mut last = Bound::BEFORE_ALL;
        // The latest call among the operations that must precede the current one.
        let (mut before, mut within) = (last, last);
        for &index in indices {
            let step = register.steps[index as usize];
            let bound = |rank| Bound { rank, index };
            let (call, ret) = (bound(register.call(index)), bound(register.ret(index)));
            if matches!(step, ZoneOp::Read(_)) {
                within = within.max(call);
            } else {
                before = before.max(within);
            }
            if ret.rank < before.rank {
                return Err(chain(register, indices, [before.index, index]));
            }
            first = first.min(ret);
            last = last.max(call);
            if let ZoneOp::Write(value) | ZoneOp::Cas(_, value) = step {
                before = before.max(call);
                let known = &register.values[value as usize];
                first = first.min(known.early);
                last = last.max(known.late);
            }
        }
        self.starts
            .push(u32::try_from(self.indices.len()).expect("indices are 32 bits"));
        self.first.push(first);
        self.last.push(last);
        Ok(())
    }

    /// Sweeps over the zones for two blocks that each precede the other, and returns their conflict
    /// set.
    fn find_mutual_precedence(&self, register: &RegisterHistory<'_>) -> Option<ConflictSet> {
        let mut by_first: Vec<usize> = (0..self.len()).collect();
        by_first.sort_unstable_by_key(|block| self.first[*block].rank);
        // Of the zones that start earlier, the one that ends last.
        let mut widest: Option<usize> = None;
        for block in by_first {
            if let Some(open) = widest
                && self.last[open].rank > self.first[block].rank
                && self.first[open].rank < self.last[block].rank
            {
                let both = [open, block].map(|block| self.witnesses(register, block));
                return Some(both.concat());
            }
            let ends = |block: usize| self.last[block].rank;
            if widest.is_none_or(|open| ends(block) > ends(open)) {
                widest = Some(block);
            }
        }
        None
    }

    fn witnesses(&self, register: &RegisterHistory<'_>, block: usize) -> ConflictSet {
        let ends = [self.first[block].index, self.last[block].index];
        with_links(register, self.indices(block), ends)
    }
}

/// Returns the two operations `ends` of one block, and the writes and swaps that lead to them.
fn chain(register: &RegisterHistory<'_>, indices: &[u32], ends: [u32; 2]) -> ConflictSet {
    let last = indices.iter().rposition(|index| ends.contains(index));
    with_links(register, &indices[..=last.unwrap_or(0)], ends)
}

/// Returns the writes and swaps among `indices`, followed by `ends`.
fn with_links(register: &RegisterHistory<'_>, indices: &[u32], ends: [u32; 2]) -> ConflictSet {
    let is_link = |index: &u32| !matches!(register.steps[*index as usize], ZoneOp::Read(_));
    let links = indices.iter().copied().filter(is_link);
    links.chain(ends).collect()
}

/// Returns the conflict set of swaps that depend on each other in a cycle.
fn cycle(register: &RegisterHistory<'_>, blocks: &Blocks) -> ConflictSet {
    let mut is_reached = vec![false; register.steps.len()];
    for index in &blocks.indices {
        is_reached[*index as usize] = true;
    }
    let stray = |index: u32| {
        matches!(register.steps[index as usize], ZoneOp::Cas(..))
            && register.takes_part(index)
            && !is_reached[index as usize]
    };
    let reads = register.indices().filter(|(index, step)| match step {
        ZoneOp::Read(value) => {
            let writer = register.values[*value as usize].writer;
            !register.is_open(*index) && writer != NONE && stray(writer)
        }
        _ => stray(*index),
    });
    reads.map(|(index, _)| index).collect()
}
