//! Identifies the build of a described system: its version, its files and its programs.

use super::installation::find_executable;
use super::{Description, System};
use crate::store::TemporaryDirectory;
use crate::target::build::Digest;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// The characters that separate the words of a command or a script that may name a program.
const SEPARATORS: &str = "\"'`=:,;|&()<>";

impl Description {
    /// Returns a digest of the description and of the files that it brings.
    pub(crate) fn files_digest(&self) -> Digest {
        let mut description = self.clone();
        // Each run has its own copy of these files, so only their contents count.
        let programs = std::mem::take(&mut description.programs);
        let mut digest = Digest::default();
        digest.add_text(&toml::to_string(&description).expect("a description serializes to TOML"));
        for (name, path) in &programs {
            digest.add_text(name);
            digest.add_file(path);
        }
        digest
    }

    /// Returns true if `other` has the same keys and files, apart from the digests of images that a
    /// run has added to this description.
    pub(crate) fn has_files_of(&self, other: &Description) -> bool {
        let mut other = other.clone();
        other.image_digests.clone_from(&self.image_digests);
        self.files_digest().finish() == other.files_digest().finish()
    }

    /// Returns the files of this machine that the commands and the shell scripts name, by that
    /// name: executables in `PATH`, and files with an absolute path.
    pub(crate) fn installed_files(
        &self,
        options: &BTreeMap<String, String>,
    ) -> BTreeMap<String, PathBuf> {
        let roles = self.roles();
        let commands = self.host_commands(&roles);
        let arguments = commands.into_iter().flat_map(|(_, arguments)| arguments);
        let mut variables = Vec::new();
        let mut files = Vec::new();
        // With images, these may name files of a container instead of this machine.
        if !self.has_images() {
            variables = Vec::from_iter(self.env.values());
            files = Vec::from_iter(&self.embedded_files);
        }
        let scripts = files
            .into_iter()
            .filter(|(name, text)| is_shell_script(name, text));
        let options = self.resolve_options(options).unwrap_or_default();
        let texts = arguments
            .chain(variables)
            .map(|template| with_options(template, &options))
            .chain(scripts.map(|(_, script)| without_comments(script)));
        let texts = Vec::from_iter(texts);
        let is_separator = |c: char| c.is_whitespace() || SEPARATORS.contains(c);
        let words = BTreeSet::from_iter(texts.iter().flat_map(|text| text.split(is_separator)));
        let locate = |word: &str| Some((word.to_owned(), installed_file(word)?));
        words.into_iter().filter_map(locate).collect()
    }
}

fn with_options(template: &str, options: &BTreeMap<String, String>) -> String {
    let fill = |text: String, (name, value): (&String, &String)| {
        text.replace(&format!("{{{name}}}"), value)
    };
    options.iter().fold(template.to_owned(), fill)
}

fn is_shell_script(name: &str, text: &str) -> bool {
    let first_line = text.lines().next().unwrap_or_default();
    let mut interpreter = first_line.strip_prefix("#!").unwrap_or_default().split(' ');
    name.ends_with(".sh") || interpreter.any(|word| word.ends_with("sh"))
}

fn without_comments(script: &str) -> String {
    let lines = script.lines();
    let code = lines.filter(|line| !line.trim_start().starts_with('#'));
    Vec::from_iter(code).join("\n")
}

/// Returns the file that `word` names on this machine, whatever the working directory is.
fn installed_file(word: &str) -> Option<PathBuf> {
    let path = Path::new(word);
    if path.is_absolute() {
        path.is_file().then(|| path.to_owned())
    } else if word.is_empty() || word.contains('/') {
        None
    } else {
        find_executable(word)
    }
}

impl System {
    /// Returns the version before the run has a directory. Returns `None` if the `version` command
    /// fails, which the start of the run then reports.
    pub(super) fn probe_version(&self) -> Option<String> {
        if self.description.version.is_empty() {
            return self.description.describe_images();
        }
        let scratch = TemporaryDirectory::create().ok()?;
        let files = self.install_files(scratch.path()).ok()?;
        let version = self.query_version(&files).ok()??;
        Some(self.version.get_or_init(|| version).clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn programs_are_found_in_commands_options_and_scripts() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name).display().to_string();
        for name in ["a.jar", "b.jar", "server", "unused"] {
            fs::write(path(name), name).unwrap();
        }
        let script = format!("# {}\nexec {} \"$@\"\n", path("unused"), path("server"));
        fs::write(path("start.sh"), script).unwrap();
        let text = format!(
            "name = 'kv'\nworkloads = ['set']\nport = 80\n\
             command = ['sh', '{{dir}}/start.sh', '--classes=/absent:{}']\n\
             options.jar.values = ['a', 'b']\nclient.command = ['cat']\n",
            path("{jar}.jar")
        );
        fs::write(path("target.toml"), text).unwrap();
        let description = Description::read(directory.path()).unwrap();
        let options = [("jar".to_owned(), "b".to_owned())].into();
        let found = Vec::from_iter(description.installed_files(&options).into_keys());
        assert_eq!(found, [&path("b.jar"), &path("server"), "cat", "sh"]);
    }
}
