//! Tests of whether this machine supports disk faults. Each probe writes a file on a simulated
//! disk, injects a fault and checks the result.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::Write,
    path::{Path, PathBuf},
};

use crate::{
    disk::{Directories, Disks, FuseDisks},
    fault::{Damage, DiskFaultKind, Keep},
    probe::{N1, Probe, ProbeContext, ProbeError, ProbeResult, probe_failure},
    sandbox::Sandbox,
};

pub(crate) const POWER_LOSS: Probe = Probe {
    mechanism: "simulated disk (FUSE), sees fsync(2) but not sync(2); fresh network namespace",
    description: "write, fsync, write again, cut power, read back",
    attempt: power_loss,
};
pub(crate) const DISK: Probe = Probe {
    mechanism: FUSE,
    description: "check that fsync fails with EIO until healed, then fill the disk",
    attempt: disk_errors,
};
pub(crate) const DAMAGE: Probe = Probe {
    mechanism: FUSE,
    description: "flip a bit, read it back, repair it",
    attempt: damage,
};

const FUSE: &str = "simulated disk (FUSE)";

/// Returns an existing standard directory to mount over. The mount is visible only inside the
/// sandbox.
fn mount_point() -> Result<&'static Path, ProbeError> {
    let mount_points = ["/mnt", "/media", "/srv", "/tmp"].map(Path::new);
    let mount_point = mount_points.into_iter().find(|path| path.is_dir());
    mount_point.ok_or_else(|| {
        ProbeError::Failed("no mount point: none of /mnt, /media, /srv and /tmp exists".to_owned())
    })
}

/// Mounts a simulated disk and returns it with the path of a test file on it.
fn disk(sandbox: Option<&Sandbox>) -> Result<(FuseDisks, PathBuf), ProbeError> {
    let sandbox = sandbox.ok_or(ProbeError::Failed("there is no sandbox".to_owned()))?;
    let mount_point = mount_point()?;
    let paths = BTreeMap::from([(N1, mount_point.to_owned())]);
    let disks = FuseDisks::mount(sandbox, paths, Directories::Journalled)?;
    Ok((disks, mount_point.join("probe")))
}

/// Checks that a power loss keeps synced data and drops unsynced data.
fn power_loss(context: &ProbeContext<'_>) -> ProbeResult {
    let (disks, path) = disk(context.sandbox)?;
    let mut file = File::create(&path)?;
    file.write_all(b"synced")?;
    file.sync_all()?;
    file.write_all(b" unsynced")?;
    drop(file);
    let lost = disks.lose_power(N1, Keep::Nothing, 0)?;
    context.network.renew(N1)?;
    match fs::read_to_string(&path)?.as_str() {
        "synced" => Ok(format!("the synced data survived; lost {lost}")),
        other => probe_failure(format!(
            "expected only the synced data after the power loss, found `{other}`"
        )),
    }
}

/// Checks that an fsync fails only while that fault is installed, and that a full disk rejects
/// writes. Each fault is healed before its results are examined.
fn disk_errors(context: &ProbeContext<'_>) -> ProbeResult {
    let (disks, path) = disk(context.sandbox)?;
    let mut file = File::create(&path)?;
    file.write_all(b"bytes")?;

    let id = disks.install(N1, DiskFaultKind::FsyncError)?;
    let faulty_sync = file.sync_all();
    disks.heal(id)?;
    file.write_all(b"bytes")?;
    file.sync_all()?;

    // The disk is full after 1 KiB more.
    let id = disks.install(N1, DiskFaultKind::FullAfter(1))?;
    let fits = file.write_all(&[0; 1024]);
    let beyond = file.write_all(&[0]);
    disks.heal(id)?;

    fits?;
    if !beyond.is_err_and(|error| error.raw_os_error() == Some(libc::ENOSPC)) {
        return probe_failure("a write beyond the 1024-byte limit did not fail with ENOSPC");
    }
    match faulty_sync {
        Err(error) if error.raw_os_error() == Some(libc::EIO) => {
            Ok("fsync failed with EIO until healed; a write to a full disk got ENOSPC".to_owned())
        }
        other => probe_failure(format!("expected fsync to fail with EIO, got {other:?}")),
    }
}

/// Checks that a flipped bit shows in a file of zeros, and that a repair clears it.
fn damage(context: &ProbeContext<'_>) -> ProbeResult {
    let (disks, path) = disk(context.sandbox)?;
    fs::write(&path, [0; 64])?;
    let _ = disks.damage(N1, Damage::BitFlip(1), 0)?;
    let flipped: u32 = fs::read(&path)?.iter().map(|byte| byte.count_ones()).sum();
    disks.repair(N1)?;
    let left: u32 = fs::read(&path)?.iter().map(|byte| byte.count_ones()).sum();
    match (flipped, left) {
        (1, 0) => Ok("the flipped bit was read back, then repaired".to_owned()),
        _ => probe_failure(format!(
            "expected 1 flipped bit and 0 after the repair, found {flipped} and {left}"
        )),
    }
}
