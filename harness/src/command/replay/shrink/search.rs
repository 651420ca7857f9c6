//! Runs the candidates that [`Shrink`] proposes, and keeps the smallest that reproduces the
//! finding.
//!
//! A *hit* is a run that shows the finding. A plan reproduces it if `--rate` percent of `--times`
//! runs are hits. The search has three stages: find a starting plan that reproduces the finding,
//! reduce that plan step by step, and verify the result with new runs.

use crate::args::ShrinkArgs;
use crate::campaign::{Rate, RunPool, Shrink, Start, Tally, played_twice};
use crate::config::span::Span;
use crate::failure::Failure;
use crate::output::console::print_error_line;
use crate::plan::{Faults, Plan, can_be_run};
use crate::store::confined;
use crate::target::Targets;
use ordeal_checker::render::counted;
use ordeal_nemesis::internal::Episode;
use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A function that runs a plan repeatedly, until the given predicate finds that enough runs were
/// made.
type Measure<'a> = dyn Fn(&Plan, &(dyn Fn(&Tally) -> bool + Sync)) -> Result<Tally, Failure> + 'a;

/// The number of runs without the finding after which the search gives up on a small starting plan,
/// and tries the next.
const MISSES_BEFORE_WIDENING: u32 = 2;

/// The most times that a small starting plan is tried. Each turn doubles its repetitions.
const TURNS_MAX: u32 = 4;

/// The status of the best plan so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// It has not shown the finding at the required rate.
    NotReproduced,
    /// It reached the rate in the runs that selected it, which may have been lucky.
    Unverified,
    /// It reached the rate in a full set of new runs.
    Verified,
}

/// The search for a smaller plan that reproduces a finding.
pub(super) struct Search<'a> {
    pub(super) args: &'a ShrinkArgs,
    pub(super) targets: &'a Targets,
    /// The file to which the best plan is written.
    pub(super) path: PathBuf,
    pub(super) measure: &'a Measure<'a>,
    /// The pool of `measure`, which knows the budget and the signals.
    pub(super) pool: &'a RunPool,
    /// Returns the current number of concurrent runs.
    pub(super) jobs: &'a dyn Fn() -> u16,
    /// The duration of the run that is shrunk.
    pub(super) original_took: Duration,
    /// Whether a plan must exercise enough to be valid once the bug is fixed.
    pub(super) needs_coverage: bool,
    pub(super) shrink: Shrink,
    pub(super) outcome: Outcome,
}

/// Describes the size of a plan: `7 faults, 30s, 20 clients, 5 nodes`.
pub(super) fn describe(plan: &Plan) -> String {
    let clients = counted(plan.clients.worker_count() as usize, "client");
    let nodes = counted(usize::from(plan.cluster.nodes), "node");
    format!("{}, {clients}, {nodes}", describe_faults(plan))
}

/// Describes the size of a plan's faults, in the units that shrinking can reduce.
fn describe_faults(plan: &Plan) -> String {
    match &plan.faults {
        Faults::Schedule(_) | Faults::Session(_) => {
            let faults = counted(plan.faults.scheduled().len(), "fault");
            format!("{faults}, {}", plan.phases.time)
        }
        Faults::Scenario(_) => {
            let faults = counted(plan.classes().values().sum::<usize>(), "fault");
            format!("{faults}, {}", counted(plan.faults.steps().len(), "step"))
        }
        Faults::Episodes(_) => describe_episodes(plan.faults.episodes()),
    }
}

/// Describes the size of `episodes`. If they are all equal, counts the steps of only one.
fn describe_episodes(episodes: &[Episode]) -> String {
    let is_repeated = episodes.len() > 1 && episodes.iter().all(|episode| *episode == episodes[0]);
    if is_repeated {
        let one = describe_episodes(&episodes[..1]);
        return format!("{one}, played {} times", episodes.len());
    }

    let rounds: usize = episodes.iter().map(|episode| episode.rounds.len()).sum();
    let steps = Vec::from_iter(episodes.iter().flat_map(Episode::steps));
    let faults = steps.iter().filter(|step| step.disturbs()).count();
    format!(
        "{}, {}, {}",
        counted(rounds, "round"),
        counted(faults, "fault"),
        counted(steps.len(), "step")
    )
}

