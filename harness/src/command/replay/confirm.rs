//! Replays a finding on one build, and decides whether its absence shows a fix.
//!
//! A *hit* is a run in which the sought finding recurs, and a *rate* is the number of hits among
//! some runs. Runs without a hit show a fix only if there are enough of them, given the rate before
//! the fix. A *build* identifies the code under test, and each has its own rate.

use super::super::build;
use super::comparison::{compare, warn_if_not_rebuilt};
use super::rates::Rates;
use super::subject::Subject;
use crate::args::ReplayArgs;
use crate::campaign::{Rate, Replays, Tally};
use crate::config::span::Span;
use crate::failure::Failure;
use crate::output::console::print_error_line;
use crate::output::printable;
use crate::output::shell::quoted_path;
use crate::plan::{Plan, Variants};
use crate::target::Targets;
use crate::target::build::{Build, Digest};
use crate::target::system::Description;
use crate::verdict::Exit;
use ordeal_checker::render::counted;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

/// The default budget of a confirmation.
pub(super) const BUDGET: Span = Span::from_secs(3600);
/// The number of undecided runs after which a confirmation gives up, if no run had a result.
const UNDECIDED_MAX: u32 = 10;
/// The number of runs if the rate is unknown. They can show that a bug remains, but not a fix.
const RUNS_WITHOUT_RATE: u32 = 10;

/// The plan of a run, on the build that is to be tested.
pub(super) struct Replay<'a> {
    args: &'a ReplayArgs,
    subject: &'a Subject,
    pub(super) replays: &'a Replays<'a>,
    plan: Plan,
    /// The build that `plan` tests.
    build: Build,
    /// The build that the run tested.
    original: Build,
    /// The rates that this and earlier replays of the run have measured.
    rates: Rates,
}

/// Lists the options of `args` that differ from those of `stored`, if any do.
fn changed_options(args: &ReplayArgs, stored: &Plan) -> Option<String> {
    let mut options = BTreeMap::from_iter(args.options.iter().cloned());
    options.retain(|name, value| stored.cluster.options.get(name) != Some(&*value));
    let each = options
        .iter()
        .map(|(name, value)| format!("{name}={value}"));
    each.reduce(|all, next| format!("{all}, {next}"))
}

impl<'a> Replay<'a> {
    /// Identifies the build of `plan`, which must have been admitted.
    ///
    /// # Errors
    /// If an image is unavailable, or the rates cannot be opened.
    pub(super) fn new(
        args: &'a ReplayArgs,
        subject: &'a Subject,
        replays: &'a Replays<'a>,
        plan: Plan,
        targets: &Targets,
    ) -> Result<Self, Failure> {
        let original = subject.run.evidence.record.tested_build();
        let mut build = build::of_plan(&plan, targets, None)?;
        build::add_loaded_files(&mut build, &original);
        if let Some(options) = changed_options(args, subject.plan()) {
            // Another configuration counts as another build, so that their rates stay apart.
            let mut digest = Digest::default();
            digest.add_text(&build.digest);
            digest.add_text(&options);
            build.digest = digest.finish();
        }
        Ok(Replay {
            args,
            subject,
            replays,
            build,
            original,
            rates: Rates::open(&replays.directory, subject.sought.clone(), args.disk)?,
            plan,
        })
    }

    /// Describes whether the tested build is that of the run, and whether it is up to date.
    pub(super) fn describe_builds(&self) -> String {
        let mut text = compare(&self.original, &self.build);
        if let Some(options) = changed_options(self.args, self.subject.plan()) {
            let _ = writeln!(text, "changed options: {options}");
        }
        if let Some(source) = self.changed_source() {
            let directory = quoted_path(source.parent().unwrap_or(source));
            let _ = writeln!(
                text,
                "{directory} has changed, but this replay uses the run's copy of it; to test \
                 today's code, add --target {directory}"
            );
        } else if self.args.target.is_none() && self.plan.cluster.system.is_some() {
            text +=
                "this replay uses the run's copy of the target's files; --target selects others\n";
        }
        text
    }

    /// Returns the run's `target.toml`, if the replay uses a copy from which it now differs.
    fn changed_source(&self) -> Option<&Path> {
        if self.args.target.is_some() {
            return None;
        }
        let stored = self.plan.cluster.system.as_ref()?;
        let file = Path::new(self.subject.run.evidence.record.target_file.as_ref()?);
        // The recorded path is untrusted, so ignore it unless it describes the same target.
        Description::name_in(file).filter(|name| *name == stored.name)?;
        let current = Description::read(file).ok()?;
        (!stored.has_files_of(&current)).then_some(file)
    }

    /// Runs the plan `times` times on the tested build, and records the rate. `report` is called
    /// after each run, and cancels the others if it returns true.
    pub(super) fn measure_rate(
        &self,
        times: u32,
        report: impl Fn(&Tally) -> bool + Sync,
    ) -> (Tally, Result<(), Failure>) {
        let (tally, result) = self
            .replays
            .measure(&self.plan, &self.prefix(), times, report);
        let recorded = self.rates.record(&self.build, tally.rate);
        (tally, result.and(recorded))
    }

