//! Requests and responses for multi-key transactions.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Meta, SessionTurn};

/// A request to run several operations atomically, as one log entry.
///
/// If all guards hold, the `then` operations run; otherwise the `else` operations do. Operations
/// run in order, and each sees the effects of the earlier ones.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TransactionRequest {
    /// The conditions for running `then`. An empty list always holds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub guards: Vec<Guard>,
    /// The operations to run if all guards hold. `ops` is an alias for this key.
    #[serde(default, alias = "ops")]
    pub then: Vec<MicroOp>,
    /// The operations to run if a guard does not hold. The JSON key is `else`.
    #[serde(default, rename = "else", skip_serializing_if = "Vec::is_empty")]
    pub otherwise: Vec<MicroOp>,
    /// The session and sequence number that make retries safe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<SessionTurn>,
}

/// The response to a [`TransactionRequest`]. A failed guard is a normal response, not an error.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TransactionResponse {
    /// Whether all guards held.
    pub succeeded: bool,
    /// The operations of the branch that ran, with the values that its reads returned.
    pub ops: Vec<MicroOp>,
    /// The responding node and the log position of the transaction.
    pub meta: Meta,
}

/// One operation of a transaction, serialized as a triple: `["r", "x", null]`, `["w", "x", 1]`,
/// `["append", "x", 1]`, `["add", "x", 1]` or `["delete", "x", null]`. In a response, the third
/// element of a read is the value that was read, or `null` if the key was absent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(
    try_from = "(String, String, Value)",
    into = "(&'static str, String, Value)"
)]
pub enum MicroOp {
    /// Read a key.
    Read {
        /// The key to read.
        key: String,
        /// The value that was read. Set only in responses.
        value: Option<Value>,
    },
    /// Set a key.
    Write {
        /// The key to set.
        key: String,
        /// The new value, which may be any JSON value except `null`.
        value: Value,
    },
    /// Append an element to a list.
    Append {
        /// The key of the list.
        key: String,
        /// The element, which may be any JSON value except `null`.
        element: Value,
    },
    /// Add to an integer.
    Add {
        /// The key of the integer.
        key: String,
        /// The amount to add, which may be negative.
        delta: i64,
    },
    /// Delete a key.
    Delete {
        /// The key to delete.
        key: String,
    },
}

impl MicroOp {
    /// Returns the key that the operation accesses.
    #[must_use]
    pub fn key(&self) -> &str {
        match self {
            Self::Read { key, .. }
            | Self::Write { key, .. }
            | Self::Append { key, .. }
            | Self::Add { key, .. }
            | Self::Delete { key } => key,
        }
    }
}

impl TryFrom<(String, String, Value)> for MicroOp {
    type Error = String;

    fn try_from((name, key, value): (String, String, Value)) -> Result<Self, String> {
        let non_null = |value: Value| match value {
            Value::Null => Err(format!("the value of {name:?} must not be null")),
            value => Ok(value),
        };
        Ok(match name.as_str() {
            "r" => Self::Read {
                key,
                value: Some(value).filter(|value| !value.is_null()),
            },
            "w" => Self::Write {
                key,
                value: non_null(value)?,
            },
            "append" => Self::Append {
                key,
                element: non_null(value)?,
            },
            "add" => Self::Add {
                key,
                delta: value
                    .as_i64()
                    .ok_or("the value of \"add\" must be a 64-bit integer")?,
            },
            "delete" => Self::Delete { key },
            _ => {
                return Err(format!(
                    "unknown operation {name:?}; expected one of: r, w, append, add, delete"
                ));
            }
        })
    }
}

impl From<MicroOp> for (&'static str, String, Value) {
    fn from(op: MicroOp) -> Self {
        match op {
            MicroOp::Read { key, value } => ("r", key, value.unwrap_or_default()),
            MicroOp::Write { key, value } => ("w", key, value),
            MicroOp::Append { key, element } => ("append", key, element),
            MicroOp::Add { key, delta } => ("add", key, delta.into()),
            MicroOp::Delete { key } => ("delete", key, Value::Null),
        }
    }
}

/// A condition on one key, such as `{"key": "x", "value": 1}`, `{"key": "x", "version": 0}` (the
/// key is absent) or `{"key": "x", "mod_index": 7, "compare": "less"}`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "PlainGuard", into = "PlainGuard")]
pub struct Guard {
    /// The key to test.
    pub key: String,
    /// The comparison operator.
    pub compare: Compare,
    /// The property to compare, and the operand to compare it with.
    pub target: GuardTarget,
}

