//! Writes histories as EDN that Jepsen's checkers can read.
//!
//! | ordeal | Jepsen |
//! |---|---|
//! | `ok write` | the completion repeats the written value |
//! | `ok cas false` | `:fail`, because the comparison failed |
//! | `ok dequeue null`, `ok pop null` | `:fail`, because the collection was empty |
//! | `read-set`, or `read` in a history with adds | `:read` with a set as its value |
//! | steps `["write" x 1]`, `["read" x null]` | `[:w x 1]`, `[:r x nil]`, for any `:f` |
//! | a map with numeric keys, `{"0": 10}` | `{0 10}`, as for bank accounts |
//! | a named client | an integer `:process`, which Jepsen requires of clients, plus `:client` |
//!
//! Information that Jepsen's keys cannot express is written under keys that Jepsen ignores:
//! `:client`, `:node`, `:term`, `:log-index`, `:phase`, `:swapped` and `:empty`. Reading the export
//! back therefore loses nothing.

use std::fmt::Write as _;
use std::io::Write;

use rustc_hash::FxHashMap;
use serde_json::Value;

use crate::format::steps::{canonical_name, is_keyed_steps, is_steps};
use crate::history::{Event, EventKind, Process};
use crate::indirect::SortIndirectly;

/// Writes `events` in Jepsen's EDN format, with one map per line. Keyed values are written as `[key
/// value]`, and the functions of transaction steps as keywords.
///
/// # Errors
/// If writing fails.
pub fn write_edn<'e>(
    events: impl IntoIterator<Item = &'e Event>,
    mut output: impl Write,
) -> std::io::Result<()> {
    let events: Vec<&Event> = events.into_iter().collect();
    let mut lines = EdnLines::with_lookahead(events.iter().copied());
    for event in events {
        writeln!(output, "{}", lines.line(event))?;
    }
    Ok(())
}

/// Converts events to EDN one at a time, for histories that are not held in memory.
///
/// ```
/// use ordeal_checker::format::{EdnLines, Format, events};
///
/// let file = "{:process 1, :type :invoke, :f :write, :value 3}\n{:process 1 :type :ok :f :write}";
/// let mut lines = EdnLines::default();
/// for event in events(file.as_bytes(), Format::Edn) {
///     assert!(lines.line(&event?.1).contains(":value 3"));
/// }
/// # Ok::<(), ordeal_checker::format::FormatError>(())
/// ```
#[derive(Debug, Default)]
pub struct EdnLines {
    /// The key and value of each process's pending invocation.
    pending: FxHashMap<Process, (Option<Value>, Value)>,
    /// Whether the history has set operations, so that a list returned by a read is a set.
    has_sets: bool,
    /// Whether the history is known to have no sets, so that a read of an empty list is a plain
    /// value.
    has_values: bool,
}

/// The functions whose completions may omit the value.
const UPDATES: [&str; 9] = [
    "add", "append", "cas", "enqueue", "push", "put", "remove", "txn", "write",
];

