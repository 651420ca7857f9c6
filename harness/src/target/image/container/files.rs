//! The file system of a container.
//!
//! The image and a writable layer in memory form an overlay, which is mounted in the sandbox and so
//! survives restarts. Volumes are directories on the node's disk. A power loss replaces the disk's
//! mount, so they are bound again at every start.
//!
//! The sandbox is the set of namespaces that encloses the whole run. All of this code runs in the
//! launcher, which is the `ordeal launch` process that starts a node.

use super::super::cache::Image;
use super::super::config::{Config, has_many_ids};
use super::super::{context, root, voidstar};
use super::{Container, PID_FILE};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sys::statvfs::{FsFlags, statvfs};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, lchown, symlink};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// The subdirectory of a node's directory on which the writable layer is mounted.
const LAYER: &str = "container";
/// The modification time of the files that the launcher puts into the writable layer. It tells them
/// apart from data that the node writes there.
pub(in crate::target::image) const PROVIDED: SystemTime = SystemTime::UNIX_EPOCH;
const NONE: Option<&str> = None;

/// The user and group of the container. It is `None` without root, when all files have one owner.
type Owner = Option<(u32, u32)>;

/// Returns the root directory of the container of the node whose directory is `home`.
pub(super) fn root(home: &Path) -> PathBuf {
    home.join(LAYER).join("root")
}

/// Returns the directory with everything that a container has written outside its mounts.
pub(in crate::target::image) fn upper_layer(home: &Path) -> PathBuf {
    home.join(LAYER).join("upper")
}

/// Discards the writable layer of the node whose directory is `home`, if it has one.
pub(crate) fn release(home: &Path) {
    // A start that was killed may have left a second mount below the first.
    while umount2(&home.join(LAYER), MntFlags::MNT_DETACH).is_ok() {}
    let _ = fs::remove_dir(home.join(LAYER));
    let _ = fs::remove_file(home.join(PID_FILE));
}

/// Mounts the overlay at the node's first start. Returns its root.
pub(super) fn create_root(container: &Container) -> io::Result<PathBuf> {
    let layer = container.home.join(LAYER);
    let root = root(&container.home);
    let upper = upper_layer(&container.home);
    let marker = layer.join("complete");
    if marker.exists() {
        return Ok(root);
    }

    mount_new("tmpfs", &layer, MsFlags::empty(), "mode=700")?;
    let directories = [Image::root(&container.image), upper, layer.join("work")];
    directories.iter().try_for_each(fs::create_dir_all)?;

    // The options name the directories by file descriptor, because a path may contain `,` or `:`.
    let [lower, upper, work] = directories.map(File::open);
    let lower = lower?;
    let upper = upper?;
    let work = work?;
    upper.set_permissions(Permissions::from_mode(0o755))?;
    let options = format!(
        "lowerdir=/proc/self/fd/{},upperdir=/proc/self/fd/{},workdir=/proc/self/fd/{}{}",
        lower.as_raw_fd(),
        upper.as_raw_fd(),
        work.as_raw_fd(),
        if has_many_ids() { "" } else { ",userxattr" }
    );
    mount_new("overlay", &root, MsFlags::MS_NODEV, &options).map_err(|error| {
        io::Error::other(format!(
            "{error}; without root, images require Linux 5.11 or later"
        ))
    })?;

    write_network_files(container, &root)?;

    let mounts = container.mounts.iter();
    for (target, source) in mounts.filter(|(_, source)| !source.is_dir()) {
        directory(&root, target.parent().unwrap_or(target))?;
        let copied = copy_mounted_file(source, &root::resolve(&root, target)?);
        copied.map_err(context(format!("cannot copy {source:?} to {target:?}")))?;
    }
    voidstar::hide(&root, PROVIDED).map_err(context("cannot move libvoidstar.so"))?;
    make_run_directories_reachable(container, &root)?;

    File::create(marker)?;
    Ok(root)
}

/// Replaces the files in the container's `/etc` that configure name resolution.
fn write_network_files(container: &Container, root: &Path) -> io::Result<()> {
    let hosts = format!("127.0.0.1 localhost\n::1 localhost\n{}", container.hosts);
    for (name, text) in [
        ("hosts", hosts.as_str()),
        ("hostname", &format!("{}\n", container.hostname)),
        // There is no DNS server, so the lookup of any other name fails immediately.
        ("resolv.conf", "nameserver 127.0.0.1\n"),
    ] {
        let path = directory(root, "/etc")?.join(name);
        root::remove(&path)?;
        fs::write(&path, text)?;
        fs::set_permissions(&path, Permissions::from_mode(0o644))?;
        File::open(path)?.set_modified(PROVIDED)?;
    }
    Ok(())
}

