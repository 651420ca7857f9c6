//! Shrinks plans whose runs are replaced by a function of their text.

use super::chance::Chance;
use super::clues::{Clues, Played, PlayedRound};
use super::forecast::Timing;
use super::recurrence::Coverage;
use super::trial::{Run, Source, Trial};
use super::*;
use crate::config::span::Span;
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::signature::Signature;
use crate::plan::Plan;
use crate::target::Targets;
use ordeal_checker::history::Time;
use std::time::Duration;

const GOAL: Goal = Goal {
    rate: 50,
    times: 6,
    budget: None,
};
const OVERHEAD: Duration = Duration::from_secs(2);

fn parsed(text: &str) -> Plan {
    crate::tests::plan(text).unwrap()
}

/// Returns episodes of one round each, whose steps are separated by semicolons.
fn episodes(rounds: &[(&str, &str)]) -> Plan {
    let each = rounds.iter().map(|(theme, steps)| {
        let steps = Vec::from_iter(steps.split("; "));
        format!("[[episode]]\ntheme = '{theme}'\nround = [{{ steps = {steps:?} }}]\n")
    });
    parsed(&format!("workload = 'set'\n{}", String::from_iter(each)))
}

fn schedule(faults: &[(&str, u64, u64)]) -> Plan {
    let each = (1..).zip(faults).map(|(id, (fault, at_ms, for_ms))| {
        format!("[[fault]]\nid = {id}\nat_ms = {at_ms}\nfor_ms = {for_ms}\nfault = '{fault}'\n")
    });
    parsed(&format!("time = '60s'\n{}", String::from_iter(each)))
}

/// Returns the clues of a violation in the round `seen`, if each round takes a second.
fn clues(rounds: usize, seen: usize, suspects: &[usize]) -> Clues {
    let round = |episode| PlayedRound {
        episode,
        round: 0,
        start: Time(episode as u64 * 1_000_000_000),
        end: Time((episode as u64 + 1) * 1_000_000_000),
        setup: Duration::ZERO,
    };
    Clues {
        timing: Timing {
            repetition: Duration::from_secs(rounds as u64),
            overhead: OVERHEAD,
        },
        least_overhead: OVERHEAD,
        seen_after: Some(Duration::from_secs(seen as u64 + 1)),
        rounds: (0..=seen).map(round).collect(),
        suspect_rounds: suspects.to_vec(),
        begun_faults: vec![1],
        suspect_faults: vec![1],
        ..Clues::default()
    }
}

/// Starts a search from a run of `plan` whose incidents have these `clues`.
fn search_of<'a>(plan: &Plan, clues: &[Clues], goal: Goal, targets: &'a Targets) -> Search<'a> {
    let original = Original {
        symptom: Signature::of_kind(AnomalyKind::LostWrite),
        incident: None,
        coverage: Coverage::Enough,
        played: Played::default(),
        clues: clues[0].clone(),
        later_clues: clues[1..].to_vec(),
    };
    Search::new(plan, &original, goal, targets)
}

/// Returns what a run of `candidate` shows, if the repetition `hit` is the first with the finding.
fn played(candidate: &Candidate, hit: Option<u32>) -> Observation {
    let plan = &candidate.plan;
    let steps = u32::try_from(plan.faults.all_steps().count()).unwrap();
    let once = match steps {
        0 => plan.phases.time.0,
        _ => Duration::from_millis(200) * steps,
    };
    let stop = hit.filter(|_| plan.phases.stop_on_violation);
    let repetitions = stop.unwrap_or(candidate.repeats);
    let share_of = |repetitions| f64::from(repetitions) / f64::from(candidate.repeats);

    // The clues say nothing about where in its repetition the finding came from.
    let rounds = plan.faults.rounds();
    let clues = hit.map(|hit| Clues {
        seen_after: None,
        window: (share_of(hit), share_of(hit)),
        rounds: clues(rounds, rounds.max(1) - 1, &[]).rounds,
        ..clues(0, 0, &[])
    });
    Observation {
        outcome: clues.map_or(Outcome::Absent, |it| Outcome::Hit(Box::new(it))),
        played: Played {
            took: OVERHEAD + once * repetitions,
            main: once * repetitions,
            share: share_of(repetitions),
            was_stopped: stop.is_some(),
            has_coverage: stop.is_none(),
        },
    }
}

