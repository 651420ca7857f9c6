//! Collects the operations of a history, and searches for a linearization with a model program.

use super::checker::key_text;
use super::definition::Definition;
use super::facts::{NoResult, Worded};
use super::kinds::OperationKinds;
use super::model::{Input, Op, ProgramModel, Tables};
use super::{CustomError, render};
use crate::finding::check::Check;
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::{Anomaly, Details, Validity};
use ordeal_checker::history::{Event, EventKind, History, HistoryBuilder};
use ordeal_checker::history::{Outcome, Process, Processes, Reason, Time};
use ordeal_checker::internal::report_with_cycles;
use ordeal_checker::linearizability::{Linearizability, OperationSummary, check};
use ordeal_workloads::Kind;
use ordeal_workloads::check::CheckResult;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Instant;

/// The number of states that the search may visit for each key in its first round.
const FIRST_ROUND_STATES: u64 = 20_000;
/// The factor by which the number of states grows with each round.
const ROUND_GROWTH: u64 = 8;

/// The position of an event.
#[derive(Clone, Copy)]
struct Position {
    /// The number of events before it in the file.
    number: u64,
    line: usize,
    time: Time,
}

impl Position {
    /// Returns the key that orders events by time, and those with equal times as in the file.
    fn order(self) -> (Time, u64) {
        (self.time, self.number)
    }
}

/// The completion of a successful operation.
#[derive(Clone, Copy)]
struct Return {
    at: Position,
    /// The index of the result in [`Tables::outputs`].
    output: usize,
}

/// An operation, with its result if it succeeded.
struct Call {
    process: Process,
    /// The index of the invocation's event.
    index: u64,
    op: Op,
    invoked: Position,
    returned: Option<Return>,
    has_failed: bool,
}

/// The operations of a history so far.
#[derive(Default)]
pub(super) struct Search {
    kinds: OperationKinds,
    tables: Tables,
    /// The indices of the keys, of the inputs and of the outputs in `tables`, by their JSON.
    key_indices: HashMap<String, usize>,
    input_indices: HashMap<String, usize>,
    output_indices: HashMap<String, usize>,
    /// Pairs each completion with the index of its operation in `calls`.
    processes: Processes,
    calls: Vec<Call>,
    /// The time of each process's last completion.
    completed: HashMap<Process, Time>,
    /// Whether some process invoked an operation at the very time at which its previous one
    /// completed. The search then treats the two as concurrent, although they were not.
    is_coarse: bool,
    /// The number of events so far.
    events: u64,
}

/// Returns the index of `text` in `table`, after adding its `entry` if it is new.
fn intern<T>(
    indices: &mut HashMap<String, usize>,
    table: &mut Vec<T>,
    text: String,
    entry: impl FnOnce(String) -> T,
) -> usize {
    *indices.entry(text).or_insert_with_key(|text| {
        table.push(entry(text.clone()));
        table.len() - 1
    })
}

impl Search {
    pub(super) fn new(definition: &Definition) -> Self {
        Search {
            kinds: OperationKinds::of(Some(definition)),
            ..Search::default()
        }
    }

    /// Consumes the next event, which is on `line` of the history.
    pub(super) fn observe(&mut self, line: usize, event: &Event) -> Result<(), CustomError> {
        let process = event.process;
        let time = event.time;
        let number = self.events;
        let at = Position { number, line, time };
        self.events += 1;

        let malformed = |error| CustomError::History(line, format!("{error}"));
        if event.kind == EventKind::Invoke {
            let invoked = self.processes.invoke(process, time, self.calls.len());
            invoked.map_err(malformed)?;
            return self.invoke(at, event);
        }

        let is_info = event.kind == EventKind::Info;
        let call = self.processes.complete(process, time, is_info);
        let call = &mut self.calls[call.map_err(malformed)?];
        call.has_failed = event.kind == EventKind::Fail;
        if event.kind == EventKind::Ok {
            let output = intern(
                &mut self.output_indices,
                &mut self.tables.outputs,
                event.value.to_string(),
                |text| text,
            );
            call.returned = Some(Return { at, output });
            self.completed.insert(process, time);
        }
        Ok(())
    }

