//! `ordeal export`: a history as Jepsen's EDN, for the tools that read that.
//!
//! Event by event after the first few, so that a file of any size goes through a pipe.

use super::source::{history_in, unknown_format, without_verdict};
use crate::args::ExportArgs;
use crate::console::say;
use crate::failure::Failure;
use crate::printable;
use crate::verdict::Exit;
use ordeal_checker::format::{EdnLines, FormatError, Reading};
use ordeal_checker::history::Event;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Write};

/// So many events are read before the first is written: they tell what the history is of.
const AHEAD: usize = 10_000;

/// Writes it to stdout; what has to be said goes to stderr.
pub(crate) fn export(args: &ExportArgs) -> Result<Exit, Failure> {
    let path = &history_in(&args.file)?;
    let io = |error| Failure::in_file(path, error);
    let input = BufReader::with_capacity(1 << 16, File::open(path).map_err(io)?);
    let reading = Reading::open(input, args.format).map_err(io)?;
    let mut reading = reading.ok_or_else(|| unknown_format(path))?;
    let event = |line: Result<(usize, Event), FormatError>| {
        line.map(|(_, event)| event)
            .map_err(|error| Failure::in_file(path, error))
    };
    let ahead = reading.by_ref().take(AHEAD).map(event);
    let ahead: Vec<Event> = ahead.collect::<Result<_, _>>()?;
    let (is_empty, mut lines) = (ahead.is_empty(), EdnLines::ahead_of(&ahead));
    let mut ahead = ahead.into_iter().map(Ok);
    let mut output = BufWriter::new(io::stdout().lock());
    while let Some(event) = ahead.next().or_else(|| reading.next().map(event)) {
        let event = event?;
        let line = lines.line_by(&event, reading.client(event.process));
        // What a terminal would obey stands within strings, where EDN has another spelling for it.
        if let Err(error) = writeln!(output, "{}", printable::block(&line)) {
            return unwritten(&error);
        }
    }
    let torn = reading.torn().map(super::check::torn);
    let note = without_verdict(path).map(str::to_owned);
    for words in torn.into_iter().chain(note) {
        say(format_args!("ordeal: {}: {words}", printable::path(path)));
    }
    if is_empty {
        let why = "there is no operation of a client in it: nothing to export";
        return Err(Failure::in_file(path, why));
    }
    let flushed = output.flush().map(|()| Exit::Valid);
    flushed.or_else(|error| unwritten(&error))
}

/// A reader that has seen enough, like `head`, is no failure.
fn unwritten(error: &io::Error) -> Result<Exit, Failure> {
    match error.kind() {
        io::ErrorKind::BrokenPipe => Ok(Exit::Valid),
        _ => Err(Failure::harness(format!(
            "cannot write the export: {error}"
        ))),
    }
}
