//! Orders the planner's queue of generators, each of which produces one kind of fault. A short run
//! reaches only the front of the queue, so these functions put a varied selection there.

use std::collections::BTreeSet;

use rand::{rngs::ChaCha8Rng, seq::SliceRandom};

use crate::fault::generator::Generator;

/// Makes the first generator that matches `predicate` the earliest of its fault class in `queue`,
/// by swapping the two.
pub(super) fn first_of_its_class(queue: &mut [Generator], predicate: impl Fn(&Generator) -> bool) {
    let Some(index) = queue.iter().position(predicate) else {
        return;
    };
    let class = queue[index].class;
    let first = queue.iter().position(|other| other.class == class);
    queue.swap(first.unwrap_or(index), index);
}

/// Moves the first generator of each class to the front, preserving their relative order.
pub(super) fn one_of_each_class_first(queue: Vec<Generator>) -> Vec<Generator> {
    let mut seen = BTreeSet::new();
    let (first, rest): (Vec<_>, _) = queue
        .into_iter()
        .partition(|generator| seen.insert(generator.class));
    [first, rest].concat()
}

/// Returns the generators of all `members`, which are the nemeses of a list such as
/// `kill,partition`. The order is random, but starts with one generator of each member.
pub(super) fn one_of_each_member_first(
    members: &[Vec<Generator>],
    rng: &mut ChaCha8Rng,
) -> Vec<Generator> {
    let mut first = Vec::new();
    let mut rest = Vec::new();
    for mut generators in members.iter().cloned() {
        generators.shuffle(rng);
        first.extend(generators.pop());
        rest.append(&mut generators);
    }
    first.shuffle(rng);
    rest.shuffle(rng);
    [first, rest].concat()
}
