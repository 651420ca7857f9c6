//! Tests the doctor's probes and backend selection, also with TUN or FUSE made unavailable.

use std::{
    collections::BTreeSet,
    io::ErrorKind,
    process::{Child, Stdio},
};

use nix::mount::{MsFlags, mount};
use ordeal_nemesis::{
    FaultClass, PacketEffect, Schedule,
    disk::{DiskBackend, DiskBackendPreference},
    doctor::{Row, choose, choose_disk, examine, examine_all},
    network::{Backend, BackendPreference, Network, NetworkError, Ports, Switch, SwitchOptions},
    sandbox::{self, Sandbox},
};

use crate::{cases, runner::Case, support};

pub(crate) fn cases() -> Vec<Case> {
    cases![
        Inside probes_every_class_and_cleans_up: 5,
        Outside concurrent_probes_agree_on_a_busy_machine: 10,
        Program print_unavailable,
        Inside falls_back_to_packet_sockets_without_tun,
        OnDisks falls_back_to_seccomp_without_fuse,
        Inside network_choice_follows_probe_results,
    ]
}

fn probes_every_class_and_cleans_up(sandbox: &Sandbox) {
    let rows = examine_all(sandbox).into_iter();
    let is_backoff = |row: &Row| {
        row.fault == FaultClass::Partition
            && row.backend == Some(Backend::Switch)
            && row.is_optional()
    };
    let (backoff_rows, mut rows): (Vec<Row>, Vec<Row>) = rows.partition(is_backoff);
    assert_reports_backoff(support::matched!(&backoff_rows[..], [row] => row));
    // Ignore mechanisms that have an alternative.
    rows.retain(|row| !row.is_optional());
    let classes: Vec<FaultClass> = rows.iter().map(|row| row.fault).collect();
    let mut machine_classes = FaultClass::ALL.to_vec();
    machine_classes.retain(|class| !class.uses_admin_commands());
    assert_eq!(classes, machine_classes);
    let on_disks = |row: &Row| row.fault.needs_disk();
    let without_disks = rows.iter().find(|row| on_disks(row) && !row.is_available());
    for row in &rows {
        let excused = without_disks.is_some() && on_disks(row);
        assert!(row.is_available() || excused, "{row:?}");
    }
    let packet_row = rows.iter().find(|row| row.fault == FaultClass::Packet);
    assert_reports_each_effect(packet_row.unwrap());
    // The probes have left no network and no process behind.
    let switch = support::switch(sandbox, 3);
    assert_eq!((switch.cuts(), switch.shapings()), (vec![], vec![]));
    support::eventually("only init and this process are left", || {
        support::pids() == [1, 2]
    });
    assert_eq!(examine(sandbox, &[].into()), []);
    if let Some(row) = without_disks {
        let reason = row.reason().unwrap();
        assert!(
            reason.contains("/dev/fuse") && row.remedy().is_some(),
            "{row:?}"
        );
        support::lacks("fuse", reason);
    }
}

/// Enters a sandbox and prints each required fault class that is unavailable.
fn print_unavailable(_: &[String]) {
    let sandbox = sandbox::enter().unwrap();
    let rows = examine_all(&sandbox).into_iter();
    for row in rows.filter(|row| !row.is_available() && !row.is_optional()) {
        println!("{}: {}", row.subject(), row.result.unwrap_err());
    }
}

/// Concurrent probes must not share files, and must not mistake a slow machine for a missing
/// feature.
fn concurrent_probes_agree_on_a_busy_machine() {
    let captured = |child: Child| {
        let output = child.wait_with_output().unwrap();
        assert!(output.status.success());
        String::from_utf8(output.stdout).unwrap()
    };
    let start = || {
        let mut command = support::case("print_unavailable");
        command.stdout(Stdio::piped()).spawn().unwrap()
    };
    let alone = captured(start());
    let _busy = support::BusyLoops::start();
    let together: Vec<Child> = (0..3).map(|_| start()).collect();
    let together: Vec<String> = together.into_iter().map(captured).collect();
    assert_eq!(together, [&*alone, &*alone, &*alone]);
}

/// Asserts that `row` has one observation and one description per packet effect.
fn assert_reports_each_effect(row: &Row) {
    let observations: BTreeSet<&str> = row.result.as_ref().unwrap().split("; ").collect();
    assert_eq!(observations.len(), PacketEffect::ALL.len(), "{row:?}");
    let probed = row.probe.split("; ").count();
    assert_eq!(
        probed,
        PacketEffect::ALL.len() + 1,
        "one description per effect, and one for the heal: {}",
        row.probe
    );
}

