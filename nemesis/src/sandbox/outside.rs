//! The processes of a sandbox as the rest of the machine sees them, for example a debugger.

use std::{
    fs::{self, File},
    io,
    os::fd::AsRawFd,
};

use rustix::process::{Pid, PidfdFlags, pidfd_open};
use serde::Serialize;

/// The machine's `/proc`, which a sandbox hides behind its own.
#[derive(Debug)]
pub struct OutsideView(File);

/// A process, as seen from outside the sandbox.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct OutsideProcess {
    /// Its id in the pid namespace of the user's shell.
    pub pid: u32,
    /// The name of its program.
    pub name: String,
    /// Whether a debugger is attached to it.
    pub has_debugger: bool,
}

impl OutsideView {
    /// Opens the view. Call this before entering the sandbox.
    ///
    /// # Errors
    ///
    /// Fails if `/proc` cannot be opened.
    pub fn open() -> io::Result<Self> {
        File::open("/proc").map(Self)
    }

    /// Returns the process that has the id `inside` in the sandbox, unless it has exited.
    pub fn process(&self, inside: u32) -> Option<OutsideProcess> {
        let pidfd = pidfd_open(Pid::from_raw(inside.cast_signed())?, PidfdFlags::empty()).ok()?;
        // Each `/proc` describes a pidfd in the terms of its own namespace.
        let description = self.read(&format!("self/fdinfo/{}", pidfd.as_raw_fd()))?;
        let pid = field(&description, "Pid:")?.parse().ok()?;
        let status = self.read(&format!("{pid}/status"))?;
        let tracer = field(&status, "TracerPid:")?;
        // The clock backend traces programs too, from a thread of this process.
        let is_own_tracer = || self.read(&format!("self/task/{tracer}/comm")).is_some();
        Some(OutsideProcess {
            pid,
            name: field(&status, "Name:")?.to_owned(),
            has_debugger: tracer != "0" && !is_own_tracer(),
        })
    }

    fn read(&self, path: &str) -> Option<String> {
        fs::read_to_string(format!("/proc/self/fd/{}/{path}", self.0.as_raw_fd())).ok()
    }
}

fn field<'a>(text: &'a str, label: &str) -> Option<&'a str> {
    let value = text.lines().find_map(|line| line.strip_prefix(label))?;
    Some(value.trim())
}
