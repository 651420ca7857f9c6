//! `ordeal run`: one run, from the plan to the verdict.

use super::doctor::row_text;
use super::run_report::{publish, rerun};
use crate::args::{RunArgs, ScenarioArgs};
use crate::clock::RunClock;
use crate::console::{end, print, say};
use crate::evidence::{Evidence, RECORD_FILE, Rerun};
use crate::failure::Failure;
use crate::plan::{self, Plan, PlanError};
use crate::run::{self, FirstViolation, Interrupt, RunError, RunSetting, on_signals};
use crate::store::{PROCESSES_FILE, ProcessIdentity, RunFolder, RunProcesses, StoreError};
use crate::target::Targets;
use crate::verdict::{Exit, Verdict};
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::Signal;
use nix::unistd::getppid;
use ordeal_nemesis::disk::DiskBackend;
use ordeal_nemesis::doctor::{Row, choose, choose_disk};
use ordeal_nemesis::network::Backend;
use ordeal_nemesis::sandbox::{self, Sandbox, SandboxError};
use ordeal_workloads::check::DEFAULT_BUDGET;
use ordeal_workloads::workload::Workload as Load;
use rand::TryRng;
use rand::rngs::SysRng;
use std::fmt::{Display, Write as _};
use std::io;
use std::path::Path;

impl From<RunError> for Failure {
    fn from(error: RunError) -> Self {
        let mut failure = Failure::harness(&error);
        match error {
            RunError::Unfit(_) => failure.exit = Exit::Usage,
            RunError::DiedAtStart { .. }
            | RunError::NeverServed { .. }
            | RunError::NotSetUp { .. } => {
                failure.meaning = Some("a cluster has to serve before anything is done to it");
            }
            RunError::Client(_) => {
                failure.meaning = Some("what a client does wrong says nothing about the target");
            }
            _ => {}
        }
        failure
    }
}

/// The runtime cannot be made, or cannot listen to signals.
pub(super) fn no_runtime(error: impl Display) -> Failure {
    Failure::harness(format!("cannot start the runtime: {error}"))
}

/// Does one run and tells what it found.
pub(crate) fn run(args: &RunArgs, targets: &Targets) -> Exit {
    if args.with_parent.is_some_and(|parent| !ends_with(parent)) {
        return Exit::Interrupted(Signal::SIGKILL as u8);
    }
    run_reporting(args, targets, make_plan)
}

/// Does one scripted run and tells what it found, and whether that is what the scenario announces.
pub(crate) fn scenario(args: &ScenarioArgs, targets: &Targets) -> Exit {
    if args.run.runs.is_some() {
        say("ordeal: --runs is for `ordeal run`, which takes a plan file with a scenario, too");
        return Exit::Usage;
    }
    run_reporting(&args.run, targets, make_scripted_plan)
}

/// Has the kernel end this process with the one that started it; false where that is gone already.
fn ends_with(parent: u32) -> bool {
    let is_bound = set_pdeathsig(Signal::SIGKILL).is_ok();
    is_bound && u32::try_from(getppid().as_raw()) == Ok(parent)
}

/// How the plan comes about, and whether its faults were drawn just now.
type PlanBuilder = fn(&RunArgs, &Targets) -> Result<(Plan, bool), PlanError>;

fn run_reporting(args: &RunArgs, targets: &Targets, make: PlanBuilder) -> Exit {
    let clock = RunClock::start();
    attempt(args, targets, clock, make).unwrap_or_else(|failure| {
        let (meaning, exit) = (failure.meaning, failure.report());
        if let Some(why) = meaning {
            say(format_args!("ordeal: there is no verdict: {why}"));
        } else if exit == Exit::Harness {
            say("ordeal: the harness failed, which says nothing about the target");
        }
        exit
    })
}

