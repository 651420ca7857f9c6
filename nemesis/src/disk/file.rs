//! A simulated file: its visible contents, its durable contents, and the pending changes between
//! them.
//!
//! ```text
//!  durable ──pending[0]──pending[1]── … ──▶ current
//!     ▲ fsync: all of them applied here         ▲ read, write
//! ```
//!
//! Invariant: applying `pending` to `durable` gives `current`, except after a lying write or a
//! failed fsync. As on Linux, a failed fsync marks the dirty pages clean and keeps them in the
//! cache, so their data reaches the disk only if a later write dirties the same page (Rebello et
//! al., "Can Applications Recover from fsync Failures?", USENIX ATC 2020).

use std::{collections::BTreeSet, ops::Range, sync::Arc};

use rand::rngs::ChaCha8Rng;

use super::{
    Keep,
    allocation::Allocation,
    change::{FileChange, Moment, Pending},
    content::Content,
    page_store::{PAGE, PageStore},
    ranges::Ranges,
    survival::apply_survivors,
};

/// The maximum number of unsynced bytes per file. Beyond it, the oldest changes become durable
/// without an fsync, as with kernel writeback.
const PENDING_MAX: u64 = 16 << 20;

#[derive(Debug, Clone)]
pub(super) struct File {
    current: Content,
    durable: Content,
    pending: Vec<Pending>,
    pub(super) allocation: Allocation,
    /// The total number of bytes written by `pending`.
    pending_bytes: u64,
    /// The number of bytes that the `lying-write` fault has put in `current` only.
    volatile_bytes: u64,
    /// The pages that a failed fsync marked clean without writing them.
    unwritten: BTreeSet<u64>,
    /// The numbers of the pages that the kernel has read, and may therefore have mapped.
    cached: Ranges,
    failed_syncs: u64,
    /// Whether the file was created, or a journal commit has persisted its changes, since its last
    /// sync. Real ext4 may not have committed that yet, so the next fdatasync commits the journal.
    may_need_commit: bool,
    /// Whether the file has been truncated to zero since it was last closed.
    pub(super) was_emptied: bool,
}

impl File {
    pub(super) fn new(store: &Arc<PageStore>) -> Self {
        let empty = Content::new(store);
        Self {
            current: empty.clone(),
            durable: empty,
            pending: Vec::new(),
            allocation: Allocation::default(),
            pending_bytes: 0,
            volatile_bytes: 0,
            unwritten: BTreeSet::new(),
            cached: Ranges::default(),
            failed_syncs: 0,
            may_need_commit: true,
            was_emptied: false,
        }
    }

    pub(super) fn current(&self) -> &Content {
        &self.current
    }

    /// Records that the kernel has read `bytes`.
    pub(super) fn mark_cached(&mut self, bytes: Range<u64>) {
        self.cached.insert(pages(bytes));
    }

    /// Returns the first offset from `at` that has data. As on ext4, a reservation is a hole.
    ///
    /// A store into mapped memory arrives only with its writeback. If the file `may_be_mapped`,
    /// cached pages therefore count as data, because a copy that skips holes would lose them.
    pub(super) fn next_data(&self, at: u64, may_be_mapped: bool) -> Option<u64> {
        let page = at / PAGE as u64;
        let stored = self.current.first_page_from(page);
        let cached = self.cached.first_from(page).filter(|_| may_be_mapped);
        let first = stored.into_iter().chain(cached).min()?;
        let offset = at.max(first * PAGE as u64);
        (offset < self.current.len()).then_some(offset)
    }

    /// Returns the first offset from `at` that has no [data](Self::next_data), which may be the end
    /// of the file. Returns `None` unless `at` is within the file.
    pub(super) fn next_hole(&self, at: u64, may_be_mapped: bool) -> Option<u64> {
        let mut offset = at;
        while self.next_data(offset, may_be_mapped) == Some(offset) {
            offset = (offset + 1).next_multiple_of(PAGE as u64);
        }
        let len = self.current.len();
        (at < len).then_some(offset.min(len))
    }

