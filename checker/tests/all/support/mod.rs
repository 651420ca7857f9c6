//! Shared test support: a parser for history diagrams, and exhaustive search as an oracle.

mod dependencies;
pub(crate) mod files;
pub(crate) mod generator;
pub(crate) mod isolated;
pub(crate) mod levels;
#[path = "../../../benches/large/transactions.rs"]
pub(crate) mod many;
mod random;

pub(crate) mod starts;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

pub(crate) use random::Random;

use ordeal_checker::history::{
    History, HistoryBuilder, Operation, OperationId, Outcome, Process, Reason, Time,
};
use ordeal_checker::linearizability::Contradiction;
use ordeal_checker::model::{
    CounterOp, CounterRet, Model, Nondeterministic, RegisterOp, RegisterRet,
};

/// A model whose operations and results can be copied.
pub(crate) trait TestModel: Model<Op: Clone, Ret: Clone> {}

impl<M: Model<Op: Clone, Ret: Clone>> TestModel for M {}

/// Records the events of a history that must be well-formed.
pub(crate) trait Record<O, R> {
    fn begin(&mut self, process: u64, time: u64, op: O);
    fn end(&mut self, process: u64, time: u64, outcome: Outcome<R>);
}

impl<O, R> Record<O, R> for HistoryBuilder<O, R> {
    fn begin(&mut self, process: u64, time: u64, op: O) {
        self.invoke(Process(process), Time(time), op).unwrap();
    }

    fn end(&mut self, process: u64, time: u64, outcome: Outcome<R>) {
        let completed = self.complete(Process(process), Time(time), outcome);
        completed.unwrap();
    }
}

/// Returns a history in which one process performs `operations` sequentially.
pub(crate) fn sequential<O: Clone, R: Clone>(operations: &[(O, R)]) -> History<O, R> {
    let mut builder = HistoryBuilder::new();
    for (at, (op, ret)) in (0..).zip(operations) {
        builder.begin(1, 2 * at, op.clone());
        let outcome = Outcome::Ok(ret.clone());
        builder.end(1, 2 * at + 1, outcome);
    }
    builder.finish()
}

/// Copies `history` into `builder`. Adds `processes` to each process number, and maps each time
/// with `clock`.
pub(crate) fn copy_into<O: Clone, R: Clone>(
    mut builder: HistoryBuilder<O, R>,
    history: &History<O, R>,
    processes: u64,
    clock: fn(u64) -> u64,
) -> HistoryBuilder<O, R> {
    for one in history.operations() {
        let process = processes + one.process().0;
        builder.begin(process, clock(one.invoked().0), one.op().clone());
        if let Some(completed) = one.completed() {
            builder.end(process, clock(completed.0), one.outcome().clone());
        }
    }
    builder
}

/// Returns the name, the path and the validity of each diagram in a `directory` of the corpus.
/// Asserts that there are `pairs` of them, each a valid history and its invalid counterpart.
pub(crate) fn diagrams(directory: &str, pairs: usize) -> Vec<(String, PathBuf, bool)> {
    let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/corpus");
    let paths = files::within(&corpus.join(directory));
    let [valid, invalid] = [".ok.txt", ".bad.txt"].map(|suffix| {
        let named = paths.iter().filter_map(|path| {
            let name = path.file_name()?.to_str()?.strip_suffix(suffix)?;
            Some((name.to_owned(), path.clone(), suffix == ".ok.txt"))
        });
        Vec::from_iter(named)
    });
    let names = [&valid, &invalid].map(|all| BTreeSet::from_iter(all.iter().map(|one| &one.0)));
    assert_eq!((&names[0], names[0].len()), (&names[1], pairs));
    [valid, invalid].concat()
}

pub(crate) type RegisterHistory = History<RegisterOp, RegisterRet>;

/// Asserts that the file at `path` contains `text`. `INSTA_UPDATE=always` rewrites it instead.
pub(crate) fn assert_file(path: &Path, text: &str) {
    if std::env::var("INSTA_UPDATE").is_ok_and(|mode| mode == "always") {
        fs::write(path, text).unwrap();
    }
    let expected = fs::read_to_string(path).unwrap_or_default();
    assert_eq!(text, expected, "{path:?}: accept with INSTA_UPDATE=always");
}

/// Calls [`assert_file`] for the golden file next to `drawing`.
pub(crate) fn assert_golden(drawing: &Path, actual: &str) {
    let name = drawing.to_string_lossy();
    assert_file(name.replace(".bad.txt", ".expected.txt").as_ref(), actual);
}

/// Parses an operation and its result from its label in a diagram and its process number.
pub(crate) type Reader<O, R> = fn(&str, u64) -> (O, R);

/// Parses a diagram of a register. The labels are `read → 1`, `read → nil`, `write 1`, `cas 1→2`
/// (swapped) and `cas 1→2 no` (not swapped).
pub(crate) fn parse_diagram(text: &str) -> RegisterHistory {
    parse_diagram_with(text, register)
}

