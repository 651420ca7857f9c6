//! The contents of a simulated file, stored as sparse copy-on-write pages.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
};

use super::page_store::{PAGE, Page, PageStore};

/// A byte sequence of length `len`, in which missing pages read as zeros.
///
/// Invariant: all bytes of a page beyond `len` are zero, so that extending the file never exposes
/// old data.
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

    /// Returns the bytes of each stored page, up to the end of the file.
    pub(super) fn stored_ranges(&self) -> impl Iterator<Item = Range<u64>> {
        let begins = self.pages.keys().map(|page| page * PAGE as u64);
        begins.map(|begin| begin..self.len.min(begin + PAGE as u64))
    }

    /// Returns true if page number `page` is stored, as opposed to being a hole.
    pub(super) fn has_page(&self, page: u64) -> bool {
        self.pages.contains_key(&page)
    }

    /// Returns the number of the first stored page that is at least `page`.
    pub(super) fn first_page_from(&self, page: u64) -> Option<u64> {
        self.pages.range(page..).next().map(|(number, _)| *number)
    }

    /// Reads `length` bytes at offset `at`, or fewer at the end of the file.
    pub(super) fn read(&self, at: u64, length: usize) -> Vec<u8> {
        let available = usize::try_from(self.len.saturating_sub(at)).unwrap_or(usize::MAX);
        let mut bytes = vec![0; length.min(available)];
        for (page, within, part) in parts(at, bytes.len(), PAGE) {
            if let Some(found) = self.pages.get(&page) {
                found.read(within.start, &mut bytes[part]);
            }
        }
        bytes
    }

    pub(super) fn write(&mut self, at: u64, bytes: &[u8]) {
        for (page, within, part) in parts(at, bytes.len(), PAGE) {
            self.page_mut(page).write(within.start, &bytes[part]);
        }
        if !bytes.is_empty() {
            self.len = self.len.max(at + bytes.len() as u64);
        }
    }

    /// Deduplicates the pages in the byte range `bytes` that are identical in `other`.
    pub(super) fn share(&mut self, other: &Self, bytes: Range<u64>) {
        let pages = bytes.start / PAGE as u64..bytes.end.div_ceil(PAGE as u64);
        for (number, page) in self.pages.range_mut(pages) {
            let same = |theirs: &&Arc<Page>| theirs.bytes() == page.bytes();
            if let Some(theirs) = other.pages.get(number).filter(same) {
                *page = Arc::clone(theirs);
            }
        }
    }

    pub(super) fn resize(&mut self, len: u64) {
        if len < self.len {
            self.zero(len..self.len);
            // Keep the page that contains the new end.
            drop(self.pages.split_off(&len.div_ceil(PAGE as u64)));
        }
        self.len = len;
    }

    /// Fills `range` with zeros, without extending the file.
    pub(super) fn zero(&mut self, range: Range<u64>) {
        let end = range.end.min(self.len);
        let first_page = range.start / PAGE as u64;
        let end_page = end.div_ceil(PAGE as u64);
        if range.start >= end {
            return;
        }
        let stored = self.pages.range(first_page..end_page);
        for page in Vec::from_iter(stored.map(|(page, _)| *page)) {
            let begin = page * PAGE as u64;
            let from = range.start.saturating_sub(begin).min(PAGE as u64);
            let to = (end - begin).min(PAGE as u64);
            if (from, to) == (0, PAGE as u64) {
                self.pages.remove(&page);
            } else {
                self.page_mut(page)
                    .write(index(from), &[0; PAGE][index(from)..index(to)]);
            }
        }
    }

    /// Returns the file offset of the `n`-th stored byte, not counting holes, or `None` if there
    /// are too few.
    pub(super) fn nth_stored(&self, n: u64) -> Option<u64> {
        let bytes_in_page =
            |page: u64| self.len.saturating_sub(page * PAGE as u64).min(PAGE as u64);
        let mut left = n;
        for page in self.pages.keys() {
            if left < bytes_in_page(*page) {
                return Some(page * PAGE as u64 + left);
            }
            left -= bytes_in_page(*page);
        }
        None
    }

    /// Returns the length of the file minus its holes.
    pub(super) fn written(&self) -> u64 {
        let bytes_in_page =
            |page: &u64| self.len.saturating_sub(page * PAGE as u64).min(PAGE as u64);
        self.pages.keys().map(bytes_in_page).sum()
    }

    /// Returns the offset and contents of each stored page, truncated at the end of the file.
    pub(super) fn pieces(&self) -> impl Iterator<Item = (u64, Vec<u8>)> {
        let begins = self.pages.keys().map(|page| page * PAGE as u64);
        begins.map(|begin| (begin, self.read(begin, PAGE)))
    }

    /// Returns the number of this file's bytes that are missing or different in `other`.
    pub(super) fn differ(&self, other: Option<&Self>) -> u64 {
        let Some(other) = other else {
            return self.differ(Some(&Self::new(&self.store)));
        };
        // Count the bytes beyond the end of `other`, and then compare the part that both have.
        let mut differ = self.len.saturating_sub(other.len);
        let pages = self.pages.keys().chain(other.pages.keys());
        for page in pages.collect::<BTreeSet<_>>() {
            if self.is_shared(*page, other) {
                continue;
            }
            let common_bytes = self.len.min(other.len).saturating_sub(page * PAGE as u64);
            let size = usize::try_from(common_bytes).unwrap_or(PAGE).min(PAGE);
            let read = |content: &Self| content.read(page * PAGE as u64, size);
            let pairs = read(self).into_iter().zip(read(other));
            differ += pairs.filter(|(one, other)| one != other).count() as u64;
        }
        differ
    }

    fn is_shared(&self, page: u64, other: &Self) -> bool {
        let pages = self.pages.get(&page).zip(other.pages.get(&page));
        pages.is_some_and(|(one, other)| Arc::ptr_eq(one, other))
    }

    /// Returns the number of pages shared with `other`.
    #[cfg(test)]
    pub(super) fn shared_with(&self, other: &Self) -> usize {
        let pages = self.pages.keys();
        pages.filter(|page| self.is_shared(**page, other)).count()
    }

    /// Returns a page for writing. Creates it if it is a hole, and copies it if it is shared.
    fn page_mut(&mut self, page: u64) -> &mut Page {
        let fresh = || Arc::new(Page::new(&self.store, &[0; PAGE]));
        let page = self.pages.entry(page).or_insert_with(fresh);
        if Arc::get_mut(page).is_none() {
            *page = Arc::new(page.duplicate());
        }
        Arc::get_mut(page).expect("the page was just made unique")
    }
}

