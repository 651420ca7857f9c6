//! The bytes of a file: sparse pages that copies share until one of them changes.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
};

use super::page_store::{PAGE, Page, PageStore};

/// As many bytes as its length says; what no page holds reads as zeroes.
///
/// Invariant: every byte of a page that lies behind the end is zero, so that growing again shows
/// nothing of what was there before.
#[derive(Debug, Clone)]
pub(super) struct Content {
    store: Arc<PageStore>,
    pages: BTreeMap<u64, Arc<Page>>,
    len: u64,
}

impl Content {
    pub(super) fn new(store: &Arc<PageStore>) -> Self {
        Self {
            store: Arc::clone(store),
            pages: BTreeMap::new(),
            len: 0,
        }
    }

    pub(super) fn len(&self) -> u64 {
        self.len
    }

    /// How many bytes its pages take.
    pub(super) fn stored(&self) -> u64 {
        (self.pages.len() * PAGE) as u64
    }

    /// The bytes from `at` on, as many as asked for or as there are.
    pub(super) fn read(&self, at: u64, length: usize) -> Vec<u8> {
        let there = usize::try_from(self.len.saturating_sub(at)).unwrap_or(usize::MAX);
        let mut bytes = vec![0; length.min(there)];
        for (page, within, part) in parts(at, bytes.len(), PAGE) {
            if let Some(found) = self.pages.get(&page) {
                found.read(within.start, &mut bytes[part]);
            }
        }
        bytes
    }

    pub(super) fn write(&mut self, at: u64, bytes: &[u8]) {
        for (page, within, part) in parts(at, bytes.len(), PAGE) {
            self.page(page).write(within.start, &bytes[part]);
        }
        if !bytes.is_empty() {
            self.len = self.len.max(at + bytes.len() as u64);
        }
    }

    /// Keeps pages once that are the same in both, where these bytes lie.
    pub(super) fn share(&mut self, other: &Self, bytes: Range<u64>) {
        let pages = bytes.start / PAGE as u64..bytes.end.div_ceil(PAGE as u64);
        for (number, page) in self.pages.range_mut(pages) {
            let same = |its: &&Arc<Page>| its.bytes() == page.bytes();
            if let Some(its) = other.pages.get(number).filter(same) {
                *page = Arc::clone(its);
            }
        }
    }

    pub(super) fn resize(&mut self, len: u64) {
        if len < self.len {
            self.zero(len..self.len);
            // The page in which the new end lies stays.
            drop(self.pages.split_off(&len.div_ceil(PAGE as u64)));
        }
        self.len = len;
    }

    /// Overwrites with zeroes what of the range lies before the end.
    pub(super) fn zero(&mut self, range: Range<u64>) {
        let end = range.end.min(self.len);
        let (first, last) = (range.start / PAGE as u64, end.div_ceil(PAGE as u64));
        if range.start >= end {
            return;
        }
        let touched: Vec<u64> = self
            .pages
            .range(first..last)
            .map(|(page, _)| *page)
            .collect();
        for page in touched {
            let begin = page * PAGE as u64;
            let from = range.start.saturating_sub(begin).min(PAGE as u64);
            let to = (end - begin).min(PAGE as u64);
            if (from, to) == (0, PAGE as u64) {
                self.pages.remove(&page);
            } else {
                self.page(page)
                    .write(index(from), &[0; PAGE][index(from)..index(to)]);
            }
        }
    }

    /// Where in the pages that hold something the `n`-th byte lies; `None` behind their end.
    pub(super) fn nth_stored(&self, n: u64) -> Option<u64> {
        let inside = |page: u64| self.len.saturating_sub(page * PAGE as u64).min(PAGE as u64);
        let mut left = n;
        for page in self.pages.keys() {
            if left < inside(*page) {
                return Some(page * PAGE as u64 + left);
            }
            left -= inside(*page);
        }
        None
    }

    /// How many bytes before the end lie in pages that hold something.
    pub(super) fn written(&self) -> u64 {
        let inside = |page: &u64| self.len.saturating_sub(page * PAGE as u64).min(PAGE as u64);
        self.pages.keys().map(inside).sum()
    }

    /// Its pages, cut at the end, with where they begin.
    pub(super) fn pieces(&self) -> impl Iterator<Item = (u64, Vec<u8>)> {
        let begins = self.pages.keys().map(|page| page * PAGE as u64);
        begins.map(|begin| (begin, self.read(begin, PAGE)))
    }

