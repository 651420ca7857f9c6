//! The parts of sample responses that later responses of the same kind will have too.

use super::super::matcher::Condition;
use super::super::response::Response;
use serde_json::Value;
use std::collections::BTreeMap;

/// Parts of the names of fields that name a node, and so change with the leader.
const NODE_WORDS: [&str; 7] = [
    "leader", "node", "server", "host", "primary", "master", "replica",
];
/// The endings of the names of numeric fields that tell success from failure.
const CODE_WORDS: [&str; 6] = ["code", "status", "err", "error", "errno", "result"];

/// Returns a regular expression for `text` in which every word with a digit may vary.
pub(super) fn shape(text: &str) -> String {
    let is_in_word = |c: char| c.is_ascii_alphanumeric() || ".-".contains(c);
    let mut shape = String::new();
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        // A minus sign stays literal, because -1 often means that there is no leader.
        let length = if first.is_ascii_alphanumeric() {
            rest.find(|c| !is_in_word(c)).unwrap_or(rest.len())
        } else {
            first.len_utf8()
        };
        let (word, after) = rest.split_at(length);
        rest = after;

        match word {
            _ if word.bytes().all(|byte| byte.is_ascii_digit()) => shape.push_str(r"\d+"),
            _ if has_digit(word) => shape.push_str(r"[\w.-]+"),
            "\n" => shape.push_str(r"\n"),
            "\r" => shape.push_str(r"\r"),
            "-" | "#" | "&" | "~" => shape.push_str(word),
            _ => shape.push_str(&regex_lite::escape(word)),
        }
    }
    shape
}

/// Returns the shape of the whole body of `response`. A short number at its start stays literal if
/// all of `samples` have it, because it is then a status code, as in `200 OK`.
pub(super) fn body_shape(response: &Response, samples: &[&Response]) -> String {
    let code_of = |response: &Response| {
        let first = response.body.split(' ').next()?;
        let is_code = first.len() <= 3 && first.parse::<u16>().is_ok();
        is_code.then(|| first.to_owned())
    };
    let code = code_of(response);
    let is_constant = samples.iter().all(|sample| code_of(sample) == code);
    let code = code.filter(|_| is_constant).unwrap_or_default();
    format!("^{code}{}$", shape(&response.body[code.len()..]))
}

/// Returns the scalars and empty lists of a JSON response, by their pointers.
pub(super) fn fields(response: &Response) -> BTreeMap<String, &Value> {
    let mut fields = BTreeMap::new();
    let mut pending = Vec::from_iter(response.json.iter().map(|json| (String::new(), json)));
    while let Some((pointer, value)) = pending.pop() {
        match value {
            Value::Object(members) => pending.extend(members.iter().map(|(name, member)| {
                let name = name.replace('~', "~0").replace('/', "~1");
                (format!("{pointer}/{name}"), member)
            })),
            Value::Array(items) if !items.is_empty() => {
                let items = items.iter().enumerate();
                pending.extend(items.map(|(index, item)| (format!("{pointer}/{index}"), item)));
            }
            _ if pointer.is_empty() => {}
            _ => drop(fields.insert(pointer, value)),
        }
    }
    fields
}

/// The fields that have the same value in several responses.
pub(super) struct Constants(Vec<(String, Value)>);

impl Constants {
    pub(super) fn of(samples: &[&Response]) -> Self {
        let mut constants = Vec::new();
        for (pointer, value) in samples
            .first()
            .map(|first| fields(first))
            .unwrap_or_default()
        {
            if samples
                .iter()
                .all(|sample| sample.field(&pointer) == Some(value))
            {
                constants.push((pointer, value.clone()));
            }
        }
        Constants(constants)
    }

    /// Returns conditions for the fields that describe the outcome: flags, words and error codes.
    /// Other numbers and the names of nodes are constant only until the next election.
    pub(super) fn outcome(&self) -> Vec<Condition> {
        self.conditions(|name, value| match value {
            Value::Number(_) => is_code(name),
            Value::String(text) if text.is_empty() => true,
            Value::String(text) => {
                !has_digit(text) && !NODE_WORDS.iter().any(|word| name.contains(word))
            }
            _ => true,
        })
    }

    /// Returns conditions for the error codes, which a shape would let vary.
    pub(super) fn codes(&self) -> Vec<Condition> {
        self.conditions(|name, value| value.is_number() && is_code(name))
    }

    /// Returns conditions for all other integers.
    pub(super) fn other_numbers(&self) -> Vec<Condition> {
        self.conditions(|name, value| value.is_number() && !is_code(name))
    }

    /// Returns a condition for each field whose lowercase name and value are `wanted`.
    fn conditions(&self, wanted: impl Fn(&str, &Value) -> bool) -> Vec<Condition> {
        let mut conditions = Vec::new();
        for (pointer, value) in &self.0 {
            let name = pointer.rsplit('/').next().unwrap_or_default();
            // TOML has no integers beyond 63 bits.
            let is_writable = !value.is_number() || value.is_i64();
            if is_writable && wanted(&name.to_lowercase(), value) {
                conditions.push(Condition::Field(pointer.clone(), value.clone()));
            }
        }
        conditions
    }
}

fn is_code(name: &str) -> bool {
    CODE_WORDS.iter().any(|word| name.ends_with(word))
}

pub(super) fn has_digit(text: &str) -> bool {
    text.bytes().any(|byte| byte.is_ascii_digit())
}
