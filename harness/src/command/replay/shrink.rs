//! Runs what [`Shrink`] proposes, and keeps the smallest plan that holds.

use super::super::check::counted;
use super::{no_signals, replays, sought};
use crate::args::ShrinkArgs;
use crate::campaign::{self, Rate, RunPool, Shrink};
use crate::console::{end, print, say};
use crate::evidence::Evidence;
use crate::failure::Failure;
use crate::plan::Plan;
use crate::target::Targets;
use crate::verdict::{Exit, Verdict};
use ordeal_checker::verdict::Validity;
use ordeal_nemesis::injector::FaultRecord;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// Looks for the smallest plan that brings a violation back, and tells it.
pub(crate) fn shrink(args: &ShrinkArgs, targets: &Targets) -> Result<Exit, Failure> {
    let (opened, verdict, signature) = sought(&args.rerun.run)?;
    let evidence = &opened.evidence;
    let at = campaign::violated_at(&verdict, evidence)?;
    let first = evidence.plan.clone();
    let mut shrink = Shrink::of(first.clone(), &before(evidence, at.0));
    if !can_stop(&verdict, &signature.axis) {
        shrink.without_stop();
    }
    let pool = RunPool::new(None);
    let (replays, _held) = replays(&args.rerun, "shrinks", &opened, signature, &pool)?;
    let mut search = Search {
        args,
        path: replays.folder.join("plan.toml"),
        measure: &|plan, enough| {
            let (rate, worked) = replays.measure(&plan.to_toml(), args.times, enough, |_| {});
            worked.map(|()| rate)
        },
        is_interrupted: &|| pool.signal().is_some(),
        shrink,
        is_found: false,
    };
    let searched = pool.listening(|| search.run(targets));
    let searched = searched.map_err(no_signals)?;
    let printed = if search.is_found {
        print(&format!(
            "from  {}\nto    {}\nit came back in {}\n\nordeal run {}\n",
            in_words(&first),
            in_words(search.shrink.best()),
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
    Ok(end(printed, exit))
}

/// The faults that had begun when the violation came about, in their order.
fn before(evidence: &Evidence, at_ns: u64) -> Vec<u32> {
    let from = |record: &FaultRecord| Some((record.window_ns?.0, record.planned.id));
    let mut begun: Vec<_> = evidence.record.faults.iter().filter_map(from).collect();
    begun.retain(|(from, _)| *from <= at_ns);
    begun.sort_unstable();
    begun.into_iter().map(|(_, id)| id).collect()
}

/// Whether a run that ends with its first violation ends with the one on that axis. A trace shows
/// its own before any client sees one, and progress is judged in the end.
fn can_stop(verdict: &Verdict, axis: &str) -> bool {
    let mut answers = verdict.answers();
    let is_traced = answers.any(|(axis, one)| axis == "trace" && one.validity == Validity::Invalid);
    axis == "trace" || axis != "progress" && !is_traced
}

/// `7 faults, 30s, 20 clients, 5 nodes`.
fn in_words(plan: &Plan) -> String {
    let faults = counted(plan.schedule.faults.len(), "fault");
    let clients = counted(plan.workers() as usize, "client");
    let nodes = counted(usize::from(plan.nodes), "node");
    format!("{faults}, {}, {clients}, {nodes}", plan.time)
}

/// Runs a plan many times, until what was seen is enough.
type Measure<'a> = dyn Fn(&Plan, &(dyn Fn(Rate) -> bool + Sync)) -> Result<Rate, Failure> + 'a;

struct Search<'a> {
    args: &'a ShrinkArgs,
    /// Where the smallest plan stands.
    path: PathBuf,
    measure: &'a Measure<'a>,
    is_interrupted: &'a dyn Fn() -> bool,
    shrink: Shrink,
    /// Whether any plan brings the violation back, the first one to begin with.
    is_found: bool,
}

impl Search<'_> {
    /// Looks for the smallest plan. What is found stands, also where it ends with an error. What an
    /// interrupt cut short says nothing.
    fn run(&mut self, targets: &Targets) -> Result<(), Failure> {
        let own = in_words(self.shrink.best());
        say(format_args!("trying the run's own plan  ({own})"));
        let (is_held, rate) = self.holds(self.shrink.best())?;
        if !is_held {
            if !(self.is_interrupted)() {
                say(format_args!(
                    "ordeal: the run's own plan brings it back in {rate} only; state a lower \
                     --rate, or look with `ordeal replay`"
                ));
            }
            return Ok(());
        }
        self.shrink.seen(rate);
        self.is_found = true;
        self.keep()?;
        while let Some((step, plan)) = self.shrink.next(targets) {
            let (is_held, seen) = self.holds(&plan)?;
            if (self.is_interrupted)() {
                break;
            }
            let word = if is_held { "holds" } else { "does not" };
            say(format_args!(
                "{step}: {word}, {} of {}  ({})",
                seen.hits,
                seen.runs,
                in_words(&plan)
            ));
            self.shrink.judged(is_held, seen);
            if is_held {
                self.keep()?;
            }
        }
        self.look_again()
    }

    /// Of many plans that were tried a few times one may have been lucky: the last word has another
    /// look.
    fn look_again(&mut self) -> Result<(), Failure> {
        let ShrinkArgs { rate, times, .. } = *self.args;
        while !(self.is_interrupted)() {
            // All of the runs, unless in vain: who stops at the first good ones is too sure.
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
            say("it did not hold when it was looked at again: back to the one before it");
            self.keep()?;
        }
        Ok(())
    }

    /// Whether a plan brings the violation back as often as was stated.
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

/// Writes a plan for anybody to run: with the programs that it names beside it.
fn write(mut plan: Plan, path: &Path) -> io::Result<()> {
    if let Some(system) = &mut plan.system {
        system.bring_along(path.parent().expect("it is in a folder"))?;
    }
    fs::write(path, plan.to_toml())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command};
    use crate::plan::{self, Draft};
    use crate::target::system::Description;
    use clap::Parser;
    use std::cell::Cell;

    /// Searches with what each measurement of a plan sees, until an interrupt comes in the one with
    /// that number; what is found, how often it came back, and what is kept.
    fn searched(
        sees: impl Fn(u32) -> Result<u32, Failure>,
        interrupted: u32,
    ) -> (Result<(), Failure>, String, Rate, String) {
        let words = ["ordeal", "shrink", "run", "--times", "4"];
        let Command::Shrink(args) = Cli::try_parse_from(words).unwrap().command else {
            unreachable!("it is what was written");
        };
        let targets = Targets::default();
        let plan = Draft::default().validate(&targets, || 7).unwrap();
        let (folder, count) = (tempfile::tempdir().unwrap(), Cell::new(0));
        let mut search = Search {
            args: &args,
            path: folder.path().join("plan.toml"),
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
        (
            ended,
            search.shrink.best().to_toml(),
            search.shrink.rate(),
            kept,
        )
    }

    #[test]
    fn an_interrupt_takes_no_plan_away_that_held() {
        // How many plans are tried until the last look, if all of them hold.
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
        // Without one it is given up, and what is told is of the plan that is left.
        let sees = |number| Ok(if number == last { 1 } else { 3 });
        let (_, best, rate, kept) = searched(sees, u32::MAX);
        assert!(best != smallest && kept == best);
        assert_eq!(rate, Rate { hits: 3, runs: 4 });
    }

    #[test]
    fn a_plan_is_kept_with_the_programs_that_it_names() {
        let folder = tempfile::tempdir().unwrap();
        let (target, kept) = (folder.path().join("kv"), folder.path().join("kept"));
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
    fn what_was_found_stands_when_a_later_run_has_no_verdict() {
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
    fn no_run_ends_with_another_violation_than_the_one_that_is_sought() {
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
