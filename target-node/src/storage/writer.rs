//! The thread that owns the log, so that no tick and no message ever waits for a disk.

use std::fs::File;
use std::io;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::{self, JoinHandle};

use super::StorageError;
use super::wal::Wal;
use crate::raft::{Batch, BatchId};
use crate::trace::{Event, HardStateView, Tracer};

/// How much is written and synced together at most.
const GROUP_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The way to the thread. Batches become durable in the order they are given.
#[derive(Debug)]
pub(crate) struct Writer {
    batches: Sender<Batch>,
    thread: JoinHandle<()>,
}

impl Writer {
    /// Starts the thread. It calls `report` with the number of the last durable batch after each
    /// sync, and with the error, once and for all, where the log failed.
    pub(super) fn start(
        wal: Wal,
        lock: Option<File>,
        tracer: Tracer,
        report: impl Fn(Result<BatchId, StorageError>) + Send + 'static,
    ) -> io::Result<Self> {
        let (batches, queue) = mpsc::channel();
        let thread = thread::Builder::new()
            .name("wal".to_owned())
            .spawn(move || {
                if let Err(error) = write_all(wal, &queue, &tracer, &report) {
                    report(Err(error));
                }
                drop(lock);
            })?;
        Ok(Self { batches, thread })
    }

    /// Puts a batch into the queue. Where the thread has ended, its report has said why.
    pub(crate) fn submit(&self, batch: Batch) {
        let _ = self.batches.send(batch);
    }

    /// Writes what is in the queue, closes the log and ends the thread.
    pub(crate) fn close(self) {
        drop(self.batches);
        let _ = self.thread.join();
    }
}

/// Writes until the queue is closed. While one sync runs, the next group gathers.
fn write_all(
    mut wal: Wal,
    queue: &Receiver<Batch>,
    tracer: &Tracer,
    report: &impl Fn(Result<BatchId, StorageError>),
) -> Result<(), StorageError> {
    while let Ok(first) = queue.recv() {
        let mut bytes = size(&first);
        let mut group = vec![first];
        while bytes < GROUP_BYTES_MAX
            && let Ok(next) = queue.try_recv()
        {
            bytes += size(&next);
            group.push(next);
        }
        let batch = wal.write(&group)?;
        for batch in &group {
            tracer.emit(|| persisted(batch));
        }
        report(Ok(batch));
    }
    wal.close()
}

/// What a durable batch means, for the trace: from what was written, not from who asked for it.
fn persisted(batch: &Batch) -> Event {
    let installed = batch.snapshot.as_ref().filter(|_| batch.drops_log);
    Event::Persisted {
        batch: batch.id,
        hard_state: batch.hard_state.map(|state| HardStateView {
            term: state.term,
            vote: state.vote,
        }),
        truncated: batch.truncate_from,
        installed: installed.map(|snapshot| snapshot.last),
        last: batch.append.last().map(|entry| entry.id),
    }
}

fn size(batch: &Batch) -> usize {
    batch.append.iter().map(|entry| entry.payload.len()).sum()
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};
    use std::sync::Arc;

    use super::super::snapshot::SnapshotStore;
    use super::super::vfs::Files;
    use super::super::vfs::memory::{Fault, Memory};
    use super::*;
    use crate::raft::HardState;

    fn batch(id: BatchId) -> Batch {
        Batch {
            id,
            hard_state: Some(HardState {
                term: id,
                vote: None,
            }),
            truncate_from: None,
            snapshot: None,
            drops_log: false,
            append: Vec::new(),
        }
    }

    #[test]
    fn after_an_error_nothing_is_tried_again_and_nothing_more_is_reported() {
        let disk = Memory::new(1);
        let files: Files = Arc::new(disk.clone());
        let store = SnapshotStore::open(&files, PathBuf::from("/snap"), 1).unwrap();
        let (wal, ..) = Wal::open(Path::new("/wal"), store, 1, true, 4096).unwrap();
        let (report, reports) = mpsc::channel();
        let tell = move |result| report.send(result).unwrap();
        let writer = Writer::start(wal, None, Tracer::new(1, 1), tell).unwrap();
        writer.submit(batch(1));
        assert_eq!(reports.recv().unwrap().unwrap(), 1);
        // One write of the batch, then its sync.
        disk.fail_after(1, Fault::Eio);
        writer.submit(batch(2));
        let error = reports.recv().unwrap().unwrap_err();
        assert!(
            matches!(error, StorageError::Io { doing: "sync", .. }),
            "{error}"
        );
        let operations = disk.operations();
        writer.submit(batch(3));
        writer.close();
        assert!(reports.recv().is_err(), "a word after the last one");
        assert_eq!(disk.operations(), operations);
    }
}
