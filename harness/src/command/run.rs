//! `ordeal run`, `scenario` and `session`: builds a plan, runs it, and reports the verdict.

mod clusters;
mod deadline;
mod dry_run;
mod requested_plan;
mod session;
mod suspension;

pub(super) use session::check_pause;

use super::approval::{self, Origin};
use super::known;
use super::run_report::{publish, rerun};
use super::set_up::{RunOptions, set_up};
use crate::args::{RunArgs, ScenarioArgs, SessionArgs};
use crate::campaign::Shard;
use crate::custom::{self, CustomError};
use crate::evaluate::check_run;
use crate::evidence::{Evidence, RECORD_FILE};
use crate::failure::Failure;
use crate::output::console::{exit_after_printing, print_document, print_error_line};
use crate::output::printable;
use crate::plan::{FaultGenerator, Plan, PlanError, ResolvedPlan};
use crate::prompt::Prompt;
use crate::report::{self, Report};
use crate::run::{self, Provider, RunError, RunSetting, Update, on_signals};
use crate::store::StoreError;
use crate::store::clusters::WHOLE_PLAN;
use crate::target::Targets;
use crate::time::clock::RunClock;
use crate::verdict::{Exit, Verdict};
use clusters::ClusterRun;
use deadline::Deadline;
use dry_run::dry_run;
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::Signal;
use nix::unistd::getppid;
use ordeal_workloads::check::DEFAULT_BUDGET;
use ordeal_workloads::workload::Workload;
use rand::TryRng;
use rand::rngs::SysRng;
use requested_plan::{RequestedPlan, make_plan, make_scenario_plan};
use std::collections::BTreeSet;
use std::fmt::{Display, Write as _};
use std::io;
use std::sync::Arc;
use suspension::BlockedSuspension;
use tokio::runtime::{Builder, Runtime};

impl From<RunError> for Failure {
    fn from(error: RunError) -> Self {
        let mut failure = Failure::harness(&error);
        match error {
            RunError::Unfit(_) => failure.exit = Exit::Usage,
            RunError::DiedAtStart { .. }
            | RunError::NeverServed { .. }
            | RunError::NotSetUp { .. } => {
                failure.no_verdict_reason =
                    Some("the cluster must serve requests before faults can be injected");
            }
            RunError::Declaration(_) => {
                failure.no_verdict_reason =
                    Some("the target's own commands or reports are wrong, so it was not tested");
            }
            RunError::Client(_) => {
                failure.no_verdict_reason = Some("the client failed, so the target was not tested");
            }
            _ => {}
        }
        failure
    }
}

/// Converts an error from creating the async runtime or installing signal handlers.
pub(super) fn runtime_failure(error: impl Display) -> Failure {
    Failure::harness(format!("cannot start the async runtime: {error}"))
}

/// Executes `ordeal run` and returns its exit status.
///
/// Campaigns and replays start each of their runs as a child process with the hidden flag
/// `--with-parent`. Such a run must not outlive its parent.
pub(crate) fn run(args: &RunArgs, targets: &Targets, provider: Option<&Arc<dyn Provider>>) -> Exit {
    if let Some(parent) = args.with_parent {
        let is_bound = bind_to_parent(parent);
        if !is_bound {
            // Exit as if the parent's death had killed this process.
            return Exit::Interrupted(Signal::SIGKILL as u8);
        }
    }
    RunCommand::start(args, targets, provider).execute(make_plan, None)
}

/// Executes `ordeal scenario` and returns its exit status. Prints a note if the scenario expects a
/// different one.
pub(crate) fn scenario(
    args: &ScenarioArgs,
    targets: &Targets,
    provider: Option<&Arc<dyn Provider>>,
) -> Exit {
    let campaign = &args.run.campaign;
    if args.run.runs.is_some() || campaign.budget.is_some() || campaign.jobs.is_some() {
        print_error_line(
            "ordeal: `ordeal scenario` does not support --runs, --budget or --jobs; pass the \
             scenario file to `ordeal run` with --runs",
        );
        return Exit::Usage;
    }
    RunCommand::start(&args.run, targets, provider).execute(make_scenario_plan, None)
}

