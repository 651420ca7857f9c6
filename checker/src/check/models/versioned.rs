//! Parses operations on versioned registers, whose values have the form `[version value]`.

use serde_json::{Value, json};

use super::{FileModel, ParseError, Setup, distinct, early};
use crate::check::initial;
use crate::check::reading::{InputError, integer, integer_or_nil};
use crate::history::{Event, Operation};
use crate::model::{VersionedOp, VersionedRegister, VersionedRet};

impl FileModel for VersionedRegister {
    fn op(event: &Event) -> Result<VersionedOp, ParseError> {
        let value = &event.value;
        Ok(match event.f.as_str() {
            "read" => VersionedOp::Read,
            "write" => VersionedOp::Write(integer(versioned(value)?.1)?),
            "cas" => match versioned(value)?.1.as_array().map(Vec::as_slice) {
                Some([expect, new]) => VersionedOp::Cas {
                    expect: integer_or_nil(expect)?,
                    new: integer(new)?,
                },
                _ => return Err(ParseError::Expected("[version [expected new]]")),
            },
            _ => return Err(ParseError::unknown_function("read, write and cas")),
        })
    }

    fn ret(op: &VersionedOp, event: &Event) -> Result<VersionedRet, ParseError> {
        let (is_cas, result) = (matches!(op, VersionedOp::Cas { .. }), &event.value);
        // A cas may return a boolean, either alone or as `[version boolean]`.
        match result.get(1).unwrap_or(result) {
            Value::Bool(false) if is_cas => return Ok(VersionedRet::Refused),
            Value::Bool(true) if is_cas && result.is_boolean() => {
                return Ok(VersionedRet::Changed { version: None });
            }
            _ => {}
        }
        let (version, value) = versioned(result)?;
        Ok(match op {
            VersionedOp::Read => VersionedRet::Seen {
                version,
                value: integer_or_nil(value)?,
            },
            VersionedOp::Write(_) | VersionedOp::Cas { .. } => VersionedRet::Changed { version },
        })
    }

    /// Accepts `[version value]`, or a value alone, which is taken to be at version 1.
    fn setup(value: &Value) -> Result<Setup<Self>, InputError> {
        let (version, value) = match value.as_array().map(Vec::as_slice) {
            Some([version, Value::Null]) => (initial::integer(version)?, None),
            Some([version, value]) => (initial::integer(version)?, Some(initial::integer(value)?)),
            _ => (1, Some(initial::integer(value)?)),
        };
        let ret = VersionedRet::Seen {
            version: Some(version),
            value,
        };
        Ok(vec![(VersionedOp::Write(value.unwrap_or_default()), ret)])
    }

    fn candidates(all: &[Operation<VersionedOp, VersionedRet>]) -> Vec<Value> {
        let is_change = |op: &VersionedOp| *op != VersionedOp::Read;
        let seen = early(all, is_change).filter_map(|(op, ret)| match (op, ret) {
            (_, VersionedRet::Seen { version, value }) => match version {
                Some(version) => Some(json!([version, value])),
                None => value.map(Value::from),
            },
            (VersionedOp::Cas { expect, .. }, VersionedRet::Changed { version }) => {
                let before = version.map(|version| version.saturating_sub(1));
                before.map_or(expect.map(Value::from), |before| {
                    Some(json!([before, expect]))
                })
            }
            (_, VersionedRet::Changed { version }) => {
                Some(json!([(*version)?.saturating_sub(1), null]))
            }
            (_, VersionedRet::Refused) => None,
        });
        distinct(seen)
    }
}

/// Splits `[version value]`. For a cas, the second element is `[expected new]`.
fn versioned(value: &Value) -> Result<(Option<i64>, &Value), ParseError> {
    match value.as_array().map(Vec::as_slice) {
        Some([version, value]) => Ok((integer_or_nil(version)?, value)),
        _ if value.is_null() => Ok((None, value)),
        _ => Err(ParseError::Expected("[version value]")),
    }
}
