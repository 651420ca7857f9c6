//! The directory in which a run's nodes, commands and clients share secrets, such as unseal keys.
//!
//! Run directories are archived and shared, so the secrets must never be in one. In a sandbox of
//! namespaces, they are in a tmpfs, which ends with the sandbox however the run ends. Otherwise
//! they are in a temporary directory that only the user can read.

use super::temporary::{TemporaryDirectory, abandoned_if};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use ordeal_nemesis::internal::Mark;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// The environment variable with the path of the directory.
pub(crate) const SECRETS_VARIABLE: &str = "ORDEAL_SECRETS";

/// The name of the directory.
const NAME: &str = "secrets";
/// The pid of the harness in the pid namespace of a sandbox.
const SANDBOXED_PID: u32 = 2;

/// A directory for secrets, which is removed on drop.
#[derive(Debug)]
pub(crate) struct Secrets {
    path: PathBuf,
    /// The parent of `path`, unless that is a mount point in the run directory.
    temporary: Option<TemporaryDirectory>,
}

impl Secrets {
    /// Creates the empty directory for the run in `run_dir`.
    pub(crate) fn create(run_dir: &Path) -> io::Result<Self> {
        // Outside a sandbox, a mount would outlive a run that is killed.
        let pid = std::process::id();
        if pid == SANDBOXED_PID
            && Mark::of_process(pid.cast_signed()).is_none()
            && let Ok(secrets) = Secrets::mount(run_dir.join(NAME))
        {
            return Ok(secrets);
        }

        remove_abandoned_secrets();
        let temporary = TemporaryDirectory::create().map_err(io::Error::other)?;
        fs::set_permissions(temporary.path(), Permissions::from_mode(0o700))?;
        let path = temporary.path().join(NAME);
        fs::create_dir(&path)?;
        Ok(Secrets {
            path,
            temporary: Some(temporary),
        })
    }

    fn mount(path: PathBuf) -> io::Result<Self> {
        fs::create_dir(&path)?;
        let secrets = Secrets {
            path,
            temporary: None,
        };

        // The nodes of images may run as any user. Nobody outside the sandbox sees the mount.
        let tmpfs = Some("tmpfs");
        let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
        mount(tmpfs, &secrets.path, tmpfs, flags, Some("mode=777"))?;
        Ok(secrets)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for Secrets {
    fn drop(&mut self) {
        if self.temporary.is_none() {
            // If these fail, the mount ends with the sandbox, and leaves an empty directory.
            let _ = umount2(&self.path, MntFlags::MNT_DETACH);
            let _ = fs::remove_dir(&self.path);
        }
    }
}

/// Removes the secrets that this user's killed runs have left in temporary directories.
pub(crate) fn remove_abandoned_secrets() {
    for directory in abandoned_if(|directory| directory.join(NAME).is_dir()) {
        // `ordeal clean` tries again, and reports a failure.
        let _ = fs::remove_dir_all(directory);
    }
}
