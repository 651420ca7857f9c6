//! Parses the most common lines of a JSON Lines history into an existing event.
//!
//! Parsing dominates the time for a file of many small keys. This parser reads straight from the
//! input buffer and reuses the strings of the previous event. It accepts only known fields,
//! integers, booleans, null, ASCII strings without escapes, and arrays of those. Every other line,
//! including every invalid one, is left to `serde_json`.

use serde_json::Value;

use crate::history::{Event, EventKind};

/// The maximum nesting of arrays, which is enough for the reads of a keyed transaction.
const DEPTH_MAX: u32 = 4;

// One bit for each field.
const INDEX: u16 = 1;
const PROCESS: u16 = 1 << 1;
const TYPE: u16 = 1 << 2;
const F: u16 = 1 << 3;
const TIME: u16 = 1 << 4;
const KEY: u16 = 1 << 5;
const VALUE: u16 = 1 << 6;
const NODE: u16 = 1 << 7;
const TERM: u16 = 1 << 8;
const LOG_INDEX: u16 = 1 << 9;
const PHASE: u16 = 1 << 10;
const REQUIRED: u16 = INDEX | PROCESS | TYPE | F | TIME;

/// Parses the line at the start of `text` into `event`, and returns its length including the
/// newline. Returns `None` if the line is not plain; `event` then has arbitrary contents.
pub(super) fn parse_line(text: &[u8], event: &mut Event) -> Option<usize> {
    let mut rest = Rest(text);
    rest.expect(b"{")?;
    let mut found = 0;
    loop {
        let field = rest.field(event)?;
        if found & field != 0 {
            return None;
        }
        found |= field;
        if rest.separator(b",").is_none() {
            break;
        }
    }
    rest.expect(b"}\n").or_else(|| rest.expect(b"}\r\n"))?;
    let has = |field: u16| found & field != 0;
    if !has(VALUE) {
        event.value = Value::Null;
    }
    event.key.take_if(|key| !has(KEY) || key.is_null());
    event.node.take_if(|_| !has(NODE));
    event.phase.take_if(|_| !has(PHASE));
    event.term.take_if(|_| !has(TERM));
    event.log_index.take_if(|_| !has(LOG_INDEX));
    event.error = None;
    (found & REQUIRED == REQUIRED).then(|| text.len() - rest.0.len())
}

/// The input that has not been parsed yet.
struct Rest<'t>(&'t [u8]);

