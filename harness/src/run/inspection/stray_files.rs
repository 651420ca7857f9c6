//! Finds the files that a node writes outside its data directory.
//!
//! The search covers the directories that a run gives the node, and the files that it has open.

use super::subject::Subject;
use crate::store::files;
use crate::target::system::Description;
use ordeal_nemesis::Node;
use ordeal_nemesis::process::Lifecycle as _;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// The entries of a node's directory that are its disk, or hold what it reports to ordeal.
const PROVIDED: [&str; 4] = ["data", "log.txt", "trace", "assertions"];
/// The directory below a node's own that has the changes to its image.
const IMAGE_CHANGES: &str = "container/upper";

/// Returns the files outside `{data}` that `nodes` have changed after `since`, largest first. Their
/// paths start with a placeholder where one applies.
pub(super) fn changed_by(subject: &Subject<'_>, nodes: &[Node], since: SystemTime) -> Vec<String> {
    let run = subject.setting.directory.path();
    let run = run.canonicalize().unwrap_or_else(|_| run.to_owned());

    // With overlays, the project and the rest of the machine are on a node's disk too.
    let system = subject.plan.cluster.system.as_ref();
    let has_overlays = system.is_some_and(Description::has_literal_commands)
        && subject.setting.site.has_private_namespaces();

    let mut sizes = BTreeMap::new();
    for &node in nodes {
        let home = run.join(format!("nodes/{node}"));
        let places = [
            (home.join(IMAGE_CHANGES), ""),
            (home.clone(), "{home}"),
            (run.join("shared"), "{shared}"),
            (run.join("secrets"), "{secrets}"),
            (run.join("target"), "{dir}"),
        ];
        let in_places = places.iter().flat_map(|(directory, _)| files(directory));
        let in_places = in_places.map(|file| (file.path.clone(), file.path));
        let pids = subject.deployed.nodes.pids(node);

        for (path, handle) in in_places.chain(pids.into_iter().flat_map(open_files)) {
            let is_provided = PROVIDED
                .iter()
                .any(|name| path.starts_with(home.join(name)));
            let is_on_overlay =
                has_overlays && !path.starts_with(&run) && !path.starts_with("/dev");
            if is_provided || is_on_overlay {
                continue;
            }
            if let Some(size) = size_if_changed(&handle, since) {
                sizes.insert(abbreviate(&path, &places), size);
            }
        }
    }

    let mut found = Vec::from_iter(sizes);
    found.sort_by_key(|(_, size)| Reverse(*size));
    found.into_iter().map(|(path, _)| path).collect()
}

/// Returns the path of each file that the process `pid` has open, and a link that leads to the file
/// even from another mount namespace.
fn open_files(pid: u32) -> Vec<(PathBuf, PathBuf)> {
    let entries = fs::read_dir(format!("/proc/{pid}/fd"))
        .into_iter()
        .flatten();
    let links = entries.flatten().map(|entry| entry.path());
    let files = links.filter_map(|link| Some((fs::read_link(&link).ok()?, link)));
    files.collect()
}

/// Returns the size of `file`, if it is a regular file with content that was changed after `since`.
fn size_if_changed(file: &Path, since: SystemTime) -> Option<u64> {
    let metadata = fs::metadata(file).ok()?;
    let is_changed = metadata.modified().ok()? >= since;
    (is_changed && metadata.is_file() && metadata.len() > 0).then_some(metadata.len())
}

/// Replaces the first of `places` that contains `path` by its name.
fn abbreviate(path: &Path, places: &[(PathBuf, &str)]) -> String {
    let abbreviated = places.iter().find_map(|(directory, name)| {
        let rest = path.strip_prefix(directory).ok()?;
        Some(format!("{name}/{}", rest.display()))
    });
    abbreviated.unwrap_or_else(|| path.display().to_string())
}
