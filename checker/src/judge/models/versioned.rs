//! Registers that tell their versions, as `[version value]`.

use serde_json::{Value, json};

use super::{FileModel, Setup, distinct, early};
use crate::history::{Event, Operation};
use crate::judge::initial;
use crate::judge::reading::{InputError, integer, integer_or_nil};
use crate::model::{VersionedOp, VersionedRegister, VersionedRet};

impl FileModel for VersionedRegister {
    fn op(event: &Event) -> Result<VersionedOp, InputError> {
        let value = &event.value;
        Ok(match event.f.as_str() {
            "read" => VersionedOp::Read,
            "write" => VersionedOp::Write(integer(versioned(value)?.1)?),
            "cas" => match versioned(value)?.1.as_array().map(Vec::as_slice) {
                Some([expect, new]) => VersionedOp::Cas {
                    expect: integer_or_nil(expect)?,
                    new: integer(new)?,
                },
                _ => return Err(format!("expected [version [expected new]], found {value}")),
            },
            other => return Err(format!("a register has no {other}")),
        })
    }

    fn ret(op: &VersionedOp, event: &Event) -> Result<VersionedRet, InputError> {
        let (is_cas, told) = (matches!(op, VersionedOp::Cas { .. }), &event.value);
        // With the version that it found, or without.
        match told.get(1).unwrap_or(told) {
            Value::Bool(false) if is_cas => return Ok(VersionedRet::Refused),
            Value::Bool(true) if is_cas && told.is_boolean() => {
                return Ok(VersionedRet::Changed { version: None });
            }
            _ => {}
        }
        let (version, value) = versioned(told)?;
        Ok(match op {
            VersionedOp::Read => VersionedRet::Seen {
                version,
                value: integer_or_nil(value)?,
            },
            VersionedOp::Write(_) | VersionedOp::Cas { .. } => VersionedRet::Changed { version },
        })
    }

    /// `[version value]`, as it was read, or as the first change found it. A value alone was
    /// written once: version 1.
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

/// `[version value]`, with what is in place of the value: of a cas, both of its values.
fn versioned(value: &Value) -> Result<(Option<i64>, &Value), InputError> {
    match value.as_array().map(Vec::as_slice) {
        Some([version, value]) => Ok((integer_or_nil(version)?, value)),
        _ if value.is_null() => Ok((None, value)),
        _ => Err(format!("expected [version value], found {value}")),
    }
}
