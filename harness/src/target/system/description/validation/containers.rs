//! Validates the keys of roles that run in containers.

use super::super::{Description, Role, SystemError, has_parent_component};
use super::names::check_role_name;
use crate::target::image::{self, TMPFS};

/// Validates the keys of `role` that configure its container.
pub(super) fn check_keys(role: &Role) -> Result<(), SystemError> {
    let prefix = &role.prefix;
    let container_keys = [
        ("entrypoint", role.entrypoint.is_some()),
        ("volumes", !role.volumes.is_empty()),
        ("volumes_from", !role.volumes_from.is_empty()),
        ("scratch", !role.scratch.is_empty()),
        ("mounts", !role.mounts.is_empty()),
        ("hostnames", !role.hostnames.is_empty()),
        ("one_shot", role.one_shot),
    ];
    if role.image.is_none()
        && let Some((key, _)) = container_keys.iter().find(|(_, is_set)| *is_set)
    {
        bail!("{prefix}{key}: requires `image`");
    }
    if role.one_shot && role.serves_clients() {
        bail!("{prefix}one_shot: requires `serves_clients = false`");
    }

    let volumes = role.volumes.iter().map(|path| ("volumes", path));
    let scratch = role.scratch.iter().map(|path| ("scratch", path));
    let mounts = role.mounts.keys().map(|path| ("mounts", path));
    for (key, path) in volumes.chain(scratch).chain(mounts) {
        if !path.starts_with('/') || has_parent_component(path) {
            bail!("{prefix}{key}: {path:?} must be an absolute path without `..`");
        }
    }

    for source in role.mounts.values().filter(|source| *source != TMPFS) {
        let anchors = ["/", "{dir}/", "{shared}"];
        if !anchors.iter().any(|anchor| source.starts_with(anchor)) || has_parent_component(source)
        {
            let rule = "must be `tmpfs`, or start with /, {dir}/ or {shared} and have no `..`";
            bail!("{prefix}mounts: {source:?} {rule}");
        }
    }

    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.{}".contains(c);
    let is_wrong = |name: &&String| name.is_empty() || !name.chars().all(is_plain);
    if let Some(name) = role.hostnames.iter().find(is_wrong) {
        let rule = "must consist of letters, digits, `-`, `_`, `.` and placeholders";
        bail!("{prefix}hostnames: {name:?} {rule}");
    }
    Ok(())
}

/// Checks that each entry of the `volumes_from` of `role` names a path of another role.
pub(super) fn check_volumes_from(
    description: &Description,
    role: &Role,
) -> Result<(), SystemError> {
    let key = format!("{}volumes_from", role.prefix);
    for (path, source) in &role.volumes_from {
        let is_shared = |source: &String| source.starts_with("{shared}");
        if !role.volumes.contains(path) && !role.mounts.get(path).is_some_and(is_shared) {
            bail!("{key}: {path:?} is not in `volumes`; add it there");
        }
        match source.split_once(":/") {
            Some((name, _)) => check_role_name(description, &key, name)?,
            None => bail!("{key}: {source:?} must be ROLE:PATH, such as \"setup:/data\""),
        }
    }
    Ok(())
}

pub(super) fn check_digests(description: &Description) -> Result<(), SystemError> {
    let mut digests = description.image_digests.values();
    if let Some(digest) = digests.find(|digest| !image::is_digest(digest)) {
        bail!("image_digests: {digest:?} must be `sha256:` and 64 hexadecimal digits");
    }
    Ok(())
}
