//! Where a disk's pages are kept: in a file that has no name.
//!
//! On the heap they would take many times their size: each mount has a thread of its own, whose
//! allocator gives nothing back that lies between two pages in use.

use std::{
    fs::{self, OpenOptions},
    io,
    os::unix::fs::FileExt,
    path::Path,
    sync::{Arc, Mutex},
};

use crate::sync::lock;
use nix::sys::memfd::{MFdFlags, memfd_create};

/// Bytes in a page.
pub(super) const PAGE: usize = 4096;

pub(super) type PageBytes = [u8; PAGE];

/// The pages of one disk, and of whatever was copied from it.
#[derive(Debug)]
pub(super) struct PageStore {
    file: fs::File,
    slots: Mutex<Slots>,
}

/// How many pages the file has room for, and which of them nobody uses.
#[derive(Debug, Default)]
struct Slots {
    count: u64,
    free: Vec<u64>,
}

impl PageStore {
    /// With a file in this folder, which nobody else can open and which ends with this process; in
    /// memory where the folder takes none, as that of a probe.
    pub(super) fn within(folder: &Path) -> io::Result<Arc<Self>> {
        let file = match nameless_file(folder) {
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
    pub(super) fn of_a_test() -> Arc<Self> {
        Self::new(tempfile::tempfile().unwrap())
    }
}

fn nameless_file(folder: &Path) -> io::Result<fs::File> {
    let path = folder.join(format!(".pages-{}", std::process::id()));
    let mut options = OpenOptions::new();
    options.read(true).write(true).create_new(true);
    let file = options.open(&path)?;
    fs::remove_file(&path)?;
    Ok(file)
}

impl Slots {
    /// Keeps these bytes in the file; `None` where it cannot take them.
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

/// One page; whoever shares it sees the same bytes.
#[derive(Debug)]
pub(super) struct Page {
    store: Arc<PageStore>,
    place: PageLocation,
}

#[derive(Debug)]
enum PageLocation {
    /// The slot in the store's file.
    File(u64),
    /// Where that takes no more, memory has to do.
    Memory(Box<PageBytes>),
}

impl Page {
    pub(super) fn new(store: &Arc<PageStore>, bytes: &PageBytes) -> Self {
        let slot = lock(&store.slots).put(&store.file, bytes);
        let place = slot.map_or_else(
            || PageLocation::Memory(Box::new(*bytes)),
            PageLocation::File,
        );
        let store = Arc::clone(store);
        Self { store, place }
    }

    /// Fills `bytes` with what lies in it from `from` on.
    pub(super) fn read(&self, from: usize, bytes: &mut [u8]) {
        match &self.place {
            PageLocation::Memory(page) => bytes.copy_from_slice(&page[from..from + bytes.len()]),
            PageLocation::File(slot) => {
                let at = offset(*slot) + from as u64;
                let read = self.store.file.read_exact_at(bytes, at);
                read.unwrap_or_else(|error| give_up(&error));
            }
        }
    }

    pub(super) fn write(&mut self, from: usize, bytes: &[u8]) {
        match &mut self.place {
            PageLocation::Memory(page) => page[from..from + bytes.len()].copy_from_slice(bytes),
            PageLocation::File(slot) => {
                let (slot, at) = (*slot, offset(*slot) + from as u64);
                if self.store.file.write_all_at(bytes, at).is_err() {
                    let mut page = Box::new(self.bytes());
                    page[from..from + bytes.len()].copy_from_slice(bytes);
                    self.place = PageLocation::Memory(page);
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

    /// Another page with the same bytes.
    pub(super) fn duplicate(&self) -> Self {
        Self::new(&self.store, &self.bytes())
    }
}

impl Drop for Page {
    fn drop(&mut self) {
        if let PageLocation::File(slot) = self.place {
            lock(&self.store.slots).free.push(slot);
        }
    }
}

fn offset(slot: u64) -> u64 {
    slot * PAGE as u64
}

/// The machine itself has lost bytes that a node relies on: no verdict about the node may follow.
#[allow(clippy::print_stderr, reason = "there is nobody left to return it to")]
fn give_up(error: &io::Error) -> ! {
    eprintln!(
        "ordeal: cannot read what the nodes have stored, in a file without a name: {error}; look \
         at the disk that has the results"
    );
    std::process::abort()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_keeps_what_was_written_and_gives_its_room_back() {
        let store = PageStore::of_a_test();
        let page = |byte| Page::new(&store, &[byte; PAGE]);
        let mut pages: Vec<Page> = (0..5).map(page).collect();
        pages[4].write(10, b"other");
        let mut read = [0; 7];
        pages[4].read(9, &mut read);
        assert_eq!(&read, b"\x04other\x04");
        pages.drain(..4);
        let again: Vec<Page> = (5..9).map(page).collect();
        assert_eq!(lock(&store.slots).count, 5, "what was free is used again");
        for (page, byte) in again.iter().zip(5..) {
            assert_eq!(page.bytes(), [byte; PAGE]);
        }
    }

    #[test]
    fn a_folder_that_takes_no_file_is_no_obstacle() {
        let store = PageStore::within(Path::new("/proc")).unwrap();
        assert_eq!(Page::new(&store, &[7; PAGE]).bytes(), [7; PAGE]);
        assert_eq!(lock(&store.slots).count, 1);
    }

    #[test]
    fn memory_has_to_do_where_the_file_takes_nothing() {
        let full = OpenOptions::new().write(true).open("/dev/full").unwrap();
        let store = PageStore::new(full);
        let page = Page::new(&store, &[7; PAGE]);
        assert_eq!(page.duplicate().bytes(), [7; PAGE]);
    }
}
