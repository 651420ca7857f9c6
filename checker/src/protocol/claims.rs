//! A compact table of the first value that any member claimed for each log index.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::ops::RangeInclusive;

use super::value::Index;

/// The number of indexes in a page. Pages keep the table small if indexes are far apart, as
/// ZooKeeper's transaction ids are.
const PAGE: u64 = 64;

/// The event of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct At {
    /// The member's number in its group.
    pub(super) member: u32,
    /// The line in the member's source. It saturates.
    pub(super) line: NonZeroU32,
}

/// A value, and the event that reported it. A value of `None` contradicts no other.
#[derive(Clone, Copy, Debug)]
pub(super) struct Claim {
    pub(super) value: Option<NonZeroU32>,
    pub(super) at: At,
}

/// The first claim for each index, in 12 bytes.
#[derive(Debug, Default)]
pub(super) struct Claims {
    pages: BTreeMap<u64, Box<[Option<Claim>]>>,
}

impl Claims {
    /// Records `claim`, and returns an earlier one for `index` that it contradicts.
    pub(super) fn add(&mut self, index: Index, claim: Claim) -> Option<Claim> {
        let empty_page = || (0..PAGE).map(|_| None).collect();
        let page = self.pages.entry(index / PAGE).or_insert_with(empty_page);
        let slot = &mut page[usize::try_from(index % PAGE).expect("a page is small")];

        match *slot {
            Some(first) if first.value.is_some() => {
                (claim.value.is_some() && claim.value != first.value).then_some(first)
            }
            _ => {
                *slot = Some(claim);
                None
            }
        }
    }

    /// Returns the lowest of `indexes` that has a claim.
    pub(super) fn first_in(&self, indexes: RangeInclusive<Index>) -> Option<(Index, At)> {
        let pages = self
            .pages
            .range(indexes.start() / PAGE..=indexes.end() / PAGE);
        let slots = pages.flat_map(|(number, page)| (number * PAGE..).zip(page));
        slots
            .filter(|(index, _)| indexes.contains(index))
            .find_map(|(index, slot)| Some((index, slot.as_ref()?.at)))
    }
}