/// Returns `observation` for a plan that exercises too little. A stopped run does not show that.
fn thin(mut observation: Observation) -> Observation {
    observation.played.has_coverage = false;
    if let Outcome::Hit(clues) = &observation.outcome
        && !observation.played.was_stopped
    {
        observation.outcome = Outcome::Thin(clues.clone());
    }
    observation
}

fn result_of(search: &Search<'_>) -> Candidate {
    search.standings.plan(search.standings.result().unwrap())
}

fn text(candidate: &Candidate) -> String {
    candidate.to_toml(None).unwrap()
}

/// Returns what a run shows of a bug that needs no luck.
fn ran(candidate: &Candidate, is_hit: bool) -> Observation {
    played(candidate, is_hit.then_some(1))
}

/// Runs `search` to its end, one attempt at a time, and returns the time that this took.
fn finish(
    search: &mut Search<'_>,
    budget: Option<Duration>,
    mut run: impl FnMut(&Candidate) -> Observation,
) -> Duration {
    let mut spent = Duration::ZERO;
    while let Some(attempt) = search.next(budget.map(|it| it.saturating_sub(spent)), 1) {
        let result = run(&attempt.candidate);
        spent += result.played.took;
        search.record(&attempt, Some(result));
    }
    assert!(!search.is_waiting());
    spent
}

/// Returns the faults of the result, each with whether it is called necessary.
fn verdicts(search: &Search<'_>) -> Vec<(String, bool)> {
    let index = search.standings.result().unwrap();
    let plan = &search.standings.trial(index).candidate.plan;
    let faults = search.standings.faults(index).into_iter();
    Vec::from_iter(faults.map(|(fault, is_necessary)| (fault.describe(plan), is_necessary)))
}

const DEPOSE: &str = "inject pause n2 as nap; heal nap; let $old = $leader; \
                      inject isolate $old; wait leader is not $old; wait ok 3; heal all";

fn long_run() -> Plan {
    let mut rounds = vec![("idle", "inject pause n1; wait 1s; heal all"); 30];
    rounds[12] = ("cause", DEPOSE);
    rounds[20] = ("effect", "inject kill n3; heal all");
    episodes(&rounds)
}

#[test]
fn earlier_round_becomes_a_scenario_with_its_necessary_fault() {
    let targets = Targets::default();
    let mut search = search_of(&long_run(), &[clues(30, 20, &[20, 12])], GOAL, &targets);
    assert_eq!(
        search
            .standings
            .trial(search.standings.best())
            .candidate
            .plan
            .faults
            .rounds(),
        21
    );
    assert_eq!(
        search.standings.result(),
        None,
        "the original run is no reproduction"
    );

    finish(&mut search, None, |it| {
        ran(it, text(it).contains("inject isolate"))
    });
    let result = search.standings.result().unwrap();
    assert_eq!(verdicts(&search), [("`inject isolate $old`".into(), true)]);
    let file = text(&search.standings.trial(result).candidate);
    assert!(file.contains("[scenario]\nname = \"cause\""), "{file}");
    assert!(file.contains("wait ok 20 within"), "{file}");
    assert!(search.standings.is_reduced(result) && search.standings.reported_rate(result).1);
    assert_eq!(search.standings.lost_theme(result), Some("effect"));
}

#[test]
fn slower_plan_does_not_win_by_having_fewer_faults() {
    let targets = Targets::default();
    let plan = episodes(&[("a", DEPOSE)]);
    let mut search = search_of(&plan, &[clues(1, 0, &[0])], GOAL, &targets);
    finish(&mut search, None, |it| match text(it) {
        file if !file.contains("inject isolate") => ran(it, false),
        file if !file.contains("inject pause") => {
            let mut slow = ran(it, true);
            slow.played.took = Duration::from_secs(180);
            slow
        }
        _ => ran(it, true),
    });
    let expected = [
        ("`inject pause n2`", false),
        ("`inject isolate $old`", true),
    ];
    assert_eq!(verdicts(&search), expected.map(|(it, is)| (it.into(), is)));
}

#[test]
fn attempt_that_was_cut_short_proves_nothing() {
    let targets = Targets::default();
    let plan = episodes(&[("a", "inject kill n1; heal all")]);
    let mut search = search_of(&plan, &[clues(1, 0, &[0])], GOAL, &targets);
    finish(&mut search, None, |it| {
        if text(it).contains("inject") {
            ran(it, true)
        } else {
            Observation {
                outcome: Outcome::Undecided,
                ..ran(it, false)
            }
        }
    });
    assert_eq!(verdicts(&search), [("`inject kill n1`".into(), false)]);
}

