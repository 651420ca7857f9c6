//! Histories as EDN, as Jepsen's own checkers read them.
//!
//! | here | there |
//! |---|---|
//! | `ok write` | with what was written: a completion carries the whole value |
//! | `ok cas false` | `:fail`: it found another value |
//! | `ok dequeue null`, `ok pop null` | `:fail`: there was nothing |
//! | `read-set`, or `read` where something was added | `:read` of a set |
//! | steps `["write" x 1]`, `["read" x null]` | `[:w x 1]`, `[:r x nil]`, whatever their `:f` is |
//! | a map by number `{"0": 10}` | `{0 10}`, as its accounts are |
//! | a client with a name | an integer, for what has none is no client; its name beside it |
//!
//! What an event says beyond Jepsen's own keys (`:client`, `:node`, `:term`, `:log-index`,
//! `:phase`, `:swapped`, `:empty`) stands under keys that Jepsen passes over, so that nothing is
//! lost on the way back.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::Write;

use serde_json::Value;

use crate::format::steps::{are_under_key, is_steps, usual};
use crate::history::{Event, EventKind, Process};
use crate::indirect::SortIndirectly;

/// Writes events as Jepsen writes them: one map a line, keys as `[key value]`, the names of a
/// transaction's steps as keywords.
///
/// # Errors
/// If writing fails.
pub fn write_edn<'e>(
    events: impl IntoIterator<Item = &'e Event>,
    mut output: impl Write,
) -> std::io::Result<()> {
    let events: Vec<&Event> = events.into_iter().collect();
    let mut lines = EdnLines::ahead_of(events.iter().copied());
    for event in events {
        writeln!(output, "{}", lines.line(event))?;
    }
    Ok(())
}

/// The same line by line, for a history that is never in one piece.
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
    /// What each process waits for: the key and the value of its question.
    asked: BTreeMap<Process, (Option<Value>, Value)>,
    /// Something was added: a list that is read is a set.
    has_sets: bool,
    /// Nothing was, and will be: a list that is read is a value, also an empty one.
    has_values: bool,
}

/// Operations that are answered with nothing but that they were done.
const CHANGES: [&str; 9] = [
    "add", "append", "cas", "enqueue", "push", "put", "remove", "txn", "write",
];

impl EdnLines {
    /// Of a history that begins with these events, or has no others: whether a list that somebody
    /// read is a set or a value may show only later.
    pub fn ahead_of<'e>(first: impl IntoIterator<Item = &'e Event>) -> Self {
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

    /// The next event, without the end of the line. Those of one process come in their order.
    pub fn line(&mut self, event: &Event) -> String {
        self.line_by(event, None)
    }

    /// The same of a client to which its file gives that name: see [`Reading::client`].
    ///
    /// [`Reading::client`]: crate::format::Reading::client
    pub fn line_by(&mut self, event: &Event, client: Option<&str>) -> String {
        self.recognize(event);
        if event.kind == EventKind::Invoke {
            let asked = (event.key.clone(), event.value.clone());
            self.asked.insert(event.process, asked);
            let value = keyed(event.key.as_ref(), &plain(event, &event.value));
            return line(event, client, &value, None);
        }
        let (key, asked) = self.asked.remove(&event.process).unwrap_or_default();
        let is_done = CHANGES.contains(&event.f.as_str());
        let said = said(event, key.as_ref(), &asked);
        let is_said = match (event.kind, said) {
            (_, Value::Bool(_)) if event.f == "cas" => false,
            (EventKind::Ok, value) => !is_done || !value.is_null(),
            (_, value) => !value.is_null(),
        };
        let (value, has_key) = match (is_said, self.elements(event, said)) {
            (true, Some(set)) if std::ptr::eq(said, &event.value) => (set, false),
            (true, Some(set)) => (format!("[{} {set}]", text(&event.value[0])), true),
            (true, None) => {
                let is_pair = !std::ptr::eq(said, &event.value);
                (plain(event, &event.value), is_pair)
            }
            (false, _) => (plain(event, &asked), false),
        };
        let key = event.key.as_ref().or(key.as_ref());
        let value = keyed(key.filter(|_| !has_key), &value);
        line(event, client, &value, observed(event, said))
    }

    /// What was read of a set.
    fn elements(&self, event: &Event, said: &Value) -> Option<String> {
        let items = said.as_array().filter(|_| event.kind == EventKind::Ok)?;
        let is_set = match event.f.as_str() {
            "read-set" => true,
            "read" => self.has_sets || items.is_empty() && !self.has_values,
            _ => false,
        };
        is_set.then(|| set(items))
    }
}

