//! Compares [`Monitor`] with [`check`] on every prefix of random histories.

use crate::support::generator::{HistoryGenerator, object, simulate};
use crate::support::{Random, TestModel, seeds, size};
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::Validity;
use ordeal_checker::history::{HistoryBuilder, Outcome, Process, Time};
use ordeal_checker::linearizability::{Monitor, MonitorError, check};
use ordeal_checker::model::{CasRegister, Model, PerKey, RegisterOp, RegisterRet};

/// The content of an event.
#[derive(Clone, Debug)]
enum Action<O, R> {
    Invoke(O),
    Complete(Outcome<R>),
}

type Event<M> = (Time, Process, Action<<M as Model>::Op, <M as Model>::Ret>);
type Events<M> = Vec<Event<M>>;

/// Generates `count` operations, up to `clients` of them concurrent, with a clock that gives events
/// equal times. One in `care` is acknowledged without taking effect.
fn events<M: TestModel>(
    generator: &HistoryGenerator<M>,
    seed: u64,
    [count, clients, care]: [u64; 3],
) -> Events<M> {
    let mut system = generator.system(care);
    system.lost_in = |_, _| 16;
    let mut events = Vec::new();
    for one in simulate(&mut system, Random(seed), [count, clients]).operations() {
        let (process, end) = (one.process(), one.completed().unwrap());
        events.push((one.invoked(), process, Action::Invoke(one.op().clone())));
        events.push((end, process, Action::Complete(one.outcome().clone())));
    }
    events.sort_by_key(|(at, ..)| *at);
    events.iter_mut().for_each(|(at, ..)| at.0 /= 2);
    events
}

/// Checks `events`, treating operations in flight as indeterminate.
fn verdict_of<M: TestModel>(
    model: &M,
    events: &[Event<M>],
) -> ordeal_checker::linearizability::Linearizability {
    let mut builder = HistoryBuilder::new();
    for (at, process, step) in events {
        match step.clone() {
            Action::Invoke(op) => builder.invoke(*process, *at, op).unwrap(),
            Action::Complete(outcome) => builder.complete(*process, *at, outcome).unwrap(),
        }
    }
    check(model, &builder.finish(), &Budget::default())
}

fn feed<M: Model>(monitor: &mut Monitor<M>, (at, process, step): Event<M>) {
    match step {
        Action::Invoke(op) => monitor.invoke(process, at, op).unwrap(),
        Action::Complete(outcome) => monitor.complete(process, at, outcome).unwrap(),
    };
}

/// Asserts that after every instant, the monitor has reported a violation if and only if the
/// history so far has one. Returns true if the whole history has one.
fn is_reported_immediately<M: TestModel + Clone>(
    generator: &HistoryGenerator<M>,
    seed: u64,
) -> bool {
    let events = events(generator, seed, [4 + seed % 12, 4, 12]);
    let mut monitor = Monitor::new(generator.model.clone(), Budget::default());
    for (at, event) in events.iter().enumerate() {
        feed(&mut monitor, event.clone());
        if events
            .get(at + 1)
            .is_some_and(|(time, ..)| *time == event.0)
        {
            continue;
        }
        let was_reported = monitor.violation().is_some();
        let reported = monitor.advance(Time(event.0.0 + 1)).unwrap().cloned();
        let expected = verdict_of(&generator.model, &events[..=at]);
        assert_eq!(
            reported.is_some(),
            expected.validity() == Validity::Invalid,
            "seed {seed}, after event {at}: {events:?}"
        );
        if let Some(reported) = reported.filter(|_| !was_reported) {
            assert!(
                expected.keys.contains(&reported.keys[0]),
                "seed {seed}: the explanation must match that of the history so far"
            );
        }
    }
    let is_reported = monitor.violation().is_some();
    let (_, verdict) = monitor.finish();
    assert_eq!(
        verdict,
        verdict_of(&generator.model, &events),
        "seed {seed}"
    );
    is_reported
}

fn registers() -> HistoryGenerator<PerKey<u8, CasRegister>> {
    let mut registers = object::registers_under_keys();
    registers.response = |state, op, _| object::register_result(*state, op.op);
    registers
}

/// Set `ORDEAL_SEEDS=0..3000` to test more histories of each model.
#[test]
fn violation_is_reported_as_soon_as_it_is_certain() {
    let count = |reported: &dyn Fn(u64) -> bool| {
        let seeds = seeds(0..500);
        let all = seeds.clone().count();
        let reported = seeds.filter(|seed| reported(*seed)).count();
        let few = all / 20;
        assert!(
            (few..=all - few).contains(&reported),
            "expected both valid and invalid histories, but {reported} of {all} are invalid"
        );
    };
    count(&|seed| is_reported_immediately(&registers(), seed));
    count(&|seed| is_reported_immediately(&object::queues(), seed));
}

#[test]
fn long_history_reports_a_violation_before_the_end() {
    let length = size(400, 4_000);
    for clients in [1, 3, 10] {
        let mut events = events(&registers(), 1, [length, clients, u64::MAX]);
        let middle = events.len() / 2;
        let is_read = |step: &Action<_, RegisterRet>| {
            matches!(step, Action::Complete(Outcome::Ok(RegisterRet::Value(_))))
        };
        let lie = (middle..events.len())
            .find(|at| is_read(&events[*at].2))
            .unwrap();
        events[lie].2 = Action::Complete(Outcome::Ok(RegisterRet::Value(Some(9))));
        let mut monitor = Monitor::new(PerKey::<u8, CasRegister>::default(), Budget::default());
        let reported = events.iter().position(|event| {
            feed(&mut monitor, event.clone());
            monitor.violation().is_some()
        });
        let reported = reported.unwrap();
        assert!(
            lie < reported && reported < lie + lie / 8,
            "{clients} clients: the violation at event {lie} was reported at event {reported}"
        );
    }
}

#[test]
fn out_of_order_events_are_rejected_without_effect() {
    let mut monitor = Monitor::new(CasRegister, Budget::default());
    monitor
        .invoke(Process(1), Time(5), RegisterOp::Read)
        .unwrap();
    let late = monitor.invoke(Process(2), Time(4), RegisterOp::Read);
    assert_eq!(
        late.unwrap_err(),
        MonitorError::OutOfOrder(Time(4), Time(5))
    );
    let busy = monitor.invoke(Process(1), Time(6), RegisterOp::Read);
    assert!(matches!(busy, Err(MonitorError::Malformed(_))));
    let (history, verdict) = monitor.finish();
    assert_eq!(history.len(), 1);
    assert_eq!(verdict.validity(), Validity::Valid);
}
