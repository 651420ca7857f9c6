//! Probes, which test whether a fault class can be injected on this machine.

mod budget;
mod sockets;

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use self::{
    budget::{ProbeBudget, ProbeError, split_remedy, with_retry},
    sockets::{ProbeSockets, listen},
};
use crate::{
    network::Network,
    node::Node,
    process::{Lifecycle, NodeCommand, ProcessError, Processes},
    sandbox::Sandbox,
    shaping::PacketEffect,
};

/// The node on which probes inject their faults.
pub(crate) const N1: Node = Node(1);

/// The effect that a probe observed, or the reason why it failed.
pub(crate) type ProbeResult = Result<String, ProbeError>;

/// A test that injects one class of faults into a temporary process, network or disk.
pub(crate) struct Probe {
    /// The mechanism that injects the faults, as printed by `ordeal doctor`.
    pub(crate) mechanism: &'static str,
    /// A short description of the test, as printed by `ordeal doctor`.
    pub(crate) description: &'static str,
    pub(crate) attempt: fn(&ProbeContext<'_>) -> ProbeResult,
}

/// The environment of a probe: a temporary network with the single node n1, and a time budget.
pub(crate) struct ProbeContext<'a> {
    /// The sandbox, unless the machine forbids namespaces.
    pub(crate) sandbox: Option<&'a Sandbox>,
    pub(crate) network: &'a dyn Network,
    pub(crate) budget: &'a ProbeBudget,
    /// The packet effects to test.
    pub(crate) effects: &'a BTreeSet<PacketEffect>,
}

impl ProbeContext<'_> {
    /// Starts `program` with `args` as node n1.
    pub(crate) fn start(&self, program: &str, args: &[&str]) -> Result<Processes, ProcessError> {
        let commands = BTreeMap::from([(N1, command(program, args))]);
        let processes = Processes::new(self.network, commands, |_| {});
        processes.start(N1)?;
        Ok(processes)
    }

    /// Starts an idle process as node n1.
    pub(crate) fn sleeper(&self) -> Result<Processes, ProcessError> {
        self.start("sleep", &["60"])
    }
}

/// Returns a node command that runs `program` with `args` and discards its output.
pub(crate) fn command(program: &str, args: &[impl AsRef<std::ffi::OsStr>]) -> NodeCommand {
    NodeCommand {
        program: program.into(),
        args: args.iter().map(Into::into).collect(),
        env: Vec::new(),
        cwd: "/".into(),
        log: "/dev/null".into(),
    }
}

/// Returns a probe failure for an unexpected observation.
pub(crate) fn probe_failure<T>(why: impl Into<String>) -> Result<T, ProbeError> {
    Err(ProbeError::Failed(why.into()))
}