/// Parses a diagram with one line per process and one column per time unit.
///
/// `├── write 1 ──┤` completed, `├── write 1 ─ ─ ▸` is indeterminate, and `├── write 1 failed ──┤`
/// failed.
pub(crate) fn parse_diagram_with<O, R>(text: &str, read: Reader<O, R>) -> History<O, R> {
    let mut history = HistoryBuilder::new();
    for line in text.lines() {
        let line = line.split('#').next().unwrap_or_default();
        let Some((name, spans)) = line.trim().split_once(' ') else {
            continue;
        };
        let process = name.trim_start_matches('p').parse().expect(name);
        let (mut label, mut begun) = (String::new(), 0);
        for (column, character) in (0..).zip(spans.chars()) {
            match character {
                '├' => (label, begun) = (String::new(), column),
                '┤' | '▸' => {
                    let tokens = label.replace('─', " ");
                    let tokens = tokens.split_whitespace().collect::<Vec<_>>().join(" ");
                    let failed = tokens.strip_suffix(" failed");
                    let (op, ret) = read(failed.unwrap_or(&tokens), process);
                    let outcome = failed.map(|_| Outcome::Fail(Reason("marked as failed".into())));
                    history.begin(process, begun, op);
                    if character == '┤' {
                        history.end(process, column, outcome.unwrap_or(Outcome::Ok(ret)));
                    }
                }
                character => label.push(character),
            }
        }
    }
    history.finish()
}

/// Parses an integer or `nil`.
pub(crate) fn value(word: &str) -> Option<i64> {
    (word != "nil").then(|| word.parse().expect(word))
}

pub(crate) fn register(tokens: &str, _: u64) -> (RegisterOp, RegisterRet) {
    let tokens: Vec<&str> = tokens.split(' ').collect();
    match tokens[..] {
        ["read", "→", seen] => (RegisterOp::Read, RegisterRet::Value(value(seen))),
        ["write", new] => (RegisterOp::write(value(new)), RegisterRet::Written),
        ["cas", pair, ..] => {
            let (expect, new) = pair.split_once('→').expect("cas 1→2");
            let (expect, new) = (value(expect), value(new));
            let swapped = RegisterRet::Swapped(tokens.last() != Some(&"no"));
            (RegisterOp::cas(expect, new), swapped)
        }
        _ => panic!("not an operation: {tokens:?}"),
    }
}

/// Returns true if `history` is linearizable, by trying every order of each key. It has no
/// optimizations, so that it can serve as an oracle.
pub(crate) fn exhaustive<M: Model>(model: &M, history: &History<M::Op, M::Ret>) -> bool {
    let operations = history.operations().iter();
    let keys: BTreeSet<M::Key> = operations.map(|op| model.key(op.op())).collect();
    keys.iter().all(|key| exhaustive_on(model, history, key))
}

/// Returns true if the operations on `key` are linearizable, by trying every order.
pub(crate) fn exhaustive_on<M: Model>(
    model: &M,
    history: &History<M::Op, M::Ret>,
    key: &M::Key,
) -> bool {
    fn extend<M: Model>(
        model: &M,
        history: &History<M::Op, M::Ret>,
        state: &M::State,
        done: u64,
    ) -> bool {
        let operations = history.operations();
        let is_done = |place: usize| done >> place & 1 == 1;
        let is_left = |place: &usize| operations[*place].returned().is_some() && !is_done(*place);
        if !(0..operations.len()).any(|place| is_left(&place)) {
            return true;
        }
        (0..operations.len()).any(|place| {
            let operation = &operations[place];
            if is_done(place) || matches!(operation.outcome(), Outcome::Fail(_)) {
                return false;
            }
            let is_late = (0..operations.len())
                .filter(is_left)
                .any(|other| operations[other].precedes(operation));
            !is_late
                && model
                    .step(state, operation.op(), operation.outcome().ok())
                    .is_some_and(|next| extend(model, history, &next, done | 1 << place))
        })
    }
    let others = history.operations().iter();
    let others = others.filter(|op| model.key(op.op()) != *key);
    let others = others.fold(0, |others, op| others | 1 << op.id().0);
    extend(model, history, &model.init(), others)
}

/// Returns true if `order` is a linearization of one key: it produces the recorded results,
/// respects real time, and includes every completed operation on that key.
pub(crate) fn replays<M: Model>(
    model: &M,
    history: &History<M::Op, M::Ret>,
    order: &[OperationId],
) -> bool {
    let mut state = model.init();
    for (rank, id) in order.iter().enumerate() {
        let operation = history.get(*id);
        let mut later = order[rank + 1..].iter();
        let next = model.step(&state, operation.op(), operation.outcome().ok());
        let Some(next) = next else { return false };
        let is_misplaced = later.any(|it| it == id || history.get(*it).precedes(operation));
        if is_misplaced || matches!(operation.outcome(), Outcome::Fail(_)) {
            return false;
        }
        state = next;
    }
    let key_of = |id: OperationId| model.key(history.get(id).op());
    let is_whole = |key: &M::Key| {
        let operations = history.operations().iter();
        let known = operations.filter(|op| op.returned().is_some());
        let mut known = known.map(Operation::id).filter(|id| key_of(*id) == *key);
        known.all(|id| order.contains(&id))
    };
    // An order covers only one key. An empty order belongs to a key without completed operations.
    match order.first() {
        Some(first) => is_whole(&key_of(*first)),
        None => history
            .operations()
            .iter()
            .any(|op| is_whole(&key_of(op.id()))),
    }
}

