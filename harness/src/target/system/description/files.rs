//! The files that a description names: its own. A plan has the texts in it, and the programs beside
//! it.

use super::super::{DIR, in_folder, template};
use super::{Description, SystemError, TEXT_BYTES_MAX};
use crate::target::NodeSpec;
use nix::unistd::{AccessFlags, access};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read};
use std::net::Ipv4Addr;
use std::path::{Component, Path};

/// As many files are taken along.
const FILES_MAX: usize = 1000;
/// A larger one stays where it is: every run that is kept would have it.
const PROGRAM_BYTES_MAX: u64 = 64 << 20;
/// Stands in the head of a source before the command that makes the program of it.
const BUILD: &str = "Build it first: ";
/// So long is that head.
const HEAD_BYTES: u64 = 4096;

impl Description {
    /// Puts the files that it names into it.
    pub(super) fn take_in(&mut self, folder: &Path) -> Result<(), SystemError> {
        self.check_paths(folder)?;
        let names = self.named_files();
        if names.len() > FILES_MAX {
            let why = format!("are more than {FILES_MAX}, with every value of the options in them");
            return Err(SystemError::wrong("files", why));
        }
        for name in names {
            if self.texts.contains_key(&name) || self.programs.contains_key(&name) {
                continue;
            }
            if Path::new(&name)
                .components()
                .any(|part| part == Component::ParentDir)
            {
                let why = "is not below the folder of the description";
                return Err(SystemError::wrong(format!("files: {name}"), why));
            }
            let path = folder.join(&name);
            let missing = |source: io::Error| match source.kind() {
                io::ErrorKind::NotFound => SystemError(format!(
                    "there is no {}, which the description names; {}",
                    path.display(),
                    how_to_build(&path)
                )),
                _ => SystemError::unreadable(&path, &source),
            };
            let metadata = fs::metadata(&path).map_err(missing)?;
            if metadata.is_dir() {
                let why = "is a folder, and only files are taken along: name the server that needs \
                           it by its absolute path";
                return Err(SystemError::wrong(format!("files: {name}"), why));
            }
            let size = metadata.len();
            let text = (size <= TEXT_BYTES_MAX).then(|| fs::read(&path));
            let text = text.transpose().map_err(missing)?;
            match text.map(String::from_utf8) {
                Some(Ok(text)) => drop(self.texts.insert(name, text)),
                _ => drop(self.programs.insert(name, path)),
            }
        }
        Ok(())
    }

    /// Copies its programs into the folder of a plan, and names them from there on: that folder is
    /// all that another machine needs.
    ///
    /// # Errors
    /// If one cannot be copied.
    pub(crate) fn bring_along(&mut self, folder: &Path) -> io::Result<()> {
        for (name, program) in &mut self.programs {
            if fs::metadata(&*program)?.len() > PROGRAM_BYTES_MAX {
                continue;
            }
            let copy = in_folder(&folder.join(DIR), name)?;
            if copy.canonicalize().ok() != program.canonicalize().ok() {
                // An earlier copy may be as read-only as the program.
                match fs::remove_file(&copy) {
                    Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                    _ => fs::copy(&*program, &copy)?,
                };
            }
            // The folder may be on a disk that is mounted so that nothing on it runs.
            let runs = |path: &Path| access(path, AccessFlags::X_OK).is_ok();
            if runs(&copy) == runs(program) {
                *program = Path::new(DIR).join(name);
            } else {
                fs::remove_file(copy)?;
            }
        }
        Ok(())
    }

    /// Finds the programs that lie beside a plan in this folder.
    pub(crate) fn find_beside(&mut self, folder: &Path) {
        for program in self.programs.values_mut().filter(|path| path.is_relative()) {
            let path = folder.join(&*program);
            // `latest` is the name of another folder soon.
            *program = path.canonicalize().unwrap_or(path);
        }
    }

    /// Refuses names of files beside the description that no process would find: each runs in a
    /// folder of its own.
    fn check_paths(&self, folder: &Path) -> Result<(), SystemError> {
        let is_beside = |word: &str| {
            let is_bare = word.contains('.') && !word.contains(['/', '{']);
            is_bare && folder.join(word).is_file()
        };
        let mut texts = self.texts_to_fill().into_iter();
        let lost = texts.find(|(key, word)| !key.starts_with("config.") && is_beside(word));
        match lost {
            None => Ok(()),
            Some((key, word)) => Err(SystemError::wrong(
                key,
                format!("{word} is a file beside the description: write {{dir}}/{word}"),
            )),
        }
    }

    /// Refuses config files that would lie outside the folders of the run: nobody would remove
    /// them, and a file of the machine's own would count as the system's.
    pub(super) fn check_config(
        &self,
        options: &BTreeMap<String, String>,
    ) -> Result<(), SystemError> {
        // Any run will do: only how its folders lie to each other matters.
        let (home, dir) = (Path::new("/run/nodes/n1"), Path::new("/run/target"));
        let node = NodeSpec {
            id: 1,
            addresses: &[Ipv4Addr::LOCALHOST],
            members: 1,
            cluster: "run",
            data_dir: &home.join("data"),
            seed: 0,
            defects: &[],
            flags: &[],
            binary: None,
        };
        for text in self.config.keys() {
            let value = |name: &str| self.value_of(options, &node, dir, name);
            let path = home.join(template::fill(text, value));
            let is_inside = path.starts_with(home) || path.starts_with(dir);
            if !is_inside || path.components().any(|part| part == Component::ParentDir) {
                let why = "does not lie in the folders of a run: begin it with {data}/, {home}/ or \
                          {dir}/, without `..`";
                return Err(SystemError::wrong(format!("config.{text}"), why));
            }
        }
        Ok(())
    }

