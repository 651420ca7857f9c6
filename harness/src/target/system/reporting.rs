//! Ensures that a run receives the assertions and the sanitizer reports of a program.
//!
//! A program that uses an Antithesis SDK writes its assertions to the file that an environment
//! variable names. A description or an image may set such variables to files that the run would
//! never read, so this module overrides them. A command line or a shell script can still change
//! them later, which is called a diversion here and is reported as an error. The search for
//! diversions is textual, so it misses those that other programs make.
//!
//! An SDK truncates its output file when it starts. Programs therefore share a FUSE file that keeps
//! every write, or else each gets a file of its own.

use regex_lite::Regex;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

/// The subdirectory of a node's directory to which its processes write SDK assertions.
pub(crate) const ASSERTIONS_DIR: &str = "assertions";
/// The entry of that directory that all SDK programs can share, if the run could mount it.
pub(crate) const SDK_OUTPUT: &str = ".sdk";

/// The variables that name an SDK's output file and its output directory.
const SDK_VARIABLES: [&str; 2] = ["ANTITHESIS_SDK_LOCAL_OUTPUT", "ANTITHESIS_OUTPUT_DIR"];
/// The variables whose option `log_path` moves reports from stderr to a file.
const SANITIZER_VARIABLES: [&str; 7] = [
    "ASAN_OPTIONS",
    "HWASAN_OPTIONS",
    "LSAN_OPTIONS",
    "MSAN_OPTIONS",
    "TSAN_OPTIONS",
    "UBSAN_OPTIONS",
    "GORACE",
];
/// The number of bytes of a script that are searched.
const SCRIPT_BYTES_MAX: u64 = 256 << 10;
/// The number of scripts of one command that are searched.
const SCRIPTS_MAX: usize = 32;

/// The place to which the programs of one node report.
pub(super) struct Reporting {
    /// The node's [`ASSERTIONS_DIR`].
    pub(super) directory: PathBuf,
    /// The pid of the process that starts the programs. It keeps the names of its files unique.
    pub(super) starter: u32,
}

impl Reporting {
    /// Returns the file for the records of the next program.
    fn output(&self) -> PathBuf {
        static PROGRAMS: AtomicU32 = AtomicU32::new(0);
        // List the directory instead of looking the entry up. A lookup can make a FUSE request,
        // and this process may be the one that serves it.
        let mut entries = self.directory.read_dir().into_iter().flatten().flatten();
        if entries.any(|entry| entry.file_name() == SDK_OUTPUT) {
            return self.directory.join(SDK_OUTPUT);
        }

        // An SDK truncates an ordinary file, so each program needs a new one.
        let number = PROGRAMS.fetch_add(1, Ordering::Relaxed);
        self.directory
            .join(format!("{}-{number}.jsonl", self.starter))
    }

    /// Overrides the variables of `command`, so call this after all others are set. `inherits_env`
    /// is false if its environment was cleared.
    pub(super) fn connect(&self, command: &mut Command, inherits_env: bool) {
        let paths = [self.output(), self.directory.clone()];
        command.envs(SDK_VARIABLES.into_iter().zip(paths));

        for name in SANITIZER_VARIABLES {
            let own = command.get_envs().find(|(key, _)| *key == name);
            let value = match own {
                Some((_, value)) => value.map(OsString::from),
                None if inherits_env => std::env::var_os(name),
                None => None,
            };
            if let Some(mut value) = value
                && value.to_string_lossy().contains("log_path")
            {
                // A later option overrides an earlier one.
                value.push(" log_path=stderr");
                command.env(name, value);
            }
        }
    }

    /// Records an error for the run if the command line of `command`, or a shell script that it
    /// names, diverts assertions. `needs_sdk` is true if assertions are the run's main evidence.
    pub(super) fn inspect(&self, command: &Command, needs_sdk: bool) -> io::Result<()> {
        let words = [command.get_program()]
            .into_iter()
            .chain(command.get_args());
        let line = Vec::from_iter(words.map(|word| word.to_string_lossy())).join(" ");
        let scripts = scripts(command, &line).into_iter().map(|(path, text)| {
            let is_test = needs_sdk && path.starts_with(crate::target::image::TEST_COMMANDS);
            (path.display().to_string(), text, is_test)
        });

        let own = ("the command line".to_owned(), line, needs_sdk);
        let directory = self.directory.display().to_string();
        for (source, text, needs_sdk) in [own].into_iter().chain(scripts) {
            if let Some(statement) = diversion(&text, &directory, needs_sdk) {
                return self.report(&format!(
                    "{source} has `{statement:.200}`, so its assertions would be lost; keep the \
                     values that ordeal gives {}",
                    SDK_VARIABLES.join(" and ")
                ));
            }
        }
        Ok(())
    }

