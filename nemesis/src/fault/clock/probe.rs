//! Tests whether this machine supports clock faults: an unmodified program must print a skewed
//! time, and then the correct one.

use std::{collections::BTreeMap, fs::File, io::Read, os::fd::AsRawFd, sync::Arc};

use nix::sys::memfd::{MFdFlags, memfd_create};

use crate::{
    clock::{Clocks, VdsoClocks, now_ns},
    fault::Skew,
    probe::{N1, Probe, ProbeContext, ProbeError, ProbeResult, command},
    process::{Lifecycle, Processes, SpawnOptions, State},
};

pub(crate) const CLOCK: Probe = Probe {
    mechanism: "vDSO patched in each process before it starts (x86_64)",
    description: "run `date` with its clock an hour ahead and check its output",
    attempt: check_skew,
};

const HOUR_S: i64 = 3600;

/// Runs `date` with its clock an hour ahead, then with the clock reset, and checks both outputs.
fn check_skew(context: &ProbeContext<'_>) -> ProbeResult {
    // An anonymous in-memory file cannot collide with any other file.
    let log = memfd_create(c"date", MFdFlags::MFD_CLOEXEC);
    let log = log.map_err(ProbeError::of("failed to create an in-memory log file"))?;
    let mut log = File::from(log);

    let clocks = Arc::new(VdsoClocks::new([N1]));
    let mut command = command("date", &["+%s"]);
    command.log = format!("/proc/self/fd/{}", log.as_raw_fd()).into();
    let commands = BTreeMap::from([(N1, command)]);
    let options = SpawnOptions {
        prepare: None,
        clocks: Some(Arc::clone(&clocks)),
    };
    let processes = Processes::with_options(context.network, commands, |_| {}, &options);

    let hour = Skew::Offset {
        ns: HOUR_S * 1_000_000_000,
    };
    for (skew, ahead_s) in [(Some(hour), HOUR_S), (None, 0)] {
        let set = clocks.set(N1, skew);
        set.map_err(|error| ProbeError::Failed(error.to_string()))?;

        let before_s = now_s();
        processes.start(N1)?;
        // `date` exits on its own, which the supervisor records as an unplanned exit.
        let has_exited = || matches!(processes.state(N1), State::Died(_));
        context.budget.until("`date` did not exit", has_exited)?;

        let mut output = String::new();
        log.read_to_string(&mut output)?;
        let printed_s = output.trim().parse::<i64>();
        let printed_s =
            printed_s.map_err(|_| ProbeError::Failed(format!("`date +%s` printed `{output}`")))?;
        // Without the skew, the printed time must lie between the start of `date` and now.
        if !(before_s..=now_s()).contains(&(printed_s - ahead_s)) {
            let actual_s = printed_s - now_s();
            let reason = format!("`date` was {actual_s} s ahead, expected {ahead_s} s");
            return Err(ProbeError::Failed(reason));
        }
    }
    Ok("`date` was one hour ahead during the fault and correct after healing".to_owned())
}

fn now_s() -> i64 {
    now_ns() / 1_000_000_000
}
