//! Reads `docker save` archives and OCI layouts, each as a tar file or as a directory.

use super::config::{Document, Platform};
use super::{context, digest, root};
use crate::config::unreadable::with_fix;
use crate::output::printable::excerpt;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read, Seek as _, SeekFrom, Take};
use std::path::{Component, Path, PathBuf};

/// The size limit of an index, a manifest and a configuration.
const DOCUMENT_BYTES_MAX: u64 = 4 << 20;
/// The maximum number of members of a tar file.
const MEMBERS_MAX: usize = 10_000;
/// The maximum number of layers of an image.
const LAYERS_MAX: usize = 256;
/// The maximum depth of nested indexes, and of links between members.
const DEPTH_MAX: usize = 4;

/// An archive of one or more images.
pub(super) struct Archive {
    path: PathBuf,
    /// The members of a tar file, or `None` for a directory.
    members: Option<BTreeMap<PathBuf, Member>>,
}

/// An entry of a tar file: the position of its contents, or the name of the entry that it links to.
enum Member {
    File { offset: u64, size: u64 },
    Link(PathBuf),
}

/// One image of an archive, for this machine's platform.
pub(super) struct Manifest {
    /// The digest of `config`, which covers the layers. Docker calls it the image ID.
    pub(super) digest: String,
    pub(super) config: Vec<u8>,
    /// The name of each layer in the archive, and the digest of its uncompressed contents.
    pub(super) layers: Vec<(String, String)>,
}

/// An entry of the `manifest.json` that `docker save` writes.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SavedImage {
    config: String,
    layers: Vec<String>,
    repo_tags: Option<Vec<String>>,
}

/// An OCI index, which lists `manifests`, or an OCI manifest, which has a `config` and `layers`.
#[derive(Deserialize)]
struct Listing {
    #[serde(default)]
    manifests: Vec<Descriptor>,
    config: Option<Descriptor>,
    #[serde(default)]
    layers: Vec<Descriptor>,
}

/// A reference from an OCI index or manifest to another file of the archive.
#[derive(Deserialize)]
struct Descriptor {
    digest: String,
    platform: Option<Platform>,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
}

impl Descriptor {
    /// Returns the name of the file in the archive: `sha256:abc` is stored as `blobs/sha256/abc`.
    fn member(&self) -> String {
        format!("blobs/{}", self.digest.replacen(':', "/", 1))
    }

    fn tags(&self) -> Vec<String> {
        let name = self.annotations.get("org.opencontainers.image.ref.name");
        name.cloned().into_iter().collect()
    }
}