#[test]
fn attempt_without_a_verdict_is_not_repeated_forever_and_proves_nothing() {
    let targets = Targets::default();
    let plan = episodes(&[("a", "inject kill n1; heal all")]);
    let mut search = search_of(&plan, &[clues(1, 0, &[0])], GOAL, &targets);
    finish(&mut search, None, |it| {
        if text(it).contains("inject") {
            ran(it, true)
        } else {
            Observation::of_failure(OVERHEAD)
        }
    });
    assert_eq!(verdicts(&search), [("`inject kill n1`".into(), false)]);
}

#[test]
fn plan_that_tests_too_little_is_not_chosen_although_its_runs_stop_early() {
    let targets = Targets::default();
    let plan = episodes(&[("a", "inject kill n1; heal all; wait 300ms")]);
    let mut search = search_of(&plan, &[clues(1, 0, &[0])], GOAL, &targets);

    let mut thin_runs = 0;
    finish(&mut search, None, |it| match text(it) {
        file if !file.contains("inject kill") => ran(it, false),
        file if !file.contains("300ms") => {
            thin_runs += 1;
            thin(ran(it, true))
        }
        _ => ran(it, true),
    });
    let file = text(&result_of(&search));
    assert!(thin_runs > 0 && file.contains("300ms"), "{file}");
}

#[test]
fn lucky_plan_loses_its_place_and_a_rare_one_is_repeated() {
    let targets = Targets::default();
    let plan = episodes(&[("a", DEPOSE)]);
    let mut search = search_of(&plan, &[clues(10, 0, &[0])], GOAL, &targets);

    // The third repetition with the partition hits. So does the first run without it.
    let mut has_luck = true;
    finish(&mut search, None, |it| {
        if text(it).contains("inject isolate") {
            played(it, (it.repeats >= 3).then_some(3))
        } else {
            ran(it, std::mem::take(&mut has_luck))
        }
    });
    let result = result_of(&search);
    assert!(!has_luck && result.repeats >= 3, "{result}");
    assert!(result.plan.phases.stop_on_violation);
    assert_eq!(verdicts(&search), [("`inject isolate $old`".into(), false)]);
}

#[test]
fn stop_at_the_start_does_not_make_repetitions_look_free() {
    let targets = Targets::default();
    let plan = episodes(&[("a", DEPOSE)]);
    let mut search = search_of(&plan, &[clues(10, 0, &[0])], GOAL, &targets);
    let attempt = search.next(None, 1).unwrap();
    let expected = search.standings.trial(attempt.trial).forecast.timing;

    let mut instant = ran(&attempt.candidate, true);
    assert!(instant.played.was_stopped);
    (instant.played.took, instant.played.main) = (OVERHEAD, Duration::ZERO);
    search.record(&attempt, Some(instant));

    let forecast = search.standings.trial(attempt.trial).forecast;
    assert_eq!(forecast.timing.repetition, expected.repetition);
    assert!(forecast.duration(1) < forecast.timing.of(1));
}

#[test]
fn unverified_plan_replaces_a_proved_one_only_if_it_is_far_faster() {
    let targets = Targets::default();
    let plan = episodes(&[("a", DEPOSE)]);
    for (late_seconds, does_replace) in [(20, false), (2, true)] {
        let mut search = search_of(&plan, &[clues(10, 0, &[0])], GOAL, &targets);
        let lasting = |seconds, mut seen: Observation| {
            seen.played.took = Duration::from_secs(seconds) + seen.played.main;
            seen
        };
        finish(&mut search, None, |it| {
            lasting(36, ran(it, text(it).contains("inject isolate")))
        });
        let proved = search.standings.result().unwrap();

        // Another plan gets two hits, and then the budget ends.
        let model = search.standings.trial(proved);
        let (candidate, mut forecast) = (model.candidate.clone(), model.forecast);
        forecast.chance = Chance::unknown();
        let mut late = Trial::new(candidate, "late".into(), Source::Guess, forecast, 1);
        let run = Run {
            repeats: 1,
            may_stop: false,
            is_verification: false,
        };
        for _ in 0..2 {
            late.active.push(run);
            late.end(run, Some(lasting(late_seconds, ran(&late.candidate, true))));
        }
        search.standings.trials.push(late);
        assert_eq!(search.standings.result() != Some(proved), does_replace);
    }
}