/// Lets every user pass through the ancestors of the run's directories. Those have the same paths
/// inside the container as outside, so they may be below a private directory such as `/root`.
fn make_run_directories_reachable(container: &Container, root: &Path) -> io::Result<()> {
    let mounts = container.mounts.iter().chain(&container.writable);
    let unmoved = mounts.filter_map(|(target, source)| (target == source).then_some(target));
    for ancestor in unmoved.flat_map(|path| path.ancestors().skip(1)) {
        let ancestor = root::resolve(root, ancestor)?;
        if let Ok(metadata) = ancestor.metadata() {
            fs::set_permissions(ancestor, Permissions::from_mode(metadata.mode() | 0o111))?;
        }
    }
    Ok(())
}

/// Copies a mounted file with its mode and owner, because servers check those of private keys.
fn copy_mounted_file(source: &Path, copy: &Path) -> io::Result<()> {
    fs::copy(source, copy)?;
    File::open(copy)?.set_modified(PROVIDED)?;
    let metadata = source.metadata()?;
    // This fails only for an id that the sandbox does not have.
    let _ = lchown(copy, Some(metadata.uid()), Some(metadata.gid()));
    Ok(())
}

/// Completes the file system at `root` and makes it this process's root. The process must be in new
/// mount and pid namespaces.
pub(super) fn enter_root(
    container: &Container,
    root: &Path,
    config: &Config,
    owner: Owner,
) -> io::Result<()> {
    mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_PRIVATE, NONE)?;
    mount_system(root)?;
    let home = &container.home;
    let data = container.home.join("data");
    set_owner(&data, owner)?;
    let volumes = volumes(container, config)?;
    let mounted = container.mounts.keys().chain(container.writable.keys());
    let paths = mounted.chain(&container.tmpfs).chain(volumes.keys());
    // The paths are sorted, so each directory is mounted before the paths inside it.
    for path in BTreeSet::from_iter(paths.chain([home])) {
        let mounted = match container.mounts.get(path) {
            // Of the node's directory, the container sees the data directory: the node's disk.
            _ if path == home => set_owner(&directory(root, home)?, owner)
                .and_then(|()| bind(&data, &directory(root, &data)?)),
            Some(source) if !source.is_dir() => mount_file(container, root, path),
            _ => mount_directory(container, root, path, volumes.get(path), owner),
        };
        mounted.map_err(context(format!("cannot mount {path:?}")))?;
    }
    std::env::set_current_dir(root)?;
    nix::unistd::pivot_root(".", ".").map_err(context("pivot_root"))?;
    // Detach the old root. Its copies of the other nodes' mounts would keep their disks alive
    // through a power loss.
    umount2(".", MntFlags::MNT_DETACH)?;
    std::env::set_current_dir("/")
}

/// Returns the name on the disk of the volume at the absolute `path`: `var_db` for `/var/db`.
pub(crate) fn volume_name(path: &Path) -> String {
    Vec::from_iter(path.iter().skip(1).map(|part| part.to_string_lossy())).join("_")
}

/// Returns the name of each volume on the disk, by its path in the container.
fn volumes(container: &Container, config: &Config) -> io::Result<BTreeMap<PathBuf, String>> {
    let mut volumes = BTreeMap::new();
    for path in config.volumes().chain(&container.volumes) {
        let path = Path::new("/").join(path);
        let name = volume_name(&path);
        if let Some((other, _)) = volumes
            .iter()
            .find(|(other, used)| **used == name && **other != path)
        {
            let message =
                format!("the volumes {other:?} and {path:?} get the same name on the disk");
            return Err(io::Error::other(format!("{message}; move one of them")));
        }
        volumes.insert(path, name);
    }
    volumes.retain(|path, _| !container.tmpfs.contains(path));
    Ok(volumes)
}

/// Mounts the file that belongs at `path`, if necessary. [`create_root`] has already copied it into
/// the overlay, which suffices unless a mounted directory hides that copy.
fn mount_file(container: &Container, root: &Path, path: &Path) -> io::Result<()> {
    let mounted = container.mounts.keys().chain(container.writable.keys());
    let hides_path = |other: &PathBuf| other != path && path.starts_with(other);
    if !mounted.chain(&container.tmpfs).any(hides_path) {
        return Ok(());
    }
    let target = root::resolve(root, path)?;
    if !target.exists() {
        directory(root, path.parent().unwrap_or(path))?;
        File::create(&target)?;
    }
    bind_read_only(&container.mounts[path], &target)
}

