//! Resolves the descriptors and paths in a system call's arguments, using `/proc` and the caller's
//! memory.

use std::{
    ffi::OsString,
    fs::{self, File},
    os::unix::{
        ffi::OsStringExt,
        fs::{FileExt, MetadataExt},
    },
    path::{Path, PathBuf},
};

use super::operation::{SyscallTarget, word};
use crate::{disk::overlay, sys::Syscall};

/// The maximum length of a path that the kernel accepts.
const PATH_MAX: usize = 4096;

/// Returns true if `call` operates on a file under `directory`.
pub(super) fn is_below(directory: &Path, call: &Syscall, target: SyscallTarget) -> bool {
    let is_in = |path: Option<PathBuf>| {
        path.is_some_and(|path| path.starts_with(directory) || is_in_volume(directory, call, &path))
    };
    match target {
        SyscallTarget::Descriptor(arg) => is_in(fs::read_link(descriptor(call, arg)).ok()),
        SyscallTarget::Name(at, name) => is_in(resolve_path(call, at, name)),
        // These calls need disk space only if the name does not exist yet.
        SyscallTarget::NewName(at, name) | SyscallTarget::Opened(at, name, _) => {
            let path = resolve_path(call, at, name);
            let is_new = path
                .as_ref()
                .is_some_and(|path| path.symlink_metadata().is_err());
            is_new && is_in(path)
        }
        SyscallTarget::Mapped(from, length) => mapped_files(call, from, length)
            .into_iter()
            .any(|path| is_in(Some(path))),
        SyscallTarget::Everything => true,
    }
}

/// Returns the device and the inode of `path`.
fn identity(path: &Path) -> Option<(u64, u64)> {
    fs::metadata(path)
        .ok()
        .map(|metadata| (metadata.dev(), metadata.ino()))
}

/// Returns the caller's root directory if it is not this process's, as in a container.
fn foreign_root(call: &Syscall) -> Option<PathBuf> {
    let root = PathBuf::from(format!("/proc/{}/root", call.thread));
    // The link reads `/` both for our own root and for a container's, so their inodes must be
    // compared. After a plain `chroot`, it names a directory of ours instead. The caller's other
    // links then have our paths too, and need no translation.
    let is_detached = fs::read_link(&root).ok()? == Path::new("/");
    (is_detached && identity(&root)? != identity(Path::new("/"))?).then_some(root)
}

/// Returns true if the caller is in a container, and its `path` is in `directory` or in a mount of
/// one of its subdirectories, which may be an overlay.
fn is_in_volume(directory: &Path, call: &Syscall, path: &Path) -> bool {
    let Some(root) = foreign_root(call) else {
        return false;
    };
    let Ok(below) = path.strip_prefix(&root).or_else(|_| path.strip_prefix("/")) else {
        return false;
    };
    if overlay::leads_to(directory, &root.join(below)) {
        return true;
    }
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    // The container has other paths for its volumes, so compare devices and inodes instead.
    let volumes = entries
        .map(|entry| entry.path())
        .chain([directory.to_owned()]);
    let volumes: Vec<_> = volumes.filter_map(|volume| identity(&volume)).collect();
    let mut ancestors = below
        .ancestors()
        .filter_map(|ancestor| identity(&root.join(ancestor)));
    ancestors.any(|ancestor| volumes.contains(&ancestor))
}

/// Returns the `/proc` link for the descriptor in argument `arg`.
pub(super) fn descriptor(call: &Syscall, arg: usize) -> PathBuf {
    in_proc(call, "fd", arg)
}

fn in_proc(call: &Syscall, directory: &str, arg: usize) -> PathBuf {
    // A descriptor is a C int, so ignore the upper half of the register.
    let descriptor = call.args[arg] & 0xffff_ffff;
    Path::new("/proc").join(format!("{}/{directory}/{descriptor}", call.thread))
}

/// Resolves the path in argument `name`, relative to the directory descriptor in argument `at`, if
/// any.
pub(super) fn resolve_path(call: &Syscall, at: Option<usize>, name: usize) -> Option<PathBuf> {
    let name = PathBuf::from(OsString::from_vec(c_string(call, call.args[name])?));
    let proc_entry = |entry: &str| PathBuf::from(format!("/proc/{}/{entry}", call.thread));
    let cwd_descriptor = word(libc::AT_FDCWD);
    // An absolute path starts at the caller's root. A relative one starts at the descriptor, or at
    // the working directory if there is none or it is `AT_FDCWD`.
    let (base, name) = match (name.strip_prefix("/"), at) {
        (Ok(below), _) => (proc_entry("root"), below),
        (Err(_), Some(arg)) if call.args[arg] & 0xffff_ffff != cwd_descriptor => {
            (descriptor(call, arg), &*name)
        }
        _ => (proc_entry("cwd"), &*name),
    };
    if let Some(root) = foreign_root(call) {
        // The canonical form would be a path of the container, which means nothing here.
        let base = fs::read_link(base).ok()?;
        return Some(root.join(base.strip_prefix("/").ok()?).join(name));
    }
    let path = base.join(name);
    if path.is_dir() {
        return fs::canonicalize(path).ok();
    }
    // Canonicalize only the parent, because the file itself may not exist yet.
    let directory = fs::canonicalize(path.parent()?).ok()?;
    Some(directory.join(path.file_name()?))
}

