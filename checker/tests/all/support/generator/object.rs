//! The requests and responses of each model's generator.

use std::collections::BTreeSet;

use ordeal_checker::model::{
    AnyOf, AppendOp, AppendRet, AppendString, BinarySemaphore, CasRegister, Counter, CounterOp,
    CounterRet, FencedLock, FifoQueue, Keyed, LockOp, LockRet, Mutex, PerKey, ReentrantLock,
    RegisterOp, RegisterRet, Registers, RegistersOp, SemaphoreOp, SequenceOp, SequenceRet, Set,
    SetOp, SetRet, Stack, VersionedOp, VersionedRegister, VersionedRet,
};

use super::super::{Random, Stutter};
use super::HistoryGenerator;

pub(crate) fn registers_with_cas() -> HistoryGenerator<CasRegister> {
    HistoryGenerator {
        model: CasRegister,
        request: |random, _| match random.below(3) {
            0 => RegisterOp::Read,
            1 => RegisterOp::Write(random.value(3)),
            _ => RegisterOp::Cas {
                expect: (!random.chance(4)).then(|| random.value(3)),
                new: random.value(3),
            },
        },
        response: |state, op, random| match op {
            RegisterOp::Read if random.chance(12) => RegisterRet::Value(None),
            _ => register_result(*state, *op),
        },
    }
}

/// Returns the result of `op` on a correct register that holds `state`.
pub(crate) fn register_result(state: Option<i64>, op: RegisterOp) -> RegisterRet {
    match op {
        RegisterOp::Read => RegisterRet::Value(state),
        RegisterOp::Write(_) | RegisterOp::WriteNil => RegisterRet::Written,
        RegisterOp::Cas { expect, .. } | RegisterOp::CasNil { expect } => {
            RegisterRet::Swapped(expect == state)
        }
    }
}

/// Like [`registers_with_cas`], but also writes and swaps in nil.
pub(crate) fn registers_emptied() -> HistoryGenerator<CasRegister> {
    HistoryGenerator {
        request: |random, _| match random.below(3) {
            0 => RegisterOp::Read,
            1 => RegisterOp::write(nil_or_number(random)),
            _ => RegisterOp::cas(nil_or_number(random), nil_or_number(random)),
        },
        ..registers_with_cas()
    }
}

fn nil_or_number(random: &mut Random) -> Option<i64> {
    (!random.chance(3)).then(|| random.value(2))
}

/// Writes only distinct values, so that the zone algorithm applies.
pub(crate) fn registers_of_distinct_values() -> HistoryGenerator<CasRegister> {
    HistoryGenerator {
        request: |random, invoked| {
            let new = i64::try_from(invoked).unwrap();
            let recent = random.value(invoked + 1) - 1;
            match random.below(3) {
                0 => RegisterOp::Read,
                1 => RegisterOp::Write(new),
                _ => RegisterOp::Cas {
                    expect: (recent >= 0).then_some(recent),
                    new,
                },
            }
        },
        ..registers_with_cas()
    }
}

/// Generates reads and writes, but no compare-and-sets.
pub(crate) fn generator_of_registers() -> HistoryGenerator<CasRegister> {
    HistoryGenerator {
        request: |random, _| match random.below(2) {
            0 => RegisterOp::Read,
            _ => RegisterOp::Write(random.value(3)),
        },
        ..registers_with_cas()
    }
}

pub(crate) fn registers_under_keys() -> HistoryGenerator<PerKey<u8, CasRegister>> {
    HistoryGenerator {
        model: PerKey::default(),
        request: |random, invoked| {
            let key = u8::try_from(random.below(2)).unwrap();
            Keyed::new(key, (registers_with_cas().request)(random, invoked))
        },
        response: |state, op, random| (registers_with_cas().response)(state, &op.op, random),
    }
}

fn sequence_request(random: &mut Random, invoked: u64) -> SequenceOp {
    let distinct = i64::try_from(invoked).unwrap();
    let value = if random.chance(4) {
        random.value(2)
    } else {
        distinct
    };
    [SequenceOp::Put(value), SequenceOp::Take][random.index(2)]
}

fn lock_request(random: &mut Random, _: u64) -> LockOp {
    let client = random.below(2);
    [LockOp::Acquire, LockOp::Release][random.index(2)](client)
}