    /// Makes the run end with the error `message`.
    pub(super) fn report(&self, message: &str) -> io::Result<()> {
        let path = self.directory.join(format!("{}-error.jsonl", self.starter));
        let record = serde_json::json!({ "ordeal_error": message });
        let mut file = File::options().append(true).create(true).open(path)?;
        file.write_all(format!("{record}\n").as_bytes())
    }
}

/// Returns the path and the text of each shell script that `line`, the command line, names, and of
/// those that these name in turn.
fn scripts(command: &Command, line: &str) -> BTreeMap<PathBuf, String> {
    let search_path = command.get_envs().find(|(name, _)| *name == "PATH");
    let search_path =
        std::env::split_paths(search_path.and_then(|(_, value)| value).unwrap_or_default());
    let mut candidates = search_path.map(|directory| directory.join(command.get_program()));
    let program = candidates.find(|path| path.is_file());

    let working_dir = command.get_current_dir().unwrap_or(Path::new(""));
    let mut pending = Vec::from_iter(
        words(line)
            .map(|word| working_dir.join(word))
            .chain(program),
    );

    let mut found: BTreeMap<PathBuf, String> = BTreeMap::new();
    while found.len() < SCRIPTS_MAX
        && let Some(path) = pending.pop()
    {
        if found.contains_key(&path) {
            continue;
        }
        let Some(text) = read_script(&path) else {
            continue;
        };

        // A script usually names another as `$DIR/other.sh`. The variable's value is unknown, so
        // look for each file name next to this script.
        let named =
            words(&text).filter(|word| word.contains('/') || has_sh_extension(Path::new(word)));
        for named in BTreeSet::from_iter(named.map(Path::new)) {
            if let Some(name) = named.file_name() {
                pending.push(path.with_file_name(name));
            }
            if named.is_absolute() && has_sh_extension(named) {
                pending.push(named.to_owned());
            }
        }
        found.insert(path, text);
    }
    found
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| c.is_whitespace() || ";&|'\"".contains(c))
}

fn has_sh_extension(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "sh")
}

/// Returns the text of the file `path` if it is a shell script.
fn read_script(path: &Path) -> Option<String> {
    let metadata = fs::metadata(path).ok().filter(fs::Metadata::is_file)?;
    // Only possible scripts are opened. Reading a data file could trigger a disk fault that was
    // meant for the node.
    let may_be_script = has_sh_extension(path) || metadata.permissions().mode() & 0o111 != 0;
    if !may_be_script {
        return None;
    }

    // Read only the start until the file is known to be a script.
    let mut file = File::open(path).ok()?.take(100);
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes).ok()?;
    let first_line = bytes.split(|byte| *byte == b'\n').next()?;
    let has_shell_shebang =
        first_line.starts_with(b"#!") && first_line.windows(2).any(|pair| pair == b"sh");
    if !has_sh_extension(path) && !has_shell_shebang {
        return None;
    }

    file.set_limit(SCRIPT_BYTES_MAX);
    file.read_to_end(&mut bytes).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the pattern is valid")
}

/// Returns true if `value` starts with a variable that `script` derives from one of the SDK's, as
/// `$OUT/a.jsonl` does after `OUT=$ANTITHESIS_OUTPUT_DIR`.
fn is_alias(value: &str, script: &str) -> bool {
    let variable = pattern(r"^\$\{?(\w+)");
    let Some(groups) = variable.captures(value) else {
        return false;
    };
    let name = &groups[1];
    pattern(&format!(r"\b{name}=\S*ANTITHESIS_")).is_match(script)
}

