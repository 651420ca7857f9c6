//! A node's view of the machine: a mount namespace in which nothing of the machine is writable.
//!
//! | directory | in the view |
//! |---|---|
//! | the project, and the places where servers keep data | an overlay that writes to the disk |
//! | the run directory, `/dev`, `/proc` and `/sys` | the machine's own |
//! | all others, such as `/usr` | read-only |
//!
//! One overlay of `/` would not do. An overlay does not include the mounts below its directory, and
//! without root, the kernel refuses to hide them. Such a directory is *split*: it is replaced by an
//! overlay of a skeleton, on whose entries the real ones are mounted. Without root, an overlay also
//! cannot copy another user's directory, so `/var/lib` needs one of its own to be writable.
//!
//! The view ends with the node's processes, so it never refers to a disk that has lost power.

use super::super::super::executable::find_executable;
use super::mounts::Mounts;
use super::overlays::Overlays;
use super::{CHANGES, Project, failed};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, setns, unshare};
use nix::unistd::{AccessFlags, access, pivot_root};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirEntry, File};
use std::os::unix::fs::{FileExt, MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::{env, io};

/// The directory on a node's disk with its changes outside the project.
const MACHINE: &str = "machine";
/// The directories that the view shares with the machine, apart from the run directory.
const KERNEL_DIRECTORIES: [&str; 3] = ["/dev", "/proc", "/sys"];
/// The directories that stay read-only even for root, unless a command names a path in them.
const SYSTEM_DIRECTORIES: [&str; 11] = [
    "/bin",
    "/boot",
    "/etc",
    "/lib",
    "/lib32",
    "/lib64",
    "/lost+found",
    "/nix",
    "/sbin",
    "/snap",
    "/usr",
];
/// The directories that are writable even if they belong to another user.
const DATA_DIRECTORIES: [&str; 13] = [
    "/data",
    "/mnt",
    "/opt",
    "/run",
    "/srv",
    "/tmp",
    "/usr/local",
    "/var",
    "/var/cache",
    "/var/db",
    "/var/lib",
    "/var/log",
    "/var/tmp",
];
/// The user and group that a user namespace shows for those that it lacks.
const OVERFLOW_ID: u32 = 65534;
/// The size of the largest file of a split directory that is copied, which keeps it writable.
const COPIED_BYTES_MAX: u64 = 256 << 10;
const NONE: Option<&str> = None;

/// Moves this process into a new view. See [`Overlays::new`] for `owner`.
pub(super) fn create(project: &Project, is_simulated: bool, owner: &str) -> io::Result<()> {
    unshare(CloneFlags::CLONE_NEWNS)?;
    mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_PRIVATE, NONE)?;
    for disk in &project.other_disks {
        // A copy of another node's mount would keep that disk alive through a power loss.
        while umount2(disk, MntFlags::MNT_DETACH).is_ok() {}
    }

    let mounts = Mounts::read()?;
    let stage = project.home.join("view");
    fs::create_dir_all(&stage)?;
    mount(Some("tmpfs"), &stage, Some("tmpfs"), MsFlags::empty(), NONE)?;
    let mut view = View {
        project: &project.directory,
        run_dir: project.run_dir.canonicalize()?,
        root: stage.join("root"),
        stage,
        mounts,
        overlays: Overlays::new(project.disk(), is_simulated, owner),
        parts: BTreeMap::new(),
    };

    fs::create_dir(&view.root)?;
    view.split(Path::new("/"))?;
    for directory in writable_directories(project) {
        if !view.is_writable(&directory) {
            view.overlay(&directory)?;
        }
    }
    view.bind(&view.run_dir)?;
    // The directory that `{data}` names must be durable too. The launcher reports a failure later.
    let _ = fs::create_dir(project.disk().join("data"));
    view.overlays.persist(MACHINE);

    env::set_current_dir(&view.root)?;
    mount(NONE, ".", NONE, MsFlags::MS_PRIVATE, NONE)?;
    pivot_root(".", ".").map_err(failed("change the root to", &view.root))?;
    umount2(".", MntFlags::MNT_DETACH)?;
    env::set_current_dir("/")
}

/// Writes into `file` how other processes can [`join`] the view of this one.
pub(super) fn publish(file: &File) -> io::Result<()> {
    let namespace = fs::metadata("/proc/self/ns/mnt")?.ino();
    file.set_len(0)?;
    file.write_all_at(format!("{} {namespace}", std::process::id()).as_bytes(), 0)
}