    fn invoke(&mut self, at: Position, event: &Event) -> Result<(), CustomError> {
        let f = &event.f;
        let key = event.key.as_ref();
        let value = &event.value;
        if let Some(first_key) = self.tables.keys.first()
            && first_key.is_some() != key.is_some()
        {
            let why = "a model checks each key separately, so either all operations have a key or \
                       none; to check one object, move the keys into the values";
            return Err(CustomError::History(at.line, why.to_owned()));
        }
        if self.completed.get(&event.process) == Some(&at.time) {
            self.is_coarse = true;
        }

        let input = |json| Input {
            json,
            description: render::invocation(f, value),
            is_read: self.kinds.kind(f, value) == Kind::Read,
        };
        let op = Op {
            key: intern(
                &mut self.key_indices,
                &mut self.tables.keys,
                json!(key).to_string(),
                |_| key.map(key_text),
            ),
            input: intern(
                &mut self.input_indices,
                &mut self.tables.inputs,
                json!({"f": f, "value": value}).to_string(),
                input,
            ),
        };

        self.calls.push(Call {
            process: event.process,
            index: event.index,
            op,
            invoked: at,
            returned: None,
            has_failed: false,
        });
        Ok(())
    }

    /// Builds the history of `keys`. `time` assigns each event its time. The operations on other
    /// keys are included as failed, so that an operation's id is its index in `calls`.
    fn history(
        &self,
        keys: &BTreeSet<usize>,
        time: &dyn Fn(Position) -> Time,
    ) -> History<Op, usize> {
        let mut history = HistoryBuilder::new();
        let validated = "the events of each process were validated";
        for call in &self.calls {
            history
                .invoke(call.process, time(call.invoked), call.op)
                .expect(validated);

            let (at, outcome) = match call.returned {
                _ if !keys.contains(&call.op.key) => {
                    (call.invoked, Outcome::Fail(Reason(String::new())))
                }
                Some(Return { at, output }) => (at, Outcome::Ok(output)),
                None => continue,
            };
            history
                .complete(call.process, time(at), outcome)
                .expect(validated);
        }
        history.finish()
    }

    /// Checks all keys in rounds, with a growing budget for those that stay undecided.
    ///
    /// The budget starts small because explaining a violation may use all that is left of it. With
    /// the full budget, that would take minutes, since a program computes the steps.
    fn check(
        &self,
        model: &ProgramModel<'_>,
        time: &dyn Fn(Position) -> Time,
        budget: &Budget,
    ) -> Linearizability {
        let mut keys: BTreeSet<usize> = self.calls.iter().map(|call| call.op.key).collect();
        let start = Instant::now();
        let mut states = FIRST_ROUND_STATES;
        let mut verdicts = BTreeMap::new();
        loop {
            let round = Budget {
                states_max: states.min(budget.states_max),
                wall_max: budget
                    .wall_max
                    .map(|limit| limit.saturating_sub(start.elapsed())),
                ..*budget
            };
            let result = check(model, &self.history(&keys, time), &round);
            verdicts.extend(keys.iter().copied().zip(result.keys));
            keys.retain(|key| verdicts[key].validity() == Validity::Unknown);

            let is_late = budget
                .wall_max
                .is_some_and(|limit| start.elapsed() >= limit);
            if keys.is_empty() || states >= budget.states_max || is_late {
                let keys = verdicts.into_values().collect();
                return Linearizability { keys };
            }
            states = states.saturating_mul(ROUND_GROWTH);
        }
    }

