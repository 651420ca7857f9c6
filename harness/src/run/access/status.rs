//! The prompt's command `status`, which shows the nodes, the active faults and the throughput.

use super::Access;
use crate::prompt::Reply;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::OutsideProcess;
use ordeal_nemesis::process::{Lifecycle as _, State};
use serde::Serialize;
use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

/// Operations are counted for half a second. This factor turns that count into a rate.
const SAMPLES_PER_SECOND: u32 = 2;

/// The state of one node.
#[derive(Serialize)]
struct NodeLine {
    node: Node,
    /// Its role in the target's description, if that has several.
    target_role: Option<String>,
    address: SocketAddr,
    state: &'static str,
    /// The role that it reports, or `None` if it does not respond.
    role: Option<String>,
    term: Option<u64>,
    processes: Vec<OutsideProcess>,
}

impl fmt::Display for NodeLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let role = match (&self.role, self.term) {
            (Some(role), Some(term)) => format!("{role}, term {term}"),
            (Some(role), None) => role.clone(),
            (None, _) => "silent".to_owned(),
        };
        let Self { node, state, .. } = self;
        write!(f, "{node} ")?;
        if let Some(name) = &self.target_role {
            write!(f, "{name:<12} ")?;
        }
        write!(f, "{role:<20} {state:<8} {}", self.address)?;
        for process in &self.processes {
            write!(f, "  pid {}", process.pid)?;
            if self.processes.len() > 1 {
                write!(f, " ({})", process.name)?;
            }
        }
        Ok(())
    }
}

/// Describes each node, the active faults and the current rate of operations.
pub(super) fn status(access: &Access) -> Reply {
    let rates = measure_rates(access);
    let nodes = Vec::from_iter(
        access
            .used_nodes()
            .into_iter()
            .map(|node| line_of(access, node)),
    );
    let faults = access.live.active_faults();

    let mut lines = Vec::from_iter(nodes.iter().map(NodeLine::to_string));
    lines.push(if faults.is_empty() {
        "no active faults".to_owned()
    } else {
        format!("active faults: {}", faults.join(" · "))
    });
    if let Some([ok, fail, info]) = rates {
        lines.push(format!("{ok} ok/s, {fail} fail/s, {info} info/s"));
    }
    Reply::ok(lines.join("\n"))
        .with("nodes", nodes)
        .with("faults", faults)
        .with("ok_per_second", rates.map(|[ok, ..]| ok))
}

/// Returns the `ok`, `fail` and `info` completions per second, if there are clients.
fn measure_rates(access: &Access) -> Option<[u64; 3]> {
    if access.frozen_reports.is_some() || !access.plan.capabilities().has_history {
        return None;
    }
    let before = access.counters.read();
    std::thread::sleep(Duration::from_secs(1) / SAMPLES_PER_SECOND);
    let after = access.counters.read();
    let rate = |kind: usize| (after[kind] - before[kind]) * u64::from(SAMPLES_PER_SECOND);
    Some(std::array::from_fn(rate))
}

fn line_of(access: &Access, node: Node) -> NodeLine {
    // In a paused run, the nodes are frozen and cannot respond, so show their last status.
    let report = match &access.frozen_reports {
        Some(reports) => reports.get(&node).cloned(),
        None => access.cluster.view(node),
    };
    let (role, term) = report.map(|report| (report.role, report.term)).unzip();
    let topology = access.plan.cluster.topology();
    NodeLine {
        node,
        target_role: (topology.roles.len() > 1).then(|| topology.role_of(node).name.clone()),
        address: access.address_of(node),
        state: match access.nodes.state(node) {
            State::Running { .. } => "running",
            State::Paused { .. } if access.frozen_reports.is_some() => "frozen",
            State::Paused { .. } => "paused",
            State::Absent | State::Ended { .. } => "down",
            State::Died(_) => "exited",
        },
        role,
        term: term.filter(|term| *term > 0),
        processes: access.processes_of(node),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_names_the_role_in_the_target() {
        let line = NodeLine {
            node: Node(1),
            target_role: Some("store".to_owned()),
            address: ([10, 77, 0, 1], 80).into(),
            state: "down",
            role: None,
            term: None,
            processes: Vec::new(),
        };
        assert!(line.to_string().starts_with("n1 store "), "{line}");
    }
}
