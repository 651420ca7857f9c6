//! A probe: how a class of faults is tried.

mod budget;
mod sockets;

pub(crate) use self::{
    budget::{ProbeBudget, ProbeError, in_time},
    sockets::ProbeSockets,
};
use crate::{network::Switch, node::Node, process::NodeCommand, sandbox::Sandbox};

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
    pub(crate) attempt: fn(&Sandbox, &Switch, &ProbeBudget) -> ProbeResult,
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
