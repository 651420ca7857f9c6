//! What a client program says, one JSON object a line, as the completion of an operation.

use crate::target::{Completion, Outcome, Reason, Reply};
use ordeal_workloads::request::misspelt;
use ordeal_workloads::text::number_in;
use ordeal_workloads::{Op, Request, Ret};
use serde_json::Value;

/// One line of a client program.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct ProgramResponse {
    /// Which request it answers, where it says so.
    pub(super) id: Option<u64>,
    /// What it says, not yet checked against that request.
    pub(super) reply: Reply,
}

impl ProgramResponse {
    /// Reads a line.
    ///
    /// # Errors
    /// If it is no answer: what is wrong with it.
    pub(super) fn parse(line: &str) -> Result<Self, String> {
        let value: Value =
            serde_json::from_str(line).map_err(|error| format!("no JSON: {error}"))?;
        let Value::Object(mut members) = value else {
            return Err("no JSON object".to_owned());
        };
        let mut number = |name: &str| match members.remove(name) {
            None | Some(Value::Null) => Ok(None),
            Some(value) => {
                let number = value.as_u64().map(Some);
                number.ok_or_else(|| format!("`{name}` is {value}, and no number"))
            }
        };
        let (id, term, log_index) = (number("id")?, number("term")?, number("index")?);
        let taken = members.remove("taken");
        let mut ends = members.into_iter();
        let wants = "an answer has one of `ok`, `fail` and `info`";
        let (Some((name, value)), None) = (ends.next(), ends.next()) else {
            return Err(wants.to_owned());
        };
        let why = |value: Value| match value {
            Value::String(why) => why,
            other => other.to_string(),
        };
        let mut reply = match name.as_str() {
            "ok" => Reply::ok(value),
            "fail" => Reply::fail("FAIL", why(value)),
            "info" => Reply::info("INFO", why(value)),
            other => return Err(format!("`{other}` means nothing: {wants}")),
        };
        if taken.is_some() && !reply.outcome.is_info() {
            return Err("`taken` goes with `info` only".to_owned());
        }
        (reply.term, reply.log_index, reply.taken) = (term, log_index, taken);
        Ok(ProgramResponse { id, reply })
    }

    /// The same with the number in the place of each long text that is whole.
    pub(super) fn in_numbers(mut self) -> Self {
        if let Outcome::Ok(result) = &mut self.reply.outcome {
            *result = in_numbers(result.take());
        }
        self.reply.taken = self.reply.taken.map(in_numbers);
        self
    }

    /// The same as the completion of that operation.
    ///
    /// # Errors
    /// If it cannot be one: what the operation wants.
    pub(super) fn completion(self, op: &Op) -> Result<Completion, String> {
        let reply = self.reply;
        let completion = match reply.outcome {
            Outcome::Fail(Reason(why)) => Completion::fail(&reply.code, why),
            Outcome::Info(Reason(why)) => Completion::info(&reply.code, why),
            Outcome::Ok(value) => ok(op, &value)?,
        };
        Ok(Completion {
            term: reply.term,
            log_index: reply.log_index,
            ..completion
        })
    }

    /// The same as the reply to any request.
    ///
    /// # Errors
    /// If it cannot be one: what the request wants.
    pub(super) fn reply(self, request: &Request) -> Result<Reply, String> {
        if let Some(op) = request.op() {
            return Ok(self.completion(&op)?.into());
        }
        let mut reply = self.reply;
        if let Some(taken) = &reply.taken {
            request.fits(taken)?;
        }
        if let Outcome::Ok(result) = &mut reply.outcome {
            request.fits(result)?;
            match request.f {
                "read" => make_read_integers(result),
                "txn" => make_steps_integers(result),
                _ => {}
            }
        }
        Ok(reply)
    }
}

/// So much is kept of a text that nobody wrote.
const FOREIGN_MAX: usize = 80;

fn in_numbers(value: Value) -> Value {
    match value {
        Value::String(text) => match number_in(&text) {
            Some(number) => number.into(),
            None => text.chars().take(FOREIGN_MAX).collect::<String>().into(),
        },
        Value::Array(items) => items.into_iter().map(in_numbers).collect(),
        other => other,
    }
}