    /// Returns the start of the names of the runs, which keeps those of other builds apart.
    fn prefix(&self) -> String {
        if self.build.is_same_as(&self.original) {
            String::new()
        } else {
            format!("{}-", self.build.fingerprint())
        }
    }

    /// Describes whether the absence of the finding from this number of `runs` shows a fix.
    pub(super) fn describe_absence(&self, runs: u32) -> String {
        let before = self.rates.before_fix(&self.original);
        match before.and_then(|rate| Some((rate, rate.absences_needed(self.args.rarer)?))) {
            Some((Rate { hits, runs: all }, needed)) if runs >= needed => format!(
                "that is significant at 99%, since it recurred in {hits} of {all} before\n{}",
                self.describe_remainder(runs)
            ),
            Some((Rate { hits, runs: all }, needed)) => format!(
                "that does not show a fix: it recurred in {hits} of {all} runs before, so that \
                 takes {needed} runs; use --confirm\n"
            ),
            None => "that does not show a fix, because its rate is unknown; use --confirm\n".into(),
        }
    }

    /// Describes the rate that is still possible after a significant number of `runs` without the
    /// finding.
    fn describe_remainder(&self, runs: u32) -> String {
        let remainder = Rate::describe_remainder(runs);
        match self.args.rarer {
            1 => format!("if it remains, it is rarer, and recurs in {remainder}\n"),
            factor => {
                format!(
                    "if it remains, it is over {factor} times rarer, and recurs in {remainder}\n"
                )
            }
        }
    }

    /// Lists the undecided runs and the other findings of `tally`, and their directory.
    pub(super) fn describe_runs(&self, tally: &Tally) -> String {
        let mut text = String::new();
        if tally.undecided > 0 {
            let runs = counted(tally.undecided, "run");
            let _ = writeln!(
                text,
                "not counted: {runs} that tested too little to show it"
            );
        }
        for other in &tally.others {
            let _ = writeln!(text, "another finding: {other}");
        }
        if tally.rate.hits > 0 || !text.is_empty() {
            let directory = printable::path(&self.replays.directory);
            let _ = writeln!(text, "those runs are in {directory}");
        }
        text
    }

    /// Runs the plan until the finding recurs or its absence is significant. Returns the text that
    /// states the result, and the exit status.
    pub(super) fn confirm(&self, targets: &Targets) -> (String, Exit) {
        let earlier = [vec![self.original.clone()], self.rates.builds()].concat();
        // A confirmation stops at its first hit, so its runs would give a biased rate. Record only
        // the build, with which the next step of a bisection detects a target that was not rebuilt.
        if let Err(failure) = self.rates.record(&self.build, Rate::default()) {
            return (String::new(), failure.report());
        }

        let (mut text, exit) = self.decide(targets);
        text.extend(warn_if_not_rebuilt(&self.build, &earlier));
        (text, exit)
    }

    /// Determines how many runs without a hit show a fix, executes them, and states the result.
    fn decide(&self, targets: &Targets) -> (String, Exit) {
        let sought = &self.replays.sought;
        let before = match self.rate_before_fix(targets) {
            Ok(before) => before,
            Err(failure) => return (String::new(), failure.report()),
        };
        let needed = before.and_then(|rate| rate.absences_needed(self.args.rarer));
        let (tally, result) = self.look_for_recurrence(needed.unwrap_or(RUNS_WITHOUT_RATE));
        let Rate { hits, runs } = tally.rate;
        if needed.is_none() && hits == 0 && runs >= RUNS_WITHOUT_RATE {
            let why = format!(
                "{sought} did not recur in {runs} runs, but its rate before the fix is unknown, \
                 and the run's build ({}) is no longer installed; run `ordeal replay` once on a \
                 build that has the bug, with the same --results",
                self.original
            );
            return (String::new(), Failure::usage(why).report());
        }

        let (mut text, exit) = match before.zip(needed) {
            _ if hits > 0 => {
                let text = format!("NOT FIXED: {sought} recurred in run {runs}\n");
                (text, Exit::Violated)
            }
            Some((before, needed)) if runs >= needed => {
                let text = format!(
                    "FIXED: {sought} did not recur in {runs} runs, which is significant at 99%\n\
                     before, it recurred in {before}\n{}",
                    self.describe_remainder(runs)
                );
                (text + self.advise_on_known_entry(), Exit::Valid)
            }
            Some((_, needed)) => {
                let runs = counted(runs, "run");
                let text = format!(
                    "UNDECIDED: {sought} did not recur in {runs}, but a fix takes {needed}\n"
                );
                (text, Exit::Undecided)
            }
            None => {
                let text = format!(
                    "UNDECIDED: {sought} has not recurred on any build, so its rate is unknown\n"
                );
                (text, Exit::Undecided)
            }
        };

        let time_left = self.replays.pool.time_left();
        if exit == Exit::Undecided && time_left.is_some_and(|left| left.is_zero()) {
            text += "the budget ended; raise --budget, or first shrink the run to a faster plan\n";
        }
        text += &self.describe_runs(&tally);
        let failed = result.err().map(Failure::report);
        // Any error counts as a failure of the harness, even a usage error. A build that cannot
        // start then makes a bisection skip its commit instead of aborting.
        (text, failed.map_or(exit, |_| exit.worse(Exit::Harness)))
    }

