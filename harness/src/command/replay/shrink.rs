//! Runs the candidates that [`Shrink`] proposes, and keeps the smallest that reproduces the
//! violation.

use super::super::approval;
use super::{no_signals, replays, sought};
use crate::args::ShrinkArgs;
use crate::campaign::{self, Rate, RunPool, Shrink};
use crate::console::{exit_after_printing, print, print_error_line};
use crate::evidence::Evidence;
use crate::failure::Failure;
use crate::plan::Plan;
use crate::store::confined;
use crate::target::Targets;
use crate::verdict::{Exit, Verdict};
use ordeal_checker::render::counted;
use ordeal_checker::verdict::Validity;
use ordeal_nemesis::internal::{EpisodeRecord, FaultReport};
use std::io;
use std::path::{Path, PathBuf};

/// Searches for the smallest plan that reproduces a violation, and prints it.
pub(crate) fn shrink(args: &ShrinkArgs, targets: &Targets) -> Result<Exit, Failure> {
    let (opened, verdict, signature) = sought(&args.rerun.run)?;
    let evidence = &opened.evidence;
    let at = campaign::violated_at(&verdict, evidence)?;
    let first = evidence.plan.clone();
    let cause = verdict.groups.first().and_then(|group| group.cause);
    let start = |plan, episodes: &[EpisodeRecord]| {
        let mut shrink = Shrink::of(plan, &before(evidence, at.0));
        if let Some(cause) = cause {
            let mut rounds = episodes.iter().flat_map(|episode| &episode.rounds);
            let round = rounds.position(|round| round.faults.contains(&cause.fault));
            shrink.suspect(cause.fault, round);
        }
        if !can_stop(&verdict, &signature.axis) {
            shrink.without_stop();
        }
        shrink
    };
    let episode = verdict
        .episode
        .as_ref()
        .filter(|_| first.episodes.list().len() > 1);
    let played = &evidence.record.episodes;
    let episode = episode.and_then(|it| {
        let record = played.iter().find(|record| record.number == it.number)?;
        Some(start(
            first.with_only_episode(it.number)?,
            std::slice::from_ref(record),
        ))
    });
    let shrink = start(first.clone(), played);
    let pool = RunPool::new(None);
    let (replays, _held) = replays(&args.rerun, "shrinks", &opened, signature, &pool)?;
    let mut search = Search {
        args,
        path: replays.directory.join("plan.toml"),
        measure: &|plan, enough| {
            let (rate, worked) = replays.measure(&plan.to_toml(), args.times, enough, |_| {});
            worked.map(|()| rate)
        },
        is_interrupted: &|| pool.signal().is_some(),
        shrink,
        is_found: false,
    };
    let searched = pool.listening(|| search.run_from(episode, targets));
    let searched = searched.map_err(no_signals)?;
    if search.is_found && approval::is_approved(&first) {
        approval::approve_stored(&replays.directory);
    }
    let flag = first.has_external_faults().then_some(" --allow-faults");
    let flag = flag.unwrap_or_default();
    let printed = if search.is_found {
        print(&format!(
            "from  {}\nto    {}\nthe violation recurred in {}\n\nordeal run {}{flag}\n",
            describe(&first),
            describe(search.shrink.best()),
            search.shrink.rate(),
            search.path.display()
        ))
    } else {
        Ok(())
    };
    let exit = match searched {
        Err(failure) => failure.report(),
        Ok(()) if search.is_found => Exit::Valid,
        Ok(()) => Exit::Undecided,
    };
    let exit = exit.or_interrupted(pool.signal());
    Ok(exit_after_printing(printed, exit))
}

/// Returns the ids of the faults that started by `at_ns`, in order.
fn before(evidence: &Evidence, at_ns: u64) -> Vec<u32> {
    let from = |record: &FaultReport| Some((record.window_ns?.0, record.planned.id));
    let mut started: Vec<_> = evidence.record.faults.iter().filter_map(from).collect();
    started.retain(|(from, _)| *from <= at_ns);
    started.sort_unstable();
    started.into_iter().map(|(_, id)| id).collect()
}

/// Returns true if `--stop-on-violation` would stop at the violation in the category `axis`. A
/// trace violation precedes anything that clients see, and progress is checked only at the end.
fn can_stop(verdict: &Verdict, axis: &str) -> bool {
    let mut axes = verdict.all_axes();
    let is_traced = axes.any(|(axis, one)| axis == "trace" && one.validity == Validity::Invalid);
    axis == "trace" || axis != "progress" && !is_traced
}

