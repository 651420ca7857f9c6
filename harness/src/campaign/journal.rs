//! An append-only record of finished runs, from which a command resumes even after SIGKILL.

use crate::store::confined;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// A JSON Lines file with one outcome per line, and its contents in memory.
pub(crate) struct Journal<T> {
    path: PathBuf,
    contents: Mutex<Contents<T>>,
}

/// The open file of a journal, and the outcomes that it has.
struct Contents<T> {
    file: File,
    done: Vec<T>,
}

/// Reads the entries of a journal. A truncated line is skipped, so its run is repeated.
pub(crate) fn lines<T: DeserializeOwned>(path: &Path) -> io::Result<Vec<T>> {
    // Read bytes, because a truncated line may end inside a UTF-8 sequence.
    let bytes = confined::read(path)?;
    let lines = bytes
        .split(|byte| *byte == b'\n')
        .map(serde_json::from_slice);
    Ok(lines.filter_map(Result::ok).collect())
}

impl<T: Serialize + DeserializeOwned + Clone> Journal<T> {
    /// Opens the journal at `path`, creating it if necessary.
    ///
    /// # Errors
    /// If it cannot be read or written.
    pub(crate) fn open(path: PathBuf) -> io::Result<Self> {
        if let Some(directory) = path.parent() {
            fs::create_dir_all(directory)?;
        }
        let mut options = OpenOptions::new();
        let mut file = options
            .append(true)
            .create(true)
            .open(confined::entry(&path)?)?;

        // End a line that a killed writer left incomplete, so that it does not corrupt the next
        // entry.
        let before = fs::read(&path)?;
        if before.last().is_some_and(|byte| *byte != b'\n') {
            file.write_all(b"\n")?;
        }

        let done = lines(&path)?;
        Ok(Journal {
            path,
            contents: Mutex::new(Contents { file, done }),
        })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns all recorded outcomes.
    pub(crate) fn done(&self) -> Vec<T> {
        self.contents.lock().done.clone()
    }

    /// Appends `outcome`. If the write fails, [`Journal::done`] still includes it.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub(crate) fn record(&self, outcome: T) -> io::Result<()> {
        let line = to_lines([&outcome]);
        let Contents { file, done } = &mut *self.contents.lock();
        done.push(outcome);

        let end = file.metadata()?.len();
        let written = file.write_all(line.as_bytes());
        if written.is_err() {
            // A partial line would corrupt the next entry.
            let _ = file.set_len(end);
        }
        written
    }
}

/// Serializes `values` as JSON Lines.
pub(crate) fn to_lines<T: Serialize>(values: impl IntoIterator<Item = T>) -> String {
    let line =
        |value| serde_json::to_string(&value).expect("journal entries are valid JSON") + "\n";
    values.into_iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reopened_journal_keeps_every_complete_line() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("deep/journal.jsonl");
        let journal = Journal::open(path.clone()).unwrap();
        journal.record(1_u64).unwrap();
        journal.record(2).unwrap();
        drop(journal);
        // The last line ends inside a character.
        let cut = [&fs::read(&path).unwrap()[..], b"\"1 \xe2\x86"].concat();
        fs::write(&path, cut).unwrap();
        let journal = Journal::open(path.clone()).unwrap();
        assert_eq!(journal.done(), [1, 2]);
        journal.record(3).unwrap();
        assert_eq!(journal.done(), [1, 2, 3]);
        assert_eq!(lines::<u64>(&path).unwrap(), [1, 2, 3]);
        // An outcome that cannot be written is still kept in memory.
        let read_only = Journal {
            contents: Mutex::new(Contents {
                file: File::open(&path).unwrap(),
                done: vec![1, 2, 3],
            }),
            path,
        };
        read_only.record(4).unwrap_err();
        assert_eq!(read_only.done(), [1, 2, 3, 4]);
    }
}
