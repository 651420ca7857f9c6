//! Decides what becomes of each entry of a service's `volumes`. A run never writes to the files of
//! the machine, and starts without the data of earlier runs.
//!
//! | source | result |
//! |---|---|
//! | a volume, or a missing or empty directory | a volume, which starts empty |
//! | a writable directory in place of a volume of the image | the same |
//! | a file | a copy |
//! | any other directory | a read-only mount |

use super::settings::is_among;
use super::{Import, mapping, quote, text};
use serde_json::{Map, Value};
use std::path::{Path, PathBuf};

/// One entry of `volumes`, `tmpfs`, `configs` or `secrets`.
pub(super) struct Attachment {
    pub(super) source: Source,
    /// The path in the container.
    pub(super) target: String,
    is_read_only: bool,
}

/// The thing that is mounted.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    /// A volume without a name, which belongs to one container.
    Anonymous,
    /// A tmpfs.
    Memory,
    Named(String),
    /// A path of the machine that is missing, is empty or has old data. An empty volume replaces
    /// it.
    Unused(PathBuf),
    /// A file, which may be missing.
    File(PathBuf),
    /// The name and the contents of a file that the compose file defines.
    Text(String, String),
    Directory(PathBuf),
}

impl Source {
    /// Returns the name of a volume that several containers can mount.
    pub(super) fn volume(&self) -> Option<&Path> {
        match self {
            Source::Named(name) => Some(name.as_ref()),
            Source::Unused(path) => Some(path),
            _ => None,
        }
    }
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

    /// Converts an entry of the list `key`, which refers to one of the `defined` configs or
    /// secrets. A relative target starts at `base`. Returns `None` if the contents are external.
    pub(super) fn grant(
        key: &str,
        entry: Value,
        defined: &Map<String, Value>,
        base: &str,
        directory: &Path,
        import: &mut Import,
    ) -> Result<Option<Self>, String> {
        let mut options = match entry {
            Value::String(_) => Map::from_iter([("source".to_owned(), entry)]),
            entry => mapping(key, Some(entry))?,
        };
        let name = text(key, options.remove("source"))?.unwrap_or_default();
        let target = text(key, options.remove("target"))?;
        let target = Path::new(base).join(target.as_ref().unwrap_or(&name));
        let undefined = || format!("{key}: {} is not defined at the top level", quote(&*name));
        let definition = defined.get(&name).ok_or_else(undefined)?;
        let key = format!("{key}[{name}]");
        import.ignore_rest(&key, &options);
        let source = match ["file", "content"].map(|field| definition[field].as_str()) {
            [Some(file), _] => Source::File(locate(file, directory)),
            [_, Some(content)] => Source::Text(name, content.to_owned()),
            _ => {
                import.ignored.push(key);
                return Ok(None);
            }
        };
        Ok(Some(Attachment {
            source,
            target: target.display().to_string(),
            is_read_only: true,
        }))
    }

    /// Returns true for a volume in which the service may keep data.
    pub(super) fn is_storage(&self) -> bool {
        !self.is_read_only && (self.source == Source::Anonymous || self.source.volume().is_some())
    }

    /// Returns the contents of the container's file `path`, if this provides it and it is small.
    pub(super) fn contents(&self, path: &str) -> Option<String> {
        const BYTES_MAX: u64 = 64 << 10;
        let rest = Path::new(path).strip_prefix(&self.target).ok()?;
        let file = match (&self.source, rest.as_os_str().is_empty()) {
            (Source::Text(_, text), true) if text.len() as u64 <= BYTES_MAX => {
                return Some(text.clone());
            }
            (Source::File(file), true) => file.clone(),
            (Source::Directory(directory), false) => directory.join(rest),
            _ => return None,
        };
        let metadata = file.metadata().ok()?;
        if !metadata.is_file() || metadata.len() > BYTES_MAX {
            return None;
        }
        std::fs::read_to_string(file).ok()
    }

    /// Returns the contents of a mounted configuration file, unless it is large.
    pub(super) fn configuration(&self) -> Option<String> {
        const FORMATS: &str = "conf cnf cfg config ini properties toml yml yaml json xml hcl env";
        if !is_among(extension(self.target.as_ref())?, FORMATS) {
            return None;
        }
        self.contents(&self.target)
    }

