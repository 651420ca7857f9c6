//! Runs a command on a pseudo-terminal, and types as a person would.

use crate::script::wait_until;
use nix::fcntl::OFlag;
use nix::pty::{PtyMaster, grantpt, posix_openpt, ptsname_r, unlockpt};
use ordeal_nemesis::internal::control_terminal_before_exec;
use std::fs::File;
use std::io::{Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::process::{Child, Command};

pub(crate) const CTRL_C: &str = "\x03";
pub(crate) const UP: &str = "\x1b[A";

/// A command and its controlling terminal. Dropping it kills the command.
pub(crate) struct Terminal {
    child: Child,
    master: Option<PtyMaster>,
    /// The output after the last text that was expected.
    unread: Vec<u8>,
}

impl Terminal {
    pub(crate) fn start(mut command: Command) -> Self {
        let flags = OFlag::O_RDWR | OFlag::O_NOCTTY | OFlag::O_CLOEXEC;
        let master = posix_openpt(flags | OFlag::O_NONBLOCK).unwrap();
        grantpt(&master).unwrap();
        unlockpt(&master).unwrap();
        let mut options = File::options();
        options.read(true).write(true).custom_flags(flags.bits());
        let open = || options.open(ptsname_r(&master).unwrap()).unwrap();
        command.stdin(open()).stdout(open()).stderr(open());
        control_terminal_before_exec(&mut command);
        Terminal {
            child: command.env("TERM", "xterm").spawn().unwrap(),
            master: Some(master),
            unread: Vec::new(),
        }
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn press(&mut self, keys: &str) {
        let master = self.master.as_mut().unwrap();
        master.write_all(keys.as_bytes()).unwrap();
    }

    /// Waits for `text`, and returns the output before it.
    #[track_caller]
    pub(crate) fn expect(&mut self, text: &str) -> String {
        wait_until(text, || self.read().contains(text));
        let output = self.read();
        let (before, after) = output.split_once(text).unwrap();
        self.unread = after.into();
        before.to_owned()
    }

    /// Waits for the prompt, enters `line`, and waits for `reply`.
    #[track_caller]
    pub(crate) fn enter(&mut self, line: &str, reply: &str) {
        self.expect("> ");
        self.press(&format!("{line}\r"));
        self.expect(reply);
    }

    pub(crate) fn close(&mut self) {
        self.master = None;
    }

    /// Waits for the command, and returns its exit code.
    pub(crate) fn exit_code(&mut self) -> Option<i32> {
        wait_until("the exit", || {
            self.read();
            self.child.try_wait().unwrap().is_some()
        });
        self.child.wait().unwrap().code()
    }

    fn read(&mut self) -> String {
        if let Some(master) = &mut self.master {
            // The read ends with an error once it would block.
            drop(master.read_to_end(&mut self.unread));
        }
        String::from_utf8_lossy(&self.unread).into_owned()
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the terminal shows: {}", self.read());
        }
        drop(self.child.kill());
        drop(self.child.wait());
    }
}
