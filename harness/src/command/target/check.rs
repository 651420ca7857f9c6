//! `ordeal target check`: starts a target's cluster, tests it, and prints each result.

mod output;

use super::sandboxed::run_stage;
use crate::args::TargetCheckArgs;
use crate::failure::Failure;
use crate::output::console::print_error_line;
use crate::plan::{Draft, MachineAdapter, Plan, read_named_files, validate};
use crate::run::{InspectionResult, RunSetting, inspect, schedule_declared};
use crate::target::Targets;
use crate::target::system::built_in;
use crate::verdict::Exit;
use output::{Tally, format_outlook, format_result};

/// The plans for `ordeal target check`.
struct Plans {
    /// The cluster of a default run, with only the faults that exercise the target's own commands.
    check: Plan,
    /// The default run itself, unless the target allows none.
    default_run: Option<Plan>,
}

fn plans(args: &TargetCheckArgs, targets: &Targets) -> Result<Plans, Failure> {
    let mut draft = Draft {
        target: Some(args.target.clone()),
        nemesis: Some("none".to_owned()),
        options: (!args.options.is_empty()).then(|| args.options.iter().cloned().collect()),
        ..Draft::default()
    };
    read_named_files(&mut draft)?;
    let description = draft.system.clone().or_else(|| built_in(&args.target));
    if description
        .as_ref()
        .is_some_and(|system| system.test_commands)
    {
        return Err(Failure::usage(format!(
            "{} has test commands, and no client to check; use `ordeal run`",
            args.target
        )));
    }

    // Nothing says that a target in Rust without `Target::sizes` replicates at all.
    let in_rust = targets.get(&args.target).filter(|_| description.is_none());
    let is_single = in_rust.is_some_and(|target| target.sizes().is_none());
    draft.nodes = args.nodes.or(is_single.then_some(1));

    let fixed_seed = || 1;
    let default_run = Draft {
        nemesis: None,
        ..draft.clone()
    };
    let default_run = validate(default_run, targets, fixed_seed).ok();
    if let Some(run) = &default_run {
        draft.nodes = Some(run.cluster.nodes.into());
    }

    let mut check = validate(draft, targets, fixed_seed)?;
    // The check uses the disk of a run, so that it reveals a target that cannot work on it.
    check.backends.prefers_fuse = default_run.as_ref().is_some_and(Plan::uses_fuse);
    if check.capabilities().declares_admin_commands {
        schedule_declared(&mut check);
    }
    Ok(Plans { check, default_run })
}

/// Returns `run` without the faults that need namespaces, if the site of `setting` has none.
fn adapt_to_site(mut run: Plan, setting: &RunSetting) -> Option<Plan> {
    if setting.site.has_local_nodes() && !setting.site.has_private_namespaces() {
        let mut adapter = MachineAdapter::new(&mut run, Some(&*setting.parts.target));
        adapter.leave_namespaces().ok()?;
    }
    Some(run)
}

/// Starts a cluster, tests it and its client, and prints each result.
pub(super) fn check(args: &TargetCheckArgs, targets: &Targets) -> Result<Exit, Failure> {
    let Plans { check, default_run } = plans(args, targets)?;
    let stage = async |plan, setting: &RunSetting| {
        let mut tally = Tally::default();
        let mut print_result = |result: InspectionResult| {
            print_error_line(format_result(&result));
            tally.add(result.grade);
        };
        let default_run = default_run.and_then(|run| adapt_to_site(run, setting));
        let outlook = inspect(plan, default_run.as_ref(), setting, &mut print_result).await?;
        Ok((tally, outlook))
    };
    let (tally, outlook) = run_stage(check, args, targets, stage, |(tally, _)| tally.has_failed())?;

    print_error_line(&tally);
    if tally.has_failed() {
        return Ok(Exit::Violated);
    }
    if let Some(outlook) = outlook {
        print_error_line(format_args!("\n{}", format_outlook(&outlook, &tally)));
    }
    Ok(Exit::Valid)
}
