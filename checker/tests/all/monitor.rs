//! Compares [`Monitor`] with [`check`] on every prefix of random histories.

use crate::support::{Random, TestModel, seeds, size};
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::Validity;
use ordeal_checker::history::{HistoryBuilder, Outcome, Process, Reason, Time};
use ordeal_checker::linearizability::{Monitor, MonitorError, check};
use ordeal_checker::model::{
    CasRegister, FifoQueue, Keyed, Model, PerKey, RegisterOp, RegisterRet,
};
use ordeal_checker::model::{SequenceOp, SequenceRet};

/// The content of an event.
#[derive(Clone, Debug)]
enum Action<O, R> {
    Invoke(O),
    Complete(Outcome<R>),
}

type Event<M> = (Time, Process, Action<<M as Model>::Op, <M as Model>::Ret>);
type Events<M> = Vec<Event<M>>;

/// A generator of operations and results for a model.
struct EventGenerator<M: Model> {
    model: M,
    request: fn(&mut Random, u64) -> M::Op,
    respond: fn(&M::State, &M::Op, &mut Random) -> M::Ret,
    /// The number of keys. Each has its own state.
    keys: usize,
    key: fn(&M::Op) -> usize,
}

/// Generates `count` operations, up to `clients` of them concurrent. One in `honest` is
/// acknowledged without taking effect.
fn events<M: TestModel>(
    generator: &EventGenerator<M>,
    seed: u64,
    [count, clients, honest]: [u64; 3],
) -> Events<M> {
    let mut random = Random(seed);
    let mut states = vec![generator.model.init(); generator.keys];
    let mut events: Events<M> = Vec::new();
    let mut open: Vec<(Process, M::Op, Option<M::Ret>)> = Vec::new();
    let (mut begun, mut now) = (0, 0);
    while begun < count || !open.is_empty() {
        now += random.below(2);
        let is_full = open.len() as u64 >= clients;
        if begun < count && !is_full && (open.is_empty() || random.below(2) == 0) {
            let op = (generator.request)(&mut random, begun);
            events.push((Time(now), Process(begun), Action::Invoke(op.clone())));
            open.push((Process(begun), op, None));
            begun += 1;
            continue;
        }
        let place = usize::try_from(random.below(open.len() as u64)).unwrap();
        let (process, op, ret) = &mut open[place];
        let state = &mut states[(generator.key)(op)];
        if ret.is_none() {
            let respond = (generator.respond)(state, op, &mut random);
            if random.below(honest) > 0 {
                *state = generator.model.step(state, op, Some(&respond)).unwrap();
            }
            *ret = Some(respond);
            continue;
        }
        let outcome = match random.below(16) {
            0 => Outcome::Info(Reason::default()),
            // Report a failure although the operation took effect.
            1 if honest < u64::MAX => Outcome::Fail(Reason::default()),
            _ => Outcome::Ok(ret.take().unwrap()),
        };
        events.push((Time(now), *process, Action::Complete(outcome)));
        open.swap_remove(place);
    }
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
fn is_reported_immediately<M: TestModel + Clone>(generator: &EventGenerator<M>, seed: u64) -> bool {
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

fn registers() -> EventGenerator<PerKey<u8, CasRegister>> {
    EventGenerator {
        model: PerKey::default(),
        request: |random, _| {
            let key = u8::try_from(random.below(2)).unwrap();
            let mut value = || i64::try_from(random.below(3)).unwrap();
            let (expect, new) = (Some(value()), value());
            let op = match random.below(3) {
                0 => RegisterOp::Read,
                1 => RegisterOp::Write(new),
                _ => RegisterOp::Cas { expect, new },
            };
            Keyed::new(key, op)
        },
        respond: |state, op, _| match op.op {
            RegisterOp::Read => RegisterRet::Value(*state),
            RegisterOp::Write(_) | RegisterOp::WriteNil => RegisterRet::Written,
            RegisterOp::Cas { expect, .. } | RegisterOp::CasNil { expect } => {
                RegisterRet::Swapped(*state == expect)
            }
        },
        keys: 2,
        key: |op| usize::from(op.key),
    }
}

fn queue() -> EventGenerator<FifoQueue> {
    EventGenerator {
        model: FifoQueue,
        request: |random, begun| match random.below(2) {
            0 => SequenceOp::Put(i64::try_from(begun / 2).unwrap()),
            _ => SequenceOp::Take,
        },
        respond: |state, op, _| match op {
            SequenceOp::Put(_) => SequenceRet::Done,
            SequenceOp::Take => SequenceRet::Taken(state.front().copied()),
        },
        keys: 1,
        key: |_| 0,
    }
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
    count(&|seed| is_reported_immediately(&queue(), seed));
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
