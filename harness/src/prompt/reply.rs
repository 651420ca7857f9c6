//! The reply to one line that was entered at the prompt, as text or as JSON.

use crate::output::exit::Exit;
use serde::Serialize;
use serde_json::{Map, Value, json};
use std::fmt::{Display, Write as _};

/// The way in which a line went wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Mistake {
    /// The line is malformed, or impossible in this cluster.
    Invalid,
    /// The line's step could not be completed, as when a wait times out.
    Missed,
    /// The line's expectation did not hold, or its program failed.
    Failed,
}

impl Mistake {
    /// Returns the least severe exit status of a script that ends with this mistake.
    pub(crate) fn exit(self) -> Exit {
        match self {
            Mistake::Invalid => Exit::Usage,
            Mistake::Missed | Mistake::Failed => Exit::Undecided,
        }
    }
}

/// The result of a line, as a message for people and as fields for programs.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reply {
    pub(crate) mistake: Option<Mistake>,
    pub(crate) message: String,
    fields: Map<String, Value>,
}

impl Reply {
    pub(crate) fn ok(message: impl Display) -> Self {
        Reply {
            message: message.to_string(),
            ..Reply::default()
        }
    }

    pub(crate) fn error(mistake: Mistake, message: impl Display) -> Self {
        Reply {
            mistake: Some(mistake),
            ..Reply::ok(message)
        }
    }

    /// Adds a field to the JSON form.
    pub(crate) fn with(mut self, key: &str, value: impl Serialize) -> Self {
        self.fields.insert(key.to_owned(), json!(value));
        self
    }

    /// Returns the JSON form. It is printable ASCII, which the console passes on unchanged.
    pub(crate) fn to_json_line(&self) -> String {
        let mut object = Value::Object(self.fields.clone());
        object["ok"] = json!(self.mistake.is_none());
        object["message"] = json!(self.message);
        if let Some(mistake) = self.mistake {
            object["error"] = json!(mistake);
        }
        // Escape every other character. JSON's `\u` escapes are UTF-16 code units.
        let mut line = String::new();
        for unit in object.to_string().encode_utf16() {
            match u8::try_from(unit) {
                Ok(byte @ b' '..=b'~') => line.push(byte.into()),
                _ => write!(line, "\\u{unit:04x}").expect("writing to a string cannot fail"),
            }
        }
        line + "\n"
    }
}
