//! A sort and a map that operate on indices, so that their code is compiled only once.
//!
//! The standard library's versions are monomorphized for each type and closure, at about 10 kB of
//! code each. Only inner loops use them.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::hash::Hash;

use rustc_hash::FxHashMap;

/// Sorts a slice by computing and applying a permutation.
pub(crate) trait SortIndirectly<T> {
    /// Sorts stably by `key`, like [`slice::sort_by_key`].
    fn sort_indirectly<K: Ord>(&mut self, key: impl Fn(&T) -> K);
}

impl<T> SortIndirectly<T> for [T] {
    fn sort_indirectly<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        if self.is_sorted_by_key(&key) {
            return;
        }
        let sources = sorted_indices(self.len(), &|a, b| key(&self[a]).cmp(&key(&self[b])));
        permute(sources, &mut |a, b| self.swap(a, b));
    }
}

/// Sorts `items` by distinct keys, in linear time if each is close to its place. The operations on
/// a key usually are, because few of them overlap.
pub(crate) fn sort_nearly_sorted<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    let mut swaps = 0;
    for end in 1..items.len() {
        let mut at = end;
        while at > 0 && key(&items[at]) < key(&items[at - 1]) {
            items.swap(at - 1, at);
            at -= 1;
        }
        swaps += end - at;
        if swaps > end + 16 {
            return items.sort_unstable_by_key(key);
        }
    }
}

#[inline(never)]
fn sorted_indices(count: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut indices: Vec<usize> = (0..count).collect();
    indices.sort_by(|a, b| compare(*a, *b));
    indices
}

/// Moves the element at `sources[i]` to index `i`, for all `i`, one cycle at a time.
#[inline(never)]
fn permute(mut sources: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..sources.len() {
        let mut index = start;
        while sources[index] != start {
            let source = std::mem::replace(&mut sources[index], index);
            swap(index, source);
            index = source;
        }
        sources[index] = index;
    }
}

/// Collects `entries` by insertion. [`BTreeMap::from_iter`] compiles a sort for each caller.
pub(crate) fn map_of<K: Ord, V>(entries: impl IntoIterator<Item = (K, V)>) -> BTreeMap<K, V> {
    let mut map = BTreeMap::new();
    map.extend(entries);
    map
}

/// A map whose hash table stores indices, so that it is shared by all value types.
pub(crate) struct IndirectMap<K, V> {
    indices: FxHashMap<K, usize>,
    values: Vec<Option<V>>,
    free: Vec<usize>,
}

impl<K, V> Default for IndirectMap<K, V> {
    fn default() -> Self {
        Self {
            indices: FxHashMap::default(),
            values: Vec::new(),
            free: Vec::new(),
        }
    }
}

impl<K: Ord + Hash, V> IndirectMap<K, V> {
    pub(crate) fn get<Q: Eq + Hash + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.values[*self.indices.get(key)?].as_ref()
    }

    /// Returns the slot for the value of `key`, which is `None` if the key is new.
    pub(crate) fn slot(&mut self, key: K) -> &mut Option<V> {
        let index = claim(&mut self.indices, &mut self.free, key);
        if index == self.values.len() {
            self.values.push(None);
        }
        &mut self.values[index]
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        let index = self.indices.remove(key)?;
        self.free.push(index);
        self.values[index].take()
    }

    /// Removes and returns all entries, in key order.
    pub(crate) fn take_all(&mut self) -> Vec<(K, V)> {
        let Self {
            indices,
            mut values,
            ..
        } = std::mem::take(self);
        in_key_order(indices)
            .into_iter()
            .filter_map(|(key, index)| Some((key, values[index].take()?)))
            .collect()
    }
}

#[inline(never)]
fn in_key_order<K: Ord>(indices: FxHashMap<K, usize>) -> Vec<(K, usize)> {
    let mut entries = Vec::from_iter(indices);
    entries.sort_unstable();
    entries
}

#[inline(never)]
fn claim<K: Eq + Hash>(indices: &mut FxHashMap<K, usize>, free: &mut Vec<usize>, key: K) -> usize {
    let next = indices.len();
    *indices
        .entry(key)
        .or_insert_with(|| free.pop().unwrap_or(next))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns every sequence of six keys in `0..4`, each key paired with its position.
    fn sequences() -> impl Iterator<Item = Vec<(u32, u32)>> {
        (0..1 << 12).map(|bits: u32| (0..6).map(|at| (bits >> (2 * at) & 3, at)).collect())
    }

    #[test]
    fn indirect_sort_is_stable() {
        for mut items in sequences() {
            let mut expected = items.clone();
            expected.sort_unstable();
            items.sort_indirectly(|(key, _)| *key);
            assert_eq!(items, expected);
        }
    }

    #[test]
    fn nearly_sorted_and_reversed_items_are_sorted() {
        let reversed = Vec::from_iter((0..100).rev().zip(0..));
        for mut items in sequences().chain([reversed]) {
            sort_nearly_sorted(&mut items, |item| *item);
            assert!(items.is_sorted(), "{items:?}");
        }
    }

    #[test]
    fn indirect_map_matches_btree_map() {
        for items in sequences() {
            let (mut map, mut tree) = (IndirectMap::default(), BTreeMap::new());
            for (key, at) in items {
                match at % 3 {
                    2 => assert_eq!(map.remove(&key), tree.remove(&key)),
                    _ => assert_eq!(map.slot(key).replace(at), tree.insert(key, at)),
                }
                assert_eq!(map.get(&key), tree.get(&key));
            }
            assert_eq!(map.take_all(), Vec::from_iter(tree));
        }
    }
}
