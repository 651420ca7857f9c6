//! Test support: writes histories to temporary files and checks them.

use std::fmt::{Display, Write as _};
use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use ruzstd::encoding::{CompressionLevel, compress_to_vec};

use ordeal_checker::check::{
    CheckError, CheckOptions, FileError, FileResult, Level, ModelName, check_file,
};
use ordeal_checker::finding::Validity;
use ordeal_checker::history::MalformedHistory;

/// Checks a file with the contents `bytes`.
pub(crate) fn check_with(bytes: &[u8], options: &CheckOptions) -> Result<FileResult, CheckError> {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(bytes).unwrap();
    check_file(file.path(), options)
}

/// Checks a file with the contents `bytes`. An empty `initial` means no initial value.
pub(crate) fn check_bytes(
    bytes: &[u8],
    model: Option<ModelName>,
    initial: &str,
) -> Result<FileResult, CheckError> {
    let mut options = CheckOptions::default();
    options.model = model;
    if !initial.is_empty() {
        options.initial = initial.parse().unwrap();
    }
    check_with(bytes, &options)
}

/// Checks a well-formed file at `level`.
pub(crate) fn check_at(bytes: &[u8], model: Option<ModelName>, level: Level) -> FileResult {
    let mut options = CheckOptions::default();
    (options.model, options.level) = (model, Some(level));
    check_with(bytes, &options).unwrap_or_else(|error| panic!("{error}"))
}

/// Checks a well-formed file with the default options.
pub(crate) fn check_text(text: &str) -> FileResult {
    check_as(text, None, "")
}

/// Checks a well-formed file against `model`, or against the detected one. An empty `initial` means
/// no initial value.
pub(crate) fn check_as(text: &str, model: Option<ModelName>, initial: &str) -> FileResult {
    let result = check_bytes(text.as_bytes(), model, initial);
    result.unwrap_or_else(|error| panic!("{model:?} {initial}: {error}\n{text}"))
}

/// Asserts the validity of `result`. A failure shows `context` and the whole result.
#[track_caller]
pub(crate) fn assert_validity(result: &FileResult, expected: Validity, context: impl Display) {
    let actual = result.finding.validity;
    assert_eq!(actual, expected, "{context}\n{}", render(result));
}

/// Returns the error for a file that must be rejected.
pub(crate) fn rejection(text: &str) -> CheckError {
    check_bytes(text.as_bytes(), None, "").expect_err(text)
}

/// Returns the line number of a syntax error or an invalid operation.
pub(crate) fn invalid_line(error: &CheckError) -> usize {
    match error {
        CheckError::File(FileError::Format { source, .. }) => source.line,
        other => panic!("expected a format error, got {other:?}"),
    }
}

/// Returns the line number and the cause of an error in the order of a process's events.
pub(crate) fn malformed(error: CheckError) -> (usize, MalformedHistory) {
    match error {
        CheckError::File(FileError::Malformed { line, source, .. }) => (line, source),
        other => panic!("expected a malformed history, got {other:?}"),
    }
}

/// Returns the message of `error`, with `FILE` instead of the temporary path.
pub(crate) fn error_message(error: &CheckError) -> String {
    let (CheckError::Unsupported { path, .. }
    | CheckError::File(
        FileError::Io { path, .. }
        | FileError::Format { path, .. }
        | FileError::Malformed { path, .. }
        | FileError::Empty(path, _)
        | FileError::UnknownFormat(path)
        | FileError::UnknownModel { path, .. },
    )) = error
    else {
        panic!("unexpected error: {error:?}");
    };
    error.to_string().replace(path.to_str().unwrap(), "FILE")
}

/// Returns the summary, the anomalies and the notes of `result`, one per line.
pub(crate) fn messages(result: &FileResult) -> String {
    let finding = &result.finding;
    let mut text = format!("{}: {}\n", finding.validity, finding.details);
    for anomaly in &finding.anomalies {
        writeln!(text, "{}: {}", anomaly.kind, anomaly.details).unwrap();
    }
    for note in &result.notes {
        writeln!(text, "note: {note}").unwrap();
    }
    text
}

/// Returns all the text of `result`, including its explanation.
pub(crate) fn render(result: &FileResult) -> String {
    messages(result) + result.explanation.as_deref().unwrap_or_default()
}

/// Converts events of the form `process type f value` to EDN, one map per line. The value may be
/// followed by more keys. `process f argument → result` stands for an invocation and its `ok`,
/// and `process f value` for such a pair with one value. The process `_` is omitted.
pub(crate) fn edn(events: &[&str]) -> String {
    let lines = |event: &&str| {
        let (process, rest) = event.split_once(' ').unwrap();
        let (kind, rest) = rest.split_once(' ').unwrap();
        if !["invoke", "ok", "fail", "info"].contains(&kind) {
            let (f, (argument, result)) = (kind, rest.split_once(" → ").unwrap_or((rest, rest)));
            let invocation = format!("{process} invoke {f} {argument}");
            return edn(&[&invocation, &format!("{process} ok {f} {result}")]);
        }
        let (f, rest) = rest.split_once(' ').unwrap();
        format!("{{:process {process}, :type :{kind}, :f :{f}, :value {rest}}}\n")
    };
    String::from_iter(events.iter().map(lines)).replace(":process _, ", "")
}

/// Encodes `text` as UTF-16, without a byte order mark.
pub(crate) fn utf16(text: &str, is_big_endian: bool) -> Vec<u8> {
    let bytes = [u16::to_le_bytes, u16::to_be_bytes][usize::from(is_big_endian)];
    text.encode_utf16().flat_map(bytes).collect()
}

pub(crate) fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
    packed.write_all(bytes).unwrap();
    packed.finish().unwrap()
}

pub(crate) fn zstd(bytes: &[u8]) -> Vec<u8> {
    compress_to_vec(bytes, CompressionLevel::Fastest)
}

/// Converts events that are separated by semicolons to EDN, as [`edn`] does.
pub(crate) fn script(events: &str) -> String {
    edn(&Vec::from_iter(events.split("; ").map(str::trim)))
}
