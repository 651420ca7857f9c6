//! Every model, on small random histories, against exhaustive search.
//!
//! A valid verdict's witness is replayed through the model; an invalid one's explanation is checked
//! to be enough and minimal, by exhaustive search too.

use std::time::Instant;

use crate::support::generator::{HistoryGenerator, NAMES, Visit, random_history, visit};
use crate::support::{assert_minimal, exhaustive, replays, seeds};
use ordeal_checker::budget::Budget;
use ordeal_checker::linearizability::{Decision, check};
use ordeal_checker::model::Model;
use ordeal_checker::verdict::Validity;

/// How many were valid, and how many invalid.
#[derive(Default)]
struct VerdictCounts {
    valid: u64,
    invalid: u64,
}

impl Visit for VerdictCounts {
    fn visit<M: Model + Default>(&mut self, generator: &HistoryGenerator<M>)
    where
        M::Op: Clone,
        M::Ret: Clone,
    {
        let seeds = seeds(0..1_000);
        let is_long = seeds.end - seeds.start > 10_000;
        for seed in seeds {
            let history = random_history(generator, seed);
            let is_right = exhaustive(&generator.model, &history);
            let verdict = check(&generator.model, &history, &Budget::default());
            let expected = if is_right {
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
                    // That takes twenty times as long as the verdict.
                    Decision::Invalid(contradiction) if !is_long || seed.is_multiple_of(16) => {
                        let seed = format!("seed {seed}");
                        assert_minimal(&generator.model, &history, contradiction, &seed);
                    }
                    Decision::Invalid(_) | Decision::Unknown(_) => {}
                }
            }
            self.valid += u64::from(is_right);
            self.invalid += u64::from(!is_right);
        }
    }
}

/// With `ORDEAL_SEEDS=0..1000000` on as many as that for each model (in release).
#[test]
fn every_model_agrees_with_exhaustive_search() {
    for name in NAMES {
        let (started, mut counts) = (Instant::now(), VerdictCounts::default());
        visit(name, &mut counts);
        let (valid, invalid) = (counts.valid, counts.invalid);
        let all = valid + invalid;
        let rate = u128::from(all) * 1000 / started.elapsed().as_millis().max(1);
        println!("{name}: {valid} valid, {invalid} invalid, no disagreement; {rate} a second");
        // Of either kind there are enough to mean something.
        assert!(valid * 40 > all, "{name}: only {valid} of {all} are valid");
        assert!(
            invalid * 40 > all,
            "{name}: only {invalid} of {all} are invalid"
        );
    }
}
