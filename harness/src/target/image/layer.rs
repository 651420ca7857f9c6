//! Applies the layers of an untrusted image to a directory.
//!
//! A layer is a tar file. Every path is resolved inside the directory, and an existing file is
//! replaced instead of opened, so that no link can redirect a write to the outside. Devices, FIFOs,
//! set-user-ID bits and extended attributes are left out.

use super::digest::{self, Hashing};
use super::{context, root};
use flate2::bufread::MultiGzDecoder;
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};
use std::cell::Cell;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{PermissionsExt as _, lchown, symlink};
use std::path::{Component, Path, PathBuf};
use std::time::{Duration, SystemTime};
use tar::{Entry, EntryType};

/// The limit on the total size of the files in an image's layers.
const BYTES_MAX: u64 = 32 << 30;
/// The limit on the total number of entries in an image's layers.
const ENTRIES_MAX: u64 = 1_000_000;
/// The limit on the headers of one entry, which are held in memory, and on a layer's padding.
const HEADER_BYTES_MAX: u64 = 1 << 20;
/// The limits on the length and the depth of a path, after links are resolved.
const PATH_BYTES_MAX: usize = 1024;
const DEPTH_MAX: usize = 128;
const BUFFER_BYTES: usize = 1 << 16;
/// The prefix of an entry that removes a file of an earlier layer.
const WHITEOUT: &[u8] = b".wh.";
/// The name after [`WHITEOUT`] that removes everything that earlier layers put in a directory.
const OPAQUE: &[u8] = b".wh..opq";

/// A root directory under construction.
pub(super) struct Unpacker<'a> {
    root: &'a Path,
    keeps_owners: bool,
    /// The total size and the number of the entries so far, in all layers.
    bytes: u64,
    entries: u64,
    /// The paths that the current layer has written, and their ancestors.
    written: BTreeSet<PathBuf>,
}

impl<'a> Unpacker<'a> {
    pub(super) fn new(root: &'a Path, keeps_owners: bool) -> Self {
        Unpacker {
            root,
            keeps_owners,
            bytes: 0,
            entries: 0,
            written: BTreeSet::new(),
        }
    }

