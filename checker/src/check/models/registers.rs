//! Parses transactions on registers that are checked as one object.

use std::collections::BTreeMap;

use rustc_hash::FxHashSet;
use serde_json::{Value, json};

use super::{FileModel, ParseError, Setup};
use crate::check::reading::InputError;
use crate::history::{Event, Operation};
use crate::model::{Registers, RegistersOp};
use crate::transaction::{self, Name, Step};

impl FileModel for Registers {
    fn op(event: &Event) -> Result<Self::Op, ParseError> {
        if event.f != "txn" {
            return Err(ParseError::unknown_function("only txn"));
        }
        let steps = transaction::parse_event_steps(event)?;
        let steps = steps.into_iter().map(|step| {
            Ok(match step {
                Step::Read(name, _) => RegistersOp::Read(number(&name)?),
                Step::Write(name, value) => RegistersOp::Write(number(&name)?, value),
                Step::Append(..) => {
                    return Err(
                        "the registers model does not support append; use --model list-append"
                            .to_owned(),
                    );
                }
            })
        });
        Ok(steps.collect::<Result<_, InputError>>()?)
    }

    fn ret(op: &Self::Op, event: &Event) -> Result<Self::Ret, ParseError> {
        let is_write = |step: &RegistersOp| matches!(step, RegistersOp::Write(..));
        if event.value.is_null() && op.iter().all(is_write) {
            return Ok(Vec::new());
        }
        let steps = transaction::parse_event_steps(event)?;
        let seen = steps.iter().filter_map(|step| match step {
            Step::Read(_, None) => Some(Ok(None)),
            Step::Read(_, Some(seen)) => Some(match seen.len() {
                0 | 1 => Ok(seen.iter().next()),
                _ => Err(ParseError::Expected(
                    "a single value for each read of a register",
                )),
            }),
            Step::Write(..) | Step::Append(..) => None,
        });
        seen.collect()
    }

    fn setup(value: &Value) -> Result<Setup<Self>, InputError> {
        let wrong = || "expected a map from register numbers to values, such as {1 0, 2 0}";
        let map = value.as_object().ok_or_else(wrong)?;
        let write = |(name, value): (&String, &Value)| {
            Some(RegistersOp::Write(name.parse().ok()?, value.as_i64()?))
        };
        let writes: Option<Vec<_>> = map.iter().map(write).collect();
        Ok(vec![(writes.ok_or_else(wrong)?, Vec::new())])
    }

    fn candidates(all: &[Operation<Self::Op, Self::Ret>]) -> Vec<Value> {
        let mut written = FxHashSet::default();
        for op in all.iter().flat_map(Operation::op) {
            if let RegistersOp::Write(name, value) = op {
                written.insert((*name, *value));
            }
        }
        let mut initials = BTreeMap::new();
        for one in all {
            let reads = one.op().iter().filter_map(|op| match op {
                RegistersOp::Read(name) => Some(*name),
                RegistersOp::Write(..) => None,
            });
            for (name, seen) in reads.zip(one.outcome().ok().into_iter().flatten()) {
                let seen = seen.filter(|seen| !written.contains(&(name, *seen)));
                if let Some(seen) = seen {
                    initials.entry(name.to_string()).or_insert(seen);
                }
            }
        }
        if initials.is_empty() {
            Vec::new()
        } else {
            vec![json!(initials)]
        }
    }
}

fn number(name: &Name) -> Result<i64, InputError> {
    match name {
        Name::Number(number) => Ok(*number),
        Name::Word(name) => Err(format!(
            "the registers model needs numbered registers, found {name:?}; use --model \
             rw-register for named ones"
        )),
    }
}
