//! The keys of a role that runs in a container, and the images that they refer to.

use super::super::{Description, SystemError, climbs};
use super::Role;
use crate::target::image::{self, TMPFS};
use std::collections::BTreeSet;
use std::path::Path;

impl Role {
    /// Returns the templates among the container's keys, each with its key.
    pub(in crate::target::system::description) fn container_templates(
        &self,
    ) -> Vec<(String, String)> {
        let entrypoint = self
            .entrypoint
            .iter()
            .flatten()
            .map(|arg| ("entrypoint", arg));
        let hostnames = self.hostnames.iter().map(|name| ("hostnames", name));
        let mounts = self.mounts.values().map(|source| ("mounts", source));
        let all = entrypoint.chain(hostnames).chain(mounts);
        all.map(|(key, text)| (format!("{}{key}", self.prefix), text.clone()))
            .collect()
    }

    /// Validates the container's keys.
    pub(super) fn check_container(&self) -> Result<(), SystemError> {
        let prefix = &self.prefix;
        let container_keys = [
            ("entrypoint", self.entrypoint.is_some()),
            ("workdir", self.workdir.is_some()),
            ("volumes", !self.volumes.is_empty()),
            ("volumes_from", !self.volumes_from.is_empty()),
            ("scratch", !self.scratch.is_empty()),
            ("mounts", !self.mounts.is_empty()),
            ("hostnames", !self.hostnames.is_empty()),
            ("one_shot", self.one_shot),
        ];
        if self.image.is_none()
            && let Some((key, _)) = container_keys.iter().find(|(_, is_set)| *is_set)
        {
            bail!("{prefix}{key}: requires `image`");
        }
        if self.one_shot && self.serves_clients() {
            bail!("{prefix}one_shot: requires `serves_clients = false`");
        }
        let volumes = self.volumes.iter().map(|path| ("volumes", path));
        let scratch = self.scratch.iter().map(|path| ("scratch", path));
        let mounts = self.mounts.keys().map(|path| ("mounts", path));
        for (key, path) in volumes.chain(scratch).chain(mounts) {
            if !path.starts_with('/') || climbs(path) {
                bail!("{prefix}{key}: {path:?} must be an absolute path without `..`");
            }
        }
        for source in self.mounts.values().filter(|source| *source != TMPFS) {
            let anchors = ["/", "{dir}/", "{shared}"];
            if !anchors.iter().any(|anchor| source.starts_with(anchor)) || climbs(source) {
                let rule = "must be `tmpfs`, or start with /, {dir}/ or {shared} and have no `..`";
                bail!("{prefix}mounts: {source:?} {rule}");
            }
        }
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.{}".contains(c);
        let is_wrong = |name: &&String| name.is_empty() || !name.chars().all(is_plain);
        if let Some(name) = self.hostnames.iter().find(is_wrong) {
            let rule = "must consist of letters, digits, `-`, `_`, `.` and placeholders";
            bail!("{prefix}hostnames: {name:?} {rule}");
        }
        Ok(())
    }
}

impl Description {
    /// Returns true if some node runs in a container.
    pub(crate) fn has_images(&self) -> bool {
        self.image.is_some() || self.roles.values().any(|role| role.image.is_some())
    }

    /// Returns true if `group` consists of jobs, which are idle by the time of the first fault.
    pub(crate) fn is_idle(&self, group: &str) -> bool {
        let is_member = |role: &Role| role.group.as_ref().unwrap_or(&role.name) == group;
        self.roles()
            .into_iter()
            .filter(is_member)
            .all(|role| role.one_shot)
    }

    /// Returns true if `role` must declare a port. A role in a container needs one only if a client
    /// program connects to it, because the container shows whether it is up.
    pub(super) fn needs_port(&self, role: &Role) -> bool {
        let has_clients = role.serves_clients() && !self.test_commands;
        role.image.is_none() || has_clients
    }

