//! Tests transactions that write an initial value again. An ambiguous read must not be a violation.

use ordeal_checker::budget::Budget;
use ordeal_checker::finding::Validity::{Invalid, Valid};
use ordeal_checker::history::{HistoryBuilder, Outcome, Process, Reason, Time};
use ordeal_checker::transaction::{Elements, Kind, Name, Step, check_strict};

use crate::cases::assert_cases;
use crate::support::{Random, seeds};

#[test]
fn read_of_possible_initial_value_is_valid() {
    // The initial elements of a list are never inferred. If the initial value is nil, the first
    // read has no explanation.
    let register = "--model rw-register => valid; details/inferred_initial_values = 1
        --model rw-register; --initial 0 => valid
        --model rw-register; --initial nil => invalid";
    let list = "--model list-append => invalid; details/inferred_initial_values = 0
        --model list-append; --initial [0] => valid
        --model list-append; --initial nil => invalid";
    for history in [
        "0 txn [[:r x 0]]; 0 txn [[:w x 0]]",
        "0 txn [[:r x 0]]; 1 txn [[:w x 0]]; 1 txn [[:r x 0]]",
        "0 txn [[:r x 0]]; 0 invoke txn [[:w x 0]]; 0 fail txn [[:w x 0]]; 1 txn [[:r x 0]]",
        "0 txn [[:r x 0]]; 0 invoke txn [[:w x 0]]; 0 info txn [[:w x 0]]; 1 txn [[:r x 0]]",
        "0 txn [[:r x 0] [:w x 0]]; 1 txn [[:r x 0]]",
        "0 txn [[:r x 0]]; 0 txn [[:w x 1]]; 0 txn [[:w x 0]]; 1 txn [[:r x 0]]",
        "0 txn [[:r x [0]]]; 1 txn [[:append x 0]]",
        "0 txn [[:r x [0]] [:append x 0]]; 1 txn [[:r x [0 0]]]",
        "0 txn [[:r x [0]]]; 0 invoke txn [[:append x 0]]; 0 fail txn [[:append x 0]]",
    ] {
        let rows = [register, list][usize::from(history.contains(":append"))];
        assert_cases(&format!("given {history}\n{rows}"));
    }
}

#[test]
fn unexplained_ambiguous_read_is_unknown() {
    assert_cases(
        r#"given --model rw-register; 0 txn [[:r x 0]]; 0 txn [[:w x 0]]; 0 txn [[:w x 1]]
        1 txn [[:r x 0]] => unknown; details/undecided/0/type = "ambiguous_writes";
            details/undecided/0/involves_initial_value = true
        # A violation on another key still counts, and a read of nil identifies the initial value.
        1 txn [[:r x 0]]; 1 txn [[:r y 7] [:r y 8]] => invalid
        1 txn [[:r x 0]]; 2 txn [[:r x nil]] => invalid"#,
    );
}

#[test]
fn zero_written_before_all_reads_is_unambiguous() {
    assert_cases(
        r#"given --model rw-register; 0 txn [[:w x 0] [:w y 0]]
        1 txn [[:w x 1]]; 2 txn [[:r x 0]] => invalid; anomalies/0/kind = "G-single-realtime"
        1 txn [[:r x 0] [:w x 1]];
            2 txn [[:r x 0] [:w x 2]] => invalid; anomalies/0/kind = "lost-update"
        1 txn [[:r x 0] [:r y 0] [:w x 1]];
            2 txn [[:r x 0] [:r y 0] [:w y 1]] => invalid; anomalies/0/kind = "G2-item""#,
    );
}

#[test]
fn rewritten_initial_value_hides_no_other_anomaly() {
    for initial in ["--detects rw-register", "--initial 0"] {
        assert_cases(&format!(
            r#"{initial}; 0 txn [[:r x 0]]; 0 txn [[:w x 0]]; 0 txn [[:w x 1]];
                1 txn [[:r x 1] [:w x 2]]; 2 txn [[:r x 1] [:w x 3]] => invalid;
                anomalies/0/kind = "lost-update"; details/strongest_level = "strong-session-causal";
                details/weakest_undecided_level = null"#
        ));
    }
}

/// Runs a few concurrent clients against a correct register whose initial value is 0.
#[test]
fn correct_register_starting_at_zero_is_never_invalid() {
    let mut counts = [0; 2];
    for seed in seeds(0..5_000) {
        let mut random = Random(seed);
        let (mut builder, mut held, mut value) = (HistoryBuilder::new(), 0, 0);
        let (mut free, x) = ([0; 3], Name::Word("x".into()));
        for point in (10..).step_by(10).take(6) {
            let process = random.index(3);
            // The transaction takes effect at `point`, between its invocation and its completion.
            let from = (point - random.below(25).min(point)).max(free[process]);
            let (from, to) = (from.min(point), point + 1 + random.below(25));
            if free[process] > point {
                continue;
            }
            free[process] = to + 1;
            let outcome_roll = random.below(8);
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
            let outcome = match outcome_roll {
                0 => Outcome::Fail(Reason::default()),
                1 => Outcome::Info(Reason::default()),
                _ => Outcome::Ok(steps.clone()),
            };
            if outcome_roll == 0 {
                held = before;
            }
            let process = Process(process as u64 + 10 * u64::from(outcome_roll == 1) * point);
            builder.invoke(process, Time(from), steps).unwrap();
            builder.complete(process, Time(to), outcome).unwrap();
        }
        let finding = check_strict(Kind::RwRegister, &builder.finish(), &Budget::default());
        assert_ne!(finding.validity, Invalid, "seed {seed}: {finding:#?}");
        counts[usize::from(finding.validity == Valid)] += 1;
    }
    println!("{counts:?}");
    assert!(counts[1] > counts[0], "{counts:?}");
}
