//! What is done already, line by line: whoever was stopped, be it by SIGKILL, goes on from there.

use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// A file of one outcome a line, and its lines.
pub(crate) struct Journal<T> {
    path: PathBuf,
    lines: Mutex<(File, Vec<T>)>,
}

/// The lines of a journal; one that was cut off is a run that is done again.
pub(crate) fn lines<T: DeserializeOwned>(path: &Path) -> io::Result<Vec<T>> {
    // The cut may go through a letter.
    let bytes = fs::read(path)?;
    let lines = bytes
        .split(|byte| *byte == b'\n')
        .map(serde_json::from_slice);
    Ok(lines.filter_map(Result::ok).collect())
}

impl<T: Serialize + DeserializeOwned + Clone> Journal<T> {
    /// Opens the journal, or begins it.
    ///
    /// # Errors
    /// If it cannot be read or written.
    pub(crate) fn open(path: PathBuf) -> io::Result<Self> {
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder)?;
        }
        let mut options = OpenOptions::new();
        let mut file = options.append(true).create(true).open(&path)?;
        let before = fs::read(&path)?;
        if before.last().is_some_and(|byte| *byte != b'\n') {
            file.write_all(b"\n")?;
        }
        let done = lines(&path)?;
        Ok(Journal {
            path,
            lines: Mutex::new((file, done)),
        })
    }

    /// Where it is.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Everything that is done.
    pub(crate) fn done(&self) -> Vec<T> {
        self.lines.lock().1.clone()
    }

    /// Takes one down. Where it cannot be written it is among those that are done nevertheless, as
    /// long as this process knows of it.
    ///
    /// # Errors
    /// If it cannot be written.
    pub(crate) fn note(&self, outcome: T) -> io::Result<()> {
        let line = to_lines([&outcome]);
        let mut lines = self.lines.lock();
        let (file, done) = &mut *lines;
        done.push(outcome);
        let end = file.metadata()?.len();
        let written = file.write_all(line.as_bytes());
        if written.is_err() {
            // Half a line would spoil the next one.
            drop(file.set_len(end));
        }
        written
    }
}

/// The text of a file with one of these a line.
pub(crate) fn to_lines<T: Serialize>(values: impl IntoIterator<Item = T>) -> String {
    let line = |value| serde_json::to_string(&value).expect("it is plain data") + "\n";
    values.into_iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_goes_on_knows_all_that_was_written_whole() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("deep/journal.jsonl");
        let journal = Journal::open(path.clone()).unwrap();
        journal.note(1_u64).unwrap();
        journal.note(2).unwrap();
        drop(journal);
        let mut text = fs::read_to_string(&path).unwrap();
        text += "{\"cut";
        fs::write(&path, text).unwrap();
        let journal = Journal::open(path.clone()).unwrap();
        assert_eq!(journal.done(), [1, 2]);
        journal.note(3).unwrap();
        assert_eq!(journal.done(), [1, 2, 3]);
        assert_eq!(lines::<u64>(&path).unwrap(), [1, 2, 3]);
        // What nobody can write down is known all the same.
        let read_only = Journal {
            lines: Mutex::new((File::open(&path).unwrap(), vec![1, 2, 3])),
            path,
        };
        read_only.note(4).unwrap_err();
        assert_eq!(read_only.done(), [1, 2, 3, 4]);
    }

    #[test]
    fn a_line_that_is_cut_within_a_letter_spoils_no_other() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("journal.jsonl");
        fs::write(&path, b"\"one\"\n\"1 \xe2\x86").unwrap();
        Journal::open(path.clone())
            .unwrap()
            .note("two".to_owned())
            .unwrap();
        assert_eq!(lines::<String>(&path).unwrap(), ["one", "two"]);
    }
}