    /// How many of its bytes the other has not, or has otherwise.
    pub(super) fn differ(&self, other: Option<&Self>) -> u64 {
        let Some(other) = other else {
            return self.differ(Some(&Self::new(&self.store)));
        };
        let mut differ = self.len.saturating_sub(other.len);
        let pages = self.pages.keys().chain(other.pages.keys());
        for page in pages.collect::<BTreeSet<_>>() {
            if self.is_shared(*page, other) {
                continue;
            }
            let both = self.len.min(other.len).saturating_sub(page * PAGE as u64);
            let size = usize::try_from(both).unwrap_or(PAGE).min(PAGE);
            let read = |content: &Self| content.read(page * PAGE as u64, size);
            let pairs = read(self).into_iter().zip(read(other));
            differ += pairs.filter(|(one, other)| one != other).count() as u64;
        }
        differ
    }

    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.len == other.len && self.differ(Some(other)) == 0
    }

    fn is_shared(&self, page: u64, other: &Self) -> bool {
        let pages = self.pages.get(&page).zip(other.pages.get(&page));
        pages.is_some_and(|(one, other)| Arc::ptr_eq(one, other))
    }

    /// How many pages both keep as one.
    #[cfg(test)]
    pub(super) fn shared_with(&self, other: &Self) -> usize {
        let pages = self.pages.keys();
        pages.filter(|page| self.is_shared(**page, other)).count()
    }

    fn page(&mut self, page: u64) -> &mut Page {
        let fresh = || Arc::new(Page::new(&self.store, &[0; PAGE]));
        let page = self.pages.entry(page).or_insert_with(fresh);
        if Arc::get_mut(page).is_none() {
            *page = Arc::new(page.duplicate());
        }
        Arc::get_mut(page).expect("nobody else has it")
    }
}

/// Splits `length` bytes from `at` on at the borders of blocks, such as pages: the number of each
/// block, the range within the block, the range within the bytes.
pub(super) fn parts(
    at: u64,
    length: usize,
    block: usize,
) -> impl Iterator<Item = (u64, Range<usize>, Range<usize>)> {
    let mut done = 0;
    std::iter::from_fn(move || {
        if done == length {
            return None;
        }
        let here = at + done as u64;
        let from = index(here % block as u64);
        let size = (block - from).min(length - done);
        let part = done..done + size;
        done += size;
        Some((here / block as u64, from..from + size, part))
    })
}

/// An offset within one page.
fn index(offset: u64) -> usize {
    usize::try_from(offset).expect("an offset within a page is small")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_cut_off_does_not_come_back() {
        let mut content = Content::new(&PageStore::of_a_test());
        content.write(4090, &[7; 20]);
        content.resize(4094);
        content.resize(8000);
        let mut expected = vec![0; 8000];
        expected[4090..4094].fill(7);
        assert_eq!(content.read(0, 9000), expected);
        assert_eq!(content.stored(), 4096, "the page behind the cut is gone");
    }

    #[test]
    fn zeroing_leaves_both_sides_alone() {
        let mut content = Content::new(&PageStore::of_a_test());
        content.write(0, &[1; 3 * PAGE]);
        content.zero(10..2 * PAGE as u64 + 10);
        let read = content.read(0, 3 * PAGE);
        assert!(read[..10].iter().all(|byte| *byte == 1));
        assert!(read[10..2 * PAGE + 10].iter().all(|byte| *byte == 0));
        assert!(read[2 * PAGE + 10..].iter().all(|byte| *byte == 1));
        assert_eq!(content.stored(), 2 * PAGE as u64);
    }

    #[test]
    fn holes_hold_no_stored_byte() {
        let mut content = Content::new(&PageStore::of_a_test());
        content.write(3 * PAGE as u64, &[1; 5]);
        content.write(PAGE as u64, &[1; 1]);
        assert_eq!(content.written(), PAGE as u64 + 5);
        assert_eq!(content.nth_stored(0), Some(PAGE as u64));
        assert_eq!(
            content.nth_stored(PAGE as u64 + 4),
            Some(3 * PAGE as u64 + 4)
        );
        assert_eq!(content.nth_stored(PAGE as u64 + 5), None);
    }
}
