//! The tests that enter a sandbox. That requires a single-threaded process, which libtest does not
//! provide, so each module lists its tests for the [`runner`].
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod conformance;
mod disk;
mod doctor;
mod injection;
mod instruments;
mod localhost;
mod network;
mod power;
mod process;
mod relay;
mod runner;
mod sandbox;
mod shaping;
mod support;

use std::process::ExitCode;

fn main() -> ExitCode {
    // `.ci/netem` passes this flag.
    if std::env::args().any(|arg| arg == "--netem") {
        return runner::main(&conformance::netem_cases());
    }
    let modules = [
        conformance::cases(),
        disk::cases(),
        doctor::cases(),
        injection::cases(),
        instruments::cases(),
        localhost::cases(),
        network::cases(),
        power::cases(),
        process::cases(),
        relay::cases(),
        sandbox::cases(),
        shaping::cases(),
    ];
    runner::main(&Vec::from_iter(modules.into_iter().flatten()))
}
