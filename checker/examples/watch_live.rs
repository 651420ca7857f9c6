//! Checks concurrent clients while they run: `cargo run --example watch_live`
//!
//! The register keeps its current and its previous value. In the faulty configuration, reads return
//! the previous one, and the monitor stops the clients as soon as that is a certain violation.

use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;

use ordeal_checker::budget::Budget;
use ordeal_checker::finding::Validity;
use ordeal_checker::history::{Outcome, Process, Time};
use ordeal_checker::linearizability::{Linearizability, Monitor, MonitorError};
use ordeal_checker::model::{CasRegister, RegisterOp, RegisterRet};

const CLIENTS: u64 = 3;
const ROUNDS: u64 = 200;

/// The system under test.
struct Register {
    copies: Mutex<Copies>,
    /// True if reads return the current value, and false if they return the previous one.
    is_fresh: bool,
}

#[derive(Default)]
struct Copies {
    newest: Option<i64>,
    /// The value before the latest write.
    older: Option<i64>,
}

impl Register {
    fn new(is_fresh: bool) -> Self {
        let copies = Mutex::default();
        Register { copies, is_fresh }
    }

    fn apply(&self, op: RegisterOp) -> RegisterRet {
        let mut copies = lock(&self.copies);
        match op {
            RegisterOp::Write(value) => {
                copies.older = copies.newest.replace(value);
                RegisterRet::Written
            }
            RegisterOp::Read if self.is_fresh => RegisterRet::Value(copies.newest),
            RegisterOp::Read => RegisterRet::Value(copies.older),
            RegisterOp::Cas { expect, new } => {
                let swapped = copies.newest == expect;
                if swapped {
                    copies.older = copies.newest.replace(new);
                }
                RegisterRet::Swapped(swapped)
            }
            RegisterOp::WriteNil | RegisterOp::CasNil { .. } => {
                unreachable!("the clients never write nil")
            }
        }
    }
}

/// Collects the events of all clients. Its logical clock ticks once per event, under the lock.
struct Recorder {
    monitor: Mutex<(Monitor<CasRegister>, Time)>,
    should_stop: AtomicBool,
}

impl Recorder {
    /// Passes the next event to the monitor, and sets `should_stop` if there is a violation.
    fn record(
        &self,
        event: impl FnOnce(&mut Monitor<CasRegister>, Time) -> Result<(), MonitorError>,
    ) -> Result<(), MonitorError> {
        let mut guard = lock(&self.monitor);
        let (monitor, now) = &mut *guard;
        now.0 += 1_000_000;
        event(monitor, *now)?;
        if monitor.advance(Time(now.0 + 1))?.is_some() {
            self.should_stop.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    fn call(&self, register: &Register, client: u64, op: RegisterOp) -> Result<(), MonitorError> {
        let process = Process(client);
        self.record(|monitor, now| monitor.invoke(process, now, op).map(drop))?;
        let ret = register.apply(op);
        self.record(|monitor, now| monitor.complete(process, now, Outcome::Ok(ret)).map(drop))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs clients that write unique values and read, followed by one more client that runs alone.
/// Returns the result, and whether the monitor stopped the clients early.
fn watch(register: &Register) -> Result<(Linearizability, bool), MonitorError> {
    let recorder = Recorder {
        monitor: Mutex::new((Monitor::new(CasRegister, Budget::default()), Time(0))),
        should_stop: AtomicBool::new(false),
    };
    let client = |client: u64| -> Result<(), MonitorError> {
        for round in 0..ROUNDS {
            if recorder.should_stop.load(Ordering::Relaxed) {
                break;
            }
            let value = round * (CLIENTS + 1) + client;
            recorder.call(register, client, RegisterOp::Write(value.cast_signed()))?;
            recorder.call(register, client, RegisterOp::Read)?;
        }
        Ok(())
    };
    thread::scope(|scope| {
        let clients: Vec<_> = (0..CLIENTS)
            .map(|id| scope.spawn(move || client(id)))
            .collect();
        clients
            .into_iter()
            .try_for_each(|client| client.join().expect("a client thread panicked"))
    })?;
    client(CLIENTS)?;
    let stopped_early = recorder.should_stop.into_inner();
    let monitor = recorder.monitor.into_inner();
    let (monitor, _) = monitor.unwrap_or_else(PoisonError::into_inner);
    Ok((monitor.finish().1, stopped_early))
}

fn main() -> Result<ExitCode, MonitorError> {
    for is_fresh in [true, false] {
        let (verdict, stopped_early) = watch(&Register::new(is_fresh))?;
        let finding = verdict.to_finding();
        let when = if stopped_early {
            "stopped early"
        } else {
            "ran to completion"
        };
        println!("{} ({when}): {}", finding.validity, finding.details);
        println!("{}", verdict.explain().unwrap_or_default());
        if (verdict.validity() == Validity::Valid) != is_fresh {
            return Ok(ExitCode::FAILURE);
        }
    }
    Ok(ExitCode::SUCCESS)
}

#[test]
fn correct_register_runs_to_completion() {
    let (verdict, stopped_early) = watch(&Register::new(true)).unwrap();
    assert_eq!(verdict.validity(), Validity::Valid);
    assert!(!stopped_early);
}

/// The last client runs alone, so it is certain to read the value that it just overwrote.
#[test]
fn stale_read_stops_the_clients_early() {
    let (verdict, stopped_early) = watch(&Register::new(false)).unwrap();
    assert_eq!(verdict.validity(), Validity::Invalid);
    assert!(stopped_early);
}
