//! Gives the calling process a node's own host name, temporary directories and user.
//!
//! All nodes run on one machine. Without this, they would collide on fixed paths such as a socket
//! in `/tmp`.

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::unistd::{Uid, User, getegid, geteuid, getpid, sethostname};
use ordeal_nemesis::internal::Mark;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// The directories that each node has for itself, with their names in the node's directory.
const PRIVATE: [(&str, &str); 2] = [("/tmp", "tmp"), ("/dev/shm", SHARED_MEMORY)];
/// The name, in a node's directory, of the mount point of its `/dev/shm`.
pub(crate) const SHARED_MEMORY: &str = "shm";

/// The parts of a machine that a node does not share.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Host {
    pub(super) name: String,
    /// The entries of the machine's temporary directories that stay visible, because the node's
    /// commands refer to them.
    pub(super) visible: BTreeSet<PathBuf>,
    /// The data directories of the other nodes.
    pub(super) other_disks: Vec<PathBuf>,
    /// Whether `/tmp` is left as it is, because the node gets an overlay of it.
    pub(super) keeps_tmp: bool,
}

/// Returns the files and directories directly in the machine's temporary directories that `text`
/// mentions.
pub(crate) fn mentioned_in(text: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for (directory, _) in PRIVATE {
        for (at, prefix) in text.match_indices(&format!("{directory}/")) {
            let rest = &text[at + prefix.len()..];
            let name = rest.split(['/', '\n']).next().unwrap_or_default();
            // These characters may end the path or be part of the name, so try each possible end.
            let ends =
                name.match_indices(|c: char| c.is_whitespace() || ",;:'\"`()<>|&".contains(c));
            let ends = ends.map(|(end, _)| end).chain([name.len()]);
            let names = ends
                .map(|end| &name[..end])
                .filter(|name| !["", ".", ".."].contains(name));
            let paths = names.map(|name| Path::new(directory).join(name));
            found.extend(paths.filter(|path| path.is_dir() || path.is_file()));
        }
    }
    found
}

impl Host {
    /// Moves this process into new mount and UTS namespaces. `home` is the node's directory.
    pub(super) fn enter(&self, home: &Path) -> io::Result<()> {
        mount_shared_memory(home)?;
        unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWUTS)?;
        let none = None::<&str>;
        mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none)?;
        sethostname(&self.name)?;

        for disk in &self.other_disks {
            // The new namespace has a copy of each other node's mount, which would keep that disk
            // alive through a power loss. The call fails harmlessly if the directory is not a mount
            // point.
            let _ = umount2(disk, MntFlags::MNT_DETACH);
        }

        // Open all sources before mounting any, because the new `/tmp` may hide them.
        let mut mounts = Vec::new();
        for (directory, name) in PRIVATE {
            if !Path::new(directory).is_dir() || self.keeps_tmp && directory == "/tmp" {
                continue;
            }
            let own = home.join(name);
            fs::create_dir_all(&own)?;
            fs::set_permissions(&own, Permissions::from_mode(0o1777))?;
            mounts.push((open_path(&own)?, Path::new(directory)));
        }
        for path in &self.visible {
            mounts.extend(open_path(path).ok().map(|source| (source, path.as_path())));
        }

        for (source, target) in mounts {
            bind_opened(&source, target)?;
        }
        Ok(())
    }
}

/// Mounts a tmpfs for the node's `/dev/shm` in the run's namespace, where it survives restarts. A
/// directory next to the data would not do: MariaDB treats every file on the same device as
/// `/dev/shm` as persistent memory, and would then memory-map its redo log.
fn mount_shared_memory(home: &Path) -> io::Result<()> {
    let directory = home.join(SHARED_MEMORY);
    fs::create_dir_all(&directory)?;
    // Several processes of a node may start at the same time.
    let locked_home = File::open(home)?;
    locked_home.lock()?;
    let is_mounted = directory.metadata()?.dev() != locked_home.metadata()?.dev();
    if !is_mounted {
        let tmpfs = Some("tmpfs");
        let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
        mount(tmpfs, &directory, tmpfs, flags, None::<&str>)?;
    }
    Ok(())
}

/// Mounts `source`, whose path may be hidden by now, on `target`. Creates that if it is missing.
pub(crate) fn bind_opened(source: &File, target: &Path) -> io::Result<()> {
    let none = None::<&str>;
    if source.metadata()?.is_dir() {
        fs::create_dir_all(target)?;
    } else if !target.exists() {
        File::create(target)?;
    }
    let source = format!("/proc/self/fd/{}", source.as_raw_fd());
    mount(
        Some(source.as_str()),
        target,
        none,
        MsFlags::MS_BIND | MsFlags::MS_REC,
        none,
    )?;
    Ok(())
}

/// Opens `path` as the source for [`bind_opened`].
pub(crate) fn open_path(path: &Path) -> io::Result<File> {
    File::options()
        .read(true)
        .custom_flags(nix::libc::O_PATH)
        .open(path)
}

/// Returns the user and group ids of `user`, which is a name or a number.
pub(super) fn find_user(user: &str) -> Option<(u32, u32)> {
    let number = user.parse().ok();
    let entry = match number {
        Some(id) => User::from_uid(Uid::from_raw(id)),
        None => User::from_name(user),
    };
    let known = entry
        .ok()
        .flatten()
        .map(|entry| (entry.uid.as_raw(), entry.gid.as_raw()));
    known.or(number.map(|id| (id, id)))
}

/// Moves this process into a user namespace in which its user and group appear as `user`'s.
pub(super) fn become_user(user: &str) -> io::Result<()> {
    let unknown = || io::Error::other(format!("user {user} does not exist"));
    let (uid, gid) = find_user(user).ok_or_else(unknown)?;
    let real_uid = geteuid();
    let real_gid = getegid();

    // Only the processes of a run without namespaces have a mark. Such a run cannot change its
    // user. Servers usually just refuse to run as root, so any other user is accepted.
    if Mark::of_process(getpid().as_raw()).is_some() {
        let advice = "without namespaces, start ordeal as a user other than root";
        return if real_uid.is_root() && uid != 0 {
            Err(io::Error::other(advice))
        } else {
            Ok(())
        };
    }

    unshare(CloneFlags::CLONE_NEWUSER)?;
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("{uid} {real_uid} 1"))?;
    fs::write("/proc/self/gid_map", format!("{gid} {real_gid} 1"))
}
