//! Selects the sink that stores and checks the events of each model.

use super::checks::{Bank, CheckSink, LongFork, TotalQueue, UniqueIds};
use super::file_state::FileState;
use super::initial::Initial;
use super::level::Level;
use super::log::LogSink;
use super::model_name::ModelName;
use super::object::ObjectSink;
use super::reading::InputError;
use super::transactions::Transactions;
use super::{CheckResult, EventError, UnsupportedOptions};
use crate::anomaly::Scope;
use crate::budget::Budget;
use crate::history::Event;
use crate::model::{
    AppendString, BinarySemaphore, CasRegister, Counter, FencedLock, FifoQueue, Mutex,
    ReentrantLock, Registers, Set, Stack, VersionedRegister,
};
use crate::transaction::{self, Kind};

/// Stores the events of one model, and checks them at the end.
pub(super) trait EventSink: Send {
    /// Validates the initial values, and stores them if necessary. Called once, before any event.
    fn set_initial(&mut self, initial: &Initial) -> Result<(), InputError>;

    /// Stores `event`, which ends on `line`. Its key is already separate from its value, and its
    /// values are interned.
    fn record(
        &mut self,
        file: &mut FileState,
        line: usize,
        event: &Event,
    ) -> Result<(), EventError>;

    /// Returns the keys that have an initial value but no operations.
    fn unused_keys(&self, initial: &Initial) -> Vec<String>;

    /// Checks the stored events.
    fn finish(self: Box<Self>, file: &mut FileState, budget: &Budget) -> CheckResult;
}

/// Creates an empty sink that checks `model` at `level`, or by default at its strictest level.
pub(super) fn sink_for(
    model: ModelName,
    level: Option<Level>,
) -> Result<Box<dyn EventSink>, UnsupportedOptions> {
    if let Some(level) = level.filter(|level| !level.fits(model)) {
        return Err(UnsupportedOptions::Level { model, level });
    }
    let isolation = match level {
        Some(Level::Isolation(isolation)) => isolation,
        Some(Level::Causal) => transaction::Level::StrongSessionCausal,
        _ => transaction::Level::StrictSerializable,
    };
    Ok(match model {
        ModelName::Register => ObjectSink::boxed(&CasRegister),
        ModelName::VersionedRegister => ObjectSink::boxed(&VersionedRegister),
        ModelName::Kv => ObjectSink::boxed(&AppendString),
        ModelName::Set => ObjectSink::boxed(&Set),
        ModelName::Queue => ObjectSink::boxed(&FifoQueue),
        ModelName::Stack => ObjectSink::boxed(&Stack),
        ModelName::Counter => ObjectSink::boxed(&Counter),
        ModelName::Mutex => ObjectSink::boxed(&BinarySemaphore),
        ModelName::OwnerAwareMutex => ObjectSink::boxed(&Mutex),
        ModelName::ReentrantLock => ObjectSink::boxed(&ReentrantLock),
        ModelName::FencedLock => ObjectSink::boxed(&FencedLock),
        ModelName::Registers => ObjectSink::boxed(&Registers),
        ModelName::ListAppend => Box::new(Transactions::new(Kind::ListAppend, isolation)),
        ModelName::RwRegister => Box::new(Transactions::new(Kind::RwRegister, isolation)),
        ModelName::Bank => CheckSink::boxed(|| Box::new(Bank::default())),
        ModelName::OverdraftBank => CheckSink::boxed(|| Box::new(Bank::with_overdrafts())),
        ModelName::LongFork => CheckSink::boxed(|| Box::new(LongFork::default())),
        ModelName::TotalQueue => CheckSink::boxed(|| Box::new(TotalQueue::default())),
        ModelName::UniqueIds => CheckSink::boxed(|| Box::new(UniqueIds::default())),
        ModelName::Log => LogSink::boxed(Scope::All),
    })
}
