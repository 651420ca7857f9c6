//! The mounts of this process's namespace.

use nix::mount::MsFlags;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// A mounted file system.
#[derive(Debug, PartialEq)]
pub(super) struct Mount {
    pub(super) path: PathBuf,
    pub(super) file_system: String,
    /// The flags that a remount must repeat, because a user namespace may not clear them.
    pub(super) restrictions: MsFlags,
}

/// The mounts at one moment, in the order in which they were mounted.
pub(super) struct Mounts(Vec<Mount>);

impl Mounts {
    pub(super) fn read() -> io::Result<Self> {
        let table = fs::read("/proc/self/mounts")?;
        let lines = table.split(|byte| *byte == b'\n');
        Ok(Mounts(lines.filter_map(parse).collect()))
    }

    /// Returns the mount that holds the canonical `path`.
    pub(super) fn containing(&self, path: &Path) -> Option<&Mount> {
        let candidates = self.0.iter().filter(|mount| path.starts_with(&mount.path));
        candidates.max_by_key(|mount| mount.path.as_os_str().len())
    }

    /// Returns the mounts inside `directory`, at any depth.
    pub(super) fn below(&self, directory: &Path) -> impl Iterator<Item = &Mount> {
        let is_below =
            move |mount: &&Mount| mount.path.starts_with(directory) && mount.path != directory;
        self.0.iter().filter(is_below)
    }
}

/// Parses a line of the form `source path type options 0 0`.
fn parse(line: &[u8]) -> Option<Mount> {
    let mut fields = line.split(|byte| *byte == b' ').skip(1);
    let path = unescape(fields.next()?)?;
    let file_system = String::from_utf8_lossy(fields.next()?).into_owned();

    let options = fields.next()?.split(|byte| *byte == b',');
    let restrictions = options.map(|option| match option {
        b"nosuid" => MsFlags::MS_NOSUID,
        b"nodev" => MsFlags::MS_NODEV,
        b"noexec" => MsFlags::MS_NOEXEC,
        _ => MsFlags::empty(),
    });
    Some(Mount {
        path,
        file_system,
        restrictions: restrictions.collect(),
    })
}

/// Decodes the octal escapes in a path, such as `\040` for a space.
fn unescape(field: &[u8]) -> Option<PathBuf> {
    let mut parts = field.split(|byte| *byte == b'\\');
    let mut bytes = parts.next()?.to_vec();
    for part in parts {
        let (digits, rest) = part.split_at_checked(3)?;
        bytes.push(u8::from_str_radix(str::from_utf8(digits).ok()?, 8).ok()?);
        bytes.extend(rest);
    }
    Some(OsString::from_vec(bytes).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_innermost_mount_contains_a_path() {
        let lines = [
            "/dev/a / ext4 rw 0 0",
            r"tmpfs /a\040b tmpfs rw 0 0",
            r"ordeal /a\040b fuse.ordeal rw,nosuid,nodev 0 0",
        ];
        let mounts = Mounts(lines.map(|line| parse(line.as_bytes()).unwrap()).into());

        let inner = mounts.containing(Path::new("/a b/c")).unwrap();
        assert_eq!(inner.file_system, "fuse.ordeal");
        assert_eq!(inner.restrictions, MsFlags::MS_NOSUID | MsFlags::MS_NODEV);
        assert_eq!(
            mounts.containing(Path::new("/a bc")).unwrap().file_system,
            "ext4"
        );
        assert_eq!(mounts.below(Path::new("/")).count(), 2);
    }
}
