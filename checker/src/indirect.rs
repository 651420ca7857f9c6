//! A sort and a map that work on places in a vector, and so are compiled once.
//!
//! The standard library's are compiled anew for each type and closure, some 10 kB of code each, and
//! what reads a file is generic over a dozen models. Inner loops use the standard ones.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::BTreeMap;

/// Sorting through a permutation.
pub(crate) trait SortIndirectly<T> {
    /// As [`slice::sort_by_key`]: equal ones keep their order.
    fn sort_indirectly<K: Ord>(&mut self, key: impl Fn(&T) -> K);
}

impl<T> SortIndirectly<T> for [T] {
    fn sort_indirectly<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        if self.is_sorted_by_key(&key) {
            return;
        }
        let sources = sorted_places(self.len(), &|a, b| key(&self[a]).cmp(&key(&self[b])));
        permute(sources, &mut |a, b| self.swap(a, b));
    }
}

#[inline(never)]
fn sorted_places(count: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut places: Vec<usize> = (0..count).collect();
    places.sort_by(|a, b| compare(*a, *b));
    places
}

/// Swaps until each place has what stood at its source, cycle by cycle.
#[inline(never)]
fn permute(mut sources: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..sources.len() {
        let mut place = start;
        while sources[place] != start {
            let source = std::mem::replace(&mut sources[place], place);
            swap(place, source);
            place = source;
        }
        sources[place] = place;
    }
}

/// An ordered map whose tree is the same for all kinds of values.
pub(crate) struct IndirectMap<K, V> {
    places: BTreeMap<K, usize>,
    values: Vec<Option<V>>,
    free: Vec<usize>,
}

impl<K: Ord, V> IndirectMap<K, V> {
    pub(crate) fn new() -> Self {
        Self {
            places: BTreeMap::new(),
            values: Vec::new(),
            free: Vec::new(),
        }
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &K> {
        self.places.keys()
    }

    pub(crate) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.values[*self.places.get(key)?].as_ref()
    }

    /// Where the key's value belongs; empty for a new key.
    pub(crate) fn slot(&mut self, key: K) -> &mut Option<V> {
        let place = claim(&mut self.places, &mut self.free, key);
        if place == self.values.len() {
            self.values.push(None);
        }
        &mut self.values[place]
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        let place = self.places.remove(key)?;
        self.free.push(place);
        self.values[place].take()
    }

    /// Takes everything out, in the order of the keys.
    pub(crate) fn take_all(&mut self) -> Vec<(K, V)> {
        let Self {
            places, mut values, ..
        } = std::mem::replace(self, Self::new());
        places
            .into_iter()
            .filter_map(|(key, place)| Some((key, values[place].take()?)))
            .collect()
    }
}

#[inline(never)]
fn claim<K: Ord>(places: &mut BTreeMap<K, usize>, free: &mut Vec<usize>, key: K) -> usize {
    let next = places.len();
    *places
        .entry(key)
        .or_insert_with(|| free.pop().unwrap_or(next))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every sequence of six digits below four.
    fn sequences() -> impl Iterator<Item = Vec<(u32, u32)>> {
        (0..1 << 12).map(|bits: u32| (0..6).map(|at| (bits >> (2 * at) & 3, at)).collect())
    }

    #[test]
    fn it_sorts_as_the_stable_sort_does() {
        for mut items in sequences() {
            let mut expected = items.clone();
            expected.sort_unstable();
            items.sort_indirectly(|(key, _)| *key);
            assert_eq!(items, expected);
        }
    }

    #[test]
    fn it_holds_what_a_tree_holds() {
        for items in sequences() {
            let (mut map, mut tree) = (IndirectMap::new(), BTreeMap::new());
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
