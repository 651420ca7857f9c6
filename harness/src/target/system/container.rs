//! Derives the container of a node from the keys of its role, such as `image` and `mounts`.
//!
//! `values` holds the node, its placeholders, and the `site`: the run's directories and addresses.

use super::ASSERTIONS_DIR;
use super::description::{Placeholders, SHARED, Site};
use crate::store::{TRACE_DIR, add_host_names};
use crate::target::image::{self, Container, Running, TMPFS};
use crate::target::{BoxFuture, NodeReport, Probe};
use ordeal_nemesis::Node;
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

/// The file that shows that the command of a `one_shot` node, a job that runs once, has succeeded.
/// It is in the node's directory as the container sees it.
pub(super) const FINISHED: &str = "finished";

/// Returns the container in which the commands of a node run, if the node has one. `joins` is true
/// to enter the running container instead of starting it.
pub(super) fn of(values: &Placeholders<'_>, joins: bool) -> Option<Container> {
    let site = values.site;
    let home = values.home();
    let role = site.role(values.node);
    let image = values.description.unpacked_image(role)?.to_owned();

    let shared = site.run_dir.join(SHARED);
    // These directories of the run have the same paths inside the container as outside.
    let run_directories = [
        site.dir.clone(),
        shared.clone(),
        home.join(ASSERTIONS_DIR),
        home.join(TRACE_DIR),
    ];

    let (tmpfs, declared): (Vec<_>, Vec<_>) =
        role.mounts.iter().partition(|(_, source)| *source == TMPFS);
    let declared = declared.into_iter();
    let declared = declared.map(|(target, source)| (target.into(), values.fill(source).into()));
    let all = run_directories
        .into_iter()
        .chain(site.secrets().map(PathBuf::from))
        .map(|path| (path.clone(), path))
        .chain(declared);

    // A container may write only to the shared directories and to its node's own.
    let is_writable = |(_, source): &(PathBuf, PathBuf)| {
        source.starts_with(&shared) || source.starts_with(&home) || site.secrets() == Some(source)
    };
    let (writable, mounts): (BTreeMap<_, _>, _) = all.partition(is_writable);

    Some(Container {
        image,
        joins,
        hostname: role
            .hostnames
            .first()
            .map_or_else(|| values.node.to_string(), |name| values.fill(name)),
        hosts: hosts(values),
        user: role.user.clone(),
        workdir: role.workdir.clone(),
        // A command runs without the image's `ENTRYPOINT` and `CMD`. `Launch::of_node` changes both
        // for the node's main process.
        entrypoint: Some(Vec::new()),
        inherits_command: false,
        volumes: role.volumes.clone(),
        volumes_from: (role.volumes_from.iter())
            .filter_map(|(path, source)| Some((path.into(), volume_of(values, source)?)))
            .collect(),
        mounts,
        writable,
        tmpfs: tmpfs.into_iter().map(|(path, _)| path.into()).collect(),
        home,
    })
}

/// Returns the location of the volume `ROLE:PATH` of the role's first node, as a directory and a
/// path inside it. The volume is in the shared directory, or else on that node's disk.
fn volume_of(values: &Placeholders<'_>, source: &str) -> Option<(PathBuf, PathBuf)> {
    let site = values.site;
    let (role, path) = source.split_once(':')?;
    let node = site.nodes().find(|node| site.role(*node).name == role)?;

    let mount = site.role(node).mounts.get(path);
    let shared_name = mount.and_then(|mount| mount.strip_prefix("{shared}"));
    Some(match shared_name {
        Some(name) => {
            let name = Placeholders { node, ..*values }.fill(name);
            (site.run_dir.join(SHARED), name.into())
        }
        None => (
            site.home(node).join("data"),
            image::volume_name(path.as_ref()).into(),
        ),
    })
}

/// Returns each node with the names that refer to it. A declared name, such as that of a service
/// `n1`, takes precedence over the name that ordeal gives another node.
fn resolvable_names(values: &Placeholders<'_>) -> Vec<(Node, Vec<String>)> {
    let declared =
        |node| Placeholders { node, ..*values }.fill_all(&values.site.role(node).hostnames);
    let taken = Vec::from_iter(values.site.nodes().flat_map(declared));

    let of_node = |node: Node| {
        let mut names = declared(node);
        let own_name = node.to_string();
        if !taken.contains(&own_name) {
            names.push(own_name);
        }
        (node, names)
    };
    values.site.nodes().map(of_node).collect()
}

/// Returns the node that each name refers to.
pub(super) fn nodes_by_name(values: &Placeholders<'_>) -> BTreeMap<String, Node> {
    let each = |(node, names): (Node, Vec<String>)| names.into_iter().map(move |name| (name, node));
    resolvable_names(values)
        .into_iter()
        .flat_map(each)
        .collect()
}

/// Returns the lines of `/etc/hosts` for all nodes.
fn hosts(values: &Placeholders<'_>) -> String {
    let line = |(node, names): (Node, Vec<String>)| {
        format!("{} {}\n", values.site.ip(node), names.join(" "))
    };
    resolvable_names(values).into_iter().map(line).collect()
}

/// Adds `hostnames` to the sandbox's `/etc/hosts`, because a server may refer clients to them.
pub(super) fn publish_hostnames(values: &Placeholders<'_>) -> io::Result<()> {
    let site = values.site;
    if site.roles.iter().all(|role| role.hostnames.is_empty()) {
        return Ok(());
    }
    add_host_names(&site.run_dir, &hosts(values))
}

/// Discards what the containers, which have exited, wrote outside their volumes.
pub(super) fn release_all(site: &Site) {
    for node in site.nodes() {
        image::release(&site.home(node));
    }
}

/// A probe for a node without a port, which counts as up while its container runs.
pub(super) struct ContainerProbe {
    pub(super) home: PathBuf,
    /// Whether the node's command must also have succeeded.
    pub(super) is_one_shot: bool,
}

impl Probe for ContainerProbe {
    fn look(&mut self) -> BoxFuture<'_, Option<NodeReport>> {
        Box::pin(async move {
            let marker = Running::of(&self.home)?.path(&self.home.join(FINISHED));
            (!self.is_one_shot || marker.ok()?.exists()).then(|| NodeReport {
                role: "up".to_owned(),
                ..NodeReport::default()
            })
        })
    }
}
