//! Runs seeded simulations of a Raft cluster. The correct node must pass every schedule, and the
//! invariants must detect the seeded defects.

use std::collections::BTreeSet;
use std::num::NonZero;
use std::panic::{self, AssertUnwindSafe};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Instant;

use target_node::defect::{Defect, Defects, SeededDefect};
use target_node::simulation::{
    Count, Disks, Invariant, Plan, Summary, Violation, first_lapse, run,
};

pub(crate) fn cases() -> Vec<crate::Case> {
    cases![
        invariants_hold_with_the_disk_model: 5,
        monitor_reports_nothing_without_defects,
        monitor_identifies_each_defect,
        invariants_hold_with_the_real_storage_layer: 5,
        simulation_is_deterministic,
        vote_without_log_check_violates_leader_completeness,
        acknowledging_before_commit_violates_durability,
        local_leader_reads_can_be_stale,
        retries_without_a_session_are_applied_twice,
        excessive_clock_drift_causes_stale_lease_reads,
        committing_prior_term_violates_commit_on_quorum,
        events_reveal_steps_that_no_client_sees,
    ]
}

/// The number of schedules for each kind of disk, unless `ORDEAL_SEEDS` is set.
const DEFAULT_SEEDS: u64 = 150;

/// Runs the simulation for `seed`. If the core panics, adds the seed to the panic message.
fn simulate(seed: u64, plan: &Plan) -> Result<Summary, Violation> {
    panic::catch_unwind(AssertUnwindSafe(|| run(seed, plan)))
        .unwrap_or_else(|cause| panic!("the core panicked with seed {seed}: {cause:?}"))
}

/// Returns the seeds to simulate: the first `default` unless `ORDEAL_SEEDS` is set, and the first
/// 8,000 if it is `all`.
fn seeds(default: u64) -> std::ops::Range<u64> {
    crate::seeds::select(default, 8_000)
}

fn workers() -> usize {
    thread::available_parallelism().map_or(1, NonZero::get)
}

/// Simulates `seeds` on all cores, and returns the total counts. Panics with the violation that has
/// the lowest seed.
fn simulate_all(seeds: std::ops::Range<u64>, plan: &Plan) -> Summary {
    let next = AtomicU64::new(seeds.start);
    let work = || -> Result<Summary, Violation> {
        let mut total = Summary::default();
        while let seed = next.fetch_add(1, Ordering::Relaxed)
            && seed < seeds.end
        {
            total += simulate(seed, plan)?;
        }
        Ok(total)
    };
    let (mut total, mut violations) = (Summary::default(), Vec::new());
    thread::scope(|scope| {
        let workers: Vec<_> = (0..workers()).map(|_| scope.spawn(work)).collect();
        for worker in workers {
            match worker.join().expect("the core does not panic") {
                Ok(summary) => total += summary,
                Err(violation) => violations.push(violation),
            }
        }
    });
    if let Some(first) = violations.iter().min_by_key(|it| it.seed) {
        let (from, to) = (first.seed, first.seed + 1);
        panic!("{first}; reproduce with ORDEAL_SEEDS={from}..{to}");
    }
    total
}

fn invariants_hold_with_the_disk_model() {
    let seeds = seeds(DEFAULT_SEEDS);
    let (begin, workers) = (Instant::now(), workers());
    let total = simulate_all(seeds.clone(), &Plan::default());
    let seconds = begin.elapsed().as_secs_f64();
    let count = total.of(Count::Schedules);
    println!(
        "seeds {seeds:?}: {count} schedules in {seconds:.1} s on {workers} threads ({:.0} per \
         second); {} steps and {} ticks per schedule\n{total}",
        count as f64 / seconds,
        total.of(Count::Steps) / count,
        total.of(Count::Ticks) / count,
    );
    let torn = total.of(Count::UnsyncedTorn);
    assert!(
        has_coverage(&total) && (torn > 0 || is_exempt(&total)),
        "{total}"
    );
}

