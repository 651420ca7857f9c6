//! Reads `docker save` archives and OCI layouts, each as a tar file or as a directory.

use super::config::{Document, Platform};
use super::{context, digest, root};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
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

/// An OCI index or manifest.
#[derive(Deserialize)]
struct Listing {
    #[serde(default)]
    manifests: Vec<Descriptor>,
    config: Option<Descriptor>,
    #[serde(default)]
    layers: Vec<Descriptor>,
}

#[derive(Deserialize)]
struct Descriptor {
    digest: String,
    platform: Option<Platform>,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
}

impl Descriptor {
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
        let metadata = path.metadata().map_err(context("cannot read the file"))?;
        let members = match (metadata.is_dir(), metadata.is_file()) {
            (true, _) => None,
            (_, true) => Some(index(File::open(path)?).map_err(|error| {
                io::Error::other(format!(
                    "it is not an uncompressed tar file ({error}); decompress it, or write it \
                     with `docker save`"
                ))
            })?),
            _ => return Err(io::Error::other("it is neither a file nor a directory")),
        };
        let path = path.to_owned();
        Ok(Archive { path, members })
    }

    /// Opens the member `name`.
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

    /// Reads the document `name`. If the name contains a digest, verifies it.
    fn document(&self, name: &str) -> io::Result<Vec<u8>> {
        let (mut member, mut bytes) = (self.member(name)?, Vec::new());
        if member.limit() > DOCUMENT_BYTES_MAX {
            return Err(io::Error::other(format!(
                "{name} exceeds the limit of 4 MiB"
            )));
        }
        member.read_to_end(&mut bytes)?;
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
            let image = select(saved, tag, |it| it.repo_tags.clone().unwrap_or_default())?;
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
        let (count, digests) = (members.len(), document.rootfs.diff_ids);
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
            let mut listing: Listing = parse(&name, &self.document(&name)?)?;
            if let Some(config) = listing.config {
                let layers = listing.layers.iter().map(Descriptor::member);
                return Ok((config.member(), layers.collect()));
            }
            let check = |it: &Descriptor| it.platform.as_ref().map_or(Ok(()), Platform::check);
            let first = listing.manifests.first().map_or(Ok(()), check);
            listing.manifests.retain(|it| check(it).is_ok());
            if listing.manifests.is_empty() {
                first?;
            }
            name = select(listing.manifests, tag.take(), Descriptor::tags)?.member();
        }
        let message = format!("its indexes are nested more than {DEPTH_MAX} deep");
        Err(io::Error::other(message))
    }
}

/// Returns the only one of `images` that has `tag`, or the only one if there is no tag.
fn select<T>(mut images: Vec<T>, tag: Option<&str>, tags: fn(&T) -> Vec<String>) -> io::Result<T> {
    let known = Vec::from_iter(images.iter().flat_map(tags)).join(", ");
    if let Some(tag) = tag {
        let is_wanted = |name: &String| name == tag || name.ends_with(&format!("/{tag}"));
        images.retain(|image| tags(image).iter().any(is_wanted));
    }
    match images.len() {
        1 => Ok(images.remove(0)),
        count => Err(io::Error::other(format!(
            "{count} images in the archive match; select one with PATH#TAG (tags: {known})"
        ))),
    }
}

fn parse<T: DeserializeOwned>(name: &str, bytes: &[u8]) -> io::Result<T> {
    serde_json::from_slice(bytes).map_err(context(format!("{name} is malformed")))
}

/// Lists the files and links of a tar file, without reading their contents.
fn index(file: File) -> io::Result<BTreeMap<PathBuf, Member>> {
    let (mut archive, mut members) = (tar::Archive::new(file), BTreeMap::new());
    for (number, entry) in archive.entries_with_seek()?.enumerate() {
        if number == MEMBERS_MAX {
            return Err(io::Error::other(format!("more than {MEMBERS_MAX} members")));
        }
        // The library's message would quote the bytes that it cannot parse.
        let entry = entry.map_err(|_| io::Error::other("invalid header"))?;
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
