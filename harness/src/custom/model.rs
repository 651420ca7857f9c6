//! Adapts the user's model program to the [`Model`] trait of the linearizability search.
//!
//! A step asks the program which states can follow a state, given an operation and its result. That
//! is slow, so steps are cached across keys, and each distinct state is stored once. The search
//! runs on several threads, so each call uses an idle process or starts another.
//!
//! [`Model::step`] cannot return an error. A failure of the program therefore unwinds the search
//! like a panic, and [`ProgramModel::search`] catches it.

use super::definition::Definition;
use super::program::Program;
use super::{CustomError, render};
use ordeal_checker::model::Model;
use parking_lot::Mutex;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use std::collections::{HashMap, HashSet};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

/// The estimated size at which the cache is emptied.
const CACHE_BYTES_MAX: usize = 128 << 20;
/// The estimated size of an entry of the cache, without its texts.
const ENTRY_BYTES: usize = 128;

/// A JSON value in its canonical form: compact, with sorted members.
type Json = Arc<str>;

/// An operation on a key, as indices into the [`Tables`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Op {
    pub(super) key: usize,
    pub(super) input: usize,
}

/// An operation without its key.
pub(super) struct Input {
    /// The operation as the program receives it.
    pub(super) json: String,
    pub(super) description: String,
    pub(super) is_read: bool,
}

/// The distinct keys, inputs and outputs of a history.
#[derive(Default)]
pub(super) struct Tables {
    pub(super) keys: Vec<Option<String>>,
    pub(super) inputs: Vec<Input>,
    pub(super) outputs: Vec<String>,
}

/// The program's response to `init` and to `step`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with `ok` and `state`")]
struct Response {
    ok: Option<bool>,
    #[serde(default, deserialize_with = "present")]
    state: Option<Value>,
    states: Option<Vec<Value>>,
}

/// Distinguishes a null field from a missing one.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(deserializer).map(Some)
}

impl Response {
    /// Returns the states that can follow. There are none if the step is impossible.
    fn into_states(self) -> Result<Vec<String>, String> {
        match (self.ok, self.state, self.states) {
            (Some(false), ..) => Ok(Vec::new()),
            (_, Some(state), None) => Ok(vec![state.to_string()]),
            (_, None, Some(states)) => Ok(states.iter().map(Value::to_string).collect()),
            _ => Err("expected `\"ok\": false`, or one of `state` and `states`".to_owned()),
        }
    }
}

#[derive(Default)]
struct Cache {
    states: HashSet<Json>,
    /// The states that can follow a state, an input and an output.
    steps: HashMap<(Json, usize, Option<usize>), Vec<Json>>,
    bytes: usize,
}

impl Cache {
    /// Returns the shared copy of `state`, and adds it if it is new.
    fn intern(&mut self, state: String) -> Json {
        if let Some(known) = self.states.get(&*state) {
            return known.clone();
        }
        self.bytes += state.len() + ENTRY_BYTES;
        let state = Json::from(state);
        self.states.insert(state.clone());
        state
    }
}

/// A model program. A nondeterministic model may be in one of several states, so a state of the
/// search is the sorted set of those that are possible.
pub(super) struct ProgramModel<'a> {
    definition: &'a Definition,
    tables: &'a Tables,
    initial: Vec<Json>,
    /// The running processes of the program that no thread is using.
    idle: Mutex<Vec<Program>>,
    cache: Mutex<Cache>,
}

impl<'a> ProgramModel<'a> {
    /// Starts the program, and passes the model to `search`.
    pub(super) fn search<T>(
        definition: &'a Definition,
        tables: &'a Tables,
        search: impl FnOnce(&Self) -> T,
    ) -> Result<T, CustomError> {
        let mut model = ProgramModel {
            definition,
            tables,
            initial: Vec::new(),
            idle: Mutex::default(),
            cache: Mutex::default(),
        };
        let initial = model.call("{\"type\":\"init\"}\n", |states| match states {
            [] => Err("there must be an initial state"),
            _ => Ok(()),
        });
        model.initial = sorted(initial?.into_iter().map(Json::from).collect());
        let result = catch_unwind(AssertUnwindSafe(|| search(&model)));
        let result = result.map_err(|payload| match payload.downcast::<CustomError>() {
            Ok(error) => *error,
            Err(payload) => resume_unwind(payload),
        })?;
        // A surplus line would mean that responses were matched with the wrong requests.
        for mut program in model.idle.into_inner() {
            let surplus = program.finish()?;
            if !surplus.is_empty() {
                return Err(program.unrequested(&surplus));
            }
        }
        Ok(result)
    }