/// Uses every tenth seed, because the monitor takes more time than the node that it checks.
fn monitor_reports_nothing_without_defects() {
    for seed in seeds(300).step_by(10) {
        assert_eq!(first_lapse(seed, &Plan::default()), None, "seed {seed}");
    }
}

fn monitor_identifies_each_defect() {
    for (defect, rule) in [
        ("no_log_check_in_vote", "vote_undeserved"),
        ("log_check_each_part", "vote_refused"),
        ("vote_cleared_on_step_down", "vote_taken_back"),
        ("stale_vote_counted", "stale_heeded"),
        ("pre_vote_raises_term", "disrupted"),
        ("transfer_vote_ignored", "term_ignored"),
        ("no_stale_term_nudge", "unanswered"),
        ("vote_on_half", "won_too_soon"),
        ("no_check_quorum", "led_alone"),
        ("truncate_on_any_append", "wrong_log"),
        ("ack_beyond_append", "acknowledged_uncompared"),
        ("stale_ack_counted", "match_unacknowledged"),
        ("wiped_node_rejoins", "answer_ignored"),
        ("heartbeat_commit_beyond_match", "sent_other_log"),
        ("joint_union_quorum", "committed_unacknowledged"),
        ("apply_before_persist", "not_durable_yet"),
        ("ack_before_fsync", "not_durable_yet"),
        ("vote_before_fsync", "not_durable_yet"),
        ("config_not_rolled_back", "configuration_not_in_log"),
        ("read_before_noop", "read_unproven"),
        ("lease_ignores_pause", "lease_outlived"),
        ("change_under_way", "changes_overlap"),
        ("joint_lost_on_restart", "configuration_not_in_log"),
        ("leader_leaves_early", "left_early"),
    ] {
        let plan = plan_with(Defects::from_iter([defect
            .parse::<SeededDefect>()
            .unwrap()]));
        let first = (0..200).find_map(|seed| first_lapse(seed, &plan));
        assert_eq!(first.map(|(name, _)| name), Some(rule), "{defect}");
    }
}

/// Returns true if `ORDEAL_SEEDS` selected too few schedules to expect every kind of event.
fn is_exempt(total: &Summary) -> bool {
    std::env::var_os("ORDEAL_SEEDS").is_some() && total.of(Count::Schedules) < 500
}

/// Returns true if every kind of event occurred and the important ones occurred often enough.
fn has_coverage(total: &Summary) -> bool {
    let schedules = total.of(Count::Schedules);
    let minimum_rates = [
        (Count::Leaders, 1.0),
        (Count::Writes, 5.0),
        (Count::Reads, 5.0),
        (Count::Repeats, 1.0),
        (Count::Compacted, 5.0),
        (Count::Crashes, 1.0),
        (Count::Partitions, 1.0),
        (Count::Truncations, 0.1),
        (Count::Installed, 0.1),
        (Count::QuorumsLost, 0.03),
        (Count::Changes, 0.1),
        (Count::Transfers, 0.1),
        (Count::UnsyncedLost, 0.05),
        (Count::UnsyncedKept, 0.05),
    ];
    // Only the disk model tears batches between records, and only files tear within a record.
    // Failures to converge are rare even without a liveness guarantee.
    let optional = [Count::TornTails, Count::UnsyncedTorn, Count::Unpromised];
    let happened = |count: &Count| optional.contains(count) || total.of(*count) > 0;
    let meets_rate = |&(count, rate): &(Count, f64)| {
        let found = total.of(count) as f64;
        found >= rate * schedules as f64
    };
    let all_happened = Count::ALL.iter().all(happened) && total.kills > 0 && total.disk_errors > 0;
    is_exempt(total) || all_happened && minimum_rates.iter().all(meets_rate)
}

