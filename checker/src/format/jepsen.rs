//! Jepsen's operation maps, whether they came as EDN or JSON.

mod fields;

use super::client::ClientNumbers;
use super::refusal::{KIND, TIME};
use super::steps::is_steps;
use super::{FormatError, Line};
use crate::history::{Event, Process, Time};
use fields::Parsed;
pub(super) use fields::{Field, Fields, is_no_time};

/// Where operation maps come from, one after the other.
pub(super) trait Maps {
    /// Adds what the next map says to `fields`, and tells the line on which it ends; nothing at the
    /// end.
    fn next(&mut self, fields: &mut Fields) -> Result<Option<usize>, FormatError>;
}

/// What the last event said of its place in the history.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Stamp {
    /// Its `:index`: Jepsen gives them in the order in which things happened.
    pub(crate) index: Option<u64>,
    /// False where it did not say when it was.
    pub(crate) is_timed: bool,
}

/// What is known of a file before its next event.
#[derive(Default)]
pub(super) struct Reader {
    pub(super) fields: Fields,
    index: u64,
    clients: ClientNumbers,
    /// Whether events say when they were, once there is one.
    is_timed: Option<bool>,
    /// Some do, and some do not.
    is_mixed: bool,
    /// The latest time so far.
    latest: u64,
    pub(super) stamp: Stamp,
    /// Lines of JSON that began like ours have turned out to be Jepsen's.
    pub(super) is_jepsens: bool,
}

impl Reader {
    /// Takes note of an event that was read as one of ours, and tells who did it with Jepsen.
    pub(super) fn follow(&mut self, event: &Event) -> Process {
        self.index += 1;
        self.is_timed = Some(true);
        self.latest = self.latest.max(event.time.0);
        self.stamp = Stamp {
            index: Some(event.index),
            is_timed: true,
        };
        self.clients.alias(event.process.0, event.kind)
    }

    /// The names of the clients that have one.
    pub(super) fn names(&self) -> &[String] {
        self.clients.names()
    }

    /// What the fields say: nothing for what no client did. They are empty after it.
    pub(super) fn event(&mut self) -> Result<Option<Event>, String> {
        let mut fields = std::mem::take(&mut self.fields);
        fields.observe();
        let who = fields.who();
        let kind = match fields.kind {
            Some(Ok(kind)) => kind,
            _ if who.is_nemesis() => return Ok(None),
            Some(Err(unknown)) => return Err(KIND.refuses(Some(&unknown))),
            None => return Err(KIND.refuses(None)),
        };
        let Some(process) = self.clients.process(who, kind, is_steps(&fields.value))? else {
            return Ok(None);
        };
        let index = self.index;
        let time = self.time(fields.time, fields.index)?;
        self.index += 1;
        Ok(Some(Event {
            index,
            process,
            kind,
            f: fields.f.unwrap_or_else(|| "txn".to_owned()),
            key: fields.key,
            value: fields.value,
            time,
            node: fields.node,
            term: fields.term,
            log_index: fields.log_index,
            error: fields.error,
            phase: fields.phase,
        }))
    }

    /// When it was; without a time, its place.
    fn time(&mut self, when: Parsed<u64>, index: Option<u64>) -> Result<Time, String> {
        let when = when.transpose();
        let when = when.map_err(|found| TIME.refuses(Some(&found)))?;
        let is_timed = when.is_some();
        self.latest = self.latest.max(when.unwrap_or(0));
        self.stamp = Stamp { index, is_timed };
        self.is_mixed |= *self.is_timed.get_or_insert(is_timed) != is_timed;
        if self.is_mixed && index.is_none() {
            return Err("some events have a :time, and some have none, nor an :index".into());
        }
        Ok(match when {
            Some(time) => Time(time),
            _ if self.is_mixed => Time(self.latest),
            _ => Time(self.index),
        })
    }
}

/// The events of a file of one format.
pub(super) trait EventStream {
    /// The next one; `reader` has what was read before it.
    fn next(&mut self, reader: &mut Reader) -> Option<Line>;

    /// Where nothing tells whether the last line is whole, it is taken for that from now on.
    fn take_unended(&mut self) {}
}

/// Turns maps into events.
pub(super) struct MapEvents<I> {
    maps: I,
    failed: bool,
}

impl<I> MapEvents<I> {
    pub(super) fn new(maps: I) -> Self {
        MapEvents {
            maps,
            failed: false,
        }
    }
}

impl<I: Maps> EventStream for MapEvents<I> {
    fn next(&mut self, reader: &mut Reader) -> Option<Line> {
        while !self.failed {
            let line = match self.maps.next(&mut reader.fields) {
                Ok(line) => line?,
                Err(error) => {
                    self.failed = true;
                    return Some(Err(error));
                }
            };
            match reader.event() {
                Ok(Some(event)) => return Some(Ok((line, event))),
                Ok(None) => {}
                Err(what) => return Some(Err(FormatError::new(line, what))),
            }
        }
        None
    }
}
