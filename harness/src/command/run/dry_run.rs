//! The output of `ordeal run --dry-run`.

use crate::output::console::print_error_line;
use crate::plan::{Plan, PlannedWorkers};
use ordeal_workloads::workload::Workload;
use std::fmt::Write as _;

/// Returns the plan and the first `operations` requests of each worker. Probes no backend.
pub(super) fn dry_run(
    plan: &Plan,
    is_generated: bool,
    workload: &dyn Workload,
    operations: u32,
) -> String {
    if is_generated && plan.injection.nemesis.is_combined() && plan.capabilities().needs_sandbox {
        print_error_line(format_args!(
            "ordeal: this plan uses every fault class of {}; a real run generates a new one \
             without any class that this machine does not support (see `ordeal doctor`)",
            plan.injection.nemesis
        ));
    }

    let mut text = plan.to_toml();
    if operations == 0 {
        return text;
    }
    for worker in PlannedWorkers::of(plan).iter() {
        let mut requests = worker.requests(workload, plan.seed);
        let worker = worker.number;
        for _ in 0..operations {
            let next = requests.describe_next();
            writeln!(text, "# worker {worker}: {next}").expect("writing to a string cannot fail");
        }
    }
    text
}
