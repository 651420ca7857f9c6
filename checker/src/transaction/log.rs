//! A compact store for all transactions of a history, at about 50 bytes each.
//!
//! ```text
//!   entries     p3, invoked 10, completed 20, ok, ─┐   40 bytes each, in invocation order
//!   steps       append 0 1 · read 1 (0, 12) ◀──────┘   contiguous, in a variable-length encoding
//!   names       0: x   1: y
//!   versions    the observed contents of each list
//! ```
//!
//! Steps are stored once, at completion, because a completion repeats the steps of its invocation.
//! List contents make up most of a history, so reads share them through [`Versions`].

use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use super::versions::{Version, Versions};
use super::{Elements, InitialContents, Kind, Name, Step};
use crate::history::{History, Outcome, Process, Time};
use crate::indirect::SortIndirectly;

/// Transactions and their outcomes. [`TransactionLog::finish`] sorts them by invocation time.
pub(crate) struct TransactionLog {
    kind: Kind,
    /// The declared initial contents of the objects.
    pub(crate) initial_contents: InitialContents,
    names: Vec<Name>,
    numbers: FxHashMap<Name, u32>,
    /// The observed versions of each list, indexed by object number.
    versions: Vec<Versions>,
    entries: Vec<LoggedTransaction>,
    steps: Vec<u8>,
    /// Whether the steps were rewritten so that no read is ambiguous about an initial value.
    pub(super) is_disambiguated: bool,
    /// False if the times only encode an order, in which case they are not reported.
    pub(crate) has_clock: bool,
}

#[derive(Clone, Copy)]
struct LoggedTransaction {
    process: Process,
    invoked: Time,
    completed: Time,
    /// The offset of the encoded steps, shifted left by two bits. The low bits hold the outcome.
    steps: u64,
    /// The number of transactions that were invoked before this one.
    rank: u32,
    /// The number of transactions that were invoked before this one completed.
    invoked_before_end: u32,
}

impl LoggedTransaction {
    /// Returns sort keys for the invocation and the completion that reflect the order of logging.
    fn sort_keys(&self) -> [u64; 2] {
        [
            2 * u64::from(self.rank) + 2,
            2 * u64::from(self.invoked_before_end) + 1,
        ]
    }
}

/// An [`Outcome`] without its payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OutcomeKind {
    Ok,
    Fail,
    Info,
}

/// A [`Step`] whose object is identified by number.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct LoggedStep {
    pub(super) object: u32,
    pub(super) op: MicroOp,
}

/// A micro-operation: the action of one step on its object.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum MicroOp {
    Append(i64),
    Write(i64),
    /// A read whose result is unknown.
    ReadWithoutResult,
    Read(ObservedValue),
}

/// The result of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum ObservedValue {
    /// The version of a list.
    List(Version),
    /// The value of a register, or `None` for nil.
    Value(Option<i64>),
}

impl TransactionLog {
    pub(crate) fn new(kind: Kind) -> Self {
        TransactionLog {
            kind,
            initial_contents: InitialContents::default(),
            names: Vec::new(),
            numbers: FxHashMap::default(),
            versions: Vec::new(),
            entries: Vec::new(),
            steps: Vec::new(),
            is_disambiguated: false,
            has_clock: true,
        }
    }

    /// Builds a finished log from `history`.
    pub(super) fn of(kind: Kind, history: &History<Vec<Step>, Vec<Step>>) -> Self {
        let mut log = TransactionLog::new(kind);
        for transaction in history.operations() {
            let rank = log.invoke(transaction.process(), transaction.invoked());
            let (outcome, steps) = match transaction.outcome() {
                Outcome::Ok(completed_steps) => (OutcomeKind::Ok, completed_steps),
                Outcome::Fail(_) => (OutcomeKind::Fail, transaction.op()),
                Outcome::Info(_) => (OutcomeKind::Info, transaction.op()),
            };
            let completed = transaction.completed().unwrap_or_default();
            log.complete(rank, completed, outcome, steps);
        }
        log.finish();
        log
    }

    /// Records an invocation, and returns its rank (its position in the order of logging) to pass
    /// to [`TransactionLog::complete`]. Until then, the transaction is indeterminate and has no
    /// steps.
    pub(crate) fn invoke(&mut self, process: Process, invoked: Time) -> usize {
        let rank = self.indices().end;
        self.entries.push(LoggedTransaction {
            process,
            invoked,
            completed: invoked,
            steps: u64::MAX,
            rank,
            invoked_before_end: rank + 1,
        });
        rank as usize
    }

