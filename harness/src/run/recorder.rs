//! Writes evidence to JSON Lines files as it is produced. If the harness is killed, the files hold
//! what was recorded until then. A write error raises the run directory's alarm immediately.

use crate::custom::OperationKinds;
use crate::store::{RunDirectory, StoreError};
use ordeal_checker::history::{Event, EventKind, Time};
use ordeal_nemesis::Node;
use parking_lot::Mutex;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The interval between flushes of buffered lines.
pub(super) const FLUSH_INTERVAL: Duration = Duration::from_millis(100);

/// A thread that writes values of type `T` to one file.
///
/// [`Recording::finish`] waits until every [`Recorder`] is dropped, and returns the accumulator
/// `K`. By default, that is the list of all values.
pub(crate) struct Recording<T, K = Vec<T>> {
    name: &'static str,
    recorder: Recorder<T>,
    writer: JoinHandle<Option<K>>,
}

/// A handle that sends values to a [`Recording`]. It is cheap to clone and never blocks.
#[derive(Clone)]
pub(crate) struct Recorder<T> {
    lines: Sender<T>,
}

impl<T> Recorder<T> {
    /// Queues one line for writing.
    pub(crate) fn record(&self, line: T) {
        // The writer exits early only after a write error, which it has already reported.
        let _ = self.lines.send(line);
    }
}

/// Starts recording to the file `name` in the run directory, and also keeps every line in memory.
///
/// # Errors
/// If the file cannot be created.
pub(crate) fn record<T: Serialize + Send + 'static>(
    directory: &RunDirectory,
    name: &'static str,
) -> Result<Recording<T>, StoreError> {
    start(directory, name, |_, _| {}, Vec::push)
}

/// Starts recording to `history.jsonl`. Keeps only the number of events, because the history of a
/// long run does not fit in memory.
///
/// # Errors
/// If the file cannot be created.
pub(crate) fn record_history(
    directory: &RunDirectory,
) -> Result<Recording<Event, u64>, StoreError> {
    let set_index = |event: &mut Event, index| event.index = index;
    start(directory, "history.jsonl", set_index, |count, _| {
        *count += 1;
    })
}

/// Starts recording to the file `name`. `set_index` numbers each line before it is written,
/// and `keep` adds it to the accumulator afterward.
fn start<T: Serialize + Send + 'static, K: Default + Send + 'static>(
    directory: &RunDirectory,
    name: &'static str,
    set_index: fn(&mut T, u64),
    keep: fn(&mut K, T),
) -> Result<Recording<T, K>, StoreError> {
    let path = directory.file(name);
    let file = File::create(&path).map_err(directory.error_context("create", &path))?;

    let (lines, received) = channel();
    let directory_handle = directory.clone();
    let writer = move || match write_lines(file, &received, set_index, keep) {
        Ok(kept) => Some(kept),
        Err(error) => {
            let error =
                directory_handle.error_context("write", &directory_handle.file(name))(error);
            directory_handle.alarm().raise(error);
            None
        }
    };

    let writer = std::thread::Builder::new()
        .name("recorder".into())
        .spawn(writer)
        .map_err(directory.error_context("start the thread that writes", &path))?;
    Ok(Recording {
        name,
        recorder: Recorder { lines },
        writer,
    })
}

