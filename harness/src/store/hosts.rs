//! The sandbox's `/etc/hosts`, which is a file in the run directory.

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::unistd::gethostname;
use std::path::Path;
use std::{fs, io};

const HOSTS: &str = "/etc/hosts";

/// Puts `lines` at the start of `/etc/hosts`, within the sandbox's mount namespace only.
///
/// # Errors
/// If the file cannot be written or mounted.
pub(crate) fn add_host_names(run_dir: &Path, lines: &str) -> io::Result<()> {
    let path = run_dir.join("hosts");
    // The file exists only after a successful mount, because it is removed if the mount fails.
    let is_mounted = path.exists();
    fs::write(&path, [lines.as_bytes(), &fs::read(HOSTS)?].concat())?;
    // Mount the file only once. A second mount would make the file itself a mount point, which
    // cannot be removed with its directory.
    if !is_mounted && let Err(error) = mount_as_hosts(&path) {
        fs::remove_file(&path)?;
        return Err(error);
    }
    Ok(())
}

fn mount_as_hosts(path: &Path) -> io::Result<()> {
    let none = None::<&str>;
    loop {
        match mount(Some(path), HOSTS, none, MsFlags::MS_BIND, none) {
            // A file that was since deleted is mounted at `/etc/hosts`, which prevents any further
            // mount. Unmount it, and try again.
            Err(Errno::ENOENT) => umount2(HOSTS, MntFlags::MNT_DETACH).map_err(|errno| {
                io::Error::other(format!(
                    "cannot unmount the deleted file behind it ({errno})"
                ))
            })?,
            result => return Ok(result?),
        }
    }
}

/// Maps this machine's name to a loopback address, as Debian does, because its real address does
/// not exist in the nodes' network namespaces.
///
/// # Errors
/// If the file cannot be read, written or mounted.
pub(crate) fn add_machine_name(run_dir: &Path) -> io::Result<()> {
    let name = gethostname()?.to_string_lossy().into_owned();
    if maps_to_loopback(&fs::read_to_string(HOSTS)?, &name) {
        return Ok(());
    }
    add_host_names(run_dir, &format!("127.0.1.1 {name}\n"))
}

/// Returns true if `hosts` gives `name` an IPv4 loopback address.
fn maps_to_loopback(hosts: &str, name: &str) -> bool {
    hosts.lines().any(|line| {
        let mut words = line
            .split_whitespace()
            .take_while(|word| !word.starts_with('#'));
        words.next().is_some_and(|ip| ip.starts_with("127."))
            && words.any(|word| word.eq_ignore_ascii_case(name))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_on_loopback_lines_are_mapped() {
        let hosts = "127.0.0.1\tlocalhost alias # box\n172.17.0.2 box\n";
        assert!(maps_to_loopback(hosts, "alias"));
        assert!(!maps_to_loopback(hosts, "box"));
        assert!(!maps_to_loopback(hosts, "local"));
    }
}