/// Describes the size of a plan: `7 faults, 30s, 20 clients, 5 nodes`.
fn describe(plan: &Plan) -> String {
    let clients = counted(plan.workers() as usize, "client");
    let nodes = counted(usize::from(plan.nodes), "node");
    let faults = match plan.episodes.rounds() {
        0 => format!(
            "{}, {}",
            counted(plan.schedule.faults.len(), "fault"),
            plan.time
        ),
        rounds => counted(rounds, "round"),
    };
    format!("{faults}, {clients}, {nodes}")
}

/// A function that runs a plan repeatedly, until the given predicate finds that enough runs were
/// made, and returns the reproduction rate.
type Measure<'a> = dyn Fn(&Plan, &(dyn Fn(Rate) -> bool + Sync)) -> Result<Rate, Failure> + 'a;

struct Search<'a> {
    args: &'a ShrinkArgs,
    /// The file to which the smallest plan is written.
    path: PathBuf,
    measure: &'a Measure<'a>,
    is_interrupted: &'a dyn Fn() -> bool,
    shrink: Shrink,
    /// Whether any plan, starting with the original, reproduces the violation.
    is_found: bool,
}

impl Search<'_> {
    /// Runs the search from the violation's `episode` if that alone reproduces it, and otherwise
    /// from the whole plan.
    fn run_from(&mut self, episode: Option<Shrink>, targets: &Targets) -> Result<(), Failure> {
        let Some(episode) = episode else {
            return self.run(targets);
        };
        print_error_line(format_args!(
            "trying only its episode  ({})",
            describe(episode.best())
        ));
        match self.holds(episode.best())? {
            (true, rate) => {
                self.shrink = episode;
                self.reduce(rate, targets)
            }
            _ if (self.is_interrupted)() => Ok(()),
            _ => self.run(targets),
        }
    }

    /// Runs the search. The smallest plan so far is kept if an error occurs. An interrupted
    /// measurement is ignored.
    fn run(&mut self, targets: &Targets) -> Result<(), Failure> {
        let own = describe(self.shrink.best());
        print_error_line(format_args!("trying the original plan  ({own})"));
        let (is_held, rate) = self.holds(self.shrink.best())?;
        if !is_held {
            if !(self.is_interrupted)() {
                print_error_line(format_args!(
                    "ordeal: the original plan reproduces the violation in only {rate}; pass a \
                     lower --rate, or measure it with `ordeal replay`"
                ));
            }
            return Ok(());
        }
        self.reduce(rate, targets)
    }

    /// Reduces the current plan, which reproduced the violation at `rate`.
    fn reduce(&mut self, rate: Rate, targets: &Targets) -> Result<(), Failure> {
        self.shrink.seen(rate);
        self.is_found = true;
        self.keep()?;
        while let Some((step, plan)) = self.shrink.next(targets) {
            let (is_held, seen) = self.holds(&plan)?;
            if (self.is_interrupted)() {
                break;
            }
            let word = if is_held {
                "reproduced"
            } else {
                "not reproduced"
            };
            print_error_line(format_args!(
                "{step}: {word}, {} of {}  ({})",
                seen.hits,
                seen.runs,
                describe(&plan)
            ));
            self.shrink.record_result(is_held, seen);
            if is_held {
                self.keep()?;
            }
        }
        self.verify()
    }

    /// Measures the smallest plan again, since one of many briefly tested candidates may have been
    /// lucky. Backtracks if it fails.
    fn verify(&mut self) -> Result<(), Failure> {
        let ShrinkArgs { rate, times, .. } = *self.args;
        while !(self.is_interrupted)() {
            // Stop early only once the required rate is out of reach. Stopping after the first few
            // reproductions would overstate the rate.
            let enough = |seen: Rate| seen.reaches(rate, times) == Some(false);
            let seen = (self.measure)(self.shrink.best(), &enough)?;
            if (self.is_interrupted)() {
                break;
            }
            let is_held = seen.reaches(rate, times) == Some(true);
            if is_held || !self.shrink.give_up() {
                self.shrink.seen(seen);
                break;
            }
            print_error_line(
                "the smallest plan failed verification; going back to the previous one",
            );
            self.keep()?;
        }
        Ok(())
    }

    /// Returns whether `plan` reproduces the violation at the required rate, and the rate.
    fn holds(&self, plan: &Plan) -> Result<(bool, Rate), Failure> {
        let ShrinkArgs { rate, times, .. } = *self.args;
        let enough = |seen: Rate| seen.reaches(rate, times).is_some();
        let seen = (self.measure)(plan, &enough)?;
        Ok((seen.reaches(rate, times) == Some(true), seen))
    }

    fn keep(&self) -> Result<(), Failure> {
        let written = write(self.shrink.best().clone(), &self.path);
        written.map_err(Failure::writing(&self.path))
    }
}

