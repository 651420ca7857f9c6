//! Copies a project to a node's disk, for a run that cannot mount overlays.
//!
//! A project can be far larger than what a node needs. Programs, the contents of build directories
//! and whatever exceeds the limits become links to the originals.

use super::{CHANGES, Project, failed};
use std::collections::VecDeque;
use std::fs::{self, DirEntry, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Component, Path, PathBuf};

/// The number of bytes that are copied for one node.
const BYTES_MAX: u64 = 32 << 20;
/// The number of entries after which all further directories are linked.
const ENTRIES_MAX: usize = 5000;
/// The size of the largest executable that is copied. A smaller one may be a script, which finds
/// the project by its own path.
const SCRIPT_BYTES_MAX: u64 = 256 << 10;
/// The names of directories that tools fill, and the files that mark other such directories.
const BULKY_NAMES: [&str; 4] = [".git", "node_modules", "target", "vendor"];
const BULKY_MARKERS: [&str; 2] = ["CACHEDIR.TAG", "pyvenv.cfg"];

/// Copies the project unless the disk already has it. Returns the directory of the copy.
pub(super) fn create(project: &Project) -> io::Result<PathBuf> {
    let copy = project.disk().join(CHANGES);
    if copy.exists() {
        return Ok(copy);
    }

    // The copy gets its name last, so that an interrupted one is never used.
    let partial = copy.with_extension("new");
    if partial.exists() {
        fs::remove_dir_all(&partial)?;
    }
    let mut copier = Copier {
        project,
        run_dir: project.run_dir.canonicalize()?,
        pending: VecDeque::from([Directory {
            from: project.directory.clone(),
            to: partial.clone(),
            is_bulky: false,
        }]),
        bytes: 0,
        entries: 0,
    };
    while let Some(directory) = copier.pending.pop_front() {
        copier.copy_directory(&directory)?;
    }
    fs::rename(partial, &copy)?;
    Ok(copy)
}

/// A directory that has yet to be copied.
struct Directory {
    from: PathBuf,
    to: PathBuf,
    /// Whether a tool has filled it or one of its ancestors.
    is_bulky: bool,
}

/// A copy in progress. It proceeds level by level, so that the limits affect the deepest entries.
struct Copier<'a> {
    project: &'a Project,
    run_dir: PathBuf,
    pending: VecDeque<Directory>,
    bytes: u64,
    entries: usize,
}

impl Copier<'_> {
    fn copy_directory(&mut self, directory: &Directory) -> io::Result<()> {
        fs::create_dir_all(&directory.to)?;
        // The node could not read an unreadable directory either.
        for entry in fs::read_dir(&directory.from)
            .into_iter()
            .flatten()
            .flatten()
        {
            let path = entry.path();
            let holds_runs = self.run_dir == path || self.run_dir.parent() == Some(&path);
            if !holds_runs && let Ok(metadata) = entry.metadata() {
                self.entries += 1;
                let copied = self.copy_entry(directory, &entry, &metadata);
                copied.map_err(failed("copy", &path))?;
            }
        }
        Ok(())
    }

    fn copy_entry(
        &mut self,
        parent: &Directory,
        entry: &DirEntry,
        metadata: &Metadata,
    ) -> io::Result<()> {
        let from = entry.path();
        let to = parent.to.join(entry.file_name());
        let is_named = || {
            self.project
                .named
                .iter()
                .any(|path| path.starts_with(&from))
        };
        let has_room = !parent.is_bulky && self.entries <= ENTRIES_MAX;

        if metadata.is_symlink() {
            return symlink(self.link_target(&from)?, to);
        }
        if metadata.is_dir() && (has_room || is_named()) {
            let is_bulky = parent.is_bulky || is_bulky(&from);
            self.pending.push_back(Directory { from, to, is_bulky });
            return Ok(());
        }

        let is_program = metadata.mode() & 0o111 != 0 && metadata.len() > SCRIPT_BYTES_MAX;
        let fits = self.bytes + metadata.len() <= BYTES_MAX;
        if !metadata.is_file() || is_program || !fits {
            return symlink(from, to);
        }
        self.bytes += metadata.len();
        match fs::copy(&from, &to) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => symlink(from, to),
            copied => copied.map(drop),
        }
    }

    /// Returns the target for the copy of the symbolic link `link`: the copy of its own target, if
    /// that is in the project, and otherwise the same file.
    fn link_target(&self, link: &Path) -> io::Result<PathBuf> {
        let target = link.with_file_name("").join(fs::read_link(link)?);
        let mut resolved = PathBuf::new();
        for component in target.components() {
            if component == Component::ParentDir {
                resolved.pop();
            } else {
                resolved.push(component);
            }
        }

        Ok(match resolved.strip_prefix(&self.project.directory) {
            Ok(inside) => self.project.disk().join(CHANGES).join(inside),
            Err(_) => target,
        })
    }
}

fn is_bulky(directory: &Path) -> bool {
    BULKY_NAMES.iter().any(|name| directory.ends_with(name))
        || BULKY_MARKERS
            .iter()
            .any(|marker| directory.join(marker).exists())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::File;

    #[test]
    fn only_bulky_parts_of_a_project_are_linked() {
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().canonicalize().unwrap();
        let run_dir = directory.join("results/runs/1");
        for name in [
            "conf",
            "target/debug",
            "target/release",
            "results/runs/1/n1",
        ] {
            fs::create_dir_all(directory.join(name)).unwrap();
        }
        fs::write(directory.join("conf/a"), "original").unwrap();
        symlink("conf/a", directory.join("link")).unwrap();
        File::create(directory.join("huge"))
            .unwrap()
            .set_len(BYTES_MAX + 1)
            .unwrap();

        let copy = create(&Project {
            home: run_dir.join("n1"),
            run_dir,
            other_disks: Vec::new(),
            named: [directory.join("./target/release/kv")].into(),
            directory: directory.clone(),
        })
        .unwrap();

        fs::write(copy.join("link"), "changed").unwrap();
        assert_eq!(fs::read(copy.join("conf/a")).unwrap(), b"changed");
        assert_eq!(fs::read(directory.join("conf/a")).unwrap(), b"original");
        let is_link =
            ["huge", "target/debug", "target/release"].map(|name| copy.join(name).is_symlink());
        assert_eq!(is_link, [true, true, false]);
        assert!(!copy.join("results/runs").exists());
    }
}