    /// Returns the commands that are known to run outside a container, each with its key.
    pub(in crate::target::system) fn host_commands<'a>(
        &'a self,
        roles: &'a [Role],
    ) -> Vec<(String, &'a [String])> {
        let mut commands = self.commands(roles);
        let is_on_host = |key: &str| {
            let mut hosted = roles.iter().filter(|role| role.image.is_none());
            key == "client.command" || hosted.any(|role| key.starts_with(&role.prefix))
        };
        commands.retain(|(key, _)| !self.has_images() || is_on_host(key));
        commands
    }

    /// Checks that each entry of the `volumes_from` of `role` names a path of another role.
    pub(super) fn check_volumes_from(&self, role: &Role) -> Result<(), SystemError> {
        let key = format!("{}volumes_from", role.prefix);
        for (path, source) in &role.volumes_from {
            let is_shared = |source: &String| source.starts_with("{shared}");
            if !role.volumes.contains(path) && !role.mounts.get(path).is_some_and(is_shared) {
                bail!("{key}: {path:?} is not in `volumes`; add it there");
            }
            match source.split_once(":/") {
                Some((name, _)) => self.check_role_name(&key, name)?,
                None => bail!("{key}: {source:?} must be ROLE:PATH, such as \"setup:/data\""),
            }
        }
        Ok(())
    }

    pub(super) fn check_images(&self) -> Result<(), SystemError> {
        let mut digests = self.image_digests.values();
        if let Some(digest) = digests.find(|digest| !image::is_digest(digest)) {
            bail!("image_digests: {digest:?} must be `sha256:` and 64 hexadecimal digits");
        }
        Ok(())
    }

    /// Makes the paths of archives absolute. A relative one starts at `directory`.
    pub(in crate::target::system::description) fn locate_images(&mut self, directory: &Path) {
        let of_roles = self.roles.values_mut().flat_map(|role| &mut role.image);
        for source in of_roles.chain(&mut self.image) {
            *source = image::locate(source, directory);
        }
        let digests = std::mem::take(&mut self.image_digests).into_iter();
        let digests = digests.map(|(source, digest)| (image::locate(&source, directory), digest));
        self.image_digests = digests.collect();
    }

    /// Unpacks the images that are not in the cache, and records the digests of all.
    ///
    /// # Errors
    /// If an image is unavailable or invalid, or a mounted path of the machine does not exist.
    pub(crate) fn fetch_images(&mut self) -> Result<(), SystemError> {
        for role in self.roles() {
            let prefix = role.prefix;
            let is_missing = |source: &&String| {
                source.starts_with('/') && !source.contains('{') && !Path::new(source).exists()
            };
            if let Some(source) = role.mounts.values().find(is_missing) {
                bail!("{prefix}mounts: {source} does not exist; create it, or remove the entry");
            }
            let is_new = |source: &String| !self.unpacked_images.contains_key(source);
            let Some(source) = role.image.filter(is_new) else {
                continue;
            };
            let pinned = self.image_digests.get(&source).map(String::as_str);
            let failed =
                |error| SystemError(format!("{prefix}image: cannot use {source}: {error}"));
            let image = image::fetch(&source, pinned).map_err(failed)?;
            self.image_digests.insert(source.clone(), image.digest);
            self.unpacked_images.insert(source, image.directory);
        }
        Ok(())
    }

    /// Returns the directory of the image of `role` in the cache.
    pub(in crate::target::system) fn unpacked_image(&self, role: &Role) -> Option<&Path> {
        Some(self.unpacked_images.get(role.image.as_ref()?)?)
    }

    /// Lists the images with the start of their digests, if there are any.
    pub(in crate::target::system) fn describe_images(&self) -> Option<String> {
        let each = self.image_digests.iter().map(|(source, digest)| {
            let name = source.rsplit('/').next().unwrap_or(source);
            // This keeps `sha256:` and twelve digits.
            format!("{name} ({digest:.19})")
        });
        let all = Vec::from_iter(BTreeSet::from_iter(each));
        (!all.is_empty()).then(|| all.join(", "))
    }
}