fn invariants_hold_with_the_real_storage_layer() {
    let plan = Plan {
        disks: Disks::Files,
        ..Plan::default()
    };
    let total = simulate_all(seeds(DEFAULT_SEEDS), &plan);
    println!("{total}");
    assert!(has_coverage(&total), "{total}");
    let torn = total.of(Count::TornTails);
    assert!(torn > 0 || is_exempt(&total), "{total}");
}

fn simulation_is_deterministic() {
    for disks in [Disks::Model, Disks::Files] {
        let plan = Plan {
            disks,
            ..Plan::default()
        };
        for seed in seeds(5).take(20) {
            assert_eq!(simulate(seed, &plan), simulate(seed, &plan));
        }
    }
}

/// Returns a plan with `defects`. Skips the test if they are not compiled in.
fn plan_with(defects: Defects) -> Plan {
    if !Defects::COMPILED_IN {
        crate::runner::skip("defects", "the node was built without this feature");
    }
    Plan {
        defects,
        ..Plan::default()
    }
}

/// Returns the invariants that `defect` violates in the first `seeds` seeds.
fn broken_by(defect: Defect, seeds: u64) -> impl Iterator<Item = Invariant> {
    let plan = plan_with(Defects::from_iter([defect]));
    (0..seeds)
        .filter_map(move |seed| simulate(seed, &plan).err())
        .map(|violation| violation.broken.invariant)
}

fn vote_without_log_check_violates_leader_completeness() {
    assert!(broken_by(Defect::NoLogCheckInVote, 100).any(|it| it == Invariant::LeaderCompleteness));
}

fn acknowledging_before_commit_violates_durability() {
    assert!(broken_by(Defect::AckOnAppend, 400).any(|it| it == Invariant::Durability));
}

fn local_leader_reads_can_be_stale() {
    let broken: BTreeSet<_> = broken_by(Defect::ReadLeaderLocal, seeds(60).end.min(200)).collect();
    assert_eq!(broken, BTreeSet::from([Invariant::FreshReads]));
}

fn retries_without_a_session_are_applied_twice() {
    let plan = Plan {
        sessions: false,
        ..Plan::default()
    };
    let violations = (0..100).filter_map(|seed| simulate(seed, &plan).err());
    let broken: BTreeSet<_> = violations
        .map(|violation| violation.broken.invariant)
        .collect();
    assert_eq!(broken, BTreeSet::from([Invariant::ExactlyOnce]));
}

/// Shows that leases depend on the clock drift bound.
fn excessive_clock_drift_causes_stale_lease_reads() {
    let plan = Plan {
        ticks: 300,
        clocks_drift: true,
        ..Plan::default()
    };
    // This much drift can also prevent convergence, which is irrelevant here.
    let is_stale = |seed| {
        let end = simulate(seed, &plan);
        end.is_err_and(|violation| violation.broken.invariant == Invariant::FreshReads)
    };
    // About one seed in a few thousand has a stale read. This range starts shortly before one.
    assert!((2_200..8_200).any(is_stale));
}

fn committing_prior_term_violates_commit_on_quorum() {
    assert!(broken_by(Defect::CommitPriorTerm, 400).any(|it| it == Invariant::CommitOnQuorum));
}

/// Each first wrong step shows only in the nodes' protocol events.
fn events_reveal_steps_that_no_client_sees() {
    for (defect, invariant) in [
        ("ack_before_fsync", Invariant::PersistBeforeSend),
        ("vote_before_fsync", Invariant::PersistBeforeSend),
        ("vote_on_half", Invariant::ElectionSafety),
        ("vote_cleared_on_step_down", Invariant::MonotonicTerm),
        ("commit_on_half", Invariant::CommitOnQuorum),
    ] {
        let defects = Defects::from_iter([defect.parse::<SeededDefect>().unwrap()]);
        let plan = plan_with(defects);
        let first = (0..200).find_map(|seed| simulate(seed, &plan).err());
        let broken = first.map(|violation| violation.broken.invariant);
        assert_eq!(broken, Some(invariant), "{defect}");
    }
}
