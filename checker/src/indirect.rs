//! A sort that operates on indices, so that its code is compiled only once.
//!
//! The standard library's sorts are monomorphized for each type and closure, at about 10 kB of code
//! each. Only inner loops use them.

use std::cmp::Ordering;
use std::collections::BTreeMap;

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
}
