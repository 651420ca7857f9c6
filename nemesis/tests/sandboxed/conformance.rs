//! Measures every fault on every backend from the outside: its effect while it is active, and that
//! the effect is gone after the heal.
//!
//! The list in [`measured`] generates both the tests and the table in this crate's README. To add a
//! fault or a backend:
//!
//! 1. Write a function that takes the sandbox and panics unless the fault has its documented
//!    effect. Measure network faults on a [`support::line::Line`], and others on a
//!    [`support::cluster::Cluster`], which injects faults into small [`probe`] processes.
//! 2. Add it to the list, or to the `rows` of its module, with the fault, the backend and the
//!    expected observation as they should appear in the table. List backends that need netem after
//!    the keyword `netem`.
//! 3. Run `INSTA_UPDATE=always cargo test -p ordeal-nemesis --test sandboxed conformance`. It
//!    rewrites the table.
//!
//! A measurement that this machine does not support is reported as ignored.
//! `.ci/netem` runs those that need netem (`--netem`) on a kernel that has it.

#[cfg(target_arch = "x86_64")]
mod clock;
#[cfg(target_arch = "x86_64")]
mod clock_calls;
#[cfg(target_arch = "x86_64")]
mod clock_programs;
mod disk;
mod multicast;
mod packets;
mod partition;
mod power;
mod probe;
mod process;
mod seccomp;
mod table;

use ordeal_nemesis::sandbox::Sandbox;

use crate::{
    cases,
    runner::Case,
    support::{self, backend::Backend},
};
use packets::iptables_rejects_corrupt_deliver;
use probe::probe;
use process::lifecycle_node;
use seccomp::syscall_server;
use table::readme_table_is_up_to_date;

pub(crate) fn cases() -> Vec<Case> {
    let mut cases = cases![
        Inside iptables_rejects_corrupt_deliver,
        Anywhere readme_table_is_up_to_date,
        Program probe,
        Program lifecycle_node,
        Program syscall_server,
    ];
    #[cfg(target_arch = "x86_64")]
    cases.extend(clock_calls::programs());
    cases.extend(measured().iter().map(Measured::case));
    cases
}

pub(crate) fn netem_cases() -> Vec<Case> {
    let rows = measured().into_iter().filter(|row| row.netem);
    rows.map(|row| row.case()).collect()
}

/// One measurement, which is both a test and a row of the table.
#[derive(Clone)]
pub(crate) struct Measured {
    /// The fault, in the notation of plans.
    pub(crate) fault: &'static str,
    /// The backend that injects the fault.
    pub(crate) backend: &'static str,
    /// The expected observation.
    pub(crate) expectation: &'static str,
    /// The test's name.
    pub(crate) test: &'static str,
    /// Whether the test needs netem, which many kernels lack. `.ci/netem` runs these tests.
    pub(crate) netem: bool,
    /// The test function.
    pub(crate) body: fn(&Sandbox),
}

impl Measured {
    fn case(&self) -> Case {
        let body = self.body;
        let path = format!("crate::conformance::{}", self.test);
        Case::test(&path, move || support::inside(body))
    }
}

/// Lists measurements of one fault on several network backends, some of which need netem.
macro_rules! on_networks {
    ($($fault:literal: $expectation:literal,
        $module:ident::$test:ident on $($backend:ident)+ $(, netem $($with_netem:ident)+)?;)+) => {
        [$(
            vec![$(on_networks!(@ $fault, $expectation, $module::$test, $backend, false)),+],
            vec![$($(on_networks!(@ $fault, $expectation, $module::$test, $with_netem, true)),+)?],
        )+].concat()
    };
    (@ $fault:literal, $expectation:literal,
        $module:ident::$test:ident, $backend:ident, $netem:literal) => {
        Measured {
            fault: $fault,
            backend: Backend::$backend.name(),
            expectation: $expectation,
            test: concat!(stringify!($test), "_on_", stringify!($backend)),
            netem: $netem,
            body: |sandbox| $module::$test(sandbox, Backend::$backend),
        }
    };
}

/// Lists measurements that each run on a single backend.
#[macro_export]
macro_rules! measured_here {
    ($($fault:literal: $expectation:literal, $backend:literal: $module:ident::$test:ident;)+) => {
        vec![$($crate::conformance::Measured {
            fault: $fault,
            backend: $backend,
            expectation: $expectation,
            test: concat!(stringify!($module), "_", stringify!($test)),
            netem: false,
            body: $crate::conformance::$module::$test,
        }),+]
    };
}

fn measured() -> Vec<Measured> {
    [
        network_rows(),
        power_loss_rows(),
        disk::rows(),
        process_rows(),
        seccomp_rows(),
        clock_rows(),
    ]
    .concat()
}

fn power_loss_rows() -> Vec<Measured> {
    let mut rows = on_networks! {
        "`power-loss n1`": "exactly the unsynced bytes are lost; the node is unreachable; peers \
                            see no FIN or RST; a new process serves afterward",
            power::power_loss_drops_unsynced_data on Tun Packet Iptables IptablesLegacy;
    };
    rows.extend(measured_here! {
        "`power-loss n1: some`": "each unsynced page survives entirely or not at all; the seed \
                                  decides which",
            "FUSE": power::keeps_some;
        "`power-loss n1: torn`": "unsynced writes survive in whole 512-byte sectors; the seed \
                                  decides which",
            "FUSE": power::keeps_sectors;
    });
    rows
}