    /// Records the outcome of the transaction for which [`TransactionLog::invoke`] returned `rank`.
    /// `steps` are those of the completion, or those of the invocation if the completion has none.
    pub(crate) fn complete(
        &mut self,
        rank: usize,
        completed: Time,
        outcome: OutcomeKind,
        steps: &[Step],
    ) {
        let at = self.encode(steps);
        let invoked_before_end = self.indices().end;
        let entry = &mut self.entries[rank];
        (entry.completed, entry.invoked_before_end) = (completed, invoked_before_end);
        entry.steps = at << 2 | outcome as u64;
    }

    /// Stores `steps` and returns their offset.
    fn encode(&mut self, steps: &[Step]) -> u64 {
        let logged: Vec<LoggedStep> = steps.iter().map(|step| self.intern(step)).collect();
        let at = self.steps.len() as u64;
        let steps = std::mem::take(&mut self.steps);
        self.steps = postcard::to_extend(&logged, steps).expect("integers are serializable");
        at
    }

    /// Returns a copy of the log with the steps of each transaction replaced by `rewrite`, which
    /// must remove all ambiguity about initial values.
    pub(super) fn with_steps(
        &self,
        mut rewrite: impl FnMut(u32, Vec<Step>) -> Vec<Step>,
    ) -> TransactionLog {
        let mut log = TransactionLog::new(self.kind);
        log.initial_contents = self.initial_contents.clone();
        log.entries.clone_from(&self.entries);
        log.is_disambiguated = true;
        log.has_clock = self.has_clock;
        for index in self.indices() {
            let at = log.encode(&rewrite(index, self.steps(index)));
            log.entries[index as usize].steps = at << 2 | self.outcome(index) as u64;
        }
        log.finish();
        log
    }

    /// Frees the lookup tables and sorts the transactions by invocation time. No transaction may be
    /// recorded afterward.
    pub(crate) fn finish(&mut self) {
        self.versions.iter_mut().for_each(Versions::finish);
        self.numbers = FxHashMap::default();
        self.sort();
    }

    fn sort(&mut self) {
        self.entries
            .sort_indirectly(|entry| (entry.invoked, entry.rank));
    }

    /// Replaces all times with sequence numbers that reflect the order of logging. If `has_times`
    /// is true, the original times take precedence, and the order of logging only breaks ties.
    pub(crate) fn order_by_position(&mut self, has_times: bool) {
        self.has_clock = false;
        let moment = |time: Time, key: u64| (if has_times { time.0 } else { 0 }, key);
        let moments = |entry: &LoggedTransaction| {
            let [start, invoked_before_end] = entry.sort_keys();
            [
                moment(entry.invoked, start),
                moment(entry.completed, invoked_before_end),
            ]
        };
        let mut all: Vec<(u64, u64)> = self.entries.iter().flat_map(moments).collect();
        all.sort_unstable();
        for entry in &mut self.entries {
            let numbers = moments(entry).map(|moment| all.partition_point(|one| *one < moment));
            [entry.invoked, entry.completed] = numbers.map(|number| Time(number as u64));
        }
        self.sort();
    }

    fn intern(&mut self, step: &Step) -> LoggedStep {
        let object = self.number(step.name());
        let op = match step {
            Step::Append(_, value) => MicroOp::Append(*value),
            Step::Write(_, value) => MicroOp::Write(*value),
            Step::Read(_, None) => MicroOp::ReadWithoutResult,
            Step::Read(_, Some(seen)) => MicroOp::Read(match self.kind {
                Kind::RwRegister if seen.len() < 2 => ObservedValue::Value(seen.iter().next()),
                _ => ObservedValue::List(self.versions[object as usize].intern(seen)),
            }),
        };
        LoggedStep { object, op }
    }

    fn number(&mut self, name: &Name) -> u32 {
        if let Some(number) = self.numbers.get(name) {
            return *number;
        }
        let number = u32::try_from(self.names.len()).expect("objects are numbered by u32");
        self.numbers.insert(name.clone(), number);
        self.names.push(name.clone());
        self.versions.push(Versions::default());
        number
    }
}

