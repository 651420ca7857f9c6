//! How the events of each model are read.

use super::EventSink;
use super::checks::{Bank, CheckSink, LongFork, TotalQueue, UniqueIds};
use super::initial_rules as rules;
use super::level::{Level, NoSuchLevel};
use super::model_name::ModelName;
use super::object::{EventDecoder, ReadOp, ReadRet};
use super::object_record::{JudgeSettings, WHOLE};
use super::reading::{
    append_op, append_ret, counter_op, counter_ret, fenced_ret, is_nil_read, lock_op, register_op,
    register_ret, registers_op, registers_ret, semaphore_op, sequence_op, sequence_ret, set_op,
    set_ret, twice, versioned_op, versioned_ret,
};
use super::transactions::Transactions;
use crate::model::{
    AppendString, BinarySemaphore, CasRegister, Counter, FencedLock, FifoQueue, LockOp, LockRet,
    Mutex, ReentrantLock, Registers, Set, Stack, VersionedRegister,
};
use crate::transaction::{self, Kind};

/// Nothing read of it yet.
pub(super) fn sink_for(
    model: ModelName,
    mut settings: JudgeSettings,
) -> Result<Box<dyn EventSink>, NoSuchLevel> {
    if let Some(level) = settings.level.filter(|level| !level.fits(model)) {
        return Err(NoSuchLevel { model, level });
    }
    let isolation = match settings.level {
        Some(Level::Isolation(isolation)) => isolation,
        _ => transaction::Level::StrictSerializable,
    };
    let held: ReadRet<LockOp, LockRet> = |_, _| Ok(LockRet::Done(None));
    let lock = |ret| EventDecoder {
        has_owners: true,
        ..plain(lock_op, ret)
    };
    let set = EventDecoder {
        flaw: twice,
        lacks_result: is_nil_read,
        ..plain(set_op, set_ret)
    };
    let sequence = plain(sequence_op, sequence_ret);
    if model == ModelName::Registers {
        settings.keys = WHOLE;
    }
    Ok(match model {
        ModelName::Register => settings.sink(
            CasRegister,
            rules::REGISTER,
            plain(register_op, register_ret),
        ),
        ModelName::VersionedRegister => settings.sink(
            VersionedRegister,
            rules::VERSIONED,
            plain(versioned_op, versioned_ret),
        ),
        ModelName::Kv => settings.sink(AppendString, rules::STRING, plain(append_op, append_ret)),
        ModelName::Set => settings.sink(Set, rules::SET, set),
        ModelName::Queue => settings.sink(FifoQueue, rules::QUEUE, sequence),
        ModelName::Stack => settings.sink(Stack, rules::STACK, sequence),
        ModelName::Counter => {
            settings.sink(Counter, rules::COUNTER, plain(counter_op, counter_ret))
        }
        ModelName::Mutex => settings.sink(
            BinarySemaphore,
            rules::SEMAPHORE,
            plain(semaphore_op, |_, _| Ok(())),
        ),
        ModelName::OwnerAwareMutex => settings.sink(Mutex, rules::MUTEX, lock(held)),
        ModelName::ReentrantLock => settings.sink(ReentrantLock, rules::MUTEX, lock(held)),
        ModelName::FencedLock => settings.sink(FencedLock, rules::FENCED, lock(fenced_ret)),
        ModelName::Registers => settings.sink(
            Registers,
            rules::REGISTERS,
            plain(registers_op, registers_ret),
        ),
        ModelName::ListAppend => Box::new(Transactions::new(Kind::ListAppend, isolation)),
        ModelName::RwRegister => Box::new(Transactions::new(Kind::RwRegister, isolation)),
        ModelName::Bank => Box::new(CheckSink::new::<Bank>()),
        ModelName::OverdraftBank => Box::new(CheckSink::of(|| Box::new(Bank::with_debts()))),
        ModelName::LongFork => Box::new(CheckSink::new::<LongFork>()),
        ModelName::TotalQueue => Box::new(CheckSink::new::<TotalQueue>()),
        ModelName::UniqueIds => Box::new(CheckSink::new::<UniqueIds>()),
    })
}

/// Reads events by these two alone.
fn plain<O, R>(op: ReadOp<O>, ret: ReadRet<O, R>) -> EventDecoder<O, R> {
    EventDecoder {
        op,
        ret,
        flaw: |_| None,
        lacks_result: |_| false,
        has_owners: false,
    }
}
