//! The sandbox's `/etc/hosts`, which is a file in the run directory.

use nix::mount::{MsFlags, mount};
use std::path::Path;
use std::{fs, io};

/// Puts `lines` at the start of `/etc/hosts`, within the sandbox's mount namespace only.
///
/// # Errors
/// If the file cannot be written or mounted.
pub(crate) fn add_host_names(run_dir: &Path, lines: &str) -> io::Result<()> {
    let hosts = "/etc/hosts";
    let path = run_dir.join("hosts");
    let is_mounted = path.exists();
    fs::write(&path, [lines.as_bytes(), &fs::read(hosts)?].concat())?;
    // A second mount would make the file a mount point, which cannot be removed with its directory.
    if !is_mounted {
        let none = None::<&str>;
        mount(Some(&path), hosts, none, MsFlags::MS_BIND, none)?;
    }
    Ok(())
}
