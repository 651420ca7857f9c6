//! The user's cache of unpacked images.
//!
//! ```text
//!   images/          locked exclusively while an image is added or removed
//!     HEX/           one image, locked shared while a run uses it: rootfs/, config.json, and a
//!                    file for each identity that an engine reported for it
//!     partial/       an image that is being exported, unpacked or removed
//! ```
//!
//! An engine is docker, podman or skopeo. An identity is an engine's description of an image, such
//! as its ID. It lets a later run find the image without exporting it again.

use super::archive::{Archive, Manifest};
use super::config::{Config, Document, has_many_ids};
use super::layer::Unpacker;
use super::{context, digest, root};
use crate::output::console::print_error_line;
use crate::output::printable;
use crate::store::is_of_another_user;
use indicatif::{ProgressBar, ProgressStyle};
use nix::unistd::{User, geteuid};
use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

const CONFIG: &str = "config.json";
const PARTIAL: &str = "partial";
/// The suffix of an image that was unpacked without root, so that all its files belong to the user.
const ROOTLESS: &str = "-rootless";

/// An unpacked image. It stays in the cache until this process exits.
pub(crate) struct Image {
    pub(crate) digest: String,
    pub(crate) directory: PathBuf,
}

impl Image {
    /// Returns the root file system of the image in `directory`.
    pub(super) fn root(directory: &Path) -> PathBuf {
        directory.join("rootfs")
    }

    /// Reads the configuration of the image in `directory`.
    pub(crate) fn config(directory: &Path) -> io::Result<Config> {
        let document: Document = serde_json::from_slice(&fs::read(directory.join(CONFIG))?)?;
        Ok(document.config.unwrap_or_default())
    }

    /// Returns true if the image has a file or directory at `path`.
    pub(crate) fn has(&self, path: &str) -> bool {
        root::resolve(&Image::root(&self.directory), Path::new(path))
            .is_ok_and(|resolved| resolved.exists())
    }
}

/// The directory of the cache.
pub(crate) struct Cache(PathBuf);

impl Cache {
    /// Returns the user's cache, which need not exist. Skips a location inside another user's
    /// directory, as under `sudo --preserve-env`, because that user could replace the images.
    pub(crate) fn locate() -> Option<Self> {
        let variable = |name| std::env::var_os(name).map(PathBuf::from);
        let is_own = |path: &PathBuf| path.is_absolute() && !is_of_another_user(path);
        let account = User::from_uid(geteuid()).ok().flatten();
        let candidates = [
            variable("ORDEAL_CACHE_DIR"),
            variable("XDG_CACHE_HOME").map(|cache| cache.join("ordeal")),
            variable("HOME").map(|home| home.join(".cache/ordeal")),
            account.map(|account| account.dir.join(".cache/ordeal")),
        ];
        let paths = candidates.into_iter().flatten();
        paths
            .map(|path| path.join("images"))
            .find(is_own)
            .map(Cache)
    }

