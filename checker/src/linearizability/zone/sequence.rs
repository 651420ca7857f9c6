//! Constructs a linearization block by block, and places the failed compare-and-sets in it.
//!
//! The next block is the one with the earliest first return, unless another must precede it; then
//! it is the one with the earliest last call. A failed compare-and-set is placed as soon as it is
//! invoked and the register holds another value. Until then it is *stuck*, and the value must
//! change before it returns, through another block or an unobserved indeterminate write. If that
//! fails, the search backtracks, within [`DEPTH_MAX`] and [`TRIES_MAX`].

use std::collections::VecDeque;

use rustc_hash::FxHashMap;

use super::super::dancing_links::DancingLinks;
use super::super::meter::Meter;
use super::block::Blocks;
use super::{Bound, NIL, RegisterHistory, ZoneOp};

/// The maximum number of blocks to try at one position.
const CHOICES_MAX: usize = 12;
/// The maximum number of blocks that backtracking can undo.
const DEPTH_MAX: usize = 64;
/// The maximum number of attempts to place a block, beyond the first attempt for each block.
const TRIES_MAX: usize = 200_000;

/// Returns a candidate linearization, or `None` if none is found within the budget. Each repeated
/// attempt to place a block counts as one configuration.
pub(super) fn linearize(
    register: &RegisterHistory<'_>,
    blocks: &Blocks,
    meter: &mut Meter,
) -> Option<Vec<u32>> {
    let mut sequence = BlockSequence::new(register, blocks);
    sequence.advance();
    sequence.try_block(0)?;
    let mut undo: VecDeque<(Checkpoint, Vec<u32>)> = VecDeque::new();
    let (mut choices, mut tries) = (sequence.choices(), 0);
    let bytes = super::BYTES * blocks.len();
    loop {
        if sequence.placed == blocks.len() && sequence.finish() {
            return Some(sequence.order);
        }
        let mut placed = None;
        while placed.is_none() && !choices.is_empty() {
            placed = sequence.try_or_fill(choices.remove(0));
            tries += 1;
            let is_again = tries > blocks.len();
            let may_go_on = if is_again {
                meter.visit(bytes)
            } else {
                meter.tick(bytes)
            };
            if !may_go_on {
                return None;
            }
        }
        if let Some(checkpoint) = placed {
            undo.push_back((
                checkpoint,
                std::mem::replace(&mut choices, sequence.choices()),
            ));
            if undo.len() > DEPTH_MAX {
                undo.pop_front();
            }
        } else {
            let (checkpoint, left) = undo
                .pop_back()
                .filter(|_| tries < TRIES_MAX + blocks.len())?;
            sequence.take_back(checkpoint);
            choices = left;
        }
    }
}

/// The state before `block` was placed.
struct Checkpoint {
    length: usize,
    front: usize,
    value: u32,
    used: usize,
    stuck: Vec<u32>,
    block: u32,
}

struct BlockSequence<'r, 'p> {
    register: &'r RegisterHistory<'p>,
    blocks: &'r Blocks,
    order: Vec<u32>,
    placed: usize,
    is_placed: Vec<bool>,
    /// The position among all events of the first return whose operation is not yet placed.
    front: usize,
    /// The current value of the register.
    value: u32,
    /// The failed compare-and-sets that have been invoked but cannot be placed yet, because the
    /// register still holds the value that they expect.
    stuck: Vec<u32>,
    /// The unobserved indeterminate writes in invocation order, of which the first `used` are used.
    spare: Vec<u32>,
    used: usize,
    /// For each value, an unobserved indeterminate swap from it.
    spare_cas: FxHashMap<u32, u32>,
    /// The unplaced blocks, ordered by last call and by first return.
    by_last: DancingLinks,
    by_first: DancingLinks,
}

impl<'r, 'p> BlockSequence<'r, 'p> {
    fn new(register: &'r RegisterHistory<'p>, blocks: &'r Blocks) -> Self {
        let is_spare = |(index, step): &(u32, ZoneOp)| {
            matches!(step, ZoneOp::Write(_)) && !register.takes_part(*index)
        };
        BlockSequence {
            register,
            blocks,
            order: Vec::with_capacity(register.steps.len()),
            placed: 0,
            is_placed: vec![false; register.steps.len()],
            front: 0,
            value: NIL,
            stuck: Vec::new(),
            spare: register
                .indices()
                .filter(is_spare)
                .map(|(index, _)| index)
                .collect(),
            used: 0,
            spare_cas: spare_cas(register),
            by_last: sorted(&blocks.last),
            by_first: sorted(&blocks.first),
        }
    }

