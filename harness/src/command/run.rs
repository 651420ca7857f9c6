//! `ordeal run`: one run, from the plan to the verdict.

use super::doctor::RowText;
use super::tell::{rerun, tell};
use crate::args::{RunArgs, ScenarioArgs};
use crate::clock::Clock;
use crate::console::{end, print, say};
use crate::evidence::{COURSE, Evidence, Rerun};
use crate::plan::{self, Plan, PlanError};
use crate::run::{
    self, EvidenceError, Interrupt, JudgeError, RunError, Setting, Violation, on_signals,
};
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
use ordeal_workloads::Load;
use ordeal_workloads::check::Effort;
use rand::TryRng;
use rand::rngs::SysRng;
use std::fmt::Write as _;
use std::io;
use std::path::Path;

/// Why there is no verdict.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error(transparent)]
    Plan(#[from] PlanError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("the run is over, but {0}")]
    Tell(EvidenceError),
    #[error(transparent)]
    Sandbox(#[from] SandboxError),
    #[error(transparent)]
    Run(#[from] RunError),
    #[error("{0}")]
    Interrupted(RunError, u8),
    #[error(transparent)]
    Judge(#[from] JudgeError),
    #[error("this plan cannot be run here; `ordeal doctor` tells what can\n{0}")]
    Unavailable(String),
    #[error("target {0} cannot be tried here: {1}")]
    NoTarget(String, String),
    #[error("cannot start the runtime: {0}")]
    Runtime(#[from] io::Error),
}

impl Failure {
    /// What it means that there is no verdict.
    fn meaning(&self) -> &'static str {
        match self {
            Failure::Run(
                RunError::DiedAtStart { .. }
                | RunError::NeverServed { .. }
                | RunError::NotSetUp { .. },
            ) => "there is no verdict: a cluster has to serve before anything is done to it",
            Failure::Run(RunError::Client(_)) => {
                "there is no verdict: what a client does wrong says nothing about the target"
            }
            _ => "the harness failed, which says nothing about the target",
        }
    }

    pub(super) fn exit(&self) -> Exit {
        match self {
            Failure::Store(error) if error.is_full() => Exit::Harness,
            Failure::Plan(_)
            | Failure::Store(_)
            | Failure::Run(RunError::Unfit(_))
            | Failure::Unavailable(_)
            | Failure::NoTarget(..) => Exit::Usage,
            // Whoever interrupts a run does not get to know how it would have ended.
            Failure::Interrupted(_, signal) => Exit::Interrupted(*signal),
            _ => Exit::Harness,
        }
    }
}

/// Does one run and tells what it found.
pub(crate) fn run(args: &RunArgs, targets: &Targets) -> Exit {
    if args.with_parent.is_some_and(|parent| !ends_with(parent)) {
        return Exit::Interrupted(Signal::SIGKILL as u8);
    }
    tried(args, targets, make_plan)
}

/// Does one scripted run and tells what it found, and whether that is what the scenario announces.
pub(crate) fn scenario(args: &ScenarioArgs, targets: &Targets) -> Exit {
    if args.run.runs.is_some() {
        say("ordeal: --runs is for `ordeal run`, which takes a plan file with a scenario, too");
        return Exit::Usage;
    }
    tried(&args.run, targets, make_scripted_plan)
}

/// Has the kernel end this process with the one that started it; false where that is gone already.
fn ends_with(parent: u32) -> bool {
    let is_bound = set_pdeathsig(Signal::SIGKILL).is_ok();
    is_bound && u32::try_from(getppid().as_raw()) == Ok(parent)
}

/// How the plan comes about, and whether its faults were drawn just now.
type Make = fn(&RunArgs, &Targets) -> Result<(Plan, bool), PlanError>;

fn tried(args: &RunArgs, targets: &Targets, make: Make) -> Exit {
    let clock = Clock::start();
    match attempt(args, targets, clock, make) {
        Ok(exit) => exit,
        Err(failure) => {
            let exit = failure.exit();
            say(format_args!("ordeal: {failure}"));
            if exit == Exit::Harness {
                say(format_args!("ordeal: {}", failure.meaning()));
            }
            exit
        }
    }
}

fn attempt(args: &RunArgs, targets: &Targets, clock: Clock, make: Make) -> Result<Exit, Failure> {
    let (mut plan, is_drawn) = make(args, targets)?;
    if args.dry_run {
        let workload = plan.load();
        let printed = dry_run(&plan, is_drawn, &*workload, args.operations);
        return Ok(end(printed, Exit::Valid));
    }
    let mut setting = set(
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
    let runtime = tokio::runtime::Runtime::new()?;
    let judged = runtime.block_on(async {
        listen(&setting.interrupt)?;
        let evidence = ran(plan, &setting, args.keep_data).await?;
        judged(evidence, &setting)
    })?;
    let JudgedRun {
        evidence,
        verdict,
        stored,
    } = judged;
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
    let told = tell(&setting.folder, &evidence, &verdict, args.keep_data);
    match stored.map_err(EvidenceError::from).and(told) {
        // A violation outranks everything, a full disk too.
        Err(error) if verdict.exit() == Exit::Violated => {
            say(format_args!("ordeal: {}", Failure::Tell(error)));
        }
        told => told.map_err(Failure::Tell)?,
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
            let next = requests.next_in_words();
            writeln!(text, "# worker {worker}: {next}").expect("writing to a string");
        }
    }
    print(&text)
}

/// Enters the sandbox and makes the folder: all that a plan needs before anything is started.
pub(super) fn set(
    plan: &mut Plan,
    is_drawn: bool,
    results: &Path,
    clock: Clock,
    targets: &Targets,
    enter: impl FnOnce() -> Result<Sandbox, SandboxError>,
) -> Result<Setting, Failure> {
    let target = plan.on_trial(targets);
    if let Some(why) = target.unavailable() {
        return Err(Failure::NoTarget(plan.target.clone(), why));
    }
    // Inside, nobody can be seen who is outside.
    let outer = ProcessIdentity::of(std::process::id());
    let sandbox = enter()?;
    let (backend, disks) = choose_means(plan, is_drawn, &sandbox)?;
    let name = format!("{}-{}-{}", plan.target, plan.workload, plan.seed);
    let folder = RunFolder::create(results, &name)?;
    outer.map_or(Ok(()), |outer| record_processes(&folder, outer))?;
    if let Some(system) = &mut plan.system {
        let copied = system.bring_along(folder.path());
        copied.map_err(folder.fails("copy the target's programs to", folder.path()))?;
    }
    folder.write("plan.toml", plan.to_toml().as_bytes())?;
    Ok(Setting {
        target,
        workload: plan.load().into(),
        folder,
        clock,
        sandbox,
        backend,
        disks,
        interrupt: Interrupt::default(),
        violation: Violation::default(),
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
            let missing: Vec<String> = missing
                .into_iter()
                .map(|row| RowText(row).to_string())
                .collect();
            return Err(Failure::Unavailable(missing.join("\n")));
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
async fn ran(plan: Plan, setting: &Setting, keep_data: bool) -> Result<Evidence, Failure> {
    let error = match run::run(plan, setting).await {
        Ok(evidence) => return Ok(evidence),
        Err(error) => error,
    };
    match (&error, setting.interrupt.signal()) {
        (RunError::InterruptedEarly, Some(signal)) => {
            if !keep_data {
                setting.folder.drop_node_data()?;
            }
            Err(Failure::Interrupted(error, signal))
        }
        _ => Err(error.into()),
    }
}

/// What was taken down, and its verdict; and whether all that this rests on is on disk, which is
/// told after a violation.
struct JudgedRun {
    evidence: Evidence,
    verdict: Verdict,
    stored: Result<(), StoreError>,
}

/// Judges what was taken down, once it is stored.
fn judged(mut evidence: Evidence, setting: &Setting) -> Result<JudgedRun, Failure> {
    let store = |evidence: &Evidence| setting.folder.write(COURSE, &evidence.course.to_json());
    let mut stored = store(&evidence);
    say(format_args!("checking {} events …", evidence.history.len()));
    let (name, workload) = (setting.folder.name(), &*setting.workload);
    let mut verdict = run::judge(&name, &evidence, workload, &Effort::default())?.verdict;
    // Also one that came after the main phase asks for no further run.
    let signal = setting.interrupt.signal();
    if signal != evidence.course.signal {
        (evidence.course.signal, verdict.signal) = (signal, signal);
        stored = store(&evidence);
    }
    Ok(JudgedRun {
        evidence,
        verdict,
        stored,
    })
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