/// Accessors. An `index` is the position of a transaction in the finished log.
impl TransactionLog {
    pub(super) fn kind(&self) -> Kind {
        self.kind
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn indices(&self) -> std::ops::Range<u32> {
        0..u32::try_from(self.len()).expect("transactions are numbered by u32")
    }

    /// Returns the number of transactions that were logged before the one at `index`.
    pub(crate) fn rank(&self, index: usize) -> usize {
        self.entries[index].rank as usize
    }

    pub(super) fn process(&self, index: u32) -> Process {
        self.entries[index as usize].process
    }

    pub(super) fn invoked(&self, index: u32) -> Time {
        self.entries[index as usize].invoked
    }

    /// Returns the completion time of the transaction at `index`, if it was acknowledged.
    pub(super) fn returned(&self, index: u32) -> Option<Time> {
        (self.outcome(index) == OutcomeKind::Ok).then(|| self.entries[index as usize].completed)
    }

    pub(super) fn outcome(&self, index: u32) -> OutcomeKind {
        match self.entries[index as usize].steps & 3 {
            0 => OutcomeKind::Ok,
            1 => OutcomeKind::Fail,
            _ => OutcomeKind::Info,
        }
    }

    /// Returns the steps of the transaction at `index`, with objects identified by number.
    pub(super) fn logged_steps(&self, index: u32) -> Vec<LoggedStep> {
        let at = usize::try_from(self.entries[index as usize].steps >> 2);
        let bytes = at.ok().and_then(|at| self.steps.get(at..));
        let logged = postcard::take_from_bytes(bytes.unwrap_or(&[0]));
        logged.expect("`encode` wrote these bytes").0
    }

    /// Returns the steps of the transaction at `index`, with objects identified by name.
    pub(super) fn steps(&self, index: u32) -> Vec<Step> {
        let logged = self.logged_steps(index).into_iter();
        logged
            .map(|LoggedStep { object, op }| {
                let name = self.name(object).clone();
                match op {
                    MicroOp::Append(value) => Step::Append(name, value),
                    MicroOp::Write(value) => Step::Write(name, value),
                    MicroOp::ReadWithoutResult => Step::Read(name, None),
                    MicroOp::Read(seen) => Step::Read(name, Some(self.elements(object, seen))),
                }
            })
            .collect()
    }

    pub(super) fn name(&self, object: u32) -> &Name {
        &self.names[object as usize]
    }

    /// Returns the names of all objects so far, indexed by object number.
    pub(crate) fn names(&self) -> &[Name] {
        &self.names
    }

    /// Returns the initial contents of `object`, if they were declared.
    pub(super) fn initial(&self, object: u32) -> Option<&Elements> {
        self.initial_contents.of(self.name(object))
    }

    pub(super) fn versions(&self, object: u32) -> &Versions {
        &self.versions[object as usize]
    }

    fn elements(&self, object: u32, seen: ObservedValue) -> Elements {
        match seen {
            ObservedValue::List(version) => self.versions(object).elements(version),
            ObservedValue::Value(value) => value.into_iter().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(word: &str) -> Name {
        Name::Word(word.into())
    }

    #[test]
    fn finish_sorts_transactions_by_invocation_time() {
        let mut log = TransactionLog::new(Kind::ListAppend);
        let read = |seen: &[i64]| Step::Read(name("x"), Some(Elements::from(seen)));
        let late = vec![Step::Append(name("x"), i64::MIN), read(&[3, 4])];
        let early = vec![read(&[3, 9]), Step::Read(name("y"), None)];
        let ranks = [
            (Process(7), Time(9)),
            (Process(8), Time(5)),
            (Process(9), Time(6)),
        ];
        let ranks = ranks.map(|(process, invoked)| log.invoke(process, invoked));
        log.complete(ranks[1], Time(10), OutcomeKind::Fail, &early);
        log.complete(ranks[0], Time(11), OutcomeKind::Ok, &late);
        log.finish();
        assert_eq!(
            log.indices()
                .map(|index| log.process(index).0)
                .collect::<Vec<_>>(),
            [8, 9, 7]
        );
        assert_eq!([0, 1, 2].map(|index| log.rank(index)), [1, 2, 0]);
        assert_eq!(
            [0, 1, 2].map(|index| log.outcome(index)),
            [OutcomeKind::Fail, OutcomeKind::Info, OutcomeKind::Ok]
        );
        assert_eq!(
            (log.steps(0), log.steps(1), log.steps(2)),
            (early, vec![], late)
        );
        assert_eq!((log.returned(0), log.returned(2)), (None, Some(Time(11))));
    }

    #[test]
    fn read_size_is_independent_of_list_length() {
        let mut log = TransactionLog::new(Kind::ListAppend);
        for number in 0..1000_i64 {
            let rank = log.invoke(Process(0), Time(number.cast_unsigned()));
            let seen: Elements = (0..number).collect();
            let steps = [
                Step::Append(name("x"), number),
                Step::Read(name("x"), Some(seen)),
            ];
            log.complete(rank, Time(number.cast_unsigned()), OutcomeKind::Ok, &steps);
        }
        assert!(log.steps.len() < 12 * 1000, "{}", log.steps.len());
    }
}