fn ok(op: &Op, value: &Value) -> Result<Completion, String> {
    let ret = match op {
        Op::Write { .. } => Ret::Written,
        Op::Add { .. } => Ret::Added,
        Op::Cas { .. } => {
            let swapped = value.as_bool();
            Ret::Swapped(swapped.ok_or("cas answers true or false")?)
        }
        Op::Read { .. } if value.is_null() => Ret::Value(None),
        Op::Read { .. } => Ret::Value(Some(integer(value))),
        Op::ReadSet => {
            let elements = value.as_array().ok_or("read-set answers a list")?;
            Ret::Elements(elements.iter().map(integer).collect())
        }
    };
    let values: Vec<&Value> = match (op, value) {
        (Op::Read { .. }, value) => vec![value],
        (Op::ReadSet, Value::Array(elements)) => elements.iter().collect(),
        _ => Vec::new(),
    };
    let misspelt = values.iter().find_map(|value| misspelt(value));
    if let Some(value) = misspelt {
        return Err(format!(
            "{value} stands for a number: write it as one, as 17"
        ));
    }
    let mut foreign = values
        .into_iter()
        .filter(|value| !value.is_null() && !value.is_i64());
    // What nobody ever wrote is no failure: it is what the system said.
    let code = foreign
        .next()
        .map(|value| format!("{value} stands as {}", integer(value)));
    Ok(Completion {
        code: code.unwrap_or_default(),
        ..Completion::ok(ret)
    })
}

/// Puts a number in the place of each value that was read and is none.
fn make_read_integers(read: &mut Value) {
    match read {
        Value::Null => {}
        Value::Object(members) => members.values_mut().for_each(make_integer),
        value => make_integer(value),
    }
}

/// The same for the reads among the steps of a transaction.
fn make_steps_integers(steps: &mut Value) {
    let steps = steps.as_array_mut().into_iter().flatten();
    for read in steps.filter(|step| step[0] == "r") {
        match &mut read[2] {
            Value::Null => {}
            Value::Array(items) => items.iter_mut().for_each(make_integer),
            value => make_integer(value),
        }
    }
}

fn make_integer(value: &mut Value) {
    *value = integer(value).into();
}

