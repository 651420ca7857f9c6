//! A [`FileModel`] without its types, so that the code that stores, sorts and cites operations is
//! compiled once instead of once per model.
//!
//! Outside of this file, an operation's request and result are bytes in postcard's encoding.

use postcard::ser_flavors::Flavor;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use smallvec::SmallVec;

use super::{FileModel, ParseError};
use crate::budget::Budget;
use crate::check::level::Level;
use crate::check::reading::InputError;
use crate::finding::Names;
use crate::history::{Event, Operation};
use crate::linearizability::{KeyOperations, ModelledOperations};
use crate::model::{Model, RegisterStep, WithNames};
use crate::sequential::{self, Decision};
use crate::trace::{KeyHistory, Object};

/// An encoded request, followed by its encoded result if it has one.
#[derive(Clone, Default)]
pub(crate) struct Call(SmallVec<[u8; 16]>);

/// An operation whose request is the bytes of a [`Call`]. They include a result if it succeeded.
pub(crate) type Encoded<'a> = Operation<&'a [u8], ()>;

/// The request of an invocation, and the properties that it has regardless of its result.
#[derive(Clone)]
pub(crate) struct Request {
    pub(crate) call: Call,
    pub(crate) is_read: bool,
    pub(crate) is_on_register: bool,
}

/// The methods of [`FileModel`], and the searches, for encoded operations.
pub(crate) trait ErasedModel: Send + Sync {
    /// Returns [`FileModel::HAS_OWNERS`].
    fn has_owners(&self) -> bool;

    /// Calls [`FileModel::default_level`].
    fn default_level(&self, event: &Event) -> Option<Level>;

    /// Calls [`FileModel::duplicate_elements`].
    fn duplicate_elements(&self, event: &Event) -> Vec<i64>;

    /// Calls [`FileModel::setup`].
    fn setup(&self, value: &Value) -> Result<Vec<Call>, InputError>;