/// Rounds `time` up to whole seconds.
pub(super) fn rounded(time: Duration) -> Span {
    Span::from_secs(time.as_secs() + u64::from(time.subsec_nanos() > 0))
}

impl Search<'_> {
    /// Reduces the first of `starts` that reproduces the finding. The last is the original plan.
    /// `begin` starts the reduction of a plan. The best plan so far is kept if an error occurs.
    pub(super) fn run(
        &mut self,
        starts: Vec<Start>,
        begin: &dyn Fn(Plan) -> Shrink,
    ) -> Result<(), Failure> {
        self.save_best()?;
        let original = self.shrink.best().clone();
        let has_alternatives = starts.len() > 1;

        let first_turn = 1;
        let mut starts = VecDeque::from_iter(starts.into_iter().map(|start| (start, first_turn)));
        while let Some((Start { label, plan }, turn)) = starts.pop_front() {
            if self.pool.is_over() {
                break;
            }
            let is_original = plan == original;
            if is_original && has_alternatives && !self.can_afford_original() {
                print_error_line("the budget is too short to measure the original plan");
                continue;
            }

            self.announce(&label, &plan, None);
            let misses_max = if is_original {
                u32::MAX
            } else {
                MISSES_BEFORE_WIDENING
            };
            let (reaches_rate, tally) = self.try_plan(&plan, misses_max)?;

            // A small plan may just have too few repetitions, so it is tried again with more. If it
            // has shown the finding, that happens right after the next plan, and otherwise last.
            let has_turn_left = !is_original && turn < TURNS_MAX;
            if let Some(longer) = self.longer(&plan, &tally).filter(|_| has_turn_left) {
                let position = match tally.rate.hits {
                    0 => starts.len(),
                    _ => starts.len().min(1),
                };
                let retry = Start {
                    label,
                    plan: longer,
                };
                starts.insert(position, (retry, turn + 1));
            }

            // Even below the required rate, keep the plan with the most hits, in case none reaches
            // it.
            if reaches_rate || tally.rate.hits > self.shrink.tally().rate.hits {
                self.shrink = begin(plan);
                self.shrink.seen(tally);
                self.save_best()?;
            }
            if reaches_rate {
                self.outcome = Outcome::Unverified;
                self.reduce()?;
                return self.verify();
            }
        }
        Ok(())
    }

    /// Returns true if the budget allows as many runs of the original plan as its rate needs.
    fn can_afford_original(&self) -> bool {
        let hits_needed = (self.args.times * u32::from(self.args.rate)).div_ceil(100);
        let turns = hits_needed.div_ceil((self.jobs)().into());
        self.pool
            .time_left()
            .is_none_or(|left| left >= self.original_took * turns)
    }

    /// Returns `plan` with twice its repetitions, if its runs took under half of the original's.
    fn longer(&self, plan: &Plan, tally: &Tally) -> Option<Plan> {
        let has_room = tally.runs() > 0 && 2 * tally.mean_duration() < self.original_took;
        played_twice(plan).filter(|longer| has_room && can_be_run(longer, self.targets))
    }

    /// Tries the reductions, while the budget leaves time for one and for the final verification.
    ///
    /// Removing a single fault shows whether that fault is the cause. This matters more than the
    /// verification, so it is tried as long as there is time for one run.
    fn reduce(&mut self) -> Result<(), Failure> {
        while let Some((step, plan)) = self.shrink.next(self.targets) {
            let needed = match step.removed_fault(self.shrink.best()) {
                Some(_) => self.shrink.tally().mean_duration(),
                None => 2 * self.measurement_time(),
            };
            if self.pool.is_over() || self.pool.time_left().is_some_and(|left| left < needed) {
                print_error_line("no time is left for further reductions");
                break;
            }
            let remaining = self.shrink.remaining(self.targets);
            self.announce(&step.to_string(), &plan, Some(remaining));
            let (reaches_rate, tally) = self.try_plan(&plan, u32::MAX)?;

            // The finding is absent if it never occurred, and the decided runs alone rule out the
            // required rate. Undecided runs prove nothing, so they are not in `tally.rate`.
            let is_absent = tally.rate.hits == 0
                && tally.rate.reaches(self.args.rate, self.args.times) == Some(false);
            if is_absent {
                self.shrink.record_absence();
            } else {
                self.shrink.record_result(reaches_rate.then_some(tally));
            }
            if reaches_rate {
                self.save_best()?;
            }
        }
        Ok(())
    }

    /// Measures the smallest plan again, since one of many briefly tested candidates may have been
    /// lucky. Backtracks if it fails.
    fn verify(&mut self) -> Result<(), Failure> {
        let required = self.args.rate;
        let times = self.args.times;
        while !self.pool.is_over() {
            self.announce("the best plan again", self.shrink.best(), Some(0));
            let needs_coverage = self.needs_coverage;
            let reaches = |tally: &Tally| strict(tally, needs_coverage).reaches(required, times);
            // Stop early only once the required rate is out of reach. Stopping after the first few
            // reproductions would overstate the rate.
            let is_enough = |tally: &Tally| {
                report(tally, times);
                reaches(tally) == Some(false)
            };
            let mut tally = (self.measure)(self.shrink.best(), &is_enough)?;
            match reaches(&tally) {
                // The budget or a signal ended the runs before they decided anything.
                None => break,
                Some(true) => self.outcome = Outcome::Verified,
                Some(false) => {
                    let has_previous_plan = self.shrink.give_up();
                    if has_previous_plan {
                        print_error_line("  too rare after all; going back to the previous plan");
                        self.save_best()?;
                        continue;
                    }

                    // No other plan is left, so all runs of this one count.
                    tally.extend(self.shrink.tally().clone());
                    let overall = strict(&tally, needs_coverage);
                    self.outcome = match overall.reaches(required, overall.runs) {
                        Some(true) => Outcome::Verified,
                        _ => Outcome::NotReproduced,
                    };
                }
            }
            self.shrink.seen(tally);
            break;
        }
        Ok(())
    }

    /// Returns whether `plan` reproduces the finding at the required rate, and its runs. Gives up
    /// if none of the first `misses_max` runs has it.
    fn try_plan(&self, plan: &Plan, misses_max: u32) -> Result<(bool, Tally), Failure> {
        let required = self.args.rate;
        let times = self.args.times;
        let needs_coverage = self.needs_coverage;
        let reaches = |tally: &Tally| strict(tally, needs_coverage).reaches(required, times);
        let is_enough = |tally: &Tally| {
            report(tally, times);
            reaches(tally).is_some() || tally.rate.hits == 0 && tally.runs() >= misses_max
        };
        let tally = (self.measure)(plan, &is_enough)?;
        Ok((reaches(&tally) == Some(true), tally))
    }

    /// Returns the time that a full set of runs of the best plan takes.
    fn measurement_time(&self) -> Duration {
        let turns = self.args.times.div_ceil((self.jobs)().into());
        self.shrink.tally().mean_duration() * turns
    }

    /// Prints the next candidate. If `remaining` candidates follow, adds an estimate of the time.
    fn announce(&self, label: &str, plan: &Plan, remaining: Option<usize>) {
        let mut line = format!("trying: {label} ({})", describe(plan));
        if let Some(remaining) = remaining {
            let sets = u32::try_from(remaining + 1).unwrap_or(u32::MAX);
            let all = rounded(self.measurement_time().saturating_mul(sets));
            line += &format!("; {remaining} more to try, in about {all}");
        }
        if let Some(left) = self.pool.time_left() {
            line += &format!("; {} of the budget left", rounded(left));
        }
        print_error_line(line);
    }

    fn save_best(&self) -> Result<(), Failure> {
        let written = write(self.shrink.best().clone(), &self.path);
        written.map_err(Failure::writing(&self.path))
    }
}