fn attempt(
    args: &RunArgs,
    targets: &Targets,
    clock: RunClock,
    make: PlanBuilder,
) -> Result<Exit, Failure> {
    let (mut plan, is_drawn) = make(args, targets)?;
    if args.dry_run {
        let workload = plan.load();
        let printed = dry_run(&plan, is_drawn, &*workload, args.operations);
        return Ok(end(printed, Exit::Valid));
    }
    let mut setting = set_up(
        &mut plan,
        is_drawn,
        &args.results,
        clock,
        targets,
        sandbox::enter,
    )?;
    setting.rerun = rerun(args);
    let path = setting.folder.path().display();
    say(format_args!(
        "ordeal {}\n{plan}  results   {path}\n",
        setting.folder.name()
    ));
    let runtime = tokio::runtime::Runtime::new().map_err(no_runtime)?;
    let mut evidence = runtime.block_on(async {
        listen(&setting.interrupt).map_err(no_runtime)?;
        run_plan(plan, &setting, args.keep_data).await
    })?;
    let (verdict, stored) = judged(&mut evidence, &setting)?;
    if let Some(scenario) = &evidence.plan.scenario
        && verdict.signal.is_none()
        && scenario.exit != verdict.exit().code()
    {
        say(format_args!(
            "ordeal: {} announces exit {}, and this run ends with {}",
            scenario.name,
            scenario.exit,
            verdict.exit().code()
        ));
    }
    let told = publish(&setting.folder, &evidence, &verdict, args.keep_data);
    if let Err(error) = stored.map_err(Failure::from).and(told) {
        let failure = Failure::harness(format!("the run is over, but {error}"));
        // A violation outranks everything, a full disk too.
        if verdict.exit() != Exit::Violated {
            return Err(failure);
        }
        failure.report();
    }
    Ok(verdict.ends_with())
}

fn make_plan(args: &RunArgs, targets: &Targets) -> Result<(Plan, bool), PlanError> {
    let file = args.plan.as_deref().map(plan::read).transpose()?;
    let made = plan::over(args.draft()?, file.unwrap_or_default(), targets, fresh_seed)?;
    if let ((plan, false), Some(path)) = (&made, &args.plan)
        && !plan.schedule.faults.is_empty()
        && (args.settings.time.is_some()
            || args.settings.nodes.is_some()
            || args.settings.seed.is_some())
    {
        say(format_args!(
            "ordeal: the faults of {} stay as they are; remove its [[fault]] tables to have others \
             drawn",
            path.display()
        ));
    }
    let (plan, is_drawn) = made;
    Ok((plan, is_drawn || args.drawn))
}

fn make_scripted_plan(args: &RunArgs, targets: &Targets) -> Result<(Plan, bool), PlanError> {
    let name = args.plan.as_deref().expect("the command line requires it");
    plan::over(args.draft()?, plan::scenario(name)?, targets, fresh_seed)
}

/// Short enough to be read out to somebody.
pub(super) fn fresh_seed() -> u64 {
    let seed = SysRng
        .try_next_u32()
        .expect("the kernel has random numbers");
    u64::from(seed % 1_000_000)
}

/// Prints the plan and tries nothing; a choice of many may be drawn again when it is run.
fn dry_run(plan: &Plan, is_drawn: bool, workload: &dyn Load, operations: u32) -> io::Result<()> {
    if is_drawn && plan.nemesis.is_a_choice() {
        say(format_args!(
            "ordeal: drawn from all that {} has: on a machine that lacks some of it a run draws \
             again without, and says so under left_out (`ordeal doctor` tells what that is)",
            plan.nemesis
        ));
    }
    let mut text = plan.to_toml();
    for worker in plan.each_worker() {
        let (mut requests, worker) = (worker.requests(workload, plan.seed), worker.number);
        for _ in 0..operations {
            let next = requests.describe_next();
            writeln!(text, "# worker {worker}: {next}").expect("writing to a string");
        }
    }
    print(&text)
}

/// Enters the sandbox and makes the folder: all that a plan needs before anything is started.
pub(super) fn set_up(
    plan: &mut Plan,
    is_drawn: bool,
    results: &Path,
    clock: RunClock,
    targets: &Targets,
    enter: impl FnOnce() -> Result<Sandbox, SandboxError>,
) -> Result<RunSetting, Failure> {
    let target = plan.on_trial(targets);
    if let Some(why) = target.unavailable() {
        let why = format!("target {} cannot be tried here: {why}", plan.target);
        return Err(Failure::usage(why));
    }
    // Inside, nobody can be seen who is outside.
    let outer = ProcessIdentity::of(std::process::id());
    let sandbox = enter().map_err(Failure::harness)?;
    let (backend, disks) = choose_means(plan, is_drawn, &sandbox)?;
    let name = format!("{}-{}-{}", plan.target, plan.workload, plan.seed);
    let folder = RunFolder::create(results, &name)?;
    outer.map_or(Ok(()), |outer| record_processes(&folder, outer))?;
    if let Some(system) = &mut plan.system {
        let copied = system.bring_along(folder.path());
        copied.map_err(folder.fails("copy the target's programs to", folder.path()))?;
    }
    folder.write("plan.toml", plan.to_toml().as_bytes())?;
    Ok(RunSetting {
        target,
        workload: plan.load().into(),
        folder,
        clock,
        sandbox,
        backend,
        disks,
        interrupt: Interrupt::default(),
        violation: FirstViolation::default(),
        rerun: Rerun::default(),
    })
}

