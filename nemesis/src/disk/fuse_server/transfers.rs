//! The requests that read or write a file's contents, or concern the disk's space.

use fuser::OpenFlags;
use nix::errno::Errno;

use super::{FuseServer, lock};
use crate::disk::{DiskFaultKind, change::FileChange};

/// The alignment that `O_DIRECT` requires of offsets and lengths.
const SECTOR: u64 = 512;

/// The way in which data passes between a program and its file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Transfer {
    Buffered,
    /// With `O_DIRECT`.
    Direct,
    /// From a mapped page, which the program changed at an unknown earlier time.
    WriteBack,
}

impl Transfer {
    pub(super) fn of(flags: OpenFlags) -> Self {
        if flags.0 & libc::O_DIRECT == 0 {
            Self::Buffered
        } else {
            Self::Direct
        }
    }

    fn check_alignment(self, at: u64, length: u64) -> Result<(), Errno> {
        let is_aligned = at.is_multiple_of(SECTOR) && length.is_multiple_of(SECTOR);
        if self == Self::Direct && !is_aligned {
            return Err(Errno::EINVAL);
        }
        Ok(())
    }
}

/// The size of a disk, as statvfs(3) reports it.
#[derive(Default)]
pub(super) struct Usage {
    pub(super) capacity_bytes: u64,
    pub(super) free_bytes: u64,
    /// The number of inodes in use.
    pub(super) inodes: u64,
}

impl FuseServer {
    pub(super) fn usage(&self) -> Result<Usage, Errno> {
        let mut state = self.state()?;
        Ok(Usage {
            capacity_bytes: state.capacity,
            free_bytes: state.free_space(),
            inodes: state.volume.inodes.len() as u64,
        })
    }

    pub(super) fn read_at(
        &self,
        number: u64,
        at: u64,
        size: u32,
        transfer: Transfer,
    ) -> Result<Vec<u8>, Errno> {
        let mut state = self.state()?;
        // ext4 reports the end of a file before it checks the alignment.
        if at < state.volume.file(number)?.current().len() {
            transfer.check_alignment(at, size.into())?;
        }
        let flipped_bit = state.read()?;
        let size = usize::try_from(size).expect("32 bits fit");
        let mut bytes = state.volume.file(number)?.current().read(at, size);
        state
            .volume
            .file_mut(number)?
            .mark_cached(at..at + bytes.len() as u64);
        // Under a `read-flip` fault, corrupt one bit of the result. An empty read has none.
        let bits = bytes.len() as u64 * 8;
        if let Some(bit) = flipped_bit.and_then(|flipped_bit| flipped_bit.checked_rem(bits)) {
            bytes[usize::try_from(bit / 8).expect("a read is small")] ^= 1 << (bit % 8);
        }
        Ok(bytes)
    }

    /// Finds the next data or hole. The kernel handles the other values of `whence` itself.
    pub(super) fn seek(&self, number: u64, at: i64, whence: i32) -> Result<i64, Errno> {
        let may_be_mapped = lock(&self.handles)
            .mappable
            .values()
            .any(|inode| *inode == number);
        let state = self.state()?;
        let file = state.volume.file(number)?;
        let at = u64::try_from(at).map_err(|_| Errno::ENXIO)?;
        let found = match whence {
            libc::SEEK_DATA => file.next_data(at, may_be_mapped),
            libc::SEEK_HOLE => file.next_hole(at, may_be_mapped),
            _ => return Err(Errno::EINVAL),
        };
        found.map(u64::cast_signed).ok_or(Errno::ENXIO)
    }

    /// Writes `bytes` to file `number` at offset `at`. Returns the number of bytes written: a write
    /// that exhausts the space is short, and the next one fails with ENOSPC.
    pub(super) fn write_at(
        &self,
        number: u64,
        at: u64,
        bytes: &[u8],
        transfer: Transfer,
    ) -> Result<usize, Errno> {
        let mut state = self.state()?;
        let mut count = bytes.len() as u64;
        transfer.check_alignment(at, count)?;
        state.write()?;

        let range = at..at.checked_add(count).ok_or(Errno::EFBIG)?;
        let file = state.volume.file(number)?;
        let length = file.current().len();
        // The writeback of a mapped page must not fail for lack of space, because a real file
        // system allocates that space before the program can change the page.
        let needed = match transfer {
            Transfer::WriteBack => 0,
            Transfer::Buffered | Transfer::Direct => file.allocation.needed(&range, length),
        };

        // If the disk is nearly full, write as much as fits.
        let free = state.space_for(needed);
        if free < needed {
            count = state
                .volume
                .file(number)?
                .allocation
                .fitting(&range, length, free);
            if transfer == Transfer::Direct {
                count -= count % SECTOR;
            }
            if count == 0 {
                return Err(Errno::ENOSPC);
            }
        }

        let bytes = &bytes[..usize::try_from(count).expect("it is at most the write's length")];
        if state.record_hit(DiskFaultKind::LyingWrite) {
            state.volume.file_mut(number)?.write_volatile(at, bytes);
        } else {
            let bytes = bytes.to_vec();
            state
                .volume
                .change(number, FileChange::Write { at, bytes })?;
            // `O_DIRECT` sends the data to the device, whose next cache flush makes it durable.
            if transfer == Transfer::Direct {
                state.volume.change(number, FileChange::Submit)?;
            }
        }
        state.mark_modified(number)?;
        Ok(bytes.len())
    }

    pub(super) fn fallocate_at(
        &self,
        number: u64,
        at: u64,
        length: u64,
        mode: i32,
    ) -> Result<(), Errno> {
        const KEEP_SIZE: i32 = libc::FALLOC_FL_KEEP_SIZE;
        const PUNCH: i32 = libc::FALLOC_FL_PUNCH_HOLE | KEEP_SIZE;
        const ZERO: i32 = libc::FALLOC_FL_ZERO_RANGE;

        let mut state = self.state()?;
        if ![0, KEEP_SIZE, PUNCH, ZERO, ZERO | KEEP_SIZE].contains(&mode) {
            return Err(Errno::EOPNOTSUPP);
        }
        let range = at..at.checked_add(length).ok_or(Errno::EFBIG)?;
        state.write()?;

        if mode == PUNCH {
            state.volume.change(number, FileChange::Zero(range))?;
            return state.mark_modified(number);
        }

        let file = state.volume.file(number)?;
        let file_length = file.current().len();
        let needed = file.allocation.missing(&range);
        if state.space_for(needed) < needed {
            return Err(Errno::ENOSPC);
        }

        if mode & KEEP_SIZE == 0 && range.end > file_length {
            state.volume.change(number, FileChange::Resize(range.end))?;
        }
        if mode & ZERO != 0 {
            state
                .volume
                .change(number, FileChange::Zero(range.clone()))?;
        }
        state.volume.file_mut(number)?.allocation.reserve(range);
        state.mark_modified(number)
    }
}
