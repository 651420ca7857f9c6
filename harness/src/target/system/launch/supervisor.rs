//! Supervises the processes of a node, so that they stop together.

use super::super::description::StopSignal;
use super::children::{exit_code, reap_child, signal_all, supervised_signals};
use super::{Launch, spawn_error};
use nix::sys::signal::Signal;
use nix::sys::wait::WaitStatus;
use nix::unistd::Pid;
use ordeal_nemesis::internal::spawn_unblocked;
use std::io;
use std::process::ExitCode;

impl Launch {
    /// Returns the signal that makes the main process shut down.
    fn stop_signal(&self) -> io::Result<Signal> {
        match (&self.inside, self.stop_signal) {
            (Some(image), StopSignal::Term) => image.stop_signal.clone().map_err(io::Error::other),
            (_, signal) => Ok(signal.into()),
        }
    }

    /// Runs all processes until one exits or a stop signal arrives, and then stops the rest.
    pub(super) fn supervise(&self) -> io::Result<ExitCode> {
        // Block the signals before starting any process, so that none is missed.
        let signals = supervised_signals();
        let stop_signal = self.stop_signal()?;
        signals.thread_block()?;
        let mut running: Vec<(Pid, &str)> = Vec::new();
        for (name, args) in &self.programs {
            let child = spawn_unblocked(self.command(args));
            let child = child.map_err(|error| spawn_error(args, &error))?;
            let pid = i32::try_from(child.id()).expect("a process ID fits in an i32");
            running.push((Pid::from_raw(pid), name));
        }
        let main_pid = running[0].0;
        let mut code = None;
        let mut is_stopping = false;
        loop {
            let signal = signals.wait()?;
            if signal != Signal::SIGCHLD && !is_stopping {
                is_stopping = true;
                // The main process may need its sidecars in order to shut down.
                signal_all(&running[..1], stop_signal);
            }
            while let Some((pid, status)) = reap_child()? {
                let Some(index) = running.iter().position(|(running, _)| *running == pid) else {
                    continue;
                };
                let (_, name) = running.remove(index);
                if !is_stopping {
                    let is_job = self.inside.is_some() && status == WaitStatus::Exited(pid, 0);
                    let hint = if is_job {
                        "; if it is a job, set `one_shot = true`"
                    } else {
                        ""
                    };
                    // For a lone server, this line would only hide its last output.
                    if is_job || self.programs.len() > 1 {
                        let code = exit_code(status);
                        println!("ordeal launch: {name} exited unexpectedly with {code}{hint}");
                    }
                    is_stopping = true;
                    code = Some(exit_code(status));
                    signal_all(&running, Signal::SIGTERM);
                } else if pid == main_pid && code.is_none() {
                    code = Some(self.exit_code_after_stop(status, stop_signal));
                    signal_all(&running, stop_signal);
                }
            }
            if running.is_empty() {
                return Ok(ExitCode::from(code.unwrap_or(0)));
            }
        }
    }

    /// Maps the wait status of a process to the launcher's exit code. A graceful stop is 0.
    fn exit_code_after_stop(&self, status: WaitStatus, stop_signal: Signal) -> u8 {
        match status {
            WaitStatus::Exited(_, code) if self.stop_codes.contains(&code) => 0,
            WaitStatus::Signaled(_, signal, _) if signal == stop_signal => 0,
            status => exit_code(status),
        }
    }
}