/// The property of a key that a guard compares, with the operand.
#[derive(Clone, Debug, PartialEq)]
pub enum GuardTarget {
    /// The key's value.
    Value(Value),
    /// The number of changes since the key was created, or 0 if it is absent.
    Version(u64),
    /// The log index of the key's last change, or 0 if it is absent.
    ModIndex(u64),
    /// The log index at which the key was created, or 0 if it is absent.
    CreateIndex(u64),
}

/// The comparison operator of a guard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Compare {
    /// The key's property equals the operand.
    #[default]
    Equal,
    /// The key's property differs from the operand.
    NotEqual,
    /// The key's property is less than the operand. Not allowed for values, which are unordered.
    Less,
    /// The key's property is greater than the operand. Not allowed for values, which are unordered.
    Greater,
}

/// The JSON representation of a [`Guard`].
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct PlainGuard {
    key: String,
    #[serde(default)]
    compare: Compare,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    value: Option<Value>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    version: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    mod_index: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    create_index: Option<u64>,
}

impl TryFrom<PlainGuard> for Guard {
    type Error = String;

    fn try_from(plain: PlainGuard) -> Result<Self, String> {
        let PlainGuard {
            key,
            compare,
            value,
            version,
            mod_index,
            create_index,
        } = plain;
        let mut targets = value
            .map(GuardTarget::Value)
            .into_iter()
            .chain(version.map(GuardTarget::Version))
            .chain(mod_index.map(GuardTarget::ModIndex))
            .chain(create_index.map(GuardTarget::CreateIndex));
        let (Some(target), None) = (targets.next(), targets.next()) else {
            return Err(format!(
                "the guard on {key:?} needs exactly one of: value, version, mod_index, create_index"
            ));
        };
        let is_ordered = matches!(compare, Compare::Less | Compare::Greater);
        if is_ordered && matches!(target, GuardTarget::Value(_)) {
            return Err(format!(
                "the guard on {key:?} cannot compare values by order; use equal or not_equal"
            ));
        }
        Ok(Self {
            key,
            compare,
            target,
        })
    }
}

impl From<Guard> for PlainGuard {
    fn from(guard: Guard) -> Self {
        let mut plain = Self {
            key: guard.key,
            compare: guard.compare,
            value: None,
            version: None,
            mod_index: None,
            create_index: None,
        };
        match guard.target {
            GuardTarget::Value(value) => plain.value = Some(value),
            GuardTarget::Version(number) => plain.version = Some(number),
            GuardTarget::ModIndex(number) => plain.mod_index = Some(number),
            GuardTarget::CreateIndex(number) => plain.create_index = Some(number),
        }
        plain
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn transaction_round_trips_through_json() {
        let text = json!({
            "guards": [
                {"key": "x", "compare": "equal", "value": 1},
                {"key": "y", "compare": "less", "mod_index": 7}
            ],
            "then": [["r", "x", null], ["append", "y", 3], ["w", "z", 1], ["add", "n", -2]],
            "else": [["delete", "x", null]]
        });
        let request: TransactionRequest = serde_json::from_value(text.clone()).unwrap();
        assert_eq!(serde_json::to_value(&request).unwrap(), text);
        let ops: TransactionRequest =
            serde_json::from_value(json!({"ops": [["r", "x", null]]})).unwrap();
        assert_eq!(ops.then.len(), 1);
    }

    #[test]
    fn invalid_transactions_are_rejected() {
        let messages = [
            r#"{"then": [["w", "x", null]]}"#,
            r#"{"then": [["add", "x", 1.5]]}"#,
            r#"{"then": [["swap", "x", 1]]}"#,
            r#"{"guards": [{"key": "x"}]}"#,
            r#"{"guards": [{"key": "x", "value": 1, "version": 2}]}"#,
            r#"{"guards": [{"key": "x", "value": 1, "compare": "less"}]}"#,
        ]
        .map(|text| {
            let json: Value = text.parse().unwrap();
            let error = serde_json::from_value::<TransactionRequest>(json).unwrap_err();
            format!("{text} => {error}")
        });
        insta::assert_snapshot!(messages.join("\n"));
    }
}
