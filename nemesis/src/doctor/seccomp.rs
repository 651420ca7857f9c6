//! Selects the disk backend, and tests whether the seccomp backend works on this machine.
//!
//! The FUSE backend simulates a whole disk. The seccomp backend only intercepts a node's system
//! calls, so it cannot change stored data. A [`Row`] is the result of one probe.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
};

use super::{Row, examine, probed_classes};
use crate::{
    disk::{DiskBackend, DiskBackendPreference, DiskChoice, Disks, SeccompDisks},
    fault::{DiskFaultKind, FaultClass},
    mark::Mark,
    network::{Network, Switch, SwitchOptions},
    probe::{N1, ProbeBudget, ProbeError, ProbeResult, command, probe_failure, with_retry},
    process::{Lifecycle, Prepare, Processes, State, internal::Ending},
    sandbox::Sandbox,
    schedule::FaultPlan,
    unprivileged::create_relay,
};

pub(super) const MECHANISM: &str = "seccomp user notification";
const PROBE: &str = "make `sync` of a directory fail with EIO, heal, run `sync` again";

/// Selects the disk backend for `schedule`, and probes the schedule's disk faults with it. If any
/// row is unavailable, the schedule cannot run here as requested. The choice is `None` if the
/// schedule has no disk faults.
pub fn choose_disks(
    sandbox: &Sandbox,
    preference: DiskBackendPreference,
    schedule: &FaultPlan,
) -> (Option<DiskChoice>, Vec<Row>) {
    let mut classes = probed_classes(schedule);
    classes.retain(|class| class.needs_disk());
    let choice = |backend, why: &str| {
        let why = why.to_owned();
        Some(DiskChoice { backend, why })
    };
    if classes.is_empty() {
        return (None, Vec::new());
    }

    let needs_fuse = schedule
        .disk_fault_kinds()
        .into_iter()
        .any(DiskFaultKind::needs_fuse);
    if preference == DiskBackendPreference::Seccomp {
        let rows = classes
            .into_iter()
            .map(|class| probe_class(sandbox, class, needs_fuse));
        return (choice(DiskBackend::Seccomp, "as requested"), rows.collect());
    }

    let mut rows = examine(sandbox, &classes);
    if preference == DiskBackendPreference::Fuse {
        return (choice(DiskBackend::Fuse, "as requested"), rows);
    }
    if rows.iter().all(Row::is_available) {
        let why = "supports all planned faults";
        return (choice(DiskBackend::Fuse, why), rows);
    }

    // FUSE is unavailable. Seccomp can replace it only for some disk faults.
    if classes == BTreeSet::from([FaultClass::Disk]) && !needs_fuse {
        let row = examine_seccomp(sandbox);
        if row.is_available() {
            let why = "FUSE is unavailable";
            return (choice(DiskBackend::Seccomp, why), vec![row]);
        }
        rows.push(row);
    }

    let why = "no other backend supports the planned faults";
    (choice(DiskBackend::Fuse, why), rows)
}

/// Probes `class` with the seccomp backend, or reports that its faults need FUSE.
fn probe_class(sandbox: &Sandbox, class: FaultClass, needs_fuse: bool) -> Row {
    if class == FaultClass::Disk && !needs_fuse {
        return examine_seccomp(sandbox);
    }
    let error = ProbeError::Unsupported {
        reason: "the seccomp backend cannot discard or alter stored data".to_owned(),
        remedy: "use `--disk fuse`".to_owned(),
    };
    Row {
        fault: class,
        ..seccomp_row(Err(error.encode()))
    }
}

pub(super) fn examine_seccomp(sandbox: &Sandbox) -> Row {
    seccomp_row(with_retry(|budget| {
        let switch = Switch::create(sandbox, 1, &SwitchOptions::default())?;
        let disks = scratch_disks()?;
        let filter = Arc::clone(&disks);
        let prepare: Prepare = Arc::new(move |node, command| filter.filter(node, command));
        check_sync_fails_until_healed(&switch, Some(prepare), &disks, budget)
    }))
}

/// Probes the seccomp backend in a run without namespaces. It then shares its seccomp listener with
/// the relay, which is the network of such a run. `mark` identifies the run's processes.
pub(super) fn examine_with_relay(mark: Mark) -> Row {
    seccomp_row(with_retry(|budget| {
        let disks = scratch_disks()?;
        let relay = create_relay(mark, 1, Some(Arc::clone(&disks)), None)?;
        check_sync_fails_until_healed(&relay, None, &disks, budget)
    }))
}

fn seccomp_row(result: Result<String, String>) -> Row {
    Row {
        fault: FaultClass::Disk,
        backend: None,
        effects: Vec::new(),
        mechanism: MECHANISM,
        probe: PROBE.to_owned(),
        result,
    }
}

/// Returns an existing directory to sync. It prefers one in memory, because other writers would
/// slow down the sync of a real disk.
fn scratch_directory() -> &'static Path {
    let memory = Path::new("/dev/shm");
    if memory.is_dir() {
        memory
    } else {
        Path::new("/")
    }
}

fn scratch_disks() -> Result<Arc<SeccompDisks>, ProbeError> {
    let paths = BTreeMap::from([(N1, scratch_directory().to_owned())]);
    let faults = BTreeSet::from([DiskFaultKind::FsyncError]);
    Ok(Arc::new(SeccompDisks::new(paths, &faults)?))
}

/// Runs `sync` as node n1 during an injected fsync error and after it, and checks that only the
/// first run fails.
fn check_sync_fails_until_healed(
    network: &dyn Network,
    prepare: Option<Prepare>,
    disks: &SeccompDisks,
    budget: &ProbeBudget,
) -> ProbeResult {
    let commands = BTreeMap::from([(N1, command("sync", &[scratch_directory()]))]);
    let processes = Processes::with_prepare_hook(network, commands, |_| {}, prepare);

    let run_sync = || {
        processes.start(N1)?;
        // An exit that was not requested is recorded as `Died`, even if its code is 0.
        let ended = || matches!(processes.state(N1), State::Died(_));
        budget.until("`sync` did not exit", ended)?;
        match processes.state(N1) {
            State::Died(exit) => Ok(exit),
            other => probe_failure(format!("`sync` is in the unexpected state {other:?}")),
        }
    };

    let id = disks.install(N1, DiskFaultKind::FsyncError)?;
    let during = run_sync();
    let hits = disks.heal(id)?;
    let during = during?;
    let after = run_sync()?;

    match (hits, Ending::of(&during), Ending::of(&after)) {
        (1.., Ending::Code(1), Ending::Code(0)) => {
            Ok("`sync` failed with EIO until healed, as expected".to_owned())
        }
        _ => probe_failure(format!(
            "expected `sync` to fail only during the fault; got {} during it ({hits} calls hit it) \
         and {} after the heal",
            during.status, after.status
        )),
    }
}