/// Mounts the directory that belongs at `path`. A `volume` starts with a copy of the files that
/// it hides, or of another node's volume.
fn mount_directory(
    container: &Container,
    root: &Path,
    path: &Path,
    volume: Option<&String>,
    owner: Owner,
) -> io::Result<()> {
    let is_new = !root::resolve(root, path)?.exists();
    let target = directory(root, path)?;
    if target == root {
        return Err(io::Error::other(
            "it is the root directory; use a directory below it",
        ));
    }
    if is_new {
        set_owner(&target, owner)?;
    }

    // The donor is the volume of another node that `volumes_from` names. That node may have
    // replaced it by a link, so the path is resolved within the node's directory.
    let donor = container.volumes_from.get(path);
    let donor = donor.map(|(directory, name)| root::resolve(directory, name));
    let has_entries = |source: &PathBuf| {
        source
            .read_dir()
            .is_ok_and(|mut entries| entries.next().is_some())
    };
    let donor = donor.transpose()?;
    let initial = donor
        .as_ref()
        .filter(|source| has_entries(source))
        .unwrap_or(&target);

    if let Some(source) = container.writable.get(path) {
        fs::create_dir_all(source)?;
        fs::set_permissions(source, Permissions::from_mode(0o777))?;
        // A shared directory starts with the initial contents, but the run's own directories, which
        // keep their paths, do not.
        if source != path {
            fill_if_empty(source, initial)?;
        }
        // The directories for assertions and for protocol events may contain mounts.
        return bind_with(source, &target, MsFlags::MS_REC);
    }
    if container.tmpfs.contains(path) {
        return mount_new("tmpfs", &target, MsFlags::MS_NOSUID, "mode=1777");
    }
    if let Some(source) = container.mounts.get(path) {
        bind_read_only(source, &target)?;
    }

    if let Some(name) = volume {
        let data = container.home.join("data");
        // The container may have replaced the volume by a link, which must not lead off the disk.
        let volume = root::resolve(&data, name.as_ref())?;
        if !volume.exists() {
            // Fill the volume under another name, so that an interrupted copy is never used.
            let partial = data.join(".new-volume");
            root::remove(&partial)?;
            copy_durably(initial, &partial)?;
            let ids = volume_owner(donor.as_deref(), &target)?;
            set_owner(&partial, owner.and(Some(ids)))?;
            fs::rename(partial, &volume)?;
            File::open(&data)?.sync_all()?;
        }
        bind(&volume, &target)?;
    }
    Ok(())
}

/// Returns the user and group of a new volume: those of the `donor` that it is copied from, unless
/// that belongs to root, and otherwise those of the directory `target` that it covers.
fn volume_owner(donor: Option<&Path>, target: &Path) -> io::Result<(u32, u32)> {
    let metadata = match donor.map(Path::metadata) {
        Some(Ok(metadata)) if metadata.uid() != 0 => metadata,
        _ => target.metadata()?,
    };
    Ok((metadata.uid(), metadata.gid()))
}

/// Copies the contents of `initial` into the directory `shared`, unless that has an entry.
fn fill_if_empty(shared: &Path, initial: &Path) -> io::Result<()> {
    // Several containers may start concurrently, and only one of them must copy.
    let lock = File::open(shared)?;
    lock.lock()?;
    if fs::read_dir(shared)?.next().is_none() {
        copy_entries(initial, shared)?;
    }
    Ok(())
}

/// Copies the entries of the directory `from`, except those that a running node removes meanwhile.
fn copy_entries(from: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        match copy_durably(&entry.path(), &to.join(entry.file_name())) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            copied => copied?,
        }
    }
    Ok(())
}

