//! Transactions that write again what was there at first: a read of it condemns nobody.

use ordeal_checker::check::ModelName;
use ordeal_checker::verdict::Validity::{self, Invalid, Unknown, Valid};

use crate::history_file::{check_bytes as answer, edn, render as said};
use crate::support::{Random, seeds};
use ordeal_checker::budget::Budget;
use ordeal_checker::history::{HistoryBuilder, Outcome, Process, Reason, Time};
use ordeal_checker::transaction::{Elements, Kind, Name, Step, check};

/// Whether a history is right, of transactions one after the other: who, how it ended, and what was
/// read and written.
fn judged(transactions: &[&str], initial: &str) -> (Validity, String) {
    let mut events = Vec::new();
    for one in transactions {
        let [process, end, steps] = one.splitn(3, ' ').collect::<Vec<_>>()[..] else {
            panic!("who, how it ended, and what was done: {one}");
        };
        events.push(format!("{process} invoke txn {steps}"));
        events.push(format!("{process} {end} txn {steps}"));
    }
    let events: Vec<&str> = events.iter().map(String::as_str).collect();
    let model = if transactions.concat().contains(":append") {
        ModelName::ListAppend
    } else {
        ModelName::RwRegister
    };
    let answer = answer(edn(&events).as_bytes(), Some(model), initial).unwrap();
    (answer.finding.validity, said(&answer))
}

#[test]
fn a_read_of_what_may_have_been_there_at_first_condemns_nobody() {
    let histories: [&[&str]; 9] = [
        &["0 ok [[:r x 0]]", "0 ok [[:w x 0]]"],
        &["0 ok [[:r x 0]]", "1 ok [[:w x 0]]", "1 ok [[:r x 0]]"],
        &["0 ok [[:r x 0]]", "0 fail [[:w x 0]]", "1 ok [[:r x 0]]"],
        &["0 ok [[:r x 0]]", "0 info [[:w x 0]]", "1 ok [[:r x 0]]"],
        &["0 ok [[:r x 0] [:w x 0]]", "1 ok [[:r x 0]]"],
        &[
            "0 ok [[:r x 0]]",
            "0 ok [[:w x 1]]",
            "0 ok [[:w x 0]]",
            "1 ok [[:r x 0]]",
        ],
        &["0 ok [[:r x [0]]]", "1 ok [[:append x 0]]"],
        &["0 ok [[:r x [0]] [:append x 0]]", "1 ok [[:r x [0 0]]]"],
        &["0 ok [[:r x [0]]]", "0 fail [[:append x 0]]"],
    ];
    for history in histories {
        let (validity, said) = judged(history, "");
        let is_list = history.concat().contains(":append");
        // A list begins empty.
        let expected = if is_list { Invalid } else { Valid };
        assert_eq!(validity, expected, "{history:?}: {said}");
        let condition = "held at first what was read and nobody had written";
        assert_eq!(said.contains(condition), !is_list, "{history:?}: {said}");
        let (validity, said) = judged(history, if is_list { "[0]" } else { "0" });
        assert_eq!(validity, Valid, "{history:?}: {said}");
        // It cannot have been there.
        let (validity, said) = judged(history, "nil");
        assert_eq!(validity, Invalid, "{history:?}: {said}");
    }
}

#[test]
fn where_neither_the_first_value_nor_the_later_one_explains_a_read_it_is_open() {
    let stale = [
        "0 ok [[:r x 0]]",
        "0 ok [[:w x 0]]",
        "0 ok [[:w x 1]]",
        "1 ok [[:r x 0]]",
    ];
    let (validity, told) = judged(&stale, "");
    assert_eq!(validity, Unknown, "{told}");
    let words = "a value was written to it twice, or once that was there at first";
    assert!(told.contains(words), "{told}");
    // What is wrong elsewhere is wrong all the same, and where nil was read that was the first.
    for more in ["1 ok [[:r y 7] [:r y 8]]", "2 ok [[:r x nil]]"] {
        let all = [&stale[..], &[more]].concat();
        assert_eq!(judged(&all, "").0, Invalid, "{more}");
    }
}

#[test]
fn a_0_that_is_written_before_all_reads_is_a_value_like_any_other() {
    for (one, other, kind) in [
        ("1 ok [[:w x 1]]", "2 ok [[:r x 0]]", "G-single-realtime"),
        (
            "1 ok [[:r x 0] [:w x 1]]",
            "2 ok [[:r x 0] [:w x 2]]",
            "lost-update",
        ),
        (
            "1 ok [[:r x 0] [:r y 0] [:w x 1]]",
            "2 ok [[:r x 0] [:r y 0] [:w y 1]]",
            "G2-item",
        ),
    ] {
        let (validity, said) = judged(&["0 ok [[:w x 0] [:w y 0]]", one, other], "");
        assert_eq!(validity, Invalid, "{said}");
        assert!(said.contains(kind), "{said}");
    }
}

#[test]
fn a_first_value_that_is_written_again_hides_no_anomaly_of_other_values() {
    let lost = [
        "0 ok [[:r x 0]]",
        "0 ok [[:w x 0]]",
        "0 ok [[:w x 1]]",
        "1 ok [[:r x 1] [:w x 2]]",
        "2 ok [[:r x 1] [:w x 3]]",
    ];
    for initial in ["", "0"] {
        let (validity, said) = judged(&lost, initial);
        assert_eq!(validity, Invalid, "{said}");
        let words = "lost-update; read committed is the strongest level that holds";
        assert!(said.contains(words), "{said}");
    }
}

/// Each of a few clients at a time, of a register that begins with 0 and does all in one order.
#[test]
fn a_register_that_begins_with_0_is_never_called_wrong() {
    let mut counts = [0; 2];
    for seed in seeds(0..5_000) {
        let mut random = Random(seed);
        let (mut builder, mut held, mut value) = (HistoryBuilder::new(), 0, 0);
        let (mut free, x) = ([0; 3], Name::Word("x".into()));
        for point in (10..).step_by(10).take(6) {
            let process = usize::try_from(random.below(3)).unwrap();
            // It takes effect at that point, and lasts from before it until after it.
            let from = (point - random.below(25).min(point)).max(free[process]);
            let (from, to) = (from.min(point), point + 1 + random.below(25));
            if free[process] > point {
                continue;
            }
            free[process] = to + 1;
            let fate = random.below(8);
            let before = held;
            let steps = (0..1 + random.below(2)).map(|_| {
                if random.chance(2) {
                    return Step::Read(x.clone(), Some(Elements::from(&[held][..])));
                }
                value += 1;
                held = if random.chance(2) { 0 } else { value };
                Step::Write(x.clone(), held)
            });
            let steps: Vec<Step> = steps.collect();
            let outcome = match fate {
                0 => Outcome::Fail(Reason::default()),
                1 => Outcome::Info(Reason::default()),
                _ => Outcome::Ok(steps.clone()),
            };
            if fate == 0 {
                held = before;
            }
            let process = Process(process as u64 + 10 * u64::from(fate == 1) * point);
            builder.invoke(process, Time(from), steps).unwrap();
            builder.complete(process, Time(to), outcome).unwrap();
        }
        let finding = check(Kind::RwRegister, &builder.finish(), &Budget::default()).finding();
        assert_ne!(finding.validity, Invalid, "seed {seed}: {finding:#?}");
        counts[usize::from(finding.validity == Valid)] += 1;
    }
    println!("{counts:?}");
    assert!(counts[1] > counts[0], "{counts:?}");
}