/// Writes `plan` to `path`, and copies the programs that it needs next to it.
fn write(mut plan: Plan, path: &Path) -> io::Result<()> {
    if let Some(system) = &mut plan.system {
        system.copy_programs(path.parent().expect("the path has a parent"))?;
    }
    confined::replace(path, plan.to_toml())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command};
    use crate::plan::{self, Draft};
    use crate::target::system::Description;
    use clap::Parser;
    use std::cell::Cell;
    use std::fs;

    /// Runs a search in which measurement `n` has `sees(n)` hits and measurement `interrupted` is
    /// interrupted. Returns the result, the best plan, its rate, and the plan on disk.
    fn searched(
        sees: impl Fn(u32) -> Result<u32, Failure>,
        interrupted: u32,
    ) -> (Result<(), Failure>, String, Rate, String) {
        let argv = ["ordeal", "shrink", "run", "--times", "4"];
        let Command::Shrink(args) = Cli::try_parse_from(argv).unwrap().command else {
            unreachable!("the command is `shrink`");
        };
        let (targets, plan) = (Targets::default(), crate::tests::plan("").unwrap());
        let (directory, count) = (tempfile::tempdir().unwrap(), Cell::new(0));
        let mut search = Search {
            args: &args,
            path: directory.path().join("plan.toml"),
            measure: &|_, _| {
                count.set(count.get() + 1);
                let hits = sees(count.get())?;
                let runs = if count.get() == interrupted { hits } else { 4 };
                Ok(Rate { hits, runs })
            },
            is_interrupted: &|| count.get() >= interrupted,
            shrink: Shrink::of(plan, &[]),
            is_found: false,
        };
        let ended = search.run(&targets);
        let kept = fs::read_to_string(&search.path).unwrap_or_default();
        let shrink = search.shrink;
        (ended, shrink.best().to_toml(), shrink.rate(), kept)
    }

    #[test]
    fn interrupt_keeps_the_smallest_plan() {
        // Count the measurements of a search in which every candidate succeeds.
        let last = Cell::new(0);
        let all = |number| {
            last.set(number);
            Ok(4)
        };
        let (_, smallest, ..) = searched(all, u32::MAX);
        let last = last.get();
        let (ended, best, rate, kept) =
            searched(|number| Ok(if number < last { 4 } else { 1 }), last);
        ended.unwrap();
        assert_eq!((&best, &kept), (&smallest, &smallest));
        assert_eq!(rate, Rate { hits: 4, runs: 4 });
        // Without an interrupt, a failed verification falls back to the previous plan and its rate.
        let sees = |number| Ok(if number == last { 1 } else { 3 });
        let (_, best, rate, kept) = searched(sees, u32::MAX);
        assert!(best != smallest && kept == best);
        assert_eq!(rate, Rate { hits: 3, runs: 4 });
    }

    #[test]
    fn written_plan_includes_its_programs() {
        let directory = tempfile::tempdir().unwrap();
        let (target, kept) = (directory.path().join("kv"), directory.path().join("kept"));
        fs::create_dir(&target).unwrap();
        fs::write(target.join("client"), b"\x7fELF\xff").unwrap();
        let text = "name = 'kv'\nworkloads = ['register']\nport = 80\ncommand = ['kv']\n\
                    [client]\ncommand = ['{dir}/client']\n";
        fs::write(target.join("target.toml"), text).unwrap();
        let draft = Draft {
            system: Some(Description::read(&target).unwrap()),
            ..Draft::default()
        };
        let plan = draft.validate(&Targets::default(), || 7).unwrap();
        fs::create_dir(&kept).unwrap();
        write(plan, &kept.join("plan.toml")).unwrap();
        fs::remove_dir_all(target).unwrap();
        let read = plan::read(&kept.join("plan.toml")).unwrap();
        let program = &read.system.unwrap().programs["client"];
        assert_eq!(fs::read(program).unwrap(), b"\x7fELF\xff");
    }

    #[test]
    fn smallest_plan_survives_a_failed_run() {
        let sees = |number| match number {
            3 => Err(Failure::harness("no room")),
            _ => Ok(4),
        };
        let (ended, best, rate, kept) = searched(sees, u32::MAX);
        assert_eq!(ended.unwrap_err().to_string(), "no room");
        assert!(kept == best && best.contains("stop_on_violation = true"));
        assert_eq!(rate, Rate { hits: 4, runs: 4 });
    }

    #[test]
    fn early_stop_never_hides_the_sought_violation() {
        let text = include_str!("../../../tests/runs/earlier/verdict.json");
        let stops = |text: &str| {
            let verdict = serde_json::from_str(text).unwrap();
            ["consistency", "progress", "trace"].map(|axis| can_stop(&verdict, axis))
        };
        assert_eq!(stops(text), [true, false, true]);
        let traced = text.replace("\"valid\"", "\"invalid\"");
        assert_eq!(stops(&traced), [false, false, true]);
    }
}
