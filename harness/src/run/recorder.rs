//! Takes down what happens, line by line, as it happens: a killed harness leaves what it has seen,
//! and one that cannot write raises the alarm at once.

use crate::store::{RunFolder, StoreError};
use ordeal_checker::history::{Event, EventKind};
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

/// How long a line may wait in memory.
const FLUSH_EVERY: Duration = Duration::from_millis(100);

/// Writes one kind of evidence as JSON lines, on a thread of its own.
///
/// [`Recording::finish`] ends it once every [`Recorder`] is dropped, and gives what was kept of the
/// lines: all of them, unless `K` is something else.
pub(crate) struct Recording<T, K = Vec<T>> {
    name: &'static str,
    recorder: Recorder<T>,
    writer: JoinHandle<Option<K>>,
}

/// A handle that workers write through; cheap to clone, never blocks.
#[derive(Clone)]
pub(crate) struct Recorder<T> {
    lines: Sender<T>,
}

impl<T> Recorder<T> {
    /// Takes down one line.
    pub(crate) fn record(&self, line: T) {
        // The writer stops early only when it cannot write, which it has told already.
        let _ = self.lines.send(line);
    }
}

/// Starts taking down into that file of the run, and keeps each line for the checks, too.
///
/// # Errors
/// If the file cannot be made.
pub(crate) fn record<T: Serialize + Send + 'static>(
    folder: &RunFolder,
    name: &'static str,
) -> Result<Recording<T>, StoreError> {
    start(folder, name, |_, _| {}, Vec::push)
}

/// Starts taking down into the run's `history.jsonl`. Events are only counted: nobody has room for
/// hours of them.
///
/// # Errors
/// If the file cannot be made.
pub(crate) fn record_history(folder: &RunFolder) -> Result<Recording<Event, u64>, StoreError> {
    let number = |event: &mut Event, index| event.index = index;
    start(folder, "history.jsonl", number, |count, _| *count += 1)
}

/// Starts taking down into that file of the run. `number` gives each line its place before it is
/// written, `keep` remembers of it what is wanted afterwards.
fn start<T: Serialize + Send + 'static, K: Default + Send + 'static>(
    folder: &RunFolder,
    name: &'static str,
    number: fn(&mut T, u64),
    keep: fn(&mut K, T),
) -> Result<Recording<T, K>, StoreError> {
    let path = folder.file(name);
    let file = File::create(&path).map_err(folder.fails("make the file", &path))?;
    let (lines, received) = channel();
    let told = folder.clone();
    let writer = move || match write_lines(file, &received, number, keep) {
        Ok(kept) => Some(kept),
        Err(error) => {
            let why = told.fails("write the evidence to", &told.file(name))(error);
            told.alarm().raise(why);
            None
        }
    };
    let writer = std::thread::Builder::new()
        .name("recorder".into())
        .spawn(writer)
        .map_err(folder.fails("start a thread that writes", &path))?;
    Ok(Recording {
        name,
        recorder: Recorder { lines },
        writer,
    })
}

