//! Identifies the build of a target: its version, its files and its programs.
//!
//! Results are comparable only if they come from the same build. The digest shows whether two
//! builds differ, and the checksums show in which files.

use super::super::executable::find_executable;
use super::keys::Description;
use crate::target::build::{Checksum, Checksums, Digest};
use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::path::{Path, PathBuf};

/// The characters other than white space that separate a path from the rest of an argument.
const SEPARATORS: &str = "\"'`=:,;|&()<>";
/// The name under which the keys of a description are listed among its files.
const DESCRIPTION_FILE: &str = "target.toml";

/// Implements [`Description::identify`].
pub(super) fn identify(
    description: &Description,
    options: &BTreeMap<String, String>,
) -> (Digest, Checksums) {
    let (mut digest, mut files) = identify_own_files(description);
    for (name, path) in installed_files(description, options) {
        // Only executables count. Any other file that a command names may be a log, which changes
        // although the build does not.
        if find_executable(&name).is_some() {
            add_file(&mut digest, &mut files, &name, &path);
        }
    }
    for (name, path) in files_of_lines(description) {
        add_file(&mut digest, &mut files, &name, &path);
    }
    (digest, files)
}

/// Returns the files of the project that `commands` name, by their paths in it. No run changes the
/// project, so scripts and configuration files count as well as executables.
fn files_of_lines(description: &Description) -> BTreeMap<String, PathBuf> {
    let mut files = BTreeMap::new();
    let Some(project) = &description.project else {
        return files;
    };

    for line in description.server_lines() {
        let constants = Vec::from_iter(line.constants());
        let words = constants.iter().flat_map(|text| words_of(text));
        let paths = words.flat_map(|word| {
            [
                project.join(word),
                project.join(line.directory()).join(word),
            ]
        });
        for path in paths.filter(|path| path.is_file()) {
            if let Ok(name) = path.strip_prefix(project) {
                let name = PathBuf::from_iter(name.components());
                files.insert(name.display().to_string(), path);
            }
        }
    }
    files
}

/// Returns the digest and the checksums of `description` and of the files in its directory.
pub(super) fn identify_own_files(description: &Description) -> (Digest, Checksums) {
    let text_of = |description: &Description| {
        toml::to_string(description).expect("a description serializes to TOML")
    };
    let mut description = description.clone();

    // Each run has its own copy of the programs, so their contents count, but not their paths.
    let programs = std::mem::take(&mut description.programs);
    // Two checkouts of one project are the same build.
    description.project = None;
    let mut digest = Digest::default();
    digest.add_text(&text_of(&description));

    // Each embedded file gets its own checksum, so that a comparison can name the one that differs.
    let embedded = std::mem::take(&mut description.embedded_files).into_iter();
    let embedded = embedded.map(|(name, text)| (name, Checksum::of_text(&text)));
    let mut files = Checksums::from_iter(embedded);
    files.insert(DESCRIPTION_FILE, Checksum::of_text(&text_of(&description)));

    for (name, path) in &programs {
        add_file(&mut digest, &mut files, name, path);
    }
    (digest, files)
}

/// Implements [`Description::installed_files`].
pub(super) fn installed_files(
    description: &Description,
    options: &BTreeMap<String, String>,
) -> BTreeMap<String, PathBuf> {
    let roles = description.roles();
    let commands = description.host_commands(&roles);
    let arguments = commands.into_iter().flat_map(|command| command.args);
    // With images, the variables may name files of a container instead of this machine.
    let variables = description
        .env
        .values()
        .filter(|_| !description.has_images());

    let options = description.resolve_options(options).unwrap_or_default();
    let constants = Vec::from_iter(
        description
            .server_lines()
            .flat_map(|line| Vec::from_iter(line.constants())),
    );
    let texts = arguments.chain(variables).chain(&constants);
    let texts = Vec::from_iter(texts.map(|template| with_options(template, &options)));
    let words = BTreeSet::from_iter(texts.iter().flat_map(|text| words_of(text)));
    let locate = |word: &str| Some((word.to_owned(), installed_file(word)?));
    words.into_iter().filter_map(locate).collect()
}

/// Implements [`Description::programs_in_scripts`].
pub(super) fn programs_in_scripts(description: &Description) -> BTreeSet<PathBuf> {
    if description.has_images() {
        return BTreeSet::new();
    }

    let variable = |name: &str| {
        description
            .env
            .get(name)
            .cloned()
            .or_else(|| env::var(name).ok())
    };
    let scripts = description.embedded_files.values();
    // Removing quotes and braces turns `"${HOME}/bin/db"` into `$HOME/bin/db`.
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

fn add_file(digest: &mut Digest, files: &mut Checksums, name: &str, path: &Path) {
    let checksum = Checksum::of_file(path);
    digest.add_text(name);
    digest.add_checksum(checksum);
    files.insert(name, checksum);
}

/// Replaces the placeholders of `options` in `template`, and keeps all others.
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

/// Returns the file that `name` refers to on this machine, whatever the working directory is: the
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
