//! What clients saw, read back from its file: a long run's does not fit in memory.

use super::RunFolder;
use crate::printable;
use ordeal_checker::format::{Format, FormatError, events};
use ordeal_checker::history::Event;
use std::fs::File;
use std::io::{self, BufReader};
use std::path::PathBuf;

/// The run's `history.jsonl`, whole and on disk.
#[derive(Clone, Debug)]
pub(crate) struct HistoryFile {
    path: PathBuf,
    len: u64,
}

/// What was written cannot be read back.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HistoryError {
    /// The file cannot be opened.
    #[error("cannot read {path} back: {source}")]
    Open {
        /// Where it was.
        path: String,
        /// Why not.
        source: io::Error,
    },
    /// It is not what was written.
    #[error("cannot read {path} back: {source}; something else has changed it")]
    Line {
        /// Where it is.
        path: String,
        /// What is wrong.
        source: FormatError,
    },
    /// It ends too soon.
    #[error("{path} has {found} events, and {written} were written: something else has changed it")]
    Short {
        /// Where it is.
        path: String,
        /// How many it has.
        found: u64,
        /// How many it had.
        written: u64,
    },
}

impl HistoryFile {
    /// Of that run, with so many events.
    pub(crate) fn of(folder: &RunFolder, len: u64) -> Self {
        HistoryFile {
            path: folder.file("history.jsonl"),
            len,
        }
    }

    /// How many events it has.
    pub(crate) fn len(&self) -> u64 {
        self.len
    }

    /// The events in their order, read anew each time: to the last one that was written, or to the
    /// first error.
    ///
    /// # Errors
    /// If the file is gone.
    pub(crate) fn events(
        &self,
    ) -> Result<impl Iterator<Item = Result<Event, HistoryError>> + use<>, HistoryError> {
        let (path, written) = (printable::path(&self.path), self.len);
        let file = File::open(&self.path).map_err(|source| HistoryError::Open {
            path: path.clone(),
            source,
        })?;
        let mut lines = events(BufReader::with_capacity(1 << 16, file), Format::Jsonl);
        let mut has_failed = false;
        Ok((0..written).map_while(move |found| {
            if has_failed {
                return None;
            }
            let error = match lines.next() {
                Some(Ok((_, event))) => return Some(Ok(event)),
                Some(Err(source)) => HistoryError::Line {
                    path: path.clone(),
                    source,
                },
                None => HistoryError::Short {
                    path: path.clone(),
                    found,
                    written,
                },
            };
            has_failed = true;
            Some(Err(error))
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINE: &str = r#"{"index":0,"process":1,"type":"invoke","f":"read","time":5}"#;

    fn read(content: &str, len: u64) -> Result<usize, String> {
        let results = tempfile::tempdir().unwrap();
        let folder = RunFolder::create(results.path(), "x").unwrap();
        std::fs::write(folder.file("history.jsonl"), content).unwrap();
        let events = HistoryFile::of(&folder, len).events().unwrap();
        let all: Result<Vec<Event>, HistoryError> = events.collect();
        all.map(|all| all.len()).map_err(|error| error.to_string())
    }

    #[test]
    fn a_history_that_is_not_what_was_written_is_not_judged() {
        let two = format!("{LINE}\n{LINE}\n");
        assert_eq!(read(&two, 2), Ok(2));
        assert_eq!(read("", 0), Ok(0));
        let short = read(&two, 3).unwrap_err();
        assert!(
            short.contains("history.jsonl has 2 events, and 3 were"),
            "{short}"
        );
        let odd = read(&format!("{LINE}\n{{}}\n"), 2).unwrap_err();
        assert!(odd.contains("history.jsonl back: line 2: "), "{odd}");
    }

    #[test]
    fn a_history_that_is_gone_is_an_error_that_names_it() {
        let results = tempfile::tempdir().unwrap();
        let folder = RunFolder::create(results.path(), "x").unwrap();
        let error = HistoryFile::of(&folder, 1)
            .events()
            .err()
            .unwrap()
            .to_string();
        assert!(
            error.contains("history.jsonl back: No such file"),
            "{error}"
        );
    }
}
