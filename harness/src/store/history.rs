//! Streams a run's history from its file, because the history of a long run does not fit in memory.

use super::{RunDirectory, confined};
use crate::output::printable;
use ordeal_checker::format::{Format, FormatError, events};
use ordeal_checker::history::Event;
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};

/// A completely written `history.jsonl`.
#[derive(Clone, Debug)]
pub(crate) struct HistoryFile {
    path: PathBuf,
    len: u64,
}

/// A failure to read back a history that a run wrote.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HistoryError {
    /// The file cannot be opened.
    #[error("cannot read {path}: {source}")]
    Open { path: String, source: io::Error },
    /// A line is malformed.
    #[error("cannot read {path}: {source}; the file was modified after the run wrote it")]
    Line { path: String, source: FormatError },
    /// The file has fewer events than the run wrote.
    #[error("{path} has {found} events, but the run wrote {written}; the file was modified")]
    Short {
        path: String,
        found: u64,
        written: u64,
    },
}

impl HistoryFile {
    /// Refers to the history in `directory`, which has `len` events.
    pub(crate) fn of(directory: &RunDirectory, len: u64) -> Self {
        HistoryFile {
            path: directory.file("history.jsonl"),
            len,
        }
    }

    /// Returns the run directory that holds the file.
    pub(crate) fn directory(&self) -> &Path {
        self.path.parent().expect("the file is in a directory")
    }

    /// Returns the number of events.
    pub(crate) fn len(&self) -> u64 {
        self.len
    }

    /// Opens the file and returns an iterator over its events. The iterator ends after `len` events
    /// or after the first error.
    ///
    /// # Errors
    /// If the file cannot be opened.
    pub(crate) fn events(
        &self,
    ) -> Result<impl Iterator<Item = Result<Event, HistoryError>> + use<>, HistoryError> {
        let path = printable::path(&self.path);
        let written = self.len;
        let file = confined::open(&self.path).map_err(|source| HistoryError::Open {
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

    fn read(content: Option<&str>, len: u64) -> Result<usize, HistoryError> {
        let run = tempfile::tempdir().unwrap();
        let directory = RunDirectory::existing(run.path().to_owned());
        if let Some(content) = content {
            std::fs::write(directory.file("history.jsonl"), content).unwrap();
        }
        let mut events = HistoryFile::of(&directory, len).events()?;
        events.try_fold(0, |count, event| event.map(|_| count + 1))
    }

    #[test]
    fn modified_or_missing_history_is_rejected() {
        use HistoryError::{Line, Open, Short};
        let two = format!("{LINE}\n{LINE}\n");
        assert_eq!(read(Some(&two), 2).unwrap(), 2);
        assert_eq!(read(Some(""), 0).unwrap(), 0);
        let short = read(Some(&two), 3).unwrap_err();
        assert!(matches!(short, Short { found, written, .. } if (found, written) == (2, 3)));
        let malformed = read(Some(&format!("{LINE}\n{{}}\n")), 2).unwrap_err();
        assert!(matches!(malformed, Line { .. }), "{malformed}");
        let missing = read(None, 1).unwrap_err();
        assert!(matches!(missing, Open { .. }) && missing.to_string().contains("history.jsonl"));
    }
}
