//! All transactions, packed into some fifty bytes each.
//!
//! ```text
//!   entries     p3, invoked 10, completed 20, ok, ─┐   40 bytes each, in order of invocation
//!   steps       append 0 1 · read 1 (0, 12) ◀──────┘   one after the other, in few bytes
//!   names       0: x   1: y
//!   versions    of each list, what reads of it returned
//! ```
//!
//! The steps of an invocation are dropped once it completes: the completion repeats them. What
//! reads of a list returned is kept once ([`Versions`]), which is most of a history.

use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use super::versions::{Version, Versions};
use super::{Elements, InitialContents, Kind, Name, Step};
use crate::history::{History, Outcome, Process, Time};

/// Transactions with their outcomes; after [`TransactionLog::finish`] in order of invocation.
pub(crate) struct TransactionLog {
    kind: Kind,
    /// What objects hold before all of it.
    pub(crate) initial_contents: InitialContents,
    names: Vec<Name>,
    numbers: FxHashMap<Name, u32>,
    /// By object.
    versions: Vec<Versions>,
    entries: Vec<LoggedTransaction>,
    steps: Vec<u8>,
    /// Whatever was there at first has a value that nobody writes.
    is_apart: bool,
    /// False where its times say only an order, and are not told.
    pub(crate) has_clock: bool,
}

#[derive(Clone, Copy)]
struct LoggedTransaction {
    process: Process,
    invoked: Time,
    completed: Time,
    /// Where its steps begin, and its outcome in the last two bits.
    steps: u64,
    /// So many were invoked before it.
    rank: u32,
    /// So many were invoked before it was over.
    over: u32,
}

impl LoggedTransaction {
    /// When it began and when it was over, by the order in which that was logged.
    fn places(&self) -> [u64; 2] {
        [2 * u64::from(self.rank) + 2, 2 * u64::from(self.over) + 1]
    }
}

/// How a transaction ended: an [`Outcome`] without what came with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OutcomeKind {
    Ok,
    Fail,
    Info,
}

/// A [`Step`] as the log keeps it: with its object by number.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct LoggedStep {
    pub(super) object: u32,
    pub(super) op: MicroOp,
}

/// A micro-operation: what one step does to its object.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum MicroOp {
    Append(i64),
    Write(i64),
    /// A read whose result is not known.
    UnansweredRead,
    Read(ObservedValue),
}

