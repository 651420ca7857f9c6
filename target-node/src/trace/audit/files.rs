//! The traces of a cluster, one file a node, merged while they are read: while the nodes still
//! write them, too, so that neither memory nor disk has to hold a long run.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::fcntl::{FallocateFlags, fallocate};
use thiserror::Error;

use super::super::event::Record;
use super::super::monotonic_ns;
use super::{Activity, Audit, Auditor, Invariant, Violation};

/// A longer line is no line of a trace.
const LINE_BYTES_MAX: u64 = 64 << 20;
/// Who has written nothing for so long will write nothing that is older. A node can be stopped
/// between reading the clock and writing the line; whoever is stopped for longer is found out, and
/// the trace proves nothing then.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// The same for a first look.
const GLANCE: Duration = Duration::from_millis(500);
/// So much of each trace stays on the disk before the newest line, or around the first finding.
const KEPT_BYTES: u64 = 16 << 20;

/// Why traces cannot be judged.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TraceError {
    /// A file cannot be read.
    #[error("cannot read the trace {path}: {source}", path = path.display())]
    Unreadable {
        /// Which.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// A line is none of a trace, as where a node was killed while it wrote one.
    #[error("line {line} of the trace {path} is not whole: {source}", path = path.display())]
    Torn {
        /// In which file.
        path: PathBuf,
        /// Which, from 1.
        line: u64,
        /// Why.
        source: serde_json::Error,
    },
}

/// The traces of a cluster, each of one node and all of its lives, audited in the order of time.
#[derive(Debug)]
pub struct Traces {
    traces: Vec<Trace>,
    auditor: Auditor,
    /// Who has written nothing for so long is not waited for.
    silence: Duration,
}

impl Traces {
    /// Of nodes that will write, or have written, these files. Who never writes one says nothing.
    #[must_use]
    pub fn new(paths: Vec<PathBuf>) -> Self {
        Self {
            traces: paths
                .into_iter()
                .map(|path| Trace::new(path, KEPT_BYTES))
                .collect(),
            auditor: Auditor::default(),
            silence: SILENCE_MAX,
        }
    }

    /// The same for a first look while the nodes write: it waits for nobody, so that what it finds
    /// has to be looked at again in the end.
    #[must_use]
    pub fn at_first_sight(paths: Vec<PathBuf>) -> Self {
        Self {
            silence: GLANCE,
            ..Self::new(paths)
        }
    }

    /// What was found first so far; nothing where lines are missing, which could explain it.
    #[must_use]
    pub fn first_violation(&self) -> Option<&Violation> {
        let violations = &self.auditor.violations;
        let is_gap = |found: &Violation| found.invariant == Invariant::Complete;
        violations
            .first()
            .filter(|_| !violations.iter().any(is_gap))
    }

    /// Audits what cannot be preceded any more by what is still to be written, and gives its room
    /// on the disk back.
    ///
    /// # Errors
    /// If a trace cannot be read, or has a line that is none.
    pub fn read_on(&mut self) -> Result<(), TraceError> {
        // Whatever is written from now on is later.
        let now = monotonic_ns();
        self.audit_until(Some(now))?;
        if self.silence < SILENCE_MAX {
            // Others have yet to read it.
            return Ok(());
        }
        let is_found = !self.auditor.violations.is_empty();
        for trace in &mut self.traces {
            trace.release(is_found);
        }
        Ok(())
    }

    /// Audits what is left, once every node has ended; the files hold what stayed of them. Where
    /// the disk has no room for that, they stay as they are, with zeros for what was given back:
    /// what the audit says rests on what was read.
    ///
    /// # Errors
    /// If one of them cannot be read to its end: what it does not say could explain anything.
    pub fn finish(self) -> Result<Audit, TraceError> {
        self.conclude().map(|(audit, ..)| audit)
    }

    /// The same, with each invariant that did not hold, and with what happened.
    ///
    /// # Errors
    /// If one of them cannot be read to its end.
    pub fn conclude(mut self) -> Result<(Audit, Vec<Violation>, Activity), TraceError> {
        self.audit_until(None)?;
        self.traces.iter().for_each(Trace::close_up);
        let activity = self.auditor.activity;
        let (audit, violations) = self.auditor.finish();
        Ok((audit, violations, activity))
    }

    /// Until `now`, where the nodes go on.
    fn audit_until(&mut self, now: Option<u64>) -> Result<(), TraceError> {
        let silence_ns = u64::try_from(self.silence.as_nanos()).unwrap_or(u64::MAX);
        loop {
            let mut is_awaited = false;
            for trace in &mut self.traces {
                trace.advance(now.is_none())?;
                is_awaited |= trace.head.is_none();
            }
            let heads = self.traces.iter_mut().filter(|trace| trace.head.is_some());
            let Some(next) = heads.min_by_key(|trace| trace.head.as_ref().map(turn)) else {
                return Ok(());
            };
            let until = now.map(|now| {
                if is_awaited {
                    now.saturating_sub(silence_ns)
                } else {
                    now
                }
            });
            let is_due = |head: &mut Record| until.is_none_or(|until| head.time_ns < until);
            match next.head.take_if(is_due) {
                Some(record) => self.auditor.take(&record),
                None => return Ok(()),
            }
        }
    }
}