/// The selected backend must follow from the probe results, whatever this machine supports.
fn network_choice_follows_probe_results(sandbox: &Sandbox) {
    let chosen = |fault: &str, preference| {
        let (choice, rows) = choose(sandbox, preference, &schedule(fault));
        (choice, rows.into_iter().find(|row| !row.is_available()))
    };
    let (choice, missing) = chosen("isolate n1", BackendPreference::Iptables);
    if let Some(row) = missing {
        return support::lacks("iptables", format!("{choice}, but {row:?}"));
    }
    for fault in ["isolate n1", "packets all: loss 5%, rate 1mbit, refuse 5%"] {
        let (choice, missing) = chosen(fault, BackendPreference::Auto);
        assert_eq!(
            (choice.backend, missing),
            (Backend::Iptables, None),
            "{fault}"
        );
    }
    // One effect that iptables lacks moves the whole plan to the switch.
    let (choice, missing) = chosen(
        "packets all: loss 5%, corrupt-deliver 5%",
        BackendPreference::Auto,
    );
    assert_eq!((choice.backend, missing), (Backend::Switch, None));
    assert!(choice.why.contains("corrupt-deliver"), "{choice}");
    // An explicit request for iptables yields the unavailable row instead.
    let (_, missing) = chosen(
        "packets all: corrupt-deliver 5%",
        BackendPreference::Iptables,
    );
    assert_eq!(missing.unwrap().effects, [PacketEffect::CorruptDeliver]);
    // A delay uses iptables only if the kernel has netem.
    let (forced, missing) = chosen("packets all: delay 5ms", BackendPreference::Iptables);
    assert_eq!(forced.backend, Backend::Iptables);
    let (choice, _) = chosen("packets all: delay 5ms", BackendPreference::Auto);
    match missing {
        None => assert_eq!(choice.backend, Backend::Iptables),
        Some(row) => {
            assert_eq!(choice.backend, Backend::Switch);
            // The remedy is available to the doctor, and is kept out of the run header.
            assert!(!choice.why.contains(row.remedy().unwrap()), "{choice}");
        }
    }
    let (choice, _) = chosen("kill n1", BackendPreference::Auto);
    assert_eq!(choice.backend, Backend::Switch);
}

fn assert_reports_backoff(row: &Row) {
    assert_eq!(row.fault, FaultClass::Partition);
    let seen = row.result.as_ref().unwrap();
    let is_capped = std::path::Path::new("/proc/sys/net/ipv4/tcp_rto_max_ms").exists();
    assert!(!is_capped || seen.contains("1000"), "{seen}");
}

fn falls_back_to_packet_sockets_without_tun(sandbox: &Sandbox) {
    support::mount_tmpfs("/dev/net");
    let rows = examine(sandbox, &[FaultClass::Kill, FaultClass::Packet].into());
    assert!(rows.iter().all(Row::is_available), "{rows:?}");
    let options = SwitchOptions {
        ports: Ports::Tun,
        ..SwitchOptions::default()
    };
    let error = Switch::create(sandbox, 1, &options).unwrap_err();
    let source = support::matched!(error, NetworkError::Tun { source, .. } => source);
    assert_eq!(source.kind(), ErrorKind::NotFound);
}

fn schedule(fault: &str) -> Schedule {
    support::run::schedule(&[&format!("0+1 {fault}")])
}

fn falls_back_to_seccomp_without_fuse(sandbox: &Sandbox) {
    let disk_fault = schedule("disk n1: fsync-error");
    let (choice, rows) = choose_disk(sandbox, DiskBackendPreference::Auto, &disk_fault);
    assert!(rows.iter().all(Row::is_available), "{rows:?}");
    assert_eq!(choice.unwrap().backend, DiskBackend::Fuse);
    assert_eq!(
        choose_disk(sandbox, DiskBackendPreference::Auto, &schedule("kill n1")),
        (None, vec![])
    );

    let (from, bind) = (Some("/dev/null"), MsFlags::MS_BIND);
    mount(from, "/dev/fuse", None::<&str>, bind, None::<&str>).unwrap();
    let (choice, rows) = choose_disk(sandbox, DiskBackendPreference::Auto, &disk_fault);
    let choice = choice.unwrap();
    assert_eq!(choice.backend, DiskBackend::Seccomp);
    assert!(rows.len() == 1 && rows[0].is_available(), "{rows:?}");
    let (_, rows) = choose_disk(sandbox, DiskBackendPreference::Fuse, &disk_fault);
    assert!(!rows[0].is_available(), "{rows:?}");
    for preference in DiskBackendPreference::ALL {
        let (_, rows) = choose_disk(sandbox, preference, &schedule("power-loss n1: torn"));
        assert!(
            rows.iter().any(|row| !row.is_available()),
            "{preference}: {rows:?}"
        );
    }
}
