//! Generates very large list-append histories.

use ordeal_checker::history::{History, HistoryBuilder, Outcome, Process, Time};
use ordeal_checker::transaction::{Name, Step};

/// A history whose invocations and results are lists of transaction steps.
pub(crate) type Transactions = History<Vec<Step>, Vec<Step>>;

/// Returns a step that appends `value` to `list`.
pub(crate) fn append(list: i64, value: i64) -> Step {
    Step::Append(Name::Number(list), value)
}

/// Returns a step that reads the elements `seen` from `list`.
pub(crate) fn read(list: i64, seen: &[i64]) -> Step {
    Step::Read(Name::Number(list), Some(seen.into()))
}

/// Returns the invocation that corresponds to the completed `steps`: reads have no results yet.
pub(crate) fn invocation(steps: &[Step]) -> Vec<Step> {
    let invocation = steps.iter().map(|step| match step {
        Step::Read(name, _) => Step::Read(name.clone(), None),
        other => other.clone(),
    });
    invocation.collect()
}

/// The anomaly to plant in a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    Nothing,
    /// One of the last transactions sees only half of another transaction's appends.
    Skew,
    /// The last transaction reads the first list as empty. This puts the entire history into one
    /// strongly connected component.
    Stale,
}

/// Generates `count` transactions of four operations on 100 active lists. As in Elle's generator, a
/// list is retired at 64 elements; otherwise the total size of the reads would be quadratic.
pub(crate) fn large(count: u64, fault: Fault) -> Transactions {
    let mut builder = HistoryBuilder::new();
    let mut push = |process: u64, from: u64, to: u64, steps: Vec<Step>| {
        let invoked = builder.invoke(Process(process), Time(from), invocation(&steps));
        let completed = builder.complete(Process(process), Time(to), Outcome::Ok(steps));
        invoked.and(completed).expect("well-formed");
    };
    let mut lists: Vec<(i64, Vec<i64>)> = (0..100).map(|name| (name, Vec::new())).collect();
    let (mut next_name, mut next_value, mut rng_state) = (100, 0, 1_u64);
    let mut random = |bound: u64| {
        rng_state = rng_state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (rng_state >> 33) % bound
    };
    for number in 0..count {
        let mut steps = Vec::new();
        for _ in 0..4 {
            let list = &mut lists[usize::try_from(random(100)).expect("below a usize")];
            if random(2) == 0 {
                steps.push(read(list.0, &list.1));
                continue;
            }
            next_value += 1;
            list.1.push(next_value);
            steps.push(append(list.0, next_value));
            if list.1.len() == 64 {
                *list = (next_name, Vec::new());
                next_name += 1;
            }
        }
        push(number, 2 * number, 2 * number + 15, steps);
    }
    let at = 2 * count;
    if fault == Fault::Stale {
        push(count, at + 20, at + 29, vec![read(0, &[])]);
    }
    if fault == Fault::Skew {
        let both = |second: &[i64]| vec![read(-1, &[1]), read(-2, second)];
        push(count, at, at + 9, vec![append(-1, 1), append(-2, 1)]);
        push(count + 1, at, at + 9, both(&[]));
        push(count + 2, at + 20, at + 29, both(&[1]));
    }
    builder.finish()
}
