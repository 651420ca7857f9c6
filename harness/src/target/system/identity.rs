//! Identifies the build of a described system: its version, its files and its programs.

use super::installation::find_executable;
use super::{Description, System};
use crate::store::TemporaryDirectory;
use crate::target::build::{Checksum, Checksums, Digest};
use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The characters other than white space that separate a path from the rest of an argument.
const SEPARATORS: &str = "\"'`=:,;|&()<>";
/// The name under which the keys of a description are listed among its files.
const DESCRIPTION_FILE: &str = "target.toml";

impl Description {
    /// Returns the digest and the checksums of the description, the files that it brings, and the
    /// installed programs that its commands name.
    pub(crate) fn identify(&self, options: &BTreeMap<String, String>) -> (Digest, Checksums) {
        let (mut digest, mut files) = self.identify_own_files();
        for (name, path) in self.installed_files(options) {
            // Any other file may be a log, which only a run can show.
            if find_executable(&name).is_some() {
                add_file(&mut digest, &mut files, &name, &path);
            }
        }
        (digest, files)
    }

    fn identify_own_files(&self) -> (Digest, Checksums) {
        let text_of = |description: &Description| {
            toml::to_string(description).expect("a description serializes to TOML")
        };
        let mut description = self.clone();
        // Each run has its own copy of these files, so only their contents count.
        let programs = std::mem::take(&mut description.programs);
        let mut digest = Digest::default();
        digest.add_text(&text_of(&description));

        let embedded = std::mem::take(&mut description.embedded_files).into_iter();
        let embedded = embedded.map(|(name, text)| (name, Checksum::of_text(&text)));
        let mut files = Checksums::from_iter(embedded);
        files.insert(DESCRIPTION_FILE, Checksum::of_text(&text_of(&description)));
        for (name, path) in &programs {
            add_file(&mut digest, &mut files, name, path);
        }
        (digest, files)
    }

    /// Returns true if `other` has the same keys and files, apart from the digests of images that a
    /// run has added to this description.
    pub(crate) fn has_files_of(&self, other: &Description) -> bool {
        let mut other = other.clone();
        other.image_digests.clone_from(&self.image_digests);
        self.identify_own_files().1 == other.identify_own_files().1
    }

    /// Returns the files of this machine that the commands and the variables name, by that name.
    pub(crate) fn installed_files(
        &self,
        options: &BTreeMap<String, String>,
    ) -> BTreeMap<String, PathBuf> {
        let roles = self.roles();
        let commands = self.host_commands(&roles);
        let arguments = commands.into_iter().flat_map(|(_, arguments)| arguments);
        // With images, the variables may name files of a container instead of this machine.
        let variables = self.env.values().filter(|_| !self.has_images());

        let options = self.resolve_options(options).unwrap_or_default();
        let texts = arguments.chain(variables);
        let texts = Vec::from_iter(texts.map(|template| with_options(template, &options)));
        let words = BTreeSet::from_iter(texts.iter().flat_map(|text| words_of(text)));
        let locate = |word: &str| Some((word.to_owned(), installed_file(word)?));
        words.into_iter().filter_map(locate).collect()
    }

    /// Returns the programs that the target's own scripts name by an absolute path, which may begin
    /// with a variable. A launcher among them is gone before a run looks at its processes.
    pub(crate) fn programs_in_scripts(&self) -> BTreeSet<PathBuf> {
        if self.has_images() {
            return BTreeSet::new();
        }

        let variable = |name: &str| self.env.get(name).cloned().or_else(|| env::var(name).ok());
        let scripts = self.embedded_files.values();
        let scripts = Vec::from_iter(scripts.map(|text| text.replace(['"', '{', '}'], "")));
        let words = BTreeSet::from_iter(scripts.iter().flat_map(|text| words_of(text)));

        let expand = |word: &str| match word.strip_prefix('$') {
            None => Some(word.to_owned()),
            Some(rest) => {
                let (name, tail) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
                Some(variable(name)? + tail)
            }
        };
        let paths = words.into_iter().filter_map(expand);
        let absolute = paths.filter(|path| path.starts_with('/'));
        absolute.filter_map(|path| find_executable(&path)).collect()
    }
}

