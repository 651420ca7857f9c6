//! Runs one fault from its scheduled time to its report.
//!
//! ```text
//!   await an event ─▶ acquire the targets ─▶ await an exact trigger ─▶ inject and heal ─▶ report
//!   (if it has one)                          (if it has one)
//! ```
//!
//! An *event* is a status change or a log line. It comes first, because it can change which node is
//! the leader. An *exact trigger* is a disk operation, a packet or a protocol event. It comes last,
//! because it blocks the node on which it fires until the fault is active.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    time::{Duration, Instant},
};

use super::{
    context::FaultContext,
    outcome::{Abort, FaultResult, Outcome},
    phases::Injection,
    recorder::Recorder,
    report::FaultReport,
    reservation::{ReservationGuard, ReservedNode},
    targets::ResolvedTargets,
    timer::HealTimer,
    trigger::{ExactTrigger, Waited, event::await_event},
};
use crate::{fault::Selector, node::Node, trigger::Trigger};

/// The longest wait for the targets that is deducted from the fault's duration. After a longer
/// wait, the duration starts again.
const DELAY_TOLERANCE: Duration = Duration::from_millis(50);

/// The time for which nodes stay down after a crash at an exact trigger.
const DOWNTIME: Duration = Duration::from_millis(10);

/// A fault's targets, which no other fault of the schedule stops while this value exists.
struct AcquiredTargets<'a> {
    targets: ResolvedTargets<'a>,
    _reservation: Option<ReservationGuard<'a>>,
}

/// Runs the fault of `context` to its end. A panic leaves the fault unhealed.
pub(crate) fn execute<'a>(context: FaultContext<'a>, timer: HealTimer<'a>) -> FaultReport {
    let report = catch_unwind(AssertUnwindSafe(|| run(context, timer)));
    report.unwrap_or_else(|_| report_panic(context))
}

/// Emits the final event of a fault that was not started, and returns its report.
pub(crate) fn report_abort(context: FaultContext<'_>, abort: Abort) -> FaultReport {
    Recorder::default().finish(context, abort.into())
}

/// Emits the final event of a fault whose thread panicked, and returns its report.
pub(crate) fn report_panic(context: FaultContext<'_>) -> FaultReport {
    let abort = Abort::unhealed("the fault's thread panicked".to_owned());
    report_abort(context, abort)
}

/// Performs the steps in the module's diagram, and emits the final event however they end.
fn run<'a>(context: FaultContext<'a>, mut timer: HealTimer<'a>) -> FaultReport {
    let mut recorder = Recorder::default();

    let mut source = None;
    if let Some(Trigger::Event(wanted, nth)) = &context.fault().trigger {
        let event = match await_event(context, &timer, wanted, *nth) {
            Ok(Some(event)) => event,
            Ok(None) => {
                let missed = Outcome::no_effect(format!("`{wanted}` did not happen"));
                return recorder.finish(context, missed);
            }
            Err(abort) => return recorder.finish(context, abort.into()),
        };
        timer.restart_at(event.time);
        recorder.origin.record_event(event);
        source = Some(event.node);
    }

    // The reservation lasts until the final event has been emitted.
    let acquired = match acquire_targets(context, source, &mut timer) {
        Ok(acquired) => acquired,
        Err(abort) => return recorder.finish(context, abort.into()),
    };
    recorder.role_holders = acquired.targets.role_holders.clone();

    let result = inject_when_due(context, &acquired.targets, timer, &mut recorder);
    recorder.finish(context, result.unwrap_or_else(Outcome::from))
}

/// Resolves and reserves the fault's targets. Waits for a leader if one is needed, and for nodes
/// that another fault holds or has just released. `source` is the node of the fault's event.
fn acquire_targets<'a>(
    context: FaultContext<'a>,
    source: Option<Node>,
    timer: &mut HealTimer<'_>,
) -> Result<AcquiredTargets<'a>, Abort> {
    let started = Instant::now();
    let mut has_waited = false;
    loop {
        let obstacle = match ResolvedTargets::resolve(context, source) {
            Ok(targets) => match targets.reserve() {
                Ok(_reservation) => {
                    if has_waited || started.elapsed() > DELAY_TOLERANCE {
                        timer.restart_at(Instant::now());
                    }
                    return Ok(AcquiredTargets {
                        targets,
                        _reservation,
                    });
                }
                Err(reserved) => reserved,
            },
            // The leader may be missing only because another fault is keeping nodes down. Wait for
            // such a node if there is one, and otherwise give up.
            Err(abort) => {
                let reservations = context.reservations;
                let reserved = reservations.and_then(|all| all.any_reserved(context.planned));
                reserved.ok_or(abort)?
            }
        };

        has_waited = true;
        wait_to_retry(context, obstacle, started)?;
    }
}

/// Waits for one poll interval. Skips the fault if the run is stopping, or if the node in
/// `obstacle` has not recovered within the restart timeout, counted from `started`.
fn wait_to_retry(
    context: FaultContext<'_>,
    obstacle: ReservedNode,
    started: Instant,
) -> Result<(), Abort> {
    let ReservedNode { node, fault } = obstacle;
    let is_stopping = context.wait_to_poll();
    if is_stopping {
        return Err(Abort::skipped(format!(
            "the run was stopped while waiting for {node} to recover from fault {fault}"
        )));
    }

    let timeout = context.driver.timeouts.serving;
    if context.driver.is_overdue(started, timeout) {
        return Err(Abort::skipped(format!(
            "{node} did not recover from fault {fault} within {} ms",
            timeout.as_millis()
        )));
    }
    Ok(())
}

/// Injects and heals the fault, after waiting for its exact trigger if it has one.
fn inject_when_due<'a>(
    context: FaultContext<'a>,
    targets: &ResolvedTargets<'a>,
    timer: HealTimer<'a>,
    recorder: &mut Recorder,
) -> FaultResult {
    let Some(trigger) = ExactTrigger::arm(context, targets, &timer)? else {
        let pending = Injection::new(context, targets, timer, recorder);
        return context.fault().action.inject(pending);
    };

    let result = match trigger.wait(&timer, recorder) {
        Ok(Waited::Held(source)) => inject_at_trigger(context, targets, timer, recorder, source),
        Ok(Waited::Missed(outcome)) => Ok(outcome),
        Err(abort) => Err(abort),
    };
    trigger.disarm(context);
    result
}

/// Injects and heals the fault, now that its exact trigger holds `source`.
fn inject_at_trigger<'a>(
    context: FaultContext<'a>,
    targets: &ResolvedTargets<'a>,
    mut timer: HealTimer<'a>,
    recorder: &mut Recorder,
    source: Node,
) -> FaultResult {
    let fault = context.fault();
    if fault.restarts_at_once() {
        timer.end_at(Instant::now() + DOWNTIME);
    } else {
        timer.restart_at(Instant::now());
    }

    // In a fault such as `kill that`, the word `that` means the node on which the trigger fired.
    let mut targets = targets.clone();
    if fault.selector == Some(Selector::That) {
        targets.narrow_to(source);
        recorder.role_holders = targets.role_holders.clone();
    }

    let pending = Injection::new(context, &targets, timer, recorder);
    fault.action.inject(pending)
}
