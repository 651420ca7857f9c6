//! Stores the pages of a simulated disk in an unlinked file.
//!
//! On the heap they would use many times their size: each mount has its own thread, whose allocator
//! arena cannot release free memory between pages that are in use.

use std::{
    fs::{self, OpenOptions},
    io,
    os::unix::fs::FileExt,
    path::Path,
    sync::{Arc, Mutex},
};

use crate::sync::lock;
use nix::sys::memfd::{MFdFlags, memfd_create};

/// The page size in bytes.
pub(super) const PAGE: usize = 4096;

pub(super) type PageBytes = [u8; PAGE];

/// The backing store for the pages of one disk and its copies.
#[derive(Debug)]
pub(super) struct PageStore {
    file: fs::File,
    slots: Mutex<Slots>,
}

/// The number of page slots in the file, and the unused ones among them.
#[derive(Debug, Default)]
struct Slots {
    count: u64,
    free: Vec<u64>,
}

impl PageStore {
    /// Creates a store backed by an unlinked file in `directory`, which disappears when this
    /// process exits. Falls back to memory if the file cannot be created.
    pub(super) fn within(directory: &Path) -> io::Result<Arc<Self>> {
        let file = match unlinked_file(directory) {
            Ok(file) => file,
            Err(_) => memfd_create(c"pages", MFdFlags::MFD_CLOEXEC)?.into(),
        };
        Ok(Self::new(file))
    }

    fn new(file: fs::File) -> Arc<Self> {
        let slots = Mutex::default();
        Arc::new(Self { file, slots })
    }

    #[cfg(test)]
    pub(super) fn for_test() -> Arc<Self> {
        Self::new(tempfile::tempfile().unwrap())
    }
}

pub(super) fn unlinked_file(directory: &Path) -> io::Result<fs::File> {
    let path = directory.join(format!(".pages-{}", std::process::id()));
    let mut options = OpenOptions::new();
    options.read(true).write(true).create_new(true);
    let file = options.open(&path)?;
    fs::remove_file(&path)?;
    Ok(file)
}

impl Slots {
    /// Writes `bytes` to a free slot and returns the slot, or `None` if the write fails.
    fn put(&mut self, file: &fs::File, bytes: &PageBytes) -> Option<u64> {
        let slot = self.free.pop().unwrap_or(self.count);
        self.count = self.count.max(slot + 1);
        let written = file.write_all_at(bytes, offset(slot));
        if written.is_err() {
            self.free.push(slot);
        }
        written.ok().map(|()| slot)
    }
}

/// One page of data, which several files may share.
#[derive(Debug)]
pub(super) struct Page {
    store: Arc<PageStore>,
    location: PageLocation,
}

#[derive(Debug)]
enum PageLocation {
    /// A slot in the store's file.
    File(u64),
    /// Heap memory, used if writing to the file fails.
    Memory(Box<PageBytes>),
}

impl Page {
    pub(super) fn new(store: &Arc<PageStore>, bytes: &PageBytes) -> Self {
        let slot = lock(&store.slots).put(&store.file, bytes);
        let location = slot.map_or_else(
            || PageLocation::Memory(Box::new(*bytes)),
            PageLocation::File,
        );
        let store = Arc::clone(store);
        Self { store, location }
    }

    /// Fills `bytes` from the page, starting at offset `from`.
    pub(super) fn read(&self, from: usize, bytes: &mut [u8]) {
        match &self.location {
            PageLocation::Memory(page) => bytes.copy_from_slice(&page[from..from + bytes.len()]),
            PageLocation::File(slot) => {
                let at = offset(*slot) + from as u64;
                let read = self.store.file.read_exact_at(bytes, at);
                read.unwrap_or_else(|error| abort_on_data_loss(&error));
            }
        }
    }

    pub(super) fn write(&mut self, from: usize, bytes: &[u8]) {
        match &mut self.location {
            PageLocation::Memory(page) => page[from..from + bytes.len()].copy_from_slice(bytes),
            PageLocation::File(slot) => {
                let slot = *slot;
                let at = offset(slot) + from as u64;
                if self.store.file.write_all_at(bytes, at).is_err() {
                    let mut page = Box::new(self.bytes());
                    page[from..from + bytes.len()].copy_from_slice(bytes);
                    self.location = PageLocation::Memory(page);
                    lock(&self.store.slots).free.push(slot);
                }
            }
        }
    }

    pub(super) fn bytes(&self) -> PageBytes {
        let mut bytes = [0; PAGE];
        self.read(0, &mut bytes);
        bytes
    }

    /// Returns a copy of the page.
    pub(super) fn duplicate(&self) -> Self {
        Self::new(&self.store, &self.bytes())
    }
}

impl Drop for Page {
    fn drop(&mut self) {
        if let PageLocation::File(slot) = self.location {
            lock(&self.store.slots).free.push(slot);
        }
    }
}

fn offset(slot: u64) -> u64 {
    slot * PAGE as u64
}

/// Aborts the process. The real machine has lost a node's data, so any verdict about that node
/// would be invalid.
#[allow(
    clippy::print_stderr,
    reason = "the process aborts, so the error cannot be returned"
)]
fn abort_on_data_loss(error: &io::Error) -> ! {
    eprintln!(
        "ordeal: cannot read the nodes' data from the simulated disk's backing file: {error}; \
         check the disk that holds the results directory"
    );
    std::process::abort()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_keep_their_data_and_reuse_slots() {
        let store = PageStore::for_test();
        let page = |byte| Page::new(&store, &[byte; PAGE]);
        let mut pages: Vec<Page> = (0..5).map(page).collect();
        pages[4].write(10, b"other");
        let mut read = [0; 7];
        pages[4].read(9, &mut read);
        assert_eq!(&read, b"\x04other\x04");
        pages.drain(..4);
        let again: Vec<Page> = (5..9).map(page).collect();
        assert_eq!(lock(&store.slots).count, 5, "free slots are reused");
        for (page, byte) in again.iter().zip(5..) {
            assert_eq!(page.bytes(), [byte; PAGE]);
        }
    }

    #[test]
    fn unwritable_directory_falls_back_to_memfd() {
        let store = PageStore::within(Path::new("/proc")).unwrap();
        assert_eq!(Page::new(&store, &[7; PAGE]).bytes(), [7; PAGE]);
        assert_eq!(lock(&store.slots).count, 1);
    }

    #[test]
    fn full_file_falls_back_to_the_heap() {
        let full = OpenOptions::new().write(true).open("/dev/full").unwrap();
        let store = PageStore::new(full);
        let page = Page::new(&store, &[7; PAGE]);
        assert_eq!(page.duplicate().bytes(), [7; PAGE]);
    }
}