impl Archive {
    /// Opens the tar file or the directory at `path`.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let metadata = path.metadata().map_err(|error| {
            let message = format!("cannot read the file: {}", with_fix(path, &error));
            io::Error::new(error.kind(), message)
        })?;
        let members = match (metadata.is_dir(), metadata.is_file()) {
            (true, _) => None,
            (_, true) => Some(index(File::open(path)?)?),
            _ => return Err(io::Error::other("it is neither a file nor a directory")),
        };
        let path = path.to_owned();
        Ok(Archive { path, members })
    }

    /// Opens the file `name` in the archive, and follows links. The reader ends where that file
    /// ends.
    pub(super) fn member(&self, name: &str) -> io::Result<Take<File>> {
        let missing = || {
            let message = format!("{name} is missing from the archive; export the image again");
            io::Error::new(io::ErrorKind::NotFound, message)
        };
        let Some(members) = &self.members else {
            let path = root::resolve(&self.path, Path::new(name))?;
            let metadata = path.metadata().ok().filter(std::fs::Metadata::is_file);
            let size = metadata.ok_or_else(missing)?.len();
            return Ok(File::open(path).map_err(context(name))?.take(size));
        };
        let mut wanted = &normalized(Path::new(name));
        for _ in 0..DEPTH_MAX {
            match members.get(wanted).ok_or_else(missing)? {
                Member::Link(target) => wanted = target,
                Member::File { offset, size } => {
                    let mut file = File::open(&self.path)?;
                    file.seek(SeekFrom::Start(*offset))?;
                    return Ok(file.take(*size));
                }
            }
        }
        Err(missing())
    }

    /// Reads the JSON document `name`. If it is named after its digest, verifies that digest.
    fn document(&self, name: &str) -> io::Result<Vec<u8>> {
        let mut member = self.member(name)?;
        let mut bytes = Vec::new();
        if member.limit() > DOCUMENT_BYTES_MAX {
            return Err(io::Error::other(format!(
                "{name} exceeds the limit of 4 MiB"
            )));
        }
        member.read_to_end(&mut bytes)?;
        // Everything in `blobs/` must be named after its digest. `docker save` may also write the
        // configuration to `DIGEST.json`.
        let stem = name.rsplit(['/', ':']).next().unwrap_or_default();
        let expected = format!("sha256:{}", stem.trim_end_matches(".json"));
        if digest::is_digest(&expected) || name.starts_with("blobs/") {
            digest::verify(name, &digest::of(&bytes), &expected)?;
        }
        Ok(bytes)
    }

    /// Returns the image with `tag`, or the only one.
    pub(super) fn manifest(&self, tag: Option<&str>) -> io::Result<Manifest> {
        let (name, members) = if self.member("manifest.json").is_ok() {
            let saved: Vec<SavedImage> = parse("manifest.json", &self.document("manifest.json")?)?;
            let platform = |image: &SavedImage| {
                let config = self.document(&image.config).ok()?;
                serde_json::from_slice(&config).ok()
            };
            let tags = |image: &SavedImage| image.repo_tags.clone().unwrap_or_default();
            let image = select(saved, tag, tags, platform)?;
            (image.config, image.layers)
        } else if self.member("index.json").is_ok() {
            self.follow_index(tag)?
        } else {
            return Err(io::Error::other(
                "it has neither a manifest.json nor an index.json; write it with `docker save`, \
                 not `docker export`",
            ));
        };

        let config = self.document(&name)?;
        let document: Document = parse(&name, &config)?;
        document.platform.check()?;

        let count = members.len();
        let digests = document.rootfs.diff_ids;
        if count > LAYERS_MAX {
            let message = format!("it has {count} layers, but the limit is {LAYERS_MAX}");
            return Err(io::Error::other(message));
        }
        if count != digests.len() {
            return Err(io::Error::other(format!(
                "its configuration lists {} layers, but its manifest {count}; export it again",
                digests.len()
            )));
        }

        Ok(Manifest {
            digest: digest::of(&config),
            config,
            layers: members.into_iter().zip(digests).collect(),
        })
    }

    /// Returns the names of the configuration and the layers of an image in an OCI layout.
    fn follow_index(&self, mut tag: Option<&str>) -> io::Result<(String, Vec<String>)> {
        let mut name = "index.json".to_owned();
        for _ in 0..=DEPTH_MAX {
            let listing: Listing = parse(&name, &self.document(&name)?)?;
            if let Some(config) = listing.config {
                let layers = listing.layers.iter().map(Descriptor::member);
                return Ok((config.member(), layers.collect()));
            }
            let platform = |descriptor: &Descriptor| descriptor.platform.clone();
            // Tags occur only in the outermost index, so `tag` is used once.
            name = select(listing.manifests, tag.take(), Descriptor::tags, platform)?.member();
        }
        let message = format!("its indexes are nested more than {DEPTH_MAX} deep");
        Err(io::Error::other(message))
    }
}

/// An entry of an archive's list of images, with the facts by which one is selected.
struct Candidate<T> {
    image: T,
    tags: Vec<String>,
    /// The operating system and the architecture, if the archive states them.
    platform: Option<Platform>,
}

impl<T> Candidate<T> {
    /// Fails if the image is for another platform. An unknown platform is accepted.
    fn check_platform(&self) -> io::Result<()> {
        self.platform.as_ref().map_or(Ok(()), Platform::check)
    }

    /// Returns false if the image needs a variant of the architecture, such as `amd64/v3`, that
    /// this machine does not support.
    fn has_supported_variant(&self) -> bool {
        self.platform
            .as_ref()
            .is_none_or(Platform::has_supported_variant)
    }

    /// Returns true if both entries are builds of one image. Without tags, the only sign of that
    /// is that their platforms differ.
    fn is_variant_of(&self, other: &Self) -> bool {
        self.tags == other.tags && (!self.tags.is_empty() || self.platform != other.platform)
    }
}