#[test]
fn hit_before_the_first_fault_leads_straight_to_a_plan_without_faults() {
    let targets = Targets::default();
    let plan = episodes(&[("a", DEPOSE)]);
    let mut search = search_of(&plan, &[clues(10, 0, &[0])], GOAL, &targets);

    let mut attempts = 0;
    while let Some(attempt) = search.next(None, 1) {
        if !text(&attempt.candidate).contains("inject") {
            return assert!(attempts <= 3, "{attempts}");
        }
        attempts += 1;
        let mut seen = ran(&attempt.candidate, true);
        if let Outcome::Hit(clues) = &mut seen.outcome {
            clues.begun_faults.clear();
        }
        search.record(&attempt, Some(seen));
    }
    panic!("every attempt had a fault");
}

#[test]
fn violation_in_the_warm_up_starts_with_short_attempts_and_one_whole_run() {
    let targets = Targets::default();
    let clues = Clues {
        seen_after: Some(Duration::ZERO),
        rounds: Vec::new(),
        ..clues(1, 0, &[])
    };
    let mut search = search_of(&long_run(), &[clues], GOAL, &targets);
    search.standings.coverage = Coverage::Unknown;

    let attempts = std::iter::from_fn(|| search.next(None, 4)).take(8);
    let of_start = attempts.filter(|it| it.trial == 0).map(|it| it.candidate);
    let of_start = Vec::from_iter(of_start);
    assert!(of_start.iter().all(|it| it.repeats <= 3));
    let stops = of_start.iter().map(|it| it.plan.phases.stop_on_violation);
    assert_eq!(Vec::from_iter(stops), [false, true]);
}

/// Returns a plan of each kind that starts with a partition, and the clues of a violation in its
/// warm-up.
fn plans_violated_in_the_warm_up() -> ([Plan; 3], Clues) {
    let (partition, kill) = ("inject isolate n1; heal all", "inject kill n2; heal all");
    let plans = [
        episodes(&[("a", partition), ("b", kill)]),
        schedule(&[("isolate n1", 8_000, 500), ("kill n2", 16_000, 500)]),
        scenario::from_episodes(&episodes(&[("a", partition)])).unwrap(),
    ];
    let clues = Clues {
        seen_after: Some(Duration::ZERO),
        rounds: Vec::new(),
        begun_faults: Vec::new(),
        suspect_faults: Vec::new(),
        ..clues(0, 0, &[])
    };
    (plans, clues)
}

#[test]
fn fault_after_the_violation_is_kept_if_it_makes_the_bug_frequent() {
    let targets = Targets::default();
    let (plans, clues) = plans_violated_in_the_warm_up();
    for plan in plans {
        let mut search = search_of(&plan, std::slice::from_ref(&clues), GOAL, &targets);
        finish(&mut search, None, |it| {
            if text(it).contains("isolate n1") {
                ran(it, true)
            } else {
                played(it, (it.repeats >= 7).then_some(7))
            }
        });
        let file = text(&result_of(&search));
        assert!(file.contains("isolate n1"), "{file}");
        assert!(!file.contains("kill n2"), "{file}");
    }
}

#[test]
fn first_round_is_tried_before_fewer_clients_can_win_by_luck() {
    let targets = Targets::default();
    let ([plan, ..], clues) = plans_violated_in_the_warm_up();
    let mut search = search_of(&plan, &[clues], GOAL, &targets);

    while let Some(attempt) = search.next(None, 1) {
        let workers = attempt.candidate.plan.clients.worker_count();
        assert_eq!(workers, plan.clients.worker_count(), "{}", attempt.label);
        if text(&attempt.candidate).contains("isolate n1") {
            return;
        }
        search.record(&attempt, Some(ran(&attempt.candidate, false)));
    }
    panic!("no attempt had a fault");
}

#[test]
fn fault_after_the_violation_is_dropped_if_the_bug_is_frequent_without_it() {
    let targets = Targets::default();
    let (plans, clues) = plans_violated_in_the_warm_up();
    for plan in plans {
        let mut search = search_of(&plan, std::slice::from_ref(&clues), GOAL, &targets);
        finish(&mut search, None, |it| {
            let mut seen = ran(it, true);
            if seen.played.was_stopped {
                (seen.played.took, seen.played.main) = (OVERHEAD, Duration::ZERO);
            }
            seen
        });
        assert_eq!(verdicts(&search), []);
    }
}

