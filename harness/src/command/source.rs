//! Finds the history file that a path argument refers to, for the commands that read histories.

use crate::config::unreadable::with_fix;
use crate::evidence::{is_finished, run_candidates};
use crate::failure::Failure;
use crate::output::printable;
use crate::store::{clusters, confined};
use crate::verdict::Exit;
use ordeal_checker::format::{EventReader, Format};
use std::fs::{self, File};
use std::io::{BufReader, Read};
use std::path::{Path, PathBuf};

/// The names of the history in a run directory of ordeal or Jepsen, in order of preference.
const HISTORIES: [&str; 4] = ["history.jsonl", "history.edn", "history.txt", "jepsen.log"];
/// The file name suffixes of the supported compression formats.
const COMPRESSION_SUFFIXES: [&str; 3] = ["", ".gz", ".zst"];

/// Returns `path` if it is a file, or the history in it if it is a run directory. `-` means stdin.
///
/// # Errors
/// If the directory contains no history.
pub(super) fn history_in(path: &Path) -> Result<PathBuf, Failure> {
    if path == Path::new("-") {
        return Ok(PathBuf::from("/dev/stdin"));
    }
    if !path.is_dir() {
        return Ok(path.to_owned());
    }

    let directories = run_candidates(path);
    let names = || {
        HISTORIES
            .iter()
            .flat_map(|name| COMPRESSION_SUFFIXES.map(|suffix| format!("{name}{suffix}")))
    };
    let find_history = |directory: &PathBuf| {
        let mut files = names().map(|name| directory.join(name));
        files.find(|file| file.is_file())
    };
    let found = directories.iter().find_map(find_history);
    let found = found.or_else(|| dated_directories(path).iter().find_map(find_history));

    // The directory is untrusted, so reject a history that is a link to a file elsewhere.
    if let Some(name) = found.as_ref().and_then(|file| file.strip_prefix(path).ok()) {
        confined::inside(path, name)?;
    }
    found.ok_or_else(|| Failure::in_file(path, advice_without_history(&directories)))
}

/// Returns the error message for a path that stands for `directories`, which have no history.
fn advice_without_history(directories: &[PathBuf]) -> String {
    let of_clusters = directories.iter().flat_map(|it| clusters::unmoved_runs(it));
    let paths = Vec::from_iter(of_clusters.map(|run| printable::path(&run).to_string()));
    if paths.is_empty() {
        let names = HISTORIES.join(", ");
        return format!(
            "no history in this directory (expected one of: {names}); pass a run directory or a \
             history file"
        );
    }
    format!(
        "this run on several clusters is still in progress or was killed; pass the directory of \
         one cluster: {}",
        paths.join(", ")
    )
}

/// Returns the `history.txt` beside `history`, if that was found in the directory `argument`.
pub(super) fn text_history(argument: &Path, history: &Path) -> Option<PathBuf> {
    let name = |suffix| history.with_file_name(format!("history.txt{suffix}"));
    let mut files = COMPRESSION_SUFFIXES.map(name).into_iter();
    let file = files.find(|file| file.is_file() && file != history)?;
    confined::inside(argument, file.strip_prefix(argument).ok()?).ok()?;
    Some(file)
}

/// Returns the subdirectories of `path` whose names start with a date, newest first. Copies and
/// archives often lack the `latest` symlink.
fn dated_directories(path: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let is_dated = |entry: &fs::DirEntry| {
        let name = entry.file_name();
        let date = name.as_encoded_bytes().get(.."YYYYMMDD".len());
        date.is_some_and(|date| date.iter().all(u8::is_ascii_digit))
    };
    let dated = entries.filter(is_dated).map(|entry| entry.path());
    let mut dated: Vec<PathBuf> = dated.filter(|path| path.is_dir()).collect();
    dated.sort_unstable_by(|entry, other| other.cmp(entry));
    dated
}

/// Returns a warning if `history` belongs to a run that has no verdict.
pub(super) fn incomplete_run_warning(history: &Path) -> Option<&'static str> {
    let is_named = history
        .file_name()
        .is_some_and(|name| name == "history.jsonl");
    let is_run = is_named && history.with_file_name("plan.toml").exists();
    (is_run && !is_finished(&history.with_file_name(""))).then_some(
        "the run has no verdict because it is still in progress or was killed, so this history \
         may be incomplete",
    )
}

/// The number of bytes that are read for the preview of a file in an unknown format.
const PREVIEW_BYTES: u64 = 400;
/// The number of characters that the preview shows.
const PREVIEW_CHARS: usize = 40;

