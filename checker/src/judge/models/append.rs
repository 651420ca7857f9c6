//! Strings that are put and appended to.

use serde_json::Value;

use super::{FileModel, Setup, distinct};
use crate::history::{Event, Operation};
use crate::judge::reading::InputError;
use crate::model::{AppendOp, AppendRet, AppendString};

impl FileModel for AppendString {
    fn op(event: &Event) -> Result<AppendOp, InputError> {
        let value = &event.value;
        let text = || {
            let text = value.as_str();
            text.map(str::to_owned)
                .ok_or_else(|| format!("expected a string, found {value}"))
        };
        Ok(match event.f.as_str() {
            "get" => AppendOp::Get,
            // As which it is read.
            "put" if value.is_null() => AppendOp::Put(String::new()),
            "put" => AppendOp::Put(text()?),
            "append" => AppendOp::Append(text()?),
            other => return Err(format!("a string has no {other}")),
        })
    }

    fn ret(op: &AppendOp, event: &Event) -> Result<AppendRet, InputError> {
        Ok(match (op, &event.value) {
            (AppendOp::Get, Value::Null) => AppendRet::Value(String::new()),
            (AppendOp::Get, Value::String(seen)) => AppendRet::Value(seen.clone()),
            (AppendOp::Get, other) => return Err(format!("expected a string, found {other}")),
            (AppendOp::Put(_) | AppendOp::Append(_), _) => AppendRet::Done,
        })
    }

    fn setup(value: &Value) -> Result<Setup<Self>, InputError> {
        let text = match value {
            Value::String(text) => text.clone(),
            Value::Number(number) => number.to_string(),
            other => return Err(format!("begins with a string, not {other}")),
        };
        Ok(vec![(AppendOp::Put(text), AppendRet::Done)])
    }

    fn candidates(all: &[Operation<AppendOp, AppendRet>]) -> Vec<Value> {
        let texts = all.iter().filter_map(|one| match one.outcome().ok()? {
            AppendRet::Value(text) => Some((one.returned()?, text)),
            AppendRet::Done => None,
        });
        let Some((_, first)) = texts.min() else {
            return Vec::new();
        };
        // What was appended since stands at its end.
        let ends = first.char_indices().map(|(at, sign)| at + sign.len_utf8());
        distinct(ends.rev().map(|end| &first[..end]))
    }
}