    /// Performs a lying write, which is visible to reads but never becomes durable.
    pub(super) fn write_volatile(&mut self, at: u64, bytes: &[u8]) {
        self.allocation
            .write(&(at..at + bytes.len() as u64), self.current.len());
        self.current.write(at, bytes);
        self.volatile_bytes += bytes.len() as u64;
    }

    /// Applies `change` to the visible contents, and queues it for the disk.
    pub(super) fn change(&mut self, moment: Moment, change: FileChange) {
        // The kernel writes whole pages, so dirtying a page also repeats its failed write.
        let dirtied = pages(change.dirtied(self.current.len()));
        let dirtied: Vec<u64> = self.unwritten.range(dirtied).copied().collect();
        for page in dirtied {
            self.unwritten.remove(&page);
            let at = page * PAGE as u64;
            let bytes = self.current.read(at, PAGE);
            self.queue(moment, FileChange::Write { at, bytes });
        }
        self.allocation.change(&change, self.current.len());
        // The kernel drops the whole pages that are truncated or punched out.
        let dropped = match &change {
            FileChange::Resize(len) => *len..u64::MAX,
            FileChange::Zero(range) => range.clone(),
            FileChange::Write { .. } | FileChange::Submit => 0..0,
        };
        self.cached
            .remove(&(dropped.start.div_ceil(PAGE as u64)..dropped.end / PAGE as u64));
        change.apply(&mut self.current);
        self.queue(moment, change);
    }

    fn queue(&mut self, moment: Moment, change: FileChange) {
        self.pending_bytes += change.bytes();
        self.pending.push(Pending { moment, change });
    }

    /// If too much data is unsynced, returns the moment before which changes must be written back.
    /// That is just after the middle one, so the older half of the changes becomes durable.
    pub(super) fn excess(&self) -> Option<Moment> {
        (self.pending_bytes > PENDING_MAX).then(|| self.pending[self.pending.len() / 2].moment + 1)
    }

    /// Makes all changes durable. Returns true if even an fdatasync must also commit the journal,
    /// because the file's length or its allocated blocks have changed.
    pub(super) fn sync(&mut self) -> bool {
        let changes_metadata = |pending: &Pending| {
            // Only the pages of a write matter here, and they do not depend on the file's length.
            let mut written = pages(pending.change.dirtied(0));
            pending.change.is_journalled() || written.any(|page| !self.durable.has_page(page))
        };
        let needs_journal = std::mem::take(&mut self.may_need_commit)
            || self.durable.len() != self.current.len()
            || self.pending.iter().any(changes_metadata);
        self.write_back(Moment::MAX);
        needs_journal
    }

    /// Returns the moments of the pending changes that go through the journal, oldest first.
    pub(super) fn journalled(&self) -> impl Iterator<Item = Moment> {
        let journalled = self
            .pending
            .iter()
            .filter(|pending| pending.change.is_journalled());
        journalled.map(|pending| pending.moment)
    }

    /// Makes the journalled changes before `end` durable, with all changes that precede them.
    pub(super) fn commit(&mut self, end: Moment) {
        if let Some(last) = self.journalled().take_while(|moment| *moment < end).last() {
            self.write_back(last + 1);
            self.may_need_commit = true;
        }
    }

    /// Makes all changes before `end` durable.
    pub(super) fn write_back(&mut self, end: Moment) {
        let count = self.pending.partition_point(|pending| pending.moment < end);
        for pending in &self.pending[..count] {
            pending.change.apply(&mut self.durable);
        }
        for Pending { change, .. } in self.pending.drain(..count) {
            self.pending_bytes -= change.bytes();
            if let FileChange::Write { at, bytes } = change {
                let written = at..at + bytes.len() as u64;
                self.durable.share(&self.current, written);
            }
        }
    }

