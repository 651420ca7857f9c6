//! The node's integration tests. Most wait for real processes, and some need programs that a
//! machine may lack, so each module lists its tests for the [`runner`] instead of libtest.

#![allow(clippy::unwrap_used, reason = "tests panic on unexpected errors")]
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "these tests start processes, poll them and modify their files"
)]

/// Lists a module's test functions. A long test adds `: SECONDS`, and one that needs the machine to
/// itself adds `=> last`.
macro_rules! cases {
    ($($name:ident $(: $seconds:literal)? $(=> $last:ident)?),+ $(,)?) => {
        vec![$(
            crate::Case::test(concat!(module_path!(), "::", stringify!($name)), $name)
                $(.lasting($seconds))? $(.$last())?
        ),+]
    };
}

mod cluster;
mod coverage;
mod datadriven;
mod inputs;
mod mode_simulation;
mod purity;
#[path = "../../../nemesis/tests/sandboxed/runner.rs"]
#[allow(dead_code, reason = "the nemesis's tests use the rest")]
mod runner;
mod seeds;
mod simulation;
mod storage;

use std::process::ExitCode;

use runner::Case;

fn main() -> ExitCode {
    let modules = [
        cluster::cases(),
        cluster::admin::cases(),
        cluster::machine::cases(),
        cluster::membership::cases(),
        cluster::mode::cases(),
        cluster::readme::cases(),
        cluster::refusal::cases(),
        cluster::routing::cases(),
        cluster::session::cases(),
        cluster::starting::cases(),
        cluster::trace::cases(),
        coverage::cases(),
        datadriven::cases(),
        mode_simulation::cases(),
        purity::cases(),
        simulation::cases(),
        storage::cases(),
    ];
    runner::main(&Vec::from_iter(modules.into_iter().flatten()))
}