/// Returns the statement of the shell script `text` that removes one of [`SDK_VARIABLES`], or sets
/// it to a path outside `directory`. Clearing the whole environment counts only if `needs_sdk`.
fn diversion<'a>(text: &'a str, directory: &str, needs_sdk: bool) -> Option<&'a str> {
    let lines = text
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'));
    let statements = lines
        .flat_map(|line| line.split([';', '&', '|']))
        .map(str::trim);
    let statements = statements.filter(|statement| !statement.starts_with("echo "));

    // `env -i` and `exec -c` clear the environment, unless the statement passes the variables on.
    let clears = pattern(r"\b(env +(-i|-|--ignore-environment)|exec +-c) ");
    let is_cleared = |statement: &&str| {
        needs_sdk && clears.is_match(statement) && !statement.contains("ANTITHESIS_")
    };
    let cleared = statements.clone().find(is_cleared);
    if cleared.is_some() || !text.contains("ANTITHESIS_") {
        return cleared;
    }

    SDK_VARIABLES.into_iter().find_map(|name| {
        // These match `unset NAME` or `env -u NAME`, and `NAME=VALUE`.
        let removes = pattern(&format!(r"(\bunset .*| -u ?| --unset[ =]){name}\b"));
        let assigns = pattern(&format!(r#"(?:^|[\s'"(]){name}=['"]?([^\s'"]*)"#));
        // A script that tests the variable, as in `[ -z "$NAME" ]`, provides only a default.
        let is_tested = pattern(&format!(r#"-[nz] +"?\$\{{?{name}"#)).is_match(text);
        let is_foreign =
            |value: &str| !is_tested && !is_alias(value, text) && !value.starts_with(directory);
        statements.clone().find(|statement| {
            let value = assigns.captures(statement);
            // For example, `ANTITHESIS_SDK_LOCAL_OUTPUT=$ANTITHESIS_OUTPUT_DIR/sdk.jsonl`.
            let is_derived =
                statement.matches("ANTITHESIS_").count() > 1 && statement.contains('$');
            let is_redirected = !is_derived && value.is_some_and(|groups| is_foreign(&groups[1]));
            removes.is_match(statement) || is_redirected
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn declared_outputs_are_overridden() {
        let reporting = Reporting {
            directory: "/n1".into(),
            starter: 7,
        };
        let mut command = Command::new("kv");
        command.envs(SDK_VARIABLES.map(|name| (name, "/elsewhere")));
        command.envs([("GORACE", "log_path=/a"), ("TSAN_OPTIONS", "verbosity=1")]);
        reporting.connect(&mut command, false);
        let values = Vec::from_iter(command.get_envs().filter_map(|(_, value)| value?.to_str()));
        assert!(values[0] == "/n1" && values[1].starts_with("/n1/7-"));
        assert_eq!(values[2..], ["log_path=/a log_path=stderr", "verbosity=1"]);
    }

    #[test]
    fn scripts_that_name_each_other_are_all_read() {
        let directory = tempfile::tempdir().unwrap();
        let [first, second] = ["a.sh", "b.sh"].map(|name| directory.path().join(name));
        fs::write(&first, ". $HERE/b.sh").unwrap();
        fs::write(&second, "sh a.sh").unwrap();
        let found = scripts(&Command::new("sh"), &format!("sh {}", first.display()));
        assert_eq!(Vec::from_iter(found.into_keys()), [first, second]);
    }

    #[test]
    fn only_statements_that_lose_assertions_are_diversions() {
        for (text, is_diversion) in [
            ("env OUT=/tmp/a kv", true),
            ("sh -c cd /; export OUT='/tmp/$$' && kv", true),
            ("OUT=$(mktemp) kv", true),
            ("OUT= kv", true),
            ("DIR=/tmp kv", true),
            ("unset A OUT", true),
            ("env -u OUT kv", true),
            ("env -i kv", true),
            ("# kv writes to OUT\nenv -i kv", true),
            ("LOGS=/tmp; export OUT=\"$LOGS/a\"", true),
            ("LOGS=$DIR; export OUT=\"$LOGS/a\"", false),
            ("env -i OUT=\"$OUT\" kv", false),
            ("OUT=$DIR/$$.jsonl kv", false),
            ("OUT=$(mktemp -p $DIR) kv", false),
            ("OUT=/n1/own.jsonl kv", false),
            ("DIR=${DIR:-/tmp}; : ${OUT:=/tmp/a}", false),
            ("[ -n \"$DIR\" ] || DIR=/tmp", false),
            ("# OUT=/tmp/a\necho try OUT=/tmp/a", false),
        ] {
            let text = text.replace("DIR", "%").replace("OUT", SDK_VARIABLES[0]);
            let text = text.replace('%', SDK_VARIABLES[1]);
            assert_eq!(
                diversion(&text, "/n1", true).is_some(),
                is_diversion,
                "{text}"
            );
        }
        assert_eq!(diversion("env -i kv", "/n1", false), None);
    }
}