/// What came of a question: the value, or that of `[key value]` where the question has that key.
fn said<'e>(event: &'e Event, key: Option<&Value>, asked: &Value) -> &'e Value {
    // `[expected new]` has no key, and may be said again.
    let is_keyed = event.f != "cas" || key.is_some() || asked.get(1).is_some_and(Value::is_array);
    let key = key.or_else(|| asked.get(0));
    match (event.value.as_array().map(Vec::as_slice), key) {
        (Some([key, value]), Some(asked)) if is_keyed && event.key.is_none() && key == asked => {
            value
        }
        _ => &event.value,
    }
}

/// The value of anything but a set.
fn plain(event: &Event, value: &Value) -> String {
    match value.as_array().map(Vec::as_slice) {
        Some([key, all]) if are_under_key(value) => format!("[{} {}]", text(key), steps(all)),
        _ if event.f == "txn" || is_steps(value) => steps(value),
        _ => text(value),
    }
}

/// `[key value]`, where there is a key.
fn keyed(key: Option<&Value>, value: &str) -> String {
    match key {
        Some(key) => format!("[{} {value}]", text(key)),
        None => value.to_owned(),
    }
}

/// What Jepsen has as a failure though it was answered, under the key that tells the two apart: a
/// compare-and-set that found another value, and taking from what was empty.
fn observed(event: &Event, said: &Value) -> Option<&'static str> {
    let key = match event.f.as_str() {
        "cas" if *said == Value::Bool(false) => ":swapped false",
        "dequeue" | "pop" if said.is_null() => ":empty true",
        _ => return None,
    };
    (event.kind == EventKind::Ok).then_some(key)
}

fn line(event: &Event, client: Option<&str>, value: &str, observed: Option<&str>) -> String {
    let kind = match event.kind {
        EventKind::Invoke => "invoke",
        EventKind::Ok if observed.is_some() => "fail",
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
    if let Some(key) = observed {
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

fn text(value: &Value) -> String {
    match value {
        Value::Null => "nil".to_owned(),
        Value::String(words) => string(words),
        Value::Array(items) => {
            format!("[{}]", items.iter().map(text).collect::<Vec<_>>().join(" "))
        }
        Value::Object(map) => {
            let pairs = map.iter();
            let pairs = pairs.map(|(key, value)| format!("{} {}", map_key(key), text(value)));
            format!("{{{}}}", pairs.collect::<Vec<_>>().join(", "))
        }
        other => other.to_string(),
    }
}

/// Of what JSON has as text: an integer where it can be one, as the number of an account is.
fn map_key(key: &str) -> String {
    match key.parse::<i64>() {
        Ok(number) if number.to_string() == key => key.to_owned(),
        _ => keyword(key),
    }
}

/// The elements of a set: integers by their size, others by their text.
pub(super) fn in_order(mut items: Vec<Value>) -> Vec<Value> {
    if items.iter().all(Value::is_i64) {
        items.sort_indirectly(Value::as_i64);
    } else {
        items.sort_by_cached_key(Value::to_string);
    }
    items
}

/// `#{1 2}`; as a list where something is in it twice, which no set can say.
fn set(items: &[Value]) -> String {
    let items = in_order(items.to_vec());
    let is_set = items.windows(2).all(|pair| pair[0] != pair[1]);
    let all = items.iter().map(text).collect::<Vec<_>>().join(" ");
    if is_set {
        format!("#{{{all}}}")
    } else {
        format!("[{all}]")
    }
}

/// `[[:append 3 1] [:r 3 nil]]`.
fn steps(value: &Value) -> String {
    let Value::Array(steps) = value else {
        return text(value);
    };
    let step = |step: &Value| match step.as_array().map(Vec::as_slice) {
        Some([Value::String(f), rest @ ..]) => {
            let f = keyword(usual(f).unwrap_or(f));
            let rest = rest.iter().map(|value| format!(" {}", text(value)));
            format!("[{f}{}]", rest.collect::<String>())
        }
        _ => text(step),
    };
    let steps = steps.iter().map(step).collect::<Vec<_>>();
    format!("[{}]", steps.join(" "))
}

/// A string, with the escapes that every reader of EDN knows.
fn string(words: &str) -> String {
    let mut text = String::with_capacity(words.len() + 2);
    text.push('"');
    for sign in words.chars() {
        match sign {
            '"' => text.push_str("\\\""),
            '\\' => text.push_str("\\\\"),
            '\n' => text.push_str("\\n"),
            '\t' => text.push_str("\\t"),
            '\r' => text.push_str("\\r"),
            sign => text.push(sign),
        }
    }
    text.push('"');
    text
}

/// A keyword where the word can be one, else a string.
fn keyword(word: &str) -> String {
    let is_word = |sign: char| sign.is_ascii_alphanumeric() || "-_?!*+./".contains(sign);
    let is_keyword = word.starts_with(|first: char| first.is_ascii_alphabetic());
    if is_keyword && word.chars().all(is_word) {
        format!(":{word}")
    } else {
        string(word)
    }
}