fn write_lines<T: Serialize, K: Default>(
    file: File,
    lines: &Receiver<T>,
    number: fn(&mut T, u64),
    keep: fn(&mut K, T),
) -> io::Result<K> {
    let mut out = BufWriter::new(file);
    let (mut written, mut kept) = (0, K::default());
    let mut flushed = Instant::now();
    loop {
        if flushed.elapsed() >= FLUSH_EVERY {
            out.flush()?;
            flushed = Instant::now();
        }
        match lines.recv_timeout(FLUSH_EVERY) {
            Ok(mut line) => {
                number(&mut line, written);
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
    /// Another handle to write through.
    pub(crate) fn recorder(&self) -> Recorder<T> {
        self.recorder.clone()
    }

    /// Waits until everything is on disk, and hands over what was kept. Every handle must be gone.
    ///
    /// # Errors
    /// If anything could not be written; why, the folder's alarm knows.
    pub(crate) fn finish(self) -> Result<K, NotWhole> {
        drop(self.recorder);
        let kept = self.writer.join().expect("the recorder does not panic");
        kept.ok_or(NotWhole(self.name))
    }
}

/// The end of this file is missing.
#[derive(Debug, thiserror::Error)]
#[error("{0} could not be written to its end")]
pub(crate) struct NotWhole(&'static str);

/// How many operations ended how, so far.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    begun: AtomicU64,
    ok: AtomicU64,
    fail: AtomicU64,
    info: AtomicU64,
    /// How many were ok at each node.
    ok_at: Mutex<BTreeMap<String, u64>>,
}

impl Counters {
    /// Counts an invocation or a completion.
    pub(crate) fn count(&self, event: &Event) {
        match event.kind {
            EventKind::Invoke => &self.begun,
            EventKind::Ok => &self.ok,
            EventKind::Fail => &self.fail,
            EventKind::Info => &self.info,
        }
        .fetch_add(1, Relaxed);
        if let (EventKind::Ok, Some(node)) = (event.kind, &event.node) {
            let mut ok_at = self.ok_at.lock();
            match ok_at.get_mut(node) {
                Some(count) => *count += 1,
                None => drop(ok_at.insert(node.clone(), 1)),
            }
        }
    }

    /// How many operations were ok at this node so far.
    pub(crate) fn ok_at(&self, node: Node) -> u64 {
        self.ok_at
            .lock()
            .get(&node.to_string())
            .copied()
            .unwrap_or(0)
    }

    /// How many operations have begun and not ended.
    pub(crate) fn under_way(&self) -> u64 {
        // The ended ones first: one that ends in between counts as under way still.
        let ended: u64 = self.read().iter().sum();
        self.begun.load(Relaxed).saturating_sub(ended)
    }

    /// Ok, fail and info so far.
    pub(crate) fn read(&self) -> [u64; 3] {
        [&self.ok, &self.fail, &self.info].map(|counter| counter.load(Relaxed))
    }
}

/// Takes down client events and counts them.
#[derive(Clone)]
pub(crate) struct HistoryRecorder {
    lines: Recorder<Event>,
    pub(super) counters: Arc<Counters>,
    /// Who wants to see every event at once.
    pub(super) watch: Option<Sender<Event>>,
}

impl HistoryRecorder {
    /// Nothing is counted yet, and nobody watches.
    pub(crate) fn new(lines: Recorder<Event>) -> Self {
        HistoryRecorder {
            lines,
            counters: Arc::default(),
            watch: None,
        }
    }

    /// Takes down one event.
    pub(crate) fn record(&self, event: Event) {
        self.counters.count(&event);
        if let Some(watch) = &self.watch {
            // The watch may have seen enough.
            let _ = watch.send(event.clone());
        }
        self.lines.record(event);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_checker::history::{Process, Time};
    use serde_json::Value;

    fn event(kind: EventKind) -> Event {
        Event {
            index: 0,
            process: Process(1),
            kind,
            f: "read".into(),
            key: None,
            value: Value::Null,
            time: Time(5),
            node: Some("n1".into()),
            term: None,
            log_index: None,
            error: None,
            phase: None,
        }
    }

    #[test]
    fn what_was_recorded_is_on_disk_in_order_and_numbered() {
        let results = tempfile::tempdir().unwrap();
        let folder = RunFolder::create(results.path(), "x").unwrap();
        let recording = record_history(&folder).unwrap();
        let recorder = HistoryRecorder::new(recording.recorder());
        recorder.record(event(EventKind::Invoke));
        recorder.record(event(EventKind::Ok));
        assert_eq!(recorder.counters.read(), [1, 0, 0]);
        assert_eq!(recorder.counters.ok_at(Node(1)), 1);
        assert_eq!(recorder.counters.under_way(), 0);
        drop(recorder);
        let history = crate::store::HistoryFile::of(&folder, recording.finish().unwrap());
        assert_eq!(history.len(), 2);
        let read: Vec<Event> = history.events().unwrap().map(Result::unwrap).collect();
        let mut written = [event(EventKind::Invoke), event(EventKind::Ok)];
        written[1].index = 1;
        assert_eq!(read, written);
    }

    #[test]
    fn a_full_disk_raises_the_alarm_while_others_still_write() {
        let results = tempfile::tempdir().unwrap();
        let folder = RunFolder::create(results.path(), "x").unwrap();
        let recording = record(&folder, "/dev/full").unwrap();
        let recorder = recording.recorder();
        recorder.record(event(EventKind::Invoke));
        let begun = Instant::now();
        while !folder.alarm().is_raised() {
            assert!(begun.elapsed() < Duration::from_secs(10), "nobody was told");
            std::thread::yield_now();
        }
        recorder.record(event(EventKind::Ok));
        drop(recorder);
        assert!(recording.finish().is_err(), "not a shorter history");
        let why = folder.alarm().take().unwrap();
        assert!(why.is_full(), "{why}");
        assert!(
            why.to_string().contains("/dev/full: No space left"),
            "{why}"
        );
    }
}
