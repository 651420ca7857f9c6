//! Determines the workload of a run's history from the flags, the plan or the operations.

use super::super::source::foreign_format;
use super::{is_run_history, open_jsonl};
use crate::args::CheckArgs;
use crate::config::guarantees::Guarantees;
use crate::failure::Failure;
use crate::plan::{components, read_stored};
use ordeal_checker::history::Event;
use ordeal_workloads::WorkloadName;
use ordeal_workloads::workload::Workload;
use std::path::Path;

/// The worker count assumed for a history without a plan. It does not affect the checks.
const WORKERS: u32 = 10;

/// The number of events at the start of a history from which its workload is inferred. That is
/// enough to include every operation type of the workload.
const INFERENCE_EVENTS: usize = 1_000;

/// The workload of a run, which determines the checks for its history.
pub(super) struct RunWorkload {
    pub(super) name: WorkloadName,
    /// The workload's implementation, which supplies the checks.
    pub(super) load: Box<dyn Workload>,
    /// The workloads of a mix, or else only this one.
    pub(super) components: Vec<WorkloadName>,
    /// The consistency levels at which the history is checked.
    pub(super) guarantees: Guarantees,
    /// Whether the workload was inferred from the operations.
    pub(super) is_guessed: bool,
    /// A note that explains why the `plan.toml` next to the history could not be used.
    pub(super) unreadable_plan: Option<String>,
}

impl RunWorkload {
    /// Returns the workload of `history`, or `None` if it is not from a run or `args` select a
    /// model.
    ///
    /// The workload comes from `--workload` or from the `plan.toml` next to the history. Without
    /// either, it is inferred from the operations.
    pub(super) fn of(history: &Path, args: &CheckArgs) -> Result<Option<Self>, Failure> {
        if args.selects_model() || (args.workload.is_none() && !is_run_history(history, args)?) {
            return Ok(None);
        }
        if let Some(format) = args.workload.and_then(|_| foreign_format(history)) {
            let message = format!(
                "--workload applies only to the history of an ordeal run, but this file is in the \
                 {format} format; omit --workload, or choose the data type with --model"
            );
            return Err(Failure::in_file(history, message));
        }

        let path = history.with_file_name("plan.toml");
        let plan = read_stored(&path);
        if let Ok(plan) = &plan
            && args
                .workload
                .is_none_or(|name| name == plan.clients.workload)
        {
            return Ok(Some(RunWorkload {
                name: plan.clients.workload,
                load: plan.load(),
                components: plan.clients.components(),
                guarantees: plan.checks.guarantees.clone(),
                is_guessed: false,
                unreadable_plan: None,
            }));
        }

        // The plan is missing, unreadable or for another workload, so use the default settings.
        let error = if path.exists() { plan.err() } else { None };
        let unreadable_plan = error.map(|error| {
            let error = error.to_string();
            let cause = error.lines().next().unwrap_or_default();
            format!("ignored the plan next to the history: {cause}")
        });
        let name = match args.workload {
            Some(name) => Some(name),
            None => infer_workload(history)?,
        };
        Ok(name.map(|name| RunWorkload {
            name,
            load: name.build(WORKERS),
            components: components(name, None),
            guarantees: Guarantees::default(),
            is_guessed: args.workload.is_none(),
            unreadable_plan,
        }))
    }
}

/// Infers the workload from the first operations of `history`.
fn infer_workload(history: &Path) -> Result<Option<WorkloadName>, Failure> {
    let mut events = open_jsonl(history)?;
    let Some(first) = events.next() else {
        return Ok(None);
    };
    let (_, first) = first.map_err(|source| Failure::in_file(history, source))?;
    // The checks report malformed lines later.
    let others = events
        .flatten()
        .take(INFERENCE_EVENTS)
        .map(|(_, event)| event);
    let sample: Vec<Event> = [first].into_iter().chain(others).collect();
    let has_writes = || sample.iter().any(|event| event.f == "write");
    Ok(WorkloadName::infer(&sample).or_else(|| has_writes().then_some(WorkloadName::MIXED)))
}
