//! The state that a node's machine gets from a reboot: a boot id, and empty shared memory.
//!
//! Libraries such as libmdbx accept a boot id only from procfs, so no ordinary file can provide it.
//! The id is therefore the domain name of a UTS namespace, whose file is mounted over `boot_id`.

use std::{
    ffi::{CStr, CString},
    fs::{self, File},
    io,
    os::{fd::OwnedFd, unix::ffi::OsStrExt},
    path::{Path, PathBuf},
    thread,
};

use nix::{
    mount::{MntFlags, MsFlags, mount, umount2},
    sched::{CloneFlags, setns, unshare},
};

const DOMAIN_NAME: &str = "sys/kernel/domainname";
const BOOT_ID: &str = "sys/kernel/random/boot_id";
const SHARED_MEMORY: &str = "/dev/shm";

/// The directories that a simulated reboot of one node must mount, keep or unmount.
#[derive(Debug, Clone, Default)]
pub struct Machine {
    /// The directory on which to mount the node's `/dev/shm`. It is `None` for a node that starts a
    /// container, which has its own `/dev/shm` and must call [`show_boot_id`].
    pub shared_memory: Option<PathBuf>,
    /// The entries of the real `/dev/shm` that stay visible, because the run itself needs them.
    pub visible: Vec<PathBuf>,
    /// The mount points of the other nodes' disks.
    pub other_disks: Vec<PathBuf>,
}

/// One boot of a node's machine, which lasts until its next power loss.
#[derive(Debug)]
pub(crate) struct Boot {
    /// The UTS and IPC namespaces.
    namespaces: [OwnedFd; 2],
    /// The source and the target of each bind mount, in order.
    binds: Vec<[CString; 2]>,
    other_disks: Vec<CString>,
}

impl Boot {
    /// Boots `machine` with the boot id `id`, and discards the shared memory of its last boot.
    pub(crate) fn new(machine: &Machine, id: u128) -> io::Result<Self> {
        let creator = thread::Builder::new().spawn(move || create_namespaces(id))?;
        let namespaces = creator.join().expect("unsharing does not panic")?;
        let mut binds = Vec::new();
        if let Some(directory) = &machine.shared_memory {
            mount_empty(directory)?;
            for entry in machine.visible.iter().filter(|entry| entry.exists()) {
                let mount_point = directory.join(entry.file_name().unwrap_or_default());
                if entry.is_dir() {
                    fs::create_dir(&mount_point)?;
                } else {
                    File::create(&mount_point)?;
                }
                binds.push([c_path(entry)?, c_path(&mount_point)?]);
            }
            if Path::new(SHARED_MEMORY).is_dir() {
                binds.push([c_path(directory)?, c_path(Path::new(SHARED_MEMORY))?]);
            }
            binds.push(boot_id_bind(Path::new("/proc"))?);
        }
        let other_disks = machine.other_disks.iter().map(|disk| c_path(disk));
        Ok(Self {
            namespaces,
            binds,
            other_disks: other_disks.collect::<io::Result<_>>()?,
        })
    }

    /// Moves the calling process into this boot. It runs between fork and exec, so it must not
    /// allocate. The mount namespace is new each time, because disks are remounted between starts.
    pub(super) fn enter(&self) -> io::Result<()> {
        for namespace in &self.namespaces {
            setns(namespace, CloneFlags::empty())?;
        }
        if self.binds.is_empty() {
            return Ok(());
        }
        unshare(CloneFlags::CLONE_NEWNS)?;
        for disk in &self.other_disks {
            // The new mount namespace has a copy of every mount, which would keep another node's
            // disk alive through its power loss. The call fails if nothing is mounted there.
            let _ = umount2(disk.as_c_str(), MntFlags::MNT_DETACH);
        }
        self.binds.iter().try_for_each(bind)
    }
}

/// Makes the procfs that is mounted on `proc` show the boot id of the calling process's node, if
/// that node has rebooted.
///
/// # Errors
///
/// Fails if the mount is denied.
pub fn show_boot_id(proc: &Path) -> io::Result<()> {
    let domain_name = fs::read_to_string(proc.join(DOMAIN_NAME))?;
    let digits = domain_name.trim().replace('-', "");
    let id = u128::from_str_radix(&digits, 16);
    // Only a reboot sets the domain name to a UUID.
    if id.is_ok_and(|id| uuid(id) == domain_name.trim()) {
        bind(&boot_id_bind(proc)?)?;
    }
    Ok(())
}

/// Moves the calling thread into new UTS and IPC namespaces, and returns them.
fn create_namespaces(id: u128) -> io::Result<[OwnedFd; 2]> {
    unshare(CloneFlags::CLONE_NEWUTS | CloneFlags::CLONE_NEWIPC)?;
    let name = uuid(id);
    // SAFETY: the pointer and the length describe a live string, which is only read.
    if unsafe { libc::setdomainname(name.as_ptr().cast(), name.len()) } != 0 {
        return Err(io::Error::last_os_error());
    }
    let open = |kind| File::open(format!("/proc/thread-self/ns/{kind}"));
    Ok([open("uts")?.into(), open("ipc")?.into()])
}

/// Formats `bits` as a random UUID: version 4, variant 1.
fn uuid(bits: u128) -> String {
    // The version is the four bits from bit 76, and the variant the two bits from bit 62.
    let fixed = 0xf << 76 | 0x3 << 62;
    let version_and_variant = 0x4 << 76 | 0x2 << 62;
    let hex = format!("{:032x}", bits & !fixed | version_and_variant);
    [
        &hex[..8],
        &hex[8..12],
        &hex[12..16],
        &hex[16..20],
        &hex[20..],
    ]
    .join("-")
}

/// Replaces whatever is mounted on `directory` with an empty tmpfs.
fn mount_empty(directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    // This fails if nothing is mounted there yet.
    let _ = umount2(directory, MntFlags::MNT_DETACH);
    let tmpfs = Some("tmpfs");
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    Ok(mount(tmpfs, directory, tmpfs, flags, None::<&str>)?)
}

/// Returns the source and the target of the bind mount that shows the domain name as the boot id.
fn boot_id_bind(proc: &Path) -> io::Result<[CString; 2]> {
    Ok([
        c_path(&proc.join(DOMAIN_NAME))?,
        c_path(&proc.join(BOOT_ID))?,
    ])
}

fn bind([source, target]: &[CString; 2]) -> io::Result<()> {
    let flags = MsFlags::MS_BIND | MsFlags::MS_REC;
    let none = None::<&CStr>;
    Ok(mount(
        Some(source.as_c_str()),
        target.as_c_str(),
        none,
        flags,
        none,
    )?)
}

fn c_path(path: &Path) -> io::Result<CString> {
    Ok(CString::new(path.as_os_str().as_bytes())?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn boot_id_has_the_form_of_a_random_uuid() {
        assert_eq!(uuid(0), "00000000-0000-4000-8000-000000000000");
        assert_eq!(uuid(u128::MAX), "ffffffff-ffff-4fff-bfff-ffffffffffff");
    }
}