/// Executes `ordeal session` and returns its exit status.
pub(crate) fn session(
    args: &SessionArgs,
    targets: &Targets,
    provider: Option<&Arc<dyn Provider>>,
) -> Result<Exit, Failure> {
    if let Some(flag) = args.inapplicable_flag() {
        return Err(Failure::usage(format!(
            "{flag} does not apply to a session, whose lines decide what happens; remove it"
        )));
    }
    let prompt = Prompt::new(args.json);
    let command = RunCommand::start(&args.run, targets, provider);
    Ok(command.execute(session::make_session_plan, Some(prompt)))
}

/// Makes the kernel kill this process when `parent` exits. Returns false if it already has.
fn bind_to_parent(parent: u32) -> bool {
    let is_bound = set_pdeathsig(Signal::SIGKILL).is_ok();
    is_bound && u32::try_from(getppid().as_raw()) == Ok(parent)
}

/// A function that builds the plan that a subcommand's arguments request.
type MakePlan = fn(&RunArgs, &Targets) -> Result<RequestedPlan, PlanError>;

/// One run, from its command line to its exit status.
struct RunCommand<'a> {
    args: &'a RunArgs,
    targets: &'a Targets,
    /// The replacement for this machine, in tests.
    provider: Option<&'a Arc<dyn Provider>>,
    clock: RunClock,
}

impl<'a> RunCommand<'a> {
    /// Starts the run's clock.
    fn start(
        args: &'a RunArgs,
        targets: &'a Targets,
        provider: Option<&'a Arc<dyn Provider>>,
    ) -> Self {
        let clock = RunClock::start();
        RunCommand {
            args,
            targets,
            provider,
            clock,
        }
    }

    /// Builds and runs the plan, and reports its verdict or the reason why there is none. A session
    /// passes its `prompt`.
    fn execute(&self, make_plan: MakePlan, prompt: Option<Prompt>) -> Exit {
        let failure = match self.try_execute(make_plan, prompt) {
            Ok(exit) => return exit,
            Err(failure) => failure,
        };

        let no_verdict_reason = failure.no_verdict_reason;
        let exit = failure.report();
        if let Some(reason) = no_verdict_reason {
            print_error_line(format_args!("ordeal: no verdict: {reason}"));
        } else if exit == Exit::Harness {
            print_error_line(
                "ordeal: no verdict: this is a failure of the harness, not of the target",
            );
        }
        exit
    }

    /// Takes a run through its stages: build the plan, get permission, set up the site, and run.
    ///
    /// Permission precedes the setup, because the setup already executes commands from the plan.
    fn try_execute(&self, make_plan: MakePlan, prompt: Option<Prompt>) -> Result<Exit, Failure> {
        let args = self.args;
        let RequestedPlan {
            mut plan,
            is_generated,
            origin,
        } = make_plan(args, self.targets)?;

        // A child run gets a plan with a copy of the target. `--target-file` restores the path of
        // the original `target.toml`, which locates its known findings and its git repository.
        if args.target_file.is_some()
            && let Some(system) = &mut plan.cluster.system
        {
            system.source.clone_from(&args.target_file);
        }
        let known = known::applicable(&plan, args.campaign.known.as_deref())?;
        let cluster_count = match args.campaign.jobs {
            Some(jobs) => clusters::count(jobs, &plan, self.targets)?,
            None => 1,
        };
        if args.dry_run {
            return self.print_dry_run(&plan, is_generated, origin);
        }

        let interaction = session::interaction(args, &plan, prompt)?;
        let is_approved = self.obtain_permission(&plan, origin)?;
        if cluster_count > 1 {
            let run = ClusterRun {
                args,
                plan: &plan,
                count: cluster_count,
                is_generated,
                is_approved,
                clock: self.clock,
            };
            return run.execute();
        }

        let options = RunOptions {
            is_generated,
            results: &args.results,
            clock: self.clock,
            limit: args.campaign.limit,
            cluster: args.cluster,
        };
        let restore_terminal = || {
            if let Some(interaction) = &interaction {
                interaction.prompt.restore_terminal();
            }
        };
        // For a local cluster, `set_up` returns in a new process inside the sandbox. The original
        // process waits inside `set_up`, so a run with a prompt keeps Ctrl-Z blocked there.
        let suspension = interaction.is_some().then(BlockedSuspension::new);
        let (mut resolved, mut setting) =
            set_up(plan, options, self.targets, self.provider, restore_terminal)?;
        drop(suspension);

        // The run directory has its own copies of the target's programs. Approve those too, so that
        // the user can repeat the stored plan without another question.
        if is_approved {
            approval::approve_stored(setting.directory.path());
        }
        // Find a broken program of a user-defined workload before any node starts.
        if let Some(definition) = &resolved.plan.clients.custom {
            custom::try_programs(definition)?;
        }

        setting.rerun = rerun(args, &resolved.plan);
        setting.is_verbose = args.verbose;
        setting.known = known;
        setting.interaction = interaction;
        match args.cluster {
            Some(cluster) => take_share(cluster, &mut resolved, &mut setting)?,
            None => print_error_line(header(&resolved, &setting)),
        }
        self.run_and_conclude(resolved, &setting)
    }

