//! `ordeal export`: converts a history to Jepsen's EDN format.
//!
//! After a short lookahead the conversion streams, so it handles files of any size.

use super::source::{history_in, incomplete_run_warning, open_history};
use crate::args::ExportArgs;
use crate::config::file_kind::{FileKind, misplaced};
use crate::failure::Failure;
use crate::output::console::print_error_line;
use crate::output::printable;
use crate::verdict::Exit;
use ordeal_checker::format::{EdnLines, EventReader, FormatError};
use ordeal_checker::history::Event;
use ordeal_checker::internal::{contradicting_time, ignored_fields};
use std::io::{self, BufWriter, Write};
use std::path::Path;

/// The number of events read before any is written. They determine the model of the history.
const LOOKAHEAD: usize = 10_000;

/// Writes the history to stdout as EDN, and warnings to stderr.
pub(crate) fn export(args: &ExportArgs) -> Result<Exit, Failure> {
    convert(args).map_err(|failure| {
        misplaced(&args.file, &[FileKind::History]).map_or(failure, Failure::usage)
    })
}

fn convert(args: &ExportArgs) -> Result<Exit, Failure> {
    let path = &history_in(&args.file)?;
    let mut reading = open_history(path, args.format)?;
    let event = |line: Result<(usize, Event), FormatError>| {
        line.map(|(_, event)| event)
            .map_err(|error| Failure::in_file(path, error))
    };
    let ahead = reading.by_ref().take(LOOKAHEAD).map(event);
    let ahead: Vec<Event> = ahead.collect::<Result<_, _>>()?;
    require_known_order(path, &reading)?;

    // Write the buffered events first, and then stream the rest.
    let is_empty = ahead.is_empty();
    let mut lines = EdnLines::with_lookahead(&ahead);
    let mut ahead = ahead.into_iter().map(Ok);
    let mut output = BufWriter::new(io::stdout().lock());
    while let Some(event) = ahead.next().or_else(|| reading.next().map(event)) {
        let event = event?;
        let line = lines.line_with_client(&event, reading.client(event.process));
        // Control characters occur only inside strings, where the escapes are valid EDN.
        if let Err(error) = writeln!(output, "{}", printable::block(&line)) {
            return handle_write_error(&error);
        }
    }
    require_known_order(path, &reading)?;

    let torn = reading.torn().map(super::check::truncated_line_warning);
    let note = incomplete_run_warning(path).map(str::to_owned);
    for warning in torn
        .into_iter()
        .chain(note)
        .chain(omission_warning(&reading))
    {
        print_error_line(format_args!("ordeal: {}: {warning}", printable::path(path)));
    }

    if is_empty {
        let why = "nothing to export: the history has no client operations";
        return Err(Failure::in_file(path, why));
    }
    let flushed = output.flush().map(|()| Exit::Valid);
    flushed.or_else(|error| handle_write_error(&error))
}

/// Fails if a field that the reader ignores looks like a time, and contradicts the order of the
/// events read so far. The export would omit that field, and present the order as certain.
fn require_known_order(path: &Path, reading: &EventReader) -> Result<(), Failure> {
    let Some(field) = contradicting_time(reading) else {
        return Ok(());
    };
    let why = format!(
        "cannot export: the ignored field {field:?} looks like a time, and contradicts the order \
         of the events; sort the events by it, or remove it if they are in order"
    );
    Err(Failure::in_file(path, why))
}

/// Returns a warning if the history has fields that the export omits.
fn omission_warning(reading: &EventReader) -> Option<String> {
    let fields = ignored_fields(reading);
    (!fields.is_empty()).then(|| {
        format!(
            "the export omits the fields {fields:?}; if one of them stands for \"time\", \"key\", \
             \"f\" or \"value\", rename it"
        )
    })
}

/// Converts a write error to an exit status. A closed pipe, as with `head`, is not a failure.
fn handle_write_error(error: &io::Error) -> Result<Exit, Failure> {
    match error.kind() {
        io::ErrorKind::BrokenPipe => Ok(Exit::Valid),
        _ => Err(Failure::harness(format!(
            "cannot write the export: {error}"
        ))),
    }
}