pub(crate) fn append_strings() -> HistoryGenerator<AppendString> {
    HistoryGenerator {
        model: AppendString,
        request: |random, invoked| match random.below(4) {
            0 => AppendOp::Put(invoked.to_string()),
            1 => AppendOp::Append(invoked.to_string()),
            _ => AppendOp::Get,
        },
        response: |state, op, _| match op {
            AppendOp::Get => AppendRet::Value(state.clone()),
            _ => AppendRet::Done,
        },
    }
}

pub(crate) fn append_strings_of_few_values() -> HistoryGenerator<AppendString> {
    HistoryGenerator {
        request: |random, _| {
            let text = ["", "a", "b", "ab"][random.index(4)].to_owned();
            match random.below(4) {
                0 => AppendOp::Put(text),
                1 => AppendOp::Append(text),
                _ => AppendOp::Get,
            }
        },
        ..append_strings()
    }
}

pub(crate) fn append_strings_under_keys() -> HistoryGenerator<PerKey<u8, AppendString>> {
    HistoryGenerator {
        model: PerKey::default(),
        request: |random, invoked| {
            let key = u8::try_from(random.below(2)).unwrap();
            Keyed::new(key, (append_strings().request)(random, invoked))
        },
        response: |state, op, random| (append_strings().response)(state, &op.op, random),
    }
}

/// Adds and removes each element at most once, so that the set algorithm applies.
pub(crate) fn sets_of_distinct_elements() -> HistoryGenerator<Set> {
    HistoryGenerator {
        request: |random, invoked| {
            let new = i64::try_from(invoked).unwrap();
            match random.below(6) {
                0..3 => SetOp::Add(new),
                3 => SetOp::Remove(new - 1),
                4 => SetOp::Contains(random.value(invoked + 1)),
                _ => SetOp::Read,
            }
        },
        ..sets()
    }
}

pub(crate) fn sets() -> HistoryGenerator<Set> {
    HistoryGenerator {
        model: Set,
        request: |random, _| match random.below(5) {
            0 | 1 => SetOp::Add(random.value(3)),
            2 => SetOp::Remove(random.value(3)),
            3 => SetOp::Contains(random.value(3)),
            _ => SetOp::Read,
        },
        response: |state, op, _| match op {
            SetOp::Contains(element) => SetRet::Is(state.contains(element)),
            SetOp::Read => SetRet::Elements(state.clone()),
            _ => SetRet::Done,
        },
    }
}

pub(crate) fn queues() -> HistoryGenerator<FifoQueue> {
    HistoryGenerator {
        model: FifoQueue,
        request: sequence_request,
        response: |state, op, _| match op {
            SequenceOp::Put(_) => SequenceRet::Done,
            SequenceOp::Take => SequenceRet::Taken(state.front().copied()),
        },
    }
}

/// Enqueues only distinct values, so that the queue algorithm applies.
pub(crate) fn queues_of_distinct_values() -> HistoryGenerator<FifoQueue> {
    HistoryGenerator {
        model: FifoQueue,
        request: |random, invoked| match random.below(2) {
            0 => SequenceOp::Put(i64::try_from(invoked).unwrap()),
            _ => SequenceOp::Take,
        },
        response: |state, op, random| match op {
            SequenceOp::Put(_) => SequenceRet::Done,
            SequenceOp::Take if random.chance(8) => SequenceRet::Taken(state.back().copied()),
            SequenceOp::Take => SequenceRet::Taken(state.front().copied()),
        },
    }
}

pub(crate) fn stacks() -> HistoryGenerator<Stack> {
    HistoryGenerator {
        model: Stack,
        request: sequence_request,
        response: |state, op, _| match op {
            SequenceOp::Put(_) => SequenceRet::Done,
            SequenceOp::Take => SequenceRet::Taken(state.back().copied()),
        },
    }
}

pub(crate) fn counters() -> HistoryGenerator<Counter> {
    HistoryGenerator {
        model: Counter,
        request: |random, _| match random.below(2) {
            0 => CounterOp::Add(random.value(3)),
            _ => CounterOp::Read,
        },
        response: |state, op, _| match op {
            CounterOp::Add(_) => CounterRet::Added,
            CounterOp::Read => CounterRet::Value(*state),
        },
    }
}

