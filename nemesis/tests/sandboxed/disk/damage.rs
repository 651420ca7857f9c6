//! Tests damage to the files of a stopped node, and its repair.

use std::{
    fs::{self, OpenOptions},
    io::Write,
    os::unix::fs::FileExt,
};

use ordeal_nemesis::{
    Damage, DiskFaultKind,
    disk::{DiskError, Disks},
    sandbox::Sandbox,
};

use super::{N1, errno, fixture, with_fault};

fn bits(bytes: &[u8]) -> u32 {
    bytes.iter().map(|byte| byte.count_ones()).sum()
}

pub(crate) fn bit_flips_can_be_repaired(sandbox: &Sandbox) {
    let fixture = fixture(sandbox);
    let empty = fixture.disks.damage(N1, Damage::BitFlip(1), 0).unwrap_err();
    crate::support::matched!(empty, DiskError::Nothing { node: N1, .. });
    drop(fixture.synced("a", &[0; 5000]));
    fs::write(fixture.at("b"), [0; 5000]).unwrap();
    let damaged = fixture.disks.damage(N1, Damage::BitFlip(3), 7).unwrap();
    let read = || ["a", "b"].map(|name| fixture.read(name));
    let flipped = read();
    assert_eq!(bits(&flipped[0]) + bits(&flipped[1]), 3);
    assert_eq!(damaged.bytes, 3);
    for (name, bytes) in ["a", "b"].iter().zip(&flipped) {
        assert_eq!(damaged.files.contains(*name), bits(bytes) > 0);
    }
    // Overwrite one damaged byte. The repair must leave it alone.
    let over = flipped.iter().position(|bytes| bits(bytes) > 0).unwrap();
    let at = flipped[over].iter().position(|byte| *byte != 0).unwrap();
    let file = OpenOptions::new()
        .write(true)
        .open(fixture.at(["a", "b"][over]))
        .unwrap();
    file.write_all_at(&[255], at as u64).unwrap();
    drop(file);
    fixture.disks.repair(N1).unwrap();
    let left = read();
    assert_eq!((bits(&left[0]) + bits(&left[1]), left[over][at]), (8, 255));
    // If more bits are requested than exist, each is flipped once, and the repair restores all.
    fs::remove_file(fixture.at("a")).unwrap();
    fs::write(fixture.at("b"), [0; 1000]).unwrap();
    let damaged = fixture
        .disks
        .damage(N1, Damage::BitFlip(u16::MAX), 7)
        .unwrap();
    assert_eq!(damaged.bytes, 1000);
    assert_eq!(fixture.read("b"), [255; 1000]);
    fixture.disks.repair(N1).unwrap();
    assert_eq!(fixture.read("b"), [0; 1000]);
}

pub(crate) fn truncation_can_be_repaired(sandbox: &Sandbox) {
    let fixture = fixture(sandbox);
    let whole: Vec<u8> = (0..=255).cycle().take(10_000).collect();
    drop(fixture.synced("a", &whole));
    let damaged = fixture.disks.damage(N1, Damage::Truncate, 7).unwrap();
    let read = fixture.read("a");
    assert_eq!(read.len() as u64, 10_000 - damaged.bytes);
    assert!((1..=4096).contains(&damaged.bytes));
    assert_eq!(read, whole[..read.len()]);
    fixture.disks.repair(N1).unwrap();
    assert_eq!(fixture.read("a"), whole);
}

pub(crate) fn restore_rolls_back_to_the_checkpoint(sandbox: &Sandbox) {
    let fixture = fixture(sandbox);
    drop(fixture.synced("a", b"older"));
    fixture.disks.remember();
    fs::write(fixture.at("a"), "newer").unwrap();
    fs::write(fixture.at("b"), "new").unwrap();
    let damaged = fixture.disks.damage(N1, Damage::Restore, 0).unwrap();
    assert_eq!(fixture.names(), ["a"]);
    assert_eq!(fixture.read("a"), b"older");
    assert_eq!(damaged.files, ["a".to_owned(), "b".to_owned()].into());
    fixture.disks.repair(N1).unwrap();
    assert_eq!(fixture.read("a"), b"newer");
    assert_eq!(fixture.read("b"), b"new");
}

pub(crate) fn repaired_disk_keeps_writes_whose_fsync_failed(sandbox: &Sandbox) {
    let fixture = fixture(sandbox);
    let mut file = fixture.synced("log", b"old");
    file.write_all(b"new").unwrap();
    with_fault(&fixture, DiskFaultKind::FsyncError, || {
        assert_eq!(errno(file.sync_all()), Some(libc::EIO));
    });
    drop(file);
    fs::create_dir(fixture.at("d")).unwrap();
    drop(fixture.synced("d/a", b"bytes"));
    let damaged = fixture.disks.damage(N1, Damage::Wipe, 0).unwrap();
    assert_eq!((fixture.names(), damaged.bytes), (vec![], 6 + 5));
    fixture.disks.repair(N1).unwrap();
    assert_eq!(fixture.read("log"), b"oldnew");
}