    /// Calls [`FileModel::candidates`].
    fn candidates(&self, all: &[Encoded<'_>]) -> Vec<Value>;

    /// Parses the invocation `event`.
    fn request(&self, event: &Event) -> Result<Request, ParseError>;

    /// Appends the result of the successful completion `event` to `call`. Returns false if the
    /// event has no usable result.
    fn complete(
        &self,
        call: &mut Call,
        event: &Event,
        names: Names<'_>,
    ) -> Result<bool, ParseError>;

    /// Describes the request in `call`.
    fn describe_request(&self, call: &[u8], names: Names<'_>) -> String;

    /// Describes `operation` with its result, or as indeterminate.
    fn describe_operation(&self, operation: &Encoded<'_>, names: Names<'_>) -> String;

    /// Returns true if `operation` is a read of a register.
    fn is_register_read(&self, operation: &Encoded<'_>) -> bool;

    /// Decodes the operations of one key for the linearizability check.
    fn decode<'a>(&'a self, all: &[Encoded<'_>], names: Names<'a>) -> Box<dyn KeyOperations + 'a>;

    /// Returns true if the model has levels below sequential consistency.
    fn has_weak_levels(&self) -> bool;

    /// Decodes the operations of one key for those levels, if there are any.
    fn object(&self, setup: &[Call], all: &[Encoded<'_>]) -> Option<Object>;

    /// Calls [`sequential::decide`] with the initial states that `setups` produce.
    fn sequential(
        &self,
        all: &[Encoded<'_>],
        objects: &[u32],
        setups: &[Vec<Call>],
        budget: &Budget,
    ) -> Decision;
}

impl<M: FileModel> ErasedModel for M {
    fn has_owners(&self) -> bool {
        M::HAS_OWNERS
    }

    fn default_level(&self, event: &Event) -> Option<Level> {
        <M as FileModel>::default_level(event)
    }

    fn duplicate_elements(&self, event: &Event) -> Vec<i64> {
        <M as FileModel>::duplicate_elements(event)
    }

    fn setup(&self, value: &Value) -> Result<Vec<Call>, InputError> {
        let mut calls = Vec::new();
        for (op, ret) in &<M as FileModel>::setup(value)? {
            let mut call = Call::default();
            call.append(op);
            call.append(ret);
            calls.push(call);
        }
        Ok(calls)
    }

    fn candidates(&self, all: &[Encoded<'_>]) -> Vec<Value> {
        <M as FileModel>::candidates(&decode_all(all))
    }

    fn request(&self, event: &Event) -> Result<Request, ParseError> {
        let (op, mut call) = (M::op(event)?, Call::default());
        call.append(&op);
        Ok(Request {
            call,
            is_read: self.is_read(&op, None),
            is_on_register: self.as_register(&op, None).is_some(),
        })
    }

    fn complete(
        &self,
        call: &mut Call,
        event: &Event,
        names: Names<'_>,
    ) -> Result<bool, ParseError> {
        if M::lacks_result(event) {
            return Ok(false);
        }
        let op: M::Op = take(&mut call.bytes());
        // A completion may omit the arguments or replace them with a result. If it does repeat
        // them, they must match.
        if !event.value.is_null()
            && let Ok(repeated) = M::op(event)
            && repeated != op
        {
            let describe = |op| self.invocation(op, names);
            return Err(mismatch(&describe(&repeated), &describe(&op)));
        }
        call.append(&M::ret(&op, event)?);
        Ok(true)
    }

    fn describe_request(&self, mut call: &[u8], names: Names<'_>) -> String {
        self.invocation(&take(&mut call), names)
    }

    fn describe_operation(&self, operation: &Encoded<'_>, names: Names<'_>) -> String {
        let operation = decode_one(operation);
        self.operation(operation.op(), operation.outcome().ok(), names)
    }

    fn is_register_read(&self, operation: &Encoded<'_>) -> bool {
        let operation = decode_one(operation);
        let step = self.as_register(operation.op(), operation.outcome().ok());
        matches!(step, Some(RegisterStep::Read(_)))
    }

    fn decode<'a>(&'a self, all: &[Encoded<'_>], names: Names<'a>) -> Box<dyn KeyOperations + 'a> {
        Box::new(ModelledOperations {
            model: WithNames { model: self, names },
            operations: decode_all(all),
        })
    }

    fn has_weak_levels(&self) -> bool {
        M::OBJECT.is_some()
    }

    fn object(&self, setup: &[Call], all: &[Encoded<'_>]) -> Option<Object> {
        Some(M::OBJECT?(KeyHistory {
            initial: initial_state(self, setup),
            operations: decode_all(all),
        }))
    }

    fn sequential(
        &self,
        all: &[Encoded<'_>],
        objects: &[u32],
        setups: &[Vec<Call>],
        budget: &Budget,
    ) -> Decision {
        let initial = &mut setups.iter().map(|setup| initial_state(self, setup));
        sequential::decide(self, &decode_all(all), objects, initial, budget)
    }
}

fn mismatch(repeated: &str, invoked: &str) -> ParseError {
    format!("the completion is `{repeated}`, but the invocation is `{invoked}`").into()
}

/// Returns the state after the operations in `setup`.
#[inline(never)]
fn initial_state<M: FileModel>(model: &M, setup: &[Call]) -> <M as Model>::State {
    setup.iter().fold(model.init(), |state, call| {
        let bytes = &mut call.bytes();
        let (op, ret) = (take(bytes), take(bytes));
        model.step(&state, &op, Some(&ret)).unwrap_or(state)
    })
}

#[inline(never)]
fn decode_all<O: DeserializeOwned, R: DeserializeOwned>(
    all: &[Encoded<'_>],
) -> Vec<Operation<O, R>> {
    all.iter().map(decode_one).collect()
}

fn decode_one<O: DeserializeOwned, R: DeserializeOwned>(one: &Encoded<'_>) -> Operation<O, R> {
    let mut bytes = *one.op();
    let op = take(&mut bytes);
    let completion = one.returned().map(|returned| (returned, take(&mut bytes)));
    Operation::new(one.id(), one.process(), op, one.invoked(), completion)
}

/// Decodes a value from the start of `bytes`, and advances `bytes` past it.
pub(crate) fn take<T: DeserializeOwned>(bytes: &mut &[u8]) -> T {
    let taken = postcard::take_from_bytes(bytes);
    let (value, rest) = taken.expect("the bytes were encoded from a value of this type");
    *bytes = rest;
    value
}

impl Call {
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.0
    }

    pub(crate) fn append(&mut self, value: &impl Serialize) {
        let encoded = postcard::serialize_with_flavor(value, self);
        encoded.expect("postcard can encode integers, strings and lists");
    }
}

impl Flavor for &mut Call {
    type Output = ();

    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.0.push(byte);
        Ok(())
    }

    #[inline(never)]
    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        match bytes {
            [byte] => self.0.push(*byte),
            _ => self.0.extend_from_slice(bytes),
        }
        Ok(())
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
}
