//! Replaces the vDSO patch and the system call handler of clock faults on architectures other than
//! x86_64. Patching a process always fails, and no calls are intercepted.

use std::{convert::Infallible, io, os::fd::OwnedFd, process::Command, sync::Arc};

use super::{NodeClock, SkewParameters};
use crate::{
    intercept::Interceptor,
    sys::{CallRule, Syscall},
};

/// An uninhabited type, because no process can be patched.
#[derive(Debug)]
pub(super) struct PatchedProcess(Infallible);

pub(super) fn trace(_: &mut Command) {}

impl PatchedProcess {
    pub(super) fn adopt(_: u32, _: &SkewParameters) -> Result<Self, String> {
        Err("clock faults are supported on x86_64 only; remove them from the plan".to_owned())
    }

    pub(super) fn find(_: i32, _: i32) -> Option<Self> {
        None
    }

    pub(super) fn write(&self, _: &SkewParameters) -> io::Result<()> {
        match self.0 {}
    }

    pub(super) fn read(&self) -> io::Result<SkewParameters> {
        match self.0 {}
    }
}

impl Interceptor for Arc<NodeClock> {
    fn rules(&self) -> Vec<CallRule> {
        Vec::new()
    }

    fn handle(&mut self, _: &OwnedFd, _: &Syscall) {}
}

pub(super) fn interceptor(clock: Arc<NodeClock>) -> Box<dyn Interceptor> {
    Box::new(clock)
}

pub(super) fn restart_waits(_: Vec<Syscall>) -> io::Result<()> {
    Ok(())
}