/// What a read returned: `[1, 2]` of a list, as a version of it, or `3` of a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum ObservedValue {
    /// A list.
    List(Version),
    /// A register.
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
            is_apart: false,
            has_clock: true,
        }
    }

    /// Those of a history.
    pub(super) fn of(kind: Kind, history: &History<Vec<Step>, Vec<Step>>) -> Self {
        let mut log = TransactionLog::new(kind);
        for transaction in history.operations() {
            let rank = log.invoke(transaction.process(), transaction.invoked());
            let (outcome, steps) = match transaction.outcome() {
                Outcome::Ok(did) => (OutcomeKind::Ok, did),
                Outcome::Fail(_) => (OutcomeKind::Fail, transaction.op()),
                Outcome::Info(_) => (OutcomeKind::Info, transaction.op()),
            };
            let completed = transaction.completed().unwrap_or_default();
            log.complete(rank, completed, outcome, steps);
        }
        log.finish();
        log
    }

    /// A transaction is invoked: the rank to complete it by. Until then its outcome is unknown, and
    /// so are its steps.
    pub(crate) fn invoke(&mut self, process: Process, invoked: Time) -> usize {
        let rank = self.indices().end;
        self.entries.push(LoggedTransaction {
            process,
            invoked,
            completed: invoked,
            steps: u64::MAX,
            rank,
            over: rank + 1,
        });
        rank as usize
    }

    /// Its outcome, with the steps of its completion; of its invocation where that has none.
    pub(crate) fn complete(
        &mut self,
        rank: usize,
        completed: Time,
        outcome: OutcomeKind,
        steps: &[Step],
    ) {
        let at = self.pack(steps);
        let over = self.indices().end;
        let entry = &mut self.entries[rank];
        (entry.completed, entry.over) = (completed, over);
        entry.steps = at << 2 | outcome as u64;
    }

    /// Where these steps begin from now on.
    fn pack(&mut self, steps: &[Step]) -> u64 {
        let logged: Vec<LoggedStep> = steps.iter().map(|step| self.packed(step)).collect();
        let at = self.steps.len() as u64;
        let steps = std::mem::take(&mut self.steps);
        self.steps = postcard::to_extend(&logged, steps).expect("numbers can be written");
        at
    }

    /// The same transactions with other steps, in which first values are told apart from what is
    /// written.
    pub(super) fn with_steps(
        &self,
        mut other: impl FnMut(u32, Vec<Step>) -> Vec<Step>,
    ) -> TransactionLog {
        let mut log = TransactionLog::new(self.kind);
        log.initial_contents = self.initial_contents.clone();
        log.entries.clone_from(&self.entries);
        log.is_apart = true;
        log.has_clock = self.has_clock;
        for index in self.indices() {
            let at = log.pack(&other(index, self.steps(index)));
            log.entries[index as usize].steps = at << 2 | self.outcome(index) as u64;
        }
        log.finish();
        log
    }

    /// Nothing more comes: they are put in order of invocation.
    pub(crate) fn finish(&mut self) {
        self.versions.iter_mut().for_each(Versions::finish);
        self.numbers = FxHashMap::default();
        self.sort();
    }

    fn sort(&mut self) {
        self.entries
            .sort_by_key(|entry| (entry.invoked, entry.rank));
    }

    /// What was logged first was first: where `has_times`, of equal times only. From then on times
    /// are numbers that say this order, and no times.
    pub(crate) fn order_by_places(&mut self, has_times: bool) {
        self.has_clock = false;
        let moment = |time: Time, place: u64| (if has_times { time.0 } else { 0 }, place);
        let moments = |entry: &LoggedTransaction| {
            let [begun, over] = entry.places();
            [moment(entry.invoked, begun), moment(entry.completed, over)]
        };
        let mut all: Vec<(u64, u64)> = self.entries.iter().flat_map(moments).collect();
        all.sort_unstable();
        for entry in &mut self.entries {
            let numbers = moments(entry).map(|moment| all.partition_point(|one| *one < moment));
            [entry.invoked, entry.completed] = numbers.map(|number| Time(number as u64));
        }
        self.sort();
    }

    fn packed(&mut self, step: &Step) -> LoggedStep {
        let object = self.number(step.name());
        let op = match step {
            Step::Append(_, value) => MicroOp::Append(*value),
            Step::Write(_, value) => MicroOp::Write(*value),
            Step::Read(_, None) => MicroOp::UnansweredRead,
            Step::Read(_, Some(seen)) => MicroOp::Read(match self.kind {
                Kind::RwRegister if seen.len() < 2 => ObservedValue::Value(seen.iter().next()),
                _ => ObservedValue::List(self.versions[object as usize].see(seen)),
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

/// What is known of a transaction, by its index.
impl TransactionLog {
    pub(super) fn kind(&self) -> Kind {
        self.kind
    }

    /// True where first values are told apart from what is written.
    pub(super) fn is_apart(&self) -> bool {
        self.is_apart
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn indices(&self) -> std::ops::Range<u32> {
        0..u32::try_from(self.len()).expect("transactions are numbered by u32")
    }

    /// The rank of its invocation in the file.
    pub(crate) fn rank(&self, index: usize) -> usize {
        self.entries[index].rank as usize
    }

    pub(super) fn process(&self, index: u32) -> Process {
        self.entries[index as usize].process
    }

    pub(super) fn invoked(&self, index: u32) -> Time {
        self.entries[index as usize].invoked
    }

    /// When it was over, if it certainly happened.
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

    /// Its steps: those of its completion where it has one with steps, else of its invocation.
    pub(super) fn logged_steps(&self, index: u32) -> Vec<LoggedStep> {
        let at = usize::try_from(self.entries[index as usize].steps >> 2);
        let bytes = at.ok().and_then(|at| self.steps.get(at..));
        let logged = postcard::take_from_bytes(bytes.unwrap_or(&[0]));
        logged.expect("we wrote it").0
    }

    /// The same with names.
    pub(super) fn steps(&self, index: u32) -> Vec<Step> {
        let logged = self.logged_steps(index).into_iter();
        logged
            .map(|LoggedStep { object, op }| {
                let name = self.name(object).clone();
                match op {
                    MicroOp::Append(value) => Step::Append(name, value),
                    MicroOp::Write(value) => Step::Write(name, value),
                    MicroOp::UnansweredRead => Step::Read(name, None),
                    MicroOp::Read(seen) => Step::Read(name, Some(self.elements(object, seen))),
                }
            })
            .collect()
    }

    pub(super) fn name(&self, object: u32) -> &Name {
        &self.names[object as usize]
    }

    /// The names of all objects that there were so far.
    pub(crate) fn names(&self) -> &[Name] {
        &self.names
    }

    /// What that object held at first, where somebody said so.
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
    fn what_goes_in_comes_out_in_order_of_invocation() {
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
    fn a_read_takes_the_same_however_long_the_list_is() {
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