pub(crate) fn locks() -> HistoryGenerator<Mutex> {
    HistoryGenerator {
        model: Mutex,
        request: lock_request,
        response: |_, _, _| LockRet::Done(None),
    }
}

pub(crate) fn semaphores() -> HistoryGenerator<BinarySemaphore> {
    HistoryGenerator {
        model: BinarySemaphore,
        request: |random, _| [SemaphoreOp::Acquire, SemaphoreOp::Release][random.index(2)],
        response: |_, _, _| (),
    }
}

pub(crate) fn reentrant_locks() -> HistoryGenerator<ReentrantLock> {
    HistoryGenerator {
        model: ReentrantLock,
        request: lock_request,
        response: |_, _, _| LockRet::Done(None),
    }
}

/// Occasionally omits the version from a response, or returns a wrong one.
pub(crate) fn versioned_registers() -> HistoryGenerator<VersionedRegister> {
    HistoryGenerator {
        model: VersionedRegister,
        request: |random, _| match random.below(3) {
            0 => VersionedOp::Read,
            1 => VersionedOp::Write(random.value(3)),
            _ => VersionedOp::Cas {
                expect: (!random.chance(4)).then(|| random.value(3)),
                new: random.value(3),
            },
        },
        response: |(version, value), op, random| {
            let reported = |version: i64, random: &mut Random| match random.below(8) {
                0 => None,
                1 => Some(version + 1),
                _ => Some(version),
            };
            match op {
                VersionedOp::Read => VersionedRet::Seen {
                    version: reported(*version, random),
                    value: *value,
                },
                VersionedOp::Cas { expect, .. } if expect != value => VersionedRet::Refused,
                VersionedOp::Write(_) | VersionedOp::Cas { .. } => VersionedRet::Changed {
                    version: reported(version + 1, random),
                },
            }
        },
    }
}

pub(crate) fn fenced_locks() -> HistoryGenerator<FencedLock> {
    HistoryGenerator {
        model: FencedLock,
        request: lock_request,
        response: |(_, largest), op, random| match op {
            LockOp::Acquire(_) => {
                let next = largest.map_or(0, |largest| largest + 1);
                LockRet::Done(Some(next - random.value(10) / 9))
            }
            LockOp::Release(_) => LockRet::Done(None),
        },
    }
}

pub(crate) fn transactions_on_registers() -> HistoryGenerator<Registers> {
    HistoryGenerator {
        model: Registers,
        request: |random, invoked| {
            let step = |random: &mut Random| match random.below(2) {
                0 => RegistersOp::Read(random.value(2)),
                _ => RegistersOp::Write(random.value(2), i64::try_from(invoked).unwrap()),
            };
            vec![step(random), step(random)]
        },
        response: |state, op, _| {
            let mut state = state.clone();
            let mut seen = Vec::new();
            for step in op {
                match step {
                    RegistersOp::Read(register) => seen.push(state.get(register).copied()),
                    RegistersOp::Write(register, value) => {
                        state.insert(*register, *value);
                    }
                }
            }
            seen
        },
    }
}

pub(crate) fn transactions_of_few_values() -> HistoryGenerator<Registers> {
    HistoryGenerator {
        request: |random, _| {
            let step = |random: &mut Random| match random.below(2) {
                0 => RegistersOp::Read(random.value(2)),
                _ => RegistersOp::Write(random.value(2), random.value(2)),
            };
            let count = 1 + random.below(3);
            (0..count).map(|_| step(random)).collect()
        },
        ..transactions_on_registers()
    }
}

pub(crate) fn nondeterministic_objects() -> HistoryGenerator<AnyOf<Stutter>> {
    HistoryGenerator {
        model: AnyOf(Stutter),
        request: |random, _| match random.below(2) {
            0 => CounterOp::Add(1 + random.value(2)),
            _ => CounterOp::Read,
        },
        response: |states: &BTreeSet<i64>, op, random| match op {
            CounterOp::Add(_) => CounterRet::Added,
            CounterOp::Read => {
                let index = random.index(states.len());
                CounterRet::Value(*states.iter().nth(index).unwrap() + random.value(9) / 8)
            }
        },
    }
}