    /// Searches for a linearization of the observed operations, with the model of `definition`.
    pub(super) fn finish(
        mut self,
        definition: &Definition,
        budget: &Budget,
    ) -> Result<CheckResult, CustomError> {
        // Failed operations, and reads without a result, constrain nothing.
        let has_effect = |call: &Call| !self.tables.inputs[call.op.input].is_read;
        let is_relevant =
            |call: &Call| !call.has_failed && (call.returned.is_some() || has_effect(call));
        self.calls.retain(is_relevant);
        self.calls.sort_by_key(|call| call.invoked.time);

        let returns = self.calls.iter().filter_map(|call| Some(call.returned?.at));
        let positions = self.calls.iter().map(|call| call.invoked).chain(returns);
        let mut order: Vec<_> = positions.map(Position::order).collect();
        order.sort_unstable();
        let times_differ = order.iter().any(|(time, _)| *time != order[0].0);
        // In a file without times, each event's position serves as its time.
        let times_are_positions = order.iter().all(|(time, number)| time.0 == *number);
        let has_clock = times_differ && !times_are_positions;
        // The rank of an event is its place in `order`. Unlike times, ranks have no ties.
        let rank = |at: Position| Time(order.partition_point(|other| *other < at.order()) as u64);

        let result = ProgramModel::search(definition, &self.tables, |model| {
            let report = |time: &dyn Fn(Position) -> Time| {
                self.to_check_result(model, time, &self.check(model, time, budget), has_clock)
            };
            if !has_clock {
                return Some(report(&rank));
            }
            // Events with equal times count as concurrent, which may lose the order of a process's
            // own operations. A valid result then holds only if it also holds for the ranks.
            let result = report(&|at| at.time);
            let is_doubtful = self.is_coarse && result.finding.validity == Validity::Valid;
            let is_confirmed = || self.check(model, &rank, budget).validity() == Validity::Valid;
            (!is_doubtful || is_confirmed()).then_some(result)
        })?;

        let unknown = |why| {
            Check::Linearizability
                .finding(Validity::Unknown, &why)
                .into()
        };
        Ok(match result {
            _ if self.tables.outputs.is_empty() => unknown(NoResult::NoSuccess),
            None => unknown(NoResult::CoarseClock),
            Some(result) => result,
        })
    }

    /// Converts `result` to a finding that refers to the events and lines of the history.
    fn to_check_result(
        &self,
        model: &ProgramModel<'_>,
        time: &dyn Fn(Position) -> Time,
        result: &Linearizability,
        has_clock: bool,
    ) -> CheckResult {
        let interval = |operation: &OperationSummary| {
            let call = &self.calls[operation.operation.0];
            let line_and_time = |at: Position| (at.line, at.time);
            let returned = operation.returned.and(call.returned);
            render::interval(
                line_and_time(call.invoked),
                returned.map(|returned| line_and_time(returned.at)),
                has_clock,
            )
        };
        let keys = self.calls.iter().map(|call| call.op.key).collect();
        let history = self.history(&keys, time);
        let (mut finding, explanation) = report_with_cycles(model, &history, result, &interval);
        for anomaly in &mut finding.anomalies {
            self.locate(anomaly);
        }
        let mut converted = CheckResult::from(finding);
        converted.explanation = explanation;
        converted
    }

    fn call(&self, id: u64) -> &Call {
        &self.calls[usize::try_from(id).expect("an operation's id is an index")]
    }

    /// Replaces the operation ids in `anomaly` by the indices of their events.
    fn locate(&self, anomaly: &mut Anomaly) {
        let calls = anomaly.events.iter().map(|id| self.call(*id));
        let locations = calls.map(|call| (call.index, call.invoked.line as u64));
        (anomaly.events, anomaly.lines) = locations.unzip();

        let mut fields = anomaly.details.fields().clone();
        let text = anomaly.details.to_string();
        self.locate_details(&mut fields);
        anomaly.details = Details::new(&Worded {
            fields: &fields,
            text: &text,
        });
    }

    /// Replaces the operation id in every field `event` of `details` by the index of its event.
    fn locate_details(&self, details: &mut Value) {
        if let Some(event) = details.get_mut("event")
            && let Some(id) = event.as_u64()
        {
            *event = self.call(id).index.into();
        }
        match details {
            Value::Array(all) => all.iter_mut().for_each(|item| self.locate_details(item)),
            Value::Object(all) => all
                .values_mut()
                .for_each(|field| self.locate_details(field)),
            _ => {}
        }
    }
}
