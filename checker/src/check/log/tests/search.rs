//! Decides by exhaustive search whether a correct system could have produced a small history. It
//! tries every set of committed operations, every offset for their messages, and every order in
//! which they could have committed.

use std::collections::{BTreeMap, BTreeSet};

use super::simulation::{Call, Form, KEYS, Pair, Step};
use crate::history::EventKind;

/// The message at each offset of each key.
type Logs = [BTreeMap<u64, u64>; KEYS];

/// Returns true if some logs and some order explain `calls`.
pub(super) fn is_possible(form: Form, calls: &[Call]) -> bool {
    let unknown =
        Vec::from_iter((0..calls.len()).filter(|at| calls[*at].outcome == EventKind::Info));
    (0..1_u32 << unknown.len()).any(|chosen| {
        let is_committed = |at: usize| match unknown.iter().position(|one| *one == at) {
            Some(bit) => chosen & (1 << bit) != 0,
            None => calls[at].outcome == EventKind::Ok,
        };
        let committed = (0..calls.len()).filter(|at| is_committed(*at));
        let search = Search {
            form,
            calls,
            committed: committed.map(|at| &calls[at]).collect(),
        };
        let sends = Vec::from_iter(search.committed.iter().flat_map(|call| sends(call)));
        search.can_order(0, None) && search.can_place(&sends, &mut Logs::default())
    })
}

fn sends(call: &Call) -> impl Iterator<Item = (usize, u64, Option<u64>)> {
    call.steps.iter().filter_map(|step| match step {
        Step::Send(key, message, offset) => Some((*key, *message, *offset)),
        _ => None,
    })
}

/// Returns the key and the result of each poll in `call`.
fn polls(call: &Call) -> Vec<(usize, &[Pair])> {
    let mut all = Vec::new();
    for step in &call.steps {
        match step {
            Step::Fetch(key, _, pairs) => all.push((*key, &pairs[..])),
            Step::Consume(batches) => all.extend(batches.iter().map(|(key, it)| (*key, &it[..]))),
            _ => {}
        }
    }
    all
}

/// Returns true if `pairs` are the first entries of `log` from the offset `start`.
fn is_run(log: &BTreeMap<u64, u64>, start: u64, pairs: &[Pair]) -> bool {
    let entries = log
        .range(start..)
        .map(|(offset, message)| (*offset, *message));
    entries.take(pairs.len()).eq(pairs.iter().copied())
}

struct Search<'c> {
    form: Form,
    calls: &'c [Call],
    committed: Vec<&'c Call>,
}

impl Search<'_> {
    /// Returns true if `sends` can be added to `logs` so that they explain the history.
    fn can_place(&self, sends: &[(usize, u64, Option<u64>)], logs: &mut Logs) -> bool {
        let Some((&(key, message, receipt), rest)) = sends.split_first() else {
            return self.explains(logs);
        };
        let polled = self
            .calls
            .iter()
            .flat_map(polls)
            .filter(|(own, _)| *own == key);
        let mut polled = polled.flat_map(|(_, pairs)| pairs);
        let known = receipt.or(polled
            .find(|(_, own)| *own == message)
            .map(|(offset, _)| *offset));
        known
            .map_or(0..=OFFSET_MAX, |offset| offset..=offset)
            .any(|offset| {
                if logs[key].contains_key(&offset) {
                    return false;
                }
                logs[key].insert(offset, message);
                let is_possible = self.can_place(rest, logs);
                logs[key].remove(&offset);
                is_possible
            })
    }

    /// Returns true if every poll and every client's sends agree with `logs`.
    fn explains(&self, logs: &Logs) -> bool {
        // The offset after the last poll and the last send of each process and key.
        let (mut positions, mut sent) = (BTreeMap::new(), BTreeMap::new());
        for call in self.calls {
            let is_committed = self.committed.iter().any(|one| one.invoked == call.invoked);
            let mut reached = positions.clone();
            for (key, pairs) in polls(call)
                .into_iter()
                .filter(|(_, pairs)| !pairs.is_empty())
            {
                let start = match call.steps[0] {
                    Step::Fetch(_, start, _) => start.unwrap_or(0),
                    _ => *reached.get(&(call.process, key)).unwrap_or(&pairs[0].0),
                };
                if !is_run(&logs[key], start, pairs) {
                    return false;
                }
                reached.insert((call.process, key), pairs[pairs.len() - 1].0 + 1);
            }
            if !is_committed {
                continue;
            }
            positions = reached;
            if let Step::Assign(keys) = &call.steps[0] {
                for map in [&mut positions, &mut sent] {
                    map.retain(|(process, key), _| *process != call.process || keys.contains(key));
                }
            }
            for (key, message, _) in sends(call) {
                let (offset, _) = logs[key].iter().find(|(_, own)| **own == message).unwrap();
                if sent.insert((call.process, key), offset + 1) > Some(*offset) {
                    return false;
                }
            }
        }
        self.form == Form::Keyed || self.is_consumed(logs)
    }

    /// Returns true if consumers received every acknowledged message, and a prefix of each log.
    fn is_consumed(&self, logs: &Logs) -> bool {
        let acknowledged = self
            .calls
            .iter()
            .filter(|call| call.outcome == EventKind::Ok);
        let pairs = acknowledged
            .clone()
            .flat_map(polls)
            .flat_map(|(_, pairs)| pairs);
        let seen: BTreeSet<u64> = pairs.map(|(_, message)| *message).collect();
        let is_prefix = |log: &BTreeMap<u64, u64>| {
            let mut rest = log.values().skip_while(|message| seen.contains(message));
            rest.all(|message| !seen.contains(message))
        };
        let mut sent = acknowledged.flat_map(sends);
        logs.iter().all(is_prefix) && sent.all(|(_, message, _)| seen.contains(&message))
    }

    /// Returns true if the remaining operations can commit after those in the bitmask `done`, which
    /// left the committed offset at `offset`.
    fn can_order(&self, done: u32, offset: Option<u64>) -> bool {
        let all = (0..).zip(self.committed.iter().copied());
        let (earlier, left): (Vec<(u32, _)>, Vec<_>) =
            all.partition(|(at, _)| done & (1 << at) != 0);
        let visible = Vec::from_iter(earlier.iter().flat_map(|(_, call)| sends(call)));
        let may_be_next = |call: &Call| {
            let is_earlier =
                |one: &Call| one.outcome == EventKind::Ok && one.completed < call.invoked;
            let mut polled = polls(call).into_iter().flat_map(|(_, pairs)| pairs);
            let is_allowed = match &call.steps[0] {
                Step::Committed(_, read) => *read == offset,
                Step::Fetch(key, None, pairs) => {
                    visible.iter().filter(|(own, ..)| own == key).count() == pairs.len()
                }
                _ => true,
            };
            is_allowed
                && !left.iter().any(|(_, other)| is_earlier(other))
                && polled.all(|(_, message)| visible.iter().any(|(_, own, _)| own == message))
        };
        left.is_empty()
            || left
                .iter()
                .filter(|(_, call)| may_be_next(call))
                .any(|(at, call)| {
                    let committed = match call.steps[0] {
                        Step::Commit(_, committed) => Some(committed),
                        _ => None,
                    };
                    self.can_order(done | 1 << at, offset.max(committed))
                })
    }
}

/// An offset that leaves room for every message after those that a small history reports.
const OFFSET_MAX: u64 = 16;
