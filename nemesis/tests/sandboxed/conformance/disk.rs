//! Faults of the FUSE backend, as observed by a process that reads, writes and fsyncs.

use std::time::{Duration, Instant};

use nix::libc::{EIO, ENOENT, ENOSPC};
use ordeal_nemesis::{DiskFaultKind, Proof, disk::Disks, sandbox::Sandbox};

use super::{
    Measured,
    backend::Auto,
    fixture::{Fixture, N1, N2},
    probe::{ProbeConnection, SECTOR},
};
use crate::{
    measured_here,
    support::{TIMEOUT, eventually},
};

pub(crate) fn rows() -> Vec<Measured> {
    measured_here! {
        "`disk n1: read-error`": "reads fail with EIO, even of freshly written data; writes and \
                                  the other node are unaffected",
            "FUSE": disk::read_error;
        "`disk n1: write-error`": "writes fail with EIO; reads succeed",
            "FUSE": disk::write_error;
        "`disk n1: fsync-error`": "fsync fails with EIO; its data is lost at the next power loss, \
                                   unless its pages are written again",
            "FUSE": disk::fsync_error;
        "`disk n1: full`": "allocations fail with ENOSPC; overwrites succeed",
            "FUSE": disk::full;
        "`disk n1: full after 1kb`": "exactly 1024 more bytes fit, with a short write at the \
                                      limit; then ENOSPC",
            "FUSE": disk::full_after;
        "`disk n1: slow-fsync 50ms`": "ten fsyncs take at least 50 ms each; the heal releases \
                                       waiting calls",
            "FUSE": disk::slow_fsync;
        "`disk n1: lying-fsync`": "fsync succeeds, but its data is lost at the next power loss",
            "FUSE": disk::lying_fsync;
        "`disk n1: lying-write`": "write, fsync and read succeed; the data is lost at the next \
                                   power loss, even with an fsync after the heal",
            "FUSE": disk::lying_write;
        "`disk n1: read-flip`": "a read has one flipped bit; after the heal, none",
            "FUSE": disk::read_flip;
        "`damage n1: bit-flip 3`": "exactly three bits differ across all files",
            "FUSE": disk::bit_flip;
        "`damage n1: truncate`": "one file loses its last 1 to 4096 bytes; the rest is intact",
            "FUSE": disk::truncate;
        "`damage n1: restore`": "files have their contents from before faults began",
            "FUSE": disk::restore;
        "`damage n1: wipe`": "the disk is empty and writable",
            "FUSE": disk::wipe;
    }
}

/// Starts probes on simulated disks, and writes one synced file on n1.
fn fixture(sandbox: &Sandbox) -> Option<(Fixture, ProbeConnection)> {
    let fixture = Fixture::with_disks::<Auto>(sandbox)?;
    let mut probe = fixture.dial(N1);
    synced(&mut probe, "log", "synced");
    Some((fixture, probe))
}

fn synced(probe: &mut ProbeConnection, name: &str, text: &str) {
    probe.must(&format!("append {name} {text}"));
    probe.must(&format!("sync {name}"));
}

/// Asserts that the disk of n1 works normally, and that synced data survives a power loss.
fn assert_healthy(fixture: &Fixture) {
    let mut probe = fixture.dial(N1);
    probe.must("make directory");
    synced(&mut probe, "well", "synced");
    let _ = fixture.during("power-loss n1", || {});
    let mut probe = fixture.dial(N1);
    assert_eq!(probe.text("well"), "synced");
}

// Read faults take effect after a short delay, while the kernel invalidates its page cache.

pub(crate) fn read_error(sandbox: &Sandbox) {
    let Some((fixture, mut probe)) = fixture(sandbox) else {
        return;
    };
    let _ = fixture.during("disk n1: read-error", || {
        eventually("a read fails", || {
            probe.request("read log").unwrap() == Err(EIO)
        });
        probe.must("append log -more");
        assert_eq!(probe.errno("read log"), EIO);
        synced(&mut fixture.dial(N2), "log", "well");
        assert_eq!(fixture.dial(N2).text("log"), "well");
    });
    assert_eq!(probe.text("log"), "synced-more");
    assert_healthy(&fixture);
}

