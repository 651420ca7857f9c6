//! Parses the most common events of an EDN history with the [fast tokens](crate::format::plain).

use serde_json::Value;

use crate::format::Stamp;
use crate::format::jepsen::{Field, error_of};
use crate::format::plain::Rest;
use crate::history::{Event, EventKind};

type EdnRest<'t> = Rest<'t, true>;

/// The fields that an event may lack, and whether it has them.
#[derive(Default)]
struct Found {
    stamp: Stamp,
    process: bool,
    kind: bool,
    f: bool,
    key: bool,
    value: bool,
    node: bool,
}

/// Parses the map at the start of `text`, after optional whitespace, into `event`. Returns the
/// number of bytes and of newlines up to its end, and its stamp. Returns `None` if the map is not
/// plain; `event` then has arbitrary contents.
pub(super) fn parse_event(text: &[u8], event: &mut Event) -> Option<(usize, usize, Stamp)> {
    let (mut rest, mut lines): (EdnRest<'_>, _) = (Rest(text), 0);
    while let [blank @ (b'\n' | b'\r' | b' ' | b','), after @ ..] = rest.0 {
        (rest.0, lines) = (after, lines + usize::from(*blank == b'\n'));
    }
    let record = |rest: &mut EdnRest<'_>| rest.expect(b"#jepsen.history.Op{");
    rest.expect(b"{").or_else(|| record(&mut rest))?;
    let mut found = Found::default();
    (event.term, event.log_index, event.error, event.phase) = (None, None, None, None);
    loop {
        field(&mut rest, event, &mut found)?;
        if rest.expect(b"}").is_some() {
            break;
        }
        rest.comma()?;
    }
    if !found.value {
        event.value = Value::Null;
    }
    event.key.take_if(|key| !found.key || key.is_null());
    event.node.take_if(|_| !found.node);
    let is_complete = found.process && found.kind && found.f;
    is_complete.then(|| (text.len() - rest.0.len(), lines, found.stamp))
}

/// Parses one key and its value. If a map repeats a key, the last value wins.
#[inline(always)]
fn field(rest: &mut EdnRest<'_>, event: &mut Event, found: &mut Found) -> Option<()> {
    if rest.expect(b":index ").is_some() {
        found.stamp.index = Some(rest.unsigned()?);
    } else if rest.expect(b":time ").is_some() {
        (event.time.0, found.stamp.is_timed) = (rest.unsigned()?, true);
    } else if rest.expect(b":type :").is_some() {
        let invoke = rest.expect(b"invoke").map(|()| EventKind::Invoke);
        let kind = invoke
            .or_else(|| rest.expect(b"ok").map(|()| EventKind::Ok))
            .or_else(|| rest.expect(b"fail").map(|()| EventKind::Fail))
            .or_else(|| rest.expect(b"info").map(|()| EventKind::Info));
        (event.kind, found.kind) = (kind?, true);
    } else if rest.expect(b":process ").is_some() {
        (event.process.0, found.process) = (rest.unsigned()?, true);
    } else if rest.expect(b":f ").is_some() {
        found.f = rest.string(&mut event.f).map(|()| true)?;
    } else if rest.expect(b":value ").is_some() {
        found.value = rest.value(&mut event.value, 0).map(|()| true)?;
    } else {
        rest.0 = rare_field(Rest(rest.0), event, found)?;
    }
    Some(())
}

/// Parses another key and its value, and returns the input after them.
#[inline(never)]
fn rare_field<'t>(mut rest: EdnRest<'t>, event: &mut Event, found: &mut Found) -> Option<&'t [u8]> {
    let (mut name, mut value) = (String::new(), Value::Null);
    rest.string(&mut name)?;
    rest.expect(b" ")?;
    rest.value(&mut value, 0)?;
    match (Field::of(name.as_bytes()), value) {
        (None, _) => {}
        (Some(Field::Key), key) => (event.key, found.key) = (Some(key), true),
        (Some(Field::Node), Value::String(node)) => (event.node, found.node) = (Some(node), true),
        (Some(Field::Error), error) => event.error = error_of(error),
        _ => return None,
    }
    Some(rest.0)
}

#[cfg(test)]
mod tests {
    use crate::format::plain::for_each_mutation;
    use crate::format::{EventReader, Format};
    use crate::history::Event;

    const LINES: [&str; 4] = [
        "{:index 7, :time 18446744073709551615, :type :ok, :process 3, :f :cas, :value [1 [-2 0]]}",
        r#"{:type :info :f :put :key "k" :value "a b" :process 3 :time 12345678 :error [:a "b"]}"#,
        "#jepsen.history.Op{:process 0, :type :fail, :f :txn, :time 0, :value [[:r :x nil] true]}",
        r#"{:process 1, :type :invoke, :f :read, :time 5, :node "n1", :other [false], :key nil}"#,
    ];

    /// Asserts that both parsers read `line`, between two other events, in the same way.
    fn assert_parsers_agree(line: &[u8]) {
        let text = [LINES[1].as_bytes(), line, LINES[3].as_bytes()].join(&b'\n');
        let [fast, complete] = [true, false].map(|is_fast| {
            let reader = EventReader::open(std::io::Cursor::new(text.clone()), Some(Format::Edn));
            let (mut reader, mut event) = (reader.unwrap().unwrap(), Event::blank());
            reader.end_survey();
            let results = (0..4).map(|_| {
                let next = if is_fast {
                    let line = reader.read_into(&mut event).transpose();
                    line.map(|line| Ok((line?, event.clone())))
                } else {
                    reader.next()
                };
                format!("{next:?} {:?}", reader.stamp())
            });
            Vec::from_iter(results)
        });
        assert_eq!(fast, complete, "{}", String::from_utf8_lossy(line));
    }

    #[test]
    fn mutated_events_match_the_complete_parser() {
        for line in LINES {
            let padded = format!("{line:200}");
            assert!(super::parse_event(padded.as_bytes(), &mut Event::blank()).is_some());
            assert_parsers_agree(line.as_bytes());
            for_each_mutation(line.as_bytes(), assert_parsers_agree);
        }
    }
}
