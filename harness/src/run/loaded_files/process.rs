//! Reads from `/proc` which files a process uses.
//!
//! This module never accesses those files themselves. A file may be on a simulated disk, which
//! would count the access as an operation of its node.

use crate::target::system::words_of;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// The permission bit that the link to a file descriptor has if it is open for writing.
const OWNER_WRITE: u32 = 0o200;

/// The way in which a process uses a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    Execute,
    Read,
    Write,
}

/// Returns the files that the process `pid` may be using, by absolute path or as a name in `PATH`.
/// Returns none for ordeal itself, or for a container, whose paths are those of its image.
pub(super) fn files_of(pid: i32) -> Vec<(PathBuf, Access)> {
    let process = PathBuf::from(format!("/proc/{pid}"));
    if leads_to_own_file(&process, "exe") || !leads_to_own_file(&process, "root") {
        return Vec::new();
    }
    [mapped(&process), open(&process), arguments(&process)].concat()
}

/// Returns true if the link `entry` of `process` leads to the same file as that of this process.
fn leads_to_own_file(process: &Path, entry: &str) -> bool {
    let inode = |process: &Path| {
        let metadata = process.join(entry).metadata().ok()?;
        Some((metadata.dev(), metadata.ino()))
    };
    inode(process) == inode("/proc/self".as_ref())
}

/// Returns the program, its libraries, and the other files in its memory.
fn mapped(process: &Path) -> Vec<(PathBuf, Access)> {
    // A line is `ADDRESSES rwxs OFFSET DEVICE INODE PATH`.
    let parse = |line: &str| {
        let path = &line[line.find('/')?..];
        let access = match line.split(' ').nth(1)?.as_bytes() {
            [_, _, b'x', _] => Access::Execute,
            // Writes reach the file only through a shared mapping.
            [_, b'w', _, b's'] => Access::Write,
            _ => Access::Read,
        };
        Some((PathBuf::from(path), access))
    };
    let maps = read(&process.join("maps"));
    maps.lines().filter_map(parse).collect()
}

/// Returns the open files, such as the archives of a class path and the script of a shell.
fn open(process: &Path) -> Vec<(PathBuf, Access)> {
    let describe = |link: fs::DirEntry| {
        let access = match link.metadata().ok()?.mode() & OWNER_WRITE {
            0 => Access::Read,
            _ => Access::Write,
        };
        let path = fs::read_link(link.path()).ok()?;
        path.is_absolute().then_some((path, access))
    };
    let links = fs::read_dir(process.join("fd")).into_iter().flatten();
    links.flatten().filter_map(describe).collect()
}

/// Returns the paths that the command line may name. These find the files that are no longer open,
/// such as an interpreter's script or a server's configuration.
///
/// A program that was found through `PATH` is also returned under its bare name, because that name
/// may lead to another file in a later run.
fn arguments(process: &Path) -> Vec<(PathBuf, Access)> {
    let Ok(directory) = fs::read_link(process.join("cwd")) else {
        return Vec::new();
    };
    let line = read(&process.join("cmdline"));
    let program = line.split('\0').next().filter(|name| !name.contains('/'));
    let program = program.map(|name| (PathBuf::from(name), Access::Execute));

    let words = line.split('\0').flat_map(words_of);
    let paths = words.map(|word| (directory.join(word), Access::Read));
    paths.chain(program).collect()
}

/// Returns the text of a file of a process, or nothing if that has exited.
fn read(path: &Path) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}