pub(crate) fn write_error(sandbox: &Sandbox) {
    let Some((fixture, mut probe)) = fixture(sandbox) else {
        return;
    };
    let _ = fixture.during("disk n1: write-error", || {
        assert_eq!(probe.errno("append log -more"), EIO);
        assert_eq!(probe.text("log"), "synced");
    });
    assert_eq!(probe.text("log"), "synced");
    probe.must("append log -later");
    assert_eq!(probe.text("log"), "synced-later");
    assert_healthy(&fixture);
}

pub(crate) fn fsync_error(sandbox: &Sandbox) {
    let Some((fixture, mut probe)) = fixture(sandbox) else {
        return;
    };
    let _ = fixture.during("disk n1: fsync-error", || {
        probe.must("append log -lost");
        assert_eq!(probe.errno("sync log"), EIO);
    });
    probe.must("sync log");
    let _ = fixture.during("power-loss n1", || {});
    assert_eq!(fixture.dial(N1).text("log"), "synced\0\0\0\0\0");
    assert_healthy(&fixture);
}

pub(crate) fn full(sandbox: &Sandbox) {
    let Some((fixture, mut probe)) = fixture(sandbox) else {
        return;
    };
    probe.must("over block 2 a");
    let _ = fixture.during("disk n1: full", || {
        for request in ["append log -more", "append new file", "make other"] {
            assert_eq!(probe.errno(request), ENOSPC, "{request}");
        }
        probe.must("over block 2 b");
        probe.must("sync block");
    });
    assert_eq!(probe.bytes("block"), vec![b'b'; 2 * SECTOR]);
    assert_eq!(probe.text("log"), "synced");
    probe.must("append log -more");
    assert_healthy(&fixture);
}

pub(crate) fn full_after(sandbox: &Sandbox) {
    let Some((fixture, mut probe)) = fixture(sandbox) else {
        return;
    };
    let proof = fixture.during("disk n1: full after 1kb", || {
        probe.must(&format!("append log {}", "-".repeat(1000)));
        assert_eq!(
            probe.errno(&format!("append log {}", "+".repeat(100))),
            ENOSPC
        );
        let expected = ["synced", &"-".repeat(1000), &"+".repeat(24)].concat();
        assert_eq!(probe.text("log"), expected);
        for request in ["append log x", "append new file", "make other"] {
            assert_eq!(probe.errno(request), ENOSPC, "{request}");
        }
    });
    let Proof::DiskMet { nodes } = &proof else {
        panic!("{proof}")
    };
    // The short write, the retry of its remainder, and the three later requests.
    assert_eq!(nodes[0].requests, 5, "{proof}");
    probe.must("append log x");
    assert_healthy(&fixture);
}

pub(crate) fn slow_fsync(sandbox: &Sandbox) {
    const SLOWER: Duration = Duration::from_millis(50);
    let Some((fixture, mut probe)) = fixture(sandbox) else {
        return;
    };
    let mut fastest_of_ten = || {
        let sync = |_| {
            probe.must("append log x");
            let began = Instant::now();
            probe.must("sync log");
            began.elapsed()
        };
        (0..10).map(sync).min().unwrap()
    };
    let _ = fixture.during("disk n1: slow-fsync 50ms", || {
        assert!(fastest_of_ten() >= SLOWER);
    });
    let disks = fixture.disks.as_ref().unwrap();
    let id = disks
        .install(N1, DiskFaultKind::SlowFsync(10 * TIMEOUT))
        .unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| synced(&mut probe, "log", "x"));
        eventually("the call is delayed", || disks.met(id).unwrap() == 1);
        disks.heal(id).unwrap();
    });
    synced(&mut probe, "log", "x");
    assert_healthy(&fixture);
}

pub(crate) fn lying_fsync(sandbox: &Sandbox) {
    let Some((fixture, mut probe)) = fixture(sandbox) else {
        return;
    };
    let _ = fixture.during("disk n1: lying-fsync", || {
        synced(&mut probe, "log", "-lied");
    });
    assert_eq!(probe.text("log"), "synced-lied");
    let _ = fixture.during("power-loss n1", || {});
    assert_eq!(fixture.dial(N1).text("log"), "synced");
    assert_healthy(&fixture);
}

