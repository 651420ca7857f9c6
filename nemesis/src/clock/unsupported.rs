//! A stub of `patch.rs` for architectures that have no skew code.

use std::{convert::Infallible, io, os::fd::OwnedFd, process::Command};

use super::{NodeClock, SkewParameters};
use crate::sys::{self, Syscall, SyscallReply};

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

impl NodeClock {
    pub(crate) fn follow(&self, listener: &OwnedFd, call: &Syscall) {
        let _ = sys::reply_to_syscall(listener, call.id, SyscallReply::Continue);
    }
}
