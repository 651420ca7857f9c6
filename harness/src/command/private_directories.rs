//! Lets servers that do not run as root reach files below another user's private directory, as
//! when `sudo ordeal` works in a home directory.
//!
//! Such a server is root in a user namespace of its own. It keeps root's identity and groups, but
//! not root's right to enter any directory.

use crate::output::console::print_error_line;
use crate::output::shell::quoted_path;
use crate::target::system::{Description, search_path};
use nix::unistd::{Gid, geteuid, getgroups, setgroups};
use std::collections::BTreeSet;
use std::env;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

const GROUP_MAY_ENTER: u32 = 0o010;
const OTHERS_MAY_ENTER: u32 = 0o001;

/// Adds this process to the groups of the private directories that lead to `results`, the files of
/// `target`, the working directory and the programs. Warns if the first two stay out of reach.
pub(super) fn join_groups(results: &Path, target: &Description) {
    if !geteuid().is_root() {
        return;
    }

    let mut needed = vec![results.to_owned()];
    needed.extend(
        target
            .source
            .as_deref()
            .and_then(Path::parent)
            .map(Path::to_owned),
    );
    let mut places = Vec::from_iter(env::split_paths(&search_path()));
    places.push(PathBuf::from("."));
    places.extend_from_slice(&needed);
    let directories = places.iter().flat_map(|place| private_ancestors(place));
    let new_groups = directories.filter_map(|directory| directory.admitted_group);

    let mut groups = BTreeSet::from_iter(getgroups().into_iter().flatten().map(Gid::as_raw));
    groups.extend(new_groups);
    let has_joined = setgroups(&Vec::from_iter(groups.into_iter().map(Gid::from_raw))).is_ok();

    let is_closed =
        |directory: &PrivateDirectory| !has_joined || directory.admitted_group.is_none();
    let mut directories = needed.iter().flat_map(|place| private_ancestors(place));
    if let Some(closed) = directories.find(is_closed) {
        print_error_line(format_args!(
            "ordeal: warning: a server that does not run as root cannot enter {0}; if one fails \
             to start, keep the target and --results elsewhere, or run `chmod o+x {0}`",
            quoted_path(&closed.path)
        ));
    }
}

/// A directory that does not belong to root, and that is closed to others.
struct PrivateDirectory {
    path: PathBuf,
    /// The directory's group, if members of that group may enter it.
    admitted_group: Option<u32>,
}

/// Returns the private directories on the way to `path`, which need not exist yet.
fn private_ancestors(path: &Path) -> Vec<PrivateDirectory> {
    let absolute = std::path::absolute(path).unwrap_or_default();
    let mut ancestors = absolute.ancestors();
    let existing = ancestors.find_map(|ancestor| ancestor.canonicalize().ok());

    let as_private = |path: &Path| {
        let metadata = path.metadata().ok()?;
        let is_private = metadata.uid() != 0 && metadata.mode() & OTHERS_MAY_ENTER == 0;
        is_private.then(|| PrivateDirectory {
            path: path.to_owned(),
            admitted_group: (metadata.mode() & GROUP_MAY_ENTER != 0).then_some(metadata.gid()),
        })
    };
    let ancestors = existing.iter().flat_map(|existing| existing.ancestors());
    ancestors.filter_map(as_private).collect()
}
