//! What tests need from the machine. Each function here ends the current test, which is then
//! reported as ignored, if its prerequisite is missing.

use crate::{stderr, words};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

/// The payload with which a test unwinds if it cannot test anything. It holds the reason.
pub(crate) struct Ignored(pub(crate) String);

/// Ends the current test, which is then reported as ignored for this `reason`.
pub(crate) fn ignore(reason: String) -> ! {
    std::panic::resume_unwind(Box::new(Ignored(reason)))
}

/// Ends the current test because the machine lacks `name`. The test fails if `ORDEAL_REQUIRE` lists
/// that name or `all`, and is ignored otherwise.
#[track_caller]
pub(crate) fn missing(name: &str, reason: &str) -> ! {
    let required = std::env::var("ORDEAL_REQUIRE").unwrap_or_default();
    let mut required = required.split_whitespace();
    assert!(
        !required.any(|one| one == name || one == "all"),
        "ORDEAL_REQUIRE lists {name}, but it is missing: {reason}"
    );
    let reason = reason.trim().lines().last().unwrap_or_default();
    ignore(format!("needs {name}: {reason}"))
}

/// Requires the namespaces of a sandbox. The runner does this for every test with a cluster.
pub(crate) fn namespaces() {
    if let Some(error) = lack_of_namespaces() {
        missing("namespaces", error);
    }
}

/// Returns the reason why this user cannot create namespaces, if there is one.
pub(crate) fn lack_of_namespaces() -> Option<&'static str> {
    static ERROR: LazyLock<Option<String>> = LazyLock::new(|| {
        let mut command = Command::new("unshare");
        command.args(words(as_root()));
        command.args(["--net", "--pid", "--fork", "--mount-proc", "true"]);
        match command.output() {
            Ok(output) => (!output.status.success()).then(|| stderr(&output)),
            Err(error) => Some(format!("cannot run unshare: {error}")),
        }
    });
    ERROR.as_deref()
}

/// Returns the flags with which `unshare` gives this user the privileges of root.
pub(crate) fn as_root() -> &'static str {
    let is_root = nix::unistd::geteuid().is_root();
    if is_root { "" } else { "--map-root-user" }
}

pub(crate) fn root() {
    if !nix::unistd::geteuid().is_root() {
        missing("root", "run the tests with sudo");
    }
}

/// Requires simulated disks.
pub(crate) fn fuse() {
    let mut options = std::fs::File::options();
    if let Err(error) = options.read(true).write(true).open("/dev/fuse") {
        missing("fuse", &format!("cannot open /dev/fuse: {error}"));
    }
}

/// Requires the program `name`, and returns its path.
pub(crate) fn program(name: &str) -> PathBuf {
    let path = std::env::var("PATH").unwrap_or_default() + ":/usr/sbin:/sbin";
    let mut candidates = path.split(':').map(|at| Path::new(at).join(name));
    let found = candidates.find(|candidate| candidate.is_file());
    found.unwrap_or_else(|| missing(name, "it is not installed"))
}

pub(crate) fn python() {
    program("python3");
}

/// Returns the `PATH` for programs under test. If `python3` is a version manager's shim, which
/// takes ten times as long to start as the system's Python, the system's directory comes first.
pub(crate) fn path() -> &'static str {
    static PATH: LazyLock<String> = LazyLock::new(|| {
        let path = std::env::var("PATH").unwrap_or_default();
        let has_python = |directory: &&str| Path::new(directory).join("python3").is_file();
        let first = path.split(':').find(has_python);
        if first.is_some_and(|directory| directory.ends_with("/shims")) {
            format!("/usr/bin:{path}")
        } else {
            path
        }
    });
    &PATH
}

/// Requires the example `name` of this package, and returns its path. Cargo builds examples for a
/// package's whole test suite, but not for `--test cli` alone.
pub(crate) fn example(name: &str) -> PathBuf {
    let binary = Path::new(env!("CARGO_BIN_EXE_ordeal"));
    let program = binary.with_file_name("examples").join(name);
    if !program.exists() {
        missing("examples", "cargo build --workspace --examples");
    }
    program
}