impl EdnLines {
    /// Creates a converter for a history that starts with the events in `first`. Looking ahead
    /// determines whether a list returned by an early read is a set or a plain value.
    pub fn with_lookahead<'e>(first: impl IntoIterator<Item = &'e Event>) -> Self {
        let mut lines = EdnLines::default();
        first.into_iter().for_each(|event| lines.recognize(event));
        lines.has_values = !lines.has_sets;
        lines
    }

    fn recognize(&mut self, event: &Event) {
        match event.f.as_str() {
            "add" | "remove" | "contains" => self.has_sets = true,
            "write" | "cas" => self.has_values = true,
            _ => {}
        }
    }

    /// Converts the next event to a line of EDN, without a newline. The events of each process must
    /// be passed in order.
    pub fn line(&mut self, event: &Event) -> String {
        self.line_with_client(event, None)
    }

    /// Like [`EdnLines::line`], but also records the name of the client. See
    /// [`EventReader::client`].
    ///
    /// [`EventReader::client`]: crate::format::EventReader::client
    pub fn line_with_client(&mut self, event: &Event, client: Option<&str>) -> String {
        self.recognize(event);
        if event.kind == EventKind::Invoke {
            let argument = (event.key.clone(), event.value.clone());
            self.pending.insert(event.process, argument);
            let value = keyed(event.key.as_ref(), &format_plain(event, &event.value));
            return line(event, client, &value, None);
        }
        let (key, argument) = self.pending.remove(&event.process).unwrap_or_default();
        let is_update = UPDATES.contains(&event.f.as_str());
        let result = result_of(event, key.as_ref(), &argument);
        let has_result = match (event.kind, result) {
            (_, Value::Bool(_)) if event.f == "cas" => false,
            (EventKind::Ok, value) => !is_update || !value.is_null(),
            (_, value) => !value.is_null(),
        };
        let (value, has_key) = match (has_result, self.elements(event, result)) {
            (true, Some(set)) if std::ptr::eq(result, &event.value) => (set, false),
            (true, Some(set)) => (format!("[{} {set}]", format_value(&event.value[0])), true),
            (true, None) => {
                let is_pair = !std::ptr::eq(result, &event.value);
                (format_plain(event, &event.value), is_pair)
            }
            (false, _) => (format_plain(event, &argument), false),
        };
        let key = event.key.as_ref().or(key.as_ref());
        let value = keyed(key.filter(|_| !has_key), &value);
        line(event, client, &value, failure_marker(event, result))
    }

    /// Formats `result` as an EDN set if `event` is a successful read of a set.
    fn elements(&self, event: &Event, result: &Value) -> Option<String> {
        let items = result.as_array().filter(|_| event.kind == EventKind::Ok)?;
        let is_set = match event.f.as_str() {
            "read-set" => true,
            "read" => self.has_sets || items.is_empty() && !self.has_values,
            _ => false,
        };
        is_set.then(|| set(items))
    }
}

/// Returns the result of a completion, unwrapping `[key value]` if the key matches the invocation.
fn result_of<'e>(event: &'e Event, key: Option<&Value>, argument: &Value) -> &'e Value {
    // A completion may repeat `[expected new]`, whose first element is not a key.
    let is_keyed =
        event.f != "cas" || key.is_some() || argument.get(1).is_some_and(Value::is_array);
    let key = key.or_else(|| argument.get(0));
    match (event.value.as_array().map(Vec::as_slice), key) {
        (Some([key, value]), Some(argument))
            if is_keyed && event.key.is_none() && key == argument =>
        {
            value
        }
        _ => &event.value,
    }
}

/// Formats a value that is not a set.
fn format_plain(event: &Event, value: &Value) -> String {
    match value.as_array().map(Vec::as_slice) {
        Some([key, all]) if is_keyed_steps(value) => {
            format!("[{} {}]", format_value(key), steps(all))
        }
        _ if event.f == "txn" || is_steps(value) => steps(value),
        _ => format_value(value),
    }
}

/// Formats `[key value]`, or only `value` if there is no key.
fn keyed(key: Option<&Value>, value: &str) -> String {
    match key {
        Some(key) => format!("[{} {value}]", format_value(key)),
        None => value.to_owned(),
    }
}

/// Returns an extra map entry for an `ok` completion that Jepsen records as `:fail`: a
/// compare-and-set whose comparison failed, or a dequeue or pop from an empty collection. The entry
/// distinguishes it from a real failure.
fn failure_marker(event: &Event, result: &Value) -> Option<&'static str> {
    let key = match event.f.as_str() {
        "cas" if *result == Value::Bool(false) => ":swapped false",
        "dequeue" | "pop" if result.is_null() => ":empty true",
        _ => return None,
    };
    (event.kind == EventKind::Ok).then_some(key)
}

