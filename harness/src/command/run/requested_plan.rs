//! Builds the plan of `ordeal run` or `ordeal scenario` from the flags and the plan file.

use super::fresh_seed;
use crate::args::RunArgs;
use crate::command::approval::Origin;
use crate::output::console::print_error_line;
use crate::plan::{self, FaultGenerator, Plan, PlanError, Validated};
use crate::target::Targets;

/// The plan that the command line requests.
pub(super) struct RequestedPlan {
    pub(super) plan: Plan,
    /// Whether the faults were just generated, and so may be generated again.
    pub(super) is_generated: bool,
    /// Whether the plan's commands come from the user, or from a file that may need approval.
    pub(super) origin: Origin,
}

/// Builds the plan of `ordeal run`. The flags override the plan file, if there is one.
pub(super) fn make_plan(args: &RunArgs, targets: &Targets) -> Result<RequestedPlan, PlanError> {
    let file = args.plan.as_deref().map(plan::read).transpose()?;
    let flags = args.draft()?;
    let file = file.unwrap_or_default();
    let origin = Origin::of(&flags, &file);

    let Validated {
        mut plan,
        is_generated,
    } = plan::validate_with_flags(flags, file, targets, fresh_seed)?;
    // `--limit` may cut the run short, so generated faults are arranged again for that case.
    // `args.is_generated` is set if a parent process, such as a campaign, has just generated them.
    if args.campaign.limit.is_some() && (is_generated || args.is_generated) {
        let target = plan.resolve_target(targets).target;
        FaultGenerator::new(&mut plan, &*target).repack_for_limit()?;
    }

    // These flags would shape a generated schedule, so say that the file's schedule ignores them.
    let settings = &args.settings;
    let has_schedule_flags =
        settings.time.is_some() || settings.nodes.is_some() || settings.seed.is_some();
    let has_fixed_schedule = !is_generated && !plan.faults.scheduled().is_empty();
    if let Some(path) = &args.plan
        && has_fixed_schedule
        && has_schedule_flags
    {
        print_error_line(format_args!(
            "ordeal: using the fault schedule in {} unchanged; remove its [[fault]] tables to \
             generate a new one",
            path.display()
        ));
    }

    Ok(RequestedPlan {
        plan,
        is_generated: is_generated || args.is_generated,
        origin,
    })
}

/// Builds the plan of `ordeal scenario`. A built-in scenario needs no approval.
pub(super) fn make_scenario_plan(
    args: &RunArgs,
    targets: &Targets,
) -> Result<RequestedPlan, PlanError> {
    let name = args
        .plan
        .as_deref()
        .expect("clap requires the scenario argument");
    let flags = args.draft()?;
    let file = plan::scenario(name)?;
    let origin = if plan::is_built_in(name) {
        Origin::User
    } else {
        Origin::of(&flags, &file)
    };

    let Validated { plan, is_generated } =
        plan::validate_with_flags(flags, file, targets, fresh_seed)?;
    Ok(RequestedPlan {
        plan,
        is_generated,
        origin,
    })
}
