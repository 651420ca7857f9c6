//! Which file is meant by a path, for whoever reads histories, and what is said where that is none.

use crate::evidence::{is_finished, places};
use crate::failure::Failure;
use crate::printable;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

/// What the history is called in the folder of a run, ours or Jepsen's: the first that is there.
const HISTORIES: [&str; 4] = ["history.jsonl", "history.edn", "history.txt", "jepsen.log"];
/// Each may be packed.
const PACKINGS: [&str; 3] = ["", ".gz", ".zst"];

/// The file, or that of the folder of a run; `-` is what comes in.
///
/// # Errors
/// If the folder has none.
pub(super) fn history_in(path: &Path) -> Result<PathBuf, Failure> {
    if path == Path::new("-") {
        return Ok(PathBuf::from("/dev/stdin"));
    }
    if !path.is_dir() {
        return Ok(path.to_owned());
    }
    let folders = places(path);
    let names = || {
        HISTORIES
            .iter()
            .flat_map(|name| PACKINGS.map(|end| format!("{name}{end}")))
    };
    let inside = |folder: &PathBuf| {
        let mut files = names().map(|name| folder.join(name));
        files.find(|file| file.is_file())
    };
    let found = folders.iter().find_map(inside);
    let found = found.or_else(|| dated_folders(path).iter().find_map(inside));
    found.ok_or_else(|| {
        let names = HISTORIES.join(", ");
        let why = format!(
            "there is no history in this folder, as {names}: name the folder of a run, or a file"
        );
        Failure::in_file(path, why)
    })
}

/// The folders in this one that are called by a date, the latest first: copies and archives lose
/// the link to it.
fn dated_folders(path: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let is_dated = |entry: &fs::DirEntry| {
        let name = entry.file_name();
        let date = name.as_encoded_bytes().get(..8);
        date.is_some_and(|date| date.iter().all(u8::is_ascii_digit))
    };
    let dated = entries.filter(is_dated).map(|entry| entry.path());
    let mut dated: Vec<PathBuf> = dated.filter(|path| path.is_dir()).collect();
    dated.sort_unstable_by(|one, other| other.cmp(one));
    dated
}

/// What is to be said of the history of a run that has no verdict, where it is one.
pub(super) fn without_verdict(history: &Path) -> Option<&'static str> {
    let is_named = history
        .file_name()
        .is_some_and(|name| name == "history.jsonl");
    let is_run = is_named && history.with_file_name("plan.toml").exists();
    (is_run && !is_finished(&history.with_file_name(""))).then_some(
        "its run has no verdict: it goes on still, or was ended before its time, and the end of \
         this history may be missing",
    )
}

/// So many bytes are read to show how a file begins, and so many characters are shown.
const BEGINNING: (u64, usize) = (400, 40);

/// The failure for a file in none of the formats; it says how the file begins.
pub(super) fn unknown_format(path: &Path) -> Failure {
    let mut bytes = Vec::new();
    // What came through a pipe is gone.
    let file = File::open(path).ok().filter(|_| path.is_file());
    let read = file.and_then(|file| file.take(BEGINNING.0).read_to_end(&mut bytes).ok());
    let text = String::from_utf8_lossy(&bytes);
    let shown: String = text.trim().chars().take(BEGINNING.1).collect();
    let beginning = match read {
        None => "it is empty, or begins like none of them".to_owned(),
        Some(_) if shown.is_empty() => "it is empty".to_owned(),
        Some(_) if text.contains(['\0', '\u{fffd}']) => "it is no text".to_owned(),
        Some(_) => format!("none of them begins with `{}`", printable::line(&shown)),
    };
    let why =
        format!("cannot tell the format: {beginning}; say --format jsonl, edn, json or console");
    Failure::in_file(path, why)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_a_folder_without_a_link_to_the_latest_run_it_is_that_of_the_latest_date() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["20240101T000000.000Z", "20250101T000000.000Z", "notes"] {
            let run = folder.path().join(name);
            fs::create_dir(&run).unwrap();
            fs::write(run.join("history.edn"), "").unwrap();
        }
        let latest = folder.path().join("20250101T000000.000Z/history.edn");
        assert_eq!(history_in(folder.path()).unwrap(), latest);
    }

    #[test]
    fn a_folder_without_a_history_says_what_it_looked_for() {
        let folder = tempfile::tempdir().unwrap();
        let told = history_in(folder.path()).unwrap_err().to_string();
        assert!(
            told.contains("no history in this folder, as history.jsonl, "),
            "{told}"
        );
        let run = folder.path().join("latest");
        fs::create_dir(&run).unwrap();
        fs::write(run.join("history.edn.gz"), "").unwrap();
        assert_eq!(
            history_in(folder.path()).unwrap(),
            run.join("history.edn.gz")
        );
        assert_eq!(history_in(Path::new("-")).unwrap(), Path::new("/dev/stdin"));
    }

    #[test]
    fn a_file_of_no_known_format_is_told_by_its_beginning() {
        let folder = tempfile::tempdir().unwrap();
        for (text, words) in [
            (
                &b" \n"[..],
                "cannot tell the format: it is empty; say --format",
            ),
            (b"\x7fELF\0\0", "it is no text"),
            (
                b"process,type\n1,ok",
                "none of them begins with `process,type 1,ok`",
            ),
        ] {
            let path = folder.path().join("file");
            fs::write(&path, text).unwrap();
            let told = unknown_format(&path).to_string();
            assert!(told.contains(words), "{told}");
        }
    }
}
