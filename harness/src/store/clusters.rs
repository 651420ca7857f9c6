//! The directory of a run on several clusters.
//!
//! ```text
//!   while it runs                        afterward
//!   RUN/plan.toml        all episodes    RUN/…              the files of the deciding cluster
//!   RUN/clusters/1/log.txt               RUN/verdict.json   the verdict of the whole
//!   RUN/clusters/1/progress.jsonl        RUN/cluster.json   the deciding cluster's own verdict
//!   RUN/clusters/1/runs/NAME/…           RUN/whole.toml     all episodes
//!   RUN/clusters/2/…                     RUN/clusters/2/…   an ordinary run directory
//! ```
//!
//! The *deciding* cluster has the worst result. Its files move to the top, so that every command
//! that takes a run works on the part that matters.

use super::confined;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The plan with the episodes of all clusters.
pub(crate) const WHOLE_PLAN: &str = "whole.toml";
/// The verdict of the deciding cluster alone.
pub(crate) const OWN_VERDICT: &str = "cluster.json";
/// The file through which a cluster reports its progress.
pub(crate) const PROGRESS: &str = "progress.jsonl";
/// The file with a cluster's errors and notes.
pub(crate) const LOG: &str = "log.txt";

const DIR: &str = "clusters";

/// Returns the directory of the cluster `number`, relative to that of its run.
pub(crate) fn relative(number: u16) -> String {
    format!("{DIR}/{number}")
}

/// Returns the numbers and the directories of the clusters below `run`, in order. Links that lead
/// elsewhere are left out.
pub(crate) fn below(run: &Path) -> Vec<(u16, PathBuf)> {
    let entries = fs::read_dir(run.join(DIR)).into_iter().flatten().flatten();
    let mut clusters = Vec::from_iter(entries.filter_map(|entry| {
        let number = entry.file_name().to_str()?.parse().ok()?;
        Some((number, confined::inside(run, relative(number)).ok()?))
    }));
    clusters.sort();
    clusters
}

/// Like [`below`], for the clusters whose runs are in their final place.
pub(crate) fn finished_below(run: &Path) -> Vec<(u16, PathBuf)> {
    let mut clusters = below(run);
    clusters.retain(|(_, path)| path.join("history.jsonl").exists());
    clusters
}

/// Returns the run directories of the clusters of `run` that are still where they were written.
pub(crate) fn unmoved_runs(run: &Path) -> Vec<PathBuf> {
    let latest = |(_, cluster): (u16, PathBuf)| confined::inside(&cluster, "runs/latest").ok();
    let links = below(run).into_iter().filter_map(latest);
    links.filter_map(|link| link.canonicalize().ok()).collect()
}

/// Moves the files of the run below the directory `cluster` into `destination`, which may be
/// `cluster` itself. Removes the files that only served to start it.
///
/// # Errors
/// If a file cannot be moved or removed.
pub(crate) fn move_run(cluster: &Path, destination: &Path) -> io::Result<()> {
    let runs = cluster.join("runs");
    for entry in fs::read_dir(runs.join("latest").canonicalize()?)? {
        let entry = entry?;
        fs::rename(entry.path(), destination.join(entry.file_name()))?;
    }

    if cluster != destination {
        return fs::remove_dir_all(cluster);
    }
    fs::remove_dir_all(runs)?;
    fs::remove_file(cluster.join(WHOLE_PLAN))?;
    fs::remove_file(cluster.join(LOG))?;
    fs::remove_file(cluster.join(PROGRESS))
}