/// What comes first is judged first.
fn turn(record: &Record) -> (u64, u64, u64, u64) {
    (record.time_ns, record.node, record.boot, record.seq)
}

/// One file, line by line.
#[derive(Debug)]
struct Trace {
    path: PathBuf,
    file: Option<BufReader<File>>,
    /// The next record.
    head: Option<Record>,
    line: u64,
    /// What has been read of the next line.
    text: Vec<u8>,
    /// Behind the last byte that was read.
    position: u64,
    /// What the disk still has of what was read. It ends where something was found before, and
    /// else never.
    kept: Range<u64>,
    /// What was read behind that is given back up to here.
    released: u64,
    /// How much stays before the newest line.
    keeps: u64,
}

impl Trace {
    fn new(path: PathBuf, keeps: u64) -> Self {
        Self {
            path,
            file: None,
            head: None,
            line: 0,
            text: Vec::new(),
            position: 0,
            kept: 0..u64::MAX,
            released: 0,
            keeps,
        }
    }

    fn unreadable(&self, source: io::Error) -> TraceError {
        let path = self.path.clone();
        TraceError::Unreadable { path, source }
    }

    /// Has the next record at hand, where there is one. Of a node that still writes, the last line
    /// may not be whole yet.
    fn advance(&mut self, is_over: bool) -> Result<(), TraceError> {
        if self.head.is_some() {
            return Ok(());
        }
        if self.file.is_none() {
            self.file = match File::open(&self.path) {
                Ok(file) => Some(BufReader::new(file)),
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
                Err(error) => return Err(self.unreadable(error)),
            };
        }
        let file = self.file.as_mut().expect("it was opened above");
        let mut rest = file.take(LINE_BYTES_MAX.saturating_sub(self.text.len() as u64));
        let read = rest.read_until(b'\n', &mut self.text);
        self.position += read.map_err(|error| self.unreadable(error))? as u64;
        let is_whole = self.text.ends_with(b"\n") || self.text.len() as u64 == LINE_BYTES_MAX;
        if self.text.is_empty() || !is_whole && !is_over {
            return Ok(());
        }
        self.line += 1;
        let record = serde_json::from_slice(&self.text).map_err(|source| TraceError::Torn {
            path: self.path.clone(),
            line: self.line,
            source,
        })?;
        self.text.clear();
        self.head = Some(record);
        Ok(())
    }

    /// Gives back the room of what was read long ago, or, once something was found, of what is
    /// neither before nor behind it.
    fn release(&mut self, is_found: bool) {
        if is_found && self.kept.end == u64::MAX {
            self.kept.end = self.position + self.keeps;
            self.released = self.kept.end;
        }
        if self.kept.end == u64::MAX {
            let start = self.position.saturating_sub(self.keeps);
            if self.punch(self.kept.start..start) {
                self.kept.start = start;
            }
        } else if self.punch(self.released..self.position) {
            self.released = self.position;
        }
    }

    /// Whether these bytes are gone from the disk. Where the file system cannot do that, they stay:
    /// who runs out of room is told by whoever watches it.
    fn punch(&self, bytes: Range<u64>) -> bool {
        // Little is not worth the call.
        if bytes.end < bytes.start + self.keeps / 16 {
            return false;
        }
        let flags = FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE;
        let [Ok(start), Ok(length)] = [bytes.start, bytes.end - bytes.start].map(i64::try_from)
        else {
            return false;
        };
        let file = OpenOptions::new().write(true).open(&self.path);
        file.is_ok_and(|file| fallocate(&file, flags, start, length).is_ok())
    }

    /// Makes the file one of whole lines again, where parts of it were given back and there is room
    /// for what is left.
    fn close_up(&self) {
        let is_whole = self.kept.start == 0 && self.released <= self.kept.end;
        if is_whole || self.file.is_none() {
            return;
        }
        let swap = self.path.with_extension("part");
        let closed = copy_lines(&self.path, &self.kept, &swap);
        if closed.and_then(|()| fs::rename(&swap, &self.path)).is_err() {
            // Half a copy only takes room that others need.
            drop(fs::remove_file(&swap));
        }
    }
}

/// Copies the whole lines among these bytes.
fn copy_lines(from: &Path, bytes: &Range<u64>, to: &Path) -> io::Result<()> {
    let mut from = BufReader::new(File::open(from)?);
    let mut position = from.seek(SeekFrom::Start(bytes.start))?;
    let (mut to, mut line) = (BufWriter::new(File::create(to)?), Vec::new());
    if position > 0 {
        position += from.read_until(b'\n', &mut line)? as u64;
    }
    loop {
        line.clear();
        position += from.read_until(b'\n', &mut line)? as u64;
        if line.is_empty() || position > bytes.end {
            return to.flush();
        }
        to.write_all(&line)?;
    }
}

#[cfg(test)]
mod tests;