/// Returns the rate of `tally`, counting undecided runs as misses.
///
/// A *thin hit* shows the finding, but exercised too little to be valid without the bug. If the
/// plan `needs_coverage`, thin hits are misses too, since such a plan could never confirm a fix.
fn strict(tally: &Tally, needs_coverage: bool) -> Rate {
    let discounted = if needs_coverage { tally.thin_hits } else { 0 };
    Rate {
        hits: tally.rate.hits - discounted,
        runs: tally.runs(),
    }
}

/// Prints the progress line after a run.
fn report(tally: &Tally, times: u32) {
    let hits = tally.rate.hits;
    let runs = tally.runs();
    let each = rounded(tally.mean_duration());
    let thin = match tally.thin_hits + tally.undecided {
        0 => String::new(),
        count => format!("; {count} tested too little"),
    };
    print_error_line(format_args!(
        "  run {runs} of at most {times}: {hits} with the finding, about {each} each{thin}"
    ));
}

/// Writes `plan` to `path`, and copies the programs that it needs next to it.
fn write(mut plan: Plan, path: &Path) -> io::Result<()> {
    if let Some(system) = &mut plan.cluster.system {
        system.copy_programs(path.parent().expect("the path has a parent"))?;
    }
    confined::replace(path, plan.to_toml())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command};
    use crate::plan::{self, Draft, validate};
    use crate::target::system::Description;
    use clap::Parser;
    use std::cell::Cell;
    use std::fs;
    use std::time::Instant;

    #[test]
    fn size_of_a_scenario_counts_faults_and_steps() {
        let text = "[scenario]; name = 'x'; summary = 'y'; step = ['inject pause n1', 'heal all']";
        let plan = crate::tests::plan(text).unwrap();
        assert_eq!(describe_faults(&plan), "1 fault, 2 steps");
    }

    /// The end of a search.
    struct Searched {
        result: Result<(), Failure>,
        outcome: Outcome,
        best: String,
        rate: Rate,
        /// The number of measurements.
        count: u32,
    }

    /// Runs a search in which measurement `n` has `sees(n)` as its hits and runs, and each run
    /// takes a minute. Asserts that the best plan is on disk.
    fn searched(sees: impl Fn(u32) -> Result<(u32, u32), Failure>, minutes: u64) -> Searched {
        searched_from(&[], sees, minutes)
    }

    /// Like [`searched`], but tries the plans `smaller` before the original, which takes 5 minutes.
    fn searched_from(
        smaller: &[Plan],
        sees: impl Fn(u32) -> Result<(u32, u32), Failure>,
        minutes: u64,
    ) -> Searched {
        let argv = ["ordeal", "shrink", "run", "--times", "4"];
        let Command::Shrink(args) = Cli::try_parse_from(argv).unwrap().command else {
            unreachable!("the command is `shrink`");
        };
        let plan = crate::tests::plan("nemesis = 'kill'; time = '10s'").unwrap();
        let directory = tempfile::tempdir().unwrap();
        let count = Cell::new(0);
        let mut search = Search {
            args: &args,
            targets: &Targets::default(),
            path: directory.path().join("plan.toml"),
            measure: &|_, _| {
                count.set(count.get() + 1);
                let (hits, runs) = sees(count.get())?;
                Ok(Tally {
                    rate: Rate { hits, runs },
                    took: Duration::from_secs(60) * runs,
                    ..Tally::default()
                })
            },
            pool: &RunPool::new(Some(Instant::now() + Duration::from_secs(60 * minutes))),
            jobs: &|| 1,
            original_took: Duration::from_secs(300),
            needs_coverage: true,
            shrink: Shrink::of(plan.clone(), &[]),
            outcome: Outcome::NotReproduced,
        };
        let starts = smaller.iter().cloned().chain([plan]);
        let starts = starts
            .map(|plan| Start {
                label: String::new(),
                plan,
            })
            .collect();
        let result = search.run(starts, &|plan| Shrink::of(plan, &[]));
        let best = search.shrink.best().to_toml();
        assert_eq!(fs::read_to_string(&search.path).unwrap(), best);
        Searched {
            result,
            outcome: search.outcome,
            best,
            rate: search.shrink.tally().rate,
            count: count.get(),
        }
    }

    #[test]
    fn only_a_failed_verification_discards_the_smallest_plan() {
        let smallest = searched(|_| Ok((4, 4)), 600);
        assert_eq!(smallest.outcome, Outcome::Verified);
        let last = smallest.count;
        let cut = searched(
            |number| Ok(if number < last { (4, 4) } else { (1, 1) }),
            600,
        );
        assert_eq!(
            (cut.outcome, &cut.best),
            (Outcome::Unverified, &smallest.best)
        );
        let failed = searched(|number| Ok((if number == last { 1 } else { 3 }, 4)), 600);
        assert!(failed.best != smallest.best);
        assert_eq!(failed.rate, Rate { hits: 3, runs: 4 });
    }

    #[test]
    fn small_plans_take_turns_with_ever_more_repetitions() {
        let small = ["kill n1", "pause n2", "kill n3"].map(|fault| {
            let round = format!("{{ steps = ['inject {fault}', 'heal all'] }}");
            let text = format!("nodes = 3; episode = [{{ theme = 'own', round = [{round}] }}]");
            crate::tests::plan(&text).unwrap()
        });
        // Only the measurement `lucky` reaches the rate.
        let counts = |first_hits: u32, lucky: u32, minutes| {
            let sees = |number| match number {
                1 => Ok((first_hits, 4)),
                _ if number == lucky => Ok((4, 4)),
                _ => Ok((0, 4)),
            };
            let best = searched_from(&small, sees, minutes).best;
            ["kill n1", "pause n2", "kill n3"].map(|fault| best.matches(fault).count())
        };

        assert_eq!(counts(1, 2, 600), [0, 1, 0]);
        assert_eq!(counts(1, 3, 600), [2, 0, 0], "a hit earns an early turn");
        assert_eq!(counts(0, 3, 600), [0, 0, 1]);
        assert_eq!(counts(0, 5, 600), [2, 0, 0], "the original is the fourth");
        assert_eq!(
            counts(0, 4, 9),
            [2, 0, 0],
            "its two hits would take 10 minutes"
        );

        let never = searched_from(&small, |_| Ok((0, 1)), 600);
        assert_eq!(never.count, 3 * TURNS_MAX + 1);
    }

    #[test]
    fn budget_keeps_time_for_the_verification() {
        // A measurement takes four minutes, so seven are too few for a candidate and a
        // verification.
        let short = searched(|_| Ok((4, 4)), 7);
        assert_eq!((short.count, short.outcome), (2, Outcome::Verified));
        let none = searched(|_| Ok((4, 4)), 0);
        assert_eq!((none.count, none.outcome), (0, Outcome::NotReproduced));
    }

    #[test]
    fn smallest_plan_survives_a_failed_run() {
        let sees = |number| match number {
            3 => Err(Failure::harness("no room")),
            _ => Ok((4, 4)),
        };
        let ended = searched(sees, 600);
        assert_eq!(ended.result.unwrap_err().to_string(), "no room");
        assert!(ended.best != searched(sees, 0).best);
    }

    #[test]
    fn written_plan_includes_its_programs() {
        let directory = tempfile::tempdir().unwrap();
        let target = directory.path().join("kv");
        let kept = directory.path().join("kept");
        fs::create_dir(&target).unwrap();
        fs::write(target.join("client"), b"\x7fELF\xff").unwrap();
        let text = "name = 'kv'\nworkloads = ['register']\nport = 80\ncommand = ['kv']\n\
                    [client]\ncommand = ['{dir}/client']\n";
        fs::write(target.join("target.toml"), text).unwrap();
        let draft = Draft {
            system: Some(Description::read(&target).unwrap()),
            ..Draft::default()
        };
        let plan = validate(draft, &Targets::default(), || 7).unwrap();
        fs::create_dir(&kept).unwrap();
        write(plan, &kept.join("plan.toml")).unwrap();
        fs::remove_dir_all(target).unwrap();
        let read = plan::read(&kept.join("plan.toml")).unwrap();
        let program = &read.system.unwrap().programs["client"];
        assert_eq!(fs::read(program).unwrap(), b"\x7fELF\xff");
    }
}
