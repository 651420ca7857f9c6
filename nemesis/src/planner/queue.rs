//! In which order generators have their turn.

use std::collections::BTreeSet;

use crate::fault::generator::Generator;

/// Puts a generator in the place of the first one of its class.
pub(super) fn first_of_its_class(queue: &mut [Generator], is_it: impl Fn(&Generator) -> bool) {
    let Some(index) = queue.iter().position(is_it) else {
        return;
    };
    let class = queue[index].class;
    let first = queue.iter().position(|other| other.class == class);
    queue.swap(first.unwrap_or(index), index);
}

/// Moves the first generator of each class to the front, in the order in which they lie.
pub(super) fn one_of_each_class_first(queue: Vec<Generator>) -> Vec<Generator> {
    let mut seen = BTreeSet::new();
    let (first, rest): (Vec<_>, _) = queue.into_iter().partition(|one| seen.insert(one.class));
    [first, rest].concat()
}
