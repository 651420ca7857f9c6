//! Publishes the result of a run: the report files and the terminal verdict.

use crate::args::{RESULTS, RunArgs};
use crate::checks::{Circumstances, Symptom};
use crate::evaluate::{identify_findings, regroup};
use crate::evidence::{Evidence, Rerun, RunRecord};
use crate::failure::Failure;
use crate::finding::facts::Group;
use crate::output::console::print_error_line;
use crate::output::shell::shell_quote;
use crate::plan::{Plan, Variants};
use crate::report::{self, ExitView, FaultView, HistoryView, NodeView, Report, RunView};
use crate::store::clusters::WHOLE_PLAN;
use crate::store::{HistoryError, NodeLogs, RunDirectory, StoreError};
use crate::timeline::{Fault, Timeline};
use crate::verdict::Verdict;
use ordeal_checker::finding::Validity;
use ordeal_checker::history::Event;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::Topology;
use ordeal_nemesis::process::UnexpectedExit;
use std::path::Path;

/// The number of trailing lines of each node's log that the report includes.
const LOG_LINES: usize = 40;

/// Writes the verdict and the reports to the run directory and prints the verdict. Removes the
/// nodes' data directories after a run that passes, unless `keep_data` is set.
///
/// # Errors
/// If a file cannot be written or the history cannot be read.
pub(crate) fn publish(
    dir: &RunDirectory,
    evidence: &Evidence,
    verdict: &Verdict,
    keep_data: bool,
    print: impl FnOnce(&Report<'_>) -> std::io::Result<()>,
) -> Result<(), Failure> {
    with_report(dir, evidence, verdict, |view| {
        // Make the nodes' files sparse first, which may free the disk space that the reports need.
        dir.sparsify_node_data();
        let episode_stored = store_episode(dir, &evidence.plan, verdict);
        let stored = store(dir, verdict, view).and(episode_stored);
        if stored.is_ok() && verdict.status().validity() == Validity::Valid && !keep_data {
            dir.remove_node_data()?;
        }

        // Print the verdict even if the files could not be written.
        if let Err(error) = print(view) {
            print_error_line(format_args!(
                "ordeal: cannot write to stdout: {error}; the results are in {}",
                view.run.directory
            ));
        }
        Ok(stored?)
    })?
}

/// Writes a plan with only the episodes that `verdict` points to, if it points to any. An episode
/// is one part of a default run, so that plan repeats the failure sooner.
fn store_episode(dir: &RunDirectory, plan: &Plan, verdict: &Verdict) -> Result<(), StoreError> {
    let numbers = Vec::from_iter(verdict.suspect_episodes().iter().map(|it| it.number));
    if let Some(alone) = Variants::of(plan).with_only_episodes(&numbers) {
        dir.write("episode.toml", alone.to_toml().as_bytes())?;
    }
    Ok(())
}

/// Builds the report of a run and passes it to `render`.
///
/// # Errors
/// If the history cannot be read.
pub(super) fn with_report<T>(
    dir: &RunDirectory,
    evidence: &Evidence,
    verdict: &Verdict,
    render: impl FnOnce(&Report<'_>) -> T,
) -> Result<T, HistoryError> {
    let record = &evidence.record;
    let mut names = evidence.plan.node_names();
    let mut verdict = verdict.clone();
    // Groups collect the anomalies with their causes. An older verdict has none, or guessed causes.
    if verdict.groups.is_empty() || verdict.groups.iter().any(Group::is_from_guesses) {
        verdict.groups = current_groups(&verdict, evidence)?;
    }

    // The report calls the nodes by the names that the target uses.
    let verdict = &verdict.with_names(&mut names);
    let observations = names.apply(&evidence.cluster);
    let steps = names.apply(&evidence.steps);
    let clocks = names.apply(&evidence.clocks);
    let timeline = Timeline::of(evidence);
    let views = |faults: &[Fault]| FaultView::all(faults, timeline.phases.main, &names);
    let faults = views(&timeline.faults);
    let topology = evidence.plan.cluster.topology();
    let nodes: Vec<NodeView> = Node::first(evidence.plan.processes())
        .map(|node| node_view(node, names.of(node), &topology, dir, record, &timeline))
        .collect();

    let path = display_path(dir.path());
    let program = shell_quote(match record.rerun.program.as_str() {
        "" => "ordeal",
        program => program,
    });
    // The command that reproduces the run uses the stored plan, which includes the fault schedule.
    // One of several clusters suffices to reproduce a finding, but not to repeat a pass.
    let clusters = record
        .rerun
        .clusters
        .filter(|_| verdict.findings.is_empty());
    let plan_file = clusters.map_or("plan.toml", |_| WHOLE_PLAN);
    let plan_path = shell_quote(&format!("{path}/{plan_file}"));
    let flags = record.rerun.flags.iter();
    let flags: String = flags
        .map(|flag| format!(" {}", shell_quote(flag)))
        .chain(clusters.map(|count| format!(" --jobs {count}")))
        .collect();

    let options = evidence.plan.cluster.options.iter();
    let options = Vec::from_iter(options.map(|(name, value)| format!("{name}={value}")));
    let until = report::last_instant(&faults, &evidence.cluster);
    let rename = |mut event: Event| {
        event.node = event.node.map(|name| names.rename(&name));
        event
    };
    let history = || Ok(evidence.history.events()?.map(|event| event.map(rename)));
    let clients = HistoryView::of::<HistoryError, _>(verdict, until, history)?;

    Ok(render(&Report::new(RunView {
        verdict,
        has_built_in_operations: evidence.plan.capabilities().has_built_in_operations,
        clients: &clients,
        faults: &faults,
        joined_faults: &views(&Fault::joined(&timeline.faults)),
        observations: &observations,
        shards: &evidence.shards,
        clocks: &clocks,
        nodes: &nodes,
        names: &names,
        logs: &NodeLogs::open(dir.path()),
        node_count: timeline.node_count,
        options: &options,
        plan: &evidence.plan.to_toml(),
        facts: &record.facts,
        directory: &path,
        program: &program,
        reproduce: &format!("{program} run {plan_path}{flags}"),
        steps: &steps,
    })))
}

/// Returns the groups that this version finds in the `verdict` of an older one, new findings first.
fn current_groups(verdict: &Verdict, evidence: &Evidence) -> Result<Vec<Group>, HistoryError> {
    let mut current = verdict.clone();
    current.groups = regroup(verdict, evidence)?;
    identify_findings(&mut current, evidence, &evidence.record.known);
    Ok(current.groups)
}

/// Writes the verdict and the reports, and returns the first error. Every file is attempted,
/// because a small one may still fit on a full disk.
pub(super) fn store(
    dir: &RunDirectory,
    verdict: &Verdict,
    view: &Report<'_>,
) -> Result<(), StoreError> {
    let mut verdict = verdict.clone();
    view.add_statements(&mut verdict);
    let json = serde_json::to_vec_pretty(&verdict).expect("a verdict is serializable");

    let files = [
        dir.write("verdict.json", &json),
        dir.write("junit.xml", report::junit(view).as_bytes()),
        dir.write("summary.md", report::markdown(view).as_bytes()),
        dir.write("report.html", report::html(view).as_bytes()),
    ];
    let graphs = report::graphs(view).map(|(name, dot)| dir.write(&name, dot.as_bytes()));
    let graphs = Vec::from_iter(graphs);
    files.into_iter().chain(graphs).collect()
}

/// Returns the program name and the flags needed to repeat this run.
pub(super) fn rerun(args: &RunArgs, plan: &Plan) -> Rerun {
    let mut flags = Vec::new();
    if args.results != Path::new(RESULTS) {
        flags.extend(["--results".to_owned(), args.results.display().to_string()]);
    }
    if args.keep_data {
        flags.push("--keep-data".to_owned());
    }
    if plan.has_external_faults() {
        flags.push("--allow-faults".to_owned());
    }
    Rerun {
        program: std::env::args().next().unwrap_or_default(),
        flags,
        clusters: None,
    }
}

/// Returns `path` relative to the current directory if it is inside it, and otherwise unchanged.
pub(super) fn display_path(path: &Path) -> String {
    let here = std::env::current_dir().ok();
    let below = here.and_then(|here| path.strip_prefix(here).ok().map(Path::to_owned));
    below.as_deref().unwrap_or(path).display().to_string()
}

fn node_view(
    node: Node,
    name: String,
    topology: &Topology,
    dir: &RunDirectory,
    record: &RunRecord,
    timeline: &Timeline,
) -> NodeView {
    let deaths = record
        .deaths
        .iter()
        .filter(|recorded| recorded.process.node == node);
    let exits = deaths.map(|recorded| ExitView {
        time: recorded.time,
        how: describe_exit(&recorded.process),
        is_excused: Circumstances::during_run(&timeline.faults).excuses(Symptom::Exit(recorded)),
    });
    NodeView {
        restarts: restarts(node, record),
        exits: exits.collect(),
        log_tail: dir.node_log_tail(node, LOG_LINES),
        name,
        role: (topology.roles.len() > 1).then(|| topology.role_of(node).name.clone()),
    }
}

/// Describes an unplanned exit by its status and panic message.
fn describe_exit(death: &UnexpectedExit) -> String {
    match &death.panic {
        Some(message) => format!("{}: {message}", death.status),
        None => death.status.clone(),
    }
}

/// Counts how often `node` was restarted after a fault terminated it.
fn restarts(node: Node, record: &RunRecord) -> u64 {
    let restarted = record
        .faults
        .iter()
        .filter_map(|fault| fault.effect.proof());
    let restarted = restarted.flat_map(ordeal_nemesis::internal::Confirmation::restarted);
    restarted.filter(|restarted| *restarted == node).count() as u64
}
