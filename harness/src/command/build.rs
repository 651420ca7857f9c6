//! Determines which build of its target a plan would test on this machine.

use crate::failure::Failure;
use crate::plan::Plan;
use crate::target::Targets;
use crate::target::build::{Build, Digest, checksum};
use crate::target::parts::Parts;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The environment variables that name the commit under test, in order of precedence: set by the
/// user, by GitHub Actions and by GitLab.
const COMMIT_VARIABLES: [&str; 3] = ["ORDEAL_COMMIT", "GITHUB_SHA", "CI_COMMIT_SHA"];

/// Returns the build that a run of `plan` would record. This executes the target's `version`
/// command, so the plan must have been admitted.
///
/// # Errors
/// If an image of the target is unavailable.
pub(super) fn of_plan(plan: &Plan, targets: &Targets) -> Result<Build, Failure> {
    let mut plan = plan.clone();
    if let Some(system) = &mut plan.cluster.system {
        system.fetch_images().map_err(Failure::usage)?;
    }
    Ok(identify(&plan, &plan.resolve_target(targets)))
}

/// Returns the build of `parts`, which are the target of `plan`. Its images must have been fetched.
pub(super) fn identify(plan: &Plan, parts: &Parts) -> Build {
    let version = parts.programs.installed_version();
    let node_binary = plan.cluster.node_binary.as_deref();
    Build {
        version: version.or_else(|| parts.target.version()),
        commit: commit(plan.target_file().or(node_binary)),
        digest: digest(plan),
    }
}

fn digest(plan: &Plan) -> String {
    let mut digest = Digest::default();
    if let Some(system) = &plan.cluster.system {
        digest = system.files_digest();
        for (name, path) in system.installed_files(&plan.cluster.options) {
            digest.add_text(&name);
            digest.add_file(&path);
        }
    } else if let Some(binary) = &plan.cluster.node_binary {
        digest.add_file(binary);
    } else {
        digest.add_checksum(own_checksum());
    }
    digest.finish()
}

/// Returns the checksum of this program, which contains the targets that are written in Rust.
fn own_checksum() -> u64 {
    static CHECKSUM: AtomicU64 = AtomicU64::new(0);
    if CHECKSUM.load(Relaxed) == 0 {
        CHECKSUM.store(checksum("/proc/self/exe".as_ref()).unwrap_or(0), Relaxed);
    }
    CHECKSUM.load(Relaxed)
}

/// Returns the commit that the environment names, or else that of the repository that has `file`.
fn commit(file: Option<&Path>) -> Option<String> {
    let variables = COMMIT_VARIABLES.iter().map(std::env::var);
    let named = variables.flatten().find(|commit| !commit.is_empty());
    named.or_else(|| checked_out_commit(file?.parent()?))
}

fn checked_out_commit(directory: &Path) -> Option<String> {
    let mut git = Command::new("git");
    git.arg("-C").arg(directory);
    git.args(["rev-parse", "--verify", "--quiet", "HEAD"]);
    git.stdin(Stdio::null()).stderr(Stdio::null());
    let output = git.output().ok().filter(|git| git.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}