fn line(event: &Event, client: Option<&str>, value: &str, failure_marker: Option<&str>) -> String {
    let kind = match event.kind {
        EventKind::Invoke => "invoke",
        EventKind::Ok if failure_marker.is_some() => "fail",
        EventKind::Ok => "ok",
        EventKind::Fail => "fail",
        EventKind::Info => "info",
    };
    let f = match event.f.as_str() {
        "read-set" => "read",
        f => f,
    };
    let (process, f, time) = (event.process.0, keyword(f), event.time.0);
    let mut line = format!("{{:index {}, :process {process}", event.index);
    let _ = write!(
        line,
        ", :type :{kind}, :f {f}, :value {value}, :time {time}"
    );
    if let Some(key) = failure_marker {
        let _ = write!(line, ", {key}");
    }
    if let Some(client) = client {
        let _ = write!(line, ", :client {}", string(client));
    }
    if let Some(node) = &event.node {
        let _ = write!(line, ", :node {}", string(node));
    }
    let numbers = [("term", event.term), ("log-index", event.log_index)];
    for (key, number) in numbers {
        if let Some(number) = number {
            let _ = write!(line, ", :{key} {number}");
        }
    }
    if let Some(error) = &event.error {
        let (code, message) = (string(&error.code), string(&error.message));
        let _ = if error.code.is_empty() {
            write!(line, ", :error {message}")
        } else {
            write!(line, ", :error [{code} {message}]")
        };
    }
    if let Some(phase) = &event.phase {
        let _ = write!(line, ", :phase {}", string(phase));
    }
    line.push('}');
    line
}

fn format_value(value: &Value) -> String {
    match value {
        Value::Null => "nil".to_owned(),
        Value::String(contents) => string(contents),
        Value::Array(items) => {
            format!(
                "[{}]",
                items.iter().map(format_value).collect::<Vec<_>>().join(" ")
            )
        }
        Value::Object(map) => {
            let pairs = map.iter();
            let pairs =
                pairs.map(|(key, value)| format!("{} {}", map_key(key), format_value(value)));
            format!("{{{}}}", pairs.collect::<Vec<_>>().join(", "))
        }
        other => other.to_string(),
    }
}

/// Formats a JSON object key as an integer if possible, such as an account number, and otherwise as
/// a keyword.
fn map_key(key: &str) -> String {
    match key.parse::<i64>() {
        Ok(number) if number.to_string() == key => key.to_owned(),
        _ => keyword(key),
    }
}

/// Sorts the elements of a set: numerically if all are integers, and otherwise by their JSON.
pub(super) fn sort_set(mut items: Vec<Value>) -> Vec<Value> {
    if items.iter().all(Value::is_i64) {
        items.sort_indirectly(Value::as_i64);
    } else {
        items.sort_by_cached_key(Value::to_string);
    }
    items
}

/// Formats `items` as a set such as `#{1 2}`, or as a vector if there are duplicates.
fn set(items: &[Value]) -> String {
    let items = sort_set(items.to_vec());
    let is_set = items.windows(2).all(|pair| pair[0] != pair[1]);
    let all = items.iter().map(format_value).collect::<Vec<_>>().join(" ");
    if is_set {
        format!("#{{{all}}}")
    } else {
        format!("[{all}]")
    }
}

/// Formats the steps of a transaction, such as `[[:append 3 1] [:r 3 nil]]`.
fn steps(value: &Value) -> String {
    let Value::Array(steps) = value else {
        return format_value(value);
    };
    let step = |step: &Value| match step.as_array().map(Vec::as_slice) {
        Some([Value::String(f), rest @ ..]) => {
            let f = keyword(canonical_name(f).unwrap_or(f));
            let rest = rest.iter().map(|value| format!(" {}", format_value(value)));
            format!("[{f}{}]", rest.collect::<String>())
        }
        _ => format_value(step),
    };
    let steps = steps.iter().map(step).collect::<Vec<_>>();
    format!("[{}]", steps.join(" "))
}

/// Formats a string literal, using only the escapes that every EDN reader supports.
fn string(contents: &str) -> String {
    let mut literal = String::with_capacity(contents.len() + 2);
    literal.push('"');
    for c in contents.chars() {
        match c {
            '"' => literal.push_str("\\\""),
            '\\' => literal.push_str("\\\\"),
            '\n' => literal.push_str("\\n"),
            '\t' => literal.push_str("\\t"),
            '\r' => literal.push_str("\\r"),
            c => literal.push(c),
        }
    }
    literal.push('"');
    literal
}

/// Formats `name` as a keyword if it is a valid one, and otherwise as a string.
fn keyword(name: &str) -> String {
    let is_keyword_char = |c: char| c.is_ascii_alphanumeric() || "-_?!*+./".contains(c);
    let is_keyword = name.starts_with(|first: char| first.is_ascii_alphabetic());
    if is_keyword && name.chars().all(is_keyword_char) {
        format!(":{name}")
    } else {
        string(name)
    }
}