#[test]
fn plan_without_faults_loses_clients_only_if_its_bug_is_frequent() {
    let targets = Targets::default();
    let plan = parsed("nemesis = 'none'\ntime = '60s'");
    let (_, clues) = plans_violated_in_the_warm_up();
    let all_workers = plan.clients.worker_count();

    for (first_hit, keeps_all) in [(3, true), (1, false)] {
        let mut search = search_of(&plan, std::slice::from_ref(&clues), GOAL, &targets);
        finish(&mut search, None, |it| {
            // Every run with fewer clients is lucky.
            let has_all = it.plan.clients.worker_count() == all_workers;
            let hit = if has_all { first_hit } else { 1 };
            played(it, (it.repeats >= hit).then_some(hit))
        });
        let workers = result_of(&search).plan.clients.worker_count();
        assert_eq!(workers == all_workers, keeps_all, "{workers}");
    }
}

#[test]
fn lucky_original_does_not_limit_the_repetitions() {
    let targets = Targets::default();
    let plan = episodes(&[("a", "inject kill n1; heal all")]);
    let mut search = search_of(&plan, &[clues(1, 0, &[0])], GOAL, &targets);
    finish(&mut search, None, |it| {
        let is_hit = text(it).contains("inject") && it.repeats >= 2;
        played(it, is_hit.then_some(2))
    });
    assert!(search.standings.trial(0).repeats_max > 20);
    assert!(result_of(&search).repeats >= 2);
}

#[test]
fn rare_bug_usually_ends_with_a_reliable_plan() {
    use rand::{RngExt as _, SeedableRng as _, rngs::ChaCha8Rng};
    let targets = Targets::default();
    let budget = Some(Duration::from_secs(600));
    let steps = [DEPOSE, "wait 1s", "wait ok 4", "wait ok 5"].join("; ");
    let plan = episodes(&[("a", &steps)]);

    // One repetition in five has the finding, if it has the partition and both waits after it.
    let chance = |candidate: &Candidate| {
        let (file, needed) = (text(candidate), ["isolate", "leader is not", "wait 1s"]);
        0.2 * f64::from(needed.iter().all(|it| file.contains(it)))
    };
    let chances = (0..10).map(|seed| {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let goal = Goal { budget, ..GOAL };
        let mut search = search_of(&plan, &[clues(10, 0, &[0])], goal, &targets);
        finish(&mut search, budget, |it| {
            let chance = chance(it);
            played(it, (1..=it.repeats).find(|_| rng.random_bool(chance)))
        });
        let result = search
            .standings
            .result()
            .map(|it| search.standings.plan(it));
        result.map_or(0.0, |it| 1.0 - (1.0 - chance(&it)).powf(it.repeats.into()))
    });
    let chances = Vec::from_iter(chances);
    let reliable = chances.iter().filter(|chance| **chance > 0.5).count();
    assert!(reliable >= 9, "{chances:.2?}");
}

#[test]
fn runs_are_not_stopped_if_another_violation_can_come_first() {
    let targets = Targets::default();
    let plan = episodes(&[("a", DEPOSE)]);
    for period in [1, 3] {
        let mut search = search_of(&plan, &[clues(1, 0, &[0])], GOAL, &targets);
        let mut stops = 0;
        finish(&mut search, None, |it| {
            let mut observation = ran(it, text(it).contains("inject isolate"));
            stops += u32::from(observation.played.was_stopped);
            if observation.played.was_stopped && stops % period == 0 {
                observation.outcome = Outcome::Undecided;
            }
            observation
        });
        assert!(!result_of(&search).plan.phases.stop_on_violation);
    }
}

