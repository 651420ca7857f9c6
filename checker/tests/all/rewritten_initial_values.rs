//! Tests transactions that write an initial value again. An ambiguous read must not be a violation.

use ordeal_checker::budget::Budget;
use ordeal_checker::check::ModelName;
use ordeal_checker::finding::Finding;
use ordeal_checker::finding::Validity::{Invalid, Valid};
use ordeal_checker::history::{HistoryBuilder, Outcome, Process, Reason, Time};
use ordeal_checker::transaction::{Elements, Kind, Name, Step, check_strict};

use crate::cases::assert_cases;
use crate::history_file::{check_as, script};
use crate::support::{Random, seeds};

/// Checks sequential `transactions`, in the notation of [`script`].
fn check(transactions: &str, initial: &str) -> Finding {
    let is_list = transactions.contains(":append");
    let model = if is_list {
        ModelName::ListAppend
    } else {
        ModelName::RwRegister
    };
    check_as(&script(transactions), Some(model), initial).finding
}

#[test]
fn read_of_possible_initial_value_is_valid() {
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
        let finding = check(history, "");
        let is_list = history.contains(":append");
        // The initial elements of a list are never inferred.
        let expected = if is_list { Invalid } else { Valid };
        assert_eq!(finding.validity, expected, "{history:?}: {finding:?}");
        let inferred = &finding.details["inferred_initial_values"];
        assert_eq!(inferred, u64::from(!is_list), "{history:?}: {finding:?}");
        let finding = check(history, if is_list { "[0]" } else { "0" });
        assert_eq!(finding.validity, Valid, "{history:?}: {finding:?}");
        // If the initial value is nil, the first read has no explanation.
        let finding = check(history, "nil");
        assert_eq!(finding.validity, Invalid, "{history:?}: {finding:?}");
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
    let lost = "0 txn [[:r x 0]]; 0 txn [[:w x 0]]; 0 txn [[:w x 1]]; \
        1 txn [[:r x 1] [:w x 2]]; 2 txn [[:r x 1] [:w x 3]]";
    for initial in ["", "0"] {
        let finding = check(lost, initial);
        assert_eq!(finding.validity, Invalid, "{finding:?}");
        assert_eq!(finding.anomalies[0].kind, "lost-update");
        assert_eq!(finding.details["strongest_level"], "strong-session-causal");
        assert!(finding.details["weakest_undecided_level"].is_null());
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
            let process = usize::try_from(random.below(3)).unwrap();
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
