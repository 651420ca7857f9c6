//! Registers that tell their versions, as `[version value]`.

use super::{InputError, integer, integer_or_nil};
use crate::history::Event;
use crate::model::{Keyed, VersionedOp, VersionedRet};
use serde_json::Value;

/// `[version value]`, with what is in place of the value: of a cas, both of its values.
fn versioned(value: &Value) -> Result<(Option<i64>, &Value), InputError> {
    match value.as_array().map(Vec::as_slice) {
        Some([version, value]) => Ok((integer_or_nil(version)?, value)),
        _ if value.is_null() => Ok((None, value)),
        _ => Err(format!("expected [version value], found {value}")),
    }
}

pub(in crate::judge) fn versioned_op(event: &Event) -> Result<VersionedOp, InputError> {
    let value = &event.value;
    Ok(match event.f.as_str() {
        "read" => VersionedOp::Read,
        "write" => VersionedOp::Write(integer(versioned(value)?.1)?),
        "cas" => match versioned(value)?.1.as_array().map(Vec::as_slice) {
            Some([expect, new]) => VersionedOp::Cas {
                expect: integer_or_nil(expect)?,
                new: integer(new)?,
            },
            _ => {
                return Err(format!("expected [version [expected new]], found {value}"));
            }
        },
        other => return Err(format!("a register has no {other}")),
    })
}

pub(in crate::judge) fn versioned_ret(
    op: &Keyed<String, VersionedOp>,
    event: &Event,
) -> Result<VersionedRet, InputError> {
    let (is_cas, told) = (matches!(op.op, VersionedOp::Cas { .. }), &event.value);
    // With the version that it found, or without.
    match told.get(1).unwrap_or(told) {
        Value::Bool(false) if is_cas => return Ok(VersionedRet::Refused),
        Value::Bool(true) if is_cas && told.is_boolean() => {
            return Ok(VersionedRet::Changed { version: None });
        }
        _ => {}
    }
    let (version, value) = versioned(told)?;
    Ok(match op.op {
        VersionedOp::Read => VersionedRet::Seen {
            version,
            value: integer_or_nil(value)?,
        },
        VersionedOp::Write(_) | VersionedOp::Cas { .. } => VersionedRet::Changed { version },
    })
}