/// Mounts `/proc`, `/sys` and `/dev`, with the default devices of the OCI runtime specification.
/// The parts that control the machine are read-only.
fn mount_system(root: &Path) -> io::Result<()> {
    let proc = directory(root, "/proc")?;
    let dev = directory(root, "/dev")?;
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    mount_new("proc", &proc, flags, "")?;
    for path in ["sys", "sysrq-trigger", "irq", "bus"].map(|name| proc.join(name)) {
        if path.exists() {
            bind_read_only(&path, &path)?;
        }
    }
    ordeal_nemesis::internal::show_boot_id(&proc).map_err(context("cannot set the boot id"))?;

    // In a user namespace, mounting sysfs fails if the machine hides parts of `/sys`. Few programs
    // need it, so the error is ignored.
    let _ = mount_new(
        "sysfs",
        &directory(root, "/sys")?,
        flags | MsFlags::MS_RDONLY,
        "",
    );

    mount_new("tmpfs", &dev, MsFlags::MS_NOSUID, "mode=755")?;
    mount_new("tmpfs", &dev.join("shm"), MsFlags::MS_NOSUID, "mode=1777")?;
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NOEXEC;
    let options = "newinstance,ptmxmode=0666,mode=0620";
    mount_new("devpts", &dev.join("pts"), flags, options)?;
    symlink("pts/ptmx", dev.join("ptmx"))?;

    for name in ["null", "zero", "full", "random", "urandom", "tty"] {
        File::create(dev.join(name))?;
        bind(&Path::new("/dev").join(name), &dev.join(name))?;
    }
    for (name, target) in [
        ("fd", ""),
        ("stdin", "/0"),
        ("stdout", "/1"),
        ("stderr", "/2"),
    ] {
        symlink(format!("/proc/self/fd{target}"), dev.join(name))?;
    }
    Ok(())
}

/// Returns the location of the container's directory `path`, and creates it if necessary.
fn directory(root: &Path, path: impl AsRef<Path>) -> io::Result<PathBuf> {
    let directory = root::resolve(root, path.as_ref())?;
    let ancestors = directory.ancestors();
    let missing = Vec::from_iter(ancestors.take_while(|ancestor| !ancestor.exists()));
    fs::create_dir_all(&directory)
        .map_err(context(format!("cannot create {:?}", path.as_ref())))?;
    for created in missing {
        fs::set_permissions(created, Permissions::from_mode(0o755))?;
    }
    Ok(directory)
}

/// Makes `owner` the owner of `path`, if the container has real user ids.
fn set_owner(path: &Path, owner: Owner) -> io::Result<()> {
    match owner {
        Some((uid, gid)) if path.metadata()?.uid() != uid => lchown(path, Some(uid), Some(gid)),
        _ => Ok(()),
    }
}

/// Copies the tree `from` with its modes and owners, and syncs it.
fn copy_durably(from: &Path, to: &Path) -> io::Result<()> {
    let metadata = from.symlink_metadata()?;
    if metadata.is_dir() {
        fs::create_dir(to)?;
        copy_entries(from, to)?;
        fs::set_permissions(to, metadata.permissions())?;
    } else if metadata.is_file() {
        fs::copy(from, to)?;
    } else if metadata.is_symlink() {
        symlink(fs::read_link(from)?, to)?;
    } else {
        return Ok(());
    }
    // This fails only for an id that the sandbox does not have.
    let _ = lchown(to, Some(metadata.uid()), Some(metadata.gid()));
    if metadata.is_symlink() {
        return Ok(());
    }
    File::open(to)?.sync_all()
}

fn mount_new(kind: &str, target: &Path, flags: MsFlags, options: &str) -> io::Result<()> {
    fs::create_dir_all(target)?;
    let mounted = mount(Some(kind), target, Some(kind), flags, Some(options));
    mounted.map_err(context(format!("cannot mount {kind}")))
}

fn bind(source: &Path, target: &Path) -> io::Result<()> {
    bind_with(source, target, MsFlags::empty())
}

fn bind_with(source: &Path, target: &Path, flags: MsFlags) -> io::Result<()> {
    let mounted = mount(Some(source), target, NONE, MsFlags::MS_BIND | flags, NONE);
    mounted.map_err(context(format!("cannot bind {source:?}")))
}

fn bind_read_only(source: &Path, target: &Path) -> io::Result<()> {
    bind(source, target)?;
    // A bind mount becomes read-only through a remount. In a user namespace, that fails if it would
    // clear `nosuid`, `nodev` or `noexec`, so these are set or kept.
    let mut flags = MsFlags::MS_BIND | MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY;
    flags |= MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    flags.set(
        MsFlags::MS_NOEXEC,
        statvfs(target)?.flags().contains(FsFlags::ST_NOEXEC),
    );
    let mounted = mount(NONE, target, NONE, flags, NONE);
    mounted.map_err(context(format!("cannot make {source:?} read-only")))
}