/// Returns true if the open flags in argument `flags` include `flag`.
pub(super) fn has_open_flag(call: &Syscall, flags: usize, flag: i32) -> bool {
    let flags = match call.number {
        // The flags are the first field of the `open_how` struct that the argument points to.
        libc::SYS_openat2 => read_u64(call, call.args[flags]).unwrap_or(0),
        _ => call.args[flags],
    };
    flags & word(flag) != 0
}

/// Returns the `RWF_` flags of `call`, which must come from [`super::aio::requests`].
pub(super) fn write_flags(call: &Syscall) -> u64 {
    match call.number {
        libc::SYS_pwrite64 | libc::SYS_pwritev2 => call.args[5],
        _ => 0,
    }
}

/// Returns true if a write through the descriptor in argument `arg` is synchronous.
pub(super) fn is_synced(call: &Syscall, arg: usize) -> bool {
    let sync_flags = word(libc::RWF_DSYNC | libc::RWF_SYNC);
    let has_sync_flag = write_flags(call) & sync_flags != 0;
    // `O_SYNC` includes the `O_DSYNC` bit.
    has_sync_flag
        || flags_and_position(call, arg).is_some_and(|(flags, _)| flags & word(libc::O_DSYNC) != 0)
}

/// Returns the position of the descriptor in argument `arg`, or `None` if it is in append mode.
pub(super) fn position(call: &Syscall, arg: usize) -> Option<u64> {
    let (flags, position) = flags_and_position(call, arg)?;
    (flags & word(libc::O_APPEND) == 0).then_some(position)
}

/// Returns the open flags and position of the descriptor in argument `arg`.
fn flags_and_position(call: &Syscall, arg: usize) -> Option<(u64, u64)> {
    let info = fs::read_to_string(in_proc(call, "fdinfo", arg)).ok()?;
    let value = |name: &str| {
        let line = info.lines().find_map(|line| line.strip_prefix(name));
        line.map(str::trim)
    };
    let flags = u64::from_str_radix(value("flags:")?, 8).ok()?;
    Some((flags, value("pos:")?.parse().ok()?))
}

/// Returns the files mapped in the memory range given by the arguments `from` and `length`.
fn mapped_files(call: &Syscall, from: usize, length: usize) -> Vec<PathBuf> {
    let from = call.args[from];
    let to = from.saturating_add(call.args[length]);
    let maps = fs::read_to_string(format!("/proc/{}/maps", call.thread)).unwrap_or_default();
    let file = |line: &str| {
        // The format is `from-to rwxs offset device inode   path`.
        let mut fields = line.split_ascii_whitespace();
        let (start, end) = fields.next()?.split_once('-')?;
        let address = |hex| u64::from_str_radix(hex, 16).ok();
        let overlaps = address(start)? < to && address(end)? > from;
        let path = line.find('/').map(|at| PathBuf::from(&line[at..]));
        if overlaps { path } else { None }
    };
    maps.lines().filter_map(file).collect()
}

/// Reads a 64-bit integer at `address` in the caller's memory.
pub(super) fn read_u64(call: &Syscall, address: u64) -> Option<u64> {
    let mut bytes = [0; 8];
    memory(call)?.read_exact_at(&mut bytes, address).ok()?;
    Some(u64::from_ne_bytes(bytes))
}

/// Reads the NUL-terminated string at `address` in the caller's memory.
fn c_string(call: &Syscall, address: u64) -> Option<Vec<u8>> {
    let mut bytes = [0; PATH_MAX];
    // The read is short if it reaches an unmapped page.
    let length = memory(call)?.read_at(&mut bytes, address).ok()?;
    let end = bytes[..length].iter().position(|byte| *byte == 0)?;
    Some(bytes[..end].to_vec())
}

fn memory(call: &Syscall) -> Option<File> {
    File::open(format!("/proc/{}/mem", call.thread)).ok()
}