/// Splits `length` bytes at offset `at` at multiples of `block`. Yields the block number, the range
/// within the block and the range within the input for each part.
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

/// Converts an offset within a page to `usize`.
fn index(offset: u64) -> usize {
    usize::try_from(offset).expect("an offset within a page is small")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncated_data_reads_as_zeros_after_growth() {
        let mut content = Content::new(&PageStore::for_test());
        content.write(4090, &[7; 20]);
        content.resize(4094);
        content.resize(8000);
        let mut expected = vec![0; 8000];
        expected[4090..4094].fill(7);
        assert_eq!(content.read(0, 9000), expected);
        assert_eq!(
            content.written(),
            4096,
            "the page after the truncation point is freed"
        );
    }

    #[test]
    fn zeroing_preserves_surrounding_bytes() {
        let mut content = Content::new(&PageStore::for_test());
        content.write(0, &[1; 3 * PAGE]);
        content.zero(10..2 * PAGE as u64 + 10);
        let read = content.read(0, 3 * PAGE);
        assert!(read[..10].iter().all(|byte| *byte == 1));
        assert!(read[10..2 * PAGE + 10].iter().all(|byte| *byte == 0));
        assert!(read[2 * PAGE + 10..].iter().all(|byte| *byte == 1));
        assert_eq!(content.written(), 2 * PAGE as u64);
    }

    #[test]
    fn holes_do_not_count_as_stored() {
        let mut content = Content::new(&PageStore::for_test());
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
