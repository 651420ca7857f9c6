//! Faults of the FUSE backend, as observed by a process that reads, writes and fsyncs.

use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::{Duration, Instant},
};

use nix::libc::{EIO, ENOENT, ENOSPC};
use ordeal_nemesis::{DiskFaultKind, Proof, disk::Disks, injector::FaultPhase, sandbox::Sandbox};

use super::{
    Measured,
    probe::{SECTOR, on_disks},
};
use crate::{
    measured_here,
    support::{
        N1, N2, TIMEOUT,
        backend::Backend,
        cluster::Cluster,
        connection::{Connection, dial, dial_again},
        eventually, eventually_some, flipped_bits, matched,
        run::schedule,
    },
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
fn start(sandbox: &Sandbox) -> (Cluster, Connection) {
    let cluster = on_disks(sandbox, Backend::Auto);
    let mut probe = dial(N1);
    synced(&mut probe, "log", "synced");
    (cluster, probe)
}

fn synced(probe: &mut Connection, name: &str, text: &str) {
    probe.must(&format!("append {name} {text}"));
    probe.must(&format!("sync {name}"));
}

/// Returns the number of requests that hit the fault, which must all be from n1.
fn hits(proof: &Proof) -> u64 {
    let nodes = matched!(proof, Proof::DiskMet { nodes } => nodes);
    matched!(&nodes[..], [only] if only.node == N1 => only.requests)
}

/// Asserts that the disk of n1 works normally, and that synced data survives a power loss.
fn assert_healthy(cluster: &Cluster) {
    let mut probe = dial(N1);
    probe.must("make directory");
    synced(&mut probe, "well", "synced");
    cluster.during("power-loss n1", || {});
    let mut probe = dial(N1);
    assert_eq!(probe.text("well"), "synced");
}

// Read faults take effect after a short delay, while the kernel invalidates its page cache.

pub(crate) fn read_error(sandbox: &Sandbox) {
    let (cluster, mut probe) = start(sandbox);
    cluster.during("disk n1: read-error", || {
        eventually("a read fails", || {
            probe.request("read log").unwrap() == Err(EIO)
        });
        probe.must("append log -more");
        assert_eq!(probe.errno("read log"), EIO);
        synced(&mut dial(N2), "log", "well");
        assert_eq!(dial(N2).text("log"), "well");
    });
    assert_eq!(probe.text("log"), "synced-more");
    assert_healthy(&cluster);
}

pub(crate) fn write_error(sandbox: &Sandbox) {
    let (cluster, mut probe) = start(sandbox);
    cluster.during("disk n1: write-error", || {
        assert_eq!(probe.errno("append log -more"), EIO);
        assert_eq!(probe.text("log"), "synced");
    });
    assert_eq!(probe.text("log"), "synced");
    probe.must("append log -later");
    assert_eq!(probe.text("log"), "synced-later");
    assert_healthy(&cluster);
}

pub(crate) fn fsync_error(sandbox: &Sandbox) {
    let (cluster, mut probe) = start(sandbox);
    cluster.during("disk n1: fsync-error", || {
        probe.must("append log -lost");
        assert_eq!(probe.errno("sync log"), EIO);
    });
    probe.must("sync log");
    cluster.during("power-loss n1", || {});
    assert_eq!(dial(N1).text("log"), "synced\0\0\0\0\0");
    assert_healthy(&cluster);
}

pub(crate) fn full(sandbox: &Sandbox) {
    let (cluster, mut probe) = start(sandbox);
    probe.must("over block 2 a");
    let proof = cluster.during("disk n1: full", || {
        for request in ["append log -more", "append new file", "make other"] {
            assert_eq!(probe.errno(request), ENOSPC, "{request}");
        }
        probe.must("over block 2 b");
        probe.must("sync block");
    });
    assert_eq!(hits(&proof), 3);
    assert_eq!(probe.bytes("block"), vec![b'b'; 2 * SECTOR]);
    assert_eq!(probe.text("log"), "synced");
    probe.must("append log -more");
    assert_healthy(&cluster);
}

pub(crate) fn full_after(sandbox: &Sandbox) {
    let (cluster, mut probe) = start(sandbox);
    let proof = cluster.during("disk n1: full after 1kb", || {
        probe.must(&format!("append log {}", "-".repeat(1000)));
        let too_long = format!("append log {}", "+".repeat(100));
        assert_eq!(probe.errno(&too_long), ENOSPC);
        let expected = ["synced", &"-".repeat(1000), &"+".repeat(24)].concat();
        assert_eq!(probe.text("log"), expected);
        for request in ["append log x", "append new file", "make other"] {
            assert_eq!(probe.errno(request), ENOSPC, "{request}");
        }
    });
    // The short write, the retry of its remainder, and the three later requests.
    assert_eq!(hits(&proof), 5);
    probe.must("append log x");
    assert_healthy(&cluster);
}

pub(crate) fn slow_fsync(sandbox: &Sandbox) {
    const SLOWER: Duration = Duration::from_millis(50);
    let (cluster, mut probe) = start(sandbox);
    let mut fastest_of_ten = || {
        let sync = |_| {
            probe.must("append log x");
            let began = Instant::now();
            probe.must("sync log");
            began.elapsed()
        };
        (0..10).map(sync).min().unwrap()
    };
    let proof = cluster.during("disk n1: slow-fsync 50ms", || {
        assert!(fastest_of_ten() >= SLOWER);
    });
    assert_eq!(hits(&proof), 10);
    let disks = cluster.disks.as_ref().unwrap();
    let slowest = DiskFaultKind::SlowFsync(10 * TIMEOUT);
    let id = disks.install(N1, slowest).unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| synced(&mut probe, "log", "x"));
        eventually("the call is delayed", || disks.met(id).unwrap() == 1);
        disks.heal(id).unwrap();
    });
    synced(&mut probe, "log", "x");
    assert_healthy(&cluster);
}

