//! The probes of disks: a file is written, and what becomes of it is read back.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::Write,
    path::{Path, PathBuf},
};

use crate::{
    disk::{Directories, Disks, FuseDisks},
    fault::{Ailment, Damage, Keep},
    network::Network,
    probe::{N1, Probe, ProbeError, ProbeResult, ProbeRig, cannot},
    sandbox::Sandbox,
};

pub(crate) const POWER_LOSS: Probe = Probe {
    mechanism: "a disk of ours, served through FUSE, which hears of fsync(2) and not of sync(2); a \
                fresh network namespace",
    description: "write, fsync, write, lose power, read what is left",
    attempt: power_loss,
};
pub(crate) const DISK: Probe = Probe {
    mechanism: FUSE,
    description: "write, see fsync fail with EIO, heal, fsync; fill it",
    attempt: fail,
};
pub(crate) const DAMAGE: Probe = Probe {
    mechanism: FUSE,
    description: "flip a bit, read it, undo it",
    attempt: damage,
};

const FUSE: &str = "a disk of ours, served through FUSE";

/// Some directory that every system has, to mount something over it: nobody but this sandbox sees
/// that there.
pub(crate) fn mount_point() -> Result<&'static Path, ProbeError> {
    let mount_points = ["/mnt", "/media", "/srv", "/tmp"].map(Path::new);
    let mount_point = mount_points.into_iter().find(|path| path.is_dir());
    mount_point.ok_or_else(|| ProbeError::Failed("there is no /mnt and no /tmp".to_owned()))
}

/// A disk of ours, and a path on it.
fn disk(inside: &Sandbox) -> Result<(FuseDisks, PathBuf), ProbeError> {
    let mount_point = mount_point()?;
    let paths = BTreeMap::from([(N1, mount_point.to_owned())]);
    let disks = FuseDisks::mount(inside, paths, Directories::Journalled)?;
    Ok((disks, mount_point.join("probe")))
}

fn power_loss(rig: &ProbeRig<'_>) -> ProbeResult {
    let (disks, path) = disk(rig.sandbox)?;
    let mut file = File::create(&path)?;
    file.write_all(b"synced")?;
    file.sync_all()?;
    file.write_all(b" unsynced")?;
    drop(file);
    let lost = disks.lose_power(N1, Keep::Nothing, 0)?;
    rig.switch.renew(N1)?;
    match fs::read_to_string(&path)?.as_str() {
        "synced" => Ok(format!("lost {lost}")),
        other => cannot(format!("the file held `{other}` afterwards")),
    }
}

fn fail(rig: &ProbeRig<'_>) -> ProbeResult {
    let (disks, path) = disk(rig.sandbox)?;
    let mut file = File::create(&path)?;
    file.write_all(b"bytes")?;
    let id = disks.install(N1, Ailment::FsyncError)?;
    let during = file.sync_all();
    disks.heal(id)?;
    file.write_all(b"bytes")?;
    file.sync_all()?;
    let id = disks.install(N1, Ailment::FullAfter(1))?;
    let fits = file.write_all(&[0; 1024]);
    let beyond = file.write_all(&[0]);
    disks.heal(id)?;
    fits?;
    if !beyond.is_err_and(|error| error.raw_os_error() == Some(libc::ENOSPC)) {
        return cannot("more than 1024 bytes had room in 1024");
    }
    match during {
        Err(error) if error.raw_os_error() == Some(libc::EIO) => {
            Ok("failed with EIO, and not after the heal; then ENOSPC after 1024 bytes".to_owned())
        }
        other => cannot(format!("an fsync was to fail: {other:?}")),
    }
}

fn damage(rig: &ProbeRig<'_>) -> ProbeResult {
    let (disks, path) = disk(rig.sandbox)?;
    fs::write(&path, [0; 64])?;
    let _ = disks.damage(N1, Damage::BitFlip(1), 0)?;
    let flipped: u32 = fs::read(&path)?.iter().map(|byte| byte.count_ones()).sum();
    disks.repair(N1)?;
    let left: u32 = fs::read(&path)?.iter().map(|byte| byte.count_ones()).sum();
    match (flipped, left) {
        (1, 0) => Ok("one bit, and none once it was undone".to_owned()),
        _ => cannot(format!("{flipped} bits flipped, {left} stayed so")),
    }
}