#[test]
fn short_budget_still_verifies_and_attempts_are_capped() {
    let targets = Targets::default();
    let budget = Some(Duration::from_secs(150));
    let goal = Goal { budget, ..GOAL };
    let mut search = search_of(&long_run(), &[clues(30, 20, &[12])], goal, &targets);

    let first = search.next(budget, 1).unwrap();
    assert!(
        first.label.starts_with("round 1 of cause"),
        "{}",
        first.label
    );
    search.record(&first, Some(ran(&first.candidate, true)));

    let second = search.next(budget, 1).unwrap();
    let took = ran(&search.standings.plan(first.trial), false).played.took;
    assert_eq!(second.cap, Some(Span::from_secs((3 * took).as_secs() + 1)));
    let longest = 2 * second.cap.unwrap().0 + Duration::from_secs(15);
    assert_eq!(second.limit(), Some(Span(longest)));
    search.record(&second, None);

    let spent = finish(&mut search, budget, |it| {
        ran(it, text(it).contains("inject isolate"))
    });
    assert!(Some(spent) <= budget, "{spent:?}");
    assert!(
        search
            .standings
            .reported_rate(search.standings.result().unwrap())
            .1
    );
}

#[test]
fn finding_that_never_recurs_has_no_result_after_few_attempts() {
    let targets = Targets::default();
    let mut search = search_of(&long_run(), &[clues(30, 20, &[20])], GOAL, &targets);
    let mut attempts = 0;
    finish(&mut search, None, |it| {
        attempts += 1;
        ran(it, false)
    });
    assert_eq!(search.standings.result(), None);
    assert!(attempts < 60, "{attempts}");
}

#[test]
fn high_rate_is_reached_by_repetitions_after_a_short_miss() {
    let targets = Targets::default();
    let (plan, goal) = (episodes(&[("a", DEPOSE)]), Goal { rate: 100, ..GOAL });
    let mut search = search_of(&plan, &[clues(10, 0, &[0])], goal, &targets);
    finish(&mut search, None, |it| {
        let is_hit = text(it).contains("inject isolate") && it.repeats >= 3;
        played(it, is_hit.then_some(3))
    });
    let result = search.standings.result().unwrap();
    let (rate, is_verified) = search.standings.reported_rate(result);
    assert!(is_verified && rate.hits == GOAL.times, "{rate}");
}

#[test]
fn longer_plan_that_has_not_run_keeps_the_misses_of_the_shorter() {
    let targets = Targets::default();
    let plan = episodes(&[("a", "inject kill n1; heal all")]);
    let mut search = search_of(&plan, &[clues(10, 0, &[0])], GOAL, &targets);
    while let Some(attempt) = search.next(None, 1) {
        let is_hit = attempt.cap.is_some() && text(&attempt.candidate).contains("inject");
        search.record(&attempt, Some(ran(&attempt.candidate, is_hit)));

        let has_missed = search.standings.trial(attempt.trial).verified.is_none();
        if attempt.cap.is_none() && has_missed {
            let (rate, _) = search.standings.reported_rate(attempt.trial);
            return assert!(rate.hits * 2 < rate.runs, "{rate}");
        }
    }
    panic!("no verification was given up");
}

#[test]
fn later_incident_is_used_only_if_the_first_does_not_recur() {
    let targets = Targets::default();
    let clues = [clues(30, 12, &[12]), clues(30, 20, &[20])];
    for (does_first_recur, lost_theme) in [(true, None), (false, Some("cause"))] {
        let mut search = search_of(&long_run(), &clues, GOAL, &targets);
        finish(&mut search, None, |it| {
            let has = |fault| text(it).contains(fault);
            ran(
                it,
                has("kill n3") || (does_first_recur && has("inject isolate")),
            )
        });
        assert_eq!(
            search
                .standings
                .lost_theme(search.standings.result().unwrap()),
            lost_theme
        );
    }
}

#[test]
fn fault_is_not_blamed_for_the_closing_steps() {
    let targets = Targets::default();
    let mut plan = episodes(&[("a", "inject pause n3; heal all")]);
    plan.phases.closing.final_restart = true;
    let clues = Clues {
        seen_after: None,
        ..clues(1, 0, &[0])
    };
    let mut search = search_of(&plan, &[clues], GOAL, &targets);
    finish(&mut search, None, |it| {
        let mut quick = ran(it, it.plan.phases.closing.final_restart);
        (quick.played.took, quick.played.main) = (OVERHEAD, Duration::ZERO);
        quick
    });
    assert_eq!(verdicts(&search), []);
}

