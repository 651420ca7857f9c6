//! Assigns the volumes of all services to the nodes' disks, or to the directory that they share.
//!
//! Disk faults affect only a node's own disk, so a volume goes there whenever it has a single user.
//! If one server shares a volume with jobs or clients, the server is its owner and keeps it on its
//! disk, and the others exchange a copy. Any other volume with several users is shared.

use super::service::{Kind, Service};
use super::volumes::{Attachment, Source};
use super::{Contents, Import, literal};
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// The volumes of one service, in the terms of a role.
#[derive(Default)]
pub(super) struct Storage<'a> {
    /// The paths in the container that are on the node's own disk.
    pub(super) volumes: Vec<String>,
    /// The template of each mount's source, by its path in the container.
    pub(super) mounts: BTreeMap<String, String>,
    /// For each path in the container that starts as a copy, the service and the path to copy from.
    pub(super) copies: BTreeMap<&'a str, (&'a str, &'a str)>,
}

/// A service, and the entry by which it mounts a volume, a file or a directory.
type Mount<'a> = (&'a Service, &'a Attachment);

/// Returns the storage of each service, by its name.
pub(super) fn assign<'a>(
    services: &'a [Service],
    import: &mut Import,
) -> BTreeMap<&'a str, Storage<'a>> {
    let mut users: BTreeMap<&Source, Vec<Mount<'a>>> = BTreeMap::new();
    let mut storage = BTreeMap::new();
    for service in services {
        storage.insert(&*service.name, Storage::default());
        for attachment in &service.attachments {
            let mounts = users.entry(&attachment.source).or_default();
            mounts.push((service, attachment));
        }
    }

    // The number keeps the names of different sources apart.
    for (number, (source, mounts)) in (1..).zip(users) {
        let (owner, others) = match source.volume() {
            Some(volume) => split_owner(volume, mounts, import),
            None => (None, mounts),
        };
        let template = template(number, source, node_count(&others), import);

        for &(service, attachment) in owner.iter().chain(&others) {
            let own = storage.entry(&service.name).or_default();
            let target = &attachment.target;
            let is_owner = owner.is_some_and(|(server, _)| server.name == service.name);
            match &template {
                Some(template) if !is_owner => {
                    own.mounts.insert(target.clone(), template.clone());
                }
                _ => own.volumes.push(target.clone()),
            }

            // The volume starts as a copy from the last service that used it before this one.
            let writers = if is_owner { &others } else { owner.as_slice() };
            let earlier = writers
                .iter()
                .filter(|(writer, _)| service.ancestors.contains(&writer.name));
            let latest = earlier.max_by_key(|(writer, _)| writer.ancestors.len());
            let copy = latest.map(|(from, path)| (&**target, (&*from.name, &*path.target)));
            own.copies.extend(copy);
        }
    }
    storage
}

/// Returns the number of nodes that have one of `mounts`.
fn node_count(mounts: &[Mount<'_>]) -> u32 {
    mounts.iter().map(|(service, _)| service.count).sum()
}

/// Separates the mount of the only server that uses `volume` from those of jobs and clients.
fn split_owner<'a>(
    volume: &Path,
    mounts: Vec<Mount<'a>>,
    import: &mut Import,
) -> (Option<Mount<'a>>, Vec<Mount<'a>>) {
    let is_server = |(service, _): &Mount<'_>| service.kind == Kind::Server;
    let (servers, others): (Vec<_>, Vec<_>) = mounts.iter().copied().partition(is_server);
    let volume = volume.display();
    if node_count(&mounts) == 1 {
        (None, mounts)
    } else if node_count(&servers) == 1 && servers[0].1.is_storage() {
        let names = Vec::from_iter(others.iter().map(|(service, _)| &*service.name)).join(", ");
        import.notes.push(format!(
            "the volume {volume} is on the disk of {}; it is copied to or from {names} only at \
             the first start, in the order of `depends_on`",
            servers[0].0.name
        ));
        (Some(servers[0]), others)
    } else {
        import.notes.push(format!(
            "the volume {volume} is mounted several times, so it is shared and disk faults do not \
             affect it"
        ));
        (None, mounts)
    }
}

/// Returns the value for `source` in a role's `mounts`, or `None` if it belongs on the node's disk.
/// `nodes` is the number of nodes that mount it, and `number` makes its name unique. Files that
/// must be copied to the target directory are added to `import`.
fn template(number: u32, source: &Source, nodes: u32, import: &mut Import) -> Option<String> {
    let name = |path: &Path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        format!("{number}-{:.100}", name.replace(|c| !is_plain(c), "_"))
    };
    let mut copy = |path: &Path, contents| {
        let name = format!("mounts/{}", name(path));
        import.files.insert(name.clone(), contents);
        format!("{{dir}}/{name}")
    };
    // A file is public if every user may read it.
    let is_public = |path: &Path| {
        path.metadata()
            .is_ok_and(|metadata| metadata.mode() & 0o004 != 0)
    };
    Some(match source {
        Source::Memory => crate::target::image::TMPFS.to_owned(),
        Source::Text(name, text) => copy(name.as_ref(), Contents::Text(text.clone())),
        Source::File(path) if is_public(path) => copy(path, Contents::Copy(path.clone())),
        // A private file is mounted from its original path. It thus keeps its mode and owner, and
        // its contents are not stored in the plan of a run.
        Source::File(path) | Source::Directory(path) => literal(&path.display().to_string()),
        _ if nodes > 1 => format!("{{shared}}/{}", name(source.volume()?)),
        _ => return None,
    })
}
