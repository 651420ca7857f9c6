//! What makes disks fail here, and the probe of calls that wait for an answer.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
};

use nix::mount::{MntFlags, MsFlags, mount, umount2};

use super::{Row, examine};
use crate::{
    disk::{DiskBackend, DiskChoice, DiskWanted, Disks, SeccompDisks},
    fault::{Ailment, FaultClass, disk::probe::mount_point},
    network::{Switch, SwitchOptions},
    probe::{N1, ProbeBudget, ProbeError, ProbeResult, cannot, command, in_time},
    process::{Lifecycle, Processes, State},
    sandbox::Sandbox,
    schedule::Schedule,
};

pub(super) const MECHANISM: &str = "calls that wait for an answer, by a seccomp filter";
const PROBE: &str = "`sync` a directory, see it fail with EIO, heal, `sync` it";
const WANTS: &str = "a filter of calls cannot take back what is on a disk: it takes FUSE \
                     (`--disk fuse`)";

/// Chooses what makes disks fail for a schedule, and tries all that the schedule needs of disks
/// with it. Where a row says no, the schedule cannot be run here as it was asked for. `None`: the
/// schedule leaves disks alone.
pub fn choose_disk(
    inside: &Sandbox,
    wanted: DiskWanted,
    schedule: &Schedule,
) -> (Option<DiskChoice>, Vec<Row>) {
    let mut classes = schedule.classes();
    classes.retain(|class| class.needs_disk());
    let choice = |backend, why: &str| {
        let why = why.to_owned();
        Some(DiskChoice { backend, why })
    };
    if classes.is_empty() {
        return (None, Vec::new());
    }
    let takes_fuse = schedule.ailments().into_iter().any(Ailment::takes_fuse);
    if wanted == DiskWanted::Seccomp {
        let rows = classes
            .into_iter()
            .map(|class| of_class(inside, class, takes_fuse));
        return (choice(DiskBackend::Seccomp, "as asked for"), rows.collect());
    }
    let mut rows = examine(inside, &classes);
    let missing = rows.iter().find(|row| !row.is_available());
    let why = match (wanted, missing) {
        (DiskWanted::Fuse, _) => return (choice(DiskBackend::Fuse, "as asked for"), rows),
        (_, None) => {
            let why = "it can do all that is planned, as was tried here";
            return (choice(DiskBackend::Fuse, why), rows);
        }
        (_, Some(row)) => format!("there is no FUSE here: {}", row.summary()),
    };
    if classes == BTreeSet::from([FaultClass::Disk]) && !takes_fuse {
        let row = examine_seccomp(inside);
        if row.is_available() {
            return (choice(DiskBackend::Seccomp, &why), vec![row]);
        }
        rows.push(row);
    }
    (choice(DiskBackend::Fuse, "nothing else can do it"), rows)
}

fn of_class(inside: &Sandbox, class: FaultClass, takes_fuse: bool) -> Row {
    if class == FaultClass::Disk && !takes_fuse {
        return examine_seccomp(inside);
    }
    Row {
        fault: class,
        ..row(Err(WANTS.to_owned()))
    }
}

pub(super) fn examine_seccomp(inside: &Sandbox) -> Row {
    row(in_time(|budget| {
        let switch = Switch::create(inside, 1, &SwitchOptions::default())?;
        attempt(&switch, budget)
    }))
}

fn row(result: Result<String, String>) -> Row {
    Row {
        fault: FaultClass::Disk,
        backend: None,
        effects: Vec::new(),
        mechanism: MECHANISM,
        probe: PROBE.to_owned(),
        result,
    }
}

/// A directory in memory that nobody else sees: what others write to a disk makes `sync` slow.
struct Scratch(&'static Path);

impl Scratch {
    fn mount() -> Result<Self, ProbeError> {
        let (mount_point, none) = (mount_point()?, None::<&str>);
        let mounted = mount(
            Some("ordeal"),
            mount_point,
            Some("tmpfs"),
            MsFlags::empty(),
            none,
        );
        let cannot = |errno| ProbeError::Failed(format!("no file system in memory: {errno}"));
        mounted.map_err(cannot).map(|()| Self(mount_point))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // It is ours and there.
        let _ = umount2(self.0, MntFlags::MNT_DETACH);
    }
}

fn attempt(switch: &Switch, budget: &ProbeBudget) -> ProbeResult {
    let scratch = Scratch::mount()?;
    let paths = BTreeMap::from([(N1, scratch.0.to_owned())]);
    let ailments = BTreeSet::from([Ailment::FsyncError]);
    let disks = Arc::new(SeccompDisks::new(paths, &ailments)?);

    let filter = Arc::clone(&disks);
    let processes = Processes::prepared(
        switch,
        BTreeMap::from([(N1, command("sync", &[scratch.0]))]),
        |_| {},
        Some(Arc::new(move |node, command| filter.filter(node, command))),
    );
    let ends_with = || {
        processes.start(N1)?;
        let ended = || matches!(processes.state(N1), State::Died(_));
        budget.until("`sync` did not end", ended)?;
        match processes.state(N1) {
            State::Died(death) => Ok(death.status),
            other => cannot(format!("`sync` is {other:?}")),
        }
    };
    let id = disks.install(N1, Ailment::FsyncError)?;
    let during = ends_with();
    let met = disks.heal(id)?;
    let (during, after) = (during?, ends_with()?);
    match (met, during.as_str(), after.as_str()) {
        (1.., "exit status: 1", "exit status: 0") => {
            Ok("failed with EIO, and not after the heal".to_owned())
        }
        _ => cannot(format!(
            "{met} calls met it; `sync`: {during}, after the heal {after}"
        )),
    }
}