#[test]
fn thin_plan_is_accepted_only_if_the_original_is_thin_too() {
    let targets = Targets::default();
    for (coverage, has_result) in [(Coverage::Unknown, true), (Coverage::Enough, false)] {
        let mut search = search_of(&long_run(), &[clues(30, 12, &[12])], GOAL, &targets);
        search.standings.coverage = coverage;
        finish(&mut search, None, |it| {
            thin(ran(it, text(it).contains("isolate")))
        });
        assert_eq!(search.standings.result().is_some(), has_result);
    }
}

#[test]
fn schedule_keeps_both_faults_that_it_needs() {
    let all = "kill n1,pause n2,isolate n3,kill n2,isolate leader,pause n1".split(',');
    let timed = all.zip(1..).map(|(fault, at)| (fault, at * 8_000, 4_000));
    let clues = Clues {
        timing: Timing {
            repetition: Duration::from_secs(60),
            overhead: OVERHEAD,
        },
        seen_after: Some(Duration::from_secs(42)),
        begun_faults: vec![1, 2, 3, 4, 5],
        suspect_faults: vec![5],
        ..Clues::default()
    };
    let targets = Targets::default();
    let mut search = search_of(&schedule(&Vec::from_iter(timed)), &[clues], GOAL, &targets);

    finish(&mut search, None, |it| {
        let has = |fault| text(it).contains(fault);
        ran(it, has("kill n1") && has("isolate leader"))
    });
    let expected = ["`kill n1`", "`isolate leader`"].map(|it| (it.to_owned(), true));
    assert_eq!(verdicts(&search), expected);
    let plan = &search
        .standings
        .trial(search.standings.result().unwrap())
        .candidate
        .plan;
    assert!(
        plan.phases.time <= Span::from_secs(8),
        "{}",
        plan.phases.time
    );
    assert_eq!((plan.cluster.nodes, plan.clients.worker_count()), (3, 3));
}

#[test]
fn shortening_gaps_preserves_overlaps() {
    let closer = schedule::without_gaps(&schedule(&[
        ("kill n1", 10_000, 2_000),
        ("isolate n2", 20_000, 6_000),
        ("pause n3", 23_000, 9_000),
        ("kill n1", 50_000, 1_000),
    ]));
    let times = closer.faults.scheduled().iter().map(|fault| fault.at_ms);
    assert_eq!(Vec::from_iter(times), [1_000, 4_000, 7_000, 17_000]);
    assert_eq!(closer.phases.time, Span::from_secs(21));
}

fn lines(plan: &Plan) -> String {
    Vec::from_iter(plan.faults.all_steps().map(ToString::to_string)).join("; ")
}

#[test]
fn steps_that_serve_a_fault_go_with_it() {
    let without = |steps: &str, fault: &str| {
        let is_removed = |_, step: &ordeal_nemesis::internal::Step| {
            step.disturbs() && step.to_string().contains(fault)
        };
        let plan = episodes(&[("a", steps)]);
        lines(&steps::without(&plan, is_removed, Span::from_secs(3)).unwrap())
    };
    assert_eq!(
        without(DEPOSE, "isolate"),
        "inject pause n2 as nap; heal nap; wait ok 3"
    );

    let both = "let $old = $leader; inject pause $old; inject isolate $old as cut; await cut; \
                wait leader is not $old; heal all";
    assert_eq!(
        without(both, "isolate"),
        "let $old = $leader; inject pause $old; wait leader is not $old or 3.0 elections; heal all"
    );
    assert_eq!(
        without(both, "pause"),
        both.replace("inject pause $old; ", "")
    );
}

#[test]
fn scenario_heals_earlier_rounds_by_name_and_reads_back_the_same() {
    let round = "{ steps = ['let $a = $leader', 'inject isolate $a', 'heal earlier', \
                 'wait leader is not $a'] }";
    let text = format!("[[episode]]\ntheme = 'churn'\nround = [{round}, {round}]");
    let plan = scenario::from_episodes(&parsed(&text)).unwrap();
    let new_leader = "wait until leader is not $a within 15s";
    assert_eq!(
        lines(&plan),
        format!(
            "let $a = $leader; inject isolate $a as fault; {new_leader}; let $a = $leader; \
             inject isolate $a; heal fault; {new_leader}; heal all; \
             wait until serves $all within 15s; wait until ok 20 within 15s"
        )
    );

    let written = Candidate::of(plan).played(3, false);
    let read = Candidate::of(parsed(&written.to_toml(None).unwrap()));
    assert_eq!((read.repeats, &read.plan.faults), (3, &written.plan.faults));
}