    /// Simulates a failed fsync at `moment`: the dirty pages become clean without being written.
    /// The file keeps its new length, so on disk those pages hold their old data or zeros.
    pub(super) fn fail_sync(&mut self, moment: Moment) {
        self.failed_syncs += 1;
        // Only the writes after the last journalled change fail. The earlier ones stay pending,
        // because they reach the disk together with that change.
        let mut pending = self.pending.iter();
        let last_journalled = pending.rposition(|pending| pending.change.is_journalled());
        let first_dirty = last_journalled.map_or(0, |last| last + 1);
        let failed = self.pending.split_off(first_dirty);
        for Pending { change, .. } in &failed {
            self.pending_bytes -= change.bytes();
            // These changes are all writes, for which `dirtied` ignores the file's length.
            self.unwritten.extend(pages(change.dirtied(0)));
        }
        if !failed.is_empty() {
            self.queue(moment, FileChange::Resize(self.current.len()));
        }
    }

    /// Simulates a power loss. The journalled changes before `end` survive, and `keep` decides
    /// about the other unsynced writes. If the contents change, returns the number of written bytes
    /// that were lost.
    pub(super) fn lose_power(
        &mut self,
        keep: Keep,
        end: Moment,
        rng: &mut ChaCha8Rng,
    ) -> Option<u64> {
        self.cached = Ranges::default();
        let is_clean = self.pending.is_empty() && self.unwritten.is_empty();
        if is_clean && self.volatile_bytes == 0 {
            return None;
        }

        self.commit(end);
        let kept_bytes = apply_survivors(&self.pending, keep, end, rng, &mut self.durable);
        let dropped_bytes = self.pending_bytes - kept_bytes + self.volatile_bytes;
        let differing_bytes = self.current.differ(Some(&self.durable));
        let is_changed = differing_bytes > 0 || self.current.len() != self.durable.len();
        let has_failed_writes = !self.unwritten.is_empty();

        self.pending.clear();
        self.unwritten.clear();
        self.pending_bytes = 0;
        self.volatile_bytes = 0;
        self.current = self.durable.clone();
        self.allocation.reset(&self.current);

        // The data of a failed fsync is no longer in `pending`, so `dropped_bytes` would miss it.
        is_changed.then_some(if has_failed_writes {
            differing_bytes
        } else {
            dropped_bytes
        })
    }

    /// Returns the number of fsyncs that have failed.
    pub(super) fn failed_syncs(&self) -> u64 {
        self.failed_syncs
    }

    /// Makes the visible contents durable, including failed and lying writes.
    pub(super) fn persist_cache(&mut self) {
        self.write_back(Moment::MAX);
        self.unwritten.clear();
        self.volatile_bytes = 0;
        self.durable = self.current.clone();
    }

    /// Syncs the file, then applies `change` directly to its durable contents.
    pub(super) fn damage(&mut self, change: impl Fn(&mut Content)) {
        self.write_back(Moment::MAX);
        change(&mut self.durable);
        self.current = self.durable.clone();
        self.allocation.reset(&self.current);
    }
}