    /// Checks that the user allows the faults and the commands of `plan`. Returns true if the
    /// commands are approved, and false if they may run only this once, as without a terminal.
    fn obtain_permission(&self, plan: &Plan, origin: Origin) -> Result<bool, Failure> {
        approval::permit_faults(plan, self.args.allow_faults)?;
        match self.args.with_parent {
            // The parent process has already shown the commands, so only look up its approval.
            Some(_) => Ok(approval::is_approved(plan)),
            None => approval::admit(plan, origin, self.args.yes),
        }
    }

    /// Prints the plan for `--dry-run`, and the first operations if `--operations` is set.
    fn print_dry_run(
        &self,
        plan: &Plan,
        is_generated: bool,
        origin: Origin,
    ) -> Result<Exit, Failure> {
        // Listing operations executes the generator of a custom workload.
        if self.args.operations > 0 && origin == Origin::Plan {
            approval::require_workload(plan.clients.custom.as_ref(), self.args.yes)?;
        }

        let workload = plan.load();
        let text = dry_run(plan, is_generated, &*workload, self.args.operations);
        workload_error(&*workload)?;
        Ok(exit_after_printing(print_document(&text), Exit::Valid))
    }

    /// Runs the plan, checks its evidence, and publishes the verdict.
    fn run_and_conclude(
        &self,
        resolved: ResolvedPlan,
        setting: &RunSetting,
    ) -> Result<Exit, Failure> {
        let keep_data = self.args.keep_data;
        let plan = &resolved.plan;
        let expected_exit = plan.faults.expected_exit();

        // At `--limit`, the process may simply exit only if a sandbox then removes the cluster. An
        // external cluster must be healed, however long that takes.
        let can_abort = self.provider.is_none() && plan.capabilities().needs_sandbox;
        let deadline = can_abort.then(|| Deadline::enforce(setting));
        let runtime = match self.provider {
            None => runtime_with_signals(setting),
            Some(_) => Builder::new_current_thread().enable_time().build(),
        };
        let runtime = runtime.map_err(runtime_failure)?;

        let run_and_check = || {
            let mut evidence = runtime.block_on(run_plan(resolved, setting, keep_data))?;
            let (verdict, stored) = store_and_check(&mut evidence, setting)?;
            Ok::<_, Failure>((evidence, verdict, stored))
        };
        // At a prompt, the run waits for the user, which needs no notice.
        let (evidence, verdict, stored) = match setting.interaction {
            None => setting.progress.with_signs_of_life(run_and_check)?,
            Some(_) => run_and_check()?,
        };
        drop(deadline);

        note_unexpected_exit(expected_exit, &verdict);
        conclude(setting, &evidence, &verdict, stored, keep_data)
    }
}

/// Returns the lines that a run prints before it starts.
fn header(plan: &ResolvedPlan, setting: &RunSetting) -> String {
    let name = setting.directory.name();
    let results = printable::path(setting.directory.path());
    let description = describe(plan, setting);
    format!(
        "ordeal {name}
{description}  results   {results}
"
    )
}