/// Opens the history at `path`, which has the given `format` or else a recognizable one.
pub(super) fn open_history(path: &Path, format: Option<Format>) -> Result<EventReader, Failure> {
    let unreadable = |error| Failure::in_file(path, with_fix(path, &error));
    let file = BufReader::with_capacity(1 << 16, File::open(path).map_err(unreadable)?);
    let events = EventReader::open(file, format).map_err(unreadable)?;
    events.ok_or_else(|| unknown_format(path))
}

/// Returns the error for a file in an unknown format, with a preview of its contents.
pub(super) fn unknown_format(path: &Path) -> Failure {
    let preview = read_preview(path);
    let text = String::from_utf8_lossy(preview.as_deref().unwrap_or_default());
    // U+FEFF is a byte order mark, and U+FFFD below replaces bytes that are not UTF-8.
    let shown: String = text
        .trim_start_matches('\u{feff}')
        .trim()
        .chars()
        .take(PREVIEW_CHARS)
        .collect();

    let problem = match &preview {
        None => "the input is empty or unrecognized".to_owned(),
        Some(bytes) if shown.is_empty() && (bytes.len() as u64) < PREVIEW_BYTES => {
            let path = printable::path(path);
            let message = format!("{path}: nothing to check: the file is empty");
            return Failure::new(Exit::Undecided, message);
        }
        Some(_) if text.contains(['\0', '\u{fffd}']) => "the file is binary".to_owned(),
        Some(_) => format!("the file starts with `{}`", printable::line(&shown)),
    };
    let message = format!(
        "cannot detect the history format: {problem}; pass --format jsonl, edn, json or \
             console"
    );
    Failure::in_file(path, message)
}

/// Reads the first bytes of `path`, if it is a readable regular file.
fn read_preview(path: &Path) -> Option<Vec<u8>> {
    // A pipe cannot be read a second time, and opening it would wait for another writer.
    if !path.is_file() {
        return None;
    }
    let mut bytes = Vec::new();
    let file = File::open(path).ok()?;
    file.take(PREVIEW_BYTES).read_to_end(&mut bytes).ok()?;
    Some(bytes)
}

/// Returns the format of the file at `path` if it is another tool's. Returns `None` if the first
/// event is unreadable, or also parses as an event of an ordeal run.
pub(super) fn foreign_format(path: &Path) -> Option<Format> {
    let starts_with_event = |format| {
        // A pipe cannot be read a second time.
        let file = path.is_file().then(|| File::open(path))?.ok()?;
        let mut events = EventReader::open(BufReader::new(file), format).ok()??;
        events.next()?.ok().map(|_| events.format())
    };
    let detected = starts_with_event(None)?;
    let is_native = starts_with_event(Some(Format::Jsonl)).is_some();
    if is_native { None } else { Some(detected) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn without_directory(error: &Failure, directory: &Path) -> String {
        error
            .to_string()
            .replace(directory.to_str().unwrap(), "DIR")
    }

    #[test]
    fn newest_dated_run_is_used_without_a_symlink() {
        let directory = tempfile::tempdir().unwrap();
        for name in ["20240101T000000.000Z", "20250101T000000.000Z", "notes"] {
            let run = directory.path().join(name);
            fs::create_dir(&run).unwrap();
            fs::write(run.join("history.edn"), "").unwrap();
        }
        let latest = directory.path().join("20250101T000000.000Z/history.edn");
        assert_eq!(history_in(directory.path()).unwrap(), latest);
    }

    #[test]
    fn history_is_found_in_the_latest_run() {
        let directory = tempfile::tempdir().unwrap();
        let error = history_in(directory.path()).unwrap_err();
        insta::assert_snapshot!(without_directory(&error, directory.path()));
        let run = directory.path().join("latest");
        fs::create_dir(&run).unwrap();
        fs::write(run.join("history.edn.gz"), "").unwrap();
        assert_eq!(
            history_in(directory.path()).unwrap(),
            run.join("history.edn.gz")
        );
        assert_eq!(history_in(Path::new("-")).unwrap(), Path::new("/dev/stdin"));
    }

    #[test]
    fn unknown_format_error_previews_the_file() {
        let directory = tempfile::tempdir().unwrap();
        let contents = [&b" \n"[..], b"\x7fELF\0\0", b"process,type\n1,ok"];
        let errors = contents.map(|bytes| {
            let path = directory.path().join("file");
            fs::write(&path, bytes).unwrap();
            without_directory(&unknown_format(&path), directory.path())
        });
        insta::assert_snapshot!(errors.join("\n"));
    }

    #[test]
    fn preview_does_not_wait_for_a_named_pipe() {
        let directory = tempfile::tempdir().unwrap();
        let pipe = directory.path().join("pipe");
        nix::unistd::mkfifo(&pipe, nix::sys::stat::Mode::S_IRWXU).unwrap();
        assert!(unknown_format(&pipe).to_string().contains("pipe"));
    }
}