/// Moves this process into the view that `file` names. Returns false if that has ended.
pub(super) fn join(file: &File) -> io::Result<bool> {
    let text = io::read_to_string(file)?;
    let namespace = text.split_once(' ').and_then(|(pid, inode)| {
        let namespace = File::open(format!("/proc/{pid}/ns/mnt")).ok()?;
        // Another process may have the pid by now.
        (namespace.metadata().ok()?.ino().to_string() == inode).then_some(namespace)
    });
    match namespace {
        Some(namespace) => setns(namespace, CloneFlags::CLONE_NEWNS)?,
        None => return Ok(false),
    }
    Ok(true)
}

/// Returns the directories in which the node must be able to write, each before those inside it.
fn writable_directories(project: &Project) -> BTreeSet<PathBuf> {
    let mut candidates = Vec::from(DATA_DIRECTORIES.map(PathBuf::from));
    candidates.extend(
        ["HOME", "TMPDIR"]
            .into_iter()
            .filter_map(env::var_os)
            .map(PathBuf::from),
    );
    for path in &project.named {
        let is_program = path.to_str().and_then(find_executable).is_some();
        let existing = path.ancestors().find(|ancestor| ancestor.is_dir());
        candidates.extend(existing.filter(|_| !is_program).map(Path::to_owned));
    }

    let existing = candidates
        .iter()
        .filter_map(|path| path.canonicalize().ok());
    let mut directories =
        BTreeSet::from_iter(existing.filter(|path| path.is_dir() && !is_of_kernel(path)));
    directories.insert(project.directory.clone());
    directories
}

fn is_of_kernel(path: &Path) -> bool {
    KERNEL_DIRECTORIES
        .iter()
        .any(|directory| path.starts_with(directory))
}

/// A view under construction. All paths in arguments are those of the machine.
struct View<'a> {
    project: &'a Path,
    run_dir: PathBuf,
    /// A tmpfs that holds the skeletons and `root`.
    stage: PathBuf,
    /// The directory that becomes the node's `/`.
    root: PathBuf,
    /// The mounts of the machine.
    mounts: Mounts,
    overlays: Overlays,
    /// The mounts of the view so far.
    parts: BTreeMap<PathBuf, Part>,
}

/// The kind of a mount in a view.
#[derive(Clone, Copy, PartialEq)]
enum Part {
    Overlay,
    Bound,
}

