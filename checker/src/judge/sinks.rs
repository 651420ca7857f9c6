//! Where the events of each model go.

use super::EventSink;
use super::checks::{Bank, CheckSink, LongFork, TotalQueue, UniqueIds};
use super::level::{Level, NoSuchLevel};
use super::model_name::ModelName;
use super::object_record::{JudgeSettings, WHOLE};
use super::transactions::Transactions;
use crate::model::{
    AppendString, BinarySemaphore, CasRegister, Counter, FencedLock, FifoQueue, Mutex,
    ReentrantLock, Registers, Set, Stack, VersionedRegister,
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
    if model == ModelName::Registers {
        settings.keys = WHOLE;
    }
    Ok(match model {
        ModelName::Register => settings.sink(CasRegister),
        ModelName::VersionedRegister => settings.sink(VersionedRegister),
        ModelName::Kv => settings.sink(AppendString),
        ModelName::Set => settings.sink(Set),
        ModelName::Queue => settings.sink(FifoQueue),
        ModelName::Stack => settings.sink(Stack),
        ModelName::Counter => settings.sink(Counter),
        ModelName::Mutex => settings.sink(BinarySemaphore),
        ModelName::OwnerAwareMutex => settings.sink(Mutex),
        ModelName::ReentrantLock => settings.sink(ReentrantLock),
        ModelName::FencedLock => settings.sink(FencedLock),
        ModelName::Registers => settings.sink(Registers),
        ModelName::ListAppend => Box::new(Transactions::new(Kind::ListAppend, isolation)),
        ModelName::RwRegister => Box::new(Transactions::new(Kind::RwRegister, isolation)),
        ModelName::Bank => Box::new(CheckSink::new::<Bank>()),
        ModelName::OverdraftBank => Box::new(CheckSink::of(|| Box::new(Bank::with_debts()))),
        ModelName::LongFork => Box::new(CheckSink::new::<LongFork>()),
        ModelName::TotalQueue => Box::new(CheckSink::new::<TotalQueue>()),
        ModelName::UniqueIds => Box::new(CheckSink::new::<UniqueIds>()),
    })
}