/// Returns the numbers of the pages that contain `bytes`.
fn pages(bytes: Range<u64>) -> Range<u64> {
    if bytes.is_empty() {
        return 0..0;
    }
    bytes.start / PAGE as u64..bytes.end.div_ceil(PAGE as u64)
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    /// Returns a file whose durable contents are `bytes`.
    fn synced(bytes: &[u8]) -> File {
        let mut file = File::new(&PageStore::for_test());
        write(&mut file, 0, bytes);
        file.write_back(Moment::MAX);
        file
    }

    fn write(file: &mut File, at: u64, bytes: &[u8]) {
        let bytes = bytes.to_vec();
        file.change(1, FileChange::Write { at, bytes });
    }

    /// Returns the contents after a power loss, and the number of lost bytes.
    fn lose(file: &File, keep: Keep, seed: u64) -> (Vec<u8>, Option<u64>) {
        let mut file = file.clone();
        let end = if keep == Keep::Nothing { 0 } else { 9 };
        let lost = file.lose_power(keep, end, &mut ChaCha8Rng::seed_from_u64(seed));
        (file.current().read(0, usize::MAX), lost)
    }

    #[test]
    fn only_synced_data_survives_a_power_loss() {
        let mut file = synced(b"kept");
        assert_eq!(lose(&file, Keep::Nothing, 0), (b"kept".to_vec(), None));
        write(&mut file, 2, b"lost");
        file.change(2, FileChange::Resize(100));
        assert_eq!(lose(&file, Keep::Nothing, 0), (b"kept".to_vec(), Some(4)));
    }

    #[test]
    fn cached_hole_is_data_while_it_may_be_mapped() {
        let page = PAGE as u64;
        let mut file = synced(b"");
        file.change(2, FileChange::Resize(3 * page));
        file.mark_cached(page..2 * page);
        assert_eq!(file.next_data(0, false), None);
        assert_eq!(file.next_data(0, true), Some(page));
        assert_eq!(file.next_hole(page, true), Some(2 * page));
        file.change(3, FileChange::Zero(0..2 * page));
        assert_eq!(file.next_data(0, true), None);
    }

    #[test]
    fn durable_contents_share_pages_with_current() {
        let mut file = synced(&[7; 9000]);
        assert_eq!(file.current.shared_with(&file.durable), 3);
        write(&mut file, 0, b"x");
        assert_eq!(file.current.shared_with(&file.durable), 2);
        assert_eq!(file.durable.read(0, 1), [7]);
    }

    #[test]
    fn failed_page_is_written_only_if_dirtied_again() {
        let mut file = synced(&[b'a'; 2 * PAGE]);
        write(&mut file, PAGE as u64 - 2, b"bbbb");
        file.fail_sync(1);
        let around = |bytes: Vec<u8>| bytes[PAGE - 2..PAGE + 4].to_vec();
        assert_eq!(around(file.current().read(0, usize::MAX)), b"bbbbaa");
        file.write_back(Moment::MAX);
        assert_eq!(around(lose(&file, Keep::Nothing, 0).0), b"aaaaaa");
        write(&mut file, PAGE as u64 + 3, b"c");
        file.write_back(Moment::MAX);
        let (left, lost) = lose(&file, Keep::Nothing, 0);
        assert_eq!((around(left), lost), (b"aabbac".to_vec(), Some(2)));
    }

    #[test]
    fn appends_survive_as_a_prefix() {
        let mut file = synced(b"log");
        for record in 1..=200 {
            let end = file.current().len();
            write(&mut file, end, &[record; 33]);
        }
        let whole = file.current().read(0, usize::MAX);
        for keep in [Keep::Some, Keep::Torn] {
            let lengths = (0..200).map(|seed| {
                let (left, lost) = lose(&file, keep, seed);
                assert_eq!(left, whole[..left.len()]);
                assert_eq!(lost.unwrap_or(0), (whole.len() - left.len()) as u64);
                left.len()
            });
            assert!(lengths.collect::<BTreeSet<_>>().len() > 50);
        }
    }

    #[test]
    fn each_sector_survives_as_it_was_at_one_moment() {
        let mut file = synced(&[0; 1024]);
        for (at, byte) in [(0, 1), (512, 1), (1, 2), (513, 2)] {
            write(&mut file, at, &[byte]);
        }
        let outcomes = |keep| -> BTreeSet<_> {
            let left = (0..200).map(|seed| lose(&file, keep, seed).0);
            left.map(|left| ([left[0], left[1]], [left[512], left[513]]))
                .collect()
        };
        let versions = [[0, 0], [1, 0], [1, 2]];
        let pairs = versions.iter().flat_map(|a| versions.map(|b| (*a, b)));
        assert_eq!(outcomes(Keep::Torn), pairs.collect());
        assert_eq!(outcomes(Keep::Some).len(), 5, "the versions of one page");
    }
}