impl View<'_> {
    /// Returns the place of `path` below the future root.
    fn staged(&self, path: &Path) -> PathBuf {
        self.root.join(path.strip_prefix("/").unwrap_or(path))
    }

    /// Returns the directory on the disk with the changes to `directory`.
    fn upper(&self, directory: &Path) -> PathBuf {
        if directory == self.project {
            return CHANGES.into();
        }
        // Upper directories must not contain each other, so `/var/lib` becomes `var%lib`.
        let path = directory.to_string_lossy().replace('%', "%%");
        let name = path.strip_prefix('/').filter(|name| !name.is_empty());
        Path::new(MACHINE).join(name.unwrap_or("/").replace('/', "%"))
    }

    /// Returns true if `directory` needs no further overlay.
    fn is_writable(&self, directory: &Path) -> bool {
        for ancestor in directory.ancestors() {
            if let Some(part) = self.parts.get(ancestor) {
                return *part == Part::Overlay;
            }
            // The project has its own overlay, so that its paths on the disk are always the same.
            let is_foreign =
                |metadata: fs::Metadata| [metadata.uid(), metadata.gid()].contains(&OVERFLOW_ID);
            if ancestor == self.project || ancestor.metadata().is_ok_and(is_foreign) {
                return false;
            }
        }
        false
    }

    /// Redirects the writes below `directory` to the disk.
    fn overlay(&mut self, directory: &Path) -> io::Result<()> {
        // The new mount hides everything that the view had there.
        self.parts.retain(|path, _| !path.starts_with(directory));
        let (upper, target) = (self.upper(directory), self.staged(directory));
        if self.overlays.mount(directory, &upper, &target).is_err() {
            return self.split(directory);
        }
        self.parts.insert(directory.to_owned(), Part::Overlay);

        let hidden = self.mounts.below(directory).map(|mount| mount.path.clone());
        for path in BTreeSet::from_iter(hidden) {
            let mut ancestors = path
                .ancestors()
                .take_while(|ancestor| *ancestor != directory);
            let is_included = ancestors.any(|ancestor| self.parts.contains_key(ancestor));
            if !is_included && !path.starts_with(&self.run_dir) {
                self.bind_read_only(&path)?;
            }
        }
        Ok(())
    }

    /// Redirects the writes to `directory` itself, and adds each of its entries separately.
    fn split(&mut self, directory: &Path) -> io::Result<()> {
        let upper = self.upper(directory);
        let skeleton = self.stage.join(&upper);
        fs::create_dir_all(&skeleton)?;
        let mut mount_points = Vec::new();
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            if add_to_skeleton(&entry, &skeleton)? {
                mount_points.push(entry.path());
            }
        }

        let target = self.staged(directory);
        let mounted = self.overlays.mount(&skeleton, &upper, &target);
        mounted.map_err(failed(
            "mount an overlay, which needs Linux 5.11 or later, on",
            directory,
        ))?;
        self.parts.insert(directory.to_owned(), Part::Overlay);
        if target == self.root {
            // Otherwise, binding a directory that contains the stage would copy the whole view.
            mount(NONE, &target, NONE, MsFlags::MS_UNBINDABLE, NONE)?;
        }

        for path in mount_points {
            let is_system = SYSTEM_DIRECTORIES
                .iter()
                .any(|system| path == Path::new(system));
            if is_of_kernel(&path) && target == self.root {
                self.bind(&path)?;
                self.parts.insert(path, Part::Bound);
            } else if !is_system && path.is_dir() && access(&path, AccessFlags::W_OK).is_ok() {
                self.overlay(&path)?;
            } else {
                self.bind_read_only(&path)?;
            }
        }
        Ok(())
    }

    /// Adds `path` with all mounts below it.
    fn bind(&self, path: &Path) -> io::Result<()> {
        let flags = MsFlags::MS_BIND | MsFlags::MS_REC;
        mount(Some(path), &self.staged(path), NONE, flags, NONE).map_err(failed("mount", path))
    }

    fn bind_read_only(&mut self, path: &Path) -> io::Result<()> {
        let inner = self.mounts.below(path).map(|mount| mount.path.as_path());
        let bound = self.bind(path).and_then(|()| self.protect(path));
        for result in [bound]
            .into_iter()
            .chain(inner.map(|path| self.protect(path)))
        {
            // What this process cannot reach, the node cannot reach either. That includes a mount
            // that another one hides, whose path is then no mount point.
            use io::ErrorKind::{
                InvalidInput, NotADirectory, NotConnected, NotFound, PermissionDenied,
            };
            match result {
                Err(error)
                    if matches!(
                        error.kind(),
                        NotFound | NotADirectory | NotConnected | InvalidInput
                    ) => {}
                Err(error)
                    if error.kind() == PermissionDenied
                        && access(path, AccessFlags::W_OK).is_err() => {}
                result => result?,
            }
        }
        self.parts.insert(path.to_owned(), Part::Bound);
        Ok(())
    }

    /// Makes the view's mount at `path` read-only.
    fn protect(&self, path: &Path) -> io::Result<()> {
        let mut flags = MsFlags::MS_BIND | MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY;
        flags.extend(self.mounts.containing(path).map(|mount| mount.restrictions));
        mount(NONE, &self.staged(path), NONE, flags, NONE).map_err(failed("protect", path))
    }
}

/// Creates the counterpart of `entry` in `skeleton`. Returns true if it is a mere mount point.
fn add_to_skeleton(entry: &DirEntry, skeleton: &Path) -> io::Result<bool> {
    let counterpart = skeleton.join(entry.file_name());
    // The skeleton is already filled if a directory is split for the second time.
    let _ = fs::remove_file(&counterpart);

    let kind = entry.file_type()?;
    if kind.is_symlink() {
        symlink(fs::read_link(entry.path())?, counterpart)?;
        return Ok(false);
    }
    if kind.is_dir() {
        fs::create_dir_all(counterpart)?;
        return Ok(true);
    }

    let is_small = kind.is_file()
        && entry
            .metadata()
            .is_ok_and(|file| file.len() <= COPIED_BYTES_MAX);
    if is_small && fs::copy(entry.path(), &counterpart).is_ok() {
        return Ok(false);
    }
    File::create(counterpart)?;
    Ok(true)
}
