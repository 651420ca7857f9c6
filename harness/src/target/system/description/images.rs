//! The container images that the roles of a description refer to.

use super::SystemError;
use super::keys::Description;
use crate::target::image;
use std::collections::BTreeSet;
use std::path::Path;

/// Makes the paths of archives absolute. A relative one starts at `directory`.
pub(super) fn locate(description: &mut Description, directory: &Path) {
    let of_roles = description
        .roles
        .values_mut()
        .flat_map(|role| &mut role.image);
    for source in of_roles.chain(&mut description.image) {
        *source = image::locate(source, directory);
    }

    // `image_digests` is keyed by the value of `image`, so its keys must change in the same way.
    let digests = std::mem::take(&mut description.image_digests).into_iter();
    let digests = digests.map(|(source, digest)| (image::locate(&source, directory), digest));
    description.image_digests = digests.collect();
}

/// Unpacks the image of each role unless it is cached, and records its digest and its directory.
/// Also checks that the mounted paths of this machine exist.
pub(super) fn fetch(description: &mut Description) -> Result<(), SystemError> {
    for role in description.roles() {
        let prefix = role.prefix;
        // A path with a placeholder is not known until the run begins.
        let is_missing = |source: &&String| {
            source.starts_with('/') && !source.contains('{') && !Path::new(source).exists()
        };
        if let Some(source) = role.mounts.values().find(is_missing) {
            bail!("{prefix}mounts: {source} does not exist; create it, or remove the entry");
        }

        let is_new = |source: &String| !description.unpacked_images.contains_key(source);
        let Some(source) = role.image.filter(is_new) else {
            continue;
        };

        let pinned = description.image_digests.get(&source).map(String::as_str);
        let failed = |error| SystemError(format!("{prefix}image: cannot use {source}: {error}"));
        let image = image::fetch(&source, pinned).map_err(failed)?;
        description
            .image_digests
            .insert(source.clone(), image.digest);
        description.unpacked_images.insert(source, image.directory);
    }
    Ok(())
}

/// Lists the images with the start of their digests, if there are any.
pub(super) fn describe(description: &Description) -> Option<String> {
    let each = description.image_digests.iter().map(|(source, digest)| {
        let name = source.rsplit('/').next().unwrap_or(source);
        // This keeps `sha256:` and twelve digits.
        format!("{name} ({digest:.19})")
    });
    let all = Vec::from_iter(BTreeSet::from_iter(each));
    (!all.is_empty()).then(|| all.join(", "))
}
