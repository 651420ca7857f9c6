//! The files that a description refers to. A plan embeds small text files, and other files are
//! copied next to it. The latter are called programs, because most of them are executables.

use super::super::{DIR, prepare_path, template};
use super::keys::Description;
use super::templates::{self, Template};
use super::{SystemError, has_parent_component, images};
use crate::store::confined::{self, UnsafePath};
use nix::unistd::{AccessFlags, access};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// The size of the largest text file that a plan embeds.
const TEXT_BYTES_MAX: u64 = 256 << 10;
/// The maximum number of files that a description may refer to.
const FILES_MAX: usize = 1000;
/// The size of the largest file that is copied into each run directory. Larger files are referenced
/// by path.
const PROGRAM_BYTES_MAX: u64 = 64 << 20;
/// The marker that precedes the build command in the header of a client's source file.
const BUILD: &str = "Build it first: ";
/// The number of bytes at the start of a source file that are searched for [`BUILD`].
const HEAD_BYTES: u64 = 4096;

/// Loads the referenced files from `directory`: embeds small text files, and records the paths
/// of all others.
pub(super) fn load_files(
    description: &mut Description,
    directory: &Path,
) -> Result<(), SystemError> {
    if description.has_literal_commands() {
        let project = directory.join(description.project.take().unwrap_or_default());
        let unreadable =
            |error| SystemError::at("project", SystemError::unreadable(&project, &error));
        description.project = Some(project.canonicalize().map_err(unreadable)?);
    }
    check_bare_file_names(description, directory)?;
    images::locate(description, directory);

    let names = referenced_files(description);
    if names.len() > FILES_MAX {
        bail!(
            "the description refers to more than {FILES_MAX} files, counting every \
             combination of option values"
        );
    }

    for name in names {
        if description.embedded_files.contains_key(&name)
            || description.programs.contains_key(&name)
        {
            continue;
        }
        if has_parent_component(&name) {
            bail!("file {name} must be inside the target directory, without `..`");
        }

        let path = directory.join(&name);
        let missing = |source: io::Error| match source.kind() {
            io::ErrorKind::NotFound => SystemError(format!(
                "the description refers to {}, which does not exist; {}",
                path.display(),
                build_advice(&path)
            )),
            _ => SystemError::unreadable(&path, &source),
        };
        if path.is_dir() {
            bail!(
                "{name} is a directory, but only files are copied into a run; refer to a \
                 server that needs a directory by its absolute path"
            );
        }
        match embeddable(&path).map_err(missing)? {
            Some(text) => {
                description.embedded_files.insert(name, text);
            }
            None => {
                description.programs.insert(name, path);
            }
        }
    }
    Ok(())
}

/// Implements [`Description::copy_programs`].
pub(super) fn copy_programs(
    programs: &mut BTreeMap<String, PathBuf>,
    directory: &Path,
) -> io::Result<()> {
    for (name, program) in programs {
        if fs::metadata(&*program)?.len() > PROGRAM_BYTES_MAX {
            continue;
        }

        let copy = prepare_path(&directory.join(DIR), name)?;
        // The two paths are equal if the program was already copied to this directory.
        if copy.canonicalize().ok() != program.canonicalize().ok() {
            // An earlier copy may be read-only, so remove it instead of overwriting it.
            confined::remove(&copy)?;
            fs::copy(&*program, &copy)?;
        }

        // Keep using the original if the copy is not executable, as on a `noexec` mount.
        let is_executable = |path: &Path| access(path, AccessFlags::X_OK).is_ok();
        if is_executable(&copy) == is_executable(program) {
            *program = Path::new(DIR).join(name);
        } else {
            fs::remove_file(copy)?;
        }
    }
    Ok(())
}

/// Implements [`Description::resolve_programs`].
pub(super) fn resolve_programs(
    programs: &mut BTreeMap<String, PathBuf>,
    directory: &Path,
) -> Result<(), UnsafePath> {
    for program in programs.values_mut().filter(|path| path.is_relative()) {
        let path = confined::inside(directory, &*program)?;
        // Resolve symlinks, because the path may lead through `latest`, the link to the newest run,
        // which the next run changes.
        *program = path.canonicalize().unwrap_or(path);
    }
    Ok(())
}

/// Rejects an argument that is the bare name of a file in `directory`. Processes run in other
/// working directories, so they would not find the file.
fn check_bare_file_names(description: &Description, directory: &Path) -> Result<(), SystemError> {
    for Template { key, text: arg } in templates::arguments(description) {
        let is_bare = arg.contains('.') && !arg.contains(['/', '{']);
        // The commands of a node with a literal command do run in the project's directory.
        let is_in_project = description.has_literal_commands() && !key.starts_with("client.");
        if is_bare && !is_in_project && directory.join(&arg).is_file() {
            bail!("{key}: {arg} is a file in the target directory; write {{dir}}/{arg}");
        }
    }
    Ok(())
}

/// Returns the names in `files` and those that a template mentions as `{dir}/NAME`.
pub(in crate::target::system) fn referenced_files(description: &Description) -> BTreeSet<String> {
    let of_roles = description.roles.values().flat_map(|role| &role.files);
    let mut names = BTreeSet::from_iter(description.files.iter().chain(of_roles).cloned());
    for Template { text, .. } in description.templates() {
        for name in template::files_in(&text) {
            names.extend(expand_options(description, name));
        }
    }
    names.retain(|name| !name.is_empty());
    names
}

