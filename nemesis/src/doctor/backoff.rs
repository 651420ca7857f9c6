//! Probes how quickly a TCP connection resumes after a partition, and whether the kernel can cap
//! the retransmission backoff.

use std::{fs, time::Duration};

use super::Row;
use crate::{
    fault::FaultClass,
    grudge::Grudge,
    network::{Backend, Network, OldConnection, Switch, SwitchOptions},
    probe::{N1, ProbeBudget, ProbeError, ProbeResult, with_retry},
    sandbox::Sandbox,
};

/// The duration of the partition: long enough for at least one retransmission.
const PARTITION_DURATION: Duration = Duration::from_millis(300);

pub(super) const MECHANISM: &str = "TCP backoff cap (net.ipv4.tcp_rto_max_ms)";

/// Runs the probe, and returns its row for the output of `ordeal doctor`. The probe also passes on
/// a kernel without the cap, because a run then measures the backoff and allows for it.
pub(super) fn examine(sandbox: &Sandbox) -> Row {
    Row {
        fault: FaultClass::Partition,
        backend: Some(Backend::Switch),
        effects: Vec::new(),
        mechanism: MECHANISM,
        probe: "partition n1 from n2 for 300 ms, heal, wait for an open connection to resume"
            .to_owned(),
        result: with_retry(|budget| attempt(sandbox, budget)),
    }
}

fn attempt(sandbox: &Sandbox, budget: &ProbeBudget) -> ProbeResult {
    let switch = Switch::create(sandbox, 2, &SwitchOptions::default())?;
    let read_cap = || fs::read_to_string("/proc/sys/net/ipv4/tcp_rto_max_ms");

    let no_thread = ProbeError::of("cannot start a thread in n1's namespace");
    let cap_ms = switch.namespace(N1).run(read_cap).map_err(no_thread)?.ok();
    let resumed = time_to_resume(&switch, budget)?.as_millis();
    Ok(match cap_ms {
        Some(ms) if switch.bounds_tcp_backoff() => format!(
            "capped at {} ms; the connection resumed {resumed} ms after the heal",
            ms.trim()
        ),
        _ => format!(
            "the connection resumed {resumed} ms after the heal; the cap needs Linux 6.15, so \
             runs measure the backoff, record it with the fault and exclude it from recovery \
             time"
        ),
    })
}

/// Partitions n1 from n2 while one byte is in flight between them. Returns the time from the end of
/// the partition until that byte arrives.
fn time_to_resume(switch: &Switch, budget: &ProbeBudget) -> Result<Duration, ProbeError> {
    // A grudge is the set of links to block: here, those between n1 and the rest of two nodes.
    let grudge = Grudge::isolate(N1, 2);
    let connection = OldConnection::over(switch, &grudge);
    let mut connection = connection.ok_or_else(|| budget.timed_out("n1 did not connect to n2"))?;
    let cut = switch.cut(&grudge)?;
    let sent = connection.send();
    std::thread::sleep(PARTITION_DURATION);
    let dropped = switch.heal(cut)?;
    sent.map_err(ProbeError::of("cannot send during the partition"))?;
    if dropped.total() == 0 {
        return Err(budget.timed_out("the partition did not drop a packet"));
    }
    // After such a short partition, the next retransmission is at most one second away.
    let resumed = connection.await_resumption(3 * budget.wait);
    resumed.ok_or_else(|| budget.timed_out("the connection did not resume"))
}
