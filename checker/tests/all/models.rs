//! Compares every model with exhaustive search on small random histories.
//!
//! The order of a valid verdict is replayed through the model. The contradiction of an invalid
//! verdict is verified, also by exhaustive search, to be sufficient and minimal.

use crate::support::generator::{HistoryGenerator, NAMES, Visit, random_history, visit};
use crate::support::{TestModel, assert_minimal, exhaustive, replays, seeds};
use ordeal_checker::budget::Budget;
use ordeal_checker::linearizability::{Decision, check};
use ordeal_checker::verdict::Validity;

#[derive(Default)]
struct VerdictCounts {
    valid: u64,
    invalid: u64,
}

impl Visit for VerdictCounts {
    fn visit<M: TestModel + Default>(&mut self, generator: &HistoryGenerator<M>) {
        let seeds = seeds(0..1_000);
        let is_long = seeds.end - seeds.start > 10_000;
        for seed in seeds {
            let history = random_history(generator, seed);
            let is_valid = exhaustive(&generator.model, &history);
            let verdict = check(&generator.model, &history, &Budget::default());
            let expected = if is_valid {
                Validity::Valid
            } else {
                Validity::Invalid
            };
            assert_eq!(verdict.validity(), expected, "seed {seed}: {history:?}");
            for key in &verdict.keys {
                match &key.decision {
                    Decision::Valid { order } => assert!(
                        replays(&generator.model, &history, order),
                        "seed {seed}: {order:?}"
                    ),
                    // Verifying minimality takes twenty times as long as the check.
                    Decision::Invalid(contradiction) if !is_long || seed.is_multiple_of(16) => {
                        let seed = format!("seed {seed}");
                        assert_minimal(&generator.model, &history, contradiction, &seed);
                    }
                    Decision::Invalid(_) | Decision::Unknown(_) => {}
                }
            }
            self.valid += u64::from(is_valid);
            self.invalid += u64::from(!is_valid);
        }
    }
}

/// For a longer run, set `ORDEAL_SEEDS=0..1000000` and use a release build.
#[test]
fn every_model_agrees_with_exhaustive_search() {
    for name in NAMES {
        let mut counts = VerdictCounts::default();
        visit(name, &mut counts);
        let (valid, invalid) = (counts.valid, counts.invalid);
        let all = valid + invalid;
        println!("{name}: {valid} valid, {invalid} invalid, no disagreement");
        // Guard against a sample that has almost only one verdict.
        assert!(valid * 40 > all, "{name}: only {valid} of {all} are valid");
        assert!(
            invalid * 40 > all,
            "{name}: only {invalid} of {all} are invalid"
        );
    }
}