    /// Applies a layer, which may be compressed, and verifies the digest of its contents.
    pub(super) fn apply(&mut self, layer: &mut dyn Read, expected: &str) -> io::Result<()> {
        self.written.clear();
        let mut layer = BufReader::with_capacity(BUFFER_BYTES, layer);
        // Detect gzip and Zstandard by their magic numbers.
        let mut plain: Box<dyn Read + '_> = match layer.fill_buf()? {
            [0x1f, 0x8b, ..] => Box::new(MultiGzDecoder::new(layer)),
            [0x28, 0xb5, 0x2f, 0xfd, ..] => Box::new(Zstd(&mut layer, FrameDecoder::new())),
            _ => Box::new(layer),
        };
        let mut hashing = Hashing::new(&mut *plain);
        // The tar reader holds headers in memory, so a crafted one could exhaust it. The allowance
        // limits the bytes that it may read: between entries, only enough for the headers.
        let allowance = Cell::new(HEADER_BYTES_MAX);
        let mut archive = tar::Archive::new(Metered(&mut hashing, &allowance));
        for entry in archive.entries()? {
            let mut entry = entry?;
            let name = entry.path()?.into_owned();
            allowance.set(entry.size().saturating_add(1));
            let added = self.add(&name, &mut entry);
            added.map_err(context(format!(
                "entry {:?}",
                format!("{:.200}", name.to_string_lossy())
            )))?;
            io::copy(&mut entry, &mut io::sink())?;
            allowance.set(HEADER_BYTES_MAX);
        }
        // The digest also covers the padding after the last entry.
        io::copy(&mut archive.into_inner(), &mut io::sink())?;
        digest::verify("it", &hashing.finish(), expected)
    }

    fn add(&mut self, name: &Path, entry: &mut Entry<'_, Metered<'_>>) -> io::Result<()> {
        self.count(1, entry.size())?;
        let Some(path) = self.locate(name)? else {
            return Ok(());
        };

        // A whiteout removes files of earlier layers, instead of adding one.
        let directory = path.parent().expect("the path is below the root");
        let file_name = path.file_name().unwrap_or_default().as_bytes();
        match file_name.strip_prefix(WHITEOUT) {
            Some(OPAQUE) => return self.remove_earlier(directory),
            Some(b"" | b"." | b"..") => return Err(io::Error::other("it is an invalid whiteout")),
            Some(hidden) => {
                let hidden = directory.join(OsStr::from_bytes(hidden));
                if self.written.contains(&hidden) {
                    return Ok(());
                }
                return root::remove(&hidden);
            }
            None => {}
        }

        let missing = directory
            .ancestors()
            .take_while(|ancestor| !ancestor.exists());
        for parent in Vec::from_iter(missing).into_iter().rev() {
            self.count(1, 0)?;
            fs::create_dir(parent)?;
            fs::set_permissions(parent, Permissions::from_mode(0o755))?;
        }

        // Record the path and its ancestors, so that no whiteout of this layer removes them.
        for written in path
            .ancestors()
            .take_while(|ancestor| *ancestor != self.root)
        {
            if !self.written.insert(written.to_owned()) {
                break;
            }
        }
        self.create(&path, entry)
    }

    /// Adds to the image's totals, and fails if one exceeds its limit.
    fn count(&mut self, entries: u64, bytes: u64) -> io::Result<()> {
        self.entries += entries;
        self.bytes = self.bytes.saturating_add(bytes);
        let limit = if self.entries > ENTRIES_MAX {
            format!("{ENTRIES_MAX} entries")
        } else if self.bytes > BYTES_MAX {
            format!("{} GiB", BYTES_MAX >> 30)
        } else {
            return Ok(());
        };
        let message = format!("the image exceeds the limit of {limit}; use a smaller one");
        Err(io::Error::other(message))
    }

    /// Returns the location of the entry `name`, without following a link at its end. Returns
    /// `None` for the root itself.
    fn locate(&self, name: &Path) -> io::Result<Option<PathBuf>> {
        if name.components().any(|part| part == Component::ParentDir) {
            let message = format!("the path {name:?} contains `..`, which could leave the image");
            return Err(io::Error::other(message));
        }
        let (Some(parent), Some(last)) = (name.parent(), name.file_name()) else {
            return Ok(None);
        };
        let path = root::resolve(self.root, parent)?.join(last);
        let inside = path.strip_prefix(self.root).unwrap_or(&path);
        if inside.as_os_str().len() > PATH_BYTES_MAX || inside.iter().count() > DEPTH_MAX {
            return Err(io::Error::other(format!(
                "its path exceeds the limit of {PATH_BYTES_MAX} bytes or {DEPTH_MAX} components"
            )));
        }
        Ok(Some(path))
    }

    /// Removes what earlier layers put in `directory`.
    fn remove_earlier(&self, directory: &Path) -> io::Result<()> {
        let mut pending = vec![directory.to_owned()];
        while let Some(directory) = pending.pop() {
            for entry in fs::read_dir(directory).into_iter().flatten() {
                let entry = entry?;
                if !self.written.contains(&entry.path()) {
                    root::remove(&entry.path())?;
                } else if entry.file_type()?.is_dir() {
                    pending.push(entry.path());
                }
            }
        }
        Ok(())
    }

    fn create(&self, path: &Path, entry: &mut Entry<'_, Metered<'_>>) -> io::Result<()> {
        let header = entry.header().clone();
        let kind = header.entry_type();
        // The mask drops the set-user-ID and set-group-ID bits.
        let mode = header.mode()? & 0o1777;
        // A directory merges with that of an earlier layer. Anything else replaces what is there.
        let is_kept = kind.is_dir()
            && path
                .symlink_metadata()
                .is_ok_and(|metadata| metadata.is_dir());
        if !is_kept {
            root::remove(path)?;
        }

        let target = entry.link_name()?.unwrap_or_default().into_owned();
        match kind {
            EntryType::Directory => {
                if !is_kept {
                    fs::create_dir(path)?;
                }
                // The owner must be able to add later layers, and to remove the image.
                fs::set_permissions(path, Permissions::from_mode(mode | 0o700))?;
            }
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                let mut file = File::create_new(path)?;
                io::copy(entry, &mut file)?;
                file.set_permissions(Permissions::from_mode(mode))?;
                let seconds = Duration::from_secs(header.mtime()?.min(u32::MAX.into()));
                file.set_modified(SystemTime::UNIX_EPOCH + seconds)?;
            }
            EntryType::Symlink => symlink(target, path)?,
            EntryType::Link => {
                let linked = fs::hard_link(self.locate(&target)?.unwrap_or_default(), path);
                return linked.map_err(context(format!("cannot link to {target:?}")));
            }
            _ => return Ok(()),
        }

        if self.keeps_owners {
            let id = |id: io::Result<u64>| u32::try_from(id.ok()?).ok();
            lchown(path, id(header.uid()), id(header.gid()))?;
        }
        Ok(())
    }
}

/// A reader that fails once it has used up an allowance of bytes.
struct Metered<'a>(&'a mut dyn Read, &'a Cell<u64>);

impl Read for Metered<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        let left = self.1.get().checked_sub(count as u64);
        let message = "a tar header or the padding exceeds the limit of 1 MiB";
        self.1.set(left.ok_or_else(|| io::Error::other(message))?);
        Ok(count)
    }
}

/// A decoder of consecutive Zstandard frames.
struct Zstd<'a>(&'a mut dyn BufRead, FrameDecoder);

impl Read for Zstd<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Zstd(source, frame) = self;
        while frame.can_collect() == 0 {
            let step = if !frame.is_finished() {
                let one = BlockDecodingStrategy::UptoBlocks(1);
                frame.decode_blocks(&mut **source, one).map(drop)
            } else if source.fill_buf()?.is_empty() {
                return Ok(0);
            } else {
                frame.reset(&mut **source)
            };
            match step {
                // A skippable frame holds only metadata, and the decoder reports it as an error.
                Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                    length,
                    ..
                })) => drop(io::copy(&mut source.take(length.into()), &mut io::sink())?),
                step => step.map_err(io::Error::other)?,
            }
        }
        frame.read(buffer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn implicit_directories_count_toward_the_entry_limit() {
        let mut builder = tar::Builder::new(Vec::new());
        let mut header = tar::Header::new_gnu();
        header.set_size(0);
        header.set_mode(0o644);
        builder
            .append_data(&mut header, "a/b/c", io::empty())
            .unwrap();
        let layer = builder.into_inner().unwrap();
        for (left, fits) in [(3, true), (2, false)] {
            let root = tempfile::tempdir().unwrap();
            let mut unpacker = Unpacker::new(root.path(), false);
            unpacker.entries = ENTRIES_MAX - left;
            let applied = unpacker.apply(&mut layer.as_slice(), &digest::of(&layer));
            assert_eq!(applied.is_ok(), fits, "{applied:?}");
            assert_eq!(root.path().join("a/b/c").exists(), fits);
        }
    }
}