/// Returns every file name that `name` can expand to. With the values `a` and `b` for the option
/// `sync`, `{sync}.conf` yields `a.conf` and `b.conf`.
fn expand_options(description: &Description, name: &str) -> Vec<String> {
    let is_named = |option: &str| name.contains(&format!("{{{option}}}"));
    let named = description
        .options
        .iter()
        .filter(|(option, _)| is_named(option));

    let mut all: Vec<BTreeMap<&str, &str>> = vec![BTreeMap::new()];
    for (option, definition) in named {
        let values = || definition.values.iter();
        let extended = all.iter().flat_map(|assignment| {
            values().map(|value| {
                let mut assignment = assignment.clone();
                assignment.insert(option, value);
                assignment
            })
        });
        // One more than the limit suffices for `load_files` to reject the description.
        all = extended.take(FILES_MAX + 1).collect();
    }

    all.iter()
        .map(|assignment| fill_known(name, assignment))
        .collect()
}

/// Returns the contents of the file at `path`, if it is a text that is small enough for a plan.
pub(crate) fn embeddable(path: &Path) -> io::Result<Option<String>> {
    if fs::metadata(path)?.len() > TEXT_BYTES_MAX {
        return Ok(None);
    }
    Ok(String::from_utf8(fs::read(path)?).ok())
}

/// Returns the build command in the header of `source`, if there is one.
pub(crate) fn build_command(source: &str) -> Option<&str> {
    source.split_once(BUILD)?.1.lines().next()
}

/// Returns advice on a missing `program`: its build command, if a source file next to it has one.
fn build_advice(program: &Path) -> String {
    let entries = program
        .parent()
        .and_then(|directory| directory.read_dir().ok());
    let entries = entries.into_iter().flatten().flatten();
    let mut sources = entries
        .map(|entry| entry.path())
        .filter(|path| path.file_stem() == program.file_name());

    let command = sources.find_map(|source| {
        let mut head = Vec::new();
        let file = File::open(source).ok()?;
        file.take(HEAD_BYTES).read_to_end(&mut head).ok()?;
        build_command(&String::from_utf8_lossy(&head)).map(str::to_owned)
    });

    match command {
        Some(command) => format!("build it in that directory with: {command}"),
        None => "create or build it first".to_owned(),
    }
}

/// Replaces the placeholders in `name` that have a value in `assignment`, and keeps all others.
fn fill_known(name: &str, assignment: &BTreeMap<&str, &str>) -> String {
    let value = |placeholder: &str| match assignment.get(placeholder) {
        Some(value) => Ok((*value).to_owned()),
        None => Ok(format!("{{{placeholder}}}")),
    };
    // An invalid placeholder is reported when the whole template is validated.
    template::try_fill(name, value).unwrap_or_else(|_| name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_small_programs_are_copied_with_the_plan() {
        let directory = tempfile::tempdir().unwrap();
        let from = directory.path().join("from");
        let to = directory.path().join("to");
        fs::create_dir_all(from.join("bin")).unwrap();
        fs::write(from.join("bin/client"), b"\xff").unwrap();
        let large = File::create(from.join("server")).unwrap();
        large.set_len(PROGRAM_BYTES_MAX + 1).unwrap();
        let text = "name = 'kv'\nworkloads = ['set']\nport = 80\ncommand = ['{dir}/server']\n\
                    [client]\ncommand = ['{dir}/bin/client']\n";
        let mut description = Description::parse(text).unwrap();
        load_files(&mut description, &from).unwrap();
        description.copy_programs(&to).unwrap();
        let programs = ["bin/client", "server"].map(|name| description.programs[name].clone());
        assert_eq!(programs, ["target/bin/client".into(), from.join("server")]);
        assert_eq!(fs::read(to.join("target/bin/client")).unwrap(), b"\xff");
        description.resolve_programs(&to).unwrap();
        let found = &description.programs["bin/client"];
        assert!(found.is_absolute() && found.is_file(), "{found:?}");
    }

    #[test]
    fn config_files_must_be_inside_the_run_directory() {
        let read = |path: &str, assignment: &str| {
            let text = format!(
                "name = 'kv'\nworkloads = ['set']\nport = 80\ncommand = ['kv']\n\
                 config = {{ '{path}' = 'a' }}\n[client]\ncommand = ['c']\n\
                 [options.any]\ndefault = 'a'\n"
            );
            let options = [("any".to_owned(), assignment.to_owned())].into();
            Description::parse(&text)?.resolve_options(&options)
        };
        for path in "x.conf conf/{any} {data}/x {home}/x {dir}/n{id}.conf {data}.x".split(' ') {
            assert!(read(path, "b").is_ok(), "{path}");
        }
        let paths = "/etc/x.conf ../x {data}/../../x {home}x /{data}/../x".split(' ');
        let errors = Vec::from_iter(paths.map(|path| read(path, "b").unwrap_err().to_string()));
        insta::assert_snapshot!(errors.join("\n"));
        assert!(read("{any}", "/etc/x").is_err() && read("{data}/{any}", "../../x").is_err());
    }

    #[test]
    fn build_advice_comes_from_the_source_header() {
        let directory = tempfile::tempdir().unwrap();
        let advice = || build_advice(&directory.path().join("client"));
        fs::write(directory.path().join("client.c"), "int main(void) {}").unwrap();
        let without_command = advice();
        let source = directory.path().join("client.zig");
        fs::write(source, format!("// {BUILD}zig it\n")).unwrap();
        assert!(advice().contains("zig it"));
        insta::assert_snapshot!(format!("{without_command}\n{}", advice()));
    }
}