    /// Returns a line of advice if a known finding covers the fixed bug, or else nothing.
    fn advise_on_known_entry(&self) -> &'static str {
        if self.subject.is_accepted(&self.plan) {
            "remove its entry if it is still a known finding, because that would hide its return\n"
        } else {
            ""
        }
    }

    /// Returns the rate of the bug. First measures it with the run's copy of the target, if that
    /// may still have the bug and too few hits are on record.
    fn rate_before_fix(&self, targets: &Targets) -> Result<Option<Rate>, Failure> {
        let original = &self.original;
        if self.rates.on(original).hits >= Rate::PRECISE_HITS {
            return Ok(self.rates.before_fix(original));
        }

        let stored = match self.args.disk {
            Some(disk) => Variants::of(self.subject.plan()).on_disk(disk)?.plan,
            None => self.subject.plan().clone(),
        };
        let mut stored_build = build::of_plan(&stored, targets, None)?;
        build::add_loaded_files(&mut stored_build, original);

        // If the tested build has the same files as the stored plan, any fix is outside of those
        // files. The stored plan would then run the fixed code too, and cannot measure the bug.
        let has_other_files = !stored_build.has_code_of(&self.build);
        let is_unknown = self.rates.before_fix(original).is_none();
        if stored_build.has_code_of(original) {
            // The stored plan still runs the code that had the bug, so keep measuring however rare
            // the bug is. This also applies if the tested build is the original and has no rate
            // yet.
            if has_other_files || (is_unknown && self.build.is_same_as(original)) {
                self.measure_precisely(&stored, original, u32::MAX)?;
            }
        } else if has_other_files && is_unknown {
            // Something outside the run's copy has changed, such as a library, and may be the fix.
            // The stored plan may thus lack the bug, so give up after a few runs without it.
            self.measure_precisely(&stored, &stored_build, RUNS_WITHOUT_RATE)?;
        }
        Ok(self.rates.before_fix(original))
    }

    /// Runs `stored`, which tests `build`, until its rate is precise or the budget ends. Gives up
    /// if the first `misses_max` runs lack the finding.
    fn measure_precisely(
        &self,
        stored: &Plan,
        build: &Build,
        misses_max: u32,
    ) -> Result<(), Failure> {
        let sought = &self.replays.sought;
        loop {
            let before = self.rates.on(build);
            let is_hopeless = before.hits == 0 && before.runs >= misses_max;
            if before.hits >= Rate::PRECISE_HITS || is_hopeless || self.replays.pool.is_over() {
                return Ok(());
            }

            let report = |tally: &Tally| {
                let Rate { hits, runs } = before + tally.rate;
                let line =
                    format!("with the run's files, {sought} recurred in {hits} of {runs} runs");
                print_error_line(line);
                false
            };
            // Start at least one run per missing hit, and enough to use every concurrent job.
            let jobs = u32::from(self.replays.parallelism.lock().jobs);
            let times = jobs.max(Rate::PRECISE_HITS - before.hits);
            let (tally, result) = self.replays.measure(stored, "", times, report);
            self.rates.record(build, tally.rate)?;
            result?;
        }
    }

    /// Runs the plan until the finding recurs, or `needed` runs have lacked it. No more runs start
    /// than are needed, since canceling the slowest ones would favor those without a violation.
    fn look_for_recurrence(&self, needed: u32) -> (Tally, Result<(), Failure>) {
        let sought = &self.replays.sought;
        let mut total = Tally::default();
        let is_hopeless = |tally: &Tally| tally.rate.runs == 0 && tally.undecided >= UNDECIDED_MAX;
        while total.rate.hits == 0 && total.rate.runs < needed {
            if self.replays.pool.is_over() || is_hopeless(&total) {
                break;
            }
            let report = |tally: &Tally| {
                let Rate { hits, runs } = total.rate + tally.rate;
                if hits == 0 {
                    print_error_line(format_args!("run {runs} of {needed}: no {sought} so far"));
                }
                hits > 0
            };
            let times = needed - total.rate.runs;
            let (tally, result) = self
                .replays
                .measure(&self.plan, &self.prefix(), times, report);
            total.extend(tally);
            if result.is_err() {
                return (total, result);
            }
        }
        (total, Ok(()))
    }
}
