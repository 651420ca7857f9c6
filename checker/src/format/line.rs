//! Splits input into lines of bounded length, and detects an unterminated last line.

use std::io::{self, BufRead, ErrorKind, Read};

use super::{FormatError, Line, too_long, values_max};
use crate::history::Event;

/// A reader of lines.
pub(super) struct TextLines<R> {
    input: R,
    /// The maximum length of a line, in bytes.
    line_max: usize,
    number: usize,
    text: Vec<u8>,
    /// An error that [`TextLines::next_buffered`] left for [`TextLines::next`] to return.
    error: Option<io::Error>,
}

/// One line of input.
pub(super) struct TextLine<'t> {
    /// The line number, starting at 1.
    pub(super) number: usize,
    /// The contents, without the newline.
    pub(super) text: &'t [u8],
    /// Whether the line ends with a newline.
    pub(super) is_terminated: bool,
    /// The maximum length of a line, in bytes.
    pub(super) max: usize,
}

impl<R: BufRead> TextLines<R> {
    pub(super) fn new(input: R, line_max: usize) -> Self {
        TextLines {
            input,
            line_max,
            number: 0,
            text: Vec::new(),
            error: None,
        }
    }

    /// Calls `parse` with the buffered input. If that returns the length of the next line, consumes
    /// the line and returns its number. A line that may exceed a limit is never passed in full.
    pub(super) fn next_buffered(
        &mut self,
        parse: impl FnOnce(&[u8]) -> Option<usize>,
    ) -> Option<usize> {
        let buffered = match self.input.fill_buf() {
            Ok(buffered) => buffered,
            Err(error) => {
                self.error = Some(error).filter(|error| error.kind() != ErrorKind::Interrupted);
                return None;
            }
        };
        let length = parse(&buffered[..buffered.len().min(values_max(self.line_max))])?;
        self.input.consume(length);
        self.number += 1;
        Some(self.number)
    }

    pub(super) fn next(&mut self) -> Result<Option<TextLine<'_>>, FormatError> {
        self.number += 1;
        self.text.clear();
        let mut input = self.input.by_ref().take(self.line_max as u64 + 1);
        let bytes = match self.error.take() {
            Some(error) => Err(error),
            None => input.read_until(b'\n', &mut self.text),
        };
        let bytes = bytes.map_err(|error| FormatError::new(self.number, error.to_string()))?;
        if bytes == 0 {
            return Ok(None);
        }
        if bytes > self.line_max {
            return Err(too_long(self.number, self.line_max));
        }
        let text = self.text.strip_suffix(b"\n");
        Ok(Some(TextLine {
            number: self.number,
            is_terminated: text.is_some(),
            max: self.line_max,
            text: text.unwrap_or(&self.text),
        }))
    }
}

/// The number of a line, and its event if it has one.
pub(super) type LineEvent = (usize, Option<Event>);

/// Calls `event` for successive lines until one has an event or an error, or the file ends.
pub(super) fn next_event(
    mut event: impl FnMut() -> Result<Option<LineEvent>, FormatError>,
) -> Option<Line> {
    loop {
        match event().transpose()? {
            Ok((_, None)) => {}
            Ok((number, Some(event))) => return Some(Ok((number, event))),
            Err(error) => return Some(Err(error)),
        }
    }
}
