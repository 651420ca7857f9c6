//! Parses the most common lines of a JSON Lines history with the
//! [fast tokens](crate::format::plain).

use serde_json::Value;

use crate::format::plain::Rest;
use crate::history::{Event, EventKind};

type JsonRest<'t> = Rest<'t, false>;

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
    let mut rest: JsonRest<'_> = Rest(text);
    rest.expect(b"{")?;
    let mut found = 0;
    loop {
        let field = rest.field(event)?;
        if found & field != 0 {
            return None;
        }
        found |= field;
        if rest.comma().is_none() {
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

impl JsonRest<'_> {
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
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::plain::for_each_mutation;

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
        let text = [line, b"\n{\"index\":"].concat();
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
            for_each_mutation(line, |line| _ = agrees(line, &previous));
        }
        let repeated = LINES[0].replace("\"f\"", "\"index\":1,\"f\"");
        assert!(!agrees(repeated.as_bytes(), &previous));
    }
}
