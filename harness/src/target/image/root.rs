//! Resolves paths inside an image's root directory, as they would be resolved after `chroot`.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};

/// The number of symbolic links that one path may pass through, as in Linux.
const LINKS_MAX: usize = 40;

/// Returns the location of `path` under `root`. The result contains no symbolic link and cannot be
/// outside `root`, as long as no other process changes that directory. It need not exist.
///
/// # Errors
/// If symbolic links form a loop.
pub(super) fn resolve(root: &Path, path: &Path) -> io::Result<PathBuf> {
    let mut resolved = root.to_owned();
    let mut links = 0;
    let mut pending: Vec<OsString> = steps(path).collect();
    while let Some(step) = pending.pop() {
        if step == ".." {
            if resolved != root {
                resolved.pop();
            }
            continue;
        }
        resolved.push(step);
        let Ok(target) = fs::read_link(&resolved) else {
            continue;
        };
        links += 1;
        if links > LINKS_MAX {
            return Err(nix::Error::ELOOP.into());
        }
        resolved.pop();
        if target.is_absolute() {
            root.clone_into(&mut resolved);
        }
        pending.extend(steps(&target));
    }
    Ok(resolved)
}

/// Returns the names and `..` components of `path`, from the last to the first.
fn steps(path: &Path) -> impl Iterator<Item = OsString> {
    let is_step =
        |part: &Component<'_>| matches!(part, Component::Normal(_) | Component::ParentDir);
    let parts = path.components().rev().filter(is_step);
    parts.map(|part| part.as_os_str().to_owned())
}

/// Removes the file, link or directory at `path`, if there is one. Follows no link.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(metadata) if metadata.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
}
