//! Where in its file an operation stands, so that a reader finds it there.

use crate::history::{Event, Time};
use crate::verdict::Anomaly;

/// What is known of a file after reading it: how its events are best named.
#[derive(Debug, Default)]
pub(super) struct SourceFile {
    events: u64,
    last_line: u64,
    /// True where the file tells the time, and not only the order.
    has_times: bool,
    /// True where no two events share a line.
    has_lines: bool,
    /// What it says of times is no clock.
    pub(super) is_still: bool,
}

/// Where an operation was read, and when it was. What was before all others stands nowhere.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SourceSpan {
    pub(super) begin: SourcePosition,
    pub(super) end: Option<SourcePosition>,
}

impl SourceSpan {
    /// True of what was before all others.
    fn is_first(&self) -> bool {
        self.begin.event == 0
    }
}

/// Where an event was read, and when it was.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct SourcePosition {
    /// The line that it ends on, counted from one.
    pub(super) line: u64,
    /// Its rank in the file, counted from one.
    pub(super) event: u64,
    /// What it says of itself.
    pub(super) index: u64,
    pub(super) time: Time,
}

impl SourceFile {
    /// Takes note of an event of the file, which ends on that line.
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

    pub(super) fn has_clock(&self) -> bool {
        self.has_times && !self.is_still
    }

    pub(super) fn events(&self) -> usize {
        usize::try_from(self.events).expect("they were read one by one")
    }

    /// `12.340000 s`, when something returned; without a clock `line 9`, where it did.
    pub(super) fn moment(&self, span: &SourceSpan) -> String {
        match span.end {
            Some(end) if self.has_clock() => end.time.to_string(),
            Some(end) if self.has_lines => format!("line {}", end.line),
            Some(end) => format!("event {}", end.event),
            None => "the end".to_owned(),
        }
    }

    /// `lines 3 to 9, 10.474104 s to 10.584742 s`; events instead of lines where those are shared.
    pub(super) fn span(&self, span: &SourceSpan) -> String {
        if span.is_first() {
            return "before all others".to_owned();
        }
        let number = |at: SourcePosition| if self.has_lines { at.line } else { at.event };
        let noun = if self.has_lines { "line" } else { "event" };
        let (begin, invoked) = (number(span.begin), span.begin.time);
        match span.end.map(|end| (number(end), end.time)) {
            Some((end, returned)) if self.has_clock() => {
                format!("{noun}s {begin} to {end}, {invoked} to {returned}")
            }
            Some((end, _)) => format!("{noun}s {begin} to {end}"),
            None if self.has_clock() => format!("{noun} {begin}, from {invoked}, never returned"),
            None => format!("{noun} {begin}, never returned"),
        }
    }
}

/// Names an anomaly's operations, of which only the ranks are known, by the lines and the indices
/// of their invocations.
pub(super) fn locate(anomaly: &mut Anomaly, spans: &[SourceSpan]) {
    let ids = anomaly.events.iter();
    let ids = ids.filter_map(|id| usize::try_from(*id).ok());
    let spans = ids.map(|id| &spans[id]);
    let spans: Vec<&SourceSpan> = spans.filter(|span| !span.is_first()).collect();
    anomaly.lines = spans.iter().map(|span| span.begin.line).collect();
    anomaly.events = spans.iter().map(|span| span.begin.index).collect();
}
