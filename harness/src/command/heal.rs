//! `ordeal heal`: replays the undo log of a run against an external cluster.

use super::approval;
use super::run::runtime_failure;
use crate::args::HealArgs;
use crate::evidence::resolve_run;
use crate::external::{Commands, UndoLog};
use crate::failure::Failure;
use crate::output::console::{exit_after_printing, print, print_error_line};
use crate::plan::Plan;
use crate::store::{RunDirectory, TemporaryDirectory, confined, lock_directory};
use crate::target::Targets;
use crate::target::system::{COMMANDS_LOCK, Description, System};
use crate::verdict::Exit;
use ordeal_nemesis::Node;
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

fn replay(args: &HealArgs, targets: &Targets) -> Result<Exit, Failure> {
    let invalid = |message: &dyn ToString| Failure::in_file(&args.run, message.to_string());
    let run = resolve_run(&args.run).ok_or_else(|| invalid(&"this is not a run directory"))?;
    let held = lock_directory(&run).map_err(|error| invalid(&error))?;
    let busy = "the run is still in progress; interrupt it, and it heals its own faults";
    let _held = held.ok_or_else(|| invalid(&busy))?;
    let mut plan = Plan::stored(&run.join("plan.toml"))?;
    let local = "the run's cluster was not external, so its faults ended with it";
    let count = plan.external().ok_or_else(|| invalid(&local))?.nodes.len();
    if count != usize::from(plan.cluster.nodes) {
        return Err(invalid(
            &"the plan's `nodes` differs from its list of nodes",
        ));
    }
    let pending = UndoLog::read(&run, plan.cluster.nodes).map_err(|error| invalid(&error))?;
    if pending.is_empty() {
        let printed = print("nothing to heal\n");
        return Ok(exit_after_printing(printed, Exit::Valid));
    }
    for number in &pending.invalid_lines {
        print_error_line(format_args!(
            "ordeal: line {number} of undo.jsonl is invalid; heal its fault by hand, and delete it"
        ));
    }
    if let Some(system) = &mut plan.cluster.system {
        system.resolve_programs(&run)?;
        System::new(system.clone(), &plan.cluster.options).map_err(|error| invalid(&error))?;
    }
    approval::require(&plan, args.yes)?;

    // The run directory is untrusted, so the commands and their files get a new one.
    let scratch = TemporaryDirectory::create()?;
    let runtime = Runtime::new().map_err(runtime_failure)?;
    let addresses = addresses(&plan);
    let are_all_resolved = addresses.iter().all(|ip| ip.octets()[0] != 0);
    // A heal with a substitute address may miss its fault, and a command that still runs may inject
    // the fault later. In both cases, the entry must stay in the undo log.
    let is_certain = await_commands(&run, &plan) && are_all_resolved;
    let commands = commands(plan, addresses, targets, scratch.path(), &runtime)?;
    let log = UndoLog::open(&run).and_then(|log| log.end_line().map(|()| log));
    let mut exit = Exit::Valid;
    for undo in pending.faults {
        match commands.heal(&undo) {
            Ok(_) => {
                // A read-only log must not keep the cluster from being healed.
                let log = if is_certain { log.as_ref().ok() } else { None };
                drop(log.map(|log| log.remove(&undo)));
                exit = exit_after_printing(print(&format!("healed {undo}\n")), exit);
            }
            Err(error) => {
                print_error_line(format_args!("ordeal: cannot heal {undo}: {error}"));
                exit = Exit::Harness;
            }
        }
    }
    let is_complete = is_certain && pending.invalid_lines.is_empty();
    Ok(if is_complete { exit } else { Exit::Harness })
}

/// Waits for the commands that have outlived the run. Returns false if one exceeds its timeout.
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

/// Returns the address of each node. The name of a node that is down may not resolve, so node N
/// then gets the substitute `0.0.0.N`.
fn addresses(plan: &Plan) -> Vec<Ipv4Addr> {
    let nodes = plan
        .external()
        .into_iter()
        .flat_map(|external| &external.nodes);
    let mut addresses = Vec::new();
    for (number, node) in (1_u32..).zip(nodes) {
        addresses.push(node.resolve().unwrap_or_else(|error| {
            print_error_line(format_args!(
                "ordeal: {error}; healing without that address, so repeat this command afterward"
            ));
            Ipv4Addr::from(number)
        }));
    }
    addresses
}

/// Prepares `directory` for the commands of the valid `plan`.
fn commands(
    mut plan: Plan,
    addresses: Vec<Ipv4Addr>,
    targets: &Targets,
    directory: &Path,
    runtime: &Runtime,
) -> Result<Commands, Failure> {
    // The faults may keep the version command from working.
    plan.cluster
        .system
        .iter_mut()
        .for_each(|system| system.version.clear());
    let parts = plan.resolve_target(targets);
    let begun = parts
        .programs
        .begin(directory, &addresses, plan.cluster.nodes);
    begun.map_err(Failure::harness)?;
    let directory = RunDirectory::existing(directory.to_owned());
    Node::first(plan.cluster.nodes).try_for_each(|node| directory.node(node).map(drop))?;
    Ok(Commands {
        driver: parts.driver,
        addresses,
        runtime: runtime.handle().clone(),
    })
}