pub(crate) fn lying_write(sandbox: &Sandbox) {
    let Some((fixture, mut probe)) = fixture(sandbox) else {
        return;
    };
    let _ = fixture.during("disk n1: lying-write", || {
        synced(&mut probe, "log", "-lied");
    });
    synced(&mut probe, "log", "-later");
    assert_eq!(probe.text("log"), "synced-lied-later");
    let _ = fixture.during("power-loss n1", || {});
    assert_eq!(fixture.dial(N1).text("log"), "synced\0\0\0\0\0-later");
    assert_healthy(&fixture);
}

pub(crate) fn read_flip(sandbox: &Sandbox) {
    let Some((fixture, mut probe)) = fixture(sandbox) else {
        return;
    };
    let right = probe.bytes("log");
    let _ = fixture.during("disk n1: read-flip", || {
        let mut wrong = Vec::new();
        eventually("a read is corrupted", || {
            wrong = probe.bytes("log");
            wrong != right
        });
        assert_eq!(wrong.len(), right.len());
        let bits = wrong.iter().zip(&right).map(|(a, b)| (a ^ b).count_ones());
        assert_eq!(bits.sum::<u32>(), 1);
        assert_eq!(
            fixture.dial(N2).must("names"),
            "",
            "n2's disk is unaffected"
        );
    });
    assert_eq!(probe.bytes("log"), right);
    assert_healthy(&fixture);
}

pub(crate) fn bit_flip(sandbox: &Sandbox) {
    let Some((fixture, mut probe)) = fixture(sandbox) else {
        return;
    };
    synced(&mut probe, "other", &"x".repeat(5000));
    let read = |probe: &mut ProbeConnection| [probe.bytes("log"), probe.bytes("other")].concat();
    let before = read(&mut probe);
    let mut flipped = Vec::new();
    let _ = fixture.during("damage n1: bit-flip 3", || {
        flipped = read(&mut fixture.dial_again(N1));
    });
    assert_eq!(flipped.len(), before.len());
    let bits = flipped
        .iter()
        .zip(&before)
        .map(|(a, b)| (a ^ b).count_ones());
    assert_eq!(bits.sum::<u32>(), 3);
    // Healing only restarts the node. Damage that it tolerates is not reverted.
    assert_eq!(read(&mut fixture.dial(N1)), flipped);
    assert_healthy(&fixture);
}

pub(crate) fn truncate(sandbox: &Sandbox) {
    let Some((fixture, mut probe)) = fixture(sandbox) else {
        return;
    };
    let whole: String = ('a'..='z').cycle().take(9000).collect();
    synced(&mut probe, "log", &whole);
    let whole = "synced".to_owned() + &whole;
    let _ = fixture.during("damage n1: truncate", || {
        let cut = fixture.dial_again(N1).text("log");
        assert!(
            (1..=4096).contains(&(whole.len() - cut.len())),
            "{}",
            cut.len()
        );
        assert!(whole.starts_with(&cut));
    });
    assert_healthy(&fixture);
}

pub(crate) fn restore(sandbox: &Sandbox) {
    let Some((fixture, probe)) = fixture(sandbox) else {
        return;
    };
    drop(probe);
    let newer = || synced(&mut fixture.dial(N1), "log", "-newer");
    let _ = fixture.during_after("damage n1: restore", &newer, || {
        assert_eq!(fixture.dial_again(N1).text("log"), "synced");
    });
    assert_healthy(&fixture);
}

pub(crate) fn wipe(sandbox: &Sandbox) {
    let Some((fixture, _)) = fixture(sandbox) else {
        return;
    };
    let _ = fixture.during("damage n1: wipe", || {
        let mut probe = fixture.dial_again(N1);
        assert_eq!(probe.must("names"), "");
        assert_eq!(probe.errno("read log"), ENOENT);
        synced(&mut probe, "log", "fresh");
    });
    assert_eq!(fixture.dial(N1).text("log"), "fresh");
    assert_healthy(&fixture);
}
