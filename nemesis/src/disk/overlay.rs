//! Support for a disk that holds the upper directories of overlay file systems.
//!
//! A node with a literal command sees the machine's files through overlays, so that whatever it
//! writes lands on its disk. overlayfs *copies up* a file or directory before its first change, and
//! hides a deleted one with a *whiteout*, which is the character device 0:0.

use std::{ffi::OsStr, fs, os::unix::fs::MetadataExt, path::Path};

use nix::{
    errno::Errno,
    sys::{
        statfs::{OVERLAYFS_SUPER_MAGIC, statfs},
        statvfs::FsFlags,
    },
};

use super::{Directories, volume::Volume};

/// The directory at the root of a disk in which overlayfs keeps its temporary files.
pub const OVERLAY_WORK: &str = ".overlay";

/// The extended attribute that overlayfs gives to everything that it copies up.
const ORIGIN: &str = "user.overlay.origin";

/// Returns true if `name` is that of a temporary file of overlayfs.
pub(super) fn is_temporary(name: &OsStr) -> bool {
    name.as_encoded_bytes().starts_with(b"#")
}

/// Makes the new entry `name` durable if it completes a copy-up. For the node, that entry has
/// always existed, so it has no reason to sync the directory `parent`.
pub(super) fn persist_copy_up(
    volume: &mut Volume,
    (parent, name): (u64, &OsStr),
) -> Result<(), Errno> {
    let attributes = &volume
        .inode(volume.find(parent, name)?)?
        .extended_attributes;
    // With a journal, the node's next fsync of any file persists the entry.
    if attributes.contains_key(OsStr::new(ORIGIN)) && volume.directories == Directories::Strict {
        volume.sync_directory(parent)?;
    }
    Ok(())
}

/// Returns true if a write to `path`, which need not exist, reaches `disk` through an overlay.
pub(super) fn leads_to(disk: &Path, path: &Path) -> bool {
    if !disk.join(OVERLAY_WORK).exists() {
        return false;
    }
    let mut ancestors = path.ancestors();
    let found = ancestors.find_map(|path| Some((statfs(path).ok()?, fs::metadata(path).ok()?)));
    let Some((file_system, metadata)) = found else {
        return false;
    };

    // The machine's own overlays, as in a container, are read-only for such a node, except for the
    // one that may hold the run directory.
    let run_device = disk.parent().and_then(|home| home.metadata().ok());
    file_system.filesystem_type() == OVERLAYFS_SUPER_MAGIC
        && !file_system.flags().contains(FsFlags::ST_RDONLY)
        && run_device.is_none_or(|home| home.dev() != metadata.dev())
}
