//! Determines which build of its target a plan would test on this machine.
//!
//! A *build* identifies the code under test: a version, a commit, the uncommitted changes, and
//! checksums of the target's files. Results from different builds must not be combined.

mod repository;

use crate::config::span::Span;
use crate::failure::Failure;
use crate::plan::Plan;
use crate::target::Targets;
use crate::target::build::{Build, Checksum, Checksums, Digest};
use crate::target::parts::Parts;
use crate::target::system::installed_file;
use crate::verdict::Exit;
use parking_lot::Mutex;
use repository::Repository;
use std::time::Instant;

/// The environment variables that name the commit under test, in order of precedence: set by the
/// user, by GitHub Actions and by GitLab.
const COMMIT_VARIABLES: [&str; 3] = ["ORDEAL_COMMIT", "GITHUB_SHA", "CI_COMMIT_SHA"];

/// Returns the build with which a run of `plan` would start. This executes the target's `version`
/// command, so call it only after `approval::admit` has allowed the plan's commands.
///
/// # Errors
/// If an image of the target is unavailable, or that command uses up the `limit`.
pub(super) fn of_plan(
    plan: &Plan,
    targets: &Targets,
    limit: Option<Span>,
) -> Result<Build, Failure> {
    let mut plan = plan.clone();
    if let Some(system) = &mut plan.cluster.system {
        system.fetch_images().map_err(Failure::usage)?;
    }
    identify(&plan, &plan.resolve_target(targets), limit)
}

/// Returns the build of the target of `plan`. `parts` is that target in its resolved form, whose
/// images must have been fetched.
///
/// # Errors
/// If the target's `version` command uses up the `limit`.
pub(super) fn identify(plan: &Plan, parts: &Parts, limit: Option<Span>) -> Result<Build, Failure> {
    let version = installed_version(parts, limit)?;
    let (digest, files) = identify_files(plan);

    let file = plan
        .cluster
        .target_file()
        .or(plan.cluster.node_binary.as_deref());
    let repository = file.and_then(Repository::of);
    let variables = COMMIT_VARIABLES.iter().map(std::env::var);
    let named_commit = variables.flatten().find(|commit| !commit.is_empty());

    Ok(Build {
        version: version.or_else(|| parts.target.version()),
        commit: named_commit.or_else(|| repository.as_ref()?.commit()),
        uncommitted: repository.as_ref().and_then(Repository::uncommitted),
        digest: digest.finish(),
        files,
        loaded: Checksums::default(),
    })
}

/// Runs the target's `version` command, if it has one. Fails if that takes the whole `limit`.
fn installed_version(parts: &Parts, limit: Option<Span>) -> Result<Option<String>, Failure> {
    let start = Instant::now();
    let version = parts.programs.installed_version(limit.map(|limit| limit.0));

    match limit {
        Some(limit) if start.elapsed() >= limit.0 => Err(Failure::new(
            Exit::Undecided,
            format!(
                "undecided: the target's `version` command did not end within the limit of \
                 {limit}; correct that command, or raise --limit"
            ),
        )),
        _ => Ok(version),
    }
}

/// Gives `current` today's checksum of each file that the nodes of the `tested` build loaded.
///
/// Only a run reveals which programs and libraries its nodes load, so this is how the two builds
/// are compared without a new run. Files that `current` already has keep their checksums.
pub(super) fn add_loaded_files(current: &mut Build, tested: &Build) {
    for name in tested.loaded.names() {
        if !current.loaded.contains(name) {
            let checksum = installed_file(name).map(|path| Checksum::of_file(&path));
            current.loaded.insert(name, checksum.unwrap_or_default());
        }
    }
}

/// Returns one digest of all the target's files, and the checksum of each.
fn identify_files(plan: &Plan) -> (Digest, Checksums) {
    if let Some(system) = &plan.cluster.system {
        return system.identify(&plan.cluster.options);
    }

    let (name, checksum) = match &plan.cluster.node_binary {
        Some(binary) => ("the node binary", Checksum::of_file(binary)),
        None => ("ordeal's executable", own_checksum()),
    };
    let mut digest = Digest::default();
    digest.add_checksum(checksum);
    (digest, Checksums::from_iter([(name, checksum)]))
}

/// Returns the checksum of this program, which contains the targets that are written in Rust.
fn own_checksum() -> Checksum {
    static CHECKSUM: Mutex<Option<Checksum>> = Mutex::new(None);
    let compute = || Checksum::of_file("/proc/self/exe".as_ref());
    *CHECKSUM.lock().get_or_insert_with(compute)
}
