//! The facts of one particular check, in a form that all checks share.

use std::fmt::{self, Display};
use std::ops::Index;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The typed facts of a finding or an anomaly, together with their rendering.
///
/// Use [`Details::get`] or indexing to make decisions, and `Display` to show the facts to a person.
/// The rendering is stored with the facts, so that a reader of `verdict.json` can show the results
/// of checks whose types it does not know. It cannot be edited.
#[derive(Clone, Debug, PartialEq)]
pub struct Details {
    fields: Value,
    rendered: String,
}

impl Details {
    /// Captures the fields and the rendering of `facts`.
    ///
    /// # Panics
    /// If `facts` cannot be represented as JSON, for example a map whose keys are tuples.
    pub fn new(facts: &(impl Serialize + Display)) -> Self {
        Details {
            fields: serde_json::to_value(facts).expect("facts can be represented as JSON"),
            rendered: facts.to_string(),
        }
    }

    /// Wraps a message that has no typed fields, because an older API produced it.
    pub(crate) fn opaque(rendered: String) -> Self {
        Details {
            fields: Value::Null,
            rendered,
        }
    }

    /// Returns the facts as a `T`, or `None` if they do not have the fields of a `T`.
    pub fn get<T: DeserializeOwned>(&self) -> Option<T> {
        T::deserialize(&self.fields).ok()
    }

    /// Returns the facts as JSON. They are null in files that older versions wrote.
    pub fn fields(&self) -> &Value {
        &self.fields
    }
}

impl Index<&str> for Details {
    type Output = Value;

    /// Returns the field `name`, or null if there is no such field.
    fn index(&self, name: &str) -> &Value {
        &self.fields[name]
    }
}

impl Display for Details {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.rendered)
    }
}

/// Defines a serde adapter that stores the fields under `details` and the rendering under `$key`.
macro_rules! stored_as {
    ($key:ident) => {
        pub(super) mod $key {
            use serde::{Deserialize, Deserializer, Serialize, Serializer};
            use serde_json::Value;

            use super::Details;

            #[derive(Serialize, Deserialize)]
            struct Stored {
                $key: String,
                #[serde(default, skip_serializing_if = "Value::is_null")]
                details: Value,
            }

            pub(crate) fn serialize<S: Serializer>(
                details: &Details,
                serializer: S,
            ) -> Result<S::Ok, S::Error> {
                let stored = Stored {
                    $key: details.rendered.clone(),
                    details: details.fields.clone(),
                };
                stored.serialize(serializer)
            }

            pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
                deserializer: D,
            ) -> Result<Details, D::Error> {
                let stored = Stored::deserialize(deserializer)?;
                Ok(Details {
                    fields: stored.details,
                    rendered: stored.$key,
                })
            }
        }
    };
}

stored_as!(summary);
stored_as!(message);
