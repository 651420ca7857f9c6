//! Tracks the position of each event in its file, so that findings can point to it.

use crate::finding::Anomaly;
use crate::history::{Event, Time};
use crate::linearizability::facts::{FileSpan, Location, Moment};

/// The properties of a file that determine how findings refer to its events.
#[derive(Debug, Default)]
pub(super) struct SourceFile {
    events: u64,
    last_line: u64,
    /// True if the file has real timestamps: some event's time differs from its index, which is the
    /// substitute for a missing time.
    has_times: bool,
    /// True if no two events share a line.
    has_lines: bool,
    /// True if the times are unusable, for example because they are all equal.
    pub(super) is_clock_unusable: bool,
}

/// The positions of an invocation and its completion. The default value represents an operation
/// that sets up an initial value and is not in the file.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SourceSpan {
    pub(super) begin: SourcePosition,
    pub(super) end: Option<SourcePosition>,
}

impl SourceSpan {
    fn is_setup(&self) -> bool {
        self.begin.event == 0
    }
}

/// The position and time of an event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct SourcePosition {
    /// The line on which the event ends, starting at 1.
    pub(super) line: u64,
    /// The number of the event in the order of reading, starting at 1.
    pub(super) event: u64,
    /// The event's own `Event::index`.
    pub(super) index: u64,
    pub(super) time: Time,
}

impl SourceFile {
    /// Counts `event`, which ends on `line`, and returns its position.
    pub(super) fn read(&mut self, line: usize, event: &Event) -> SourcePosition {
        let line = line as u64;
        self.has_times |= event.time.0 != event.index;
        self.has_lines = line != self.last_line && (self.has_lines || self.events == 0);
        self.last_line = line;
        self.events += 1;
        SourcePosition {
            line,
            event: self.events,
            index: event.index,
            time: event.time,
        }
    }

    /// Returns true if every event is on its own line, so that a line number identifies it.
    pub(super) fn has_lines(&self) -> bool {
        self.has_lines
    }

    /// Returns true if the file has usable times.
    pub(super) fn has_clock(&self) -> bool {
        self.has_times && !self.is_clock_unusable
    }

    pub(super) fn events(&self) -> usize {
        usize::try_from(self.events).expect("the number of events fits in usize")
    }

    /// Returns the completion of `span` as a time if there is a clock, or else as a position.
    pub(super) fn moment(&self, span: &SourceSpan) -> Option<Moment> {
        Some(match span.end? {
            end if self.has_clock() => Moment::Time(end.time),
            end if self.has_lines => Moment::Line(end.line),
            end => Moment::Event(end.event),
        })
    }

    /// Converts `span` to the form that findings use.
    pub(super) fn location(&self, span: &SourceSpan) -> Location {
        if span.is_setup() {
            return Location::default();
        }
        let number = |at: SourcePosition| if self.has_lines { at.line } else { at.event };
        let time = |at: SourcePosition| self.has_clock().then_some(at.time);
        Location {
            event: Some(span.begin.index),
            invoked: time(span.begin),
            completed: span.end.and_then(time),
            span: Some(FileSpan {
                in_lines: self.has_lines,
                invocation: number(span.begin),
                completion: span.end.map(number),
            }),
            label: None,
        }
    }
}

/// Replaces the operation ids in `anomaly.events`, which are indices into `spans`, with event
/// indices, and sets `anomaly.lines`. Drops the operations that set up an initial value.
pub(super) fn locate(anomaly: &mut Anomaly, spans: &[SourceSpan]) {
    let ids = anomaly.events.iter();
    let ids = ids.filter_map(|id| usize::try_from(*id).ok());
    let spans = ids.map(|id| &spans[id]).filter(|span| !span.is_setup());
    (anomaly.events, anomaly.lines) = spans
        .map(|span| (span.begin.index, span.begin.line))
        .unzip();
}