    /// Returns the user's cache, and creates it if necessary. Other users cannot enter it.
    pub(super) fn create() -> io::Result<Self> {
        let advice = "set ORDEAL_CACHE_DIR to the absolute path of a directory of your own";
        let missing = || io::Error::other(format!("there is no cache directory; {advice}"));
        let cache = Cache::locate().ok_or_else(missing)?;
        let created = DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&cache.0);
        let path = cache.0.display();
        created.map_err(|error| {
            io::Error::other(format!("cannot create {path}: {error}; {advice}"))
        })?;
        Ok(cache)
    }

    /// Returns the directory for the image with `digest`, or `None` if the digest is malformed.
    fn directory(&self, digest: &str) -> Option<PathBuf> {
        let suffix = if has_many_ids() { "" } else { ROOTLESS };
        Some(self.0.join(format!("{}{suffix}", digest::hex(digest)?)))
    }

    /// Returns the image with `digest`, if it is in the cache.
    pub(super) fn get(&self, digest: &str) -> Option<Image> {
        let directory = self.directory(digest)?;
        let lock = File::open(&directory).ok()?;
        // On a file system without locks, `ordeal clean` cannot tell that the image is in use.
        let _ = lock.lock_shared();
        // Hold the lock until this process exits.
        std::mem::forget(lock);
        let digest = digest.to_owned();
        (directory.join(CONFIG).is_file()).then_some(Image { digest, directory })
    }

    /// Returns the image that [`Cache::remember`] recorded for `identity`.
    pub(super) fn recall(&self, identity: &[u8]) -> Option<Image> {
        let name = digest::of(identity);
        let mut entries = self.entries().into_iter();
        entries.find_map(|entry| self.get(&fs::read_to_string(entry.join(&name)).ok()?))
    }

    /// Records that an engine describes `image` as `identity`.
    pub(super) fn remember(identity: &[u8], image: &Image) -> io::Result<()> {
        fs::write(image.directory.join(digest::of(identity)), &image.digest)
    }

    /// Returns the directories of all images, and that of an interrupted change.
    pub(crate) fn entries(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(&self.0).into_iter().flatten().flatten();
        let is_cache_entry = |entry: &fs::DirEntry| {
            let name = entry.file_name().display().to_string();
            let digest = format!("sha256:{}", name.trim_end_matches(ROOTLESS));
            name == PARTIAL || digest::is_digest(&digest)
        };
        let mut paths = Vec::from_iter(entries.filter(is_cache_entry).map(|entry| entry.path()));
        paths.sort();
        paths
    }

    /// Removes one of the [`Cache::entries`]. Returns false if a run is using it.
    pub(crate) fn remove(&self, entry: &Path) -> io::Result<bool> {
        let change = self.lock()?;
        if entry != change.partial {
            // The exclusive lock succeeds only if no run holds its shared one. Renaming first
            // ensures that an interrupted removal leaves no incomplete image behind.
            let Some(_unused) = crate::store::lock_directory(entry)? else {
                return Ok(false);
            };
            fs::rename(entry, change.partial.join("removed"))?;
        }
        root::remove(&change.partial).map(|()| true)
    }

    /// Waits until no other process is changing the cache, and clears the leftovers of an
    /// interrupted change.
    pub(super) fn lock(&self) -> io::Result<Change<'_>> {
        let lock = File::open(&self.0)?;
        let partial = self.0.join(PARTIAL);
        lock.lock().map_err(context("cannot lock the cache"))?;
        root::remove(&partial)?;
        DirBuilder::new().mode(0o700).create(&partial)?;
        Ok(Change {
            cache: self,
            partial,
            _lock: lock,
        })
    }
}

/// The exclusive right to change the cache.
pub(super) struct Change<'a> {
    cache: &'a Cache,
    /// A directory for temporary files, which is removed with this value.
    pub(super) partial: PathBuf,
    _lock: File,
}

impl Change<'_> {
    /// Adds the image of `manifest`, unless another process has just done so. `source` is used in
    /// messages only.
    pub(super) fn unpack(
        &self,
        source: &str,
        archive: &Archive,
        manifest: &Manifest,
    ) -> io::Result<Image> {
        if let Some(image) = self.cache.get(&manifest.digest) {
            return Ok(image);
        }

        let layers = manifest.layers.iter().map(|(name, _)| archive.member(name));
        let layers = layers.collect::<io::Result<Vec<_>>>();
        let layers = layers.map_err(context("cannot read a layer"))?;

        print_error_line(format_args!("unpacking {}", printable::line(source)));
        let bar = ProgressBar::new(
            layers
                .iter()
                .map(io::Take::limit)
                .fold(0, u64::saturating_add),
        );
        let style = ProgressStyle::with_template("{wide_bar} {bytes}/{total_bytes}");
        bar.set_style(style.expect("the template is valid"));

        // Unpack into a separate directory, so that the cache never has a partial image.
        let directory = self.partial.join("image");
        let root = Image::root(&directory);
        fs::create_dir_all(&root)?;
        fs::set_permissions(&root, Permissions::from_mode(0o755))?;
        let mut unpacker = Unpacker::new(&root, has_many_ids());
        for (layer, (name, digest)) in layers.into_iter().zip(&manifest.layers) {
            let applied = unpacker.apply(&mut bar.wrap_read(layer), digest);
            applied.map_err(context(format!("cannot unpack the layer {name}")))?;
        }
        bar.finish_and_clear();

        fs::write(directory.join(CONFIG), &manifest.config)?;
        let destination = self.cache.directory(&manifest.digest);
        let destination = destination.expect("a computed digest is well formed");
        root::remove(&destination)?;
        fs::rename(directory, destination)?;
        let image = self.cache.get(&manifest.digest);
        image.ok_or_else(|| io::Error::other("it vanished from the cache"))
    }
}

impl Drop for Change<'_> {
    fn drop(&mut self) {
        // If this fails, the next change or `ordeal clean --images` removes the directory.
        let _ = root::remove(&self.partial);
    }
}
