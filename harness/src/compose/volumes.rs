//! Decides what becomes of each entry of a service's `volumes`. A run never writes to the files of
//! the machine, and starts without the data of earlier runs.
//!
//! | source | result |
//! |---|---|
//! | a volume, or a missing or empty directory | the node's disk; `{shared}` for several mounts |
//! | a writable directory in place of a volume of the image | the same |
//! | a file | a copy |
//! | any other directory | a read-only mount |

use super::{Import, text};
use serde_json::Value;
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// One entry of `volumes` or `tmpfs`.
pub(super) struct Attachment {
    source: Source,
    pub(super) target: String,
    is_read_only: bool,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Anonymous,
    Memory,
    Named(String),
    /// A path of the machine whose contents the run does not use, or which has none.
    Unused(PathBuf),
    File(PathBuf),
    Directory(PathBuf),
}

/// The volumes of one service, in the terms of a role.
#[derive(Default)]
pub(super) struct Storage {
    pub(super) volumes: Vec<String>,

    /// The template of each mount's source, by its path in the container.
    pub(super) mounts: BTreeMap<String, String>,
}

impl Attachment {
    /// Converts an entry of `tmpfs`, which may have options after a colon.
    pub(super) fn tmpfs(entry: &str) -> Self {
        Attachment {
            source: Source::Memory,
            target: entry.split(':').next().unwrap_or_default().to_owned(),
            is_read_only: false,
        }
    }

    /// Ignores the contents of a writable directory that is mounted at one of the image's
    /// `volumes`, because they are the data of an earlier `docker compose up`.
    pub(super) fn discard_old_data<'a>(&mut self, mut volumes: impl Iterator<Item = &'a String>) {
        if let Source::Directory(path) = &self.source
            && !self.is_read_only
            && volumes.any(|it| Path::new(it) == Path::new(&self.target))
        {
            self.source = Source::Unused(path.clone());
        }
    }

    /// Returns how the result differs from what the user may expect.
    pub(super) fn note(&self) -> Option<String> {
        let target = &self.target;
        match &self.source {
            Source::Directory(_) if !self.is_read_only => Some(format!(
                "{target} is read-only; list it in `volumes` for a writable copy"
            )),
            Source::Unused(path) if self.is_read_only || !is_empty(path) => Some(format!(
                "{target} is a new volume, and gets nothing from {}",
                path.display()
            )),
            _ => None,
        }
    }

    /// Converts an entry of the list `key`. Returns `None` for a socket or a device.
    pub(super) fn read(
        key: &str,
        entry: Value,
        directory: &Path,
        import: &mut Import,
    ) -> Result<Option<Self>, String> {
        let (kind, source, target, is_read_only) = match entry {
            Value::Object(mut options) => {
                let mut take =
                    |name| text(key, options.remove(name)).map(Option::unwrap_or_default);
                let (kind, source, target) = (take("type")?, take("source")?, take("target")?);
                let is_read_only = take("read_only")? == "true";
                import.ignore_rest(&format!("{key}[{target}]"), &options);
                (kind, source, target, is_read_only)
            }
            short => {
                let short = text(key, Some(short))?.unwrap_or_default();
                let (source, rest) = short.split_once(':').unwrap_or(("", &short));
                let (target, modes) = rest.split_once(':').unwrap_or((rest, ""));
                let is_read_only = modes.split(',').any(|mode| mode == "ro");
                (
                    String::new(),
                    source.to_owned(),
                    target.to_owned(),
                    is_read_only,
                )
            }
        };
        if !target.starts_with('/') {
            return Err(format!(
                "{key}: the path {target:?} in the container must be absolute"
            ));
        }
        let path = match (source.strip_prefix("~/"), std::env::home_dir()) {
            (Some(rest), Some(home)) => home.join(rest),
            _ => directory.join(&source),
        };
        let path = path
            .canonicalize()
            .unwrap_or_else(|_| path.components().collect());
        let source = match &*kind {
            "tmpfs" => Source::Memory,
            _ if source.is_empty() => Source::Anonymous,
            _ if kind != "bind" && !source.starts_with(['.', '/', '~']) => Source::Named(source),
            _ if is_empty(&path) => Source::Unused(path),
            _ if path.is_file() => Source::File(path),
            _ if path.is_dir() => Source::Directory(path),
            _ => {
                import.ignored.push(format!("{key}[{target}]"));
                return Ok(None);
            }
        };
        Ok(Some(Attachment {
            source,
            target,
            is_read_only,
        }))
    }
}

fn is_empty(path: &Path) -> bool {
    !path.exists() || path.read_dir().is_ok_and(|mut it| it.next().is_none())
}

/// Returns the storage of each service, given its attachments and its number of replicas.
pub(super) fn assign(services: &[(&[Attachment], u8)], import: &mut Import) -> Vec<Storage> {
    let mut users: BTreeMap<&Source, u32> = BTreeMap::new();
    for (attachments, count) in services {
        for Attachment { source, .. } in *attachments {
            *users.entry(source).or_default() += u32::from(*count);
        }
    }
    // The number keeps the names of different sources apart.
    let mut templates: BTreeMap<&Source, String> = BTreeMap::new();
    for (number, (source, users)) in (1..).zip(users) {
        let name = |path: &Path| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
            format!("{number}-{}", name.replace(|c| !is_plain(c), "_"))
        };
        let mut share = |volume: &Path| {
            let note = "is mounted several times, so it is shared and disk faults do not affect it";
            import
                .notes
                .push(format!("the volume {} {note}", volume.display()));
            format!("{{shared}}/{}", name(volume))
        };
        let template = match source {
            Source::Named(volume) if users > 1 => share(volume.as_ref()),
            Source::Unused(path) if users > 1 => share(path),
            Source::Memory => crate::image::TMPFS.to_owned(),
            // It keeps its mode and owner that way, and stays out of the plans.
            Source::File(path) if path.metadata().is_ok_and(|it| it.mode() & 0o004 == 0) => {
                super::literal(&path.display().to_string())
            }
            Source::File(path) => {
                import
                    .files
                    .insert(format!("mounts/{}", name(path)), path.clone());
                format!("{{dir}}/mounts/{}", name(path))
            }
            Source::Directory(path) => super::literal(&path.display().to_string()),
            _ => continue,
        };
        templates.insert(source, template);
    }
    let storage = |(attachments, _): &(&[Attachment], u8)| {
        let mut storage = Storage::default();
        for Attachment { source, target, .. } in *attachments {
            match templates.get(source) {
                Some(template) => drop(storage.mounts.insert(target.clone(), template.clone())),

                None => storage.volumes.push(target.clone()),
            }
        }
        storage
    };
    services.iter().map(storage).collect()
}