/// Returns the lines of the header that do not depend on the run directory.
fn describe(plan: &ResolvedPlan, setting: &RunSetting) -> String {
    let known = (!setting.known.is_empty()).then(|| {
        let kinds = BTreeSet::from_iter(setting.known.iter().map(|entry| entry.kind.to_string()));
        Vec::from_iter(kinds).join(", ")
    });
    let lines = [
        ("build", Some(setting.build.to_string())),
        ("known", known),
        ("limit", setting.limit.map(|limit| limit.total.to_string())),
    ];

    let mut description = plan.to_string();
    for (label, text) in lines {
        if let Some(text) = text {
            let _ = writeln!(description, "  {label:<9} {}", printable::line(&text));
        }
    }
    description
}

/// Reduces the `resolved` plan to the episodes of one of several clusters, and reports that.
fn take_share(
    cluster: Shard,
    resolved: &mut ResolvedPlan,
    setting: &mut RunSetting,
) -> Result<(), Failure> {
    let header = describe(resolved, setting);
    let directory = &setting.directory;
    directory.write(WHOLE_PLAN, resolved.to_toml().as_bytes())?;

    let (index, count) = cluster.position();
    let generator = FaultGenerator::new(&mut resolved.plan, &*setting.parts.target);
    setting.episodes_elsewhere = generator.keep_share(index, count)?;
    directory.write("plan.toml", resolved.to_toml().as_bytes())?;

    let episodes = resolved.plan.faults.episodes().len() + setting.episodes_elsewhere.len();
    setting
        .progress
        .relay(&Update::Started { header, episodes });
    Ok(())
}

/// Publishes the verdict, and returns the exit status. `stored` is the result of writing the run's
/// record, whose error is reported only now so that it cannot hide the verdict.
fn conclude(
    setting: &RunSetting,
    evidence: &Evidence,
    verdict: &Verdict,
    stored: Result<(), StoreError>,
    keep_data: bool,
) -> Result<Exit, Failure> {
    let render = if setting.is_verbose {
        report::full_text
    } else {
        report::text
    };
    let print = |report: &Report<'_>| session::print_text(setting, &render(report));
    let published = publish(&setting.directory, evidence, verdict, keep_data, print);
    if let Err(error) = stored.map_err(Failure::from).and(published) {
        let failure = Failure::harness(format!("the run finished, but {error}"));
        // A violation takes precedence over any error, including a full disk.
        if verdict.status() != Exit::Violated {
            return Err(failure);
        }
        failure.report();
    }

    Ok(match &setting.interaction {
        Some(interaction) => session::conclude(setting, interaction, verdict),
        None => verdict.exit_status(),
    })
}

/// Prints a note if the plan's scenario expects another exit code.
fn note_unexpected_exit(expected: Option<u8>, verdict: &Verdict) {
    if let Some(expected) = expected
        && verdict.signal.is_none()
        && expected != verdict.exit().code()
    {
        print_error_line(format_args!(
            "ordeal: scenario {} expects exit code {}, but the run's exit code is {}",
            verdict.nemesis,
            expected,
            verdict.exit().code()
        ));
    }
}

/// Returns a random seed of at most six digits, which is easy to read and retype. It is not a
/// multiple of 3, because those seeds select unusual cluster sizes.
pub(super) fn fresh_seed() -> u64 {
    let random = SysRng
        .try_next_u32()
        .expect("the kernel provides random numbers");
    let multiple_of_three = random % 333_333 * 3;
    // The top bit selects the remainder modulo 3.
    let one_or_two = 1 + (random >> 31);
    u64::from(multiple_of_three + one_or_two)
}

/// Returns an error if the generator of a custom `workload` has failed.
fn workload_error(workload: &dyn Workload) -> Result<(), CustomError> {
    let error = workload.error();
    error.map_or(Ok(()), |error| Err(CustomError::Program(error)))
}