/// The number; anything else as one below zero, which no client ever writes, and the same one each
/// time.
pub(in crate::target) fn integer(value: &Value) -> i64 {
    // FNV-1a, of which 40 bits are enough.
    let mix = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    value.as_i64().unwrap_or_else(|| {
        let hash = value.to_string().bytes().fold(0xcbf2_9ce4_8422_2325, mix);
        -1 - i64::try_from(hash >> 24).expect("40 bits")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fuzz::fuzz;
    use ordeal_workloads::{Key, text};
    use serde_json::json;

    fn reply_text(op: &Op, line: &str) -> String {
        let completion = ProgramResponse::parse(line).and_then(|answer| answer.completion(op));
        match completion {
            Ok(Completion { outcome, code, .. }) => format!("{outcome:?} {code}"),
            Err(why) => format!("✗ {why}"),
        }
    }

    #[test]
    fn an_answer_is_the_completion_of_what_was_asked() {
        let key = Key(1);
        let (read, write) = (Op::Read { key }, Op::Write { key, value: 2 });
        let cas = Op::Cas {
            key,
            expect: None,
            new: 2,
        };
        assert_eq!(reply_text(&read, r#"{"ok":null}"#), "Ok(Value(None)) ");
        assert_eq!(
            reply_text(&read, r#"{"id":3,"ok":17,"term":2}"#),
            "Ok(Value(Some(17))) "
        );
        assert_eq!(reply_text(&write, r#"{"ok":null}"#), "Ok(Written) ");
        assert_eq!(reply_text(&cas, r#"{"ok":false}"#), "Ok(Swapped(false)) ");
        assert_eq!(
            reply_text(&Op::ReadSet, r#"{"ok":[1,1]}"#),
            "Ok(Elements([1, 1])) "
        );
        assert_eq!(
            reply_text(&write, r#"{"fail":"no"}"#),
            "Fail(Reason(\"no\")) FAIL"
        );
        assert_eq!(
            reply_text(&write, r#"{"info":"?"}"#),
            "Info(Reason(\"?\")) INFO"
        );
    }

    #[test]
    fn a_long_text_is_its_number_where_it_is_whole() {
        let texts = (1..500).filter_map(|number| Some((number, text::of(number, 900)?)));
        let (number, whole) = texts.max_by_key(|(_, text)| text.len()).unwrap();
        let read = |text: &str| {
            let answer = ProgramResponse::parse(&json!({ "ok": [text] }).to_string()).unwrap();
            answer.in_numbers().reply.outcome
        };
        assert_eq!(read(&whole), Outcome::Ok(json!([number])));
        let cut = &whole[..whole.len() - 1];
        assert_eq!(read(cut), Outcome::Ok(json!([cut[..FOREIGN_MAX]])));
    }

    #[test]
    fn garbage_of_the_system_is_a_value_that_nobody_wrote() {
        let read = Op::Read { key: Key(1) };
        let told = reply_text(&read, r#"{"ok":"abc"}"#);
        assert!(told.starts_with("Ok(Value(Some(-"), "{told}");
        assert!(told.contains("\"abc\" stands as -"), "{told}");
        assert_eq!(integer(&json!("abc")), integer(&json!("abc")));
        assert_ne!(integer(&json!("abc")), integer(&json!("abd")));
    }

    #[test]
    fn garbage_that_a_transaction_read_is_a_value_that_nobody_wrote() {
        let steps = json!([["r", 3, null], ["append", 4, 5]]);
        let request = Request::whole("txn", steps);
        let reply = |seen: &str| {
            let line = format!(r#"{{"ok":[["r",3{seen}],["append",4,5]]}}"#);
            ProgramResponse::parse(&line).and_then(|answer| answer.reply(&request))
        };
        let expected = json!([["r", 3, [1, integer(&json!("abc"))]], ["append", 4, 5]]);
        let outcome = reply(r#",[1,"abc"]"#).unwrap().outcome;
        assert_eq!(outcome.ok(), Some(&expected));
        assert!(reply("").is_err(), "a step has three parts");
    }

    #[test]
    fn garbage_of_the_program_is_refused() {
        let key = Key(1);
        let cas = Op::Cas {
            key,
            expect: None,
            new: 2,
        };
        let wants = "an answer has one of `ok`, `fail` and `info`";
        for (line, why) in [
            ("ok", "no JSON: "),
            ("[1]", "no JSON object"),
            ("{}", wants),
            (r#"{"ok":1,"fail":"x"}"#, wants),
            (r#"{"yes":1}"#, "`yes` means nothing"),
            (r#"{"id":"a","ok":1}"#, "`id` is \"a\", and no number"),
            (r#"{"ok":1}"#, "cas answers true or false"),
        ] {
            let told = reply_text(&cas, line);
            assert!(told.starts_with(&format!("✗ {why}")), "{line}: {told}");
        }
        for misspelt in [r#"{"ok":"17"}"#, r#"{"ok":17.0}"#] {
            let told = reply_text(&Op::Read { key }, misspelt);
            assert!(told.contains("stands for a number"), "{told}");
        }
        assert_eq!(
            reply_text(&Op::ReadSet, r#"{"ok":1}"#),
            "✗ read-set answers a list"
        );
    }

    #[test]
    fn answers_fuzzed() {
        let samples = [
            r#"{"id":3,"ok":17,"term":2,"index":40}"#,
            r#"{"id":4,"ok":[1,2,17]}"#,
            r#"{"id":5,"ok":true}"#,
            r#"{"id":6,"ok":null}"#,
            r#"{"id":7,"fail":"not the leader: n2 is"}"#,
            r#"{"id":8,"info":"no answer within 1 s"}"#,
            r#"{"id":9,"ok":{"leader":true,"term":3}}"#,
        ];
        let key = Key(1);
        let ops = [
            Op::Read { key },
            Op::Write { key, value: 2 },
            Op::Cas {
                key,
                expect: Some(1),
                new: 2,
            },
            Op::Add { element: 5 },
            Op::ReadSet,
        ];
        fuzz("answers", samples.map(str::to_owned), move |line| {
            let answer = match ProgramResponse::parse(line) {
                Ok(answer) => answer,
                Err(why) => {
                    assert!(!why.is_empty());
                    return false;
                }
            };
            let completed = ops.iter().map(|op| answer.clone().completion(op));
            // Whatever is written is written by an answer that it is done.
            completed.filter_map(Result::ok).count() > 0
        });
    }
}