/// Says in the folder whose run it is, for when it is killed.
fn record_processes(folder: &RunFolder, outer: ProcessIdentity) -> Result<(), StoreError> {
    let processes = serde_json::to_vec(&RunProcesses::inside(outer)?).expect("it is plain data");
    folder.write(PROCESSES_FILE, &processes)
}

/// Tries all that the plan needs, before anything is started, and says in the plan which network
/// and which disks it gets, and why. A choice of many faults is drawn again without what is
/// missing.
fn choose_means(
    plan: &mut Plan,
    is_drawn: bool,
    sandbox: &Sandbox,
) -> Result<(Backend, Option<DiskBackend>), Failure> {
    loop {
        let (network, mut rows) = choose(sandbox, plan.network, &plan.faults());
        let (disks, of_disks) = choose_disk(sandbox, plan.disk, &plan.faults());
        rows.extend(of_disks);
        let missing: Vec<&Row> = rows.iter().filter(|row| !row.is_available()).collect();
        if missing.is_empty() {
            plan.network_used = Some(network.to_string());
            plan.disk_used = disks.as_ref().map(ToString::to_string);
            return Ok((network.backend, disks.map(|choice| choice.backend)));
        }
        if !is_drawn || !plan.do_without(&missing)? {
            let missing: Vec<String> = missing.into_iter().map(row_text).collect();
            return Err(Failure::usage(format!(
                "this plan cannot be run here; `ordeal doctor` tells what can\n{}",
                missing.join("\n")
            )));
        }
    }
}

/// The first signal asks for an orderly end; the second one ends the sandbox at once.
fn listen(interrupt: &Interrupt) -> io::Result<()> {
    let interrupt = interrupt.clone();
    on_signals(move |signal| {
        let number = signal as u8;
        if !interrupt.ask(number) {
            say("ordeal: interrupted twice: ending at once, without a verdict");
            std::process::exit(i32::from(Exit::Interrupted(number).code()));
        }
        say("ordeal: interrupted: healing, stopping, judging what there is (again: end)");
    })
}

/// Runs the plan. One that was interrupted before it began leaves nothing to look into.
async fn run_plan(plan: Plan, setting: &RunSetting, keep_data: bool) -> Result<Evidence, Failure> {
    let error = match run::run(plan, setting).await {
        Ok(evidence) => return Ok(evidence),
        Err(error) => error,
    };
    match (&error, setting.interrupt.signal()) {
        (RunError::InterruptedEarly, Some(signal)) => {
            if !keep_data {
                setting.folder.drop_node_data()?;
            }
            Err(Failure::new(Exit::Interrupted(signal), error))
        }
        _ => Err(error.into()),
    }
}

/// Judges what was taken down, once it is stored.
/// Beside the verdict: whether `course.json` could be written.
fn judged(
    evidence: &mut Evidence,
    setting: &RunSetting,
) -> Result<(Verdict, Result<(), StoreError>), Failure> {
    let store = |evidence: &Evidence| {
        setting
            .folder
            .write(RECORD_FILE, &evidence.record.to_json())
    };
    let mut stored = store(evidence);
    say(format_args!("checking {} events …", evidence.history.len()));
    let (name, workload) = (setting.folder.name(), &*setting.workload);
    let mut verdict = run::judge(&name, evidence, workload, &DEFAULT_BUDGET)?.verdict;
    // Also one that came after the main phase asks for no further run.
    let signal = setting.interrupt.signal();
    if signal != evidence.record.signal {
        (evidence.record.signal, verdict.signal) = (signal, signal);
        stored = store(evidence);
    }
    Ok((verdict, stored))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command};
    use crate::plan::Draft;
    use clap::Parser;

    #[test]
    fn faults_of_a_file_are_drawn_again_only_where_they_were_drawn_just_now() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("plan.toml");
        let drawn = Draft::default()
            .validate(&Targets::default(), || 7)
            .unwrap();
        std::fs::write(&path, drawn.to_toml()).unwrap();
        for (flags, expected) in [(&[][..], false), (&["--drawn"], true)] {
            let words = [&["ordeal", "run", path.to_str().unwrap()], flags].concat();
            let Command::Run(args) = Cli::try_parse_from(words).unwrap().command else {
                unreachable!("it is what was written");
            };
            let (plan, is_drawn) = make_plan(&args, &Targets::default()).unwrap();
            assert_eq!((plan == drawn, is_drawn), (true, expected));
        }
    }
}