    /// Ignores the contents of a writable directory that is mounted at one of the image's
    /// `volumes`, because they are the data of an earlier `docker compose up`.
    pub(super) fn discard_old_data<'a>(&mut self, mut volumes: impl Iterator<Item = &'a String>) {
        if let Source::Directory(path) = &self.source
            && !self.is_read_only
            && volumes.any(|volume| Path::new(volume) == Path::new(&self.target))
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
            Source::File(path) if !path.exists() => Some(format!(
                "{target} needs the file {}, which does not exist; create it",
                path.display()
            )),
            Source::Unused(path) if !path.exists() => Some(format!(
                "{target} is a new volume, because {} does not exist",
                path.display()
            )),
            Source::Unused(path) if self.is_read_only || !is_missing_or_empty(path) => {
                Some(format!(
                    "{target} is a new volume, and gets nothing from {}",
                    path.display()
                ))
            }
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
        let Entry {
            kind,
            source,
            target,
            is_read_only,
        } = Entry::parse(key, entry, import)?;

        if !target.starts_with('/') {
            let target = quote(&*target);
            return Err(format!(
                "{key}: the path {target} in the container must be absolute"
            ));
        }

        let path = locate(&source, directory);
        let source = match &*kind {
            "tmpfs" => Source::Memory,
            _ if source.is_empty() => Source::Anonymous,
            _ if kind != "bind" && !source.starts_with(['.', '/', '~']) => Source::Named(source),
            // A missing path is taken for a file if the names on both sides look like a file's.
            _ if !path.exists()
                && has_file_extension(&path)
                && has_file_extension(target.as_ref()) =>
            {
                Source::File(path)
            }
            _ if is_missing_or_empty(&path) && !target.ends_with(".sock") => Source::Unused(path),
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

/// An entry of `volumes` as it is written. A missing field is empty.
struct Entry {
    /// The `type`, such as `bind` or `tmpfs`, which only the long syntax has.
    kind: String,
    source: String,
    target: String,
    is_read_only: bool,
}

impl Entry {
    /// Reads an entry of the list `key`, which is a mapping or a string `[SOURCE:]TARGET[:MODES]`.
    fn parse(key: &str, entry: Value, import: &mut Import) -> Result<Self, String> {
        match entry {
            Value::Object(mut options) => {
                let mut take =
                    |name| text(key, options.remove(name)).map(Option::unwrap_or_default);
                let kind = take("type")?;
                let source = take("source")?;
                let target = take("target")?;
                let is_read_only = take("read_only")? == "true";
                import.ignore_rest(&format!("{key}[{target}]"), &options);
                Ok(Entry {
                    kind,
                    source,
                    target,
                    is_read_only,
                })
            }
            short => {
                let short = text(key, Some(short))?.unwrap_or_default();
                let (source, rest) = short.split_once(':').unwrap_or(("", &short));
                let (target, modes) = rest.split_once(':').unwrap_or((rest, ""));
                Ok(Entry {
                    kind: String::new(),
                    source: source.to_owned(),
                    target: target.to_owned(),
                    is_read_only: modes.split(',').any(|mode| mode == "ro"),
                })
            }
        }
    }
}

/// Returns the location of the machine's `path`, which is relative to `directory`.
fn locate(path: &str, directory: &Path) -> PathBuf {
    let path = match (path.strip_prefix("~/"), std::env::home_dir()) {
        (Some(rest), Some(home)) => home.join(rest),
        _ => directory.join(path),
    };
    let canonical = path.canonicalize();
    canonical.unwrap_or_else(|_| path.components().collect())
}

fn extension(path: &Path) -> Option<&str> {
    path.extension()?.to_str()
}

/// Returns true if the name of `path` suggests a regular file, unlike `conf.d`, `docker.sock` or
/// `data.1`.
fn has_file_extension(path: &Path) -> bool {
    let is_format =
        |suffix: &str| suffix.starts_with(char::is_alphabetic) && !["d", "sock"].contains(&suffix);
    extension(path).is_some_and(is_format)
}

fn is_missing_or_empty(path: &Path) -> bool {
    !path.exists()
        || path
            .read_dir()
            .is_ok_and(|mut entries| entries.next().is_none())
}