/// Creates a runtime that handles signals. The first stops the run gracefully, and the second exits
/// immediately.
fn runtime_with_signals(setting: &RunSetting) -> io::Result<Runtime> {
    let runtime = Runtime::new()?;
    let interrupt = setting.interrupt.clone();
    let interaction = setting.interaction.clone();
    let inside = runtime.enter();
    on_signals(move |signal| {
        // At a prompt, Ctrl-C cancels the current line, if it can, instead of ending the run.
        if let Some(interaction) = &interaction
            && signal == Signal::SIGINT
            && interaction.prompt.cancel_line()
        {
            return;
        }

        let number = signal as u8;
        let is_first_signal = interrupt.request(number);
        if !is_first_signal {
            print_error_line("ordeal: interrupted again; exiting without a verdict");
            std::process::exit(i32::from(Exit::Interrupted(number).code()));
        }
        print_error_line(
            "ordeal: interrupted; healing faults and checking the history (interrupt again to \
             exit)",
        );
    })?;
    drop(inside);
    Ok(runtime)
}

/// Runs the plan. If it is interrupted during startup, removes the node data unless `keep_data` is
/// set. If the target cannot run here, removes the run directory.
async fn run_plan(
    plan: ResolvedPlan,
    setting: &RunSetting,
    keep_data: bool,
) -> Result<Evidence, Failure> {
    let result = run::run(plan, setting).await;
    workload_error(&*setting.workload)?;
    let error = match result {
        Ok(evidence) => return Ok(evidence),
        Err(error) => error,
    };

    match (&error, setting.interrupt.signal()) {
        (RunError::InterruptedEarly, Some(signal)) => {
            if !keep_data {
                setting.directory.remove_node_data()?;
            }
            Err(Failure::new(Exit::Interrupted(signal), error))
        }
        (RunError::Unfit(_), _) => {
            // No node has started. A failure to remove the directory must not hide the error.
            let _ = setting.directory.discard();
            Err(error.into())
        }
        _ => Err(error.into()),
    }
}

/// Writes the run's record to [`RECORD_FILE`] and then checks the evidence. Returns the verdict and
/// the result of the write, because a run on a full disk still gets its verdict.
fn store_and_check(
    evidence: &mut Evidence,
    setting: &RunSetting,
) -> Result<(Verdict, Result<(), StoreError>), Failure> {
    let store = |evidence: &Evidence| {
        setting
            .directory
            .write(RECORD_FILE, &evidence.record.to_json())
    };
    let mut stored = store(evidence);

    setting.progress.set_activity("the checks of the history");
    print_error_line(format_args!("checking the history…"));
    let name = setting.directory.name();
    let workload = &*setting.workload;
    let mut budget = DEFAULT_BUDGET;
    if let Some(limit) = setting.limit {
        // The searches get half of the remaining time, and the other checks the rest.
        let remaining = limit.total.0.saturating_sub(setting.clock.elapsed());
        budget.wall_max = Some(remaining / 2);
    }
    let mut verdict = check_run(&name, evidence, workload, &budget)?.verdict;

    // A signal that arrives during checking must also stop a series of runs.
    let signal = setting.interrupt.signal();
    if signal != evidence.record.signal {
        evidence.record.signal = signal;
        verdict.signal = signal;
        stored = store(evidence);
    }
    Ok((verdict, stored))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command};
    use crate::plan::{Draft, validate};
    use clap::Parser;

    #[test]
    fn stored_schedule_is_fixed_unless_marked_as_generated() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("plan.toml");
        let generated = validate(Draft::default(), &Targets::default(), || 7).unwrap();
        std::fs::write(&path, generated.to_toml()).unwrap();
        for (flags, expected) in [(&[][..], false), (&["--drawn"], true)] {
            let arguments = [&["ordeal", "run", path.to_str().unwrap()], flags].concat();
            let Command::Run(args) = Cli::try_parse_from(arguments).unwrap().command else {
                unreachable!("the arguments name the `run` command");
            };
            let RequestedPlan {
                plan, is_generated, ..
            } = make_plan(&args, &Targets::default()).unwrap();
            assert_eq!((plan == generated, is_generated), (true, expected));
        }
    }
}
