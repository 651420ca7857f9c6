//! Simulates stores that give one guarantee and nothing more.

use ordeal_checker::check::{Level, ModelName};
use ordeal_checker::history::EventKind;

use super::definition::applied;
use super::script::{Action, Op, issue, pick};
use crate::support::Random;

/// Sets of operations, as bits.
#[derive(Clone, Copy, Default)]
struct Session {
    written: u64,
    read: u64,
    /// The writes that the next read must see.
    required: u64,
}

fn members(bits: u64) -> impl Iterator<Item = usize> {
    (0..64).filter(move |at| bits >> at & 1 == 1)
}

/// Returns the writes that decide a read of `key`, among the `visible` ones. The last writer wins.
fn winners(ops: &[Op], key: u64, visible: u64) -> u64 {
    let element = |at: usize| match ops[at].action {
        Action::Add(element) | Action::Remove(element) => Some(element),
        _ => None,
    };
    let mut winners: Vec<usize> = Vec::new();
    for at in members(visible).filter(|at| ops[*at].key == key) {
        winners.retain(|other| element(*other) != element(at));
        winners.push(at);
    }
    winners.iter().map(|at| 1 << at).sum()
}

/// Returns a history that satisfies `level`. A read sees the writes that the level requires, and a
/// random subset of the others.
pub(super) fn history(
    level: Level,
    model: ModelName,
    deletes: bool,
    random: &mut Random,
) -> Vec<Op> {
    let (mut processes, mut sessions) = ([0, 1, 2], vec![Session::default(); 300]);
    // For each write, the writes that its readers must see.
    let (mut ops, mut needs, mut effective) = (Vec::new(), Vec::new(), 0);
    let initial = initial(model);
    for at in 0..24 {
        let mut op = issue(&mut processes, random.below(2), initial.clone(), random);
        let session = &mut sessions[usize::try_from(op.process).unwrap()];
        let mut visible = session.required | effective & random.next() & random.next();
        let implied = |writes| members(writes).fold(0, |all, at| all | needs[at]);
        for _ in 0..at {
            visible |= implied(winners(&ops, op.key, visible));
        }
        let observed = winners(&ops, op.key, visible);
        let result = members(observed).fold(initial.clone(), |s, at| applied(&s, &ops[at].action));
        op.action = match (&result, random.below(10)) {
            (Action::Elements(_), 0) if deletes => {
                Action::Remove(pick(&Vec::from_iter(0..=at), random))
            }
            (Action::Elements(_), 0..4) => Action::Add(at),
            (_, 0) if deletes => Action::Write(None),
            (_, 0..4) => Action::Write(Some(at)),
            (Action::Read(seen), 4) => Action::Cas(*seen, at, true),
            _ => result,
        };
        if !op.action.writes() || matches!(op.action, Action::Cas(..)) {
            let is_ok = op.outcome != EventKind::Fail;
            session.read |= if is_ok { observed } else { 0 };
            session.required |= implied(session.read);
        }
        let is_applied =
            op.outcome == EventKind::Ok || op.outcome == EventKind::Info && random.chance(2);
        let own = u64::from(op.action.writes() && is_applied) << at;
        (effective, session.written) = (effective | own, session.written | own);
        if matches!(level, Level::ReadYourWrites | Level::Causal) {
            session.required |= own;
        }
        needs.push(match level {
            Level::ReadYourWrites => 0,
            Level::MonotonicReads => own,
            Level::MonotonicWrites => session.written,
            Level::WritesFollowReads => session.read | own,
            _ => session.required,
        });
        ops.push(op);
    }
    ops
}

/// Returns the result of a read before any write.
pub(super) fn initial(model: ModelName) -> Action {
    match model {
        ModelName::Set => Action::Elements(Vec::new()),
        ModelName::Counter => Action::Read(Some(0)),
        ModelName::Kv => Action::Get(String::new()),
        _ => Action::Read(None),
    }
}

/// Returns `count` operations on one key, followed by two final reads. Before those, every replica
/// applies the acknowledged writes and the same indeterminate ones, in one random order. If
/// `is_faulty`, a replica may also drop a write, apply one twice, or apply a failed one.
pub(super) fn converging(
    model: ModelName,
    count: u64,
    is_faulty: bool,
    random: &mut Random,
) -> Vec<Op> {
    let (mut processes, mut ops, mut log) = ([0, 1, 2], Vec::new(), Vec::new());
    for _ in 0..count {
        let (number, text) = (
            pick(&[-2, 1, 2, 5], random),
            pick(&["a", "b", "ab"], random),
        );
        let action = match (model, random.below(6)) {
            (_, 0) => initial(model),
            (ModelName::Register, 1) => Action::Write(None),
            (ModelName::Register, 2) => Action::Cas(Some(1), number, random.chance(2)),
            (ModelName::Register, _) => Action::Write(Some(number)),
            (ModelName::Set, 1) => Action::Remove(number),
            (ModelName::Kv, 1) => Action::Put(text.to_owned()),
            (ModelName::Kv, _) => Action::Append(text.to_owned()),
            _ => Action::Add(number),
        };
        let op = issue(&mut processes, 0, action, random);
        let times = match op.outcome {
            _ if is_faulty && random.chance(3) => random.below(3),
            EventKind::Info => random.below(2),
            outcome => u64::from(outcome == EventKind::Ok),
        };
        for _ in 0..times {
            let at = usize::try_from(random.below(log.len() as u64 + 1)).unwrap();
            log.insert(at, op.action.clone());
        }
        ops.push(op);
    }
    for process in [1_000, 1_001] {
        log.pop_if(|_| is_faulty && random.chance(6));
        ops.push(Op {
            process,
            key: 0,
            action: log
                .iter()
                .fold(initial(model), |s, write| applied(&s, write)),
            outcome: EventKind::Ok,
            is_final: true,
        });
    }
    ops
}