/// Returns the one of `images` that has `tag`, or the only one if there is no tag. Of several
/// variants of an image, returns the first that this machine can run.
///
/// The two archive formats have different entries, so the caller supplies the functions that read
/// the `tags` and the `platform` of an entry.
fn select<T>(
    images: Vec<T>,
    tag: Option<&str>,
    tags: fn(&T) -> Vec<String>,
    platform: impl Fn(&T) -> Option<Platform>,
) -> io::Result<T> {
    let known_tags = BTreeSet::from_iter(images.iter().flat_map(tags));
    let mut candidates = Vec::new();
    for image in images {
        let own_tags = tags(&image);
        if tag.is_none_or(|wanted| has_tag(&own_tags, wanted)) {
            candidates.push(Candidate {
                tags: own_tags,
                platform: platform(&image),
                image,
            });
        }
    }

    let first_platform_check = candidates.first().map_or(Ok(()), Candidate::check_platform);
    candidates.retain(|candidate| candidate.check_platform().is_ok());
    if candidates.is_empty() {
        // If the platform ruled out every image, that is the error to report.
        first_platform_check?;
    }

    let are_one_image = candidates
        .windows(2)
        .all(|pair| pair[0].is_variant_of(&pair[1]));
    if candidates.is_empty() || !are_one_image {
        return Err(no_unique_match(candidates.len(), known_tags));
    }

    let supported = candidates.iter().position(Candidate::has_supported_variant);
    Ok(candidates.swap_remove(supported.unwrap_or(0)).image)
}

/// Returns true if `wanted` is among `tags`, possibly after a prefix such as `docker.io/library/`.
fn has_tag(tags: &[String], wanted: &str) -> bool {
    let suffix = format!("/{wanted}");
    tags.iter()
        .any(|tag| tag == wanted || tag.ends_with(&suffix))
}

/// Returns the error for a selection that matches `count` images instead of one.
fn no_unique_match(count: usize, known_tags: BTreeSet<String>) -> io::Error {
    const LISTED_CHARS_MAX: usize = 300;
    let listed = Vec::from_iter(known_tags).join(", ");
    let advice = if listed.is_empty() {
        "none has a tag, so save one by its name".to_owned()
    } else {
        format!(
            "select one with PATH#TAG (tags: {})",
            excerpt(&listed, LISTED_CHARS_MAX)
        )
    };
    io::Error::other(format!("{count} images in the archive match; {advice}"))
}

fn parse<T: DeserializeOwned>(name: &str, bytes: &[u8]) -> io::Result<T> {
    serde_json::from_slice(bytes).map_err(context(format!("{name} is malformed")))
}

/// Lists the files and links of a tar file, without reading their contents.
fn index(file: File) -> io::Result<BTreeMap<PathBuf, Member>> {
    let mut archive = tar::Archive::new(file);
    let mut members = BTreeMap::new();
    for (number, entry) in archive.entries_with_seek()?.enumerate() {
        if number == MEMBERS_MAX {
            return Err(io::Error::other(format!(
                "it exceeds the limit of {MEMBERS_MAX} members; save only the image that you \
                 need, with `docker save`"
            )));
        }

        // The library's message would quote the bytes that it cannot parse.
        let entry = entry.map_err(|_| {
            io::Error::other(
                "it is not an uncompressed tar file (invalid header); decompress it, or write it \
                 with `docker save`",
            )
        })?;

        let path = normalized(&entry.path()?);
        let member = match entry.link_name()? {
            Some(target) if entry.header().entry_type().is_symlink() => {
                Member::Link(normalized(&path.with_file_name(&*target)))
            }
            Some(target) => Member::Link(normalized(&target)),
            None => Member::File {
                offset: entry.raw_file_position(),
                size: entry.size(),
            },
        };
        members.insert(path, member);
    }
    Ok(members)
}

/// Removes `.`, `..` and a leading slash from `path`.
fn normalized(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for part in path.components() {
        match part {
            Component::Normal(name) => normal.push(name),
            Component::ParentDir => drop(normal.pop()),
            _ => {}
        }
    }
    normal
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn first_variant_that_the_machine_can_run_is_selected() {
        let native = if cfg!(target_arch = "x86_64") {
            "amd64"
        } else {
            "arm64"
        };
        // Each image is `TAG/VARIANT`, and the variant `foreign` is for another architecture.
        for (images, tag, expected) in [
            ("/ /v3", None, Some("/")),
            ("/foreign /v99 /v1 /", None, Some("/v1")),
            ("/v99", None, Some("/v99")),
            ("a/ b/v99 b/", Some("b"), Some("b/")),
            ("a/ b/", None, None),
            ("/ /", None, None),
            ("/foreign", None, None),
        ] {
            let tags = |image: &&str| {
                let tag = image.split('/').next().filter(|tag| !tag.is_empty());
                Vec::from_iter(tag.map(str::to_owned))
            };
            let platform = |image: &&str| {
                let variant = image.split_once('/')?.1;
                let architecture = if variant == "foreign" {
                    "s390x"
                } else {
                    native
                };
                let platform =
                    json!({"os": "linux", "architecture": architecture, "variant": variant});
                serde_json::from_value(platform).ok()
            };
            let selected = select(images.split(' ').collect(), tag, tags, platform);
            assert_eq!(selected.ok(), expected, "{images}");
        }
    }
}
