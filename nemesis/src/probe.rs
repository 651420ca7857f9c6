//! A probe: how a class of faults is tried.

mod budget;
mod sockets;

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use self::{
    budget::{ProbeBudget, ProbeError, in_time},
    sockets::ProbeSockets,
};
use crate::{
    network::Switch,
    node::Node,
    process::{Lifecycle, NodeCommand, ProcessError, Processes},
    sandbox::Sandbox,
    shaping::PacketEffect,
};

/// Whom it is tried on.
pub(crate) const N1: Node = Node(1);

/// What a probe has found, or why it has not.
pub(crate) type ProbeResult = Result<String, ProbeError>;

/// One class of faults, done to something that was started for it.
pub(crate) struct Probe {
    /// By which means the faults are injected.
    pub(crate) mechanism: &'static str,
    /// How they are tried, in a few words.
    pub(crate) description: &'static str,
    pub(crate) attempt: fn(&ProbeRig<'_>) -> ProbeResult,
}

/// What a probe is given: a scratch network with n1 in it, and its time.
pub(crate) struct ProbeRig<'a> {
    pub(crate) sandbox: &'a Sandbox,
    pub(crate) switch: &'a Switch,
    pub(crate) budget: &'a ProbeBudget,
    /// Which effects on packets are to be tried.
    pub(crate) effects: &'a BTreeSet<PacketEffect>,
}

impl ProbeRig<'_> {
    /// Starts a program as n1.
    pub(crate) fn start(&self, program: &str, args: &[&str]) -> Result<Processes, ProcessError> {
        let commands = BTreeMap::from([(N1, command(program, args))]);
        let processes = Processes::new(self.switch, commands, |_| {});
        processes.start(N1)?;
        Ok(processes)
    }

    /// Starts an n1 that does nothing.
    pub(crate) fn sleeper(&self) -> Result<Processes, ProcessError> {
        self.start("sleep", &["60"])
    }
}

/// A program for a probe to run, whose output goes nowhere.
pub(crate) fn command(program: &str, args: &[impl AsRef<std::ffi::OsStr>]) -> NodeCommand {
    NodeCommand {
        program: program.into(),
        args: args.iter().map(Into::into).collect(),
        env: Vec::new(),
        cwd: "/".into(),
        log: "/dev/null".into(),
    }
}

/// The end of a probe that saw something other than it should.
pub(crate) fn cannot<T>(why: impl Into<String>) -> Result<T, ProbeError> {
    Err(ProbeError::Failed(why.into()))
}