    /// Returns the blocks that can come next, most urgent first.
    fn choices(&self) -> Vec<u32> {
        let first = |block: u32| self.blocks.first[block as usize].rank;
        let last = |block: u32| self.blocks.last[block as usize].rank;
        let mut by_first = self.by_first.iter();
        let Some(urgent) = by_first.next() else {
            return Vec::new();
        };
        let is_free = last(urgent) < by_first.next().map_or(i64::MAX, first);
        let others = self
            .by_last
            .iter()
            .take_while(|block| last(*block) <= first(urgent));
        let others = others.filter(|block| *block != urgent);
        let choices = is_free.then_some(urgent).into_iter().chain(others);
        choices.take(CHOICES_MAX).collect()
    }

    /// Places all of `block`, or changes nothing and returns `None`.
    fn try_block(&mut self, block: u32) -> Option<Checkpoint> {
        let checkpoint = self.checkpoint(block);
        for index in self.blocks.indices(block as usize) {
            if !self.try_append(*index) {
                self.rewind(checkpoint);
                return None;
            }
        }
        self.by_last.remove(block);
        self.by_first.remove(block);
        self.placed += 1;
        Some(checkpoint)
    }

    /// Like [`BlockSequence::try_block`], but first places indeterminate writes if necessary.
    fn try_or_fill(&mut self, block: u32) -> Option<Checkpoint> {
        if let Some(checkpoint) = self.try_block(block) {
            return Some(checkpoint);
        }
        let checkpoint = self.checkpoint(block);
        while self.fill() {
            if self.try_block(block).is_some() {
                return Some(checkpoint);
            }
        }
        self.rewind(checkpoint);
        None
    }

    /// Places the failed compare-and-sets that still wait for the value to change. Returns false if
    /// that is impossible.
    fn finish(&mut self) -> bool {
        let checkpoint = self.checkpoint(0);
        while !self.stuck.is_empty() {
            if !self.fill() {
                self.rewind(checkpoint);
                return false;
            }
        }
        true
    }

    fn checkpoint(&self, block: u32) -> Checkpoint {
        Checkpoint {
            length: self.order.len(),
            front: self.front,
            value: self.value,
            used: self.used,
            stuck: self.stuck.clone(),
            block,
        }
    }

    fn rewind(&mut self, checkpoint: Checkpoint) {
        for index in self.order.drain(checkpoint.length..) {
            self.is_placed[index as usize] = false;
        }
        (self.front, self.value, self.used) = (checkpoint.front, checkpoint.value, checkpoint.used);
        self.stuck = checkpoint.stuck;
    }

    /// Removes the most recently placed block.
    fn take_back(&mut self, checkpoint: Checkpoint) {
        self.by_first.restore(checkpoint.block);
        self.by_last.restore(checkpoint.block);
        self.placed -= 1;
        self.rewind(checkpoint);
    }

    /// Replaces the current value by placing an unobserved indeterminate swap or write.
    fn fill(&mut self) -> bool {
        if let Some(swap) = self.spare_cas.get(&self.value).copied()
            && self.try_append(swap)
        {
            return true;
        }
        let Some(index) = self
            .spare
            .get(self.used)
            .copied()
            .filter(|_| !self.stuck.is_empty())
        else {
            return false;
        };
        self.used += 1;
        self.try_append(index)
    }

    /// Places operation `index` and every failed compare-and-set that it makes legal. Returns false
    /// if an unplaced operation returned before `index` was invoked.
    fn try_append(&mut self, index: u32) -> bool {
        if self.register.calls[index as usize] as usize >= self.front {
            return false;
        }
        self.put(index);
        if let ZoneOp::Write(new) | ZoneOp::Cas(_, new) = self.register.steps[index as usize] {
            self.value = new;
            for failed in std::mem::take(&mut self.stuck) {
                self.put(failed);
            }
        }
        self.advance();
        true
    }

    fn put(&mut self, index: u32) {
        self.order.push(index);
        self.is_placed[index as usize] = true;
    }

    /// Advances the front to the first return whose operation is not yet placed.
    fn advance(&mut self) {
        while let Some(event) = self.register.events.get(self.front) {
            let index = event.operation();
            if event.is_return() && !self.is_placed[index as usize] {
                return;
            }
            if let ZoneOp::FailedCas(value) = self.register.steps[index as usize]
                && !event.is_return()
            {
                if value == self.value {
                    self.stuck.push(index);
                } else {
                    self.put(index);
                }
            }
            self.front += 1;
        }
    }
}

/// Returns the earliest unobserved swap from each value. One suffices, since each value occurs
/// once.
fn spare_cas(register: &RegisterHistory<'_>) -> FxHashMap<u32, u32> {
    let mut swaps = FxHashMap::default();
    for (index, step) in register.indices() {
        if let ZoneOp::Cas(from, _) = step
            && !register.takes_part(index)
        {
            swaps.entry(from).or_insert(index);
        }
    }
    swaps
}

/// Returns the blocks sorted by `bounds`.
fn sorted(bounds: &[Bound]) -> DancingLinks {
    let count = u32::try_from(bounds.len()).expect("fewer than operations");
    let mut order: Vec<u32> = (0..count).collect();
    order.sort_by_key(|block| bounds[*block as usize].rank);
    DancingLinks::new(order.into_iter(), count)
}
