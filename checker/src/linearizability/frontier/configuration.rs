//! Configurations of a frontier search, and sets that keep only the undominated ones.
//!
//! ```text
//!   state 3, b and d linearized, write 1 used twice   ─┐ the second dominates the first:
//!   state 3, b and d linearized, write 1 used once    ─┘ it has one more write to spare
//! ```

use rustc_hash::FxHashMap;
use smallvec::SmallVec;

use crate::linearizability::meter::{ALLOCATION_OVERHEAD, table_bytes};

pub(super) type Bits = SmallVec<[u64; 2]>;
/// The number of indeterminate operations used, as (class, count) pairs.
pub(super) type UsedOpenOps = SmallVec<[(u32, u32); 2]>;
type Key = (u32, u32, Bits);

pub(super) const NOWHERE: u32 = u32::MAX;

#[derive(Clone)]
pub(super) struct Configuration {
    pub(super) state: u32,
    /// The previous state, if the last step was an indeterminate operation. The next step must
    /// depend on that operation.
    pub(super) before: u32,
    pub(super) done: Bits,
    pub(super) used: UsedOpenOps,
    /// The last node of the path to this configuration.
    pub(super) node: u32,
}

/// A set of configurations in which none dominates another.
#[derive(Default)]
pub(super) struct Antichains {
    of: FxHashMap<Key, Antichain>,
    /// The heap memory of the entries, in bytes, excluding the table itself.
    heap: usize,
}

type Antichain = SmallVec<[(UsedOpenOps, u32); 1]>;

impl Configuration {
    /// Returns the memory used by this configuration, including its heap allocations.
    pub(super) fn bytes(&self) -> usize {
        size_of::<Configuration>() + spilled(&self.done) + spilled(&self.used)
    }
}

/// Returns the size of the vector's heap allocation in bytes, or 0 if it is stored inline.
fn spilled<A: smallvec::Array>(indices: &SmallVec<A>) -> usize {
    if indices.spilled() {
        indices.capacity() * size_of::<A::Item>() + ALLOCATION_OVERHEAD
    } else {
        0
    }
}

impl Antichains {
    /// Inserts `configuration` and removes those that it dominates. Returns false, without
    /// inserting, if it is dominated itself.
    pub(super) fn insert(&mut self, configuration: &Configuration) -> bool {
        let key = (
            configuration.state,
            configuration.before,
            configuration.done.clone(),
        );
        let done = spilled(&key.2);
        let count = self.of.len();
        let chain = self.of.entry(key).or_default();
        if chain
            .iter()
            .any(|(used, _)| is_within(used, &configuration.used))
        {
            return false;
        }
        let before = spilled(chain);
        let mut freed = 0;
        chain.retain(|(used, _)| {
            let is_kept = !is_within(&configuration.used, used);
            freed += if is_kept { 0 } else { spilled(used) };
            is_kept
        });
        let used = configuration.used.clone();
        let more = spilled(&used);
        chain.push((used, configuration.node));
        self.heap += more + spilled(chain) - before;
        self.heap -= freed;
        if self.of.len() > count {
            self.heap += done;
        }
        true
    }

    /// Returns the memory used by the set, in bytes.
    pub(super) fn bytes(&self) -> usize {
        let entry = size_of::<(Key, Antichain)>();
        table_bytes(self.of.len(), self.of.capacity(), entry) + self.heap
    }

    /// Returns the additional memory that [`Antichains::into_configurations`] needs, in bytes.
    pub(super) fn bytes_in_order(&self) -> usize {
        self.of.len() * size_of::<Configuration>() + self.heap
    }

    /// Returns the configurations in a deterministic order.
    pub(super) fn into_configurations(self) -> Vec<Configuration> {
        let mut all: Vec<Configuration> = Vec::with_capacity(self.of.len());
        for ((state, before, done), chain) in self.of {
            for (used, node) in chain {
                all.push(Configuration {
                    state,
                    before,
                    done: done.clone(),
                    used,
                    node,
                });
            }
        }
        all.sort_unstable_by_key(|configuration| configuration.node);
        all
    }
}

/// Returns true if `one` uses no class more often than `other` does.
fn is_within(one: &UsedOpenOps, other: &UsedOpenOps) -> bool {
    one.iter().all(|(class, count)| {
        other
            .iter()
            .any(|(other_class, other_count)| other_class == class && count <= other_count)
    })
}

pub(super) fn count_up(used: &mut UsedOpenOps, class: u32) {
    match used.iter_mut().find(|(of, _)| *of == class) {
        Some((_, count)) => *count += 1,
        None => used.push((class, 1)),
    }
}

pub(super) fn has(bits: &Bits, slot: u32) -> bool {
    bits.get(slot as usize / 64)
        .is_some_and(|word| word >> (slot % 64) & 1 == 1)
}

pub(super) fn set(bits: &mut Bits, slot: u32) {
    let word = slot as usize / 64;
    if bits.len() <= word {
        bits.resize(word + 1, 0);
    }
    bits[word] |= 1 << (slot % 64);
}

/// Clears bit `slot`, and drops trailing zero words so that equal sets compare equal.
pub(super) fn clear(bits: &mut Bits, slot: u32) {
    if let Some(word) = bits.get_mut(slot as usize / 64) {
        *word &= !(1 << (slot % 64));
    }
    while bits.last() == Some(&0) {
        bits.pop();
    }
}