impl Rest<'_> {
    #[inline]
    fn expect<const N: usize>(&mut self, expected: &[u8; N]) -> Option<()> {
        let (first, rest) = self.0.split_first_chunk()?;
        (first == expected).then(|| self.0 = rest)
    }

    /// Consumes `expected` and an optional space.
    #[inline]
    fn separator<const N: usize>(&mut self, expected: &[u8; N]) -> Option<()> {
        self.expect(expected)?;
        self.expect(b" ");
        Some(())
    }

    /// Parses one field into `event`, and returns its bit.
    #[inline]
    fn field(&mut self, event: &mut Event) -> Option<u16> {
        Some(match self.0.first_chunk()? {
            b"\"in" => {
                self.separator(b"\"index\":")?;
                event.index = self.unsigned()?;
                INDEX
            }
            b"\"pr" => {
                self.separator(b"\"process\":")?;
                event.process.0 = self.unsigned()?;
                PROCESS
            }
            b"\"ty" => {
                self.separator(b"\"type\":")?;
                event.kind = self.kind()?;
                TYPE
            }
            b"\"f\"" => {
                self.separator(b"\"f\":")?;
                self.string(&mut event.f)?;
                F
            }
            b"\"ti" => {
                self.separator(b"\"time\":")?;
                event.time.0 = self.unsigned()?;
                TIME
            }
            b"\"ke" => {
                self.separator(b"\"key\":")?;
                self.value(event.key.get_or_insert_default(), 0)?;
                KEY
            }
            b"\"va" => {
                self.separator(b"\"value\":")?;
                self.value(&mut event.value, 0)?;
                VALUE
            }
            b"\"no" => {
                self.separator(b"\"node\":")?;
                self.string(event.node.get_or_insert_default())?;
                NODE
            }
            b"\"te" => {
                self.separator(b"\"term\":")?;
                event.term = Some(self.unsigned()?);
                TERM
            }
            b"\"lo" => {
                self.separator(b"\"log_index\":")?;
                event.log_index = Some(self.unsigned()?);
                LOG_INDEX
            }
            _ => {
                self.separator(b"\"phase\":")?;
                self.string(event.phase.get_or_insert_default())?;
                PHASE
            }
        })
    }

    fn kind(&mut self) -> Option<EventKind> {
        let invoke = self.expect(b"\"invoke\"").map(|()| EventKind::Invoke);
        invoke
            .or_else(|| self.expect(b"\"ok\"").map(|()| EventKind::Ok))
            .or_else(|| self.expect(b"\"fail\"").map(|()| EventKind::Fail))
            .or_else(|| self.expect(b"\"info\"").map(|()| EventKind::Info))
    }

    /// Parses an integer without a leading zero. A fraction or an exponent remains in the input,
    /// where it is no separator.
    #[inline]
    fn unsigned(&mut self) -> Option<u64> {
        let (mut number, mut length) = (0_u64, 0);
        while let Some(digit @ b'0'..=b'9') = self.0.get(length) {
            number = number
                .checked_mul(10)?
                .checked_add(u64::from(digit - b'0'))?;
            length += 1;
        }
        let is_valid = length == 1 || length > 1 && self.0[0] != b'0';
        self.0 = &self.0[length..];
        is_valid.then_some(number)
    }

    #[inline]
    fn string(&mut self, string: &mut String) -> Option<()> {
        self.expect(b"\"")?;
        string.clear();
        loop {
            let (byte, rest) = self.0.split_first()?;
            self.0 = rest;
            match *byte {
                b'"' => return Some(()),
                byte @ b' '..=b'~' if byte != b'\\' => string.push(char::from(byte)),
                _ => return None,
            }
        }
    }

    fn value(&mut self, value: &mut Value, depth: u32) -> Option<()> {
        *value = match (self.0.first()?, &mut *value) {
            (b'n', _) => self.expect(b"null").map(|()| Value::Null)?,
            (b't', _) => self.expect(b"true").map(|()| Value::Bool(true))?,
            (b'f', _) => self.expect(b"false").map(|()| Value::Bool(false))?,
            (b'"', Value::String(string)) => return self.string(string),
            (b'"', _) => {
                let mut string = String::new();
                self.string(&mut string)?;
                Value::String(string)
            }
            (b'[', Value::Array(items)) => return self.array(items, depth),
            (b'[', _) => {
                let mut items = Vec::new();
                self.array(&mut items, depth)?;
                Value::Array(items)
            }
            (b'-', _) => {
                self.expect(b"-");
                // `-0` is a floating-point number.
                let magnitude = self.unsigned().filter(|magnitude| *magnitude > 0)?;
                Value::from(-i64::try_from(magnitude).ok()?)
            }
            _ => Value::from(self.unsigned()?),
        };
        Some(())
    }

    fn array(&mut self, items: &mut Vec<Value>, depth: u32) -> Option<()> {
        self.expect(b"[").filter(|()| depth < DEPTH_MAX)?;
        let mut count = 0;
        while self.expect(b"]").is_none() {
            if count > 0 {
                self.separator(b",")?;
            }
            if count == items.len() {
                items.push(Value::Null);
            }
            self.value(&mut items[count], depth + 1)?;
            count += 1;
        }
        items.truncate(count);
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINES: [&str; 4] = [
        r#"{"index":0,"process":1,"type":"invoke","f":"read","time":18446744073709551615}"#,
        concat!(
            r#"{"index": 7, "process": 10, "type": "ok", "f": "cas", "key": 3, "#,
            r#""value": [-1, true], "time": 5}"#
        ),
        concat!(
            r#"{"time":1,"index":1,"process":2,"type":"fail","f":"txn","key":null,"#,
            r#""value":[["r","x",[]],false]}"#
        ),
        concat!(
            r#"{"index":1,"process":2,"type":"info","f":"put","key":"k","value":"a b","time":9,"#,
            r#""node":"n1","term":3,"log_index":40,"phase":"final"}"#
        ),
    ];

    /// Asserts that `line` is either declined, or parsed as `serde_json` does, whatever the event
    /// held before. Returns true if it is parsed.
    fn agrees(line: &[u8], previous: &[Event]) -> bool {
        let text = [line, b"\n{"].concat();
        previous.iter().all(|event| {
            let mut event = event.clone();
            let Some(length) = parse_line(&text, &mut event) else {
                return false;
            };
            let parsed = serde_json::from_slice::<Event>(&text[..length]).ok();
            assert_eq!(parsed, Some(event), "{}", String::from_utf8_lossy(line));
            assert_eq!(
                text.iter().position(|byte| *byte == b'\n'),
                Some(length - 1)
            );
            true
        })
    }

    #[test]
    fn mutated_lines_are_declined_or_match_serde() {
        let previous = LINES.map(|line| serde_json::from_str::<Event>(line).unwrap());
        for line in LINES.map(str::as_bytes) {
            assert!(agrees(line, &previous));
            for at in 0..line.len() {
                let (before, after) = line.split_at(at);
                agrees(before, &previous);
                agrees(&[before, &after[1..]].concat(), &previous);
                for byte in b"09-.e\"\\,[]} \r\n\xff" {
                    agrees(&[before, &[*byte], after].concat(), &previous);
                    agrees(&[before, &[*byte], &after[1..]].concat(), &previous);
                }
            }
        }
        let repeated = LINES[0].replace("\"f\"", "\"index\":1,\"f\"");
        assert!(!agrees(repeated.as_bytes(), &previous));
    }
}