fn write_lines<T: Serialize, K: Default>(
    file: File,
    lines: &Receiver<T>,
    set_index: fn(&mut T, u64),
    keep: fn(&mut K, T),
) -> io::Result<K> {
    let mut out = BufWriter::new(file);
    let mut written = 0;
    let mut kept = K::default();
    let mut flushed = Instant::now();
    loop {
        if flushed.elapsed() >= FLUSH_INTERVAL {
            out.flush()?;
            flushed = Instant::now();
        }
        match lines.recv_timeout(FLUSH_INTERVAL) {
            Ok(mut line) => {
                set_index(&mut line, written);
                written += 1;
                serde_json::to_writer(&mut out, &line)?;
                out.write_all(b"\n")?;
                keep(&mut kept, line);
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => break,
        }
    }
    out.into_inner()?.sync_all()?;
    Ok(kept)
}

impl<T: Clone, K> Recording<T, K> {
    /// Returns a new handle for recording.
    pub(crate) fn recorder(&self) -> Recorder<T> {
        self.recorder.clone()
    }

    /// Waits until all lines are on disk, and returns the accumulator. Blocks until every
    /// [`Recorder`] is dropped.
    ///
    /// # Errors
    /// If a write failed. The run directory's alarm holds the cause.
    pub(crate) fn finish(self) -> Result<K, IncompleteFile> {
        drop(self.recorder);
        let kept = self.writer.join().expect("the recorder does not panic");
        kept.ok_or(IncompleteFile(self.name))
    }
}

/// An error that reports a truncated evidence file.
#[derive(Debug, thiserror::Error)]
#[error("{0} is incomplete because a write failed")]
pub(crate) struct IncompleteFile(&'static str);

/// Running counts of operations by outcome.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    kinds: OperationKinds,
    invoked: AtomicU64,
    ok: AtomicU64,
    fail: AtomicU64,
    info: AtomicU64,
    ok_writes: AtomicU64,
    /// The number of successful operations on each node.
    ok_at: Mutex<BTreeMap<String, u64>>,
}

impl Counters {
    /// Counts an invocation or a completion.
    pub(crate) fn count(&self, event: &Event) {
        match event.kind {
            EventKind::Invoke => &self.invoked,
            EventKind::Ok => &self.ok,
            EventKind::Fail => &self.fail,
            EventKind::Info => &self.info,
        }
        .fetch_add(1, Relaxed);

        // A completion has the result but not the argument. The result can serve as both: only for
        // a transaction does the argument decide whether it writes, and its result repeats that.
        let Event { f, value, .. } = event;
        if event.kind == EventKind::Ok && self.kinds.has_changed(f, value, value) {
            self.ok_writes.fetch_add(1, Relaxed);
        }
        if let (EventKind::Ok, Some(node)) = (event.kind, &event.node) {
            let mut ok_at = self.ok_at.lock();
            match ok_at.get_mut(node) {
                Some(count) => *count += 1,
                None => drop(ok_at.insert(node.clone(), 1)),
            }
        }
    }

    /// Returns the number of successful operations on `node` so far.
    pub(crate) fn ok_at(&self, node: Node) -> u64 {
        self.ok_at
            .lock()
            .get(&node.to_string())
            .copied()
            .unwrap_or(0)
    }

    /// Returns the number of acknowledged writes so far that have changed the data.
    pub(crate) fn ok_writes(&self) -> u64 {
        self.ok_writes.load(Relaxed)
    }

    /// Returns the number of operations in flight.
    pub(crate) fn in_flight(&self) -> u64 {
        // Read the completions first, so that an operation that completes between the two reads
        // counts as in flight.
        let completed: u64 = self.read().iter().sum();
        self.invoked.load(Relaxed).saturating_sub(completed)
    }

    /// Returns the numbers of `ok`, `fail` and `info` completions so far.
    pub(crate) fn read(&self) -> [u64; 3] {
        [&self.ok, &self.fail, &self.info].map(|counter| counter.load(Relaxed))
    }
}

/// Records and counts the events of all clients.
#[derive(Clone)]
pub(crate) struct HistoryRecorder {
    lines: Recorder<Event>,
    pub(super) counters: Arc<Counters>,
    /// The queue of the live checker, which looks for violations while the run is in progress.
    pub(super) watch: Option<Sender<Event>>,
    /// The time of the latest event that the live checker has received.
    watched: Arc<Mutex<Time>>,
}

impl HistoryRecorder {
    /// Creates a recorder without a live checker.
    pub(crate) fn new(lines: Recorder<Event>, kinds: OperationKinds) -> Self {
        HistoryRecorder {
            lines,
            counters: Arc::new(Counters {
                kinds,
                ..Counters::default()
            }),
            watch: None,
            watched: Arc::new(Mutex::new(Time(0))),
        }
    }

    /// Records an invocation before its request is sent, or a completion after its response.
    ///
    /// The live checker needs events in time order, but another thread may overtake this one after
    /// it has read the clock. The event then gets the other's time, which is as true as its own.
    pub(crate) fn record(&self, mut event: Event) {
        self.counters.count(&event);
        if let Some(watch) = &self.watch {
            let mut watched = self.watched.lock();
            event.time = event.time.max(*watched);
            *watched = event.time;
            // The live checker exits after the first violation.
            let _ = watch.send(event.clone());
        }
        self.lines.record(event);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(kind: EventKind) -> Event {
        crate::tests::event(kind, "read", 5)
    }

    #[test]
    fn events_are_written_in_order_and_numbered() {
        let results = tempfile::tempdir().unwrap();
        let directory = RunDirectory::create(results.path(), "x").unwrap();
        let recording = record_history(&directory).unwrap();
        let recorder = HistoryRecorder::new(recording.recorder(), OperationKinds::default());
        recorder.record(event(EventKind::Invoke));
        recorder.record(event(EventKind::Ok));
        assert_eq!(recorder.counters.read(), [1, 0, 0]);
        assert_eq!(recorder.counters.ok_at(Node(1)), 1);
        assert_eq!(recorder.counters.in_flight(), 0);
        assert_eq!(recorder.counters.ok_writes(), 0, "a read is no write");
        drop(recorder);
        let history = crate::store::HistoryFile::of(&directory, recording.finish().unwrap());
        assert_eq!(history.len(), 2);
        let read: Vec<Event> = history.events().unwrap().map(Result::unwrap).collect();
        let mut written = [event(EventKind::Invoke), event(EventKind::Ok)];
        written[1].index = 1;
        assert_eq!(read, written);
    }

    #[test]
    fn overtaken_event_reaches_the_live_checker_in_time_order() {
        let (lines, stored) = channel();
        let (watch, watched) = channel();
        let mut recorder = HistoryRecorder::new(Recorder { lines }, OperationKinds::default());
        recorder.watch = Some(watch);
        for time in [5, 3, 7].map(Time) {
            recorder.clone().record(Event {
                time,
                ..event(EventKind::Invoke)
            });
        }
        for events in [stored, watched] {
            assert!(events.try_iter().map(|event| event.time.0).eq([5, 5, 7]));
        }
    }

    #[test]
    fn full_disk_raises_the_alarm_immediately() {
        let results = tempfile::tempdir().unwrap();
        let directory = RunDirectory::create(results.path(), "x").unwrap();
        let recording = record(&directory, "/dev/full").unwrap();
        let recorder = recording.recorder();
        recorder.record(event(EventKind::Invoke));
        let start = Instant::now();
        while !directory.alarm().is_raised() {
            assert!(start.elapsed() < Duration::from_secs(10), "no alarm");
            std::thread::yield_now();
        }
        recorder.record(event(EventKind::Ok));
        drop(recorder);
        assert!(recording.finish().is_err(), "truncation must be an error");
        let error = directory.alarm().take().unwrap();
        assert!(error.is_full(), "{error}");
        assert!(error.to_string().contains("/dev/full"), "{error}");
    }
}