/// Returns the history in which only the operations in `needed` keep their times and results, up to
/// the time `until`. Every other operation that satisfies `concerns` and was invoked by then may
/// take effect at any time, or never.
pub(crate) fn with_only<O: Clone, R: Clone>(
    history: &History<O, R>,
    concerns: impl Fn(&O) -> bool,
    needed: &[OperationId],
    until: Time,
) -> History<O, R> {
    let mut builder = HistoryBuilder::new();
    for operation in history.operations() {
        let is_out = operation.invoked() > until
            || matches!(operation.outcome(), Outcome::Fail(_))
            || !concerns(operation.op());
        if is_out {
            continue;
        }
        // Give each operation its own process, so that any of them can become indeterminate.
        let process = operation.id().0 as u64;
        let is_needed = needed.contains(&operation.id());
        let invoked = if is_needed { operation.invoked().0 } else { 0 };
        builder.begin(process, invoked, operation.op().clone());
        if let Some(at) = operation.returned().filter(|at| is_needed && *at <= until) {
            builder.end(process, at.0, operation.outcome().clone());
        }
    }
    builder.finish()
}

/// Asserts by exhaustive search that `contradiction` is sufficient and minimal.
pub(crate) fn assert_minimal<M: TestModel>(
    model: &M,
    history: &History<M::Op, M::Ret>,
    contradiction: &Contradiction,
    context: &str,
) {
    let search = |history: &_| exhaustive(model, history);
    assert_minimal_by(search, model, history, contradiction, context);
}

/// Asserts that `contradiction` is sufficient and minimal, using `search` to decide whether a
/// history is linearizable.
pub(crate) fn assert_minimal_by<M: TestModel>(
    search: impl Fn(&History<M::Op, M::Ret>) -> bool,
    model: &M,
    history: &History<M::Op, M::Ret>,
    contradiction: &Contradiction,
    context: &str,
) {
    let early = contradiction.early.iter().flat_map(|e| &e.operations);
    let needed = contradiction.minimal.iter().chain(early);
    let needed: Vec<OperationId> = needed.map(|t| t.operation).collect();
    let key = model.key(history.get(needed[0]).op());
    let concerns = |op: &M::Op| model.key(op) == key;
    let is_explained =
        |needed: &[OperationId]| search(&with_only(history, concerns, needed, contradiction.until));
    let context = format!("{context}: {contradiction:?}");
    assert!(!is_explained(&needed), "a valid order exists: {context}");
    assert!(contradiction.is_minimal, "not minimal: {context}");
    for left in contradiction.minimal.iter().map(|t| &t.operation) {
        let fewer: Vec<_> = needed.iter().filter(|id| *id != left).copied().collect();
        assert!(is_explained(&fewer), "{left:?} is unnecessary: {context}");
    }
}

/// A counter that may apply each addition once or twice.
#[derive(Clone, Default)]
pub(crate) struct Stutter;

impl Nondeterministic for Stutter {
    type Op = CounterOp;
    type Ret = CounterRet;
    type State = i64;
    type Key = ();

    fn init(&self) -> Vec<i64> {
        vec![0]
    }

    fn step(&self, state: &i64, op: &CounterOp, ret: Option<&CounterRet>) -> Vec<i64> {
        match (op, ret) {
            (CounterOp::Add(by), _) => vec![state + by, state + 2 * by],
            (CounterOp::Read, Some(CounterRet::Value(seen))) if seen != state => Vec::new(),
            (CounterOp::Read, _) => vec![*state],
        }
    }

    fn key(&self, _: &CounterOp) {}
}

/// Returns true if `ORDEAL_SEEDS=all` requests the full tests instead of the quick ones.
fn is_thorough() -> bool {
    std::env::var("ORDEAL_SEEDS").is_ok_and(|seeds| seeds == "all")
}

/// Returns the size of an input: `full` with `ORDEAL_SEEDS=all`, and `quick` otherwise.
pub(crate) fn size<T>(quick: T, full: T) -> T {
    if is_thorough() { full } else { quick }
}

/// Returns the seeds to test: the first fortieth of `all` by default, or those that `ORDEAL_SEEDS`
/// selects (`all`, or a range such as `7..100`).
pub(crate) fn seeds(all: std::ops::Range<u64>) -> std::ops::Range<u64> {
    match std::env::var("ORDEAL_SEEDS").as_deref() {
        Err(_) => all.start..all.start + (all.end - all.start).div_ceil(40),
        Ok("all") => all,
        Ok(range) => range
            .split_once("..")
            .and_then(|(from, to)| Some(from.parse().ok()?..to.parse().ok()?))
            .unwrap_or_else(|| panic!("ORDEAL_SEEDS must be `all` or FROM..TO, got {range:?}")),
    }
}