pub(crate) fn lying_fsync(sandbox: &Sandbox) {
    let (cluster, mut probe) = start(sandbox);
    let proof = cluster.during("disk n1: lying-fsync", || {
        synced(&mut probe, "log", "-lied");
    });
    assert_eq!(hits(&proof), 1);
    assert_eq!(probe.text("log"), "synced-lied");
    let proof = cluster.during("power-loss n1", || {});
    assert!(matches!(proof, Proof::PowerLost { nodes } if nodes[0].lost.bytes == 5));
    assert_eq!(dial(N1).text("log"), "synced");
    synced(&mut dial(N1), "log", "-honest");
    assert_healthy(&cluster);
    assert_eq!(dial(N1).text("log"), "synced-honest");
}

pub(crate) fn lying_write(sandbox: &Sandbox) {
    let (cluster, mut probe) = start(sandbox);
    cluster.during("disk n1: lying-write", || {
        synced(&mut probe, "log", "-lied");
    });
    synced(&mut probe, "log", "-later");
    assert_eq!(probe.text("log"), "synced-lied-later");
    cluster.during("power-loss n1", || {});
    assert_eq!(dial(N1).text("log"), "synced\0\0\0\0\0-later");
    assert_healthy(&cluster);
}

pub(crate) fn read_flip(sandbox: &Sandbox) {
    let (cluster, mut probe) = start(sandbox);
    let right = probe.bytes("log");
    cluster.during("disk n1: read-flip", || {
        let read = || Some(probe.bytes("log")).filter(|bytes| *bytes != right);
        let wrong = eventually_some("a read is corrupted", read);
        assert_eq!(flipped_bits(&wrong, &right), 1);
        assert_eq!(dial(N2).must("names"), "", "n2's disk is unaffected");
    });
    assert_eq!(probe.bytes("log"), right);
    assert_healthy(&cluster);
}

pub(crate) fn bit_flip(sandbox: &Sandbox) {
    let (cluster, mut probe) = start(sandbox);
    synced(&mut probe, "other", &"x".repeat(5000));
    let read = |probe: &mut Connection| [probe.bytes("log"), probe.bytes("other")].concat();
    let before = read(&mut probe);
    let mut flipped = Vec::new();
    cluster.during("damage n1: bit-flip 3", || {
        flipped = read(&mut dial_again(N1));
    });
    assert_eq!(flipped_bits(&flipped, &before), 3);
    // Healing only restarts the node. Damage that it tolerates is not reverted.
    assert_eq!(read(&mut dial(N1)), flipped);
    assert_healthy(&cluster);
}

pub(crate) fn truncate(sandbox: &Sandbox) {
    let (cluster, mut probe) = start(sandbox);
    let whole: String = ('a'..='z').cycle().take(9000).collect();
    synced(&mut probe, "log", &whole);
    let whole = "synced".to_owned() + &whole;
    cluster.during("damage n1: truncate", || {
        let cut = dial_again(N1).text("log");
        let lost = whole.len() - cut.len();
        assert!((1..=4096).contains(&lost), "{lost}");
        assert!(whole.starts_with(&cut));
    });
    assert_healthy(&cluster);
}

pub(crate) fn restore(sandbox: &Sandbox) {
    let (cluster, _) = start(sandbox);
    let (run, is_written) = (cluster.run(), AtomicBool::new(false));
    // The files are rolled back to before the first fault, not just to before the restore.
    let faults = ["0+100 disk n1: slow-fsync 1ms", "200+* damage n1: restore"];
    let report = run.inject(&schedule(&faults), |event| {
        match (event.fault, event.what) {
            (1, FaultPhase::Healing) => {
                synced(&mut dial(N1), "log", "-newer");
                is_written.store(true, Relaxed);
            }
            (2, FaultPhase::Injecting) => {
                eventually("the log is longer", || is_written.load(Relaxed));
            }
            (2, FaultPhase::Installed) => run.stop.request(),
            _ => {}
        }
    });
    for record in report.records {
        assert!(record.effect.is_installed() && record.healed, "{record:#?}");
    }
    assert_eq!(dial(N1).text("log"), "synced");
    cluster.assert_healthy();
    assert_healthy(&cluster);
}

pub(crate) fn wipe(sandbox: &Sandbox) {
    let (cluster, _) = start(sandbox);
    let proof = cluster.during("damage n1: wipe", || {
        let mut probe = dial_again(N1);
        assert_eq!(probe.must("names"), "");
        assert_eq!(probe.errno("read log"), ENOENT);
        synced(&mut probe, "log", "fresh");
    });
    assert!(matches!(proof, Proof::Damaged { nodes } if !nodes[0].refused));
    assert_eq!(dial(N1).text("log"), "fresh");
    assert_healthy(&cluster);
}
