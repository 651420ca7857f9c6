//! File access for directories that may come from someone else.
//!
//! A symbolic link is followed only if its target is inside the directory that holds the link, as
//! that of `latest` is. FIFOs, sockets and devices are never opened. The checks assume that no
//! process modifies the directory while the command runs.

use crate::output::printable;
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::path::{Component, Path, PathBuf};

/// The reason why an entry of an untrusted directory is not accessed.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum UnsafePath {
    /// The entry is a dangling link, or its target is outside the directory that holds it.
    #[error(
        "{} is a symbolic link that does not resolve inside its directory; remove it, or replace \
         it with a copy of its target",
        printable::path(.0)
    )]
    Link(PathBuf),
    /// The entry is a FIFO, a socket or a device.
    #[error("{} is not a regular file; remove it", printable::path(.0))]
    Special(PathBuf),
    /// The name is absolute or contains `..`.
    #[error("{} leaves its directory; use a relative path without `..`", printable::path(.0))]
    Outside(PathBuf),
}

impl From<UnsafePath> for io::Error {
    fn from(error: UnsafePath) -> Self {
        io::Error::new(io::ErrorKind::InvalidData, error)
    }
}

/// Returns the path of `name` below `root`, which need not exist. `root` itself is trusted.
///
/// # Errors
/// If accessing the path could leave `root`, or would open a special file.
pub(crate) fn inside(root: &Path, name: impl AsRef<Path>) -> Result<PathBuf, UnsafePath> {
    let name = name.as_ref();
    let mut path = root.to_owned();
    for part in name.components() {
        // The directory that holds `part`. Joining `.` makes an empty `root` a valid path.
        let holder = path.join(".");
        match part {
            Component::CurDir => continue,
            Component::Normal(part) => path.push(part),
            _ => return Err(UnsafePath::Outside(name.to_owned())),
        }
        if path.is_symlink() {
            let real = path.canonicalize().ok().zip(holder.canonicalize().ok());
            if !real.is_some_and(|(target, holder)| target.starts_with(holder)) {
                return Err(UnsafePath::Link(path));
            }
        }
    }

    match path.metadata() {
        Ok(entry) if !entry.is_file() && !entry.is_dir() => Err(UnsafePath::Special(path)),
        _ => Ok(path),
    }
}

/// Applies [`inside`] to the last component of `path`, and trusts its parent.
pub(crate) fn entry(path: &Path) -> Result<PathBuf, UnsafePath> {
    match path.parent().zip(path.file_name()) {
        Some((parent, name)) => inside(parent, name),
        None => Err(UnsafePath::Outside(path.to_owned())),
    }
}

/// Opens `path` for reading, if [`entry`] accepts it.
pub(crate) fn open(path: &Path) -> io::Result<File> {
    File::open(entry(path)?)
}

/// Reads all of `path`, if [`entry`] accepts it.
pub(crate) fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    open(path)?.read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Creates an empty file at `path`. An existing file or link is removed, and never opened.
pub(crate) fn create(path: &Path) -> io::Result<File> {
    remove(path)?;
    File::create_new(path)
}

/// Removes the file or link at `path`, if there is one.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// Writes and syncs `content`, and atomically replaces the file or link at `path` with it.
pub(crate) fn replace(path: &Path, content: impl AsRef<[u8]>) -> io::Result<()> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let part = path.with_file_name(format!(".{name}.part"));
    let write = || {
        let mut file = create(&part)?;
        file.write_all(content.as_ref())?;
        file.sync_all()?;
        fs::rename(&part, path)
    };

    let written = write();
    if written.is_err() {
        let _ = fs::remove_file(&part);
    }
    written
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::sys::stat::Mode;
    use std::os::unix::fs::symlink;

    #[test]
    fn only_links_that_stay_inside_are_followed() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().join("runs");
        fs::create_dir_all(root.join("one")).unwrap();
        fs::create_dir(root.join("two")).unwrap();
        for (target, link) in [
            ("one", "latest"),
            ("..", "up"),
            ("../two", "one/sibling"),
            ("absent", "dangling"),
            ("/dev/zero", "device"),
        ] {
            symlink(target, root.join(link)).unwrap();
        }
        assert_eq!(inside(&root, "latest/new"), Ok(root.join("latest/new")));
        for link in ["up", "one/sibling", "dangling", "device"] {
            let refused = Err(UnsafePath::Link(root.join(link)));
            assert_eq!(inside(&root, format!("{link}/file")), refused);
            assert_eq!(entry(&root.join(link)), refused);
        }
        for name in ["one/../..", "/etc"] {
            assert_eq!(inside(&root, name), Err(UnsafePath::Outside(name.into())));
        }
        let fifo = root.join("fifo");
        nix::unistd::mkfifo(&fifo, Mode::S_IRWXU).unwrap();
        assert_eq!(entry(&fifo), Err(UnsafePath::Special(fifo)));
    }

    #[test]
    fn replacing_a_link_leaves_its_target_unchanged() {
        let directory = tempfile::tempdir().unwrap();
        let at = |name: &str| directory.path().join(name);
        fs::write(at("other"), "kept").unwrap();
        symlink(at("other"), at("page")).unwrap();
        fs::hard_link(at("other"), at(".page.part")).unwrap();
        replace(&at("page"), "new").unwrap();
        assert_eq!(fs::read(at("other")).unwrap(), b"kept");
        assert_eq!(read(&at("page")).unwrap(), b"new");
    }
}
