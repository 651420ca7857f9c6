//! The probe of clocks: a program that nobody prepared tells a wrong time, and then a right one.

use std::{collections::BTreeMap, fs::File, io::Read, os::fd::AsRawFd, sync::Arc};

use nix::sys::memfd::{MFdFlags, memfd_create};

use crate::{
    clock::{Clocks, VdsoClocks, now_ns},
    fault::Skew,
    probe::{N1, Probe, ProbeError, ProbeResult, ProbeRig, command},
    process::{Lifecycle, Processes, SpawnOptions, State},
};

pub(crate) const CLOCK: Probe = Probe {
    mechanism: "code in the vdso of each process, put there before it runs (x86_64)",
    description: "let `date` start with a clock that is an hour ahead, read what it prints",
    attempt: an_hour_ahead,
};

const HOUR_S: i64 = 3600;

/// What `date` prints with a clock that is an hour ahead, and with one that is right again.
fn an_hour_ahead(rig: &ProbeRig<'_>) -> ProbeResult {
    // In memory, and under no name that anybody else has.
    let log = memfd_create(c"date", MFdFlags::MFD_CLOEXEC);
    let log =
        log.map_err(|errno| ProbeError::Failed(format!("no memory for its words: {errno}")))?;
    let mut log = File::from(log);
    let clocks = Arc::new(VdsoClocks::new([N1]));
    let mut command = command("date", &["+%s"]);
    command.log = format!("/proc/self/fd/{}", log.as_raw_fd()).into();
    let commands = BTreeMap::from([(N1, command)]);
    let options = SpawnOptions {
        prepare: None,
        clocks: Some(Arc::clone(&clocks)),
    };
    let processes = Processes::fitted(rig.switch, commands, |_| {}, &options);
    let hour = Skew::Offset {
        ns: HOUR_S * 1_000_000_000,
    };
    for (skew, ahead_s) in [(Some(hour), HOUR_S), (None, 0)] {
        let set = clocks.set(N1, skew);
        set.map_err(|error| ProbeError::Failed(error.to_string()))?;
        let before_s = now_s();
        processes.start(N1)?;
        // It ends by itself, which of a node would be a finding.
        let has_ended = || matches!(processes.state(N1), State::Died(_));
        rig.budget.until("`date` did not end", has_ended)?;
        let mut said = String::new();
        log.read_to_string(&mut said)?;
        let told = said.trim().parse::<i64>();
        let told = told.map_err(|_| ProbeError::Failed(format!("`date +%s` printed `{said}`")))?;
        if !(before_s..=now_s()).contains(&(told - ahead_s)) {
            let was = told - now_s();
            let why = format!("`date` was {was} s ahead, and was to be {ahead_s} s");
            return Err(ProbeError::Failed(why));
        }
    }
    Ok("an hour ahead, and right after the heal".to_owned())
}

fn now_s() -> i64 {
    now_ns() / 1_000_000_000
}