fn add_file(digest: &mut Digest, files: &mut Checksums, name: &str, path: &Path) {
    let checksum = Checksum::of_file(path);
    digest.add_text(name);
    digest.add_checksum(checksum);
    files.insert(name, checksum);
}

fn with_options(template: &str, options: &BTreeMap<String, String>) -> String {
    let fill = |text: String, (name, value): (&String, &String)| {
        text.replace(&format!("{{{name}}}"), value)
    };
    options.iter().fold(template.to_owned(), fill)
}

/// Returns the parts of `argument` that may name a file: all of it, and each of its words.
pub(crate) fn words_of(argument: &str) -> impl Iterator<Item = &str> {
    let words = argument.split(|c: char| c.is_whitespace() || SEPARATORS.contains(c));
    words.chain([argument])
}

/// Returns the file that `name` stands for on this machine, whatever the working directory is: the
/// one with that absolute path, or a program in `PATH`.
pub(crate) fn installed_file(name: &str) -> Option<PathBuf> {
    let path = Path::new(name);
    if path.is_absolute() {
        path.is_file().then(|| path.to_owned())
    } else if name.is_empty() || name.contains('/') {
        None
    } else {
        find_executable(name)
    }
}

impl System {
    /// Returns the version before the run has a directory. Returns `None` if the `version` command
    /// fails, which the start of the run then reports.
    pub(super) fn probe_version(&self, limit: Option<Duration>) -> Option<String> {
        if self.description.version.is_empty() {
            return self.description.describe_images();
        }
        let scratch = TemporaryDirectory::create().ok()?;
        let files = self.install_files(scratch.path()).ok()?;
        let version = self.query_version(&files, limit).ok()??;
        Some(self.version.get_or_init(|| version).clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn commands_name_files_but_only_programs_are_in_the_digest() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name).display().to_string();
        for name in ["a.log", "b.log", "start.sh"] {
            fs::write(path(name), name).unwrap();
        }
        let text = format!(
            "name = 'kv'\nworkloads = ['set']\nport = 80\n\
             command = ['sh', '{{dir}}/start.sh', '--logs=/absent:{}']\n\
             options.log.values = ['a', 'b']\nclient.command = ['cat']\n",
            path("{log}.log")
        );
        fs::write(path("target.toml"), text).unwrap();
        let description = Description::read(directory.path()).unwrap();
        let options = [("log".to_owned(), "b".to_owned())].into();

        let named = Vec::from_iter(description.installed_files(&options).into_keys());
        assert_eq!(named, [&path("b.log"), "cat", "sh"]);
        let (_, files) = description.identify(&options);
        let covered = Vec::from_iter(files.names());
        assert_eq!(covered, ["cat", "sh", "start.sh", "target.toml"]);
    }

    #[test]
    fn scripts_name_programs_directly_or_through_a_variable() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        for (name, mode) in [("a", 0o755), ("b", 0o755), ("c", 0o755), ("log", 0o644)] {
            fs::write(root.join(name), name).unwrap();
            fs::set_permissions(root.join(name), fs::Permissions::from_mode(mode)).unwrap();
        }
        let script = format!(
            "{}/a && \"${{ROOT}}\"/b\nexec \"$ROOT/c\" $ABSENT/a > $ROOT/log",
            root.display()
        );
        fs::write(root.join("start.sh"), script).unwrap();
        let text = format!(
            "name = 'kv'\nport = 80\ncommand = ['sh', '{{dir}}/start.sh']\nenv.ROOT = {root:?}"
        );
        fs::write(root.join("target.toml"), text).unwrap();

        let programs = Description::read(root).unwrap().programs_in_scripts();
        assert_eq!(programs, ["a", "b", "c"].map(|name| root.join(name)).into());
    }
}