    /// The names of its files: said, or standing as `{dir}/NAME` in some text.
    pub(in crate::target::system) fn named_files(&self) -> BTreeSet<String> {
        let mut names: BTreeSet<String> = self.files.iter().cloned().collect();
        for (_, text) in self.texts_to_fill() {
            for part in text.split("{dir}/").skip(1) {
                let is_end =
                    |letter: char| letter.is_whitespace() || ",;:'\"`()<>|&".contains(letter);
                let name = part.split(is_end).next().unwrap_or_default();
                names.extend(self.for_every_choice(name));
            }
        }
        names.retain(|name| !name.is_empty());
        names
    }

    /// A file's name that has options in it, with each of their values.
    fn for_every_choice(&self, name: &str) -> Vec<String> {
        let is_named = |option: &str| name.contains(&format!("{{{option}}}"));
        let named = self.options.iter().filter(|(option, _)| is_named(option));
        let mut all: Vec<BTreeMap<&str, &str>> = vec![BTreeMap::new()];
        for (option, choice) in named {
            let values = || choice.values.iter();
            let chosen = all.iter().flat_map(|chosen| {
                values().map(|value| {
                    let mut chosen = chosen.clone();
                    chosen.insert(option, value);
                    chosen
                })
            });
            all = chosen.take(FILES_MAX + 1).collect();
        }
        all.iter().map(|chosen| filled(name, chosen)).collect()
    }
}

/// The command that makes a program of this source, where its head says so.
pub(crate) fn build_command(source: &str) -> Option<&str> {
    source.split_once(BUILD)?.1.lines().next()
}

/// What to do about a program that is not there: its source may be.
fn how_to_build(program: &Path) -> String {
    let beside = program.parent().and_then(|folder| folder.read_dir().ok());
    let beside = beside.into_iter().flatten().flatten();
    let mut sources = beside
        .map(|entry| entry.path())
        .filter(|path| path.file_stem() == program.file_name());
    let command = sources.find_map(|source| {
        let mut head = Vec::new();
        let file = File::open(source).ok()?;
        file.take(HEAD_BYTES).read_to_end(&mut head).ok()?;
        build_command(&String::from_utf8_lossy(&head)).map(str::to_owned)
    });
    match command {
        Some(command) => format!("build it first, in that folder: {command}"),
        None => "put it there, or build it first".to_owned(),
    }
}

/// The name with these values in their places; other places stay as they are.
fn filled(name: &str, chosen: &BTreeMap<&str, &str>) -> String {
    let value = |place: &str| match chosen.get(place) {
        Some(value) => Ok((*value).to_owned()),
        None => Ok(format!("{{{place}}}")),
    };
    // A brace that names nothing is told by the check of the text that the name is from.
    template::try_fill(name, value).unwrap_or_else(|_| name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn programs_are_copied_beside_the_plan_but_for_large_ones() {
        let folder = tempfile::tempdir().unwrap();
        let (from, to) = (folder.path().join("from"), folder.path().join("to"));
        fs::create_dir_all(from.join("bin")).unwrap();
        fs::write(from.join("bin/client"), b"\xff").unwrap();
        let large = File::create(from.join("server")).unwrap();
        large.set_len(PROGRAM_BYTES_MAX + 1).unwrap();
        let text = "name = 'kv'\nworkloads = ['set']\nport = 80\ncommand = ['{dir}/server']\n\
                    [client]\ncommand = ['{dir}/bin/client']\n";
        let mut description = Description::parse(text).unwrap();
        description.take_in(&from).unwrap();
        description.bring_along(&to).unwrap();
        let programs = ["bin/client", "server"].map(|name| description.programs[name].clone());
        assert_eq!(programs, ["target/bin/client".into(), from.join("server")]);
        assert_eq!(fs::read(to.join("target/bin/client")).unwrap(), b"\xff");
        description.find_beside(&to);
        let found = &description.programs["bin/client"];
        assert!(found.is_absolute() && found.is_file(), "{found:?}");
    }

    #[test]
    fn config_files_lie_in_the_folders_of_the_run() {
        let read = |path: &str, chosen: &str| {
            let text = format!(
                "name = 'kv'\nworkloads = ['set']\nport = 80\ncommand = ['kv']\n\
                 config = {{ '{path}' = 'a' }}\n[client]\ncommand = ['c']\n\
                 [options.any]\ndefault = 'a'\n"
            );
            let options = [("any".to_owned(), chosen.to_owned())].into();
            Description::parse(&text)?.chosen(&options)
        };
        for path in [
            "x.conf",
            "conf/{any}",
            "{data}/x",
            "{home}/x",
            "{dir}/n{id}.conf",
            "{data}.x",
        ] {
            assert!(read(path, "b").is_ok(), "{path}");
        }
        for path in [
            "/etc/x.conf",
            "../x",
            "{data}/../../x",
            "{home}x",
            "/{data}/../x",
        ] {
            let refused = read(path, "b").unwrap_err().to_string();
            let words = format!("config.{path}: does not lie in the folders of a run");
            assert!(refused.starts_with(&words), "{refused}");
        }
        assert!(read("{any}", "/etc/x").is_err() && read("{data}/{any}", "../../x").is_err());
    }

    #[test]
    fn a_program_that_is_not_there_is_built_as_its_source_says() {
        let folder = tempfile::tempdir().unwrap();
        let advice = || how_to_build(&folder.path().join("client"));
        fs::write(folder.path().join("client.c"), "int main(void) {}").unwrap();
        assert_eq!(advice(), "put it there, or build it first");
        fs::write(
            folder.path().join("client.zig"),
            "// Build it first: zig it\n",
        )
        .unwrap();
        assert_eq!(advice(), "build it first, in that folder: zig it");
    }
}
