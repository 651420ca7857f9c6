//! What TCP does when a cut is healed: whether this kernel bounds how long it waits.

use std::{fs, time::Duration};

use super::Row;
use crate::{
    fault::FaultClass,
    grudge::Grudge,
    network::{Backend, Network, OldConnection, Switch, SwitchOptions},
    probe::{N1, ProbeBudget, ProbeError, ProbeResult, in_time},
    sandbox::Sandbox,
};

/// Long enough that what was sent into it is sent again at least once.
const CUT_FOR: Duration = Duration::from_millis(300);

pub(super) const MECHANISM: &str =
    "TCP's back-off after it: net.ipv4.tcp_rto_max_ms, else measured";

/// Missing nothing where the kernel cannot: then what it is about is measured.
pub(super) fn examine(inside: &Sandbox) -> Row {
    Row {
        fault: FaultClass::Partition,
        backend: Some(Backend::Switch),
        effects: Vec::new(),
        mechanism: MECHANISM,
        probe: "cut n1 off from n2 for 300 ms, heal, see a connection from before go on".to_owned(),
        result: in_time(|budget| attempt(inside, budget)),
    }
}

fn attempt(inside: &Sandbox, budget: &ProbeBudget) -> ProbeResult {
    let switch = Switch::create(inside, 2, &SwitchOptions::default())?;
    let read = || fs::read_to_string("/proc/sys/net/ipv4/tcp_rto_max_ms");

    let no_thread = |error| ProbeError::Failed(format!("no thread in n1's namespace: {error}"));
    let bound = switch.namespace(N1).run(read).map_err(no_thread)?.ok();
    let resumed = resumed(&switch, budget)?.as_millis();
    Ok(match bound.filter(|_| switch.bounds_tcp_backoff()) {
        Some(ms) => format!(
            "bounded to {} ms; the connection went on {resumed} ms after the heal",
            ms.trim()
        ),
        None => format!(
            "the connection went on {resumed} ms after the heal; this kernel does not bound it \
             (Linux 6.15 does): after a long cut it is measured, told in the proof, and recovery \
             counts from there"
        ),
    })
}

fn resumed(switch: &Switch, budget: &ProbeBudget) -> Result<Duration, ProbeError> {
    let grudge = Grudge::isolate(N1, 2);
    let old = OldConnection::over(switch, &grudge);
    let mut old = old.ok_or_else(|| budget.timed_out("no connection from n1 to n2 came about"))?;
    let cut = switch.cut(&grudge)?;
    let sent = old.send();
    std::thread::sleep(CUT_FOR);
    let healed = switch.heal(cut)?;
    let refused =
        |error| ProbeError::Failed(format!("nothing could be sent into the cut: {error}"));
    sent.map_err(refused)?;
    if healed.total() == 0 {
        return Err(budget.timed_out("what was sent did not meet the cut"));
    }
    // No attempt is further away than a second after so short a cut.
    let resumed = old.resumes(3 * budget.wait);
    resumed.ok_or_else(|| budget.timed_out("the connection did not go on"))
}
