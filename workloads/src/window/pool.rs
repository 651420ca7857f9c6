//! The current keys of a workload whose key lifetimes have a Zipf distribution.
//!
//! ```text
//!   slot 0   k0 ──┤ k3 ┤ k4 ┤ k6 ─────────────────────┤ k9 …    a key is replaced by the next
//!   slot 1   k1 ─────────┤ k5 ────┤ k7 ┤ k8 ──────────────── …    unused one after its last write
//!   slot 2   k2 ──────────────────────────────────────────── …
//! ```
//!
//! All workers share one pool. If each counted its own requests, slow and fast workers would drift
//! apart, and a key would exist long before the second worker reached it.

use crate::operation::Key;
use rand::RngExt;
use rand::rngs::ChaCha8Rng;

/// A key, and the number of writes after which it is replaced.
struct Slot {
    key: Key,
    writes_left: u32,
    indeterminate_writes: u32,
}

/// The keys that workers currently write.
pub(super) struct KeyPool {
    slots: Vec<Slot>,
    /// The lowest key that has never been in a slot.
    unused: u64,
    writes_max: u32,
    rng: ChaCha8Rng,
}

impl KeyPool {
    /// Creates a pool of `size` keys from `first` on. Each gets at most `writes_max` writes.
    pub(super) fn new(first: u64, size: u64, writes_max: u32, rng: ChaCha8Rng) -> Self {
        let mut pool = KeyPool {
            slots: Vec::new(),
            unused: first,
            writes_max,
            rng,
        };
        pool.slots = (0..size).map(|_| pool.new_slot()).collect();
        pool
    }

    pub(super) fn renew(&mut self) {
        self.slots = (0..self.slots.len()).map(|_| self.new_slot()).collect();
    }

    fn new_slot(&mut self) -> Slot {
        self.unused += 1;
        Slot {
            key: Key(self.unused - 1),
            writes_left: zipf(&mut self.rng, self.writes_max),
            indeterminate_writes: 0,
        }
    }

    /// Returns the current key of `slot`, which must be less than the size of the pool.
    pub(super) fn key(&self, slot: u64) -> Key {
        self.slots[usize::try_from(slot).expect("the slots fit in memory")].key
    }

    /// Returns the lowest key that has never been current.
    pub(super) fn unused(&self) -> u64 {
        self.unused
    }

    /// Counts a write to `key`, and replaces the key if that write is its last.
    pub(super) fn count_write(&mut self, key: Key) {
        // A worker on another thread may have replaced the key since it was chosen.
        let Some(index) = self.slots.iter().position(|slot| slot.key == key) else {
            return;
        };
        self.slots[index].writes_left -= 1;
        if self.slots[index].writes_left == 0 {
            self.slots[index] = self.new_slot();
        }
    }

    /// Counts an indeterminate write to `key`, and replaces the key once it has `max` of them.
    pub(super) fn count_indeterminate(&mut self, key: Key, max: u32) {
        let Some(index) = self.slots.iter().position(|slot| slot.key == key) else {
            return;
        };
        self.slots[index].indeterminate_writes += 1;
        if self.slots[index].indeterminate_writes >= max {
            self.slots[index] = self.new_slot();
        }
    }
}

/// Returns a number `n` in `1..=max` with a probability proportional to `1 / n`. It uses rejection
/// sampling, because floating-point functions may differ between machines.
fn zipf(rng: &mut ChaCha8Rng, max: u32) -> u32 {
    loop {
        let number = rng.random_range(1..=max);
        if rng.random_ratio(1, number) {
            return number;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_per_key_have_a_zipf_distribution() {
        let mut pool = KeyPool::new(0, 1, 8, crate::seed::derive(1, "pool", 0));
        let (mut keys_by_writes, mut writes) = ([0_u32; 9], 0);
        while pool.unused() <= 5_000 {
            let key = pool.key(0);
            pool.count_write(key);
            writes += 1;
            if pool.key(0) != key {
                keys_by_writes[std::mem::take(&mut writes)] += 1;
            }
        }
        // The sum of 1/n for n from 1 to 8 is 2.718, so 1,840 keys should have one write.
        for (writes, keys) in (0..).zip(keys_by_writes).skip(1) {
            let scaled = keys * writes;
            assert!((1_550..2_150).contains(&scaled), "{keys_by_writes:?}");
        }
    }
}