fn process_rows() -> Vec<Measured> {
    measured_here! {
        "`kill n1`": "open connections close and new ones are refused; then a new process serves",
            "signals": process::kill;
        "`pause n1`": "every thread is in state T and requests time out; then the same process \
                       responds, with a matching gap in its execution",
            "signals": process::pause;
        "`stop`": "a graceful exit, then refused connections, then a new process serves",
            "signals": process::stop;
        "`restart all`": "every node exits gracefully and serves again",
            "signals": process::restart_all;
        "`crash-loop n1: 3`": "three processes start and are killed; the fourth serves",
            "signals": process::crash_loop;
        "`kill-starting n1: 60ms`": "one process is killed before it listens; the next one serves",
            "signals": process::kill_starting;
        "`slow-cpu n1: 20%`": "a busy process is stopped and resumed in turn, until the heal",
            "signals": process::slow_cpu;
        "`memory n1: 1mb`": "a 64 MiB allocation aborts the process, but succeeds in the next one; \
                             an idle process survives and regains its original limit",
            "`RLIMIT_DATA`": process::memory;
    }
}

#[cfg(target_arch = "x86_64")]
fn clock_rows() -> Vec<Measured> {
    [clock::rows(), clock_calls::rows()].concat()
}

#[cfg(not(target_arch = "x86_64"))]
fn clock_rows() -> Vec<Measured> {
    eprintln!("skipping clock faults, which this architecture does not support");
    Vec::new()
}

fn seccomp_rows() -> Vec<Measured> {
    measured_here! {
        "`disk n1: read-error`": "read and pread fail with EIO, in the data directory only",
            "seccomp": seccomp::read_error;
        "`disk n1: write-error`": "write, pwrite and append fail with EIO; existing data is kept",
            "seccomp": seccomp::write_error;
        "`disk n1: fsync-error`": "fsync and fdatasync fail with EIO; written data is kept",
            "seccomp": seccomp::fsync_error;
        "`disk n1: fsync-error`, Linux AIO": "the submission of a sync fails with EIO",
            "seccomp": seccomp::asynchronous_fsync_error;
        "`disk n1: full`": "writes that need space fail with ENOSPC; overwrites succeed",
            "seccomp": seccomp::full;
        "`disk n1: full after 1kb`": "1024 more bytes fit, then ENOSPC; overwrites succeed",
            "seccomp": seccomp::full_after;
        "`disk n1: slow-fsync 80ms`": "fsync takes at least 80 ms; the heal releases waiting calls",
            "seccomp": seccomp::slow_fsync;
        "`disk n1: lying-fsync`": "fsync succeeds and is counted; power loss and damage are \
                                   rejected",
            "seccomp": seccomp::lying_fsync;
    }
}

fn network_rows() -> Vec<Measured> {
    on_networks! {
        "any partition": "exactly the given directions are blocked; none after the heal",
            partition::partition_blocks_exactly_its_edges on Tun Packet Iptables IptablesLegacy;
        "two partitions": "their union is blocked; each heals independently",
            partition::overlapping_partitions_block_the_union on Tun Packet Iptables IptablesLegacy;
        "multicast and broadcast": "every other node gets a copy, unless its edge is blocked",
            multicast::copies_meet_their_own_faults on Tun Packet Iptables IptablesLegacy;
        "`delay 50ms`": "every packet takes at least 50 ms; the reverse direction is unaffected",
            packets::delay on Tun Packet, netem Iptables IptablesLegacy;
        "`delay 30ms ±10ms`": "the minimum and the 10th, 50th and 90th percentiles are at \
                               least 20, 21, 27 and 36 ms",
            packets::jitter on Tun Packet, netem Iptables;
        "`loss 10%`": "55 to 150 of 1000 packets lost (5 σ), matching the counter",
            packets::loss on Tun Packet Iptables IptablesLegacy;
        "`duplicate 10%`": "55 to 150 of 1000 packets duplicated, matching the counter",
            packets::duplicate on Tun Packet Iptables IptablesLegacy;
        "`reorder 10%`": "55 to 150 of 1000 packets arrive after a later one",
            packets::reorder on Tun Packet, netem Iptables IptablesLegacy;
        "`corrupt 10%`": "the receiver discards 44 to 150 of 1000 packets",
            packets::corrupt on Tun Packet, netem Iptables;
        "`corrupt-deliver 100%`": "every payload differs in exactly one bit",
            packets::corrupt_deliver on Tun Packet;
        "`rate 1mbit`": "50 packets of 8 ms take at least 368 ms, in order",
            packets::rate on Tun Packet Iptables IptablesLegacy;
        "`reset 100%`": "both ends of an open connection are reset; new ones are refused",
            packets::reset on Tun Packet Iptables IptablesLegacy;
        "`refuse 100%`": "new connections are refused and counted; open ones keep working",
            packets::refuse on Tun Packet Iptables IptablesLegacy;
    }
}
