//! `ordeal heal`: replays the undo log of a run against an external cluster.
//!
//! No sandbox cleans up an external cluster, so a run lists its active faults in an *undo log*. If
//! the run is killed, this command heals the faults that are still listed.

use super::approval;
use super::run::runtime_failure;
use crate::args::HealArgs;
use crate::evidence::resolve_run;
use crate::external::{Commands, UndoLog};
use crate::failure::Failure;
use crate::output::console::{exit_after_printing, print, print_error_line};
use crate::plan::{Plan, read_stored};
use crate::store::{RunDirectory, TemporaryDirectory, confined, lock_directory};
use crate::target::Targets;
use crate::target::system::{COMMANDS_LOCK, Description, System};
use crate::verdict::Exit;
use ordeal_nemesis::Node;
use std::fmt::Display;
use std::fs::TryLockError;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;

/// Executes `ordeal heal`.
pub(super) fn heal(args: &HealArgs, targets: &Targets) -> ExitCode {
    let exit = replay(args, targets).unwrap_or_else(Failure::report);
    exit.code().into()
}

/// Heals the faults that the run's undo log lists. Returns [`Exit::Harness`] if one may remain.
fn replay(args: &HealArgs, targets: &Targets) -> Result<Exit, Failure> {
    let run =
        resolve_run(&args.run).ok_or_else(|| invalid_run(args, "this is not a run directory"))?;
    let Some(_lock) = lock_directory(&run).map_err(|error| invalid_run(args, error))? else {
        let message = "the run is still in progress; interrupt it, and it heals its own faults";
        return Err(invalid_run(args, message));
    };

    let mut plan = external_plan(args, &run)?;
    let pending =
        UndoLog::read(&run, plan.cluster.nodes).map_err(|error| invalid_run(args, error))?;
    if pending.is_empty() {
        let printed = print("nothing to heal\n");
        return Ok(exit_after_printing(printed, Exit::Valid));
    }
    for number in &pending.invalid_lines {
        print_error_line(format_args!(
            "ordeal: line {number} of undo.jsonl is invalid; heal its fault by hand, and delete it"
        ));
    }

    approve_commands(args, &run, &mut plan)?;

    // The commands and their files get a new directory, because the run's own is untrusted.
    let scratch = TemporaryDirectory::create()?;
    let runtime = Runtime::new().map_err(runtime_failure)?;

    // Healing may miss a fault if a node's address is unknown, and a leftover command of the run
    // may inject a fault after it was healed. In both cases, heal but keep the log's entries.
    let addresses = resolve_addresses(&plan);
    let have_commands_ended = await_commands(&run, &plan);
    let is_certain = have_commands_ended && addresses.iter().all(Option::is_some);

    let commands = commands(
        plan,
        with_substitutes(addresses),
        targets,
        scratch.path(),
        &runtime,
    )?;
    // The killed run may have left a partial last line, which must be ended before appending.
    let log = UndoLog::open(&run).and_then(|log| log.end_line().map(|()| log));
    let mut exit = Exit::Valid;
    for undo in &pending.faults {
        if let Err(error) = commands.heal(undo) {
            print_error_line(format_args!("ordeal: cannot heal {undo}: {error}"));
            exit = Exit::Harness;
            continue;
        }
        // Errors are ignored, because a read-only log must not keep the cluster from being healed.
        if is_certain && let Ok(log) = &log {
            let _ = log.remove(undo);
        }
        exit = exit_after_printing(print(&format!("healed {undo}\n")), exit);
    }

    let is_complete = is_certain && pending.invalid_lines.is_empty();
    Ok(if is_complete { exit } else { Exit::Harness })
}

fn invalid_run(args: &HealArgs, message: impl Display) -> Failure {
    Failure::in_file(&args.run, message.to_string())
}

/// Reads the plan in the directory `run`, and checks that it is for an external cluster.
fn external_plan(args: &HealArgs, run: &Path) -> Result<Plan, Failure> {
    let plan = read_stored(&run.join("plan.toml"))?;
    let Some(external) = plan.cluster.external() else {
        let message = "the run's cluster was not external, so its faults ended with it";
        return Err(invalid_run(args, message));
    };
    if external.nodes.len() != usize::from(plan.cluster.nodes) {
        let message = "the plan's `nodes` differs from its list of nodes";
        return Err(invalid_run(args, message));
    }
    Ok(plan)
}

/// Validates the commands of `plan`, and has the user approve them. The directory `run` may have
/// come from someone else.
fn approve_commands(args: &HealArgs, run: &Path, plan: &mut Plan) -> Result<(), Failure> {
    if let Some(system) = &mut plan.cluster.system {
        system.resolve_programs(run)?;
        System::new(system.clone(), &plan.cluster.options)
            .map_err(|error| invalid_run(args, error))?;
    }
    approval::require(plan, args.yes)
}

/// Waits for the commands that have outlived the run, which hold a lock on [`COMMANDS_LOCK`] while
/// they execute. Returns false if one exceeds its timeout.
fn await_commands(run: &Path, plan: &Plan) -> bool {
    let Ok(lock) = confined::open(&run.join(COMMANDS_LOCK)) else {
        return true;
    };

    let timeout = plan
        .cluster
        .system
        .as_ref()
        .map(Description::command_timeout);
    let deadline = Instant::now() + timeout.unwrap_or_default();

    while matches!(lock.try_lock(), Err(TryLockError::WouldBlock)) {
        if Instant::now() >= deadline {
            print_error_line(
                "ordeal: a command of the run still runs; repeat this once it has ended",
            );
            return false;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    true
}

/// Looks up the address of each node. The name of a node that is down may not resolve.
fn resolve_addresses(plan: &Plan) -> Vec<Option<Ipv4Addr>> {
    let mut addresses = Vec::new();
    for node in plan
        .cluster
        .external()
        .into_iter()
        .flat_map(|external| &external.nodes)
    {
        let resolved = node.resolve();
        if let Err(error) = &resolved {
            print_error_line(format_args!(
                "ordeal: {error}; healing without that address, so repeat this command afterward"
            ));
        }
        addresses.push(resolved.ok());
    }
    addresses
}

/// Replaces the unknown address of node N by `0.0.0.N`, because the commands need a distinct
/// address for every node.
fn with_substitutes(addresses: Vec<Option<Ipv4Addr>>) -> Vec<Ipv4Addr> {
    let numbered = (1_u32..).zip(addresses);
    numbered
        .map(|(number, address)| address.unwrap_or(Ipv4Addr::from(number)))
        .collect()
}

/// Prepares `directory` as the working place of the target's heal commands, and returns the means
/// to run them. `plan` must have been validated.
fn commands(
    mut plan: Plan,
    addresses: Vec<Ipv4Addr>,
    targets: &Targets,
    directory: &Path,
    runtime: &Runtime,
) -> Result<Commands, Failure> {
    // Skip the target's `version` command, which the active faults may keep from working.
    if let Some(system) = &mut plan.cluster.system {
        system.version.clear();
    }

    let parts = plan.resolve_target(targets);
    let begun = parts
        .programs
        .begin(directory, &addresses, plan.cluster.nodes);
    begun.map_err(Failure::harness)?;

    // Each command runs in the directory of its node, which this creates.
    let directory = RunDirectory::existing(directory.to_owned());
    for node in Node::first(plan.cluster.nodes) {
        directory.node(node)?;
    }

    Ok(Commands {
        driver: parts.driver,
        addresses,
        runtime: runtime.handle().clone(),
    })
}