    /// Returns the states in the response to `request`, which `validate` must accept.
    fn call(
        &self,
        request: &str,
        validate: impl Fn(&[String]) -> Result<(), &'static str>,
    ) -> Result<Vec<String>, CustomError> {
        let idle = self.idle.lock().pop();
        let mut program = idle.map_or_else(|| Program::start(self.definition, "model"), Ok)?;
        let mut responses = program.call(request, |response: Response| {
            let states = response.into_states()?;
            if states.len() > 1 && !self.definition.nondeterministic {
                return Err("several states require `nondeterministic = true`".to_owned());
            }
            validate(&states)?;
            Ok(states)
        })?;
        self.idle.lock().push(program);
        Ok(responses.pop().expect("there is one response per request"))
    }

    /// Returns the states that can follow `state`. An indeterminate operation has no `output`.
    fn successors(&self, state: &Json, input: usize, output: Option<usize>) -> Vec<Json> {
        let step = (state.clone(), input, output);
        if let Some(known) = self.cache.lock().steps.get(&step) {
            return known.clone();
        }
        let Input { json, is_read, .. } = &self.tables.inputs[input];
        let output = output.map(|output| format!(",\"output\":{}", self.tables.outputs[output]));
        let output = output.unwrap_or_default();
        let request = format!("{{\"type\":\"step\",\"input\":{json}{output},\"state\":{state}}}\n");
        let next = self.call(&request, |states| {
            if *is_read && states.iter().any(|next| **next != **state) {
                return Err("an operation that is listed as a read must not change the state");
            }
            Ok(())
        });
        // Unlike `panic!`, this prints no message. `search` turns it back into an error.
        let next = next.unwrap_or_else(|error| resume_unwind(Box::new(error)));
        let mut cache = self.cache.lock();
        if cache.bytes > CACHE_BYTES_MAX {
            *cache = Cache::default();
        }
        let next: Vec<Json> = next.into_iter().map(|next| cache.intern(next)).collect();
        cache.bytes += ENTRY_BYTES;
        cache.steps.insert(step, next.clone());
        next
    }
}

fn sorted(mut states: Vec<Json>) -> Vec<Json> {
    states.sort_unstable();
    states.dedup();
    states
}

impl Model for ProgramModel<'_> {
    type Op = Op;
    /// An index into [`Tables::outputs`].
    type Ret = usize;
    type State = Vec<Json>;
    /// An index into [`Tables::keys`].
    type Key = usize;

    fn init(&self) -> Vec<Json> {
        self.initial.clone()
    }

    fn step(&self, states: &Vec<Json>, op: &Op, ret: Option<&usize>) -> Option<Vec<Json>> {
        // A read with an unknown result changes nothing, and rules out no state.
        if ret.is_none() && self.tables.inputs[op.input].is_read {
            return Some(states.clone());
        }
        let successors = |state| self.successors(state, op.input, ret.copied());
        let next = sorted(states.iter().flat_map(successors).collect());
        (!next.is_empty()).then_some(next)
    }

    fn key(&self, op: &Op) -> usize {
        op.key
    }

    fn is_read(&self, op: &Op, ret: Option<&usize>) -> bool {
        // The search assumes that a read leaves its state unchanged. In a nondeterministic model, a
        // read's result can rule out some of the possible states, so it does not qualify.
        self.tables.inputs[op.input].is_read && (ret.is_none() || !self.definition.nondeterministic)
    }

    fn state_bytes(&self, states: &Vec<Json>) -> usize {
        states
            .iter()
            .map(|state| state.len() + ENTRY_BYTES / 2)
            .sum()
    }

    fn describe(&self, op: &Op, ret: Option<&usize>) -> String {
        let result = ret.map(|ret| &*self.tables.outputs[*ret]);
        render::operation(&self.tables.inputs[op.input].description, result)
    }

    fn describe_state(&self, states: &Vec<Json>) -> String {
        render::states(states)
    }

    fn describe_key(&self, key: &usize) -> Option<String> {
        self.tables.keys[*key].clone()
    }
}
