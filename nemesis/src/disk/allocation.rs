//! The disk space of one file: the ranges that were written, and those that fallocate(2) reserved.
//!
//! Holes are allocated in whole pages. The end of a file is exact, so that even a small append
//! needs space. Extending a file with ftruncate(2) needs no space, and punching a hole frees some.

use std::ops::Range;

use super::{change::FileChange, content::Content, page_store::PAGE, ranges::Ranges};

const PAGE_BYTES: u64 = PAGE as u64;

#[derive(Debug, Clone, Default)]
pub(super) struct Allocation {
    /// The ranges that have space, including the reserved ones.
    allocated: Ranges,
    /// The reserved ranges. They are durable immediately.
    reserved: Ranges,
}

impl Allocation {
    pub(super) fn bytes(&self) -> u64 {
        self.allocated.total()
    }

    /// Returns the number of bytes in `range` for which no disk space is allocated yet.
    pub(super) fn missing(&self, range: &Range<u64>) -> u64 {
        let gaps = self.allocated.gaps(range);
        gaps.iter().map(|gap| gap.end - gap.start).sum()
    }

    /// Returns the space that writing `range` needs, in a file of length `len`.
    pub(super) fn needed(&self, range: &Range<u64>, len: u64) -> u64 {
        let is_covered = self.missing(range) == 0;
        if is_covered {
            0
        } else {
            self.missing(&occupied(range, len))
        }
    }

    /// Returns how many bytes from the start of `range` can be written with `free` bytes of space.
    pub(super) fn fitting(&self, range: &Range<u64>, len: u64, mut free: u64) -> u64 {
        for gap in self.allocated.gaps(&occupied(range, len)) {
            let size = gap.end - gap.start;
            if size > free {
                let end = gap.start + free;
                // Within the file, the gap is a hole, which gets space only in whole pages.
                let end = if end < len {
                    page_start(end).max(gap.start)
                } else {
                    end
                };
                return end.min(range.end).saturating_sub(range.start);
            }
            free -= size;
        }
        range.end - range.start
    }

    pub(super) fn reserve(&mut self, range: Range<u64>) {
        self.allocated.insert(range.clone());
        self.reserved.insert(range);
    }

    /// Allocates the space for writing `range` to a file of length `len`.
    pub(super) fn write(&mut self, range: &Range<u64>, len: u64) {
        if self.missing(range) > 0 {
            self.allocated.insert(occupied(range, len));
        }
    }

    /// Allocates or frees the space for `change` to a file of length `len`.
    pub(super) fn change(&mut self, change: &FileChange, len: u64) {
        match change {
            FileChange::Write { .. } => self.write(&change.dirtied(len), len),
            // As on ext4, this also frees a reservation beyond the end, even at the same length.
            FileChange::Resize(new) if *new <= len => self.free(&(*new..u64::MAX)),
            // Punching a hole frees only the pages that it covers completely.
            FileChange::Zero(range) => {
                self.free(&(range.start.next_multiple_of(PAGE_BYTES)..page_start(range.end)));
            }
            FileChange::Resize(_) | FileChange::Submit => {}
        }
    }

    /// Recomputes the allocation after a power loss or damage has replaced the file's `content`.
    /// Only the stored data and the reservations keep their space.
    pub(super) fn reset(&mut self, content: &Content) {
        self.allocated = self.reserved.clone();
        for range in content.stored_ranges() {
            self.allocated.insert(range);
        }
    }

    fn free(&mut self, range: &Range<u64>) {
        self.allocated.remove(range);
        self.reserved.remove(range);
    }
}

fn page_start(offset: u64) -> u64 {
    offset - offset % PAGE_BYTES
}

/// Returns the bytes that have space once `range` is written to a file of length `len`.
fn occupied(range: &Range<u64>, len: u64) -> Range<u64> {
    let new_len = len.max(range.end);
    page_start(range.start)..range.end.next_multiple_of(PAGE_BYTES).min(new_len)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holes_need_whole_pages_and_appends_their_own_size() {
        let mut allocation = Allocation::default();
        let len = 3 * PAGE_BYTES + 10;
        assert_eq!(allocation.needed(&(5..6), len), PAGE_BYTES);
        assert_eq!(allocation.fitting(&(5..6), len, PAGE_BYTES - 1), 0);
        assert_eq!(
            allocation.fitting(&(0..len), len, PAGE_BYTES + 1),
            PAGE_BYTES
        );
        allocation.write(&(len - 1..len), len);
        assert_eq!(allocation.bytes(), 10);
        assert_eq!(allocation.needed(&(len - 5..len + 20), len), 20);
        assert_eq!(allocation.fitting(&(len - 5..len + 20), len, 7), 12);
    }

    #[test]
    fn reservation_lasts_until_a_truncation_or_a_hole() {
        let mut allocation = Allocation::default();
        allocation.reserve(0..3 * PAGE_BYTES);
        allocation.change(&FileChange::Resize(10), 0);
        assert_eq!(allocation.needed(&(10..3 * PAGE_BYTES), 10), 0);
        allocation.change(&FileChange::Zero(1..2 * PAGE_BYTES + 1), 10);
        assert_eq!(allocation.bytes(), 2 * PAGE_BYTES);
        allocation.change(&FileChange::Resize(10), 10);
        assert_eq!(allocation.bytes(), 10);
    }
}
